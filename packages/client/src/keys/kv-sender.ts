/** Sends the key operations of one client, whatever their scope. Concurrent gets and unconditional puts share requests. */
import { type KvOperationBody, type KvPreconditionLost, type KvResult, limits } from '@lanemq/protocol';
import { arrayIn, objectIn } from '../transport/answers.ts';
import { Merger } from '../transport/merger.ts';
import { jsonOf } from '../transport/snapshot.ts';
import type { Transport } from '../transport/transport.ts';
import { KeyOrder, keyName } from './key-order.ts';

/** True for operations that may be sent twice: effect and answer stay the same. */
export function isRepeatable({ op, expect }: KvOperationBody): boolean {
  return ['get', 'getMany', 'getPrefix', 'check'].includes(op) || (op === 'put' && expect === undefined);
}

export class KvSender {
  readonly order = new KeyOrder();
  readonly #transport: Transport;
  /** Items are operations as JSON. */
  readonly #merger = new Merger<string, KvResult>({
    itemsMax: limits.kvOperationsMax,
    requestsMax: 64,
    send: async (operations, options) => {
      const bodyText = `[${operations.join(',')}]`;
      const answer = await this.#transport.send({ method: 'POST', path: '/api/v1/kv', bodyText, ...options });
      return arrayIn<KvResult>(answer, objectIn<{ readonly results?: unknown }>(answer).results, operations.length);
    },
  });

  constructor(transport: Transport) {
    this.#transport = transport;
  }

  /** Sends the operations as one atomic request. */
  async all(
    operations: readonly KvOperationBody[],
  ): Promise<{ readonly results: readonly KvResult[] } | KvPreconditionLost> {
    const bodyText = jsonOf(operations) as string;
    const call = {
      method: 'POST',
      path: '/api/v1/kv',
      bodyText,
      repeatable: operations.every(isRepeatable),
    } as const;
    const answer = await this.#transport.calls.add(this.order.run(operations, false, () => this.#transport.send(call)));
    const body = objectIn<{ readonly results?: unknown } | KvPreconditionLost>(answer);
    if ('kvReason' in body) return body;
    return { results: arrayIn<KvResult>(answer, 'results' in body ? body.results : null, operations.length) };
  }

  async one(operation: KvOperationBody): Promise<KvResult> {
    const { op, ns, key } = operation;
    // Other writes cannot be retried if a proxy drops the idempotency key, and other reads would share one limit on the size of the response.
    if (op !== 'get' && !(op === 'put' && isRepeatable(operation))) {
      // An operation that is sent alone is never `required`.
      return ((await this.all([operation])) as { readonly results: readonly KvResult[] }).results[0];
    }
    const text = jsonOf(operation) as string;
    // The broker refuses a request that writes a key twice, and on a spread queue one with two scopes.
    const ids = op === 'put' ? [keyName(ns, key)] : [];
    const channel = typeof ns === 'string' ? op : JSON.stringify([op, ns.queue, ns.partition]);
    const call = { items: [text], size: text.length, ids, keys: ids };
    const sent = this.order.run([operation], true, () => this.#merger.send(channel, call));
    return (await this.#transport.calls.add(sent))[0];
  }
}
