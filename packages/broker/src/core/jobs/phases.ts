/** The phase of a job in the default group, from memory alone. */

import type { JobPhase } from '@lanemq/protocol';
import type { DecisionContext } from '../decisions/decision.ts';
import { leasedFrom } from '../decisions/lease.ts';
import { currentRecord } from '../decisions/next-record.ts';
import { isLive } from '../decisions/retention.ts';
import type { BrokerState } from '../state/broker-state.ts';
import { defaultGroup, type Queue, type Subscription } from '../state/queue.ts';
import { outcomeOf } from './outcomes.ts';

export interface JobPlace {
  readonly pid: number;
  readonly offset: number;
  readonly stampUs: number;
}

/** A phase, and the stamp at which time alone may end it. Null = the job is forgotten. */
export type TimedPhase = readonly [phase: JobPhase, untilUs?: number] | null;

/** Whatever the phases of all jobs in a queue depend on. */
export function phaseRules(state: BrokerState, queue: Queue): string {
  const group = queue.subscription(defaultGroup);
  const start = group?.registered ? group.sinceUs : 0;
  return [
    queue.delayUs,
    queue.lifetimeUs,
    state.timeline.aheadUs,
    group?.number,
    group?.conflation,
    start,
    queue.isTaskQueue,
  ].join();
}

/** For a job under the lease of a cursor. A task worker runs one job of a lane at a time, and has only fetched the later ones. */
export function isFetchedAhead(state: BrokerState, row: number, offset: number): boolean {
  const { cursors, partitions, due } = state;
  const group = state.subscriptionOf(row);
  if (group?.group !== defaultGroup || !group.queue.isTaskQueue) return false;
  const [pid, from] = [partitions.pid[cursors.slot[row]], leasedFrom(state, row)];
  // A job that was cancelled under the lease may still be running. Other cancelled jobs were not delivered.
  const wasLeased = due.isCancelledAt(pid, from) && due.groupsAt(pid, from).some((each) => each.state === 'leased');
  return offset > (wasLeased ? from : due.firstKept(pid, from));
}

export function phaseOf(context: DecisionContext, job: JobPlace, nowUs: number): TimedPhase {
  const { state } = context;
  const { cursors, partitions, due, deadLetters } = state;
  const { pid, offset } = job;
  const slot = state.slotOf(pid);
  if (slot < 0) return null;
  const isRetained = offset >= partitions.logStart[slot];
  const queue = state.queueOfSlot(slot);
  const group = queue.subscription(defaultGroup);
  const message = { pid, subscription: group?.number ?? 0, offset };
  const isDead =
    queue.deadLetterCount > 0 && deadLetters.rowsAt(pid, offset).some((letter) => letter.group === defaultGroup);
  // A dead letter outlives its group.
  if (!isRetained && !state.jobs.isKept(message)) return isDead ? ['failed'] : null;
  const dueRow = due.size === 0 ? -1 : due.find(pid, offset);
  if (dueRow >= 0 && due.isCancelled(dueRow)) {
    const withdrawal = due.withdrawalOf(dueRow);
    if (withdrawal !== undefined) return withdrawal === 'merged' ? null : [withdrawal];
    const own = due.groupsAt(pid, offset).find(({ subscription }) => subscription === group?.number);
    return [own?.state === 'completed' ? (own.outcome ?? 'succeeded') : 'cancelled'];
  }
  const row = cursors.find(partitions.firstCursor[slot], message.subscription);
  const claim = row < 0 ? -1 : cursors.claim[row];
  const isLeased = claim >= 0 && cursors.hasLiveLease(row, nowUs);
  if (isLeased && offset >= leasedFrom(state, row) && offset <= cursors.leaseEnd[claim]) {
    return [isFetchedAhead(state, row, offset) ? 'queued' : 'running', cursors.expiresAtUs[claim] + 1];
  }
  if (group !== undefined && !(group.revisits > 0 && state.revisits.holds(group.number, pid, offset))) {
    const isPassed = row >= 0 && offset <= cursors.committed[row];
    if (isDead && (isPassed || !isRetained)) return ['failed'];
    if (isBeforeStart(context, group, row, job)) return ['skipped'];
    if (isPassed) return [outcomeOf(context, message)];
    if (!isRetained) return null;
  }
  const hasClaim = group !== undefined && claim >= 0 && cursors.isCurrent(claim, leasedFrom(state, row));
  if (hasClaim && currentRecord(state, group, row, nowUs) === offset) {
    if (cursors.attemptCount[claim] > 0) return ['retrying'];
    const untilUs = cursors.heldUntilUs[claim];
    if (cursors.isSuspension(claim) && untilUs > nowUs) return ['waiting', untilUs];
  }
  const dueUs = Math.max(queue.delayUs && job.stampUs + queue.delayUs, dueRow < 0 ? 0 : due.dueUsOf(dueRow));
  return dueUs > nowUs ? ['delayed', dueUs] : ['queued'];
}

/** The offsets whose phase depends on the default group's lease, attempts or wait; null = none does. */
export function claimedRange(state: BrokerState, slot: number, nowUs: number): [from: number, to: number] | null {
  const { cursors, partitions } = state;
  const group = state.queueOfSlot(slot).subscription(defaultGroup);
  const row = group === undefined ? -1 : cursors.find(partitions.firstCursor[slot], group.number);
  const claim = row < 0 ? -1 : cursors.claim[row];
  if (group === undefined || claim < 0) return null;
  // Between the two records that end a revisit, the claim refers to nothing.
  if (!cursors.isClaimedAtPosition(row) && state.nextRevisit(row) < 0) return null;
  const last = Math.max(cursors.leaseEnd[claim], currentRecord(state, group, row, nowUs));
  return [leasedFrom(state, row), last];
}

/** The offsets in [from, to) that can still be read, in order. Ranges without any are passed in one step. */
export function* liveOffsets(state: BrokerState, pid: number, from: number, to: number): Generator<number> {
  for (let offset = from, step = 1; offset < to;) {
    if (!isLive(state, pid, offset, step)) [offset, step] = [offset + step, step * 2];
    else if (step > 1) step = 1;
    else yield offset++;
  }
}

/** True for a message from before the group's start, unless the group has consumed that far back after a seek. */
export function isBeforeStart(
  context: DecisionContext,
  subscription: Subscription,
  row: number,
  message: JobPlace,
): boolean {
  const { cursors, jobs } = context.state;
  if (!subscription.registered || message.stampUs >= subscription.sinceUs) return false;
  if (row < 0) return true;
  if (message.offset > cursors.committed[row] - cursors.totalConsumed[row]) return false;
  // A later seek forward moves the cursor without counting, so the count alone does not tell.
  const inGroup = { pid: message.pid, subscription: subscription.number, offset: message.offset };
  return message.offset < jobs.logStartOf(message.pid) || outcomeOf(context, inGroup) === 'skipped';
}
