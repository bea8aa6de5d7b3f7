/**
 * Makes timers fire. Each turn of the loop ends with a look at the earliest timer, and the loop's deadline wakes it for the next
 * one, so timers that wait cost nothing.
 *
 *   due timers ─▶ batch: payloads read from the log ─▶ an operation per queue: push and end in one entry
 *                                                        │
 *    the queue, the disk or a quota is full ─▶ the queue is held, and tried again; other queues go on
 *             it fails for another reason   ─▶ the timer is tried again, at last its message is a dead letter
 *             the host lacks its time zone  ─▶ the timer is tried again, until a broker knows the zone
 *
 * There is one batch at a time. Tenants with due timers share it, so a backlog delays only its owner. The timers of a tenant are taken
 * in the order of their times, so those of one queue fire in that order.
 */

import { jobHeaders, limits } from '@lanemq/protocol';
import { hashPushItems } from '../../codec/mod.ts';
import {
  type DueTimer,
  decideFire,
  decideTimerLetter,
  decideTimerRetry,
  endRuns,
  findQueue,
  isLastTry,
  isRunMissed,
  isTimerDue,
  itemStatus,
  missingKeyRefusal,
  type NextDate,
  PushDecider,
  type Refusal,
  type TimerQueue,
  totalDepth,
  uniqueKeyRefusal,
  unscopedTimerKey,
  widthOf,
} from '../../core/mod.ts';
import type { Caller } from '../../engine/mod.ts';
import type { Operation } from '../loop/operations.ts';
import type { Session } from '../loop/session.ts';
import { failedRead } from '../reads/failed-read.ts';
import { copyRecent, placed } from '../reads/value-read.ts';
import { FetchedFacts, type PlacedValue, StoreDamage } from '../store/store-access.ts';
import { calendarFault } from './calendar-fault.ts';
import { DueTimers, type Portion } from './due-timers.ts';
import { type TimerMessage, timerItems } from './timer-items.ts';

/** Bounds of one batch: some milliseconds of work. */
const batch: Portion = { timers: 1000, cronTimers: 50, payloadBytes: 4 * 1024 * 1024 };
/** Time after which a full disk is looked at again. */
const diskRetryUs = 1_000_000;

/** Refusals that say nothing of a timer: its queue waits, and is tried again. */
const passingCodes: readonly Refusal['code'][] = [
  'queue_full',
  'overloaded',
  'retry',
  'storage_full',
  'memory_pressure',
  'internal',
  'data_corrupt',
  'quota_exceeded',
  'storage_quota_exceeded',
];

/** Why a timer cannot fire, when the reason will most likely last. */
export type TimerFault = 'payload-damaged' | 'no-key';

/** A due timer with its payload as it is stored; null = it is damaged. */
interface LoadedTimer extends DueTimer {
  readonly payload: Uint8Array | null;
}

export class TimerFiring {
  readonly #session: Session;
  readonly #pushes = new PushDecider();
  /** By tenant, of those that have any. */
  #due: ReadonlyMap<number, DueTimers> = new Map();
  /** Operations of the batch that are not decided; −1 = its payloads are being read. */
  #firing = 0;
  #aheadUs: number;
  #calendarFailedUs = Number.NEGATIVE_INFINITY;
  /** Stamp at which to look again; Infinity = at the next change. */
  nextUs = 0;
  readonly nextDate: NextDate;

  constructor(session: Session) {
    this.#session = session;
    // Due timers of a queue fire in order, so a full account would hold up those of all others.
    this.#pushes.checksAccountSize = false;
    this.#aheadUs = session.state.timeline.aheadUs;
    this.nextDate = (cron, timeZone, afterMs) => session.host.calendar.next(cron, timeZone, afterMs);
    const { timers } = session.state;
    timers.onPlaced = (row) => this.#due.get(timers.queueOf(row).tenant)?.placed(row);
  }

  /** True while a cron timer keeps failing for its time zone. */
  get isCalendarFailing(): boolean {
    return this.#session.host.clock.nowUs() - this.#calendarFailedUs < 2 * limits.timerRetryMsMax * 1000;
  }

  /** Takes the timers that are due, and begins to fire them. Called at the end of each turn. */
  look(nowUs: number): void {
    const { host, state } = this.#session;
    this.nextUs = Number.POSITIVE_INFINITY;
    if (state.timers.size === 0 || this.#firing !== 0 || !state.switches.timersFire) return;
    if (state.timeline.aheadUs !== this.#aheadUs) this.#beginAnew();
    if (state.timers.firstUs > nowUs) {
      this.nextUs = state.timers.firstUs;
      return;
    }
    if (host.isDiskFull()) {
      this.nextUs = nowUs + diskRetryUs;
      return;
    }
    const due = this.#take(nowUs);
    if (due.length === 0) this.nextUs = this.#nextUs(nowUs);
    else {
      this.#firing = -1;
      this.#load(due).then(
        (timers) => this.#fire(timers),
        (error: unknown) => this.#readFailed(error),
      );
    }
  }

  /** Looks at all timers again: dates belong to other stamps than before, or a batch was given up. */
  #beginAnew(): void {
    this.#aheadUs = this.#session.state.timeline.aheadUs;
    this.#due = new Map();
  }

  #nextUs(nowUs: number): number {
    let nextUs = Number.POSITIVE_INFINITY;
    this.#session.state.timers.forEachTenant((tenant, firstUs) => {
      const due = firstUs > nowUs ? undefined : this.#due.get(tenant);
      nextUs = Math.min(nextUs, due?.nextUs() ?? firstUs);
    });
    return nextUs;
  }

  #take(nowUs: number): DueTimer[] {
    const { state } = this.#session;
    const { timers } = state;
    const tenants = new Map<number, DueTimers>();
    timers.forEachTenant((tenant, firstUs) => {
      if (firstUs <= nowUs) tenants.set(tenant, this.#due.get(tenant) ?? new DueTimers(state, tenant));
    });
    this.#due = tenants;
    const taken: DueTimer[] = [];
    let { cronTimers, payloadBytes } = batch;
    let sharing = tenants.size;
    // Those that took least last time come first: what they leave of their parts is for the others.
    for (const due of [...tenants.values()].sort((a, b) => a.lastTaken - b.lastTaken)) {
      const timersLeft = batch.timers - taken.length;
      if (timersLeft <= 0 || cronTimers <= 0 || payloadBytes <= 0) {
        due.lastTaken = 0;
        continue;
      }
      const portion = {
        timers: timersLeft / sharing,
        cronTimers: cronTimers / sharing,
        payloadBytes: payloadBytes / sharing,
      };
      sharing--;
      for (const timer of due.take(nowUs, portion)) {
        taken.push(timer);
        payloadBytes -= timers.payloadOf(timer.row).length;
        if (timers.notesOf(timer.row).repeat?.everyMs === 0) cronTimers--;
      }
    }
    return taken;
  }

  async #load(due: readonly DueTimer[]): Promise<LoadedTimer[]> {
    const { access, state, turns } = this.#session;
    const places = placed(due.map(({ row }) => state.timers.payloadOf(row)));
    const last = places[places.length - 1];
    const values = new Uint8Array(last.at + last.length);
    const damaged = new Set<PlacedValue>();
    if (!copyRecent(this.#session, places, values)) {
      try {
        await access.readValues(places, values);
      } catch (error) {
        if (!(error instanceof StoreDamage)) throw error;
        for (const place of places) if (!(await this.#isWhole(place, values))) damaged.add(place);
      }
      if (turns.ended !== null) return [];
    }
    return due.map((timer, i) => {
      const { at, length } = places[i];
      return { ...timer, payload: damaged.has(places[i]) ? null : values.subarray(at, at + length) };
    });
  }

  async #isWhole(place: PlacedValue, values: Uint8Array): Promise<boolean> {
    try {
      await this.#session.access.readValues([place], values);
      return true;
    } catch (error) {
      if (!(error instanceof StoreDamage)) throw error;
      return false;
    }
  }

  #readFailed(error: unknown): void {
    const { host, turns } = this.#session;
    if (turns.ended !== null) return;
    failedRead(this.#session, 'payloads of timers could not be read', error);
    host.scheduler.after(diskRetryUs / 1000, () => {
      this.#firing = 0;
      this.#beginAnew();
      turns.request();
    });
  }

  #fire(timers: readonly LoadedTimer[]): void {
    const { state } = this.#session;
    const queues = new Map<TimerQueue, LoadedTimer[]>();
    for (const timer of timers) {
      // The row of a timer that was cancelled meanwhile may be free, or that of another queue.
      if (state.timers.scheduledUsOf(timer.row) !== timer.scheduledUs) continue;
      const queue = state.timers.queueOf(timer.row);
      const group = queues.get(queue);
      if (group === undefined) queues.set(queue, [timer]);
      else group.push(timer);
    }
    this.#firing = queues.size;
    for (const [queue, group] of queues) this.#session.submit(new FireOperation(this, queue, group));
    if (queues.size === 0) this.#session.turns.request();
  }

  /** An operation for `tried` timers is over. `left`: those that could not fire now, in order. */
  over(queue: TimerQueue, tried: readonly DueTimer[], left: readonly DueTimer[]): void {
    const { context, state, turns } = this.#session;
    if (!state.switches.timersFire) this.#beginAnew();
    else this.#due.get(queue.tenant)?.over(queue, tried, left, context.nowUs);
    if (--this.#firing === 0) turns.request();
  }

  /**
   * Decides on the timers of one queue. Returns those that could not fire now, in order. A timer that was cancelled, or got
   * another time, since the batch was taken is left out.
   *
   * `later`: the other timers need a decision of their own, because a partition gets one append in a decision. This one has filed a
   * dead letter, or has pushed the messages of those that one user has scheduled.
   */
  decide(queue: TimerQueue, timers: readonly LoadedTimer[]): readonly DueTimer[] | 'needs-load' | 'later' {
    const { context, hasher, host, pace, state, tally, turns } = this.#session;
    let due = timers.filter((timer) => isTimerDue(context, timer));
    const isTooFast = pace.store(queue.tenant, 0) !== null;
    if (!state.switches.timersFire || host.isDiskFull() || isTooFast) return due.map(withoutPayload);
    due = due.filter(({ row }) => !this.#postponeWithoutDates(row));
    const missed = due.filter(({ row }) => isRunMissed(context, row));
    if (missed.length > 0) {
      endRuns(
        context,
        missed.map(({ row }) => row),
        this.nextDate,
      );
    }
    const lacksKey = missingKeyRefusal(state, findQueue(context, queue.name)) !== null;
    const ready: (DueTimer & TimerMessage)[] = [];
    const keyRefusal = uniqueKeyRefusal(findQueue(context, queue.name));
    for (const timer of due) {
      if (missed.includes(timer)) continue;
      // A push is refused as a whole, so this timer would keep the others from firing.
      if (keyRefusal !== null && jobHeaders.unique in JSON.parse(state.timers.notesOf(timer.row).headers ?? '{}')) {
        decideTimerRetry(context, timer.row, keyRefusal.message);
        continue;
      }
      const { payload } = timer;
      const isEncrypted = state.timers.isEncrypted(timer.row);
      if (payload !== null && (isEncrypted || !lacksKey)) ready.push({ ...timer, payload, isEncrypted });
      else if (this.#failed(timer, payload === null ? 'payload-damaged' : 'no-key') === 'filed') return 'later';
    }
    const fitting = ready.slice(0, this.#roomIn(queue.name, ready.length));
    if (fitting.length === 0) return ready.map(withoutPayload);
    const subjectOf = ({ row }: DueTimer): string | undefined => state.timers.notesOf(row).subject;
    const subject = subjectOf(fitting[0]);
    const others = fitting.findIndex((timer) => subjectOf(timer) !== subject);
    const now = others < 0 ? fitting : fitting.slice(0, others);
    const later = ready.slice(now.length).map(withoutPayload);
    const items = timerItems(state, queue, now);
    hashPushItems(items, hasher);
    turns.addWork(items.bytes.length);
    const rows = now.map(({ row }) => row);
    const outcome = decideFire(context, this.#pushes, items, rows, this.nextDate);
    if (outcome.ok === 'needs-load') return 'needs-load';
    if (outcome.ok === false) {
      if (passingCodes.includes(outcome.code)) return [...now.map(withoutPayload), ...later];
      for (const { row } of now) decideTimerRetry(context, row, outcome.message);
      return later;
    }
    pace.store(queue.tenant, outcome.count);
    tally.countPushed(outcome);
    tally.counters.firedTimers += outcome.count;
    for (let item = 0; item < outcome.count; item++) {
      if (outcome.statuses[item] === itemStatus.error) {
        decideTimerRetry(context, rows[item], 'the message is too large to store');
      }
    }
    return others < 0 ? later : 'later';
  }

  /** A run can neither fire nor become a dead letter without the date of the next one. True: the timer is tried again later. */
  #postponeWithoutDates(row: number): boolean {
    const { context, host, state, tally } = this.#session;
    const fault = calendarFault(this.#session, row);
    if (fault === null) return false;
    tally.counters.failedTimers++;
    this.#calendarFailedUs = host.clock.nowUs();
    if (state.timers.notesOf(row).error !== fault) host.log('error', `${this.#nameOf(row)} cannot fire: ${fault}`);
    decideTimerRetry(context, row, fault);
    return true;
  }

  #nameOf(row: number): string {
    return `the timer ${shownTimerKey(this.#session, row)} of the queue ${this.#session.state.timers.queueOf(row).name}`;
  }

  /** Messages that the queue has room for. */
  #roomIn(name: string, wanted: number): number {
    const queue = findQueue(this.#session.context, name);
    if (queue === undefined || queue.sizeMax === 0) return Number.POSITIVE_INFINITY;
    const { state, schedule } = this.#session;
    const backlog = totalDepth(state.tenants.limits, queue, schedule.cancelledLag.backlogOf(queue), wanted);
    return Math.max(0, queue.sizeMax - backlog);
  }

  /** Has a timer tried again, or files its message as a dead letter after the last try. */
  #failed({ row, payload }: LoadedTimer, fault: TimerFault): 'waits' | 'filed' {
    const { context, hasher, host, state, tally } = this.#session;
    const { timers } = state;
    tally.counters.failedTimers++;
    const error = faultTexts[fault];
    const name = this.#nameOf(row);
    if (!isLastTry(context, row)) {
      host.log('warn', `${name} cannot fire, and will be retried: ${error}`);
      decideTimerRetry(context, row, error);
      return 'waits';
    }
    host.log('error', `${name} cannot fire, and its message is a dead letter now: ${error}`);
    const isEncrypted = payload !== null && timers.isEncrypted(row);
    const item = timerItems(state, timers.queueOf(row), [{ row, payload: payload ?? noPayload, isEncrypted }]);
    hashPushItems(item, hasher);
    decideTimerLetter(context, row, item, error, this.nextDate);
    return 'filed';
  }
}

/** Timers that wait for long must not hold their payloads in memory. */
function withoutPayload({ row, scheduledUs, index }: DueTimer): DueTimer {
  return { row, scheduledUs, index };
}

/** JSON null, in place of a payload that is lost. */
const noPayload = Uint8Array.of(110, 117, 108, 108);

const faultTexts: Readonly<Record<TimerFault, string>> = {
  'payload-damaged': 'its payload is damaged on the disk',
  'no-key': 'its payload has to be encrypted, and the broker has no key for that: start it with LANEMQ_ENCRYPTION_KEY',
};

/** Fires due timers of one queue. */
class FireOperation implements Operation {
  readonly caller: Caller;
  readonly facts = new FetchedFacts();
  readonly #firing: TimerFiring;
  readonly #queue: TimerQueue;
  readonly #timers: readonly LoadedTimer[];
  #isOver = false;

  constructor(firing: TimerFiring, queue: TimerQueue, timers: readonly LoadedTimer[]) {
    this.caller = { tenant: queue.tenant };
    this.#firing = firing;
    this.#queue = queue;
    this.#timers = timers;
  }

  decide(): 'done' | 'needs-load' | 'later' {
    const left =
      this.facts.refusal === null ? this.#firing.decide(this.#queue, this.#timers) : this.#timers.map(withoutPayload);
    if (left === 'needs-load' || left === 'later') return left;
    if (this.facts.awaited !== null) return 'needs-load';
    this.#end(left);
    return 'done';
  }

  /** Called without a decision when the ids that it needs cannot be read, or the session has ended. */
  release(): void {
    if (!this.#isOver) this.#end(this.#timers.map(withoutPayload));
  }

  #end(left: readonly DueTimer[]): void {
    this.#isOver = true;
    this.#firing.over(this.#queue, this.#timers, left);
  }
}

/** The key of a timer as its client knows it. On a spread queue, the stored key includes the partition. */
export function shownTimerKey({ state }: Session, row: number): string {
  const { tenant, name } = state.timers.queueOf(row);
  const key = state.timers.keyOf(row);
  return widthOf({ state, tenant }, name) > 0 ? unscopedTimerKey(key) : key;
}
