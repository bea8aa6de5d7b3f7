/** Reads the state of a shard from its newest snapshot and the log after it, without writing. Its broker may be running. */
import { createHasher, readRecords } from '../../codec/mod.ts';
import type { BrokerState, RecordHandlers } from '../../core/mod.ts';
import type { Disk } from '../../platform/ports/mod.ts';
import { Replay } from '../folder/replay.ts';
import { newestState } from '../folder/snapshots.ts';
import type { EntryVisitor } from '../segments/entry-scanner.ts';
import { LogDamage } from '../segments/log-damage.ts';
import { readLog } from '../segments/log-reader.ts';

/** The part of the first shard's state that says which shards exist. */
export type ShardRecords = Pick<BrokerState, 'tenants' | 'replicas'>;

/** The state up to the end of the log, or up to its first damage. */
export function readState(disk: Disk): Promise<BrokerState> {
  return read(disk, (state) => {
    const replay = new Replay(state);
    return (...entry) => replay.apply(...entry);
  });
}

/** Skips partitions and keys, so that a backup does not need as much memory as the broker beside it. */
export function readShardRecords(disk: Disk): Promise<ShardRecords> {
  const visitorOf = (state: BrokerState): EntryVisitor => {
    const handlers: Partial<RecordHandlers> = {
      tenant: (record) => state.tenant(record),
      tenantDeleted: (record) => state.tenantDeleted(record),
      placement: (record) => state.placement(record),
      replicasPlaced: (record) => state.replicasPlaced(record),
    };
    return (_, bytes, view, from, to) => void readRecords(bytes, view, from, to, handlers);
  };
  return read(disk, visitorOf, ['meta', 'tenants', 'placements', 'replicas']);
}

async function read(
  disk: Disk,
  visitorOf: (state: BrokerState) => EntryVisitor,
  sections?: readonly string[],
): Promise<BrokerState> {
  const hasher = await createHasher(0, 0);
  const { state, address, sequence } = await newestState(disk, hasher, () => undefined, 1024, undefined, sections);
  const range = { from: address, afterSequence: sequence || -1, throughSequence: Number.POSITIVE_INFINITY };
  // The end of the log is reported as damage too.
  await readLog(disk, hasher, range, visitorOf(state)).catch((error: unknown) => {
    if (!(error instanceof LogDamage)) throw error;
  });
  return state;
}
