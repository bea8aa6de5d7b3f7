/**
 * Where the shards of a broker are: the first one in the data folder itself, each further one in `shards/N` inside of it, as a data folder of its
 * own.
 */
import { join } from 'node:path';
import type { Tenants } from '../../core/mod.ts';
import type { ReadableDisk } from '../../platform/ports/mod.ts';
import { NodeDisk } from '../../platform/system/node-disk.ts';
import { segmentBaseOf, segmentFolder } from '../segments/segment-format.ts';

export const shardsFolder = 'shards';

/** Path of a shard's folder inside the data folder; '' = the data folder. */
export function shardPath(shard: number): string {
  return shard === 0 ? '' : `${shardsFolder}/${shard}`;
}

export function shardLocation(dataFolder: string, shard: number): string {
  return join(dataFolder, shardPath(shard));
}

/** Numbers of all shards of which a data folder or a backup has something, in order. The first one always is among them. */
export async function listShards(disk: Pick<ReadableDisk, 'list'>): Promise<number[]> {
  const names = await disk.list(shardsFolder);
  const further = names.filter((name) => /^[1-9]\d{0,2}$/.test(name)).map(Number);
  return [0, ...further.sort((a, b) => a - b)];
}

export async function holdsLog(disk: Pick<ReadableDisk, 'list'>): Promise<boolean> {
  return (await disk.list(segmentFolder)).some((name) => segmentBaseOf(name) !== undefined);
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
  const last = (await listShards(disk)).at(-1) ?? 0;
  if (last >= shards) throw new MoreShards(last + 1, shards);
}

/** Throws when there are tenants in shards that the broker is not to serve, whether the folders of these are there or not. */
export function refuseTenantsElsewhere({ lastShard }: Tenants, shards: number): void {
  if (lastShard >= shards) throw new MoreShards(lastShard + 1, shards);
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
