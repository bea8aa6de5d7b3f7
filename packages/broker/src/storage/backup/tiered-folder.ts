/** Offline work on the objects of a data directory or a backup: checks them, and downloads them. */
import { createHasher } from '../../codec/mod.ts';
import { sizeText } from '../../platform/config/mod.ts';
import type { Disk, ObjectStore, ReadableDisk } from '../../platform/ports/mod.ts';
import { NodeDisk } from '../../platform/system/node-disk.ts';
import type { DamageReport } from '../offline.ts';
import type { FrameCodec } from '../packs/frames.ts';
import { indexPosition } from '../packs/run-index.ts';
import { LogDamage } from '../segments/log-damage.ts';
import { type PackFacts, packHeader, packPath, packTemporaryPath } from '../segments/pack-format.ts';
import { segmentFolder } from '../segments/segment-format.ts';
import { listSegments } from '../segments/segment-list.ts';
import { downloadPack, type Head, readHead, scanObject } from '../tier/head.ts';
import { clearCache } from '../tier/object-cache.ts';
import { BackupError, type BackupFile, readManifest } from './backup-manifest.ts';
import { type CopiedFolder, type CopyWatcher, readMark } from './folder-copy.ts';
import { listShards, shardLocation } from './shard-folders.ts';

async function openCodec(): Promise<FrameCodec> {
  return { checksum: await createHasher(0, 0) };
}

/** Without those whose header is damaged. */
async function listHeads(disk: ReadableDisk, { checksum }: FrameCodec): Promise<PackFacts[]> {
  const files = await listSegments(disk, checksum, () => undefined);
  return files.flatMap(({ pack }) => (pack?.runIndex === undefined ? [] : pack));
}

export async function countHeads(disk: ReadableDisk): Promise<number> {
  return (await listHeads(disk, await openCodec())).length;
}

/** The objects of a shard that are missing or damaged. Rejects when the bucket cannot be read. */
export async function checkObjects(disk: Disk, objects: ObjectStore): Promise<DamageReport[]> {
  const codec = await openCodec();
  const damage: DamageReport[] = [];
  for (const pack of await listHeads(disk, codec)) {
    try {
      await scanObject(objects, (await readHead(disk, pack, codec)) as Head, codec, () => undefined);
    } catch (error) {
      if (!(error instanceof LogDamage)) throw error;
      damage.push({ segment: error.segment, address: error.address, reason: error.reason });
    }
  }
  return damage;
}

/** Replaces each head of a shard by a whole pack of the same name. Resolves with their paths. */
async function recallShard(disk: Disk, objects: ObjectStore, watcher: CopyWatcher): Promise<string[]> {
  const codec = await openCodec();
  const heads: Head[] = [];
  for (const pack of await listHeads(disk, codec)) heads.push((await readHead(disk, pack, codec)) as Head);
  const bytes = heads.reduce((sum, { blocks }) => sum + indexPosition(blocks), 0);
  const { freeBytes } = await disk.space();
  if (bytes > freeBytes) {
    throw new BackupError(`the objects need ${sizeText(bytes)}, and the disk has space for ${sizeText(freeBytes)}`);
  }
  let done = 0;
  const get: ObjectStore['get'] = (key, target, position) => {
    watcher.signal.throwIfAborted();
    done += target.length;
    watcher.status(`${sizeText(Math.min(done, bytes))} of ${sizeText(bytes)} downloaded`);
    return objects.get(key, target, position);
  };
  for (const head of heads) {
    await downloadPack(disk, { get }, head, head.pack, codec);
    await disk.rename(packTemporaryPath, packPath(head.pack));
    await disk.syncFolder(segmentFolder);
  }
  return heads.map(({ pack }) => packPath(pack));
}

/** Downloads the objects of a shard's copy into it. */
export async function withObjects(
  copied: CopiedFolder,
  copy: Disk,
  objects: ObjectStore,
  watcher: CopyWatcher,
): Promise<CopiedFolder> {
  const recalled = new Set(await recallShard(copy, objects, watcher));
  const files: BackupFile[] = copied.files.filter(({ path }) => !recalled.has(path));
  for (const path of recalled) {
    const file = await copy.open(path, 'read');
    const mark = { position: packHeader.checksumAt, value: await readMark(file, packHeader.checksumAt) };
    files.push({ path, mark, bytes: await file.size().finally(() => file.close()) });
  }
  return { files, facts: { ...copied.facts, bytes: files.reduce((sum, { bytes }) => sum + bytes, 0) } };
}

/** Downloads the objects of all shards. Resolves with their number. Rejects when a broker is running on the directory. */
export async function recallDataFolder(folder: string, objects: ObjectStore, watcher: CopyWatcher): Promise<number> {
  const root = new NodeDisk(folder);
  if ((await readManifest(root.location)) !== null) {
    throw new BackupError(`${folder} is a backup: restore it, and run the recall on the restored directory`);
  }
  const lock = await root.lock();
  try {
    let count = 0;
    for (const shard of await listShards(root)) {
      const disk = new NodeDisk(shardLocation(root.location, shard));
      count += (await recallShard(disk, objects, watcher)).length;
      await clearCache(disk);
    }
    return count;
  } finally {
    await lock.release();
  }
}
