/**
 * Retry policies: which failures are charged to a message, how long it waits, and when its group gives it up.
 *
 * Each lease has the policy that its pop asked for, unless the queue forces `backoff`. Under `immediate`, the policy of the contract, charged failures
 * belong to the cursor, a lease that ends is no failure, and a failed message waits only when `retryDelay` was set.
 * Under `backoff`, failures and lost deliveries belong to one message (the one at `attemptOffset`), waits grow, and
 * limits that no client set are generous.
 *
 * Nothing is written when a lease ends. The wait of its message then follows from the row: from the lease in it and the
 * time at which that lease ended.
 */
import { counted, limits } from '@lanemq/protocol';
import type { CursorRecord } from '../record-kinds.ts';
import { type CursorTable, claimBit } from '../state/cursor-table.ts';
import { type Queue, usPerMs } from '../state/queue.ts';

/** Seconds of a lease when the pop names none. A configure without `leaseTime` sets 300. */
export function leaseSeconds(queue: Queue, backoff: boolean): number {
  return backoff && !queue.isSet('leaseTime') ? limits.leaseSecondsDefault : queue.options.leaseTime;
}

/** Number of charged failures that a message may have; the next failure makes the group give it up. */
export function retriesMax(queue: Queue, backoff: boolean): number {
  if (queue.isSet('retryLimit')) return queue.options.retryLimit;
  return queue.retrySchedule.length || (backoff ? limits.backoffRetriesMax : queue.options.retryLimit);
}

/** Number of doublings after which a wait of a millisecond exceeds the longest wait. */
const doublingsMax = 16;

/**
 * Microseconds that a message waits after `failures` failures, the current one included; 0 = it is delivered again at
 * once.
 */
export function retryWaitUs(queue: Queue, backoff: boolean, failures: number, isQueenMode = false): number {
  const isSet = isQueenMode || queue.isSet('retryDelay');
  const firstUs = queue.options.retryDelay * usPerMs;
  if (!backoff) return isSet ? firstUs : 0;
  return Math.min(
    firstUs * 2 ** Math.min(failures - 1, doublingsMax),
    Math.max(firstUs, limits.backoffWaitMsMax * usPerMs),
  );
}

/** As `retryWaitUs`, after a nack. Lost leases do not follow the schedule, or a crash would delay healthy messages by it. */
export function nackWaitUs(queue: Queue, backoff: boolean, failures: number, isQueenMode: boolean): number {
  const { retrySchedule } = queue;
  if (retrySchedule.length === 0) return retryWaitUs(queue, backoff, failures, isQueenMode);
  return retrySchedule[Math.min(failures, retrySchedule.length) - 1] * usPerMs;
}

/** The wait after a nack, in milliseconds, if an option of the queue sets it; null if it is the default. */
export function configuredWaitMs(queue: Queue, backoff: boolean, failures: number): number | null {
  const isSet = queue.retrySchedule.length > 0 || queue.isSet('retryDelay');
  return isSet ? nackWaitUs(queue, backoff, failures, false) / usPerMs : null;
}

/** True when a message is given up after this many deliveries, and this many leases that ended without an answer. */
export function isGivenUp(queue: Queue, deliveries: number, lostLeases: number): boolean {
  if (queue.deliveriesMax > 0 && deliveries >= queue.deliveriesMax) return true;
  return !queue.isSet('maxDeliveries') && lostLeases >= limits.lostLeasesMax;
}

/**
 * Stamp until which a group's next record waits, after a failure or, under `backoff`, after a lease that ended without
 * an answer. 0 = it does not wait. `claim`: a claim row without a live lease.
 */
export function waitsUntilUs(queue: Queue, cursors: CursorTable, claim: number, next: number): number {
  if (!cursors.isCurrent(claim, next)) return 0;
  const isLost = cursors.leaseStamp[claim] !== 0 && (cursors.claimFlags[claim] & claimBit.backoff) !== 0;
  if (!isLost) return cursors.heldUntilUs[claim];
  const lost = cursors.lostCount[claim] + 1;
  if (isGivenUp(queue, cursors.attemptCount[claim], lost)) return 0;
  return cursors.expiresAtUs[claim] + retryWaitUs(queue, true, lost);
}

/** Resets the deliveries, failures and wait of the message at the head. */
export function forgetHead(record: CursorRecord): void {
  record.retryCount = 0;
  record.lostCount = 0;
  record.attemptOffset = -1;
  record.attemptCount = 0;
  record.heldUntilUs = 0;
}

/** Takes back the last delivery, which no handler saw. None is counted if its message has expired since. */
export function uncountDelivery(record: CursorRecord): void {
  record.attemptCount = Math.max(0, record.attemptCount - 1);
  if (record.attemptCount === 0) record.attemptOffset = -1;
}

// The next functions are about the cursor of a ready partition, so a lease that is still in it has expired.

function hasLostLease(record: CursorRecord): boolean {
  return record.leaseStamp !== 0 && record.backoff;
}

/** Messages up to this offset failed or were lost together, and are delivered one by one; −1 = none. */
export function aloneThrough(record: CursorRecord): number {
  return hasLostLease(record) && !record.conflated
    ? Math.max(record.aloneThrough, record.leaseEnd)
    : record.aloneThrough;
}

/** Deliveries that the message at `offset` has had, as far as they are counted. */
export function deliveriesOf(record: CursorRecord, offset: number): number {
  return record.attemptOffset === offset ? record.attemptCount : 0;
}

/**
 * True when a message may have caused a failed or lost delivery. These are: messages that were lost or failed together,
 * a message that failed or was lost alone, and with `maxDeliveries` every message that was delivered before.
 */
export function isSuspect(queue: Queue, record: CursorRecord, offset: number): boolean {
  if (offset <= aloneThrough(record)) return true;
  if (deliveriesOf(record, offset) === 0) return false;
  return (
    queue.deliveriesMax > 0 || hasLostLease(record) || (record.backoff && record.retryCount + record.lostCount > 0)
  );
}

/** Makes the failures in the cursor those of the message at `offset`, and charges it an expired lease that it was in. */
export function countFailures(record: CursorRecord, offset: number, backoff: boolean): void {
  if (record.attemptOffset !== offset) {
    record.lostCount = 0;
    if (backoff) record.retryCount = 0;
  }
  if (hasLostLease(record) && offset <= record.leaseEnd) record.lostCount++;
  record.aloneThrough = aloneThrough(record);
}

/** The number of the next delivery of the message at `offset`, after `countFailures`. */
export function nextAttempt(record: CursorRecord, offset: number, backoff: boolean): number {
  if (record.attemptOffset === offset) return record.attemptCount + 1;
  // The message was in a delivery that was lost or failed as a whole.
  return backoff && offset <= record.aloneThrough ? 2 : 1;
}

/** Why a pop gives up the message that the cursor counts for. */
export function givenUpText(queue: Queue, record: CursorRecord): string {
  if (queue.isTaskQueue) {
    const limit = queue.deliveriesMax > 0 ? ` (maxDeliveries ${queue.deliveriesMax})` : '';
    const cause = record.leaseStamp !== 0 ? ': its worker crashed or froze' : '';
    return `the job did not finish in ${counted(record.attemptCount, 'run')}${limit}${cause}`;
  }
  const delivered = `delivered ${record.attemptCount} times without being settled`;
  if (queue.deliveriesMax === 0) {
    return `${delivered}: ${record.lostCount} leases ended without an ack, perhaps because the message crashes its consumers`;
  }
  const ending = record.leaseStamp !== 0 ? 'the last lease ended without an ack' : 'it was last given back by an ack';
  return `${delivered} (maxDeliveries ${queue.deliveriesMax}): ${ending}`;
}

/** True for a text of `givenUpText`. A stored dead letter has nothing else that tells it from a worker's failure. */
export function isGivenUpText(error: string): boolean {
  if (/^the job did not finish in [\d,]+ runs?\b/.test(error)) return true;
  return /^delivered \d+ times without being settled(: \d+ leases ended| \(maxDeliveries \d+\): )/.test(error);
}
