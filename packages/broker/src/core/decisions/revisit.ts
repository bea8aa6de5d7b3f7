/**
 * Delivers revisits. They are leased and acknowledged like other records of their partition, but the group's position
 * does not move. For a decision about a revisit the cursor therefore stands just before that revisit (`enterRevisit`),
 * and `writeCursor` restores the position when the decision is written.
 */
import { assert } from '../assert.ts';
import type { CursorRecord } from '../record-kinds.ts';
import type { BrokerState } from '../state/broker-state.ts';
import { forgetHead } from './retry-policy.ts';

/**
 * Puts a cursor record just before the group's next revisit, and returns the revisit's row. `settled`: last offset of
 * the revisit that is about to be settled; −1 = none.
 */
export function enterRevisit({ revisits }: BrokerState, record: CursorRecord, settled = -1): number {
  const next = revisits.next(record.subscription, record.pid);
  assert(next >= 0, 'a cursor is among revisits only while it has some');
  if (!record.revisits) beginAnew(record);
  record.revisits = true;
  record.committed = Math.max(revisits.fromOf(next) - 1, settled);
  return next;
}

function beginAnew(record: CursorRecord): void {
  record.leaseStamp = 0;
  record.aloneThrough = -1;
  forgetHead(record);
}

/** Moves a cursor record back to the group's position. After a finished revisit, the message there has its attempts again. */
export function leaveRevisit({ revisits, cursors, partitions }: BrokerState, record: CursorRecord): void {
  const revisit = revisits.next(record.subscription, record.pid);
  const row = cursors.find(partitions.firstCursor[partitions.findPid(record.pid)], record.subscription);
  const isFinished = record.committed === revisits.toOf(revisit);
  record.committed = cursors.committed[row];
  if (!isFinished) return;
  // An ack that dead-letters the revisit may ask for a delay. That has no attempts, and holds the partition.
  const heldUntilUs = record.attemptCount === 0 ? record.heldUntilUs : 0;
  record.revisits = false;
  beginAnew(record);
  // A revisit that ends without a lease has not displaced them.
  const attempts = cursors.attemptsAtPosition(row) ?? revisits.suspended.get(revisit);
  if (attempts?.committed === record.committed) Object.assign(record, attempts);
  record.heldUntilUs = Math.max(record.heldUntilUs, heldUntilUs);
}
