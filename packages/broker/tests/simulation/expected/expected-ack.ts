/**
 * Rules of acknowledgement, written down from sections 5.3 to 5.5 of the contract: one target (the items of one partition and
 * one lease id) against one cursor.
 */
import { ackError, ackStatus } from '../../../src/core/mod.ts';
import { entered, left, seenBy } from './expected-again.ts';
import { settleWithBackoff } from './expected-backoff.ts';
import { firstWaiting } from './expected-due.ts';
import {
  type ExpectedCursor,
  type ExpectedPartition,
  hasLiveLease,
  movedTo,
  retryDelayUsOf,
} from './expected-state.ts';

export interface ExpectedAckItem {
  readonly id: string;
  /** Names the message in place of its id. */
  readonly offset?: number | undefined;
  readonly status: number;
  readonly error: string | null;
}

export interface AckVerdict {
  readonly error: number;
  readonly released: boolean;
  readonly dlq: boolean;
  readonly noop: boolean;
}

/** Least time for which the broker knows an id, microseconds; the dedup window of the queue may be longer. */
export const idsKnownUs = 900_000_000;

/** True when the broker's verdict on an item is the expected one. */
export function isSameVerdict(expected: ExpectedVerdict, actual: AckVerdict): boolean {
  const same = (a: AckVerdict, b: AckVerdict): boolean =>
    a.error === b.error && a.released === b.released && a.dlq === b.dlq && a.noop === b.noop;
  if (same(expected, actual)) return true;
  if (expected.mayBeLate && same({ ...expected, error: ackError.stale, released: false }, actual)) return true;
  return expected.mayBeForgotten === true && same({ ...expected, error: ackError.stale, noop: false }, actual);
}

/** `mayBeForgotten`: the id lies below the cursor and is old enough for the broker to have forgotten it. */
interface ExpectedVerdict extends AckVerdict {
  /** A repeated nack is stale unless the group has a dead letter at this offset. */
  readonly needsLetterAt?: number;
  /**
   * The repeat may be refused as stale: an ack if its message was skipped or has expired, and a nack in a queue without dead
   * letters unless its message was dropped. This model does not record those outcomes.
   */
  readonly mayBeLate?: boolean;
  readonly mayBeForgotten?: boolean;
}

export interface ExpectedAck {
  readonly verdicts: readonly ExpectedVerdict[];
  readonly next: ExpectedCursor | null;
  /** `retryCount`: retries charged before. */
  readonly filed: readonly FiledByAck[];
}

export interface FiledByAck {
  readonly offset: number;
  readonly error: string;
  readonly retryCount: number;
}

const byStrength: readonly number[] = [
  ackStatus.completed,
  ackStatus.unhandled,
  ackStatus.retry,
  ackStatus.failed,
  ackStatus.dlq,
];

function refused(items: readonly ExpectedAckItem[], cursor: ExpectedCursor | null, error: number): ExpectedAck {
  const verdict = { error, released: false, dlq: false, noop: false };
  return { verdicts: items.map(() => verdict), next: cursor, filed: [] };
}

/** The expected outcome. An ack of records that came again is an ordinary ack of a group that stands just before them. */
export function expectAck(
  partition: ExpectedPartition,
  cursor: ExpectedCursor | null,
  leaseStamp: number,
  items: readonly ExpectedAckItem[],
  nowUs: number,
  forgottenBeforeUs: number,
  forgets = false,
): ExpectedAck {
  const isFenced = leaseStamp === 0 || (cursor?.lease?.stampUs === leaseStamp && hasLiveLease(cursor, nowUs));
  if (!cursor?.isAgain || !isFenced) {
    return expectOrdinary(partition, cursor, leaseStamp, items, nowUs, forgottenBeforeUs, forgets);
  }
  const [again] = cursor.again;
  const before = entered(cursor, again.from);
  const seen = seenBy(partition, again);
  const expected = expectOrdinary(seen, before, leaseStamp, items, nowUs, forgottenBeforeUs, forgets, again.to);
  const next = expected.next === null || expected.next === before ? cursor : left(cursor, expected.next);
  return { ...expected, next };
}

/**
 * `leaseStamp`: 0 = none was sent, −1 = no lease of this broker. `cursor`: null = there is none. `forgets`: the broker has
 * forgotten the ids of removed records. `last`: the last offset that an id can mean.
 */
function expectOrdinary(
  partition: ExpectedPartition,
  cursor: ExpectedCursor | null,
  leaseStamp: number,
  items: readonly ExpectedAckItem[],
  nowUs: number,
  forgottenBeforeUs: number,
  forgets: boolean,
  last = Number.POSITIVE_INFINITY,
): ExpectedAck {
  if (cursor === null) return refused(items, cursor, ackError.stale);
  if (leaseStamp !== 0 && !(cursor.lease?.stampUs === leaseStamp && hasLiveLease(cursor, nowUs))) {
    if (cursor.memo?.stampUs !== leaseStamp) return refused(items, cursor, ackError.lease);
    return repeated(partition, cursor, items, forgets);
  }
  const from = cursor.committed + 1;
  // A record that is not due was not delivered.
  const dueTo = firstWaiting(partition, Math.max(from, partition.logStart), nowUs, false) - 1;
  const to = cursor.lease?.end ?? Math.min(last, dueTo);
  const places = items.map((item, i): Place => {
    const { id } = item;
    const at = place(partition, item, from, to, cursor.committed, forgets);
    if (typeof at !== 'number' || cursor.lease === null || item.offset !== undefined) return at;
    const same = (partition.offsets.get(id) ?? []).filter((offset) => offset >= at && offset <= to);
    // A conflated lease has delivered its last record alone.
    if (cursor.lease.conflated) return same.at(-1) === to ? to : at;
    // Items with the same id name one record after the other.
    const earlier = items.slice(0, i).filter((other) => other.id === id).length;
    return same[Math.min(earlier, same.length - 1)] ?? at;
  });
  const named = nameOffsets(items, places);
  const settled = settle(partition, cursor, named, nowUs);
  // Removed records are not filed.
  settled.filed = settled.filed.filter(({ offset }) => offset >= partition.logStart);
  const { memo, committed } = settled.next;
  if (memo !== null && memo !== cursor.memo) settled.next = { ...settled.next, memo: { ...memo, settled: committed } };
  const released = settled.next.lease === null;
  const windowUs = Math.max(idsKnownUs, partition.queue.options.dedupWindowSeconds * 1_000_000);
  const knownSinceUs = Math.max(nowUs - windowUs, forgottenBeforeUs);
  const verdicts = items.map((item, i): ExpectedVerdict => {
    const at = places[i];
    if (at === 'unknown') return { error: ackError.stale, released, dlq: false, noop: false };
    if (at === 'below') {
      const completed = item.status === ackStatus.completed;
      const error = completed ? ackError.none : ackError.stale;
      if (item.offset !== undefined) return { error, released, dlq: false, noop: completed };
      const newest = partition.records[partition.offsets.get(item.id)?.at(-1) ?? 0];
      const mayBeForgotten = newest.stampUs < knownSinceUs;
      return { error, released, dlq: false, noop: completed, mayBeForgotten };
    }
    const gaveUp =
      item.status === ackStatus.failed ||
      item.status === ackStatus.dlq ||
      (item.status === ackStatus.retry && at === settled.lastDelivered);
    const dlq = gaveUp && settled.filed.some(({ offset }) => offset === at);
    return { error: ackError.none, released, dlq, noop: false };
  });
  return { verdicts, next: settled.next, filed: settled.filed };
}

/** A repeated ack, of a lease that an earlier ack has released (section 5.5). */
function repeated(
  partition: ExpectedPartition,
  cursor: ExpectedCursor,
  items: readonly ExpectedAckItem[],
  forgets: boolean,
): ExpectedAck {
  const from = cursor.memo?.from ?? 0;
  const to = Math.min(cursor.memo?.end ?? -1, cursor.committed);
  const verdicts = items.map(({ id, offset, status }): ExpectedVerdict => {
    const at = offset ?? placedAt(partition, id, from, to, forgets);
    const comesAgain = cursor.isAgain && at >= cursor.again[0].from && at <= cursor.again[0].to;
    const isKnown = at >= from && at <= to && !comesAgain;
    const { deadLetterQueue, dlqAfterMaxRetries } = partition.queue.options;
    const files = status === ackStatus.dlq || deadLetterQueue || dlqAfterMaxRetries;
    const verdict = { error: isKnown ? ackError.none : ackError.lease, released: isKnown, dlq: false, noop: false };
    if (!isKnown) return verdict;
    if (status === ackStatus.completed) return { ...verdict, mayBeLate: at > (cursor.memo?.settled ?? at) };
    return files ? { ...verdict, needsLetterAt: at } : { ...verdict, mayBeLate: true };
  });
  return { verdicts, next: cursor, filed: [] };
}

type Place = number | 'below' | 'unknown';

/**
 * The offset that an id means: the lowest kept record of the span with this id, else the newest record with it; −1 = none.
 * The message id of a removed record tells only that the record was removed.
 */
function placedAt(partition: ExpectedPartition, id: string, from: number, to: number, forgets: boolean): number {
  const { logStart } = partition;
  const offsets = partition.offsets.get(id) ?? [];
  const inside = offsets.find((offset) => offset >= Math.max(from, logStart) && offset <= to);
  if (inside !== undefined) return inside;
  const newest = offsets.at(-1) ?? -1;
  const isGone = newest >= 0 && newest < logStart;
  if (isGone && forgets) return -1;
  return isGone && !partition.records[newest].hasOwnId ? Math.min(logStart - 1, to) : newest;
}

function place(
  partition: ExpectedPartition,
  { id, offset }: ExpectedAckItem,
  from: number,
  to: number,
  committed: number,
  forgets: boolean,
): Place {
  if (offset !== undefined) return offset > to ? 'unknown' : offset < from ? 'below' : offset;
  const offsets = partition.offsets.get(id) ?? [];
  const at = placedAt(partition, id, from, to, forgets);
  if (at >= from && at <= to) return at;
  // The index of ids alone knows records outside the span.
  if (forgets) return 'unknown';
  // The broker finds the newest record with an id only: an older one below the cursor is unknown when the id was used again.
  if ((offsets.at(-1) ?? -1) > to) return 'unknown';
  return offsets.some((offset) => offset <= committed) ? 'below' : 'unknown';
}

export interface Named {
  status: number;
  /** Error text of the deciding item, else of the first other item that has one. */
  error: string | null;
}

function nameOffsets(items: readonly ExpectedAckItem[], places: readonly Place[]): Map<number, Named> {
  const named = new Map<number, Named>();
  items.forEach((item, i) => {
    const at = places[i];
    if (typeof at !== 'number') return;
    const before = named.get(at);
    if (before === undefined) named.set(at, { status: item.status, error: item.error });
    else {
      const decides = byStrength.indexOf(item.status) > byStrength.indexOf(before.status);
      if (decides) before.status = item.status;
      before.error = decides ? (item.error ?? before.error) : (before.error ?? item.error);
    }
  });
  return named;
}

export interface Settled {
  /** Offset of a record that used up its last delivery unsettled. */
  lastDelivered?: number;
  next: ExpectedCursor;
  filed: FiledByAck[];
}

/** Settles a target. A delivery does not count for its next record when the consumer says it never began that record. */
function settle(
  partition: ExpectedPartition,
  cursor: ExpectedCursor,
  named: ReadonlyMap<number, Named>,
  nowUs: number,
): Settled {
  const settled = settleCounted(partition, cursor, named, nowUs);
  const { next } = settled;
  if (cursor.lease === null || next.lease !== null) return settled;
  const offset = cursor.lease.conflated ? Math.min(...named.keys()) : next.committed + 1;
  const isCounted = cursor.lease.conflated || next.attemptOffset === offset;
  if (named.get(offset)?.status !== ackStatus.unhandled || !isCounted) return settled;
  const attemptCount = Math.max(0, next.attemptCount - 1);
  return { ...settled, next: { ...next, attemptCount, attemptOffset: attemptCount === 0 ? -1 : next.attemptOffset } };
}

function settleCounted(
  partition: ExpectedPartition,
  cursor: ExpectedCursor,
  named: ReadonlyMap<number, Named>,
  nowUs: number,
): Settled {
  const completed = [...named].filter(([, { status }]) => status === ackStatus.completed).map(([offset]) => offset);
  const signals = [...named].filter(([, { status }]) => status !== ackStatus.completed).map(([offset]) => offset);
  const signal = Math.min(...signals);
  const prefix = Math.max(cursor.committed, ...completed.filter((offset) => offset < signal));
  const { lease } = cursor;
  if (named.size === 0) return { next: cursor, filed: [] };
  if (lease === null) {
    const next = prefix > cursor.committed ? { ...movedTo(cursor, prefix), changedAtUs: nowUs } : cursor;
    return { next, filed: [] };
  }
  const from = cursor.memo?.stampUs === lease.stampUs ? cursor.memo.from : cursor.committed + 1;
  const memo = { stampUs: lease.stampUs, from, end: lease.end };
  if (cursor.backoff) return settleWithBackoff(partition, { ...cursor, lease, memo, changedAtUs: nowUs }, named, nowUs);
  const done = { retryCount: 0, attemptOffset: -1, attemptCount: 0, lostCount: 0 };
  if (signals.length === 0) {
    if (lease.conflated || prefix >= lease.end) {
      const next = { ...movedTo(cursor, lease.end), ...done, lease: null, memo, changedAtUs: nowUs };
      return { next, filed: [] };
    }
    const next = { ...movedTo(cursor, prefix), memo, attemptOffset: prefix + 1, changedAtUs: nowUs };
    return { next, filed: [] };
  }
  const released = { ...movedTo(cursor, prefix), lease: null, memo, changedAtUs: nowUs };
  const head = named.get(signal) as Named;
  if (head.status === ackStatus.unhandled) return { next: released, filed: [] };
  const { options } = partition.queue;
  const exhausted = cursor.retryCount >= options.retryLimit;
  const comesAgain = head.status === ackStatus.retry || (head.status === ackStatus.failed && !exhausted);
  const isLast =
    options.maxDeliveries > 0 &&
    cursor.attemptCount >= options.maxDeliveries &&
    cursor.attemptOffset === signal &&
    (lease.conflated || signal === prefix + 1);
  if (comesAgain && isLast) {
    const text = `${head.error ?? 'given back by an ack'} (delivered ${cursor.attemptCount} times, maxDeliveries ${options.maxDeliveries})`;
    return {
      ...settleAbove(partition, cursor, released, named, signal, exhausted, text),
      lastDelivered: signal,
    };
  }
  if (head.status === ackStatus.retry) return { next: released, filed: [] };
  if (comesAgain) {
    const delayUs = retryDelayUsOf(options);
    const heldUntilUs = delayUs > 0 ? nowUs + delayUs : released.heldUntilUs;
    return { next: { ...released, retryCount: cursor.retryCount + 1, heldUntilUs }, filed: [] };
  }
  return settleAbove(partition, cursor, released, named, signal, exhausted);
}

/** Gives the head up, then goes through the records above it up to the first one that has to come back. */
function settleAbove(
  partition: ExpectedPartition,
  cursor: ExpectedCursor,
  released: ExpectedCursor,
  named: ReadonlyMap<number, Named>,
  signal: number,
  exhausted: boolean,
  headText?: string,
): Settled {
  const { options } = partition.queue;
  const files = options.deadLetterQueue || options.dlqAfterMaxRetries;
  const head = named.get(signal) as Named;
  const headError = head.error ?? 'Retries exhausted';
  const highestCompleted = Math.max(
    -1,
    ...[...named].filter(([, { status }]) => status === ackStatus.completed).map(([offset]) => offset),
  );
  const filed: FiledByAck[] = [];
  const giveUp = (offset: number, { status, error }: Named): void => {
    if (status === ackStatus.dlq || files)
      filed.push({ offset, error: error ?? headError, retryCount: cursor.retryCount });
  };
  giveUp(signal, { status: head.status, error: headText ?? headError });
  let committed = signal;
  let retryCount = 0;
  const end = cursor.lease?.conflated ? signal : (cursor.lease?.end ?? signal);
  for (let offset = signal + 1; offset <= end; offset++) {
    const at = named.get(offset);
    if (at === undefined) {
      if (offset > highestCompleted) break;
    } else if (at.status === ackStatus.retry || at.status === ackStatus.unhandled) break;
    else if (at.status === ackStatus.failed && !exhausted) {
      retryCount = cursor.retryCount;
      break;
    } else if (at.status !== ackStatus.completed) giveUp(offset, at);
    committed = offset;
  }
  if (cursor.lease?.conflated) committed = cursor.lease.end;
  const forgets = released.attemptOffset <= committed;
  const attempts = forgets ? { attemptOffset: -1, attemptCount: 0, lostCount: 0 } : {};
  return { next: { ...movedTo(released, committed), ...attempts, retryCount }, filed };
}
