/** What a deletion or truncation has erased, also in other queues. */
import type { OriginPlace } from '../links/link-records.ts';
import type { TraceRecord } from '../record-kinds.ts';
import type { BrokerState } from './broker-state.ts';

/**
 * True for a record that was deleted or truncated, or a link whose origin was. A lease on it can outlast a truncation, and no later
 * erasure would look for what its handler still sends, so that is never stored.
 */
export function isErased(state: BrokerState, pid: number, offset: number, origin?: OriginPlace | null): boolean {
  if (state.slotOf(pid) < 0 || offset < (state.truncatedBefore.get(pid) ?? 0)) return true;
  return !!origin?.originPid && isErased(state, origin.originPid, origin.originOffset);
}

/** True once the trace's partition is deleted, or the origin of its link is erased. No read shows it then. */
export function isTraceErased(state: BrokerState, { pid, origin }: TraceRecord): boolean {
  if (pid !== 0 && state.slotOf(pid) < 0) return true;
  return !!origin && isErased(state, origin.originPid, origin.originOffset);
}
