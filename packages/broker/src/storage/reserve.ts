/**
 * Room on the disk that is reserved for emergencies: files of zeros in `reserve/`, removed one by one when a write
 * finds no room. So acks, pops, deletions and everything else that frees room still work when another program has taken
 * the last byte, also after a start. Pushes are refused by then (storage/folder/disk-watermark.ts), and never use the reserve.
 *
 * Every file has its length in its name, `<bytes>.<number>`. So a list of names tells the size of the reserve, and two
 * threads that take from it at the same time take different files.
 *
 * Another program may keep taking all room that becomes free. Then the reserve cannot be filled again, and each use of
 * it is final. So its use is ranked: live data is copied only while more than half of it is left
 * (`DiskWatermark.roomToCopy`), and every fourth file is for the log alone, which takes the other files first.
 */
import type { Disk, DiskFile, DiskSpace, FolderLock, WriteMode } from '../platform/ports/mod.ts';
import { cacheFolder, packTemporaryPath, transferPath } from './segments/pack-format.ts';

const reserveFolder = 'reserve';
const unfinishedPath = `${reserveFolder}/new.tmp`;
/** Room that a new name may need, or the file system itself. */
const smallBytes = 4096;
const pieceBytes = 65_536;
const pieceName = /^(\d+)\.(\d+)$/;
/** Files whose number is divisible by this are for the log alone. */
const logFileEvery = 4;
/** Files that the log's thread writes and that can wait: copies of live data, and the metrics history. */
const deferrablePaths: readonly string[] = [packTemporaryPath, transferPath, 'series'];

/** A disk whose operations take room from the reserve when there is no other. */
export class ReservedDisk implements Disk {
  readonly location: string;
  /** Called when an operation has taken from the reserve. */
  onTaken: () => void = () => undefined;
  readonly #disk: Disk;
  readonly #writesLog: boolean;

  /** @param writesLog false for snapshots and indexes, which leave a part of the reserve to the log */
  constructor(disk: Disk, writesLog = true) {
    this.#disk = disk;
    this.#writesLog = writesLog;
    this.location = disk.location;
  }

  async open(path: string, mode: 'read' | 'write' | 'create', writes?: WriteMode): Promise<DiskFile> {
    if (path.startsWith(cacheFolder)) return this.#disk.open(path, mode, writes);
    if (this.#writesLog && deferrablePaths.includes(path)) {
      const limited = new ReservedDisk(this.#disk, false);
      limited.onTaken = () => this.onTaken();
      return limited.open(path, mode, writes);
    }
    const file = await this.#withRoom(() => this.#disk.open(path, mode, writes));
    return {
      size: () => file.size(),
      read: (target, position) => file.read(target, position),
      write: (source, position, mayBlock) => this.#write(file, source, position, mayBlock),
      sync: () => file.sync(),
      truncate: (length) => file.truncate(length),
      assertNamed: (named) => file.assertNamed(named),
      close: () => file.close(),
    };
  }

  list(folder: string): Promise<string[]> {
    return this.#disk.list(folder);
  }

  remove(path: string): Promise<void> {
    return this.#disk.remove(path);
  }

  rename(from: string, to: string): Promise<void> {
    return this.#withRoom(() => this.#disk.rename(from, to));
  }

  makeFolder(path: string): Promise<void> {
    return this.#withRoom(() => this.#disk.makeFolder(path));
  }

  syncFolder(path: string): Promise<void> {
    return this.#disk.syncFolder(path);
  }

  space(): Promise<DiskSpace> {
    return this.#disk.space();
  }

  lock(inspect?: (disk: Disk) => Promise<void>): Promise<FolderLock> {
    return this.#withRoom(() => this.#disk.lock(inspect));
  }

  renewLock(inspect: (disk: Disk) => Promise<void>): Promise<boolean> {
    return this.#withRoom(() => this.#disk.renewLock(inspect));
  }

  assertHeld(): void {
    this.#disk.assertHeld();
  }

  /** Bytes in the reserve. */
  async reservedBytes(): Promise<number> {
    let bytes = 0;
    for (const name of await this.#disk.list(reserveFolder)) bytes += bytesOf(name);
    return bytes;
  }

  /**
   * Adds up to `files` files of `fileBytes` zeros to the reserve. `isWanted` is asked before each of them. Resolves with the
   * number of files that were added; rejects with errors of the disk, and then leaves no unfinished file.
   */
  async reserve(fileBytes: number, files: number, isWanted: () => boolean = () => true): Promise<number> {
    const disk = this.#disk;
    await disk.makeFolder(reserveFolder);
    const names = new Set(await disk.list(reserveFolder));
    const zeros = new Uint8Array(fileBytes);
    let added = 0;
    for (let number = 0; added < files && isWanted(); number++) {
      const name = `${fileBytes}.${number}`;
      if (names.has(name)) continue;
      await this.#addFile(name, zeros);
      added++;
    }
    return added;
  }

  /** Removes the files beyond `keptBytes`. Keeping the lowest numbers preserves the log's share. */
  async shrink(keptBytes: number): Promise<void> {
    let bytes = 0;
    const names = await this.#disk.list(reserveFolder);
    for (const name of names.sort((a, b) => numberOf(a) - numberOf(b))) {
      if (bytes < keptBytes) bytes += bytesOf(name);
      else await this.#disk.remove(`${reserveFolder}/${name}`);
    }
  }

  async #addFile(name: string, zeros: Uint8Array): Promise<void> {
    const disk = this.#disk;
    const file = await disk.open(unfinishedPath, 'create', 'durable');
    try {
      await file.write(zeros, 0);
    } catch (error) {
      await file.close();
      await disk.remove(unfinishedPath);
      throw error;
    }
    await file.close();
    await disk.rename(unfinishedPath, `${reserveFolder}/${name}`);
  }

  /** Writes in pieces when the disk is full: each piece uses its freed room before another program can take it. */
  async #write(file: DiskFile, source: Uint8Array, position: number, mayBlock?: boolean): Promise<void> {
    try {
      await file.write(source, position, mayBlock);
      return;
    } catch (error) {
      if (!isOutOfRoom(error)) throw error;
    }
    for (let at = 0; at < source.length; at += pieceBytes) {
      const piece = source.subarray(at, at + pieceBytes);
      await this.#withRoom(() => file.write(piece, position + at), piece.length);
    }
  }

  async #withRoom<Result>(work: () => Promise<Result>, bytes = smallBytes): Promise<Result> {
    let isSynced = true;
    for (;;) {
      try {
        return await work();
      } catch (error) {
        if (!isOutOfRoom(error)) throw error;
        // Some file systems free the room only when the removal is on disk.
        if (!isSynced) await this.#disk.syncFolder(reserveFolder);
        else if (!(await this.#take(bytes))) throw error;
        isSynced = !isSynced;
      }
    }
  }

  /**
   * Frees room for `bytes` bytes and hardly more, because other programs may take it first. False when the reserve is
   * empty.
   */
  async #take(bytes: number): Promise<boolean> {
    let takenBytes = 0;
    const names = await this.#disk.list(reserveFolder);
    const forAll = names.filter((name) => !isForLog(name));
    for (const name of this.#writesLog ? [...forAll, ...names.filter(isForLog)] : forAll) {
      if (takenBytes >= bytes) break;
      try {
        await this.#disk.remove(`${reserveFolder}/${name}`);
      } catch (error) {
        if ((error as { code?: unknown }).code !== 'ENOENT') throw error;
        continue;
      }
      takenBytes += bytesOf(name);
    }
    if (takenBytes === 0) return false;
    this.onTaken();
    return true;
  }
}

function bytesOf(name: string): number {
  return Number(pieceName.exec(name)?.[1] ?? 0);
}

function numberOf(name: string): number {
  return Number(pieceName.exec(name)?.[2] ?? 1);
}

function isForLog(name: string): boolean {
  return numberOf(name) % logFileEvery === 0;
}

/** True when the disk, or the quota of this user, is full. */
export function isOutOfRoom(error: unknown): boolean {
  const { code } = error as { code?: unknown };
  return code === 'ENOSPC' || code === 'EDQUOT';
}
