/** The response to a repeated pop: the messages that are still under its lease. No delivery is counted. */
import { limits } from '@lanemq/protocol';
import { isListed } from '../grants.ts';
import { deadlinesWithin } from '../job-options/job-progress.ts';
import { isRateLimited } from '../readiness/rates.ts';
import { mayCrashWorker } from '../readiness/suspects.ts';
import { CursorRecord } from '../record-kinds.ts';
import type { Subscription } from '../state/queue.ts';
import { Batch } from './batch.ts';
import { leaseLengthUs, runOf } from './claim.ts';
import type { DecisionContext } from './decision.ts';
import { leasedFrom, withinMax } from './lease.ts';
import type { PopOutcome } from './outcomes.ts';
import type { PopCommand } from './pop-command.ts';
import { PopResponse } from './pop-response.ts';
import { writeCursor } from './write-cursor.ts';

/**
 * Also renews the lease, since its holder only now begins. Null: the lease has ended, or is not one that this pop could take.
 *
 * @param anyOf the queues of a pop that names several
 */
export function repeatPop(
  context: DecisionContext,
  command: PopCommand,
  leaseStamp: number,
  anyOf: readonly string[] | undefined,
): PopOutcome | 'needs-load' | null {
  const { state, nowUs } = context;
  const { cursors } = state;
  const response = new PopResponse(limits.popBatchMax);
  const batch = new Batch(context, response);
  const leased: { readonly cursor: CursorRecord; readonly subscription: Subscription }[] = [];
  let needsLoad = false;
  for (let row = cursors.firstOfLease(leaseStamp); row >= 0; row = cursors.nextOfLease[cursors.claim[row]]) {
    const subscription = state.subscriptionOf(row);
    if (subscription === undefined || !cursors.hasLiveLease(row, nowUs)) continue;
    const slot = cursors.slot[row];
    if (!isCovered(context, command, anyOf, subscription, slot)) return null;
    const { queue } = subscription;
    const cursor = cursors.read(row, state.partitions.pid[slot], new CursorRecord());
    const { pid, leaseEnd, attemptCount } = cursor;
    const first = cursor.conflated ? leaseEnd : leasedFrom(state, row);
    const isRedriven = cursor.revisits && state.revisits.isLetter(state.revisits.next(subscription.number, pid));
    batch.begin(queue, slot, first, leaseEnd, isRedriven ? 'redriven' : cursor.revisits ? 'replayed' : 'new');
    batch.collect(response.messagesLeft);
    if (batch.unreadAt >= 0) {
      // Asks for the rest of the lease in one read.
      context.blocks.open(slot, pid, batch.unreadAt, leaseEnd);
      needsLoad = true;
    } else if (batch.count > 0) {
      // A job that was delivered before may have started.
      const unstarted = attemptCount > 1 ? first + 1 : first;
      const deadlinesUs = queue.hasExpiringJobs
        ? deadlinesWithin(context, pid, unstarted, batch.end, 'leased')
        : undefined;
      response.add(runOf(context, queue, slot, cursor, batch, first, attemptCount, deadlinesUs), batch.count);
      leased.push({ cursor, subscription });
    }
  }
  if (needsLoad) return 'needs-load';
  if (leased.length === 0) return null;
  for (const { cursor, subscription } of leased) {
    const { queue } = subscription;
    cursor.expiresAtUs = Math.max(
      cursor.expiresAtUs,
      withinMax(queue, leaseStamp, nowUs + leaseLengthUs(command, queue)),
    );
    writeCursor(context, cursor, 'stay');
    response.leaseUs = Math.min(cursor.expiresAtUs - nowUs, response.leaseUs || Number.POSITIVE_INFINITY);
    response.accountSeparator ||= queue.accountSeparator;
  }
  const [{ cursor, subscription }] = leased;
  const isByLabels = command.target.kind === 'discover';
  const conflation = !isByLabels && subscription.conflation;
  // As the cursor was before this delivery.
  const before = { ...cursor, attemptCount: cursor.attemptCount - 1, heldUntilUs: 0 };
  const isAlone = response.messagesLeft === limits.popBatchMax - 1;
  return {
    ok: true,
    queue: isByLabels ? '' : subscription.queue.name,
    group: command.group,
    leaseStamp,
    leaseUs: response.leaseUs,
    runs: response.runs,
    conflation,
    conflationConflict: !isByLabels && command.conflation && !conflation,
    isFiltered: !isByLabels && subscription.queue.group === command.group,
    isRateLimited: leased.some((each) => isRateLimited(each.subscription.queue)),
    ...(isAlone && mayCrashWorker(subscription.queue, before) && { isSuspect: true }),
    ...(response.accountSeparator !== '' && { accountSeparator: response.accountSeparator }),
    autopilot: null,
    notes: null,
  };
}

/** An ID must not give a pop more than it was authorised for. */
function isCovered(
  context: DecisionContext,
  { target, group }: PopCommand,
  anyOf: readonly string[] | undefined,
  subscription: Subscription,
  slot: number,
): boolean {
  const { name } = subscription.queue;
  if (subscription.group !== group) return false;
  if (target.kind === 'discover') return isListed(context, name);
  if (target.kind === 'partition' && target.partition !== context.state.partitions.nameText(slot)) return false;
  return target.queue === name || anyOf?.includes(name) === true;
}
