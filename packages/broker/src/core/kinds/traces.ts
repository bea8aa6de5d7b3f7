/** Traces. They outlive their messages, but not the next erasure pass after their partition or their link's origin was erased. */

import type { TraceRecord } from '../record-kinds.ts';
import type { BrokerState } from '../state/broker-state.ts';
import { isTraceErased } from '../state/erased.ts';
import { jsonSection } from '../state/snapshot-section.ts';
import { Traces } from '../state/traces.ts';
import type { StateKind } from './state-kind.ts';

export const traces: StateKind<'trace' | 'tracesErased' | 'linkTracesErased'> = {
  records: {
    trace(state, record) {
      state.traces.add(record);
      state.seen(record.stampUs);
      state.mix(record.stampUs);
      state.mix(state.traces.count);
    },
    tracesErased(state, { stampUs }) {
      state.traces.remove((trace) => isErasable(state, trace, stampUs));
      state.seen(stampUs);
      state.mix(state.traces.count);
    },
    linkTracesErased(state, record) {
      const pids = new Set(record.pids);
      state.traces.remove(({ pid, origin }) => origin === undefined && pids.has(pid));
      state.mix(state.traces.count);
    },
  },
  snapshot: jsonSection(
    { position: 10, name: 'traces' },
    (state) => state.traces.all(),
    (state, row) => state.traces.restore(row),
  ),
  memory: null,
  quota: null,
  values: null,
  expiry: null,
  erasure: {
    erase({ state, journal, nowUs }) {
      const isNeeded = [...state.traces.all()].some((trace) => isErasable(state, trace, nowUs));
      if (isNeeded) journal.tracesErased({ stampUs: nowUs });
    },
  },
  describeLoss: null,
  partitionDeletion: { deleted: (state, { tenant }, pids) => state.traces.remove(({ pid }) => pids.has(pid), tenant) },
  queueDeletion: null,
  tenantDeletion: {
    deleted(state, tenant) {
      state.traces.forget(tenant);
      state.mix(state.traces.count);
    },
  },
};

function isErasable(state: BrokerState, trace: TraceRecord, nowUs: number): boolean {
  return trace.stampUs < Traces.expiredBefore(nowUs) || isTraceErased(state, trace);
}
