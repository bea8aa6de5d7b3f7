/**
 * The data folder of a running broker: locked, opened, and opened again after a failure. The second time only the same
 * folder is accepted, with everything that was answered. Another one found under its name (an empty mount point, a
 * copy, another log) is neither written to nor initialised: `open` rejects until the right folder is back.
 */
import { createHasher } from '../../codec/mod.ts';
import type { Disk, FolderLock } from '../../platform/ports/mod.ts';
import type { ReservedDisk } from '../reserve.ts';
import { assertHolds, type LogMark } from '../segments/log-mark.ts';
import { logOptions } from '../segments/log-options.ts';
import { DiskWatermark } from './disk-watermark.ts';
import { type DataFolderParts, type Genesis, type OpenedFolder, openDataFolder } from './open-folder.ts';

export interface KeptFolderParts extends DataFolderParts {
  /** See `NodeFacts.isIdle`. */
  readonly isIdle?: () => boolean;
  readonly disk: ReservedDisk;
  /** Used share of the disk from which it counts as full, and below which it counts as free again. */
  readonly diskFullShare: number;
  readonly diskFreeShare: number;
}

export class KeptFolder {
  readonly #parts: KeptFolderParts;
  readonly #watermark: DiskWatermark;
  /** Null while the folder is not open. */
  #store: OpenedFolder | null = null;
  /** What the folder must hold when it is opened again; null = it was never open. */
  #mark: LogMark | null = null;
  /** Address behind the last entry of the log. */
  #tail = 0;
  #lock: FolderLock | null = null;

  constructor(parts: KeptFolderParts) {
    this.#parts = parts;
    const { disk, scheduler, log } = parts;
    this.#watermark = new DiskWatermark({
      disk,
      scheduler,
      fullShare: parts.diskFullShare,
      freeShare: parts.diskFreeShare,
      reserveBytes: () => this.#store?.reserveBytes() ?? 0,
      isIdle: parts.isIdle,
      log,
    });
  }

  /** True while pushes are to be refused: the remaining room is for operations that free some. */
  isDiskFull(): boolean {
    this.#tail = this.#store?.log.tail ?? this.#tail;
    return this.#watermark.isFull(this.#tail);
  }

  /** Used part of the disk at the last look, from 0 to 1. */
  diskUsedShare(): number {
    return this.#watermark.usedShare;
  }

  /** Bytes of live data that may be copied now, in order to reclaim the segments around it. */
  async roomToCopy(): Promise<number> {
    return this.isDiskFull() ? this.#watermark.roomToCopy() : Number.POSITIVE_INFINITY;
  }

  /**
   * Opens the folder. An earlier store must be closed or abandoned. Rejects as `Disk.lock` and `openDataFolder` do.
   *
   * @param prepare called when the folder is locked, before it is opened; resolves with the first entry of a new one
   */
  async open(prepare?: () => Promise<Genesis | null>): Promise<OpenedFolder> {
    const parts = this.#parts;
    const mark = this.#store?.mark() ?? this.#mark;
    this.#mark = mark;
    // The memory of the earlier store is free before the next one is built.
    this.#store = null;
    const inspect = async (found: Disk): Promise<void> => {
      if (mark !== null) await assertHolds(found, await createHasher(0, 0), mark, logOptions(parts.logOptions));
    };
    if (!(await parts.disk.renewLock(inspect))) {
      await this.#release();
      this.#lock = await parts.disk.lock(inspect);
    }
    const genesis = (await prepare?.()) ?? null;
    const store = await openDataFolder(genesis === null ? parts : { ...parts, genesis });
    this.#store = store;
    if (this.#mark === null) await this.#watermark.start();
    return store;
  }

  /** Precedes a replacement of the folder's content: `open` then accepts whatever it finds. The store must be closed or abandoned. */
  async forget(): Promise<void> {
    await this.#watermark.stop();
    this.#store = null;
    this.#mark = null;
    this.#tail = 0;
  }

  /** Forgets the folder, lets `erase` empty it, and releases it. */
  async discard(erase: () => Promise<void>): Promise<void> {
    await this.forget();
    this.#lock ??= await this.#parts.disk.lock();
    await erase();
    await this.#release();
  }

  /** Releases the folder for other brokers. The store must be closed or abandoned. */
  async close(): Promise<void> {
    await this.#watermark.stop();
    await this.#parts.tier?.objects.close();
    await this.#release();
  }

  /** Releases the lock, and with it a file system that was detached. */
  async #release(): Promise<void> {
    const lock = this.#lock;
    this.#lock = null;
    await lock?.release();
  }
}
