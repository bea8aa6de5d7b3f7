/**
 * Rules of claiming (sections 4.4 to 4.8 of the contract): whether a group may be given certain records of a partition now,
 * and its cursor afterwards.
 */
import type { PopRequest } from '../../../src/engine/mod.ts';
import { entered, firstLeft, left, nextAgain, seenBy, withRangePassed } from './expected-again.ts';
import { isCancelled, isWaiting, newestVisible } from './expected-due.ts';
import { aloneThrough, countedOffset, isSuspect, lostLeases, mayBeGivenUp, waitsUntilUs } from './expected-limits.ts';
import type { ExpectedOptions } from './expected-options.ts';
import {
  type ExpectedCursor,
  type ExpectedPartition,
  type ExpectedQueue,
  type ExpectedRecord,
  freshCursor,
  hasLiveLease,
  movedTo,
} from './expected-state.ts';

/** A record as a client received it. */
export interface DeliveredRecord {
  readonly offset: number;
  readonly id: string;
  readonly messageId: string;
  readonly payload: string;
  readonly stampUs: number;
}

/** Records of one partition in the answer of a pop. */
export interface Delivery {
  readonly pid: number;
  readonly partition: string;
  readonly attempt: number;
  /** The delivery is marked as a dead letter that came back. */
  readonly isRedriven: boolean;
  readonly records: readonly DeliveredRecord[];
}

export interface ClaimFacts {
  readonly nowUs: number;
  readonly commitOnDelivery: boolean;
  readonly backoff: boolean;
  readonly conflation: boolean;
  /** No other partition is in the answer. */
  readonly isOnly: boolean;
  /** The group is paused. */
  readonly isPaused: boolean;
  /** Length of the lease, microseconds. */
  readonly leaseUs: number;
}

/** The position at which a group starts when this pop makes it known. `arrivedUs`: when the pop came. */
export function requestedStart(
  { group, subscriptionFrom, subscriptionMode }: PopRequest,
  arrivedUs: number,
): { mode: 'all' | 'new' | 'timestamp'; sinceUs: number } {
  if (group === '__QUEUE_MODE__') return { mode: 'all', sinceUs: 0 };
  if (typeof subscriptionFrom === 'number') return { mode: 'timestamp', sinceUs: subscriptionFrom };
  if (subscriptionFrom === 'now' || subscriptionMode === 'new') return { mode: 'new', sinceUs: arrivedUs };
  return { mode: 'all', sinceUs: 0 };
}

/** Microseconds of the lease a pop gets on a queue; `maxSeconds` 0 = no bound. */
export function leaseUsOf(
  request: PopRequest,
  { leaseTime, maxLeaseSeconds: maxSeconds, asked: set }: ExpectedOptions,
): number {
  const asked = request.leaseSeconds !== null && request.leaseSeconds > 0 ? request.leaseSeconds : null;
  const isShort = request.target.kind === 'discover' || (request.backoff && !set.has('leaseTime'));
  const byDefault = isShort ? 60 : leaseTime;
  const seconds = Math.max(1, asked ?? byDefault);
  return (maxSeconds > 0 ? Math.min(seconds, maxSeconds) : seconds) * 1_000_000;
}

/**
 * The cursor, and the places where it may be because expired and cancelled records were passed over without a reply, by now
 * or, in an earlier life of the broker, by `latestUs`. `walked`: offsets that an equal cursor at another place has passed
 * already; the walk ends there.
 */
export function withExpiredPassed(
  partition: ExpectedPartition,
  cursor: ExpectedCursor,
  nowUs: number,
  latestUs = nowUs,
  walked = new Set<number>(),
): readonly ExpectedCursor[] {
  if (hasLiveLease(cursor, nowUs)) return [cursor];
  const [same, ...others] = withRangePassed(partition, cursor, Math.max(nowUs, latestUs));
  return [
    ...recordsPassed(partition, same, nowUs, latestUs, walked),
    ...others.flatMap((other) => recordsPassed(partition, other, nowUs, latestUs, new Set())),
  ];
}

function recordsPassed(
  partition: ExpectedPartition,
  cursor: ExpectedCursor,
  nowUs: number,
  latestUs: number,
  walked: Set<number>,
): readonly ExpectedCursor[] {
  if (cursor.isAgain) return [cursor];
  const found = [cursor];
  // Removed records are passed over by every group that comes to them.
  if (partition.logStart - 1 > cursor.committed) found.push(movedTo(cursor, partition.logStart - 1));
  if (partition.due.size === 0 && partition.queue.ttls.every(({ ttlUs }) => ttlUs === 0)) return found;
  // Expired records behind the removed ones are passed over, too.
  for (const { committed } of [...found]) {
    for (let offset = committed + 1; offset <= partition.last;) {
      if (walked.has(offset)) break;
      walked.add(offset);
      if (!isCancelled(partition, offset)) {
        const append = partition.appendOf(offset);
        if (!partition.queue.mayHaveExpired(append.stampUs, Math.max(nowUs, latestUs))) break;
        // A record with a due time of its own is not passed over with its append.
        for (let before = offset; before < append.last; before++) {
          if (partition.due.has(before + 1)) found.push(movedTo(cursor, before));
        }
        offset = append.last;
      }
      found.push(movedTo(cursor, offset++));
    }
  }
  return found;
}

/** The reason why a group with this cursor may not get these records; null when it may. */
export function objection(
  partition: ExpectedPartition,
  cursor: ExpectedCursor,
  delivery: Delivery,
  facts: ClaimFacts,
): string | null {
  const again = nextAgain(cursor, facts.nowUs);
  if (delivery.isRedriven !== (again?.isLetter === true)) return 'only a dead letter that came back is called that';
  if (again === null) return ordinaryObjection(partition, cursor, delivery, facts, false);
  // A record that retention has removed holds nothing back.
  const mayWait = !cursor.isAgain && cursor.committed + 1 >= partition.logStart;
  if (mayWait && waitsUntilUs(partition.queue, cursor) > facts.nowUs) return 'the partition waits for a retry';
  const [first] = delivery.records;
  if (first.offset < again.from) return `offset ${again.from} comes again`;
  if (first.offset > firstLeft(partition, again, facts.nowUs)) return 'something is left of what comes again';
  if (delivery.records.some(({ offset }) => offset > again.to)) return `what comes again ends at ${again.to}`;
  const before = entered(cursor, first.offset);
  return ordinaryObjection(seenBy(partition, again), before, delivery, { ...facts, conflation: false }, again.isLetter);
}

/** @param isLetter the record is a dead letter that came back: its age does not matter */
function ordinaryObjection(
  partition: ExpectedPartition,
  cursor: ExpectedCursor,
  delivery: Delivery,
  facts: ClaimFacts,
  isLetter: boolean,
): string | null {
  const { queue } = partition;
  const { nowUs } = facts;
  if (facts.isPaused || queue.isPaused || partition.isPaused) return 'it is paused';
  if (hasLiveLease(cursor, nowUs)) return `a lease is live until ${cursor.lease?.expiresAtUs}`;
  const heldUntilUs = waitsUntilUs(queue, cursor);
  if (heldUntilUs > nowUs) return `it is held until ${heldUntilUs}`;
  if (!cursor.isAgain && queue.windowUs > 0 && partition.newestStampUs + queue.windowUs > nowUs)
    return 'its quiet time is not over';
  const { records } = delivery;
  const first = records[0].offset;
  if (first < partition.logStart) return `what lies before ${partition.logStart} was removed`;
  const isVisible = (stampUs: number): boolean => stampUs + queue.delayUs <= nowUs;
  if (records.some(({ stampUs }) => !isVisible(stampUs))) return 'a record is delivered before its delay is over';
  if (!isLetter && records.some(({ stampUs }) => queue.isExpired(stampUs, nowUs)))
    return 'a record is delivered after its ttl';
  if (records.some(({ offset }) => isWaiting(partition, offset, nowUs))) return 'a record is delivered before its time';
  if (records.some(({ offset }) => isCancelled(partition, offset))) return 'a cancelled record is delivered';
  if (!areConsecutive(partition, records)) return 'the offsets are not consecutive';
  if (facts.conflation) {
    if (records.length !== 1) return `${records.length} records are delivered under conflation`;
    if (first <= cursor.committed) return `offset ${first} is settled`;
    const newest = newestVisible(partition, cursor.committed + 1, nowUs);
    if (first !== newest) return `the newest record is ${newest}`;
  } else if (first !== cursor.committed + 1) return `offset ${cursor.committed + 1} is next`;
  const isAlone = records.length === 1 && facts.isOnly;
  if (!isAlone && !facts.commitOnDelivery && isSuspect(queue, cursor, first)) {
    return `offset ${first} may have ended a delivery: it is alone in its answer`;
  }
  const end = records[records.length - 1].offset;
  const attempt = attemptOf(queue, cursor, end, facts);
  if (delivery.attempt !== attempt) return `it is attempt ${attempt}, not ${delivery.attempt}`;
  return null;
}

/** True when only cancelled records lie between the delivered ones. */
function areConsecutive(partition: ExpectedPartition, records: readonly DeliveredRecord[]): boolean {
  let expected = records[0].offset;
  for (const { offset } of records) {
    while (expected < offset && isCancelled(partition, expected)) expected++;
    if (offset !== expected++) return false;
  }
  return true;
}

function attemptOf(queue: ExpectedQueue, cursor: ExpectedCursor, end: number, facts: ClaimFacts): number {
  if (facts.commitOnDelivery) return 1;
  const offset = countedOffset(queue, cursor, end, facts);
  if (cursor.attemptOffset === offset) return cursor.attemptCount + 1;
  // The record was delivered once before, together with the records it is kept apart from now.
  return facts.backoff && offset <= aloneThrough(cursor) ? 2 : 1;
}

/** The cursor after a delivery to which there was no objection. */
export function claimed(
  partition: ExpectedPartition,
  cursor: ExpectedCursor,
  delivery: Delivery,
  facts: ClaimFacts,
): ExpectedCursor {
  const { queue } = partition;
  if (nextAgain(cursor, facts.nowUs) === null) {
    return { ...ordinarilyClaimed(queue, cursor, delivery, facts), again: cursor.again };
  }
  const before = entered(cursor, delivery.records[0].offset);
  return left(cursor, ordinarilyClaimed(queue, before, delivery, { ...facts, conflation: false }));
}

function ordinarilyClaimed(
  queue: ExpectedQueue,
  cursor: ExpectedCursor,
  delivery: Delivery,
  facts: ClaimFacts,
): ExpectedCursor {
  const end = delivery.records[delivery.records.length - 1].offset;
  const { nowUs } = facts;
  const alone = aloneThrough(cursor);
  if (facts.commitOnDelivery) {
    return { ...freshCursor(end, nowUs), aloneThrough: alone > end ? alone : -1, memo: cursor.memo };
  }
  const offset = countedOffset(queue, cursor, end, facts);
  const keepsRetries = !facts.backoff || cursor.attemptOffset === offset;
  return {
    ...cursor,
    backoff: facts.backoff,
    retryCount: keepsRetries ? cursor.retryCount : 0,
    lostCount: lostLeases(cursor, offset),
    aloneThrough: alone > cursor.committed ? alone : -1,
    lease: { stampUs: nowUs, end, expiresAtUs: nowUs + facts.leaseUs, conflated: facts.conflation },
    attemptOffset: offset,
    attemptCount: attemptOf(queue, cursor, end, facts),
    heldUntilUs: 0,
    changedAtUs: nowUs,
  };
}

/**
 * Time since which a group at this cursor could have claimed a record of the partition, without a break until now; null when
 * it cannot claim one now, or nobody can tell.
 */
export function claimableSince(partition: ExpectedPartition, cursor: ExpectedCursor, nowUs: number): number | null {
  const { queue } = partition;
  const again = nextAgain(cursor, nowUs);
  // Removed records cannot be claimed.
  let offset = again === null ? Math.max(cursor.committed + 1, partition.logStart) : firstLeft(partition, again, nowUs);
  if (again !== null && offset > again.to) return null;
  while (isCancelled(partition, offset)) offset++;
  const next = partition.records[offset] as ExpectedRecord | undefined;
  // A record at its limit is given up, and no answer tells.
  if (mayBeGivenUp(queue, cursor)) return null;
  if (next === undefined || (again === null && queue.mayHaveExpired(next.stampUs, nowUs))) return null;
  const sinceUs = Math.max(
    next.stampUs + queue.delayUs,
    again === null && queue.windowUs > 0 ? partition.newestStampUs + queue.windowUs : 0,
    cursor.lease === null ? 0 : cursor.lease.expiresAtUs + 1,
    waitsUntilUs(queue, cursor),
    cursor.changedAtUs,
    queue.changedAtUs,
    partition.due.get(offset)?.dueUs ?? 0,
    partition.dueChangedAtUs,
  );
  return sinceUs <= nowUs ? sinceUs : null;
}
