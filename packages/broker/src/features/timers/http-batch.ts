/** Batches of operations on timers. A large body is scanned on another thread, and kept until its payloads are durable. */

import type { ErrorCode, TimerRefusalReason } from '@lanemq/protocol';
import { timerResultJson } from '../../answers/mod.ts';
import type { ScannedTimers } from '../../codec/mod.ts';
import type { Refusal, TimerOutcome } from '../../core/mod.ts';
import { stampTimers } from '../../http/access/identity.ts';
import type { Call } from '../../http/call.ts';
import type { BodyBudget } from '../../http/exchange/body-budget.ts';
import { BodyExchange } from '../../http/exchange/body-exchange.ts';
import { timerErrors } from '../../http/exchange/error-format.ts';
import { largeBodyBytes } from '../../http/exchange/large-bodies.ts';
import { packedPayloadBytes } from '../../http/exchange/packed-payloads.ts';
import { jsonAnswer, replyWith } from '../../http/exchange/read-route.ts';
import { scanTimers } from '../../http/exchange/scan-body.ts';
import { asksAsQueen } from '../../http/queen-mode.ts';
import { runTimers } from './operations.ts';

const tooLarge: readonly TimerRefusalReason[] = [
  'timers_key_too_large',
  'timers_txn_too_large',
  'timers_payload_too_large',
];
/** Refusals that a call gets only because it schedules timers. */
const scheduleRefusals: readonly ErrorCode[] = ['timers_disabled', 'timers_quota_exceeded', 'storage_full'];
const cancelHint = 'DELETE /api/v1/timers/{queue}/{timerKey} cancels a timer at any time';

class OperationsExchange extends BodyExchange {
  protected readonly bodyName = 'bad timer body';
  protected readonly badBodyCode = 'timers_bad_request';
  override errors = timerErrors;
  #hasCancels = false;

  protected get budget(): BodyBudget | null {
    return this.budgetUnlessSmall;
  }

  protected override unpackedBytes(body: Uint8Array): number {
    return Math.min(packedPayloadBytes(body), this.bodyBytesMax());
  }

  protected received(body: Uint8Array): void {
    if (body.length + this.partsBytes < largeBodyBytes) {
      this.#run(scanTimers(body));
      return;
    }
    const { engine, largeBodies } = this.services;
    this.afterScan(largeBodies.scan('timers', body, engine.identity), (scanned) => this.#run(scanned));
  }

  #run(scanned: ScannedTimers): void {
    if (!scanned.ok) {
      this.releaseBody();
      this.#reject(scanned.reason, scanned.message);
      return;
    }
    const { operations } = scanned;
    if (!this.authorize(operations)) return;
    this.#hasCancels = operations.some(({ op }) => op === 'cancel');
    const { supervisor, times } = this.services;
    supervisor.handedOver(this);
    const reply = replyWith<readonly TimerOutcome[]>(this, (outcomes) =>
      jsonAnswer(200, {
        results: outcomes.map((outcome) => timerResultJson(outcome, times, asksAsQueen(this.call))),
      }),
    );
    this.invoke(runTimers, stampTimers(operations, this.call.identity), {
      ...reply,
      send: (failure: Refusal | null) => {
        this.releaseBody();
        reply.send(failure);
      },
    });
  }

  override refuse(refusal: Refusal): void {
    if (this.#hasCancels && scheduleRefusals.includes(refusal.code)) {
      this.response.setHeader('x-queen-timers-hint', cancelHint);
    }
    // The body was read without a fault: only a calendar can tell that a cron expression is none.
    if (refusal.code === 'timers_bad_request') this.#reject('timers_bad_repeat', refusal.message);
    else super.refuse(refusal);
  }

  #reject(reason: TimerRefusalReason, detail: string): void {
    this.fail(tooLarge.includes(reason) ? 'payload_too_large' : 'timers_bad_request', detail, undefined, reason);
  }
}

/** POST /api/v1/timers */
export function runTimerOperations(call: Call): void {
  new OperationsExchange(call).start();
}
