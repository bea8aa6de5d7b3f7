/** Files dead letters: one row per (record, group), for the newest failure. */

import type { OriginPlace } from '../links/link-records.ts';
import type { DeadLetterRecord, Journal } from '../record-kinds.ts';
import type { BrokerState } from '../state/broker-state.ts';
import { keptError } from '../state/kept-error.ts';
import type { Queue } from '../state/queue.ts';
import type { Refusal } from './outcomes.ts';
import { isGone } from './retention.ts';

/** Memory of a row, without its texts. */
const letterBytes = 100;

/** A queue with fewer dead letters is not taken for their source. */
const harmlessLetters = 100;

/**
 * A backlog is on disk, but each of its messages that fails takes a row in memory, and an ack cannot be refused. So once dead
 * letters have used up the memory, their queues deliver nothing more. Other queues go on draining.
 */
export function failingQueueRefusal(state: BrokerState, queue: Queue | undefined): Refusal | null {
  if (queue === undefined || Math.max(queue.deadLetterCount, queue.base.deadLetterCount) < harmlessLetters) return null;
  const refusal = state.tenants.memory.exhaustedByDeadLetters(state.deadLetters.count);
  const cure = `queue ${queue.base.name} delivers nothing until its dead letters are redriven or purged`;
  return refusal && { ...refusal, message: `${cure}: ${refusal.message}` };
}

/** Files a row, and removes the group's earlier row for the record: its position may have been moved back since. */
export function fileDeadLetter(
  state: BrokerState,
  journal: Journal,
  row: DeadLetterRecord,
  origin?: OriginPlace,
): void {
  const isRemoved = origin !== undefined && isGone(state, origin);
  for (const earlier of state.deadLetters.rowsAt(row.pid, row.offset)) {
    if (earlier.group !== row.group) continue;
    journal.deadLetterRemoved({ stampUs: earlier.stampUs, index: earlier.index, pid: earlier.pid });
  }
  const error = keptError(state.tenants.memory, row.error, letterBytes + (row.partition?.length ?? 0));
  journal.deadLetter({ ...row, error });
  if (origin === undefined || origin.originPid === 0) return;
  // The dead letter of a link keeps the origin's block.
  const { originPid, originOffset } = origin;
  journal.pin({ pid: row.pid, offset: row.offset, originPid, originOffset, ...(isRemoved && { isRemoved }) });
}
