/**
 * POST /api/v1/transaction/batch. The broker that receives a batch runs each transaction as a request of its own, so each
 * is authorized, limited, routed and forwarded as if it had come alone, also to a leader that does not know this route.
 */

import type { ErrorCode } from '@lanemq/protocol';
import { splitTransactionBatch, transactionBatchFields } from '../../codec/mod.ts';
import type { Call } from '../call.ts';
import { headerOf } from '../exchange/client-request.ts';
import { errorBody, jsonType } from '../exchange/exchange.ts';
import { SmallBodyExchange } from '../exchange/small-body.ts';
import { unreadWarnings } from '../exchange/unknown-names.ts';
import { WholeRequest } from '../exchange/whole-request.ts';
import { forwardedHeaders } from '../forwarding/headers.ts';
import { allTaken, LinkedResponse } from '../forwarding/linked-response.ts';
import { runWhole } from '../router.ts';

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
  return `{"status":${status},${seconds > 0 ? `"retryAfterSeconds":${seconds},` : ''}"body":${body}}`;
}

/** Its transactions draw on the budgets of pushes, so the batch must not: it would hold the memory that they wait for. */
class BatchExchange extends SmallBodyExchange {
  protected readonly bodyName = 'bad transaction batch';
  readonly #texts: string[] = [];
  /** Null once the transaction has its response. */
  readonly #running: (LinkedResponse | null)[] = [];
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
    this.warnings = unreadWarnings(batch.unread, transactionBatchFields);
    this.#left = batch.transactions.length;
    // A transaction that waits for a leader must not run after its client has given up.
    this.response.once('close', () => {
      for (const response of this.#running) response?.destroy();
    });
    const socket = { remoteAddress: this.request.clientAddress ?? undefined };
    const headers = forwardedHeaders(this.request, 'all', 0, false);
    for (const [index, transaction] of batch.transactions.entries()) {
      const fields = [...headers, 'Content-Length', String(transaction.length)];
      const head = { method: 'POST', target: '/api/v1/transaction', fields };
      const response = new LinkedResponse(allTaken, (status, names, pieces) =>
        this.#collect(index, status, names, pieces),
      );
      this.#running.push(response);
      // A copy, because a request may free its body or move it to another thread.
      runWhole(this.services, new WholeRequest(socket, null, head, Buffer.from(transaction)), response);
    }
  }

  #collect(index: number, status: number, rawHeaders: readonly string[], pieces: readonly Uint8Array[]): void {
    this.#running[index] = null;
    this.#texts[index] = responseText(status, rawHeaders, pieces);
    const warning = headerOf({ rawHeaders }, 'lanemq-warning');
    if (warning !== undefined && !this.warnings.includes(warning)) this.warnings = [...this.warnings, warning];
    if (--this.#left > 0) return;
    this.releaseBody();
    this.answerJson(200, Buffer.from(`{"responses":[${this.#texts.join(',')}]}`, 'latin1'));
  }
}
