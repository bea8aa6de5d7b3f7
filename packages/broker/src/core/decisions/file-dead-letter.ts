/** Files dead letters: one row per (record, group), for the newest failure. */

import type { OriginPlace } from '../links/link-records.ts';
import type { DeadLetterRecord, Journal } from '../record-kinds.ts';
import type { BrokerState } from '../state/broker-state.ts';
import { keptError } from '../state/kept-error.ts';
import { isGone } from './retention.ts';

/** Memory of a row, without its texts. */
const letterBytes = 100;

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
