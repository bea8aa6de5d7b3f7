/**
 * Where the shards of a broker are: the first one in the data folder itself, each further one in `shards/N` inside of it, as a data folder of its
 * own. A member of a cluster has the first shard, and may lack any other.
 */
import { join } from 'node:path';
import type { Tenants } from '../../core/mod.ts';
import type { ReadableDisk } from '../../platform/ports/mod.ts';
import { NodeDisk } from '../../platform/system/node-disk.ts';
import { unfinishedCopy } from '../folder/membership.ts';
import { segmentBaseOf, segmentFolder } from '../segments/segment-format.ts';
import { listSnapshots } from '../snapshot-file.ts';
import { readShardRecords, type ShardRecords } from './stored-state.ts';

export const shardsFolder = 'shards';

/** Path of a shard's folder inside the data folder; '' = the data folder. */
export function shardPath(shard: number): string {
  return shard === 0 ? '' : `${shardsFolder}/${shard}`;
}

export function shardLocation(dataFolder: string, shard: number): string {
  return join(dataFolder, shardPath(shard));
}

/** The first shard, and the others that have a directory, in order. */
async function listShardFolders(disk: Pick<ReadableDisk, 'list'>): Promise<number[]> {
  const names = await disk.list(shardsFolder);
  const further = names.filter((name) => /^[1-9]\d{0,2}$/.test(name)).map(Number);
  return [0, ...further.sort((a, b) => a - b)];
}

export async function holdsLog(disk: Pick<ReadableDisk, 'list'>): Promise<boolean> {
  return (await disk.list(segmentFolder)).some((name) => segmentBaseOf(name) !== undefined);
}

/** False for a directory that is absent or empty, or that its member is copying in or deleting. A damaged shard counts as held. */
export async function holdsShard(folder: string, shard: number): Promise<boolean> {
  const disk = new NodeDisk(shardLocation(folder, shard));
  if ((await disk.list('')).includes(unfinishedCopy)) return false;
  return (await holdsLog(disk)) || (await listSnapshots(disk)).length > 0;
}

/** The first shard, and the others that a data folder or a backup holds, in order. */
export async function listShards({ location }: NodeDisk): Promise<number[]> {
  const [, ...others] = await listShardFolders(new NodeDisk(location));
  const held = [0];
  for (const shard of others) if (await holdsShard(location, shard)) held.push(shard);
  return held;
}

/**
 * The shards that exist but that a data folder or a backup does not hold, in order.
 *
 * @param records of its first shard, if that is open
 */
export async function missingShards(folder: string, records?: ShardRecords): Promise<number[]> {
  const root = new NodeDisk(folder);
  const held = await listShards(root);
  if (!(await holdsLog(root))) return held.length > 1 ? [0] : [];
  const { tenants, replicas } = records ?? (await readShardRecords(root));
  const count = Math.max(tenants.lastShard + 1, replicas.members.length);
  const missing = new Set(Array.from({ length: count }, (_, shard) => shard));
  // What is left of a copy or a deletion must not be opened as a shard.
  for (const shard of await listShardFolders(root)) {
    if ((await root.list(shardPath(shard))).includes(unfinishedCopy)) missing.add(shard);
  }
  return [...missing].filter((shard) => !held.includes(shard));
}

/** Rejects when a data folder cannot be served alone, because it lacks a shard. */
export async function refuseMissingShards(folder: string, records?: ShardRecords): Promise<void> {
  const missing = await missingShards(folder, records);
  if (missing.length > 0) throw new MissingShards(folder, missing);
}

export function shardsText(shards: readonly number[]): string {
  return `${shards.length === 1 ? 'shard' : 'shards'} ${shards.join(', ')}`;
}

/** A report on the first shard, with those on the others if there are any. */
export type WithShards<Report> = Report & { readonly shards?: readonly (Report & { readonly shard: number })[] };

/** Reports on each shard of a data folder or a backup. */
export async function reportOnShards<Report extends object>(
  folder: string,
  report: (location: string) => Promise<Report>,
): Promise<WithShards<Report>> {
  const [, ...others] = await listShards(new NodeDisk(folder));
  const first = await report(folder);
  if (others.length === 0) return first;
  const shards: (Report & { readonly shard: number })[] = [];
  for (const shard of others) shards.push({ shard, ...(await report(shardLocation(folder, shard))) });
  return { ...first, shards };
}

/** Rejects when the data folder has more shards than the broker is to serve. */
export async function refuseFewerShards(disk: Pick<ReadableDisk, 'list'>, shards: number): Promise<void> {
  const last = (await listShardFolders(disk)).at(-1) ?? 0;
  if (last >= shards) throw new MoreShards(last + 1, shards);
}

/** Throws when there are tenants in shards that the broker is not to serve, whether the folders of these are there or not. */
export function refuseTenantsElsewhere({ lastShard }: Tenants, shards: number): void {
  if (lastShard >= shards) throw new MoreShards(lastShard + 1, shards);
}

export class MissingShards extends Error {
  readonly code = 'EMISSINGSHARDS';
  override readonly name = 'MissingShards';

  constructor(folder: string, missing: readonly number[]) {
    super(
      `${folder} lacks ${shardsText(missing)}: restore a backup. If other members of a cluster hold what is missing, ` +
        'back up each member and restore the backups together, see docs/operations/backup.md',
    );
  }
}

class MoreShards extends Error {
  readonly code = 'EMORESHARDS';
  override readonly name = 'MoreShards';

  constructor(found: number, shards: number) {
    super(
      `the data directory has ${found} shards, and the broker would serve ${shards}: the tenants in the others ` +
        `would be missing. Start it with --shards ${found} or more`,
    );
  }
}
