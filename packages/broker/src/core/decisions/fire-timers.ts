/**
 * Firing: the payload of a timer is pushed as any message, and the timer ends, or waits for its next run, in the same entry of
 * the log. So a timer fires once, whenever the broker dies.
 */
import { limits } from '@lanemq/protocol';
import { usPerMs } from '../state/queue.ts';
import { unscopedTimerKey } from '../state/scoped-names.ts';
import type { TimerNotes, TimerRepeat } from '../timer-records.ts';
import { type PushItems, pushHash, pushSlice, type TimerRuns } from './commands.ts';
import { type DecisionContext, ensureQueue, type NeedsLoad } from './decision.ts';
import { itemStatus, type PushOutcome, type Refusal } from './outcomes.ts';
import type { PushDecider } from './push.ts';
import { supersedeResults } from './results.ts';
import { widthOf } from './spread.ts';
import { runMsOf } from './timers.ts';

/** Group of the dead letters of timers that could not fire. */
export const timerGroup = '__timer__';

/**
 * The first date behind `afterMs` that a cron expression names, in milliseconds since 1970; null = there is none. It throws for a
 * zone that the host does not know, so the runtime passes only timers that it has checked.
 */
export type NextDate = (cron: string, timeZone: string, afterMs: number) => number | null;

/** A timer as it was found due; its row may have been given to another one since. */
export interface DueTimer {
  readonly row: number;
  readonly scheduledUs: number;
  readonly index: number;
}

/** True while the timer is still there, and due. */
export function isTimerDue(
  { state, nowUs }: Pick<DecisionContext, 'state' | 'nowUs'>,
  { row, scheduledUs, index }: DueTimer,
): boolean {
  const { timers } = state;
  return timers.scheduledUsOf(row) === scheduledUs && timers.indexOf(row) === index && timers.dueUsOf(row) <= nowUs;
}

/** True when a run is to be left out, because it is too late for a timer that skips missed runs. */
export function isRunMissed({ state, nowUs }: DecisionContext, row: number): boolean {
  const { repeat } = state.timers.notesOf(row);
  return repeat?.missed === 'skip' && nowUs - state.timers.runUsOf(row) > limits.timerMissedMs * usPerMs;
}

/**
 * Pushes the messages of timers, one item for each row, and ends the runs. A message whose transactionId its partition holds is
 * not stored again. Items with the status `error` are too large to store: their timers are as before.
 */
export function decideFire(
  context: DecisionContext,
  pushes: PushDecider,
  items: PushItems,
  rows: readonly number[],
  nextDate: NextDate,
): PushOutcome | Refusal | NeedsLoad {
  const { timers } = context.state;
  const runs: TimerRuns = {
    plannedUs: (item) => plannedUs(context, rows[item], nextDate),
    scheduledUs(item, uniqueKey) {
      const row = rows[item];
      const key =
        widthOf(context, timers.queueOf(row).name) > 0 ? unscopedTimerKey(timers.keyOf(row)) : timers.keyOf(row);
      return key === uniqueKey ? timers.scheduledUsOf(row) : 0;
    },
  };
  const outcome = pushes.decide(context, { ...items, runs });
  if (outcome.ok !== true) return outcome;
  const { statuses } = outcome;
  endRuns(
    context,
    rows.filter((_, item) => statuses[item] !== itemStatus.error),
    nextDate,
  );
  return outcome;
}

/** Ends the present runs of timers of one queue: each waits for its next run, or is gone. */
export function endRuns(context: DecisionContext, rows: readonly number[], nextDate: NextDate): void {
  const { state, journal, nowUs } = context;
  const { timers, timeline } = state;
  const ended: string[] = [];
  for (const row of rows) {
    const before = timers.notesOf(row);
    const { repeat } = before;
    const next = repeat === null ? null : nextRun(context, repeat, timers.runUsOf(row), nextDate);
    if (repeat === null || next === null) {
      ended.push(timers.keyOf(row));
      continue;
    }
    const runMs = runMsOf(repeat, next, timeline.aheadUs);
    const notes: TimerNotes = { ...before, runMs, hasRun: true, attempts: 0, error: null, runUs: 0, changedUs: nowUs };
    const { tenant, name: queue } = timers.queueOf(row);
    const isDate = repeat.everyMs === 0;
    journal.timerWaits({ tenant, queue, timerKey: timers.keyOf(row), dueUs: next, isDate, notes });
  }
  if (ended.length === 0) return;
  const { tenant, name: queue } = timers.queueOf(rows[0]);
  journal.timersEnded({ tenant, queue, timerKeys: ended, fired: true });
}

/** The stamp for which a due run was planned. One run that stands for several missed ones counts as the latest of them. */
function plannedUs({ state: { timers, timeline }, nowUs }: DecisionContext, row: number, nextDate: NextDate): number {
  const { repeat } = timers.notesOf(row);
  const runUs = timers.runUsOf(row);
  if (repeat === null || repeat.missed === 'all' || nowUs - runUs < limits.timerEveryMsMin * usPerMs) return runUs;
  if (repeat.everyMs > 0) return nowUs - ((nowUs - runUs) % (repeat.everyMs * usPerMs));
  const after = (us: number): number => {
    const date = nextDate(repeat.cron, repeat.timeZone, Math.floor((us - timeline.aheadUs) / usPerMs));
    return date === null ? Number.POSITIVE_INFINITY : date * usPerMs + timeline.aheadUs;
  };
  // The calendar only looks forward, so this is a binary search. The latest run is between `latestUs` and `endUs`.
  let [latestUs, endUs] = [runUs, nowUs];
  for (let nextUs = after(latestUs); nextUs <= nowUs; nextUs = after(latestUs)) {
    const middleUs = (nextUs + endUs) / 2;
    const laterUs = after(middleUs);
    if (laterUs <= nowUs) latestUs = Math.max(nextUs, laterUs);
    else [latestUs, endUs] = [nextUs, middleUs];
  }
  return latestUs;
}

/** Stamp of the run that follows the one planned for `runUs`; null = there is none. */
function nextRun(
  { state, nowUs }: DecisionContext,
  { everyMs, cron, timeZone, missed }: TimerRepeat,
  runUs: number,
  nextDate: NextDate,
): number | null {
  if (everyMs > 0) {
    const everyUs = everyMs * usPerMs;
    const passed = missed === 'all' ? 0 : Math.max(0, Math.floor((nowUs - runUs) / everyUs));
    return runUs + (passed + 1) * everyUs;
  }
  const { aheadUs } = state.timeline;
  const afterUs = missed === 'all' ? runUs : Math.max(runUs, nowUs);
  const date = nextDate(cron, timeZone, Math.floor((afterUs - aheadUs) / usPerMs));
  return date === null ? null : date * usPerMs + aheadUs;
}

/**
 * Moves the next run of a cron timer to the first date after `correctedMs`, the time that the clock was set back to. The date
 * that ran last is not repeated.
 */
export function correctCronRun(
  { state, journal, nowUs }: DecisionContext,
  { row, scheduledUs, index }: DueTimer,
  correctedMs: number,
  nextDate: NextDate,
): void {
  const { timers, timeline } = state;
  if (timers.scheduledUsOf(row) !== scheduledUs || timers.indexOf(row) !== index || !timers.isDate(row)) return;
  const notes = timers.notesOf(row);
  const { cron, timeZone } = notes.repeat as TimerRepeat;
  const runMs = nextDate(cron, timeZone, correctedMs);
  if (runMs === null || runMs >= notes.runMs) return;
  if (notes.hasRun && nextDate(cron, timeZone, runMs) === notes.runMs) return;
  const { tenant, name: queue } = timers.queueOf(row);
  const dueUs = Math.max(runMs * usPerMs + timeline.aheadUs, nowUs);
  journal.timerWaits({ tenant, queue, timerKey: timers.keyOf(row), dueUs, isDate: true, notes: { ...notes, runMs } });
}

/** Wait before the next try, after a number of failed ones. */
export function timerRetryUs(attempts: number): number {
  return Math.min(limits.timerRetryMsMin * 2 ** (attempts - 1), limits.timerRetryMsMax) * usPerMs;
}

/** True when one more failure makes the timer's message a dead letter. */
export function isLastTry({ state }: DecisionContext, row: number): boolean {
  return state.timers.notesOf(row).attempts + 1 >= limits.timerAttemptsMax;
}

/** Notes that a timer could not fire, for a reason that will most likely last. It tries again later. */
export function decideTimerRetry({ state, journal, nowUs }: DecisionContext, row: number, error: string): void {
  const { timers } = state;
  const notes = timers.notesOf(row);
  const attempts = notes.attempts + 1;
  const { tenant, name: queue } = timers.queueOf(row);
  journal.timerWaits({
    tenant,
    queue,
    timerKey: timers.keyOf(row),
    dueUs: nowUs + timerRetryUs(attempts),
    isDate: false,
    notes: { ...notes, attempts, error, runUs: timers.runUsOf(row), changedUs: nowUs },
  });
}

/**
 * Files the message of a timer as a dead letter, and ends the run. The message gets its place in the partition and is cancelled
 * there, so that no group gets it. `item`: the message alone, with its payload as it is stored.
 */
export function decideTimerLetter(
  context: DecisionContext,
  row: number,
  item: PushItems,
  error: string,
  nextDate: NextDate,
): void {
  const { state, journal, nowUs } = context;
  const { partitions, timers } = state;
  const queue = ensureQueue(context, timers.queueOf(row).name);
  const { bytes, slices, hashes } = item;
  const start = slices[pushSlice.partitionStart];
  const end = slices[pushSlice.partitionEnd];
  const hash = hashes[pushHash.partitionLow];
  if (partitions.find(queue.number, hash, bytes, start, end) < 0) {
    journal.partition(state.nextPid, queue.number, nowUs, hash, bytes, start, end);
  }
  const slot = partitions.find(queue.number, hash, bytes, start, end);
  const pid = partitions.pid[slot];
  const offset = partitions.nextOffset[slot];
  // Only a message that waits can be cancelled.
  const waiting: PushItems = { ...item, due: Float64Array.of(-(nowUs + 1)) };
  journal.block(pid, offset, nowUs, waiting, Int32Array.of(0), 0, 1);
  supersedeResults(context, queue, pid, item, Int32Array.of(0));
  journal.dueChanged({ pid, offset, dueUs: 0, isDate: false });
  journal.deadLetter({
    stampUs: nowUs,
    index: 0,
    queueNumber: queue.number,
    pid,
    group: timerGroup,
    offset,
    error,
    retryCount: timers.notesOf(row).attempts + 1,
    partition: partitions.nameText(slot),
    idHigh: hashes[pushHash.idHigh],
    idLow: hashes[pushHash.idLow],
  });
  endRuns(context, [row], nextDate);
}
