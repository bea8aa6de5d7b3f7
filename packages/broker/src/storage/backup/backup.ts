/**
 * Backups: `backUp` copies a data folder, even while a broker writes to it, and `restoreBackup` makes a data folder from the
 * copy. The broker takes no part (docs/internals/storage.md).
 *
 * Both fill a folder `unfinished` inside the target and move its content out once everything is there, checked and on disk.
 * A crash before that leaves nothing that looks like a backup or a data folder.
 */

import { existsSync } from 'node:fs';
import { mkdir, readdir, rename, rm, rmdir, stat, writeFile } from 'node:fs/promises';
import { join, relative, resolve, sep } from 'node:path';
import { createHasher, type Hasher } from '../../codec/mod.ts';
import { optionTable } from '../../platform/config/mod.ts';
import { version } from '../../platform/config/version.ts';
import type { Disk, ObjectStore } from '../../platform/ports/mod.ts';
import { NodeDisk } from '../../platform/system/node-disk.ts';
import { readMembership, unfinishedCopy } from '../folder/membership.ts';
import { LogDamage } from '../segments/log-damage.ts';
import { segmentFolder } from '../segments/segment-format.ts';
import { listSegments } from '../segments/segment-list.ts';
import { listSnapshotMetas, snapshotFolder } from '../snapshot-file.ts';
import { BackupError, type BackupManifest, manifestName, missingFiles } from './backup-manifest.ts';
import { endOf, inventoriesOf, lackOfShards, newestCopies, type ShardCopy, timeText } from './backup-set.ts';
import { type CopyFacts, type CopyWatcher, copyFolder, openEarlier } from './folder-copy.ts';
import { forkHistory, markDisagreements } from './fork-history.ts';
import { awaitSync, isMember, lastSyncMs } from './replica-sync.ts';
import { holdsShard, listShards, missingShards, shardLocation, shardsFolder, shardsText } from './shard-folders.ts';
import { countHeads, withObjects } from './tiered-folder.ts';
import { strangerAmong, verifyDataFolder } from './verify.ts';

/** Reads and restores the built-in tokens of a data directory, whose format belongs to the authentication code. */
export interface TokenLedgers {
  read(location: string): Promise<readonly object[]>;
  /** The entries of a backup, with the revocations that a restore adds. */
  toRestore(backup: BackupManifest, options: RestoreOptions, warn: (text: string) => void): Promise<readonly object[]>;
  restore(location: string, entries: readonly object[]): Promise<void>;
}

export interface RestoreOptions {
  /** True: the restored broker may delete the objects in the bucket. */
  readonly takesOver?: boolean;
  /** Data directory or later backup that knows which tokens were revoked; missing = the source of the backup. */
  readonly tokensFrom?: string | undefined;
  /** True: tokens stay valid unless they are known to be revoked. */
  readonly keepsTokens?: boolean;
  /** The shards to restore here; other machines restore the rest. Missing = all. */
  readonly onlyShards?: readonly number[] | undefined;
}

export interface BackupOrder {
  readonly dataFolder: string;
  /** Folder for the backup; must be empty or not exist. */
  readonly target: string;
  /** Folder of an earlier backup. Files unchanged since then become hard links to its files instead of copies. */
  readonly since?: string;
  /** True: a cluster member is copied as it is, even if it lacks acknowledged writes. */
  readonly allowsStale?: boolean;
  /** The bucket, for a backup that also holds the messages in its objects. */
  readonly objects?: ObjectStore | undefined;
}

/**
 * Copies a data folder as of one moment after the call, with or without a running broker. Rejects with BackupError, with
 * LogDamage when a segment is damaged, or with an error of the disks; the target is then unchanged.
 */
export async function backUp(order: BackupOrder, watcher: CopyWatcher, ledgers: TokenLedgers): Promise<CopyFacts> {
  const beganAt = new Date().toISOString();
  const source = new NodeDisk(resolve(order.dataFolder));
  const target = resolve(order.target);
  if (isInside(target, source.location)) {
    throw new BackupError(
      `${target} is inside the data directory: choose a directory outside it, preferably on another disk`,
    );
  }
  const hasher = await createHasher(0, 0);
  let heads = 0;
  const manifests = new Map<number, BackupManifest>();
  const all = await fillFolder(target, async (copy) => {
    const isSameDisk = (await stat(source.location)).dev === (await stat(copy.location)).dev;
    const fullShare = isSameDisk ? optionTable.diskFullShare.default : 1;
    const shards = await listShards(source);
    const backUpShard = async (shard: number, into: NodeDisk): Promise<CopyFacts> => {
      const since = order.since === undefined ? null : shardLocation(resolve(order.since), shard);
      // An earlier backup may have had fewer shards.
      const earlier = since === null || (shard > 0 && !existsSync(since)) ? null : await openEarlier(since, watcher);
      const from = new NodeDisk(shardLocation(source.location, shard));
      // The first shard must know every tenant that the copies of the others have.
      if (order.allowsStale !== true)
        await awaitSync(from, shard, shard === 0 ? Date.now() : Date.parse(beganAt), watcher);
      const syncedAtUs = 1000 * (await lastSyncMs(from));
      const copied = await copyFolder(from, into, hasher, { earlier, fullShare }, watcher);
      const { facts, files } = order.objects ? await withObjects(copied, into, order.objects, watcher) : copied;
      await requireWhole(into, hasher, facts.lastSequence);
      const others = shard === 0 ? (await listShards(copy)).slice(1) : [];
      const missing = shard === 0 ? await missingShards(copy.location) : [];
      const lack = missing.length > 0 && { missingShards: missing };
      const membership = await readMembership(from);
      // A complete directory that has left its cluster may have a log of its own by now.
      const isReplica = membership !== null && (membership.isForked !== true || shard > 0 || missing.length > 0);
      const manifest: BackupManifest = {
        format: 1,
        version,
        beganAt,
        lastSequence: facts.lastSequence,
        files,
        ...(await tokensOf(from, watcher, ledgers)),
        ...(others.length > 0 && { shards: others }),
        ...lack,
        ...((await isMember(from)) && { completeAt: timeText(Math.max(syncedAtUs, facts.lastStampUs)) }),
        ...(isReplica && { history: membership.history }),
      };
      await writeFile(join(into.location, manifestName), `${JSON.stringify(manifest)}\n`, { flush: true, mode: 0o600 });
      manifests.set(shard, manifest);
      return { ...facts, ...lack };
    };
    return copyShards(copy, shards, async (shard, into) => {
      const [result] = await Promise.allSettled([backUpShard(shard, into)]);
      // The member has begun to delete or replace the shard, so even a copy without errors may lack files.
      if (shard > 0 && !(await holdsShard(source.location, shard))) {
        manifests.delete(shard);
        return null;
      }
      if (result.status === 'rejected') throw result.reason;
      heads += await countHeads(into);
      return result.value;
    });
  });
  if (heads > 0)
    watcher.warn(
      `the backup needs ${heads} objects in the bucket, so it is valid for --tier-keep-ms; --full includes them`,
    );
  return withEnd(all, [...manifests.values()]);
}

function withEnd(facts: CopyFacts, manifests: readonly BackupManifest[]): CopyFacts {
  return manifests.length > 1 ? { ...facts, completeAt: endOf(manifests, facts.lastStampUs) } : facts;
}

async function tokensOf(
  { location }: NodeDisk,
  watcher: CopyWatcher,
  ledgers: TokenLedgers,
): Promise<Pick<BackupManifest, 'tokens' | 'source'>> {
  if (!existsSync(join(location, 'tokens'))) return {};
  try {
    return { tokens: await ledgers.read(location), source: location };
  } catch (error) {
    // Only the owner of the data directory may read them.
    watcher.warn(`the backup lacks the built-in tokens: ${(error as Error).message}`);
    return {};
  }
}

/**
 * Copies shards, the first one last: it knows the tenants of all, also those that began while the others were copied. Resolves with the facts of all
 * copies together: the newest entry's time, and the last sequence of the log that was copied last.
 *
 * @param copyShard resolves with null to leave a further shard out
 */
async function copyShards(
  copy: NodeDisk,
  shards: readonly number[],
  copyShard: (shard: number, into: NodeDisk) => Promise<CopyFacts | null>,
): Promise<CopyFacts> {
  let all: CopyFacts = { lastSequence: 0, lastStampUs: 0, files: 0, bytes: 0, sharedBytes: 0 };
  for (const folder of dataFolders) await copy.makeFolder(folder);
  for (const shard of shards.toReversed()) {
    const into = new NodeDisk(shardLocation(copy.location, shard));
    for (const folder of dataFolders) await into.makeFolder(folder);
    const facts = await copyShard(shard, into);
    if (facts === null) {
      await rm(into.location, { recursive: true });
      await copy.syncFolder(shardsFolder);
      continue;
    }
    for (const folder of [...dataFolders, '']) await into.syncFolder(folder);
    const { lastStampUs, files, bytes, sharedBytes } = all;
    all = {
      ...facts,
      lastStampUs: Math.max(lastStampUs, facts.lastStampUs),
      files: files + facts.files,
      bytes: bytes + facts.bytes,
      sharedBytes: sharedBytes + facts.sharedBytes,
    };
  }
  return all;
}

/**
 * Makes a data folder from a backup, or from those of a cluster's members, and checks it completely: every checksum, and that the
 * log can be replayed into a state. Rejects like `backUp`; the new folder is then unchanged. The backups are only read.
 */
export async function restoreBackup(
  from: readonly string[],
  dataFolder: string,
  watcher: CopyWatcher,
  ledgers: TokenLedgers,
  options: RestoreOptions = {},
): Promise<CopyFacts> {
  const backups = from.map((each) => resolve(each));
  const copies = await newestCopies(backups);
  const { takesOver = false, onlyShards = [...copies.keys()] } = options;
  const unknown = onlyShards.filter((shard) => !copies.has(shard));
  if (unknown.length > 0) throw new BackupError(`--only-shards: no backup has ${shardsText(unknown)}`);
  const shards = [...copies.keys()].filter((shard) => onlyShards.includes(shard));
  const leftOut = [...copies.keys()].filter((shard) => !onlyShards.includes(shard));
  const copyOf = (shard: number): ShardCopy => copies.get(shard) as ShardCopy;
  for (const shard of shards) await requireFiles(copyOf(shard), watcher);
  const manifests = [...copies.values()].map(({ manifest }) => manifest);
  const { manifest } = copyOf(0);
  const hasTokens = shards.includes(0) && manifest.tokens !== undefined;
  // Before the copy, so that an operator who disagrees with a warning loses no time.
  const tokens = hasTokens ? await ledgers.toRestore(manifest, options, (text) => watcher.warn(text)) : null;
  const hasher = await createHasher(0, 0);
  return fillFolder(resolve(dataFolder), async (copy) => {
    const copied = await copyShards(copy, shards, async (shard, into) => {
      const whole = new NodeDisk(copyOf(shard).location);
      return (await copyFolder(whole, into, hasher, { earlier: null, fullShare: 1 }, watcher)).facts;
    });
    watcher.status('all files are copied; verifying');
    const found = await unlessAborted(watcher.signal, verifyDataFolder(copy.location));
    for (const { shard, log, problems } of [{ ...found, shard: 0 }, ...(found.shards ?? [])]) {
      const wrong = [...log.damage.map(({ segment, reason }) => `${segment}: ${reason}`), ...problems];
      if (wrong.length > 0)
        throw new BackupError(`${copyOf(shard).location} cannot be restored, use another backup: ${wrong.join('; ')}`);
    }
    // The manifests of earlier releases do not say what they lack.
    const missing = found.missingShards?.filter((shard) => !copies.has(shard)) ?? [];
    if (missing.length > 0) throw lackOfShards(backups, missing);
    if (shards.includes(0) && copies.size > 1) await markDisagreements(copy, await inventoriesOf(copies));
    const facts = withEnd(copied, manifests);
    let heads = 0;
    for (const disk of shards.map((shard) => new NodeDisk(shardLocation(copy.location, shard)))) {
      await forkHistory(disk, takesOver);
      heads += await countHeads(disk);
    }
    if (takesOver) {
      watcher.warn(
        `objects that the original uploaded after the backup are unknown to it: delete them with \`lanemq orphans\``,
      );
    }
    if (tokens !== null) await ledgers.restore(copy.location, tokens);
    return { ...facts, ...(heads > 0 && { objects: heads }), ...(leftOut.length > 0 && { missingShards: leftOut }) };
  });
}

/** Rejects with BackupError when the log of a shard's backup is not whole. */
async function requireFiles({ location, manifest }: ShardCopy, watcher: CopyWatcher): Promise<void> {
  for (const { path, text } of await missingFiles(location, manifest)) {
    if (path.endsWith('.seg') || path.endsWith('.pack'))
      throw new BackupError(`${text}: copy ${location} again, or use another backup`);
    watcher.warn(`${text}: restoring without it`);
  }
}

export function isInside(path: string, folder: string): boolean {
  const way = relative(folder, path);
  return way === '' || !(way === '..' || way.startsWith(`..${sep}`));
}

async function unlessAborted<Result>(signal: AbortSignal, work: Promise<Result>): Promise<Result> {
  signal.throwIfAborted();
  const aborted = new Promise<never>((_, reject) => {
    signal.addEventListener('abort', () => reject(signal.reason as Error), { once: true });
  });
  return Promise.race([work, aborted]);
}

/**
 * Parts of a copy, in the order in which they are moved into place. Segments go first: if a broker has started to fill the
 * folder meanwhile, moving them fails and nothing is moved. The manifest goes last: without it there is no backup.
 */
const contentNames = [segmentFolder, snapshotFolder, shardsFolder, 'tokens', manifestName] as const;
const dataFolders = [segmentFolder, snapshotFolder] as const;

/** Lets `fill` write into `copy` and moves the result to `location`, which must be empty or not exist. All or nothing. */
export async function fillFolder<Result>(
  location: string,
  fill: (copy: NodeDisk) => Promise<Result>,
  names: readonly string[] = contentNames,
): Promise<Result> {
  const target = new NodeDisk(location);
  const copy = new NodeDisk(join(location, unfinishedCopy));
  const isNew = await requireEmpty(location);
  await target.makeFolder('');
  // When two processes fill the same folder, only one of them can create this one.
  await mkdir(copy.location, 0o700);
  const moved: string[] = [];
  try {
    const result = await fill(copy);
    const made = await readdir(copy.location);
    for (const name of names) {
      if (!made.includes(name)) continue;
      await rename(join(copy.location, name), join(location, name));
      moved.push(name);
    }
    await rmdir(copy.location);
    await target.syncFolder('');
    return result;
  } catch (error) {
    for (const name of [...moved, unfinishedCopy]) await rm(join(location, name), { recursive: true, force: true });
    // Fails when another process has put files there, which then stay.
    if (isNew) await rmdir(location).catch(() => undefined);
    throw error;
  }
}

/** True when the folder does not exist. Rejects with BackupError when it is not empty. */
async function requireEmpty(location: string): Promise<boolean> {
  let names: string[];
  try {
    names = await readdir(location);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return true;
    throw error;
  }
  if (names.includes(unfinishedCopy)) {
    const what = 'an interrupted or unfinished copy';
    throw new BackupError(
      `${location} holds ${what}: remove the directory if nothing is writing to it, or name another`,
    );
  }
  const stranger = strangerAmong(names);
  if (stranger === undefined) return false;
  throw new BackupError(
    `${location} is not empty (it holds ${stranger}), and nothing is overwritten: name a new directory`,
  );
}

/** Refuses a copy from which no broker could start, because its source lacks a part of the log. */
async function requireWhole(copy: Disk, hasher: Hasher, lastSequence: number): Promise<void> {
  const segments = await listSegments(copy, hasher, (damage) => {
    throw damage;
  });
  const [newest] = await listSnapshotMetas(copy, hasher, Number.POSITIVE_INFINITY);
  const packed = segments.findLast(({ pack }) => pack !== null);
  if (packed !== undefined && packed.roomEnd > (newest?.address ?? 0)) {
    throw new LogDamage(packed.path, packed.base, 'no snapshot covers this compacted part of the log');
  }
  if (newest !== undefined && newest.sequence > lastSequence) {
    const { path, base } = segments[segments.length - 1];
    const reason = `the log ends with entry ${lastSequence}, and a snapshot holds entries up to ${newest.sequence}`;
    throw new LogDamage(path, base, reason);
  }
}
