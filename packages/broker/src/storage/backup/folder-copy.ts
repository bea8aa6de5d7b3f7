/**
 * Copies the files of a data folder or a backup as of one moment, and checks each of them on the way: segments entry by
 * entry, sidecars and snapshots by their checksums. Files that an earlier backup already holds can be shared with it.
 */
import { link, readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { entryHeader, type Hasher } from '../../codec/mod.ts';
import { sizeText } from '../../platform/config/mod.ts';
import type { Disk, DiskFile, LogAddress, ReadableDisk, ReadableFile } from '../../platform/ports/mod.ts';
import { closeFiles, type HeldFile, holdFiles } from '../held-files.ts';
import { noManifest, readLogManifest } from '../segments/log-manifest.ts';
import { endDamage } from '../segments/log-recovery.ts';
import { checkPack, packHeader } from '../segments/pack-format.ts';
import { copySegment, type LastEntry } from '../segments/segment-copy.ts';
import { positionInSegment, segmentFolder, segmentHeader } from '../segments/segment-format.ts';
import { checkSidecar } from '../sidecars/sidecar-check.ts';
import { page } from '../sidecars/sidecar-format.ts';
import { checkSnapshot, snapshotHeader } from '../snapshot-file.ts';
import { BackupError, type BackupFile, missingFiles, readManifest } from './backup-manifest.ts';

/** Receives the progress of a copy, and can abort it. */
export interface CopyWatcher {
  /** Aborts the copy; its files are then removed. */
  readonly signal: AbortSignal;
  /** Describes the current step. Called often. */
  status(text: string): void;
  /** Reports a problem that the operator should know about and that does not stop the copy. */
  warn(text: string): void;
}

export interface CopyFacts {
  /** Sequence of the last entry in the copied log; 0 when the log is empty. */
  readonly lastSequence: number;
  /** Stamp of that entry in microseconds; 0 when the log is empty. */
  readonly lastStampUs: number;
  readonly files: number;
  readonly bytes: number;
  /** Part of `bytes` in files that the copy shares with an earlier backup. */
  readonly sharedBytes: number;
  /** With several shards, which end at different times: all changes that were acknowledged up to this one are there. */
  readonly completeAt?: string;
  /** Of a restore: the objects in a bucket that the directory needs. Missing = none. */
  readonly objects?: number;
  /** Shards that exist, and are not in the copy. Missing = none. */
  readonly missingShards?: readonly number[];
}

/** An earlier backup whose files can be linked. */
export interface EarlierBackup {
  readonly location: string;
  readonly files: ReadonlyMap<string, BackupFile>;
}

/** The backup in a folder, without files that are missing or cut short; null, with a warning, when there is no backup. */
export async function openEarlier(location: string, watcher: CopyWatcher): Promise<EarlierBackup | null> {
  // Rejects when the folder does not exist, so that a mistyped name is noticed.
  await readdir(location);
  const manifest = await readManifest(location);
  if (manifest === null) {
    watcher.warn(`${location} is not a complete backup: nothing is shared with it, and everything is copied`);
    return null;
  }
  const missing = new Set((await missingFiles(location, manifest)).map(({ path }) => path));
  const whole = manifest.files.filter(({ path }) => !missing.has(path));
  return { location, files: new Map(whole.map((file) => [file.path, file])) };
}

export interface CopyOptions {
  readonly earlier: EarlierBackup | null;
  /** Share of the target's disk that may be in use after the copy; 1 = all of it. */
  readonly fullShare: number;
}

export interface CopiedFolder {
  readonly facts: CopyFacts;
  readonly files: readonly BackupFile[];
}

/**
 * Copies the files into the folders `segments` and `snapshots` of `copy`. All are on disk when the promise resolves.
 * Rejects with LogDamage for a damaged segment, with BackupError when there is no room, or with an error of the disks.
 */
export async function copyFolder(
  source: ReadableDisk,
  copy: Disk,
  hasher: Hasher,
  options: CopyOptions,
  watcher: CopyWatcher,
): Promise<CopiedFolder> {
  const manifest = (await readLogManifest(source, hasher)) ?? noManifest;
  const held = await holdFiles(source);
  try {
    const copied = await new FolderCopy(held, copy, hasher, options, watcher).run();
    if (copied.facts.lastSequence < manifest.sequence)
      throw endDamage(segmentFolder, 0, 'the log is too short', manifest);
    return copied;
  } finally {
    await closeFiles(held.map(({ file }) => file));
  }
}

/** Bytes written to a file between two syncs. Short syncs do not delay those of a broker on the same disk. */
const bytesPerSync = 32 * 1024 * 1024;
const bytesPerRead = 1024 * 1024;
/** Most files that are synced while further ones are copied. The system syncs several small files at once. */
const syncsMax = 16;

class FolderCopy {
  readonly #held: readonly HeldFile[];
  readonly #copy: Disk;
  readonly #hasher: Hasher;
  #earlier: EarlierBackup | null;
  readonly #fullShare: number;
  readonly #watcher: CopyWatcher;
  readonly #files: BackupFile[] = [];
  readonly #buffer = new Uint8Array(bytesPerRead);
  /** Oldest first. */
  readonly #syncs: Promise<void>[] = [];
  /** Base of the next segment, by the base of a segment. */
  readonly #nextBases = new Map<LogAddress, LogAddress>();
  #sharedBytes = 0;
  #copiedBytes = 0;
  #bytesToCopy = 0;
  #last: LastEntry | null = null;

  constructor(
    held: readonly HeldFile[],
    copy: Disk,
    hasher: Hasher,
    { earlier, fullShare }: CopyOptions,
    watcher: CopyWatcher,
  ) {
    this.#held = held;
    this.#copy = copy;
    this.#hasher = hasher;
    this.#earlier = earlier;
    this.#fullShare = fullShare;
    this.#watcher = watcher;
  }

  async run(): Promise<CopiedFolder> {
    const segments = this.#held.filter((held) => held.kind === 'segment' || held.kind === 'pack');
    const newest = segments.at(-1);
    if (newest === undefined) throw new BackupError('the data directory holds no log: no broker has ever served it');
    const rest: HeldFile[] = [];
    for (const held of this.#held) if (held === newest || !(await this.#share(held))) rest.push(held);
    // The newest segment is not counted: it may consist mostly of zeros, which are not copied.
    const certainBytes = rest.reduce((sum, held) => (held === newest ? sum : sum + held.bytes), 0);
    await this.#requireRoom(certainBytes);
    this.#bytesToCopy = certainBytes + newest.bytes;
    for (let i = 1; i < segments.length; i++) this.#nextBases.set(segments[i - 1].base, segments[i].base);
    try {
      for (const held of rest) await this.#copyFile(held);
      await this.#awaitSyncs(0);
    } finally {
      await Promise.allSettled(this.#syncs);
    }
    const facts = {
      lastSequence: this.#last?.sequence ?? 0,
      lastStampUs: this.#last?.stampUs ?? 0,
      files: this.#files.length,
      bytes: this.#files.reduce((sum, { bytes }) => sum + bytes, 0),
      sharedBytes: this.#sharedBytes,
    };
    return { facts, files: this.#files };
  }

  async #requireRoom(bytes: number): Promise<void> {
    const { freeBytes, totalBytes: diskBytes } = await this.#copy.space();
    const roomBytes = Math.max(0, freeBytes - (1 - this.#fullShare) * diskBytes);
    if (bytes <= roomBytes) return;
    const limit = `before a broker on the same disk refuses pushes (at ${Math.round(this.#fullShare * 100)} % used)`;
    throw new BackupError(
      `the copy needs ${sizeText(bytes)}, and the disk of the target has space for ` +
        `${sizeText(roomBytes)}${this.#fullShare === 1 ? '' : ` ${limit}`}: free some space, or use another disk`,
    );
  }

  /** Links a file of the earlier backup into the copy. False when the file has changed and must be copied. */
  async #share(held: HeldFile): Promise<boolean> {
    const known = this.#earlier?.files.get(held.path);
    if (this.#earlier === null || known === undefined || !(await this.#isSame(held, known))) return false;
    const { location } = this.#earlier;
    try {
      await link(join(location, held.path), join(this.#copy.location, held.path));
    } catch (error) {
      // The earlier backup is on another file system, or the file system has no links.
      this.#watcher.warn(`nothing can be shared with ${location}, everything is copied: ${(error as Error).message}`);
      this.#earlier = null;
      return false;
    }
    this.#files.push(known);
    this.#sharedBytes += known.bytes;
    return true;
  }

  async #isSame({ file, bytes }: HeldFile, { mark, bytes: knownBytes }: BackupFile): Promise<boolean> {
    return bytes === knownBytes && (await readMark(file, mark.position)) === mark.value;
  }

  async #copyFile(held: HeldFile): Promise<void> {
    const { path } = held;
    const target = await this.#copy.open(path, 'create');
    try {
      let position = checksumAt(held);
      if (held.kind === 'segment') {
        this.#last = await this.#copySegment(held, target);
        if (this.#last !== null) position = this.#last.position + entryHeader.checksumAt;
      } else {
        await this.#copyBytes(held, target);
        if (!(await this.#isWhole(held))) return;
      }
      const mark = { position, value: await readMark(target, position) };
      this.#files.push({ path, bytes: await target.size(), mark });
    } finally {
      await this.#finish(target);
    }
  }

  /** Syncs and closes a file while the next ones are copied. */
  async #finish(target: DiskFile): Promise<void> {
    const synced = syncAndClose(target);
    // The promise is awaited later. Until then a failure must not count as an unhandled rejection.
    synced.catch(() => undefined);
    this.#syncs.push(synced);
    await this.#awaitSyncs(syncsMax);
  }

  async #awaitSyncs(left: number): Promise<void> {
    while (this.#syncs.length > left) await this.#syncs.shift();
  }

  #copySegment(held: HeldFile & { kind: 'segment' }, target: DiskFile): Promise<LastEntry | null> {
    const { base, path, file, bytes } = held;
    const room = positionInSegment(base, this.#nextBases.get(base) ?? Number.POSITIVE_INFINITY);
    const source = { base, path, file, bytes: Math.min(bytes, room), isContinued: bytes >= room };
    return copySegment(source, target, this.#hasher, (count) => this.#note(count));
  }

  async #copyBytes({ file }: HeldFile, target: DiskFile): Promise<void> {
    const buffer = this.#buffer;
    let copied = 0;
    for (;;) {
      const count = await file.read(buffer, copied);
      if (count === 0) return;
      await target.write(buffer.subarray(0, count), copied);
      copied += count;
      this.#note(count);
      if (copied % bytesPerSync === 0) await target.sync();
    }
  }

  /**
   * Checks a copied file. Rejects with LogDamage for a damaged packed segment. A damaged sidecar or snapshot is deleted from
   * the copy and gives false: its content is also in the segments, or in the file beside it.
   */
  async #isWhole(held: HeldFile): Promise<boolean> {
    if (held.kind === 'pack') {
      await checkPack(this.#copy, this.#hasher, held.pack);
      return true;
    }
    const damage =
      held.kind === 'snapshot'
        ? await checkSnapshot(this.#copy, this.#hasher, held.sequence)
        : await checkSidecar(this.#copy, this.#hasher, held.base, held.path);
    if (damage === undefined) return true;
    this.#watcher.warn(`${damage.message}; it is left out of the copy`);
    await this.#copy.remove(held.path);
    return false;
  }

  #note(count: number): void {
    this.#watcher.signal.throwIfAborted();
    this.#copiedBytes += count;
    this.#watcher.status(`${sizeText(this.#copiedBytes)} of ${sizeText(this.#bytesToCopy)} copied`);
  }
}

/** Position of the checksum in the file's header. */
function checksumAt({ kind }: HeldFile): number {
  if (kind === 'segment') return segmentHeader.checksumAt;
  if (kind === 'pack') return packHeader.checksumAt;
  return kind === 'sidecar' ? page.checksumAt : snapshotHeader.checksumAt;
}

async function syncAndClose(file: DiskFile): Promise<void> {
  try {
    await file.sync();
  } finally {
    await file.close();
  }
}

export async function readMark(file: ReadableFile, position: number): Promise<string> {
  const bytes = Buffer.alloc(8);
  await file.read(bytes, position);
  return bytes.toString('hex');
}
