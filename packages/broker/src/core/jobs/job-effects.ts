/**
 * What each record means for jobs. A record passes through here just before its handler runs, and the compiler asks for
 * a line for every new kind. So no handler has to remember the tables of jobs, or their counts.
 */

import type { RecordHandlers } from '../record-kinds.ts';
import type { BrokerState } from '../state/broker-state.ts';

type Kind = Exclude<keyof RecordHandlers, 'edges'>;
type Effects = {
  readonly [Each in Exclude<Kind, Unrelated>]: (
    state: BrokerState,
    ...record: Parameters<RecordHandlers[Each]>
  ) => void;
};

/** These change no job's phase, or that of all jobs in a queue, which `phaseRules` detects. */
type Unrelated =
  | `${'kv' | 'timer' | 'tier' | 'tenant' | 'trace' | 'request' | 'ephemeral'}${string}`
  | ('genesis' | 'forked' | 'cut' | 'clock' | 'switched' | 'audit' | 'placement' | 'account' | 'queue')
  | ('subscription' | 'positionNoted' | 'partition' | 'partitionPaused' | 'partitionRate' | 'dueRecord')
  | ('route' | 'bracketRoute' | 'hold' | 'backfill' | 'pin' | 'linkTracesErased' | 'format' | 'awaitedName')
  | 'replicasPlaced'
  | ('logRun' | 'logAwaited' | 'logsDropped' | 'attempt' | 'lastError' | 'endMark')
  // These end in `partitionsDeleted` or `released`.
  | ('partitionDeleted' | 'partitionsErased' | 'redrivesForgotten');

const all = Number.POSITIVE_INFINITY;

function changesOne({ jobs }: BrokerState, { pid, offset }: { readonly pid: number; readonly offset: number }): void {
  jobs.watcher?.changing(pid, offset, offset);
}

function cancels({ jobs }: BrokerState, pid: number, from: number, to: number): void {
  jobs.watcher?.changing(pid, from, to);
  for (let offset = from; offset <= to; offset++) jobs.options.stopLending(jobs.options.rowOf(pid, offset));
}

const effects: Effects = {
  block: ({ jobs }, pid, first, _stampUs, count) => jobs.watcher?.changing(pid, first, first + count - 1),
  cursor({ jobs, cursors, partitions }, { pid, subscription, committed }) {
    if (jobs.watcher === null && jobs.endMarks.size === 0) return;
    const row = cursors.find(partitions.firstCursor[partitions.findPid(pid)], subscription);
    const before = row < 0 ? -1 : cursors.committed[row];
    if (row < 0 || !cursors.isPlaced(row) || committed < before) jobs.endMarks.delete(pid);
    jobs.watcher?.changing(pid, Math.min(before, committed) + 1, Math.max(before, committed));
  },
  positionRemoved({ jobs }, cursor) {
    jobs.outcomes.clear(cursor);
    jobs.watcher?.changing(cursor.pid, 0, all);
  },
  revisit({ jobs }, { pid, change, from, to }) {
    if (change === 'range') jobs.endMarks.delete(pid);
    if (change === 'settled' || change === 'dropped') jobs.released(pid, from, to);
    else jobs.watcher?.changing(pid, from, to);
  },
  outcome: ({ jobs }, { pid, from, to }) => jobs.watcher?.changing(pid, from, to),
  deadLetter: changesOne,
  dueChanged(state, change) {
    if (change.dueUs === 0) cancels(state, change.pid, change.offset, change.offset);
    else changesOne(state, change);
  },
  messageCancelled: (state, { pid, offset }) => cancels(state, pid, offset, offset),
  messagesWithdrawn: (state, { pid, from, to }) => cancels(state, pid, from, to),
  jobOptions({ jobs }, { pid, offset, replaces, unique }) {
    if (replaces !== undefined && unique) jobs.watcher?.moving(replaces, { pid, offset, stampUs: unique.stampUs });
  },
  redriveEnded: changesOne,
  deadLetterRemoved({ jobs, deadLetters }, { stampUs, pid, index }) {
    const letter = deadLetters.get(stampUs, pid, index);
    if (letter !== undefined) jobs.released(pid, letter.offset, letter.offset);
  },
  logStart({ jobs }, { pid, logStart, records }) {
    jobs.released(pid, logStart - records, logStart - 1);
    const marks = jobs.endMarks.get(pid)?.filter((mark) => mark.offset >= logStart);
    if (marks?.length) jobs.endMarks.set(pid, marks);
    else jobs.endMarks.delete(pid);
  },
  truncated: ({ jobs }, { pid, before }) => jobs.released(pid, 0, before - 1),
  partitionsDeleted({ jobs }, { pids }) {
    for (const pid of pids) {
      jobs.released(pid, 0, all);
      jobs.endMarks.delete(pid);
    }
  },
  subscriptionDeleted: ({ jobs }) => jobs.suspectAll(),
  queueDeleted({ jobs, partitions }, { number }) {
    jobs.suspectAll();
    for (const pid of jobs.endMarks.keys()) {
      if (partitions.queueNumber[partitions.findPid(pid)] === number) jobs.endMarks.delete(pid);
    }
  },
};

/** Puts each effect in front of the handler of its record. */
export function addJobEffects(handlers: BrokerState): void {
  type Handler = (...record: unknown[]) => void;
  const methods = handlers as unknown as Record<string, Handler>;
  for (const [kind, effect] of Object.entries(effects as unknown as Record<string, Handler>)) {
    const handler = methods[kind];
    methods[kind] = function (this: BrokerState, ...record): void {
      effect(this, ...record);
      handler.apply(this, record);
    };
  }
}
