/**
 * Disk on node:fs. Each call is one Promise around a callback function, without node's file handles: calls happen once
 * per group commit or cold read.
 *
 * Once the folder is locked, paths lead into it through its descriptor (/proc/self/fd/N). So the broker never touches
 * another folder, even if this one is renamed or replaced.
 *
 * Durability is requested explicitly: `sync` is fdatasync, `syncFolder` fsync on the folder. Durable writes use O_DSYNC
 * on Linux, where that is one system call instead of two (a fifth less latency for 64 KiB). Elsewhere O_DSYNC may
 * promise less than fdatasync, so a durable write is a write and a sync.
 */
import * as fs from 'node:fs';
import { dirname, isAbsolute, join, resolve } from 'node:path';
import { FolderLost } from '../ports/folder-lost.ts';
import type { Disk, DiskFile, DiskSpace, FolderLock, WriteMode } from '../ports/mod.ts';
import { readIfQuick } from './blocking-reads.ts';
import { isSameFile, type LockedFolder, lockFolder } from './folder-lock.ts';

const { O_RDONLY, O_RDWR, O_CREAT, O_TRUNC, O_DSYNC } = fs.constants;
const openFlags = { read: O_RDONLY, write: O_RDWR, create: O_RDWR | O_CREAT | O_TRUNC } as const;
const hasDurableWrites = process.platform === 'linux';

export class NodeDisk implements Disk {
  readonly location: string;
  /**
   * Prefix of all paths: the name, or the descriptor's path once the folder is locked; null after the lock was
   * released.
   */
  #root: string | null;
  #locked: LockedFolder | null = null;

  /**
   * `location` need not exist: `makeFolder('')` makes it.
   *
   * @param root the `root` of another disk of this process that has locked the folder
   */
  constructor(location: string, root?: string) {
    if (process.platform === 'win32') {
      const message =
        'the broker does not run on native Windows, because it needs POSIX file semantics: use WSL or a Linux container';
      throw Object.assign(new Error(message), { code: 'EPLATFORM' });
    }
    this.location = resolve(location);
    this.#root = root ?? this.location;
  }

  /** Path by which other threads of this process reach the folder. Throws FolderLost after the lock was released. */
  get root(): string {
    if (this.#root === null) throw new FolderLost(`the broker has released the data directory ${this.location}`);
    return this.#root;
  }

  async open(path: string, mode: 'read' | 'write' | 'create', writes: WriteMode = 'cached'): Promise<DiskFile> {
    const isDurable = writes === 'durable';
    const flags = openFlags[mode] | (isDurable && hasDurableWrites ? O_DSYNC : 0);
    const descriptor = await this.#settle<number>((done) => fs.open(this.#full(path), flags, 0o600, done));
    return new NodeFile(path, this.location, descriptor, isDurable && !hasDurableWrites);
  }

  async list(folder: string): Promise<string[]> {
    try {
      const names = await this.#settle<string[]>((done) => fs.readdir(this.#full(folder), done));
      return names.sort();
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code === 'ENOENT') return [];
      throw error;
    }
  }

  remove(path: string): Promise<void> {
    return this.#settle((done) => fs.unlink(this.#full(path), done));
  }

  rename(from: string, to: string): Promise<void> {
    return this.#settle((done) => fs.rename(this.#full(from), this.#full(to), done));
  }

  /** Makes missing parents too, also above the data folder. All new folders are durable when it resolves. */
  makeFolder(path: string): Promise<void> {
    return this.#named(makeFolderAt(this.#full(path)));
  }

  syncFolder(path: string): Promise<void> {
    return this.#named(syncFolderAt(this.#full(path)));
  }

  async space(): Promise<DiskSpace> {
    const stats = await this.#settle<fs.StatsFs>((done) => fs.statfs(this.#root ?? this.location, done));
    const usedBlocks = stats.blocks - stats.bfree;
    const usableBlocks = usedBlocks + stats.bavail;
    return {
      totalBytes: usableBlocks * stats.bsize,
      freeBytes: stats.bavail * stats.bsize,
      usedShare: usableBlocks === 0 ? 0 : usedBlocks / usableBlocks,
    };
  }

  async lock(inspect?: (disk: Disk) => Promise<void>): Promise<FolderLock> {
    const locked = await lockFolder(this.location, async (root) => inspect?.(new NodeDisk(this.location, root)));
    this.#locked = locked;
    this.#root = locked.root;
    return {
      release: () => {
        if (this.#locked === locked) {
          this.#locked = null;
          this.#root = null;
        }
        return locked.release();
      },
    };
  }

  async renewLock(inspect: (disk: Disk) => Promise<void>): Promise<boolean> {
    return (await this.#locked?.renew((root) => inspect(new NodeDisk(this.location, root)))) ?? false;
  }

  assertHeld(): void {
    this.#locked?.assertHeld();
  }

  #full(path: string): string {
    if (isAbsolute(path) || path.split('/').includes('..'))
      throw new Error(`${path} is not a path inside a data directory`);
    return join(this.root, path);
  }

  #settle<Result = void>(start: (done: Done<Result>) => void): Promise<Result> {
    return this.#named(settle(start));
  }

  /** Replaces the internal path of the folder in error messages by its name. */
  #named<Result>(call: Promise<Result>): Promise<Result> {
    const root = this.#root;
    if (root === null || root === this.location) return call;
    return call.catch((error: Error) => {
      error.message = error.message.replaceAll(root, this.location);
      throw error;
    });
  }
}

/**
 * Makes a private folder and its missing parents, each durable in its parent. Own code, because node's recursive mkdir never
 * ends where the system reports "no such folder" about a parent that exists, as /proc does.
 */
async function makeFolderAt(folder: string): Promise<void> {
  const make = (): Promise<void> => settle((done) => fs.mkdir(folder, 0o700, done));
  try {
    await make();
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    const parent = dirname(folder);
    if (code === 'EEXIST' && (await isFolder(folder))) return;
    if (code !== 'ENOENT' || parent === folder) throw error;
    await makeFolderAt(parent);
    await make();
  }
  await syncFolderAt(dirname(folder));
}

async function isFolder(path: string): Promise<boolean> {
  return (await settle<fs.Stats>((done) => fs.stat(path, done))).isDirectory();
}

class NodeFile implements DiskFile {
  readonly #path: string;
  readonly #location: string;
  /** −1 once closed, because the system may reuse the number for another file. */
  #descriptor: number;
  /** Number of running calls. The descriptor is closed only when there are none. */
  #pending = 0;
  #whenQuiet: (() => void) | null = null;
  readonly #syncsWrites: boolean;
  #identity: fs.BigIntStats | null = null;

  constructor(path: string, location: string, descriptor: number, syncsWrites: boolean) {
    this.#path = path;
    this.#location = location;
    this.#descriptor = descriptor;
    this.#syncsWrites = syncsWrites;
  }

  size(): Promise<number> {
    return this.#call<fs.Stats>((descriptor, done) => fs.fstat(descriptor, done)).then((stats) => stats.size);
  }

  read(target: Uint8Array, position: number): Promise<number> {
    return this.#call<number>((descriptor, done) => {
      let filled: number;
      try {
        filled = readIfQuick(target.length, () => fs.readSync(descriptor, target, 0, target.length, position));
      } catch (error) {
        done(error as NodeJS.ErrnoException);
        return;
      }
      const next = (): void => {
        fs.read(descriptor, target, filled, target.length - filled, position + filled, (error, count) => {
          filled += count ?? 0;
          if (error !== null || count === 0 || filled === target.length) done(error, filled);
          else next();
        });
      };
      if (filled === target.length) done(null, filled);
      else next();
    });
  }

  write(source: Uint8Array, position: number, mayBlock = false): Promise<void> {
    return this.#call<void>((descriptor, done) => {
      let written = 0;
      try {
        if (mayBlock && !this.#syncsWrites) written = fs.writeSync(descriptor, source, 0, source.length, position);
      } catch (error) {
        done(error as NodeJS.ErrnoException);
        return;
      }
      const next = (): void => {
        fs.write(descriptor, source, written, source.length - written, position + written, (error, count) => {
          written += count ?? 0;
          if (error === null && written < source.length) next();
          else if (error === null && this.#syncsWrites) fs.fdatasync(descriptor, done);
          else done(error);
        });
      };
      if (written === source.length) done(null);
      else next();
    });
  }

  sync(): Promise<void> {
    return this.#call<void>((descriptor, done) => fs.fdatasync(descriptor, done));
  }

  truncate(length: number): Promise<void> {
    return this.#call<void>((descriptor, done) => fs.ftruncate(descriptor, length, done));
  }

  assertNamed(path: string): void {
    this.#identity ??= fs.fstatSync(this.#descriptor, { bigint: true });
    const named = fs.statSync(join(this.#location, path), { bigint: true, throwIfNoEntry: false });
    if (named !== undefined && isSameFile(named, this.#identity)) return;
    throw new FolderLost(
      `the file ${path} is not in ${this.#location} any more: the data directory was moved, replaced or detached`,
    );
  }

  /** Waits for running calls, then closes the file. Closing twice does nothing. */
  async close(): Promise<void> {
    const descriptor = this.#descriptor;
    if (descriptor < 0) return;
    this.#descriptor = -1;
    if (this.#pending > 0) {
      await new Promise<void>((quiet) => {
        this.#whenQuiet = quiet;
      });
    }
    await settle((done) => fs.close(descriptor, done));
  }

  #call<Result>(start: (descriptor: number, done: Done<Result>) => void): Promise<Result> {
    return new Promise((fulfil, reject) => {
      if (this.#descriptor < 0) {
        reject(Object.assign(new Error(`EBADF: ${this.#path} is closed`), { code: 'EBADF' }));
        return;
      }
      this.#pending++;
      start(this.#descriptor, (error, result) => {
        this.#pending--;
        if (this.#pending === 0) this.#whenQuiet?.();
        if (error === null) fulfil(result as Result);
        else reject(this.#named(error));
      });
    });
  }

  /** Adds the path to an error: the host's errors about descriptors lack it. */
  #named(error: NodeJS.ErrnoException): Error {
    error.message = `${error.message} '${this.#path}'`;
    return error;
  }
}

async function syncFolderAt(path: string): Promise<void> {
  const descriptor = await settle<number>((done) => fs.open(path, 'r', done));
  try {
    await settle((done) => fs.fsync(descriptor, done));
  } finally {
    await settle((done) => fs.close(descriptor, done));
  }
}

type Done<Result> = (error: NodeJS.ErrnoException | null, result?: Result) => void;

function settle<Result = void>(start: (done: Done<Result>) => void): Promise<Result> {
  return new Promise((fulfil, reject) => {
    start((error, result) => {
      if (error === null) fulfil(result as Result);
      else reject(error);
    });
  });
}
