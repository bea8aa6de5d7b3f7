/** Finds the objects in a data directory's part of the bucket that its catalogue does not list. */
import type { BrokerState } from '../../core/mod.ts';
import type { ListableStore, ListedObject } from '../../platform/ports/mod.ts';
import { NodeDisk } from '../../platform/system/node-disk.ts';
import { readMembership } from '../folder/membership.ts';
import { BackupError, readManifest } from './backup-manifest.ts';
import { holdsShard, listShards, missingShards, shardLocation } from './shard-folders.ts';
import { readState } from './stored-state.ts';

export interface Orphans {
  /** Sizes by key. */
  readonly objects: ReadonlyMap<string, number>;
  /** Keys by history, of the objects that belong to other data directories as far as this one knows. */
  readonly others: ReadonlyMap<string, ReadonlySet<string>>;
  /** Unknown objects of its own history that the broker, or a copy of the directory, may need. */
  readonly undecided: ReadonlySet<string>;
  /** Shards that have objects, and whose catalogue only other members have. */
  readonly skippedShards: readonly number[];
}

/** Keys of data objects and ownership markers, with their history and shard. */
const objectKey = /^([\da-f]{16})\/(\d+)\/(?:owner|[\da-f-]+\.pack)$/;
/** Left by a start-up check that could not delete it. */
const checkKey = /^check-[\da-f]{16}$/;
/** The clocks of the store and the broker may differ by this much. */
const skewMs = 15 * 60_000;
const markerBytes = 16;

/**
 * The time before which an unknown object of a shard's current history is an orphan. The directory may be in use or lag
 * behind its cluster, and a key is logged before its upload, so that time precedes the log's last entry. It may also be a
 * copy that was started beside its original. The original objects to a new ownership marker within minutes, so only
 * objects older than an unchallenged marker count.
 */
async function orphanedBeforeMs(
  { tier, identity, timeline, lastStampUs }: BrokerState,
  store: ListableStore,
  listed: readonly ListedObject[],
): Promise<number> {
  const markerKey = `${tier.ownership.history}/${identity.shard}/owner`;
  const markedMs = Math.max(...listed.filter(({ key }) => key === markerKey).map(({ modifiedMs }) => modifiedMs));
  if (!Number.isFinite(markedMs) || markedMs > Date.now() - skewMs) return 0;
  const marker = new Uint8Array(markerBytes);
  await store.get(markerKey, marker, 0);
  if (!tier.ownership.tokens.includes(String.fromCharCode(...marker))) return 0;
  return Math.min(markedMs, timeline.timeOf(lastStampUs) / 1000 - skewMs);
}

/**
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
  const root = new NodeDisk(folder);
  for (const shard of await listShards(root)) {
    // A state that stops at damage only finds fewer orphans.
    const state = await readState(new NodeDisk(shardLocation(folder, shard)));
    // The member may have begun to delete the shard meanwhile.
    if (await holdsShard(folder, shard)) states.set(shard, state);
  }
  const mayLackShards =
    (await readMembership(root)) !== null || (await missingShards(folder, states.get(0))).length > 0;
  const known = new Set([...states.values()].flatMap(({ tier }) => tier.keys()));
  const listed = await store.list('');
  if (known.size > 0 && listed.length === 0) throw new BackupError(`${store.location} is empty: check --tier-url`);
  const beforeMs = new Map<BrokerState, number>();
  for (const state of states.values()) beforeMs.set(state, await orphanedBeforeMs(state, store, listed));
  const objects = new Map<string, number>();
  const undecided = new Set<string>();
  const others = new Map<string, Set<string>>();
  const skipped = new Set<number>();
  for (const { key, bytes, modifiedMs } of listed) {
    if (checkKey.test(key) && modifiedMs < Date.now() - skewMs) objects.set(key, bytes);
    const [, history, shard] = objectKey.exec(key) ?? [];
    if (history === undefined || known.has(key)) continue;
    const state = states.get(Number(shard));
    if (state === undefined && mayLackShards) {
      skipped.add(Number(shard));
      continue;
    }
    if (history === state?.tier.ownership.history) {
      if (key.endsWith('/owner')) continue;
      if (!(modifiedMs < (beforeMs.get(state) ?? 0))) undecided.add(key);
    } else if (!state?.tier.owns(key) && !abandoned.includes(history)) {
      others.set(history, (others.get(history) ?? new Set<string>()).add(key));
      continue;
    }
    objects.set(key, (objects.get(key) ?? 0) + bytes);
  }
  for (const key of undecided) objects.delete(key);
  return { objects, others, undecided, skippedShards: [...skipped].sort((a, b) => a - b) };
}
