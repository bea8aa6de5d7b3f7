/** Timers as lists show them, and the lists that may be too long for one turn. */

import { isListed, kvPlace, promisedId, type TimerTable, widthOf } from '../../core/mod.ts';
import type { Reply } from '../../engine/mod.ts';
import { shownTimerKey } from '../../runtime/changes/timer-firing.ts';
import type { Session } from '../../runtime/loop/session.ts';
import { SlicedOperation, type Unfinished, unfinished } from '../../runtime/loop/sliced-operation.ts';
import type { QueueTimers, TimerAgendaView, TimerPageRequest, TimerPageView, TimerPlace, TimerView } from './views.ts';

/** Timers visited by one slice: about two milliseconds. */
const rowsPerSlice = 10_000;

export function timerView(session: Session, row: number): TimerView {
  const { state } = session;
  const { timers } = state;
  const { repeat, hasRun, attempts, error, changedUs, subject = null, headers = null } = timers.notesOf(row);
  const createdUs = timers.scheduledUsOf(row);
  const { tenant, name } = timers.queueOf(row);
  const isShown = state.sealing.hasKey && state.queues.get(tenant, name)?.options.encryptionEnabled !== true;
  return {
    queue: timers.queueOf(row).name,
    timerKey: shownTimerKey(session, row),
    partition: timers.partitionOf(row),
    txn: timers.txnOf(row),
    messageId: hasRun ? null : promisedId({ state }, createdUs, timers.indexOf(row)),
    deliverUs: timers.runUsOf(row),
    place: { dueUs: timers.dueUsOf(row), scheduledUs: createdUs, index: timers.indexOf(row) },
    attempts,
    error,
    isEncrypted: timers.isEncrypted(row) && !isShown,
    createdUs,
    updatedUs: Math.max(createdUs, changedUs),
    lastRunUs: timers.lastRunUsOf(row),
    repeat,
    subject,
    headers,
  };
}

/** Counts the timers of a queue whose keys begin with a prefix. */
export class CountTimers extends SlicedOperation<{ readonly count: number }> {
  readonly #timers: TimerTable;
  readonly #queue: string;
  readonly #prefix: string;
  /** The last key that was visited; null = the walk has not begun. */
  #last: string | null = null;
  #count = 0;

  constructor(session: Session, queue: string, prefix: string, reply: Reply<{ readonly count: number }>) {
    super(session.turns.budget, reply);
    this.#timers = session.state.timers;
    this.#queue = queue;
    this.#prefix = prefix;
  }

  protected slice(): { readonly count: number } | Unfinished {
    const timers = this.#timers;
    const queue = timers.queue(this.caller.tenant, this.#queue);
    if (queue === undefined) return { count: this.#count };
    if (this.#prefix === '') return { count: queue.timers };
    let visited = 0;
    let isOver = true;
    const last = this.#last;
    timers.forEachFrom(queue, last ?? this.#prefix, (row) => {
      const key = timers.keyOf(row);
      if (key === last) return true;
      if (!key.startsWith(this.#prefix)) return false;
      isOver = visited++ < rowsPerSlice;
      if (isOver) {
        this.#last = key;
        this.#count++;
      }
      return isOver;
    });
    return isOver ? { count: this.#count } : unfinished;
  }
}

/** A page of a tenant's timers of all queues, in the order of their times. */
export function timerAgenda(
  session: Session,
  tenant: number,
  limit: number,
  after: TimerPlace | null,
): TimerAgendaView {
  const { timers } = session.state;
  const rows: TimerView[] = [];
  const { dueUs, scheduledUs, index } = after ?? { dueUs: 0, scheduledUs: 0, index: -1 };
  let isMore = false;
  timers.forEachByTime(tenant, dueUs, scheduledUs, index + 1, (row) => {
    if (!isListed(session.context, timers.queueOf(row).name)) return true;
    isMore = rows.length === limit;
    if (isMore) return false;
    rows.push(timerView(session, row));
    return true;
  });
  return { rows, next: isMore ? rows[limit - 1].place : null };
}

/** The timers of each queue, in the order of the names. Queues after the first `rowsPerSlice` rows have only their counts. */
export function timersByQueue(session: Session, perQueue: number): QueueTimers[] {
  const { context, state } = session;
  const queues = [...state.timers.queuesOf(context.tenant)].filter(({ name }) => isListed(context, name));
  let left = rowsPerSlice;
  return queues
    .sort((a, b) => (a.name < b.name ? -1 : 1))
    .map((queue) => {
      const rows: TimerView[] = [];
      const limit = Math.min(perQueue, left);
      if (limit > 0) state.timers.forEachFrom(queue, '', (row) => rows.push(timerView(session, row)) < limit);
      left -= rows.length;
      return { queue: queue.name, count: queue.timers, rows };
    });
}

/** A page of the timers of a queue, in the order of their keys' bytes. */
export class ListTimers extends SlicedOperation<TimerPageView> {
  readonly #session: Session;
  readonly #request: TimerPageRequest;
  readonly #rows: TimerView[] = [];
  /** The last key that was visited. */
  #last: string | null;

  constructor(session: Session, request: TimerPageRequest, reply: Reply<TimerPageView>) {
    super(session.turns.budget, reply);
    this.#session = session;
    this.#request = request;
    this.#last = request.after;
  }

  protected slice(): TimerPageView | Unfinished {
    const [session, rows, last] = [this.#session, this.#rows, this.#last];
    const { queue: name, limit, keyPrefix = '', partitionPrefix = '' } = this.#request;
    const { timers } = session.state;
    const queue = timers.queue(this.caller.tenant, name);
    let result: TimerPageView | Unfinished | undefined;
    if (queue === undefined) return { rows, nextAfter: null };
    // On a spread queue, a bare key skips the timers of that key in all partitions.
    const isBare = last !== null && !last.includes('\0') && widthOf(session.context, name) > 0;
    const from = isBare ? `${last}\x01` : (last ?? '');
    // Compares as UTF-8 does.
    const isBeforePrefix = kvPlace(0, '', from) < kvPlace(0, '', keyPrefix);
    let visited = 0;
    timers.forEachFrom(queue, isBeforePrefix ? keyPrefix : from, (row) => {
      const key = timers.keyOf(row);
      if (key === last) return true;
      if (!key.startsWith(keyPrefix)) return false;
      if (visited++ === rowsPerSlice) result = unfinished;
      else if (timers.partitionOf(row).startsWith(partitionPrefix)) {
        if (rows.length === limit) result = { rows, nextAfter: this.#last };
        else rows.push(timerView(session, row));
      }
      if (result === undefined) this.#last = key;
      return result === undefined;
    });
    return result ?? { rows, nextAfter: null };
  }
}
