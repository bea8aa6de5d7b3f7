/**
 * The offset before which each truncated partition was erased. The start of a partition moves by a record of its own, as under
 * retention. This offset adds what an erasure promises: nothing keeps the earlier records alive, a rewrite blanks those that share
 * a block with later ones, and a partition that was truncated to nothing keeps its next offset.
 */
import { assert } from '../assert.ts';
import type { TruncatedRecord } from '../record-kinds.ts';
import type { BrokerState } from '../state/broker-state.ts';
import { jsonSection } from '../state/snapshot-section.ts';
import type { StateKind } from './state-kind.ts';

/** Of an entry in a Map. */
const rowBytes = 64;

export const truncations: StateKind<'truncated'> = {
  records: {
    truncated(state, { pid, before }) {
      const { jobs, partitions, truncatedBefore } = state;
      const slot = state.slotOf(pid);
      // A partition without any record yet begins there.
      if (slot >= 0 && partitions.nextOffset[slot] === 0) {
        partitions.nextOffset[slot] = before;
        partitions.logStart[slot] = before;
      }
      assert(slot >= 0 && before <= partitions.nextOffset[slot], 'a truncation ends within a known partition');
      assert(before > (truncatedBefore.get(pid) ?? 0), 'a truncation removes something');
      assert(!state.deadLetters.refersTo(pid, 0, before), 'dead letters go before their records');
      assert(!state.revisits.refersTo(pid, 0, before), 'redrives end before their records go');
      note(state, { pid, before });
      for (const row of [...jobs.redriven.within(pid, 0, before)]) jobs.redriven.remove(row);
      // A trace does not know the offset of its message.
      state.traces.remove((trace) => trace.pid === pid, state.queueOfSlot(slot).tenant);
      state.mix(before);
    },
  },
  snapshot: jsonSection(
    { position: 29, name: 'truncations', formats: { 17: (state) => rowsOf(state).length > 0 } },
    rowsOf,
    note,
  ),
  memory: ({ truncatedBefore: { size } }) => ({
    name: 'truncated partitions',
    cure: 'delete those that are no longer used',
    bytes: size * rowBytes,
    tableBytes: 0,
    heapItems: size,
  }),
  quota: null,
  values: null,
  expiry: null,
  erasure: null,
  describeLoss: null,
  partitionDeletion: {
    keeps: (state, slot) =>
      state.queueOfSlot(slot).group === null &&
      state.truncatedBefore.get(state.partitions.pid[slot]) === state.partitions.nextOffset[slot],
  },
  queueDeletion: null,
  tenantDeletion: null,
};

function note(state: BrokerState, { pid, before }: TruncatedRecord): void {
  state.truncatedRecords += before - (state.truncatedBefore.get(pid) ?? 0);
  state.truncatedBefore.set(pid, before);
}

/** A row goes with its slot, which outlasts a deleted queue for a while. */
function rowsOf(state: BrokerState): TruncatedRecord[] {
  return Array.from(state.truncatedBefore, ([pid, before]) => ({ pid, before }))
    .filter(({ pid }) => state.slotOf(pid) >= 0)
    .sort((a, b) => a.pid - b.pid);
}
