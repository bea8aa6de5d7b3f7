/** Routes of timers: messages that are pushed later. */

import { type ErrorCode, limits, type TimerRefusalReason } from '@lanemq/protocol';
import { timerAgendaJson, timerPageJson, timerResultJson, timerRowJson } from '../../answers/mod.ts';
import { type ScannedTimers, type SentTimerOperation, timerFields } from '../../codec/mod.ts';
import type { Refusal, TimerOutcome } from '../../core/mod.ts';
import type { TimerAgendaView, TimerPageView, TimerPeekView, TimerPlace } from '../../engine/mod.ts';
import { stampTimers } from '../access/identity.ts';
import type { Call } from '../call.ts';
import { BadParameter } from '../exchange/bad-input.ts';
import { timerErrors } from '../exchange/error-format.ts';
import { largeBodyBytes } from '../exchange/large-bodies.ts';
import { packedPayloadBytes } from '../exchange/packed-payloads.ts';
import { QueryParameters } from '../exchange/query-parameters.ts';
import { clamped, jsonAnswer, replyWith } from '../exchange/read-route.ts';
import { ReasonedExchange } from '../exchange/reasoned-exchange.ts';
import { scanTimers } from '../exchange/scan-body.ts';
import { unreadWarnings } from '../exchange/unknown-names.ts';

const tooLarge: readonly TimerRefusalReason[] = [
  'timers_key_too_large',
  'timers_txn_too_large',
  'timers_payload_too_large',
];
/** Refusals that a call gets only because it schedules timers. */
const scheduleRefusals: readonly ErrorCode[] = ['timers_disabled', 'timers_quota_exceeded', 'storage_full'];
const cancelHint = 'DELETE /api/v1/timers/{queue}/{timerKey} cancels a timer at any time';

abstract class TimerExchange extends ReasonedExchange {
  protected readonly bodyName = 'bad timer body';
  protected readonly badBodyCode = 'timers_bad_request';
  override errors = timerErrors;

  protected refuseCall(reason: TimerRefusalReason, detail: string): void {
    this.refuseWith(tooLarge.includes(reason) ? 'payload_too_large' : 'timers_bad_request', reason, detail);
  }

  override refuse(refusal: Refusal): void {
    // The body was read without a fault: only a calendar can tell that a cron expression is none.
    if (refusal.code === 'timers_bad_request') this.refuseCall('timers_bad_repeat', refusal.message);
    else super.refuse(refusal);
  }
}

class OperationsExchange extends TimerExchange {
  #hasCancels = false;

  protected override get keepsBody(): boolean {
    return true;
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
      this.refuseCall(scanned.reason, scanned.message);
      return;
    }
    const { operations, unread } = scanned;
    if (unread.length > 0) this.warnings = unreadWarnings(unread, timerFields);
    this.#hasCancels = operations.some(({ op }) => op === 'cancel');
    const { engine, supervisor, times } = this.services;
    supervisor.handedOver(this);
    const reply = replyWith<readonly TimerOutcome[]>(this, (outcomes) =>
      jsonAnswer(200, { results: outcomes.map((outcome) => timerResultJson(outcome, times)) }),
    );
    engine.timers.run(stampTimers(operations, this.call.identity), {
      ...reply,
      send: (failure) => {
        this.releaseBody();
        reply.send(failure);
      },
    });
  }

  override refuse(refusal: Refusal): void {
    if (this.#hasCancels && scheduleRefusals.includes(refusal.code)) {
      this.response.setHeader('x-queen-timers-hint', cancelHint);
    }
    super.refuse(refusal);
  }
}

/** POST /api/v1/timers */
export function runTimerOperations(call: Call): void {
  new OperationsExchange(call).start();
}

class TimerFault extends Error {
  readonly reason: TimerRefusalReason;

  constructor(reason: TimerRefusalReason, message: string) {
    super(message);
    this.reason = reason;
  }
}

/** A call without a body. */
class PathExchange extends TimerExchange {
  protected received(): void {}

  /** Reads the query with `read`; a fault is answered, and the result is then undefined. */
  parameters<Result>(read: (parameters: QueryParameters) => Result): Result | undefined {
    this.ignoreBody();
    try {
      const parameters = new QueryParameters(this.call.query);
      const result = read(parameters);
      this.warnings = parameters.warnings();
      return result;
    } catch (error) {
      if (error instanceof TimerFault) this.refuseCall(error.reason, error.message);
      else if (error instanceof BadParameter) this.refuseCall('timers_bad_body', error.message);
      else throw error;
      return undefined;
    }
  }
}

/** DELETE /api/v1/timers/{queue}/{timerKey} */
export function cancelTimer(call: Call): void {
  const exchange = new PathExchange(call);
  const [queue, timerKey] = call.names;
  const operation = exchange.parameters((parameters): SentTimerOperation => {
    return {
      op: 'cancel',
      queue,
      timerKey,
      txn: parameters.name('txn'),
      partition: parameters.name('partition') ?? undefined,
    };
  });
  if (operation === undefined) return;
  const { engine, supervisor, times } = call.services;
  supervisor.handedOver(exchange);
  engine.timers.run(
    [operation],
    replyWith<readonly TimerOutcome[]>(exchange, ([outcome]) => jsonAnswer(200, timerResultJson(outcome, times))),
  );
}

/** GET /api/v1/timers/{queue}/{timerKey} */
export function peekTimer(call: Call): void {
  const exchange = new PathExchange(call);
  const partition = exchange.parameters((parameters) => parameters.name('partition'));
  if (partition === undefined) return;
  const { engine, supervisor, times } = call.services;
  if (!supervisor.hasRoomForAnswer()) {
    exchange.failWithoutRoom();
    return;
  }
  supervisor.handedOver(exchange);
  const [queue, timerKey] = call.names;
  engine.timers.peek(
    { queue, timerKey, partition: partition ?? undefined },
    replyWith<TimerPeekView>(exchange, ({ timer, values }) => {
      if (timer === null) return jsonAnswer(200, { found: false });
      const payload = Buffer.from(values.buffer, values.byteOffset, values.length).toString('base64');
      return jsonAnswer(200, { found: true, ...timerRowJson(timer, times), payload });
    }),
  );
}

function readLimit(parameters: QueryParameters): number {
  return clamped(parameters.integer('limit'), limits.timerPageDefault, limits.timerPageMax);
}

/** GET /api/v1/timers/{queue}: a page of timers, or with `mode=count` their number. */
export function listTimers(call: Call): void {
  const exchange = new PathExchange(call);
  const [queue] = call.names;
  const { supervisor, times } = call.services;
  const asked = exchange.parameters((parameters) => {
    const mode = parameters.name('mode');
    const prefix = parameters.name('prefix');
    const after = parameters.name('after');
    const limit = parameters.integer('limit');
    if (mode === null || mode === 'list') {
      return { prefix: null, after, limit: clamped(limit, limits.timerPageDefault, limits.timerPageMax) };
    }
    if (mode !== 'count') throw new TimerFault('timers_read_mode_unknown', 'mode must be count, or left out');
    if (after !== null || limit !== null) {
      throw new TimerFault('timers_count_takes_no_page', 'a count takes no after and no limit');
    }
    if (Buffer.byteLength(prefix ?? '') > limits.timerCountPrefixBytesMax) {
      throw new TimerFault(
        'timers_count_prefix_too_large',
        `prefix must have at most ${limits.timerCountPrefixBytesMax} bytes`,
      );
    }
    return { prefix: prefix ?? '', after: null, limit: 0 };
  });
  if (asked === undefined) return;
  supervisor.handedOver(exchange);
  const { prefix, after, limit } = asked;
  if (prefix !== null) {
    exchange.queues.timers.count(
      queue,
      prefix,
      replyWith<{ readonly count: number }>(exchange, (counted) => jsonAnswer(200, counted)),
    );
    return;
  }
  exchange.queues.timers.list(
    { queue, after, limit },
    replyWith<TimerPageView>(exchange, (page) => jsonAnswer(200, timerPageJson(page, times))),
  );
}

const placeForm = /^(\d{1,16})-(\d{1,16})-(\d{1,5})$/;

function readPlace(text: string | null): TimerPlace | null {
  if (text === null) return null;
  const parts = placeForm.exec(text);
  if (parts === null) throw new BadParameter('after must be the next value of an earlier page');
  return { dueUs: Number(parts[1]), scheduledUs: Number(parts[2]), index: Number(parts[3]) };
}

/** GET /api/v1/timers: timers of all queues, those that fire first in front. */
export function listAllTimers(call: Call): void {
  const exchange = new PathExchange(call);
  const asked = exchange.parameters((parameters) => ({
    limit: readLimit(parameters),
    after: readPlace(parameters.name('after')),
  }));
  if (asked === undefined) return;
  const { supervisor, times } = call.services;
  supervisor.handedOver(exchange);
  exchange.queues.timers.agenda(
    asked.limit,
    asked.after,
    replyWith<TimerAgendaView>(exchange, (page) => jsonAnswer(200, timerAgendaJson(page, times))),
  );
}
