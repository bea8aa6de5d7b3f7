/**
 * Writes the last segment of the log, and creates new ones.
 *
 *   zeros are written to spare.tmp, in steps                   `prepare`, while the segment before fills up
 *   header and first entries are written to spare.tmp          `begin`, `write`
 *   spare.tmp becomes <base>.seg, the folder is synced         `publish`
 *
 * Every write is durable when it resolves. The caller publishes one segment before it begins the next, so a file with a
 * segment's name always has its header on disk, and everything before its base is on disk too. Because the zeros are on
 * disk already, a write changes data and no metadata (measured on ext4: 0.11 to 0.15 ms, against 0.18 to 0.20 ms for a
 * file that grows). Large writes go without zeros, which would double the bytes written. When writes become small again
 * before the segment is full, a write that makes the file grow adds zeros behind it.
 *
 * A segment that takes entries until it holds segmentBytes has used up its zeros, and needs no work when it is sealed.
 * When zeros are left, because the option was made smaller, the file is cut before the next segment gets its name:
 * zeros that reach into the range of the next segment would hide that it is missing, and would waste disk space.
 *
 * Calls must not overlap, except for `prepare`, which works in the background.
 */
import type { Disk, DiskFile, LogAddress } from '../../platform/ports/mod.ts';
import type { LogOptions } from './log-options.ts';
import { positionInSegment, segmentFolder, segmentPath, spareSegmentPath } from './segment-format.ts';

type WriterOptions = Pick<LogOptions, 'segmentBytes' | 'zeroStepBytes' | 'largeWriteBytes' | 'gatherMs'>;

/** A file for a segment, and its length. */
interface Spare {
  readonly file: DiskFile;
  readonly bytes: number;
}

/** Number of writes over which their mean size is taken. */
const meanOverWrites = 16;

export class SegmentWriter {
  readonly #disk: Disk;
  readonly #options: WriterOptions;
  #file: DiskFile | null = null;
  #base: LogAddress | null = null;
  /** Length of the file. Writes below it change no metadata. */
  #fileBytes = 0;
  #meanWriteBytes = 0;
  /** True while the segment is still in spare.tmp. */
  #unnamed = false;
  /** The next file, or the error of its making. */
  #spare: Promise<Spare | Error> | null = null;
  #stopping = false;
  #isPrepared = false;

  constructor(disk: Disk, options: WriterOptions) {
    this.#disk = disk;
    this.#options = options;
  }

  /** Continues a segment that exists. */
  async resume(base: LogAddress): Promise<void> {
    this.#file = await this.#disk.open(segmentPath(base), 'write', 'durable');
    this.#fileBytes = await this.#file.size();
    this.#base = base;
  }

  /** Starts making the next file, unless that was done. An error is reported by `begin`. */
  prepare(): void {
    this.#spare ??= this.#makeSpare()
      .catch((error: Error) => error)
      .finally(() => {
        this.#isPrepared = true;
      });
  }

  /** True when `begin` would not have to wait for `prepare`. */
  get isPrepared(): boolean {
    return this.#isPrepared;
  }

  /** Base of the segment that is being written; null before the first one. */
  get base(): LogAddress | null {
    return this.#base;
  }

  /**
   * Begins a new segment, and writes its header. The segment before must be published.
   * @param isSudden the file may not be prepared, and writes must not wait for its zeros
   */
  async begin(base: LogAddress, header: Uint8Array, isSudden = false): Promise<void> {
    await this.#cutZeros(base);
    await this.#closeFile();
    // The preparation may have failed for a reason that has passed, such as a full disk: try again.
    let spare = this.#spare === null ? null : await this.#spare;
    if (spare === null || spare instanceof Error) spare = await this.#makeSpare(!isSudden, this.#base === null);
    this.#spare = null;
    this.#isPrepared = false;
    this.#file = spare.file;
    this.#fileBytes = spare.bytes;
    this.#base = base;
    this.#unnamed = true;
    await this.#file.write(header, 0);
    this.#fileBytes = Math.max(this.#fileBytes, header.length);
  }

  /** Writes bytes at an address of the segment; they are on disk when it resolves. */
  async write(bytes: Uint8Array, address: LogAddress, mayBlock = false): Promise<void> {
    const file = this.#open();
    const at = positionInSegment(this.#base ?? 0, address);
    this.#meanWriteBytes += (bytes.length - this.#meanWriteBytes) / meanOverWrites;
    const written = this.#withZeros(bytes, at + bytes.length);
    // The loop learns of a stall only when the entry is durable. In a new segment, it would run turns before that.
    await file.write(written, at, mayBlock && !this.#unnamed);
    this.#fileBytes = Math.max(this.#fileBytes, at + written.length);
  }

  /** Gives a new segment its name, after its first write. Its entries count only from then on. */
  async publish(): Promise<void> {
    if (!this.#unnamed) return;
    await this.#disk.rename(spareSegmentPath, segmentPath(this.#base ?? 0));
    await this.#disk.syncFolder(segmentFolder);
    this.#unnamed = false;
  }

  /** Throws FolderLost when the folder was moved or replaced: nobody would find the written entries. */
  assertNamed(): void {
    if (!this.#unnamed) this.#file?.assertNamed(segmentPath(this.#base ?? 0));
  }

  /** Closes the files; an unused spare is removed. */
  async close(): Promise<void> {
    this.#stopping = true;
    const spare = this.#spare === null ? null : await this.#spare;
    this.#spare = null;
    await this.#closeFile();
    if (spare === null || spare instanceof Error) return;
    await spare.file.close();
    await this.#disk.remove(spareSegmentPath);
  }

  /** Zeros would double the bytes of large writes. Gathered writes are rare, and no request waits for them. */
  get #needsZeros(): boolean {
    return this.#options.gatherMs === 0 && this.#meanWriteBytes < this.#options.largeWriteBytes;
  }

  /**
   * Adds zeros behind bytes that end at `end` of the file, when small writes would otherwise make the file grow each
   * time.
   */
  #withZeros(bytes: Uint8Array, end: number): Uint8Array {
    const { segmentBytes, largeWriteBytes } = this.#options;
    const zeros = Math.min(largeWriteBytes, segmentBytes - end);
    if (end <= this.#fileBytes || zeros <= 0 || !this.#needsZeros) return bytes;
    const longer = new Uint8Array(bytes.length + zeros);
    longer.set(bytes);
    return longer;
  }

  #open(): DiskFile {
    if (this.#file === null) throw new Error('no segment is being written');
    return this.#file;
  }

  /** Cuts the file of the current segment, which ends at address `end`. */
  async #cutZeros(end: LogAddress): Promise<void> {
    if (this.#file === null || this.#base === null) return;
    const bytes = positionInSegment(this.#base, end);
    if (this.#fileBytes <= bytes) return;
    await this.#file.truncate(bytes);
    await this.#file.sync();
    this.#fileBytes = bytes;
  }

  async #closeFile(): Promise<void> {
    const file = this.#file;
    this.#file = null;
    if (file !== null) await file.close();
  }

  async #makeSpare(hasZeros = true, isFirst = false): Promise<Spare> {
    const { segmentBytes, zeroStepBytes } = this.#options;
    // A new log has no reserve of disk space yet, so it gets room until that is filled.
    const roomBytes = isFirst ? segmentBytes / 4 : 0;
    const file = await this.#disk.open(spareSegmentPath, 'create', 'durable');
    try {
      const zeros = new Uint8Array(Math.min(zeroStepBytes, segmentBytes));
      let bytes = 0;
      while (hasZeros && bytes < segmentBytes && !this.#stopping && (this.#needsZeros || bytes < roomBytes)) {
        const step = zeros.subarray(0, Math.min(zeros.length, segmentBytes - bytes));
        // Zeros must not use up the last free room, or the reserve.
        if ((await this.#disk.space()).freeBytes < 2 * step.length) break;
        await file.write(step, bytes);
        bytes += step.length;
      }
      return { file, bytes };
    } catch (error) {
      await file.close();
      throw error;
    }
  }
}
