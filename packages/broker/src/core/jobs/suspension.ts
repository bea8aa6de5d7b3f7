/**
 * A suspended message waits at the head of its partition, without a lease. The time is in its cursor, like that of any
 * other wait. The number of events is with its log, whose appends end the wait.
 */

import { limits } from '@lanemq/protocol';
import type { DecisionContext } from '../decisions/decision.ts';
import { decideTryNow } from '../decisions/groups.ts';
import { forgetHead } from '../decisions/retry-policy.ts';
import type { CursorRecord } from '../record-kinds.ts';
import type { BrokerState } from '../state/broker-state.ts';
import { type Subscription, usPerMs } from '../state/queue.ts';
import type { GroupMessage } from './job-records.ts';

export interface Suspension {
  readonly delayMs: number;
  readonly events: number;
}

/** A number of events that no log reaches. */
export const untilTimeOnly = limits.logEntriesMax + 1;

function eventsOf({ jobs }: BrokerState, message: GroupMessage): number {
  const log = jobs.logs.find(message);
  return log < 0 ? 0 : jobs.logs.events[log];
}

/** Plans the wait in a cursor whose lease has ended. Earlier failures are forgotten, because the job has got further. */
export function suspend(context: DecisionContext, cursor: CursorRecord, offset: number, until: Suspension): void {
  const { pid, subscription } = cursor;
  forgetHead(cursor);
  if (until.delayMs === 0 || eventsOf(context.state, { pid, subscription, offset }) >= until.events) return;
  // Under `backoff`, a wait ends when its message is removed.
  cursor.backoff = true;
  cursor.attemptOffset = offset;
  const expiredByUs = context.state.jobs.expiredByUs(cursor, cursor.revisits);
  cursor.heldUntilUs = Math.min(context.nowUs + until.delayMs * usPerMs, expiredByUs);
}

export function awaitEvents(
  { state, journal, nowUs }: DecisionContext,
  message: GroupMessage,
  until: Suspension,
): void {
  const { logs } = state.jobs;
  const log = logs.find(message);
  const events = until.events === untilTimeOnly ? 0 : until.events;
  const isNew = events !== (log < 0 ? 0 : logs.awaited[log]);
  if (isNew && state.jobs.isKept(message)) journal.logAwaited({ ...message, events, stampUs: nowUs });
}

/** For a cursor whose claim is a suspension. */
export function suspensionOf(
  { cursors, partitions, jobs: { logs } }: BrokerState,
  row: number,
): { readonly offset: number; readonly events: number; readonly untilEvents: number | null } {
  const offset = cursors.attemptOffset[cursors.claim[row]];
  const log = logs.find({ pid: partitions.pid[cursors.slot[row]], subscription: cursors.subscription[row], offset });
  return { offset, events: log < 0 ? 0 : logs.events[log], untilEvents: (log >= 0 && logs.awaited[log]) || null };
}

/** Call it after an append from outside. */
export function resumeIfReady(context: DecisionContext, subscription: Subscription, slot: number): void {
  const { state, schedule, nowUs } = context;
  const row = schedule.rowOf(subscription, slot);
  const claim = row < 0 ? -1 : state.cursors.claim[row];
  if (claim < 0 || !state.cursors.isSuspension(claim) || state.cursors.heldUntilUs[claim] <= nowUs) return;
  const { events, untilEvents } = suspensionOf(state, row);
  if (untilEvents !== null && events >= untilEvents) decideTryNow(context, subscription, slot);
}
