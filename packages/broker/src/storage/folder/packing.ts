/**
 * Packs sealed segments: writes the live data of one segment, or of several neighbours, into a new file that replaces
 * them. Addresses do not change and no record is written, so references to the log stay valid.
 *
 *   sidecar copied   while ids of removed records may be asked for: the packed segment does not hold them
 *   packed segment   written to a temporary file, synced, named: from then on a start uses it instead of the old files
 *   sidecar built    for the live blocks, when the other ids are no longer asked for
 *   files removed
 *
 * A crash between any two steps leaves a folder that opens with all kept data.
 */
import { type Hasher, isWholeBlock } from '../../codec/mod.ts';
import type { Background, Disk, LogAddress } from '../../platform/ports/mod.ts';
import { type LiveData, StoreDamage, type StoredSegment } from '../../runtime/mod.ts';
import type { SegmentedIndex } from '../index/index-segmented.ts';
import type { SoloLog } from '../log/solo-log.ts';
import { type PackFacts, PackWriter, packPath } from '../segments/pack-format.ts';
import type { IndexQueue } from './segment-indexes.ts';

/** Most bytes of the log, live or not, that are read at once; a larger block is read alone. */
const readBytesMax = 256 * 1024;

export interface PackerParts {
  readonly disk: Disk;
  readonly checksum: Hasher;
  readonly log: SoloLog;
  readonly index: SegmentedIndex;
  readonly indexQueue: IndexQueue;
  readonly background: Background;
}

export class SegmentPacker {
  readonly #parts: PackerParts;

  constructor(parts: PackerParts) {
    this.#parts = parts;
  }

  /** See `Segments.pack`. */
  async pack(
    segments: readonly StoredSegment[],
    live: Iterable<readonly LiveData[]>,
    judgedAfter: number,
    pause: (bytes: number) => Promise<void>,
  ): Promise<void> {
    const { disk, log, index, indexQueue, background } = this.#parts;
    const { base } = segments[0];
    const { end } = segments[segments.length - 1];
    const idsStampUs = Math.max(...segments.map((segment) => index.idsStampUs(segment.base)));
    if (idsStampUs > 0) {
      if (segments.length > 1) throw new Error('segments whose ids are in use are packed one by one');
      await indexQueue.copy(base);
    }
    const pack = await this.#write(live, { idsStampUs, ...log.packedFacts(base, end, judgedAfter) }, pause);
    const hasBlocks = pack.blockBytes > 0;
    let removeReplaced: (() => Promise<void>) | null = null;
    try {
      const replace = await log.openPacked(pack);
      const use = (): void => {
        removeReplaced = replace();
      };
      if (idsStampUs === 0) {
        const bases = segments.map((segment) => segment.base);
        const build = hasBlocks ? () => background.buildSegmentIndex(base, end, null) : null;
        await index.replace(bases, end, build, use);
      } else {
        if (!hasBlocks) await index.drop(base);
        use();
      }
    } catch (error) {
      // While the new pack is not in use, the files that it would have replaced are complete.
      if (removeReplaced === null) await disk.remove(packPath(pack)).catch(() => undefined);
      throw error;
    }
    await (removeReplaced as (() => Promise<void>) | null)?.();
  }

  async #write(
    live: Iterable<readonly LiveData[]>,
    facts: Omit<PackFacts, 'blockBytes' | 'liveBytes'>,
    pause: (bytes: number) => Promise<void>,
  ): Promise<PackFacts> {
    const { disk, checksum } = this.#parts;
    const writer = await PackWriter.begin(disk, checksum);
    try {
      for (const part of live) {
        for (let i = 0; i < part.length; ) i = await this.#copy(writer, part, i, pause);
      }
      return await writer.finish(facts);
    } catch (error) {
      await writer.abandon();
      throw error;
    }
  }

  /** Copies neighbouring live data, from index `from` on. Returns the index of the next data. */
  async #copy(
    writer: PackWriter,
    live: readonly LiveData[],
    from: number,
    pause: (bytes: number) => Promise<void>,
  ): Promise<number> {
    const start = live[from].address;
    let end: LogAddress = start + live[from].length;
    let to = from + 1;
    const limit = Math.min(start + readBytesMax, this.#parts.log.segmentEnd(start) ?? start);
    for (; to < live.length && live[to].address + live[to].length <= limit; to++) {
      end = live[to].address + live[to].length;
    }
    const bytes = new Uint8Array(end - start);
    const view = new DataView(bytes.buffer);
    await this.#parts.log.readInto(start, bytes);
    let copied = 0;
    for (const data of live.slice(from, to)) {
      const at = data.address - start;
      this.#requireWhole(data, bytes, view, at);
      await writer.add(data.address, bytes.subarray(at, at + data.length), data.kind === 'block' ? 'blocks' : 'value');
      copied += data.length;
    }
    await pause(copied);
    return to;
  }

  #requireWhole(data: LiveData, bytes: Uint8Array, view: DataView, at: number): void {
    const { checksum } = this.#parts;
    if (data.kind === 'block') {
      const { pid, firstOffset, stampUs, address, length } = data;
      if (isWholeBlock(bytes, view, at, length, pid, firstOffset, stampUs, checksum)) return;
      throw new StoreDamage(`the block of pid ${pid} at offset ${firstOffset} (log address ${address}) is damaged`);
    }
    checksum.checksum(bytes, at, at + data.length);
    if (checksum.low !== data.checksum) throw new StoreDamage(`the value at log address ${data.address} is damaged`);
  }
}
