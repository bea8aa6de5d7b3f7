/** Finds the objects in a data directory's part of the bucket that its catalogue does not list. */
import { createHasher } from '../../codec/mod.ts';
import type { BrokerState } from '../../core/mod.ts';
import type { ListableStore } from '../../platform/ports/mod.ts';
import { NodeDisk } from '../../platform/system/node-disk.ts';
import { Replay } from '../folder/replay.ts';
import { newestState } from '../folder/snapshots.ts';
import { LogDamage } from '../segments/log-damage.ts';
import { readLog } from '../segments/log-reader.ts';
import { BackupError, readManifest } from './backup-manifest.ts';
import { listShards, shardLocation } from './shard-folders.ts';

export interface Orphans {
  /** Sizes by key. */
  readonly objects: ReadonlyMap<string, number>;
  /** Numbers of objects by history, of those that belong to other data directories as far as this one knows. */
  readonly others: ReadonlyMap<string, number>;
}

/** Keys of data objects and ownership markers, with their history and shard. */
const objectKey = /^([\da-f]{16})\/(\d+)\/(?:owner|[\da-f-]+\.pack)$/;
/** Left by a start-up check that could not delete it. */
const checkKey = /^check-[\da-f]{16}$/;
/** The clocks of the store and the broker may differ by this much. */
const skewMs = 15 * 60_000;

async function stateOf(disk: NodeDisk): Promise<BrokerState> {
  const hasher = await createHasher(0, 0);
  const { state, address, sequence } = await newestState(disk, hasher, () => undefined, 1024);
  const replay = new Replay(state);
  const range = { from: address, afterSequence: sequence || -1, throughSequence: Number.POSITIVE_INFINITY };
  // The end of the log is reported as damage too. A state that stops earlier only finds fewer orphans.
  await readLog(disk, hasher, range, (...entry) => replay.apply(...entry)).catch((error: unknown) => {
    if (!(error instanceof LogDamage)) throw error;
  });
  return state;
}

/**
 * The directory may be in use, or lag behind its cluster. A key is logged before its upload, so an unknown object of the
 * current history is an orphan only if it is older than the log's last entry.
 *
 * @param abandoned histories that the operator declares unused
 */
export async function findOrphans(
  folder: string,
  store: ListableStore,
  abandoned: readonly string[],
): Promise<Orphans> {
  if ((await readManifest(folder)) !== null)
    throw new BackupError(`${folder} is a backup: use the directory that is served`);
  const states = new Map<number, BrokerState>();
  for (const shard of await listShards(new NodeDisk(folder))) {
    states.set(shard, await stateOf(new NodeDisk(shardLocation(folder, shard))));
  }
  const known = new Set([...states.values()].flatMap(({ tier }) => tier.keys()));
  const objects = new Map<string, number>();
  const others = new Map<string, number>();
  for (const { key, bytes, modifiedMs } of await store.list('')) {
    if (checkKey.test(key) && modifiedMs < Date.now() - skewMs) objects.set(key, bytes);
    const [, history, shard] = objectKey.exec(key) ?? [];
    if (history === undefined || known.has(key)) continue;
    const state = states.get(Number(shard));
    if (history === state?.tier.ownership.history) {
      const loggedMs = state.timeline.timeOf(state.lastStampUs) / 1000;
      if (key.endsWith('/owner') || !(modifiedMs < loggedMs - skewMs)) continue;
    } else if (!state?.tier.owns(key) && !abandoned.includes(history)) {
      others.set(history, (others.get(history) ?? 0) + 1);
      continue;
    }
    objects.set(key, (objects.get(key) ?? 0) + bytes);
  }
  return { objects, others };
}
