/** POST /api/v1/transaction: acks, pushes and operations on keys and timers that take effect together or not at all. */

import { type ErrorBody, errorTable, type KvRefusalReason, type RollbackReason } from '@lanemq/protocol';
import { refusedTransactionJson, rolledBackText, writeCommitted } from '../../answers/mod.ts';
import {
  isBinaryTransaction,
  type ScannedTransaction,
  type TransactionItems,
  unpackedTransactionBytes,
  wantsTransactionCounts,
} from '../../codec/mod.ts';
import type { Committed, Refusal, RolledBack } from '../../core/mod.ts';
import type { Reply } from '../../engine/mod.ts';
import { stamp, stampTimers } from '../access/identity.ts';
import type { Call } from '../call.ts';
import { errorBody } from '../exchange/exchange.ts';
import { largeBodyBytes } from '../exchange/large-bodies.ts';
import { packedPayloadBytes } from '../exchange/packed-payloads.ts';
import { PushingExchange } from '../exchange/pushing-exchange.ts';
import { kvErrorCode } from '../exchange/refusal-words.ts';
import { scanTransaction } from '../exchange/scan-body.ts';
import { asksAsQueen } from '../queen-mode.ts';
import { statusWarning } from './ack-route.ts';

/** Refusals that the contract answers as a rollback: the request will not succeed as it is. */
const rollbackReasons: { readonly [Code in Refusal['code']]?: RollbackReason } = {
  bad_body: 'bad_request',
  name_too_long: 'name_too_long',
  reading_queue: 'reading_queue',
  timers_bad_request: 'bad_request',
  timer_horizon_exceeded: 'timer_horizon_exceeded',
};

/** Refusals that the contract answers with another status than alone: the request will not succeed until an operator acts. */
const switchedOff: readonly Refusal['code'][] = ['kv_disabled', 'timers_disabled'];

const noAnswer = new Uint8Array(0);

export function transact(call: Call): void {
  new TransactionExchange(call).start();
}

class TransactionExchange extends PushingExchange implements Reply<Committed | RolledBack> {
  protected readonly bodyName = 'bad transaction';
  protected readonly badBodyCode = 'bad_request';
  #items: TransactionItems | null = null;
  #answer: Uint8Array = noAnswer;
  /** The client wants acks and pushed items counted instead of a result for each. */
  #wantsCounts = false;

  protected override isBinary(body: Uint8Array): boolean {
    return isBinaryTransaction(body);
  }

  protected override unpackedBytes(body: Uint8Array): number {
    const pushed = isBinaryTransaction(body) ? unpackedTransactionBytes(body) : 0;
    // What the payloads of timers take is a rough bound: it refuses nothing.
    return pushed + Math.min(packedPayloadBytes(body), Math.max(0, this.bodyBytesMax() - pushed));
  }

  protected received(body: Uint8Array): void {
    this.#wantsCounts = isBinaryTransaction(body) && wantsTransactionCounts(body);
    const { engine, largeBodies } = this.services;
    if (body.length + this.partsBytes < largeBodyBytes) {
      this.#transact(scanTransaction(body, engine.identity));
      return;
    }
    this.afterScan(largeBodies.scan('transaction', body, engine.identity), (scanned) => {
      if (scanned.ok && scanned.items.request.push !== null) this.keepMemory(scanned.items.request.push.bytes);
      this.#transact(scanned);
    });
  }

  #transact(scanned: ScannedTransaction): void {
    const { engine, supervisor } = this.services;
    if (!scanned.ok) {
      if (scanned.kvReason !== undefined) this.#refuseKv(scanned.kvReason, scanned.message);
      else if (scanned.isShape) this.failBody(scanned.message);
      else {
        this.releaseBody();
        this.#rollBack('bad_request', scanned.message);
      }
      return;
    }
    const { items, unknownStatuses } = scanned;
    if (!this.authorize(items.request)) return;
    if (unknownStatuses.length > 0) {
      this.warnings = unknownStatuses.map(statusWarning);
      this.services.tellUnknownStatus(items.request.acks[0].group, statusWarning(unknownStatuses[0]));
    }
    if (items.request.push !== null) stamp(items.request.push, this.call.identity);
    const { request } = items;
    const timers = stampTimers(request.timers, this.call.identity);
    this.admitItems(request.push, this.#wantsCounts, () => {
      this.#items = items;
      supervisor.handedOver(this);
      engine.transact(timers === request.timers ? request : { ...request, timers }, this);
    });
  }

  encode(outcome: Committed | RolledBack): void {
    const items = this.#items;
    if (items === null || this.answered) return;
    const { writer, engine, times } = this.services;
    const stampUs = this.services.nextCallStampUs();
    if (outcome.isCommitted) {
      if (outcome.warning) this.warnings = [...this.warnings, outcome.warning];
      writer.reset();
      writeCommitted(
        writer,
        engine.identity,
        times,
        stampUs,
        items,
        outcome,
        this.#wantsCounts,
        asksAsQueen(this.call),
      );
      this.#answer = this.services.takeAnswer();
    } else this.#answer = Buffer.from(rolledBackText(engine.identity, stampUs, items, outcome));
    this.keepResponse(200, this.#answer);
    this.#items = null;
  }

  send(failure: Refusal | null): void {
    this.#items = null;
    this.releaseBody();
    const reason = failure === null ? undefined : rollbackReasons[failure.code];
    if (failure === null) this.answerJson(200, this.#answer);
    else if (switchedOff.includes(failure.code)) this.failWith(403, errorBody(failure.code, failure.message));
    else if (reason === undefined) this.refuse(failure);
    else this.#rollBack(reason, failure.message);
  }

  /** Every 400 has the fields of a rollback too, so that a client can read `success` and `results` of any verdict. */
  override failWith(status: number, body: Uint8Array, retryAfterSeconds?: number): void {
    const shown = status === 400 ? this.#asRollback(JSON.parse(Buffer.from(body).toString())) : body;
    super.failWith(status, shown, retryAfterSeconds);
  }

  #asRollback(refusal: ErrorBody): Uint8Array {
    const { identity } = this.services.engine;
    const rollback = refusedTransactionJson(identity, this.services.nextCallStampUs(), 'bad_request', refusal.error);
    return Buffer.from(JSON.stringify({ ...rollback, ...refusal }));
  }

  /** The body of a rollback, with the status, code and reason of the key-value routes. */
  #refuseKv(reason: KvRefusalReason, error: string): void {
    const code = kvErrorCode(reason);
    this.releaseBody();
    super.failWith(errorTable[code].status, this.#asRollback({ error, code, reason }));
  }

  #rollBack(reason: RollbackReason, message: string): void {
    const { engine } = this.services;
    this.answerValue(200, refusedTransactionJson(engine.identity, this.services.nextCallStampUs(), reason, message));
  }
}
