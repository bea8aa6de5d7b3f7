/**
 * POST /api/v1/transaction/batch. Each transaction runs as a request of its own, so it is authorized, limited and routed as
 * if it had come alone. A follower leaves that to the leader if it can, and runs only what the leader has not executed.
 */

import { type ErrorCode, errorTable, idempotencyKeyHeader, replayedHeader } from '@lanemq/protocol';
import type { ForwardedResponse } from '../../cluster/transport/forwarded.ts';
import { refusalOf } from '../../cluster/transport/peer/peer-headers.ts';
import { splitTransactionBatch } from '../../codec/mod.ts';
import type { Cancel } from '../../routing/transport.ts';
import type { Call } from '../call.ts';
import { headerOf } from '../exchange/client-request.ts';
import { errorBody, jsonType, retryAfter } from '../exchange/exchange.ts';
import { keyTextOf, partKey } from '../exchange/idempotency-key.ts';
import { SmallBodyExchange } from '../exchange/small-body.ts';
import { WholeRequest } from '../exchange/whole-request.ts';
import { type BatchForward, batchForward } from '../forwarding/batch-forward.ts';
import { forwardedHeaders, staleName } from '../forwarding/headers.ts';
import { allTaken, LinkedResponse } from '../forwarding/linked-response.ts';
import { runWhole } from '../router.ts';

const responsesStart = '{"responses":[';
/** In the response to another broker: the length of each item. An empty item was not executed. */
const lengthsName = 'lanemq-response-lengths';

/** An item that tells the outcome of all attempts. */
const finalItem = /^\{"status":(200,|\d+,"final")/;

export function transactBatch(call: Call): void {
  new BatchExchange(call).start();
}

/** As all texts here, with one character per byte. */
function textOfBytes(bytes: Uint8Array): string {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString('latin1');
}

/** A `TransactionBatchItem` as JSON. Status 0 = there was no response. */
function responseText(status: number, rawHeaders: readonly string[], pieces: readonly Uint8Array[]): string {
  if (status === 0) return responseText(503, [], [errorBody('outcome_unknown', 'the transaction got no response')]);
  let body = pieces.map(textOfBytes).join('');
  if (status === 200) return `{"status":200,"body":${body}}`;
  if (!(headerOf({ rawHeaders }, 'content-type') ?? jsonType).startsWith(jsonType)) {
    const code: ErrorCode = status === 413 ? 'body_too_large' : 'internal';
    body = textOfBytes(errorBody(code, body.trim()));
  }
  const seconds = Number(headerOf({ rawHeaders }, 'retry-after'));
  const final = rawHeaders.includes(replayedHeader) ? '"final":true,' : '';
  return `{"status":${status},${final}${seconds > 0 ? `"retryAfterSeconds":${seconds},` : ''}"body":${body}}`;
}

/** Its transactions draw on the budgets of pushes, so the batch must not: it would hold the memory that they wait for. */
class BatchExchange extends SmallBodyExchange {
  protected readonly bodyName = 'bad transaction batch';
  readonly #texts: string[] = [];
  /** Null once the transaction has its response. */
  readonly #running: (LinkedResponse | null)[] = [];
  #keys: readonly string[] = [];
  #forward: BatchForward | null = null;
  #left = 0;

  protected override get keepsBody(): boolean {
    return true;
  }

  protected override faultOf(): null {
    return null;
  }

  protected received(body: Uint8Array): void {
    const batch = splitTransactionBatch(body);
    if (!batch.ok) {
      this.badBody(batch.message);
      return;
    }
    this.#left = batch.transactions.length;
    const { transactions } = batch;
    this.#keys = batch.keys;
    const forward = batchForward(this.call, body);
    this.#forward = forward;
    let cancel: Cancel | undefined;
    // A transaction that waits for a leader must not run after its client has given up.
    this.response.once('close', () => {
      cancel?.();
      for (const response of this.#running) response?.destroy();
    });
    if (forward === null) {
      this.#run([...transactions.entries()]);
      return;
    }
    cancel = forward.send({
      answered: (response) => this.#takeForwarded(transactions, response),
      refused: ({ code, message }) => {
        const headers = ['Retry-After', String(retryAfter(code, undefined))];
        const text = responseText(errorTable[code].status, headers, [errorBody(code, message)]);
        if (code === 'owner_moved' || forward.isOwn) this.#run([...transactions.entries()]);
        else for (const index of transactions.keys()) this.#collect(index, text);
      },
    });
  }

  /** Runs what the leader has not executed, which is everything if it has refused the batch. */
  #takeForwarded(transactions: readonly Uint8Array[], { status, headers, body }: ForwardedResponse): void {
    const lengths = headerOf({ rawHeaders: headers }, lengthsName)?.split(',').map(Number);
    if (lengths === undefined && (status === 200 || status >= 500)) {
      this.releaseBody();
      this.relay(status, headers, body, false);
      return;
    }
    this.#takeWarning(headers);
    const text = body.map(textOfBytes).join('');
    let at = responsesStart.length;
    for (const [index, length] of lengths?.entries() ?? []) {
      if (length > 0) this.#collect(index, text.slice(at, at + length));
      at += length + 1;
    }
    this.#run([...transactions.entries()].filter(([index]) => !lengths?.[index]));
  }

  #run(transactions: readonly (readonly [index: number, body: Uint8Array])[]): void {
    if (this.response.destroyed) {
      if (this.#left > 0) this.releaseBody();
      return;
    }
    const { clientAddress, forwardedFor } = this.request;
    const socket = { remoteAddress: clientAddress ?? undefined };
    const headers = forwardedHeaders(this.request, 'all', 0, false, '');
    const sharedKey = keyTextOf(this.request);
    for (const [index, transaction] of transactions) {
      const fields = [...headers, 'Content-Length', String(transaction.length)];
      const key = this.#keys[index] || (sharedKey && partKey(sharedKey, String(index)));
      if (key !== '') fields.push(idempotencyKeyHeader, key);
      const head = { method: 'POST', target: '/api/v1/transaction', fields };
      const response = new LinkedResponse(allTaken, (status, names, pieces) => {
        const isMoved = forwardedFor !== null && (refusalOf(names) !== null || names.includes(staleName));
        this.#takeWarning(names);
        this.#collect(index, isMoved ? '' : responseText(status, names, pieces));
      });
      this.#running[index] = response;
      // A copy, because a request may free its body or move it to another thread.
      const request = new WholeRequest(socket, null, head, Buffer.from(transaction));
      request.forwardedFor = forwardedFor;
      runWhole(this.services, request, response);
    }
  }

  #takeWarning(rawHeaders: readonly string[]): void {
    const warning = headerOf({ rawHeaders }, 'lanemq-warning');
    if (warning !== undefined && !this.warnings.includes(warning)) this.warnings = [...this.warnings, warning];
  }

  #collect(index: number, text: string): void {
    this.#running[index] = null;
    this.#texts[index] = this.#forward?.hasLostResponse && !finalItem.test(text) ? responseText(0, [], []) : text;
    if (--this.#left > 0) return;
    this.releaseBody();
    if (this.request.forwardedFor !== null)
      this.response.setHeader(lengthsName, this.#texts.map(({ length }) => length).join());
    this.answerJson(200, Buffer.from(`${responsesStart}${this.#texts.join(',')}]}`, 'latin1'));
  }
}
