/**
 * Watches the free space of the disk. The disk counts as full from one used share on, and as free again below a lower
 * one, so that a broker at the edge does not flap. While it is full pushes are refused, and the remaining room serves
 * acks.
 *
 * A small disk can fill up between two looks, so the growth of the log since the last look counts too. Another program
 * can take the last byte at any time: for that there is a reserve (storage/reserve.ts), which is filled here. Bytes
 * that the reserve lacks count as used, and once a write has taken from the reserve, the disk is full until the reserve
 * is whole again.
 */
import type { DiskSpace, Scheduler } from '../../platform/ports/mod.ts';
import type { ReservedDisk } from '../reserve.ts';

const lookMs = 500;
/** An idle shard skips this many checks in a row. */
const idleSkipsMax = 9;
/** While the disk has room and the reserve was whole, this many checks in a row do not list its files. */
const listSkipsMax = 9;
/** Largest share of a small disk that the reserve takes. */
const reserveShareMax = 1 / 16;
/**
 * Approximate number of files in the reserve. They are given up one by one, so that a small write gives up little more
 * than it needs. No file is smaller than a block of the disk.
 */
const reserveFiles = 1024;
const reserveFileBytes = { min: 4096, max: 1024 * 1024 } as const;

export interface WatermarkParts {
  readonly disk: ReservedDisk;
  readonly scheduler: Scheduler;
  readonly fullShare: number;
  readonly freeShare: number;
  /** Wanted size of the reserve in bytes; 0 while the folder must not be written to. */
  readonly reserveBytes: () => number;
  readonly isIdle?: (() => boolean) | undefined;
  readonly log: (level: 'warn' | 'info', text: string) => void;
}

export class DiskWatermark {
  readonly #parts: WatermarkParts;
  #full = false;
  /** Used share at the last look, including the bytes that the reserve lacks. */
  #usedShare = 0;
  #missingBytes = 0;
  /** The size of the reserve when it was last listed, and the checks since. */
  #listed = { bytes: 0, skips: 0 };
  /** Bytes by which the log may grow after the last look until the disk is full. */
  #roomBytes = Number.POSITIVE_INFINITY;
  /** Tail of the log at the last look, and its latest tail; null until the log is known. */
  #tailAtLook: number | null = null;
  #logTail: number | null = null;
  #isStopped = false;
  #cancelLook: () => void = () => undefined;
  #working: Promise<void> = Promise.resolve();
  /** Error of the last look, so that a disk that stays unreadable is reported once; empty when the look succeeded. */
  #failure = '';

  constructor(parts: WatermarkParts) {
    this.#parts = parts;
    parts.disk.onTaken = () => {
      this.#setFull('the disk is full: the reserve is in use, and pushes are refused until it is restored');
    };
  }

  /** Used share of the disk at the last look, from 0 to 1, including the bytes that the reserve lacks. */
  get usedShare(): number {
    return Math.min(1, this.#usedShare);
  }

  /** @param logTail address behind the last entry of the log. */
  isFull(logTail: number): boolean {
    this.#logTail = logTail;
    this.#tailAtLook ??= logTail;
    return this.#full || logTail - this.#tailAtLook >= this.#roomBytes;
  }

  /**
   * Bytes of live data that may be copied on a full disk: the reserve beyond its half, or all free space when that is
   * more than twice the reserve. Less free space does not count: another program may take the room of a removed
   * segment, and the copy would then use up the reserve. Never less than 0, so that segments without live data go in any
   * case.
   */
  async roomToCopy(): Promise<number> {
    const { disk } = this.#parts;
    const space = await disk.space();
    const wantedBytes = this.#wantedBytes(space);
    if (space.freeBytes > 2 * wantedBytes) return space.freeBytes;
    return Math.max(0, (await disk.reservedBytes()) - wantedBytes / 2);
  }

  /** Looks at the disk now, and then twice a second until `stop`. */
  async start(): Promise<void> {
    this.#isStopped = false;
    this.#logTail = null;
    this.#listed = { bytes: 0, skips: 0 };
    await this.#look();
    this.#later();
  }

  /** Resolves when nothing writes to the reserve any more. */
  async stop(): Promise<void> {
    this.#isStopped = true;
    this.#cancelLook();
    await this.#working;
  }

  #later(skips = 0): void {
    if (this.#isStopped) return;
    const check = (): void => {
      if (skips < idleSkipsMax && !this.#full && this.#parts.isIdle?.() === true) {
        this.#later(skips + 1);
        return;
      }
      this.#working = this.#look()
        .then(() => this.#fillReserve())
        .then(() => this.#later());
    };
    this.#cancelLook = this.#parts.scheduler.after(lookMs, check, 'coarse');
  }

  async #look(): Promise<void> {
    const { disk, fullShare, freeShare, log } = this.#parts;
    // Bytes written during the request may be missing in the answer of the disk: they count again.
    const logTail = this.#logTail;
    try {
      const space = await disk.space();
      const { totalBytes, usedShare } = space;
      const wantedBytes = this.#wantedBytes(space);
      const reservedBytes = wantedBytes === 0 ? 0 : await this.#reservedBytes(space, wantedBytes);
      // The segments or the snapshots have become much smaller.
      if (!this.#full && reservedBytes > 2 * wantedBytes + reserveFileBytes.max) {
        await disk.shrink(wantedBytes);
        this.#listed.bytes = 0;
      }
      this.#missingBytes = Math.max(0, wantedBytes - reservedBytes);
      this.#usedShare = usedShare + this.#missingBytes / Math.max(totalBytes, 1);
      this.#roomBytes = (fullShare - this.#usedShare) * totalBytes;
      this.#tailAtLook = logTail;
    } catch (error) {
      const { message } = error as Error;
      if (message !== this.#failure) log('warn', `the free space of the disk cannot be read: ${message}`);
      this.#failure = message;
      return;
    }
    if (this.#failure !== '') log('info', 'the free space of the disk can be read again');
    this.#failure = '';
    if (this.#usedShare >= fullShare) {
      this.#setFull(`${this.#percent()}: pushes are refused until it is below ${freeShare * 100} %`);
    } else if (this.#missingBytes === 0) this.#setFree();
  }

  async #reservedBytes({ usedShare }: DiskSpace, wantedBytes: number): Promise<number> {
    const { bytes, skips } = this.#listed;
    const maySkip = !this.#full && usedShare < this.#parts.freeShare && bytes >= wantedBytes && skips < listSkipsMax;
    this.#listed = maySkip ? { bytes, skips: skips + 1 } : { bytes: await this.#parts.disk.reservedBytes(), skips: 0 };
    return this.#listed.bytes;
  }

  #wantedBytes({ totalBytes }: DiskSpace): number {
    return Math.min(this.#parts.reserveBytes(), totalBytes * reserveShareMax);
  }

  async #fillReserve(): Promise<void> {
    const { disk, fullShare, freeShare, reserveBytes } = this.#parts;
    if (this.#missingBytes === 0 || this.#usedShare >= (this.#full ? freeShare : fullShare)) return;
    const { min, max } = reserveFileBytes;
    const fileBytes = Math.ceil(Math.min(Math.max(reserveBytes() / reserveFiles, min), max));
    try {
      const files = Math.ceil(this.#missingBytes / fileBytes);
      const isWanted = (): boolean => !this.#isStopped && reserveBytes() > 0;
      const added = await disk.reserve(fileBytes, files, isWanted);
      this.#missingBytes -= added * fileBytes;
      if (added < files) return;
      this.#setFree();
    } catch (error) {
      // There may be less room than the disk reports, for this user or by now.
      if (reserveBytes() === 0) return;
      this.#setFull(`the reserve cannot be filled, and pushes are refused until it can: ${(error as Error).message}`);
    }
  }

  #percent(): string {
    return `the disk is ${Math.round(this.#usedShare * 1000) / 10} % full`;
  }

  #setFull(text: string): void {
    if (this.#full) return;
    this.#full = true;
    this.#parts.log('warn', text);
  }

  #setFree(): void {
    if (!this.#full || this.#usedShare >= this.#parts.freeShare) return;
    this.#full = false;
    this.#parts.log('info', `${this.#percent()}: pushes are accepted again`);
  }
}
