/**
 * The due timers of one tenant, in the order of their times. Those of queues that take no messages now are held apart, and tried
 * again later.
 */
import { type BrokerState, type DueTimer, isTimerDue, type TimerQueue, timerRetryUs } from '../../core/mod.ts';

/** Timers of held queues that one look passes over. */
const passedMax = 20_000;

/** Bounds of what is taken together. The last timer may exceed them. */
export interface Portion {
  readonly timers: number;
  /** Working out the next date of a cron expression costs as much as 20 timers. */
  readonly cronTimers: number;
  readonly payloadBytes: number;
}

/** A queue whose timers cannot fire now. */
interface HeldQueue {
  /** Its due timers. Some may have been cancelled or replaced since. */
  timers: DueTimer[];
  isInOrder: boolean;
  retryUs: number;
  /** Tries in a row that did not succeed. */
  attempts: number;
}

export class DueTimers {
  /** Number of timers that were taken last. */
  lastTaken = 0;
  readonly #state: BrokerState;
  readonly #tenant: number;
  readonly #held = new Map<TimerQueue, HeldQueue>();
  /** Behind this place in the order of times no timer was taken yet. */
  #taken = { dueUs: 0, scheduledUs: 0, index: 0 };
  /** By row, the timers that were put before that place: they were replaced while due, or their next run is overdue too. */
  readonly #missed = new Map<number, DueTimer>();

  constructor(state: BrokerState, tenant: number) {
    this.#state = state;
    this.#tenant = tenant;
  }

  /** Call it whenever a timer gets a time. The walk only goes forward, so it would miss one that is put where it has been. */
  placed(row: number): void {
    if (this.#isPassed(row)) this.#missed.set(row, this.#timerAt(row));
    else this.#missed.delete(row);
  }

  /** Stamp at which to look again; Infinity = at the next change. */
  nextUs(): number {
    const { timers } = this.#state;
    let nextUs = Number.POSITIVE_INFINITY;
    for (const { retryUs } of this.#held.values()) nextUs = Math.min(nextUs, retryUs);
    const { dueUs, scheduledUs, index } = this.#taken;
    timers.forEachByTime(this.#tenant, dueUs, scheduledUs, index, (row) => {
      nextUs = Math.min(nextUs, timers.dueUsOf(row));
      return false;
    });
    return nextUs;
  }

  /** Takes timers that are due, at least one if there is any. */
  take(nowUs: number, portion: Portion): readonly DueTimer[] {
    const due = this.#take(nowUs, portion);
    this.lastTaken = due.length;
    return due;
  }

  #take(nowUs: number, portion: Portion): DueTimer[] {
    const state = this.#state;
    const { timers } = state;
    const due: DueTimer[] = [];
    let bytes = 0;
    let cronTimers = 0;
    /** False = the portion is full. */
    const add = (timer: DueTimer): boolean => {
      const { row } = timer;
      due.push(timer);
      bytes += timers.payloadOf(row).length + (timers.notesOf(row).headers?.length ?? 0);
      if (timers.notesOf(row).repeat?.everyMs === 0) cronTimers++;
      return due.length < portion.timers && bytes < portion.payloadBytes && cronTimers < portion.cronTimers;
    };
    let isOpen = true;
    for (const timer of this.#inOrder([...this.#missed.values()])) {
      const held = this.#held.get(timers.queueOf(timer.row));
      if (held !== undefined) {
        held.timers.push(timer);
        held.isInOrder = false;
      } else if (isOpen) isOpen = add(timer);
      else return due;
      this.#missed.delete(timer.row);
    }
    this.#missed.clear();
    for (const [queue, held] of this.#held) {
      if (!isOpen) return due;
      if (held.retryUs > nowUs) continue;
      if (!held.isInOrder) held.timers = this.#inOrder(held.timers);
      held.isInOrder = true;
      let taken = 0;
      const dueBefore = due.length;
      while (isOpen && taken < held.timers.length) {
        const timer = held.timers[taken++];
        if (isTimerDue({ state, nowUs }, timer)) isOpen = add(timer);
      }
      held.timers = held.timers.slice(taken);
      if (held.timers.length === 0 && due.length === dueBefore) this.#held.delete(queue);
    }
    if (!isOpen) return due;
    let passed = 0;
    const { dueUs, scheduledUs, index } = this.#taken;
    timers.forEachByTime(this.#tenant, dueUs, scheduledUs, index, (row) => {
      if (timers.dueUsOf(row) > nowUs) return false;
      this.#taken = {
        dueUs: timers.dueUsOf(row),
        scheduledUs: timers.scheduledUsOf(row),
        index: timers.indexOf(row) + 1,
      };
      const held = this.#held.get(timers.queueOf(row));
      if (held === undefined) return add(this.#timerAt(row));
      held.timers.push(this.#timerAt(row));
      return ++passed < passedMax;
    });
    return due;
  }

  /** The timers `tried` of a queue are over. `left`: those that could not fire now, in order. */
  over(queue: TimerQueue, tried: readonly DueTimer[], left: readonly DueTimer[], nowUs: number): void {
    const held = this.#held.get(queue);
    if (left.length > 0) {
      const attempts = left.length < tried.length ? 1 : (held?.attempts ?? 0) + 1;
      const retryUs = nowUs + timerRetryUs(attempts);
      // A timer that got another time during the batch is found again by that time, and must not be taken twice.
      const unmoved = left.filter(({ row }) => !this.#missed.has(row) && this.#isPassed(row));
      const timers = [...unmoved, ...(held?.timers ?? [])];
      this.#held.set(queue, { timers, isInOrder: held?.isInOrder ?? true, retryUs, attempts });
    } else if (held !== undefined) {
      held.attempts = 0;
      if (held.timers.length === 0) this.#held.delete(queue);
    }
  }

  #timerAt(row: number): DueTimer {
    const { timers } = this.#state;
    return { row, scheduledUs: timers.scheduledUsOf(row), index: timers.indexOf(row) };
  }

  /** Leaves out those that were cancelled or replaced. */
  #inOrder(list: readonly DueTimer[]): DueTimer[] {
    const { timers } = this.#state;
    return list
      .filter(
        ({ row, scheduledUs, index }) => timers.scheduledUsOf(row) === scheduledUs && timers.indexOf(row) === index,
      )
      .sort(
        (a, b) => timers.dueUsOf(a.row) - timers.dueUsOf(b.row) || a.scheduledUs - b.scheduledUs || a.index - b.index,
      );
  }

  #isPassed(row: number): boolean {
    const { timers } = this.#state;
    const { dueUs, scheduledUs, index } = this.#taken;
    return (timers.dueUsOf(row) - dueUs || timers.scheduledUsOf(row) - scheduledUs || timers.indexOf(row) - index) < 0;
  }
}
