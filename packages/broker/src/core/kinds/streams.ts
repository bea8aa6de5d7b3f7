/** Stream queries. They are stored as keys, which have all other duties. Only this kind knows which belong to a partition. */
import type { DecisionContext } from '../decisions/decision.ts';
import { listStreams } from '../decisions/streams.ts';
import { forEachKeyIn, type KeyPrefix, sdkStreamState, streamState } from '../state/partition-keys.ts';
import { keyRows } from './keys.ts';
import type { PartitionSelection, StateKind } from './state-kind.ts';

export const streams: StateKind = {
  records: {},
  snapshot: null,
  memory: null,
  quota: null,
  values: null,
  expiry: null,
  erasure: null,
  describeLoss: null,
  partitionDeletion: {
    rows: keyRows(statePrefixes),
    keeps(state, slot, nowUs) {
      if (state.kv.count === 0) return false;
      return !forEachKeyIn(state, streamState(state.queueOfSlot(slot), state.partitions.pid[slot]), nowUs, () => false);
    },
  },
  queueDeletion: null,
  tenantDeletion: null,
};

function statePrefixes(context: DecisionContext, { queue, pids, name, prefix }: PartitionSelection): KeyPrefix[] {
  if (queue === undefined) return [];
  const byPid = pids.map((pid) => streamState(queue, pid));
  if (name === null) return byPid;
  const queries = listStreams(context, '', Number.POSITIVE_INFINITY);
  const byPrefix = prefix === null ? [] : sdkStreamState(queue, prefix, queries);
  return [...byPid, ...sdkStreamState(queue, name, queries), ...byPrefix.map((each) => ({ ...each, isExact: false }))];
}
