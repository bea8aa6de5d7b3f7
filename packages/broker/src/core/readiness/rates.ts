/**
 * The three rates that a delivery counts against: those of its group, its account and its partition. The buckets of
 * the first two are in memory, and full after a restart. That of a partition follows from the last delivery in its
 * cursor, so it takes no memory and survives a restart.
 */
import type { DecisionContext } from '../decisions/decision.ts';
import type { PopCommand } from '../decisions/pop-command.ts';
import type { CursorRecord } from '../record-kinds.ts';
import type { BrokerState } from '../state/broker-state.ts';
import type { Queue, Subscription } from '../state/queue.ts';
import { allowance, allowedFromUs, burstOf, refillUs, refund, spend } from './rate-limiter.ts';

/** The limit that was set for this partition alone. */
export function ownRate({ partitions }: BrokerState, { base }: Queue, slot: number): number | undefined {
  if (base.rateOverrides.size === 0) return undefined;
  const found = base.rateOverrides.get(partitions.nameHash(slot));
  return found?.find(({ partition }) => partition === partitions.nameText(slot))?.perSecond ?? undefined;
}

/** Messages per second for each group; 0 = no limit. */
export function partitionRate(state: BrokerState, queue: Queue, slot: number): number {
  return ownRate(state, queue, slot) ?? queue.partitionRate;
}

/** Most messages that the rates of a queue are sure to allow in one delivery. */
export function smallestBurst({ perSecondMax, partitionRate, base }: Queue): number {
  if (base.rateOverrides.size > 0 || base.accountOverrides.withRate > 0) return 1;
  return Math.min(burstOf(perSecondMax), burstOf(partitionRate), burstOf(base.options.maxPerSecondPerAccount ?? 0));
}

/** True when a rate may apply to messages of the queue. Workers then do not let them wait for a handler. */
export function isRateLimited(queue: Queue): boolean {
  return smallestBurst(queue) < Number.POSITIVE_INFINITY;
}

/** Messages that the rate of the group allows now. */
export function rateAllowance({ queue, rateFreeAtUs }: Subscription, nowUs: number): number {
  return allowance(queue.perSecondMax, rateFreeAtUs, nowUs);
}

/** Stamp before which the partition's rate allows the cursor no delivery; 0 = there is no limit. */
export function throttledUntilUs(state: BrokerState, subscription: Subscription, row: number): number {
  const { cursors } = state;
  const rate = partitionRate(state, subscription.queue, cursors.slot[row]);
  if (rate === 0) return 0;
  const claim = cursors.claim[row];
  // The memo has the last lease that got an ack.
  const isUnacked = claim >= 0 && cursors.leaseStamp[claim] > cursors.memoStamp[row];
  const stampUs = isUnacked ? cursors.leaseStamp[claim] : cursors.memoStamp[row];
  if (subscription.unbegun?.get(state.partitions.pid[cursors.slot[row]]) === stampUs) return 0;
  const span = isUnacked ? cursors.leaseEnd[claim] - cursors.attemptOffset[claim] + 1 : cursors.memoCount[row];
  const count = Math.min(span, subscription.conflation ? 1 : burstOf(rate));
  return stampUs === 0 ? 0 : stampUs + Math.ceil(refillUs(rate, count));
}

/** Messages of a ready partition that all three rates allow now. */
export function allowedByRates(context: DecisionContext, subscription: Subscription, slot: number): number {
  const { state, schedule, nowUs } = context;
  const line = schedule.accounts.lineOf(subscription);
  const ofAccount = line?.allowance(schedule.accounts.accountIn(line, slot), nowUs) ?? Number.POSITIVE_INFINITY;
  const ofPartition = burstOf(partitionRate(state, subscription.queue, slot));
  return Math.min(rateAllowance(subscription, nowUs), ofAccount, ofPartition);
}

/** Counts a delivery to a pop. */
export function spendRates(
  { state, schedule, nowUs }: DecisionContext,
  subscription: Subscription,
  slot: number,
  count: number,
  { commitOnDelivery, arrivedUs }: Pick<PopCommand, 'commitOnDelivery' | 'arrivedUs'>,
): void {
  const { perSecondMax } = subscription.queue;
  const hasAwaitedRate = perSecondMax > 0 && arrivedUs < allowedFromUs(perSecondMax, subscription.rateFreeAtUs);
  subscription.rateFreeAtUs = spend(perSecondMax, subscription.rateFreeAtUs, count, nowUs);
  const line = schedule.accounts.lineOf(subscription);
  const isScarce = hasAwaitedRate || (perSecondMax > 0 && line?.shares.areStartsScarce(nowUs));
  const awaited = isScarce ? { intervalUs: refillUs(perSecondMax, 1), freeAtUs: subscription.rateFreeAtUs } : null;
  line?.delivered(schedule.accounts.accountIn(line, slot), count, commitOnDelivery, awaited, nowUs);
  subscription.unbegun?.delete(state.partitions.pid[slot]);
}

/** Takes back the delivery under a lease, because no handler saw a message of it. */
export function refundRates(
  { state, schedule, nowUs }: DecisionContext,
  subscription: Subscription,
  { pid, committed, leaseEnd, conflated }: CursorRecord,
  leaseStamp: number,
): void {
  const { queue, rateFreeAtUs } = subscription;
  const slot = state.slotOf(pid);
  const count = conflated ? 1 : leaseEnd - committed - state.due.cancelledIn(pid, committed + 1, leaseEnd);
  subscription.rateFreeAtUs = refund(queue.perSecondMax, rateFreeAtUs, count, leaseStamp, nowUs);
  const line = schedule.accounts.lineOf(subscription);
  line?.refund(schedule.accounts.accountIn(line, slot), count, leaseStamp, nowUs);
  if (partitionRate(state, queue, slot) > 0) {
    subscription.unbegun ??= new Map();
    subscription.unbegun.set(pid, leaseStamp);
  }
  if (queue.perSecondMax > 0) schedule.roomAgain(subscription);
}
