/**
 * Rate limits per partition. After a delivery of n messages, the group gets nothing from that partition for n / rate
 * seconds. The cursor already records its last delivery, so the limit takes no memory and survives a restart.
 */
import type { BrokerState } from '../state/broker-state.ts';
import { type Queue, type Subscription, usPerSecond } from '../state/queue.ts';
import { burstSeconds } from './group-limits.ts';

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

/** Most messages in one delivery. */
export function burstOf(rate: number): number {
  return rate === 0 ? Number.POSITIVE_INFINITY : Math.max(1, Math.floor(rate * burstSeconds));
}

/** Most messages that the rates of a queue are sure to allow in one delivery. */
export function smallestBurst({ perSecondMax, partitionRate, base }: Queue): number {
  if (base.rateOverrides.size > 0 || base.accountOverrides.withRate > 0) return 1;
  return Math.min(burstOf(perSecondMax), burstOf(partitionRate), burstOf(base.options.maxPerSecondPerAccount ?? 0));
}

/** Notes that no handler saw a message of a lease, which then does not count against its partition's rate. */
export function returnPartitionRate(state: BrokerState, subscription: Subscription, pid: number, stamp: number): void {
  if (partitionRate(state, subscription.queue, state.slotOf(pid)) === 0) return;
  subscription.unbegun ??= new Map();
  subscription.unbegun.set(pid, stamp);
}

/** Stamp before which the rate allows the cursor no delivery; 0 = there is no limit. */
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
  return stampUs === 0 ? 0 : stampUs + Math.ceil((count * usPerSecond) / rate);
}
