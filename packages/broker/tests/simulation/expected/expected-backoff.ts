/**
 * Acks under the retry policy `backoff`: each record has its own counts, a failed record waits longer each time, and records
 * that were acknowledged together with a failure, or before messages that were not begun, come again one by one.
 */
import { ackStatus } from '../../../src/core/mod.ts';
import type { FiledByAck, Named, Settled } from './expected-ack.ts';
import { backoffWaitUs } from './expected-limits.ts';
import {
  type ExpectedCursor,
  type ExpectedLease,
  type ExpectedPartition,
  movedTo,
  nothingCounted,
} from './expected-state.ts';

const retriesUnlessSet = 20;

/** `cursor`: already with the memo that it has after the ack. */
export function settleWithBackoff(
  partition: ExpectedPartition,
  cursor: ExpectedCursor & { readonly lease: ExpectedLease },
  named: ReadonlyMap<number, Named>,
  nowUs: number,
): Settled {
  const { lease } = cursor;
  const { options } = partition.queue;
  const retries = options.asked.has('retryLimit') ? options.retryLimit : retriesUnlessSet;
  const offsets = [...named.keys()].sort((a, b) => a - b);
  const statusOf = (offset: number): number | undefined => named.get(offset)?.status;
  const lastCompleted = Math.max(-1, ...offsets.filter((offset) => statusOf(offset) === ackStatus.completed));
  const signal = offsets.find((offset) => statusOf(offset) !== ackStatus.completed);
  const isBelow = (offset: number): boolean => signal === undefined || offset < signal;
  const completed = offsets.filter((offset) => statusOf(offset) === ackStatus.completed && isBelow(offset));
  const prefix = Math.max(cursor.committed, ...completed);
  /** Counts of a record that this lease delivered. */
  const countsOf = (offset: number) => {
    const { retryCount, attemptCount, attemptOffset, lostCount } = cursor;
    if (attemptOffset === offset) return { retryCount, attemptCount, attemptOffset, lostCount };
    return { retryCount: 0, attemptCount: 1, attemptOffset: offset, lostCount: 0 };
  };
  if (signal === undefined) {
    if (lease.conflated || prefix >= lease.end) {
      return { next: { ...movedTo(cursor, lease.end), ...nothingCounted, lease: null }, filed: [] };
    }
    return { next: { ...movedTo(cursor, prefix), ...countsOf(prefix + 1) }, filed: [] };
  }
  const filed: FiledByAck[] = [];
  let { lastDelivered }: { lastDelivered?: number } = {};
  let committed = prefix;
  let offset = signal;
  const head = named.get(signal) as Named;
  for (; offset <= (lease.conflated ? signal : lease.end); offset++) {
    const item = named.get(offset);
    if (item === undefined && offset > lastCompleted) break;
    if (item !== undefined && item.status !== ackStatus.completed) {
      const { retryCount, attemptCount } = countsOf(offset);
      const isNext = lease.conflated || offset === committed + 1;
      const isLast = options.maxDeliveries > 0 && attemptCount >= options.maxDeliveries && isNext;
      const isUsedUp = item.status === ackStatus.failed && retryCount >= retries;
      const givesUp =
        item.status === ackStatus.dlq ||
        isUsedUp ||
        (isLast && (item.status === ackStatus.failed || (item.status === ackStatus.retry && offset === signal)));
      if (!givesUp) break;
      let error = item.error ?? head.error ?? 'Retries exhausted';
      if (offset === signal && isLast && !isUsedUp && item.status !== ackStatus.dlq) {
        lastDelivered = signal;
        const times = `delivered ${attemptCount} times, maxDeliveries ${options.maxDeliveries}`;
        error = `${item.error ?? 'given back by an ack'} (${times})`;
      }
      const isKept = item.status === ackStatus.dlq || options.deadLetterQueue || options.dlqAfterMaxRetries;
      if (isKept) filed.push({ offset, error, retryCount });
    }
    committed = offset;
  }
  const hasStopped = offset <= (lease.conflated ? signal : lease.end);
  const stopped = hasStopped ? named.get(offset) : undefined;
  if (!hasStopped && lease.conflated) committed = lease.end;
  const next = lease.conflated ? offset : committed + 1;
  let counts: Partial<ExpectedCursor> = nothingCounted;
  if (stopped !== undefined) {
    const own = countsOf(next);
    const isFailed = stopped.status === ackStatus.failed;
    const failures = next === offset ? own.retryCount + 1 : 1;
    const retryCount = isFailed && next === offset ? failures : own.retryCount;
    const waitUs = backoffWaitUs(options, failures);
    counts = { ...own, retryCount, heldUntilUs: isFailed && waitUs > 0 ? nowUs + waitUs : 0 };
  }
  const hasFailure = offsets.some((each) => statusOf(each) === ackStatus.failed);
  const begun = offsets.filter((each) => statusOf(each) !== ackStatus.unhandled);
  const isSplit = Math.max(...begun) > prefix && Math.max(...begun) < lease.end;
  const apart =
    (hasFailure || isSplit) && !lease.conflated ? Math.max(cursor.aloneThrough, ...begun) : cursor.aloneThrough;
  const after = movedTo({ ...cursor, aloneThrough: apart, lease: null }, committed);
  return { next: { ...after, ...counts }, filed, ...(lastDelivered === undefined ? {} : { lastDelivered }) };
}
