/**
 * Records that a group gets again although its position is beyond them: dead letters that came back, and replays up to a time.
 * A claim or an ack of such a record follows the ordinary rules, for a cursor that stands just before the record.
 */
import { isCancelled } from './expected-due.ts';
import {
  type ExpectedAgain,
  type ExpectedCursor,
  type ExpectedPartition,
  hasLiveLease,
  inOrder,
  nothingCounted,
  rests,
} from './expected-state.ts';

const untouched = { lease: null, ...nothingCounted, aloneThrough: -1 } as const;

/** Records that the next claim gets again; null when it goes on at the position, as while a lease there is live. */
export function nextAgain(cursor: ExpectedCursor, nowUs: number): ExpectedAgain | null {
  const first = cursor.again[0] as ExpectedAgain | undefined;
  if (first === undefined) return null;
  return cursor.isAgain || !hasLiveLease(cursor, nowUs) ? first : null;
}

/** The cursor as if the group stood just before the offset `from` of the records it gets again. */
export function entered(cursor: ExpectedCursor, from: number): ExpectedCursor {
  return { ...cursor, ...(cursor.isAgain ? {} : untouched), isAgain: true, committed: from - 1 };
}

/** An expired lease under `backoff` counts as lost. */
function countsAtPosition(cursor: ExpectedCursor): Partial<ExpectedCursor> | undefined {
  const { committed, backoff, retryCount, attemptOffset, attemptCount, heldUntilUs } = cursor;
  if (cursor.isAgain || retryCount + attemptCount === 0) return undefined;
  const lost = backoff ? cursor.lease : null;
  const lostCount = cursor.lostCount + (lost === null ? 0 : 1);
  const aloneThrough = Math.max(cursor.aloneThrough, lost === null || lost.conflated ? -1 : lost.end);
  return { committed, backoff, retryCount, attemptOffset, attemptCount, lostCount, aloneThrough, heldUntilUs };
}

/** The group's cursor, given what became of the `entered` one. */
export function left(cursor: ExpectedCursor, after: ExpectedCursor): ExpectedCursor {
  const [first, ...rest] = cursor.again;
  const { committed } = cursor;
  const suspended = countsAtPosition(cursor) ?? first.suspended;
  if (after.committed >= first.to) {
    const counts = suspended?.committed === committed ? suspended : {};
    return { ...after, ...untouched, ...counts, committed, isAgain: false, again: rest };
  }
  const again = [{ ...first, from: after.committed + 1, suspended }, ...rest];
  const isAgain = !rests(after);
  return { ...after, committed, isAgain, again: inOrder(again, isAgain) };
}

/** Offset of the first record of a range that the group cannot have passed over by `nowUs`; `to` + 1 = none. */
export function firstLeft(partition: ExpectedPartition, { from, to, isLetter }: ExpectedAgain, nowUs: number): number {
  let offset = from;
  const mayBePassed = (): boolean =>
    offset < partition.logStart ||
    isCancelled(partition, offset) ||
    partition.queue.mayHaveExpired(partition.appendOf(offset).stampUs, nowUs);
  while (!isLetter && offset <= to && mayBePassed()) offset++;
  return offset;
}

/** The cursor, and the cursor without its first range when no record of that range can be delivered any more. */
export function withRangePassed(partition: ExpectedPartition, cursor: ExpectedCursor, nowUs: number): ExpectedCursor[] {
  const [first, ...again] = cursor.again;
  if (first === undefined || first.isLetter || firstLeft(partition, first, nowUs) <= first.to) return [cursor];
  return [cursor, { ...cursor, ...(cursor.isAgain ? untouched : {}), isAgain: false, again }];
}

/** The partition as a dead letter that came back sees it: the record of the letter counts as kept. */
export function seenBy(partition: ExpectedPartition, { from, isLetter }: ExpectedAgain): ExpectedPartition {
  if (!isLetter || from >= partition.logStart) return partition;
  return Object.create(partition, { logStart: { value: from } }) as ExpectedPartition;
}
