/** The copies of the shards that a restore uses. They may come from several members of a cluster, and end at different times. */
import { inventoryOf, type PlacementInventory } from '../../core/mod.ts';
import { NodeDisk } from '../../platform/system/node-disk.ts';
import { BackupError, type BackupManifest, manifestName, readManifest } from './backup-manifest.ts';
import { shardLocation, shardsText } from './shard-folders.ts';
import { readState } from './stored-state.ts';

export interface ShardCopy {
  /** The backup that has it. */
  readonly backup: string;
  readonly location: string;
  readonly manifest: BackupManifest;
}

/** The newest copy of each shard, in the order of the shards. Rejects unless the backups are of one cluster and together have every shard. */
export async function newestCopies(backups: readonly string[]): Promise<ReadonlyMap<number, ShardCopy>> {
  const newest = new Map<number, ShardCopy>();
  const lacked = new Set<number>();
  for (const backup of backups) {
    const first = await copyOf(backup, 0);
    const { shards = [], missingShards = [] } = first.manifest;
    for (const shard of missingShards) lacked.add(shard);
    for (const shard of [0, ...shards]) {
      const copy = shard === 0 ? first : await copyOf(backup, shard);
      const other = newest.get(shard);
      if (other === undefined || isNewer(copy, other)) newest.set(shard, copy);
    }
  }
  const missing = [...lacked].filter((shard) => !newest.has(shard)).sort((a, b) => a - b);
  if (missing.length > 0) throw lackOfShards(backups, missing);
  return new Map([...newest].sort(([a], [b]) => a - b));
}

export function lackOfShards(backups: readonly string[], missing: readonly number[]): BackupError {
  return new BackupError(
    `${backups.join(', ')} ${backups.length === 1 ? 'lacks' : 'all lack'} ${shardsText(missing)}: ` +
      'add a --from for the backup of each other member of the cluster',
  );
}

export async function inventoriesOf(copies: ReadonlyMap<number, ShardCopy>): Promise<Map<number, PlacementInventory>> {
  const inventories = new Map<number, PlacementInventory>();
  for (const [shard, { location }] of copies)
    inventories.set(shard, inventoryOf(await readState(new NodeDisk(location)), true));
  return inventories;
}

/**
 * The time up to which every acknowledged change is in the copies, ISO 8601.
 * @param lastStampUs of the newest entry in any shard. A directory may have been out of use long before its backup began
 */
export function endOf(manifests: readonly BackupManifest[], lastStampUs: number): string {
  const ends = manifests.flatMap(({ completeAt, beganAt }) => completeAt ?? [beganAt, timeText(lastStampUs)]);
  return ends.sort()[0];
}

export function timeText(stampUs: number): string {
  return new Date(stampUs / 1000).toISOString();
}

async function copyOf(backup: string, shard: number): Promise<ShardCopy> {
  const location = shardLocation(backup, shard);
  const manifest = await readManifest(location);
  if (manifest !== null) return { backup, location, manifest };
  throw new BackupError(`${location} is not a complete backup: it has no ${manifestName}, which is written last`);
}

/** Sequences can be compared only within one history: a restore or a disaster recovery uses them again. */
function isNewer({ backup, manifest }: ShardCopy, other: ShardCopy): boolean {
  const { history, lastSequence, beganAt } = other.manifest;
  if (history === undefined || manifest.history !== history) {
    throw new BackupError(
      `${other.backup} and ${backup} cannot be combined: both must be backups of members of one cluster, ` +
        'with no restore or disaster recovery between them',
    );
  }
  return manifest.lastSequence === lastSequence ? manifest.beganAt > beganAt : manifest.lastSequence > lastSequence;
}
