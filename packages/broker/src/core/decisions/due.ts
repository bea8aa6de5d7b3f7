/**
 * Due messages: records with a due time, before which they are not delivered. Such a record gets its place in the
 * partition at once, and holds up the records behind it until it is due.
 *
 * Until then the record can be given another due time, or be cancelled. A cancelled record keeps its offset, and no
 * group gets it. After its due time it is a record like any other.
 */

import { limits } from '@lanemq/protocol';
import { type IdParts, parseId } from '../ids.ts';
import { deadlinesWithin } from '../job-options/job-progress.ts';
import { offsetOfJob } from '../job-options/unique-jobs.ts';
import { recordCancellation } from '../jobs/attempts.ts';
import type { JobPlace } from '../jobs/phases.ts';
import type { DueChangedRecord } from '../record-kinds.ts';
import { type Queue, usPerMs, usPerSecond } from '../state/queue.ts';
import type { PushItems } from './commands.ts';
import { type DecisionContext, findPartition, idLookup, type NeedsLoad, needsLoad } from './decision.ts';
import { historyRefusal } from './history.ts';
import { type Refusal, refusal } from './outcomes.ts';
import { offsetOfId, offsetOfMessageId, offsetOfStoredId } from './record-lookup.ts';
import { sharedBoundFault } from './shared-bounds.ts';

const delayUsMax = limits.dueDelayMsMax * usPerMs;

/** The stamp at which a date, or with a negative number a delay, has passed; both as in PushItems. */
export function stampOfDue({ state, nowUs }: DecisionContext, given: number): number {
  return given < 0 ? nowUs - given - 1 : given + state.timeline.aheadUs;
}

/** The stamp that an item of a push waits for; 0 = none. */
export function dueUsOf(context: DecisionContext, due: Float64Array, item: number): number {
  if (Number.isNaN(due[item])) return 0;
  const dueUs = stampOfDue(context, due[item]);
  return dueUs > context.nowUs ? dueUs : 0;
}

/** Refuses a push with an item that would wait longer than allowed. */
export function tooDistantRefusal(context: DecisionContext, items: PushItems, due: Float64Array): Refusal | null {
  for (let item = 0; item < items.count; item++) {
    if (dueUsOf(context, due, item) - context.nowUs <= delayUsMax) continue;
    const field = due[item] < 0 ? 'delayMs' : 'dueAt';
    return { ok: false, code: 'bad_body', message: `bad push body: item ${item} has a "${field}" ${tooDistantText}` };
  }
  return null;
}

const tooDistantText = `that is too far away: a message waits at most ${limits.dueDelayMsMax} ms (366 days)`;

/** Refuses a message that is due `ageUs` after its push, if it expires before and would never be delivered. */
export function outlivedRefusal({ name, lifetimeUs }: Queue, ageUs: number): Refusal | null {
  if (lifetimeUs === 0 || ageUs < lifetimeUs) return null;
  const message =
    `a message would be due ${Math.ceil(ageUs / usPerSecond)} s after its push, but expires in queue ${name} after ` +
    `${lifetimeUs / usPerSecond} s: shorten the delay, use a timer, or raise retentionSeconds, maxWaitTimeSeconds or ttl`;
  return { ok: false, code: 'bad_request', message };
}

/** Refuses `more` waiting records when they would exceed the limit. */
export function tooManyDueRefusal(context: DecisionContext, more: number): Refusal | null {
  const { due, tenants } = context.state;
  const what = 'delayed messages';
  const bound = { what, max: limits.dueMessagesMax, used: due.waiting, own: () => due.waitingOf(context.tenant) };
  const fault = sharedBoundFault(tenants, bound, more);
  if (fault === null) return more > 0 ? tenants.memory.admit(0, more * 64) : null;
  return { ok: false, code: 'too_many_due', message: `${fault}; nothing was stored`, retryAfterSeconds: 1 };
}

/** Name of a record in a slot: its transactionId or message id, as UTF-8 with the keyed hash. */
export interface RecordName {
  readonly bytes: Uint8Array;
  readonly hashHigh: number;
  readonly hashLow: number;
}

const parts: IdParts = { stampUs: 0, number: 0, index: 0 };

/**
 * Offset of the record with this message id, else of the newest record with this transactionId; or one of `idLookup`.
 * Message ids take precedence: the broker gives each to one record, even if a producer later uses one as a
 * transactionId.
 */
function offsetOfName(context: DecisionContext, slot: number, pid: number, name: RecordName): number {
  const { bytes, hashHigh, hashLow } = name;
  if (parseId(context.state.identity, bytes, 0, bytes.length, parts) && parts.number === pid) {
    const offset = offsetOfMessageId(context, slot, pid, parts);
    if (offset !== idLookup.absent) return offset;
  }
  let offset = offsetOfId(context, slot, pid, hashHigh, hashLow, 0, bytes, 0, bytes.length);
  if (offset === idLookup.absent) offset = offsetOfStoredId(context, slot, pid, bytes, 0, bytes.length);
  const isKept = offset >= context.state.partitions.logStart[slot];
  return isKept || offset === idLookup.missing ? offset : idLookup.absent;
}

/** Result of moving or cancelling a record. */
export interface DueChange {
  readonly offset: number;
  /** The stamp that the record waits for; a stamp that has passed = it is due; 0 = it is cancelled. */
  readonly dueUs: number;
  /** False when the record was in this state already. */
  readonly changed: boolean;
}

/** Gives a waiting record another due time, or cancels it. `change`: a date or delay as in PushItems; null = cancel. */
export function decideDueChange(
  context: DecisionContext,
  pid: number,
  name: RecordName,
  change: number | null,
): DueChange | Refusal | NeedsLoad {
  const { state, nowUs } = context;
  const { due } = state;
  const slot = findPartition(context, pid);
  if (slot < 0) return { ok: false, code: 'not_found', message: `no partition has the id ${pid}` };
  if (state.queueOfSlot(slot).route !== null) {
    return {
      ok: false,
      code: 'reading_queue',
      message: 'reschedule or cancel the message in the queue it was pushed to',
    };
  }
  const offset = offsetOfJob(context, slot, offsetOfName(context, slot, pid, name));
  if (offset === idLookup.missing) return needsLoad;
  if (offset === idLookup.absent) {
    return { ok: false, code: 'not_found', message: `partition ${pid} holds no message with this id` };
  }
  const row = due.find(pid, offset);
  const isCancelled = row >= 0 && due.isCancelled(row);
  if (isCancelled && change === null) return { offset, dueUs: 0, changed: false };
  if (isCancelled) return notWaiting(`the message at offset ${offset} was cancelled and cannot be rescheduled`);
  if (row < 0 || !due.isWaiting(row, nowUs)) {
    const verb = change === null ? 'cancelled' : 'moved';
    return notWaiting(
      `the message at offset ${offset} is already due or was never delayed: only a delayed message can be ${verb}`,
    );
  }
  if (change === null) return cancel(context, pid, offset);
  const askedUs = stampOfDue(context, change);
  if (askedUs - nowUs > delayUsMax) return tooDistant(change);
  const queue = state.queueOfSlot(slot);
  if (queue.lifetimeUs > 0 && askedUs > nowUs) {
    const record = context.ids.record(slot, pid, offset);
    if (record === undefined) return needsLoad;
    const outlived = outlivedRefusal(queue, askedUs - record.stampUs);
    if (outlived !== null) return outlived;
  }
  const dueUs = Math.max(askedUs, nowUs);
  const isDate = change >= 0;
  if (dueUs === due.dueUsOf(row) && isDate === due.isDate(row)) return { offset, dueUs, changed: false };
  changeDue(context, { pid, offset, dueUs, isDate, isMove: dueUs > nowUs });
  return { offset, dueUs, changed: true };
}

function tooDistant(change: number): Refusal {
  return refusal('bad_request', `${change < 0 ? 'delayMs' : 'dueAt'} has a value ${tooDistantText}`);
}

/** Gives a job that has not started another due time, whether or not it waits. `change`: as in PushItems. */
export function decideReschedule(context: DecisionContext, job: JobPlace, change: number): Refusal | null {
  const { state, journal, nowUs } = context;
  const { pid, offset, stampUs } = job;
  const dueUs = Math.max(stampOfDue(context, change), nowUs);
  const moved = { pid, offset, dueUs, isDate: change >= 0, isMove: true };
  if (moved.dueUs - nowUs > delayUsMax) return tooDistant(change);
  const [expiresUs = 0] = deadlinesWithin(context, pid, offset, offset + 1)?.values() ?? [];
  if (expiresUs > 0 && expiresUs <= moved.dueUs) return refusal('bad_request', 'the job expires before that time');
  const queue = state.queueOfSlot(state.slotOf(pid));
  const refused = historyRefusal(queue, 'delays') ?? outlivedRefusal(queue, moved.dueUs - stampUs);
  if (refused !== null) return refused;
  const row = state.due.find(pid, offset);
  if (row >= 0 && state.due.isWaiting(row, nowUs)) changeDue(context, moved);
  else if (moved.dueUs > nowUs) {
    const tooMany = tooManyDueRefusal(context, 1);
    if (tooMany !== null) return tooMany;
    journal.dueChanged({ ...moved, stampUs });
  }
  return null;
}

/** Refuses `more` cancelled records when they would exceed the limit. */
export function tooManyCancelledRefusal(context: DecisionContext, more: number): Refusal | null {
  const { due, tenants } = context.state;
  const what = 'retained cancelled messages';
  const bound = {
    what,
    max: limits.cancelledMessagesMax,
    used: due.cancelled,
    own: () => due.cancelledOf(context.tenant),
  };
  const fault = sharedBoundFault(tenants, bound, more);
  if (fault === null) return null;
  const message = `${fault}; retention or deleting a queue frees capacity`;
  return { ok: false, code: 'too_many_due', message, retryAfterSeconds: 60 };
}

function cancel(context: DecisionContext, pid: number, offset: number): DueChange | Refusal {
  const tooMany = tooManyCancelledRefusal(context, 1);
  if (tooMany !== null) {
    return { ...tooMany, message: `${tooMany.message}; the message is still delayed and can be rescheduled` };
  }
  recordCancellation(context, context.state.slotOf(pid), offset);
  changeDue(context, { pid, offset, dueUs: 0, isDate: false });
  return { offset, dueUs: 0, changed: true };
}

/** The links in readers wait with their origin. */
export function changeDue({ state, journal }: DecisionContext, change: DueChangedRecord): void {
  for (const { pid, offset } of [change, ...state.links.delayedWith(change.pid, change.offset)]) {
    journal.dueChanged({ ...change, pid, offset });
  }
}

function notWaiting(message: string): Refusal {
  return { ok: false, code: 'not_waiting', message };
}
