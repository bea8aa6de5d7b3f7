/**
 * Lets concurrent transactions share requests. It merges attempts, not calls: each transaction keeps its own retries,
 * failover and token renewal, and none waits for another's retry.
 */
import { limits, type TransactionBatchResult } from '@lanemq/protocol';
import { LaneError } from '../errors.ts';
import { arrayIn, objectIn } from '../transport/answers.ts';
import { Merger, mergedSizeMax, type RequestOptions } from '../transport/merger.ts';
import { type Answer, type Call, type Hop, refusalOf, type Transport } from '../transport/transport.ts';

interface Attempt {
  readonly call: Call & { readonly bodyText: string };
  readonly hop: Hop;
}

/** Neither field: the batch was refused as a whole, and the transaction must be sent alone. */
interface Outcome {
  readonly answer?: Answer;
  readonly error?: unknown;
}

/** After this time, an address that refused a batch may accept one. */
const unmergedMillis = 60_000;
/** Counting this much per key keeps a batch within the broker's limit on keys. */
const keySize = mergedSizeMax / limits.kvKeysMax;

export class TransactionSender {
  readonly #transport: Transport;
  readonly #merger = new Merger<Attempt, Outcome>({
    itemsMax: limits.transactionBatchMax,
    requestsMax: Number.POSITIVE_INFINITY,
    isPipelined: true,
    send: (attempts, options) => this.#request(attempts, options),
  });
  /** By address, on the clock of `performance.now()`. */
  readonly #unmergedUntilMs = new Map<string, number>();

  constructor(transport: Transport) {
    this.#transport = transport;
  }

  /**
   * @param keys how many the transaction names
   * @param acked partition IDs, as ordering keys: acks are cumulative, so one that overtook would fail earlier transactions
   */
  send(bodyText: string, keys: number, acked: string[], options: Pick<Call, 'signal' | 'repeatable'>): Promise<Answer> {
    const size = bodyText.length + keys * keySize;
    const call: Attempt['call'] = {
      method: 'POST',
      path: '/api/v1/transaction',
      bodyText,
      ...options,
      attempt: (hop) => this.#attempt({ call, hop }, size, acked),
    };
    return this.#transport.send(call);
  }

  async #attempt(attempt: Attempt, size: number, acked: string[]): Promise<Answer> {
    const { call, hop } = attempt;
    if (performance.now() < (this.#unmergedUntilMs.get(hop.url) ?? 0)) return await hop.send(call);
    const channel = `${hop.key === null} ${hop.url} ${hop.token ?? ''}`;
    const merged = { items: [attempt], size, keys: acked, signal: call.signal };
    const [{ answer, error }] = await this.#merger.send(channel, merged);
    if (error !== undefined) throw error;
    return answer ?? (await hop.send(call));
  }

  /** Rejects only to have the merger halve the batch. */
  async #request(attempts: readonly Attempt[], { signal }: RequestOptions): Promise<Outcome[]> {
    const [{ call, hop }] = attempts;
    try {
      if (attempts.length === 1) return [{ answer: await hop.send(call) }];
      const keys = hop.key === null ? '' : `,"idempotencyKeys":${JSON.stringify(attempts.map((each) => each.hop.key))}`;
      const bodyText = `{"transactions":[${attempts.map((each) => each.call.bodyText).join(',')}]${keys}}`;
      const answer = await hop.send({
        method: 'POST',
        path: '/api/v1/transaction/batch',
        bodyText,
        signal,
        hasKey: false,
      });
      return outcomesOf(answer, attempts.length);
    } catch (error) {
      const status = attempts.length > 1 && error instanceof LaneError ? error.status : 0;
      if (status === 413) throw error;
      const isRefused = (status >= 400 && status < 500 && status !== 429) || status === 501;
      if (!isRefused) return attempts.map(() => ({ error }));
      // A proxy does not know the route. A follower may not know a new token yet, which the leader does.
      if (status !== 401) this.#unmergedUntilMs.set(hop.url, performance.now() + unmergedMillis);
      return attempts.map(() => ({}));
    }
  }
}

function outcomesOf(answer: Answer, count: number): Outcome[] {
  type Response = TransactionBatchResult['responses'][number];
  const responses = arrayIn<Response | null>(answer, objectIn<TransactionBatchResult>(answer).responses, count);
  let plain: TransactionBatchResult | undefined;
  return responses.map((response, index) => {
    // The client's `parse` option may turn numbers into other types.
    const status = Number(response?.status);
    if (!(status >= 400)) return { answer: { status: 200, body: response?.body, text: '', headers: answer.headers } };
    plain ??= JSON.parse(answer.text) as TransactionBatchResult;
    const { body = null, retryAfterSeconds = null, final } = plain.responses[index];
    return { error: refusalOf(status, JSON.stringify(body), retryAfterSeconds, final) };
  });
}
