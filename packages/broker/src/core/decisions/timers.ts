/**
 * Timers: messages that are pushed later. A timer is named by its queue and key. To schedule it again for its partition replaces it; once it has
 * fired or was cancelled, nothing is left of it.
 *
 * Operations are planned first and then written, alone or in a transaction. Payloads arrive as they are to be stored, and the
 * times of cron expressions as dates: the core knows neither keys nor calendars.
 */

import { isScheduleTimer, limits, scheduleConflict } from '@lanemq/protocol';
import { idText } from '../ids.ts';
import { declareTaskQueue } from '../jobs/task-queues.ts';
import { timerQuota } from '../kinds/timers.ts';
import { readingQueueRefusal } from '../links/routes.ts';
import { usPerMs } from '../state/queue.ts';
import { scopedTimerKey } from '../state/scoped-names.ts';
import { missingKeyRefusal } from '../state/sealing.ts';
import { timerRowBytes } from '../state/timer-table.ts';
import type { NewTimer, SwitchesRecord, TimerRepeat, TimerTexts } from '../timer-records.ts';
import { type DecisionContext, findQueue, followsQueen, nameRefusal } from './decision.ts';
import { stampOfDue } from './due.ts';
import { historyRefusal } from './history.ts';
import type { Refusal } from './outcomes.ts';
import { kindQuotaRefusal, queueElsewhere } from './quota.ts';
import { sharedBoundFault } from './shared-bounds.ts';
import { footprintOf, partitionElsewhere, severalLanesRefusal } from './spread.ts';
import { TimerTextWriter } from './timer-texts.ts';

export interface TimerName {
  readonly queue: string;
  readonly timerKey: string;
  /** Part of the name on a spread queue. On others, a cancel or read finds only a timer of this partition. */
  readonly partition?: string | undefined;
}

const encoder = new TextEncoder();

export function partitionRequired(queue: string): Refusal {
  return {
    ok: false,
    code: 'bad_request',
    message: `partition is required: the timers of the spread queue ${queue} are identified by partition and key`,
  };
}

/** The key under which this shard stores a timer. */
export function storedTimerKey(
  context: DecisionContext,
  { queue: name, timerKey, partition }: TimerName,
): string | Refusal {
  const { state, tenant } = context;
  const queue = findQueue(context, name);
  if (queue === undefined || queue.spread === 0) return state.tenants.isGuest(tenant) ? queueElsewhere : timerKey;
  if (partition === undefined) return partitionRequired(name);
  const bytes = encoder.encode(partition);
  return partitionElsewhere(state, queue, bytes, 0, bytes.length) ?? scopedTimerKey(timerKey, partition);
}

/** The row of a timer; −1 if there is none, or it is for another partition than the one named. */
export function findTimer(
  { state, tenant }: DecisionContext,
  { queue, partition }: TimerName,
  storedKey: string,
): number {
  const row = state.timers.find(tenant, queue, storedKey);
  return row < 0 || partition === undefined || state.timers.partitionOf(row) === partition ? row : -1;
}

export interface TimerSchedule extends TimerName {
  readonly op: 'schedule' | 'reschedule';
  readonly partition: string;
  /** transactionId of the future message; null = the id that it is promised. */
  readonly txn: string | null;
  /** Time of the first run, as in PushItems. */
  readonly due: number;
  /** True when `due` was derived from `repeat`, not given by the client. */
  readonly isDueImplied?: boolean;
  readonly repeat: TimerRepeat | null;
  readonly payload: Uint8Array;
  /** As in PushItems. */
  readonly isOwnPush: boolean;
  /** Name of whoever schedules the timer; null or missing = not known. */
  readonly subject?: string | null;
  /** Headers of its messages, as JSON. */
  readonly headers?: string | undefined;
}

export interface TimerCancel extends TimerName {
  readonly op: 'cancel';
  /** Named in the answer when there is no such timer; null = none was sent. */
  readonly txn: string | null;
}

export type TimerOperation = TimerSchedule | TimerCancel;

export interface TimerOutcome extends TimerName {
  readonly status: 'scheduled' | 'rescheduled' | 'cancelled' | 'absent';
  readonly txn: string | null;
  /** Id that the message will have; null = nothing was scheduled. */
  readonly messageId: string | null;
  /** Stamp before which the timer does not fire; 0 = nothing was scheduled. */
  readonly dueUs: number;
}

/** Operations of one command, each on another timer. */
export class PlannedTimers {
  readonly outcomes: readonly TimerOutcome[];
  readonly #scheduled: readonly NewTimer[];
  readonly #cancelled: readonly TimerName[];
  /** The queues that get a schedule of a task. */
  readonly #taskQueues: readonly string[];

  constructor(
    outcomes: readonly TimerOutcome[],
    scheduled: readonly NewTimer[],
    cancelled: readonly TimerName[],
    taskQueues: readonly string[],
  ) {
    this.#taskQueues = taskQueues;
    this.outcomes = outcomes;
    this.#scheduled = scheduled;
    this.#cancelled = cancelled;
  }

  /** Writes the planned records. */
  emit(context: DecisionContext): void {
    const { journal, tenant } = context;
    for (const queue of this.#taskQueues) declareTaskQueue(context, queue);
    for (const timer of this.#scheduled) journal.timerScheduled(timer);
    for (const { queue, timerKey } of this.#cancelled) {
      journal.timersEnded({ tenant, queue, timerKeys: [timerKey], fired: false });
    }
  }
}

/** Plans operations on timers. `horizonMs`: how far ahead a first run may lie. */
export function planTimers(
  context: DecisionContext,
  operations: readonly TimerOperation[],
  horizonMs: number,
): PlannedTimers | Refusal {
  const { state, tenant, nowUs } = context;
  const outcomes: TimerOutcome[] = [];
  const scheduled: NewTimer[] = [];
  const cancelled: TimerName[] = [];
  const taskQueues: string[] = [];
  const writer = new TimerTextWriter();
  let bytes = 0;
  let added = 0;
  for (const [index, operation] of operations.entries()) {
    const { queue, timerKey } = operation;
    const stored = storedTimerKey(context, operation);
    if (typeof stored !== 'string') return stored;
    const target = findQueue(context, queue);
    if (target?.route && operation.op !== 'cancel') return readingQueueRefusal(target);
    if (operation.op === 'cancel') {
      const row = findTimer(context, operation, stored);
      const status = row < 0 ? 'absent' : 'cancelled';
      const txn = row < 0 ? operation.txn : state.timers.txnOf(row);
      outcomes.push({ queue, timerKey, status, txn, messageId: null, dueUs: 0 });
      if (row >= 0) {
        cancelled.push({ queue, timerKey: stored });
        added--;
      }
      continue;
    }
    const messageId = promisedId(context, nowUs, index);
    const txn = operation.txn ?? messageId;
    const { partition, payload, isOwnPush } = operation;
    const texts = writer.write(queue, stored, partition, txn);
    const refusal =
      historyRefusal(target, 'timers') ??
      missingKeyRefusal(state, target) ??
      scheduleRefusal(context, operation, texts, index, horizonMs);
    if (refusal !== null) return refusal;
    const row = state.timers.findSame(tenant, queue, texts);
    const isNew = row < 0;
    const isSchedule = isScheduleTimer(operation);
    if (isSchedule) taskQueues.push(queue);
    const conflict = !isNew && partitionConflict(context, operation, state.timers.partitionOf(row), index);
    if (conflict) return { ok: false, code: 'conflict', message: conflict };
    const keepsRun = !isNew && isSameSchedule(context, operation, row);
    const askedUs = stampOfDue(context, operation.due);
    const dueUs = keepsRun ? state.timers.runUsOf(row) : Math.max(askedUs, nowUs);
    scheduled.push({
      tenant,
      texts,
      scheduledUs: nowUs,
      index,
      dueUs,
      isDate: keepsRun ? state.timers.isDate(row) : operation.due >= 0 && askedUs > nowUs,
      isEncrypted: false,
      isOwnPush,
      // Workers declare their cron jobs at every start, which must not hide the last run.
      notes: notesOf(context, operation, dueUs, isNew || operation.repeat === null ? 0 : state.timers.lastRunUsOf(row)),
      payload,
    });
    if (isNew) added++;
    bytes += timerRowBytes + texts.textsEnd - texts.keyStart + (operation.headers?.length ?? 0);
    outcomes.push({ queue, timerKey, status: isNew ? 'scheduled' : 'rescheduled', txn, messageId, dueUs });
  }
  const refusal = quotaRefusal(context, bytes) ?? kindQuotaRefusal(state, timerQuota, tenant, added);
  return refusal ?? new PlannedTimers(outcomes, scheduled, cancelled, taskQueues);
}

/** Why a timer may not replace the one with its key in the partition `stored`. A task's schedule may move within its account. */
function partitionConflict(
  context: DecisionContext,
  timer: TimerSchedule,
  stored: string,
  index: number,
): string | undefined {
  if (isScheduleTimer(timer)) return scheduleConflict(timer.timerKey, stored, timer.partition);
  if (stored === timer.partition || followsQueen(context)) return undefined;
  const advice = 'put the partition into the key, or cancel that timer first';
  return `operation ${index} has the key of a timer of another partition, so nothing was done: ${advice}`;
}

/** True when a repeating timer is declared again with the same interval or cron expression, and no new start time. */
function isSameSchedule(context: DecisionContext, { repeat, due, isDueImplied }: TimerSchedule, row: number): boolean {
  const known = context.state.timers.notesOf(row).repeat;
  if (repeat === null || known === null) return false;
  if (repeat.everyMs !== known.everyMs || repeat.cron !== known.cron || repeat.timeZone !== known.timeZone)
    return false;
  return isDueImplied === true || (due >= 0 && stampOfDue(context, due) <= context.nowUs);
}

/** Does all operations, or none. */
export function decideTimers(
  context: DecisionContext,
  operations: readonly TimerOperation[],
): readonly TimerOutcome[] | Refusal {
  const hasSpread = context.state.spreadQueues.size > 0;
  const elsewhere = hasSpread ? severalLanesRefusal(footprintOf(context, { timers: operations })) : null;
  const planned = elsewhere ?? planTimers(context, operations, limits.timerHorizonMsMax);
  if ('ok' in planned) return planned;
  planned.emit(context);
  return planned.outcomes;
}

/** True for operations that may store something: they need room on the disk. */
export function storesTimers(operations: readonly TimerOperation[]): boolean {
  return operations.some(({ op }) => op !== 'cancel');
}

/** The id that the message of a timer will have. Its number is that of no partition, and its index that of no lease. */
export function promisedId({ state }: Pick<DecisionContext, 'state'>, scheduledUs: number, index: number): string {
  return idText(state.identity, scheduledUs, 0, index + 1);
}

function notesOf(
  { state }: DecisionContext,
  timer: TimerSchedule,
  dueUs: number,
  changedUs: number,
): NewTimer['notes'] {
  const { repeat, headers, subject = null } = timer;
  if (repeat === null && subject === null && headers === undefined) return null;
  const runMs = repeat === null ? 0 : runMsOf(repeat, dueUs, state.timeline.aheadUs);
  const notes = { repeat, runMs, hasRun: false, attempts: 0, error: null, runUs: 0, changedUs };
  return { ...notes, ...(subject === null ? {} : { subject }), ...(headers === undefined ? {} : { headers }) };
}

/**
 * Milliseconds that name a run in its transactionId. Runs of a cron expression are named by their date, so that one that was
 * fired is not fired again after the clock was set back; all others by their stamp, which comes only once.
 */
export function runMsOf(repeat: TimerRepeat, dueUs: number, aheadUs: number): number {
  return Math.floor((repeat.everyMs === 0 ? dueUs - aheadUs : dueUs) / usPerMs);
}

function scheduleRefusal(
  context: DecisionContext,
  { due, repeat }: TimerSchedule,
  { queueStart, keyStart, partitionStart, txnStart }: TimerTexts,
  index: number,
  horizonMs: number,
): Refusal | null {
  if (!context.state.switches.timersSchedule) {
    return {
      ok: false,
      code: 'timers_disabled',
      message: 'timer scheduling is disabled by an operator: nothing was done; timers can still be cancelled',
      retryAfterSeconds: 5,
    };
  }
  const isFar = stampOfDue(context, due) - context.nowUs > horizonMs * usPerMs;
  // The first run of a cron expression comes when it comes.
  if (isFar && (repeat === null || repeat.everyMs > 0)) {
    return {
      ok: false,
      code: 'timer_horizon_exceeded',
      message: `operation ${index} schedules a timer that is more than ${horizonMs} ms ahead: nothing was done`,
    };
  }
  return nameRefusal(keyStart - queueStart, txnStart - partitionStart, 'partition');
}

function quotaRefusal({ state, tenant }: DecisionContext, bytes: number): Refusal | null {
  const { tenants, timers } = state;
  const what = 'bytes of timers in memory';
  const bound = { what, max: limits.timerBytesMax, used: timers.bytes, own: () => timers.bytesOf(tenant) };
  const fault = sharedBoundFault(tenants, bound, bytes);
  // A timer for a queue without other timers also takes heap.
  if (fault === null) return bytes > 0 ? tenants.memory.admit(16 * bytes, bytes) : null;
  return { ok: false, code: 'timers_quota_exceeded', message: `${fault}; nothing was done` };
}

/** Switches features on or off. A missing field leaves a switch as it is. */
export function decideSwitches(
  { state, journal }: DecisionContext,
  change: { readonly [Name in keyof SwitchesRecord]?: boolean },
): SwitchesRecord {
  const { switches } = state;
  const next = { ...switches, ...change };
  const names = Object.keys(change) as (keyof SwitchesRecord)[];
  if (names.some((name) => next[name] !== switches[name])) journal.switched(next);
  return state.switches;
}
