/** Files of one data folder. Paths are relative to it and use `/`. Every failure rejects with an Error that has `code`. */
export interface Disk {
  /** Path of the folder, for messages. */
  readonly location: string;
  /** `create` makes the file or empties it. The other modes reject with code ENOENT when it does not exist. */
  open(path: string, mode: 'read' | 'write' | 'create', writes?: WriteMode): Promise<DiskFile>;
  /** Names in a sub-folder ('' = the data folder itself), sorted; empty when it does not exist. */
  list(folder: string): Promise<string[]>;
  remove(path: string): Promise<void>;
  /** Atomic replace. */
  rename(from: string, to: string): Promise<void>;
  makeFolder(path: string): Promise<void>;
  /** Makes creations, renames and removals in the folder durable. */
  syncFolder(path: string): Promise<void>;
  space(): Promise<DiskSpace>;
  /**
   * Locks the folder to which the name leads now. From then on all paths lead into this folder, even if it is renamed
   * or replaced. `inspect` may read the folder before anything is written to it, and refuses it by rejecting. Rejects
   * with code `EDATALOCKED` when another live process holds the folder. A crash releases the lock.
   */
  lock(inspect?: (disk: Disk) => Promise<void>): Promise<FolderLock>;
  /**
   * Restores removed parts of the lock without releasing the others. Resolves false when the folder is not locked, or
   * its name leads elsewhere: then call `lock`. `inspect` and rejections as for `lock`.
   */
  renewLock(inspect: (disk: Disk) => Promise<void>): Promise<boolean>;
  /**
   * Throws with code `EFOLDERLOST` once the locked folder has lost its name or its lock: another process may use the
   * folder, and writes to it may be invisible to everybody. Synchronous. Does nothing when the folder was never locked.
   */
  assertHeld(): void;
}

export type ReadableFile = Pick<DiskFile, 'size' | 'read' | 'close'>;

/** A folder that is only read, maybe on another machine. */
export interface ReadableDisk extends Pick<Disk, 'location' | 'list'> {
  open(path: string, mode: 'read'): Promise<ReadableFile>;
}

/** `durable`: each write is on disk when it resolves, at less cost than a write and a sync. Default `cached`. */
export type WriteMode = 'cached' | 'durable';

export interface DiskFile {
  size(): Promise<number>;
  /** Reads up to target.length bytes at `position`. Returns the number of bytes read, 0 at the end. */
  read(target: Uint8Array, position: number): Promise<number>;
  /**
   * Writes all of `source` at `position`. Durable only after `sync`, unless the file was opened for durable writes.
   * @param mayBlock the calling thread may do the work itself
   */
  write(source: Uint8Array, position: number, mayBlock?: boolean): Promise<void>;
  /** fdatasync: all earlier writes are on disk when it resolves. */
  sync(): Promise<void>;
  truncate(length: number): Promise<void>;
  /** Throws with code `EFOLDERLOST` unless `path`, resolved by the folder's name, is this very file. Synchronous. */
  assertNamed(path: string): void;
  close(): Promise<void>;
}

export interface DiskSpace {
  /** Bytes that this user may use in all, used or free. */
  readonly totalBytes: number;
  readonly freeBytes: number;
  /** Used share of the disk, 0..1, as `df` shows it. */
  readonly usedShare: number;
}

export interface FolderLock {
  release(): Promise<void>;
}
