/** Operations on timers: schedule, cancel, look at them. What makes them fire is timer-firing.ts. */
import type { SentTimerOperation, SentTimerSchedule } from '../../codec/mod.ts';
import {
  decideSwitches,
  decideTimers,
  findTimer,
  type Refusal,
  type SwitchesRecord,
  storedTimerKey,
  storesTimers,
  type TimerName,
  type TimerOperation,
  type TimerOutcome,
  widthOf,
} from '../../core/mod.ts';
import type {
  ReadReply,
  Reply,
  SwitchChange,
  TimerAgendaView,
  TimerEngine,
  TimerPageRequest,
  TimerPageView,
  TimerPeekView,
  TimerPlace,
  TimerView,
} from '../../engine/mod.ts';
import { SimpleOperation } from '../loop/operations.ts';
import type { Session } from '../loop/session.ts';
import { asError } from '../reads/failed-read.ts';
import { CountTimers, timerAgenda, timerView } from '../reads/timer-views.ts';
import { ValueReadOperation } from '../reads/value-read.ts';
import { keyMissing, storageFull } from './message-operations.ts';

const usPerMs = 1000;

/** A payload as it is to be stored. */
interface StoredPayload {
  readonly payload: Uint8Array;
  readonly isEncrypted: boolean;
}

export class TimerOperations implements TimerEngine {
  readonly #session: Session;

  constructor(session: Session) {
    this.#session = session;
  }

  run(operations: readonly SentTimerOperation[], reply: Reply<readonly TimerOutcome[]>): void {
    const ready = this.preparing(operations);
    const decide = (): readonly TimerOutcome[] | Refusal => {
      const prepared = ready();
      return 'ok' in prepared ? prepared : decideTimers(this.#session.context, prepared);
    };
    this.#session.submit(new SimpleOperation(decide, reply));
  }

  /**
   * Makes of operations as they were sent those that are decided. Payloads are encrypted once, however often that is, unless
   * the encrypted queues change meanwhile.
   */
  preparing(operations: readonly SentTimerOperation[]): () => readonly TimerOperation[] | Refusal {
    let payloads: readonly (StoredPayload | null)[] = [];
    let readyFor: ReadonlySet<string> | null = null;
    return () => {
      const { host, messages } = this.#session;
      const { encryptedQueues } = messages;
      if (readyFor !== encryptedQueues) {
        const sealed = operations.map((operation) => this.#stored(operation, encryptedQueues));
        if (sealed.includes('no-key')) return keyMissing;
        payloads = sealed as readonly (StoredPayload | null)[];
        readyFor = encryptedQueues;
      }
      const ready: TimerOperation[] = [];
      for (const [i, operation] of operations.entries()) {
        if (operation.op === 'cancel') {
          ready.push(operation);
          continue;
        }
        const due = operation.due ?? this.#firstRun(operation, i);
        if (typeof due !== 'number') return due;
        const { op, queue, timerKey, partition, txn, repeat, headers, subject = null } = operation;
        const { payload, isEncrypted } = payloads[i] as StoredPayload;
        const isDueImplied = operation.due === null;
        ready.push({
          op,
          queue,
          timerKey,
          partition,
          txn,
          due,
          isDueImplied,
          repeat,
          payload,
          isEncrypted,
          subject,
          headers,
        });
      }
      return storesTimers(ready) && host.isDiskFull() ? storageFull : ready;
    };
  }

  /** Null = the operation has no payload. */
  #stored(operation: SentTimerOperation, encrypted: ReadonlySet<string>): StoredPayload | 'no-key' | null {
    if (operation.op === 'cancel') return null;
    const { payload, queue } = operation;
    if (!encrypted.has(queue)) return { payload, isEncrypted: false };
    const { cipher } = this.#session.host;
    return cipher === null ? 'no-key' : { payload: cipher.encrypt(payload, 0, payload.length), isEncrypted: true };
  }

  /** The first run of a repeating timer, as in PushItems. */
  #firstRun({ repeat }: SentTimerSchedule, index: number): number | Refusal {
    const { context, host, state } = this.#session;
    const refuse = (message: string): Refusal => ({
      ok: false,
      code: 'timers_bad_request',
      message: `operation ${index}: ${message}`,
    });
    if (repeat === null) return refuse('it has no time');
    if (repeat.everyMs > 0) return -(repeat.everyMs * usPerMs + 1);
    const nowMs = Math.floor((context.nowUs - state.timeline.aheadUs) / usPerMs);
    try {
      const date = host.calendar.next(repeat.cron, repeat.timeZone, nowMs);
      return date === null ? refuse(`the cron expression ${repeat.cron} has no future run`) : date * usPerMs;
    } catch (error) {
      return refuse(
        `the cron expression ${repeat.cron} in the time zone ${repeat.timeZone}: ${asError(error).message}`,
      );
    }
  }

  peek(name: TimerName, reply: ReadReply<TimerPeekView>): void {
    const { context, state } = this.#session;
    const { timers } = state;
    interface Found {
      readonly timer: TimerView | null;
      readonly row: number;
    }
    const decide = (): Found | Refusal => {
      const key = storedTimerKey(context, name);
      if (typeof key !== 'string') return key;
      const row = findTimer(context, name, key);
      return { timer: row < 0 ? null : timerView(this.#session, row), row };
    };
    const placesOf = ({ row }: Found) => (row < 0 ? [] : [timers.payloadOf(row)]);
    this.#session.submit(new ValueReadOperation(this.#session, decide, placesOf, reply));
  }

  list({ queue: name, after, limit }: TimerPageRequest, reply: Reply<TimerPageView>): void {
    const { context, state } = this.#session;
    const { timers } = state;
    const decide = (): TimerPageView => {
      const rows: TimerView[] = [];
      const queue = timers.queue(context.tenant, name);
      let isMore = false;
      if (queue === undefined) return { rows, nextAfter: null };
      // On a spread queue, a bare key skips the timers of that key in all partitions.
      const isBare = after !== null && !after.includes('\0') && widthOf(context, name) > 0;
      let last = '';
      timers.forEachFrom(queue, isBare ? `${after}\x01` : (after ?? ''), (row) => {
        const key = timers.keyOf(row);
        if (key === after) return true;
        isMore = rows.length === limit;
        if (isMore) return false;
        rows.push(timerView(this.#session, row));
        last = key;
        return true;
      });
      return { rows, nextAfter: isMore ? last : null };
    };
    this.#session.submit(new SimpleOperation(decide, reply));
  }

  count(queue: string, prefix: string, reply: Reply<{ readonly count: number }>): void {
    this.#session.submit(new CountTimers(this.#session, queue, prefix, reply));
  }

  agenda(limit: number, after: TimerPlace | null, reply: Reply<TimerAgendaView>): void {
    const decide = (): TimerAgendaView => timerAgenda(this.#session, this.#session.context.tenant, limit, after);
    this.#session.submit(new SimpleOperation(decide, reply));
  }

  switchFeatures(change: SwitchChange, reply: Reply<SwitchesRecord>): void {
    this.#session.submit(new SimpleOperation(() => decideSwitches(this.#session.context, change), reply));
  }
}
