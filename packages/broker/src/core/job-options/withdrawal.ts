/** Takes messages out of delivery because they have expired or were merged into a unique job, and out of the backlog. */
import type { DecisionContext } from '../decisions/decision.ts';
import { decidePlace } from '../decisions/groups.ts';
import { Move, writeCursor } from '../decisions/write-cursor.ts';
import { recordCancellation } from '../jobs/attempts.ts';
import { endRetryDelays, type Place } from '../links/link-release.ts';
import { readiness } from '../readiness/conditions.ts';
import { CursorRecord } from '../record-kinds.ts';
import { defaultGroup, type Subscription, usPerSecond } from '../state/queue.ts';
import { isOverdue, progressForExpiry, workingGroups } from './job-progress.ts';
import type { WithdrawalReason } from './option-records.ts';

const expiredPerTurnMax = 500;
const recheckUs = 5 * usPerSecond;
const cursor = new CursorRecord();
const move = new Move();

/** Ends some of the jobs whose deadline has passed. */
export function decideExpiredJobs(context: DecisionContext): void {
  const { state, nowUs } = context;
  const { options } = state.jobs;
  for (let count = 0; count < expiredPerTurnMax && options.deadlines.minKey <= nowUs; count++) {
    const row = options.deadlines.take(nowUs);
    const progress = progressForExpiry(context, row);
    if (progress === 'leased') options.deadlines.set(row, nowUs + recheckUs);
    if (progress === 'started' || progress === 'ended') clearDeadline(context, row);
    if (progress !== 'unstarted') continue;
    const slot = state.slotOf(options.pid[row]);
    expire(context, row);
    passWithdrawn(context, slot);
  }
}

/** A seek back makes a job unstarted again, but one that has met its deadline must not expire. */
function clearDeadline({ state, journal }: DecisionContext, row: number): void {
  const record = state.jobs.options.recordOf(row);
  const { pid, offset } = record;
  const slot = state.slotOf(pid);
  if (slot < 0 || offset < state.partitions.logStart[slot] || state.due.isCancelledAt(pid, offset)) return;
  const wasSkipped = workingGroups(state.queueOfSlot(slot)).some(
    ({ number }) => state.jobs.outcomes.at({ pid, subscription: number, offset }) === 'skipped',
  );
  if (!wasSkipped) journal.jobOptions({ ...record, expiresUs: 0 });
}

/** For a job whose run was interrupted, and which therefore has to go on. */
export function endDeadline(context: DecisionContext, { queue, group }: Subscription, { pid, offset }: Place): void {
  const { options } = context.state.jobs;
  const row = queue.hasExpiringJobs && group === defaultGroup ? options.rowOf(pid, offset) : -1;
  if (row >= 0 && options.expiresUs[row] > 0) clearDeadline(context, row);
}

/** Ends the overdue jobs at [from, to), which a pop is about to deliver. True if there were any. */
export function expireWithin(context: DecisionContext, pid: number, from: number, to: number): boolean {
  const overdue = [...context.state.jobs.options.within(pid, from, to)].filter((row) => isOverdue(context, row));
  for (const row of overdue) expire(context, row);
  return overdue.length > 0;
}

function expire(context: DecisionContext, row: number): void {
  const { state } = context;
  const { pid, offset } = state.jobs.options.messageOf(row);
  state.queueOfSlot(state.slotOf(pid)).lastExpiryUs = context.nowUs;
  recordCancellation(context, state.slotOf(pid), offset);
  // A job can expire long after its deadline, and lists filter by the time at which it did.
  context.journal.jobOptions({ ...state.jobs.options.recordOf(row), expiresUs: context.nowUs });
  withdraw(context, { pid, offset }, 'expired');
}

/** Also ends the waits of other groups for the message, which would hold up their partitions. */
export function withdraw(context: DecisionContext, place: Place, reason: WithdrawalReason): void {
  const { state, journal, nowUs } = context;
  const { pid, offset } = place;
  endRetryDelays(context, place);
  // Pops skip these links once they are due. Cancelling them would take memory for each call.
  for (const link of state.links.delayedWith(pid, offset))
    journal.dueChanged({ pid: link.pid, offset: link.offset, dueUs: nowUs, isDate: false });
  journal.messagesWithdrawn({ pid, from: offset, to: offset, reason });
}

/** Moves idle cursors past the withdrawn messages at their head. A pop would do so too, but there may be no worker. */
export function passWithdrawn(context: DecisionContext, slot: number): void {
  const { state, schedule } = context;
  const { cursors, partitions, due } = state;
  const pid = partitions.pid[slot];
  for (const group of workingGroups(state.queueOfSlot(slot))) {
    const row = schedule.rowOf(group, slot);
    const isPlaced = row >= 0 && cursors.isPlaced(row);
    if (!isPlaced && !(group.registered && group.mode === 'all')) continue;
    if (row >= 0 && (cursors.claim[row] >= 0 || cursors.readiness[row] === readiness.loading)) continue;
    const head = Math.max(isPlaced ? cursors.committed[row] + 1 : 0, partitions.logStart[slot]);
    const next = due.firstKept(pid, head);
    if (next === head) continue;
    cursors.read(decidePlace(context, group, slot), pid, cursor);
    cursor.committed = next - 1;
    cursor.consumed = next - head;
    move.begin(head - 1).pass(next - 1, 'removed');
    writeCursor(context, cursor, move);
  }
}
