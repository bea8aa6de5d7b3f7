/** Reads of traces. Each read walks over all traces of a tenant that have not expired, of which there are at most `tracesMax`. */

import { limits } from '@lanemq/protocol';
import {
  type BrokerState,
  isSealed,
  isTraceErased,
  isVisible,
  type TraceRecord,
  Traces,
  traceIdText,
} from '../../core/mod.ts';
import type { PageOf } from '../../engine/mod.ts';
import { type Walk, walkStepRows } from '../../runtime/loop/walk.ts';
import { partitionId, type Sight } from '../../runtime/reads/sight.ts';
import type { TraceNamePage, TraceNameRow, TracePage, TraceView } from './views.ts';

function viewTrace(state: BrokerState, record: TraceRecord): TraceView {
  const { stampUs, origin: _, ...facts } = record;
  const id = traceIdText(state.identity, stampUs);
  const slot = record.pid === 0 ? -1 : state.slotOf(record.pid);
  const data = state.sealing.open(record.data);
  return {
    ...facts,
    data: isSealed(data) ? 'null' : data,
    id,
    traceId: record.traceId ?? id,
    queue: slot < 0 ? null : state.queueOfSlot(slot).name,
    partition: slot < 0 ? null : state.partitions.nameText(slot),
    partitionId: slot < 0 ? null : partitionId(state, slot),
    createdAtUs: stampUs,
  };
}

/**
 * Visits the kept traces of a tenant, newest first; `visit` returns the cost of a trace. Traces removed during a walk
 * may be missed.
 */
function* walkTraces(sight: Sight, visit: (record: TraceRecord) => number): Generator<number, undefined, undefined> {
  const { state, schedule, tenant, scope } = sight;
  const isShown = ({ pid }: TraceRecord): boolean => {
    const slot = pid === 0 ? -1 : state.slotOf(pid);
    return slot >= 0 && isVisible(sight, state.queueOfSlot(slot));
  };
  const expired = Traces.expiredBefore(schedule.nowUs);
  let beforeUs = Number.POSITIVE_INFINITY;
  for (;;) {
    // Places change when old traces are removed: the walk continues before the last stamp that it has seen.
    const rows = state.traces.of(tenant);
    let place = countBefore(rows, beforeUs) - 1;
    let cost = 0;
    for (; place >= 0 && cost < walkStepRows; place--) {
      const record = rows[place];
      if (record.stampUs < expired) return;
      cost += !isTraceErased(state, record) && (scope === undefined || isShown(record)) ? visit(record) : 1;
      beforeUs = record.stampUs;
    }
    if (place < 0) return;
    yield cost;
  }
}

/** Number of traces older than a stamp. Traces are in the order of their stamps. */
function countBefore(rows: readonly TraceRecord[], stampUs: number): number {
  let low = 0;
  let high = rows.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (rows[middle].stampUs < stampUs) low = middle + 1;
    else high = middle;
  }
  return low;
}

export function* pageOfTraces(sight: Sight, matches: (record: TraceRecord) => boolean, page: PageOf): Walk<TracePage> {
  const found: TraceRecord[] = [];
  let total = 0;
  yield* walkTraces(sight, (record) => {
    if (!matches(record)) return 1;
    if (total >= page.offset && found.length < page.limit) found.push(record);
    total++;
    return 1;
  });
  return { rows: found.map((record) => viewTrace(sight.state, record)), total };
}

/** Names seen most recently first. Only the `traceNamesCountedMax` names seen last are counted. */
export function* pageOfNames(sight: Sight, page: PageOf): Walk<TraceNamePage> {
  const rows = new Map<string, TraceNameRow>();
  const messages = new Map<string, Set<string>>();
  yield* walkTraces(sight, (record) => {
    const message = `${record.pid}:${record.transactionId}`;
    for (const name of record.names) {
      let row = rows.get(name);
      if (row === undefined && rows.size === limits.traceNamesCountedMax) continue;
      if (row === undefined) {
        row = { name, traces: 0, messages: 0, lastSeenUs: record.stampUs };
        rows.set(name, row);
        messages.set(name, new Set());
      }
      row.traces++;
      messages.get(name)?.add(message);
    }
    return 1 + record.names.length;
  });
  for (const row of rows.values()) row.messages = messages.get(row.name)?.size ?? 0;
  // The walk meets the newest trace first, and a map keeps the order of its rows.
  const all = [...rows.values()];
  return { rows: all.slice(page.offset, page.offset + page.limit), total: all.length };
}
