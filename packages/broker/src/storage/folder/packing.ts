/**
 * Replaces neighbouring segments and packs by one pack with their live data. No record is written.
 *
 *   sidecar copied   while its IDs may be asked for: it can no longer be rebuilt in full
 *   pack written     to a temporary file, synced and read back, by the worker
 *   pack named       from then on a start uses it instead of the old files
 *   index switched   lookups give addresses in the new pack; those given before can still be read
 *   files removed    when the reads that may hold such addresses have ended
 *
 * A crash between any two steps leaves a directory that opens with all live data.
 */
import type { Hasher } from '../../codec/mod.ts';
import type { BrokerState } from '../../core/mod.ts';
import type { Background, Compression, Disk } from '../../platform/ports/mod.ts';
import { type PackPlan, type PackWatcher, StoreDamage } from '../../runtime/mod.ts';
import type { SegmentedIndex } from '../index/index-segmented.ts';
import type { SoloLog } from '../log/solo-log.ts';
import { chunkBytes } from '../packs/frames.ts';
import { SortedPack } from '../packs/sorted-pack.ts';
import { type PackFacts, packPath, packTemporaryPath, readPackFacts } from '../segments/pack-format.ts';
import { segmentFolder } from '../segments/segment-format.ts';
import { segmentsAmong } from '../segments/segment-list.ts';
import type { IndexQueue } from './segment-indexes.ts';

export interface PackerParts {
  readonly disk: Disk;
  readonly checksum: Hasher;
  readonly compression: Compression;
  readonly log: SoloLog;
  readonly state: BrokerState;
  readonly index: SegmentedIndex;
  readonly indexQueue: IndexQueue;
  readonly background: Background;
}

export class SegmentPacker {
  readonly #parts: PackerParts;
  /** Path of a pack that is not in use, but that the next start might prefer to its inputs. */
  #stray: string | null = null;

  constructor(parts: PackerParts) {
    this.#parts = parts;
  }

  /** Makes the index find the blocks of the packs that the log was opened with. */
  openPacks(): void {
    const { log, index } = this.#parts;
    for (const { pack } of log.segments()) {
      const sorted = pack && this.#mount(pack);
      if (sorted !== null) index.addPack(sorted);
    }
  }

  /** See `Segments.pack`. */
  async pack({ inputs, values, judgedAfter }: PackPlan, watcher: PackWatcher): Promise<void> {
    const { disk, checksum, log, index, indexQueue, background } = this.#parts;
    await this.#removeStray();
    const { base } = inputs[0];
    const { end } = inputs[inputs.length - 1];
    const idsStampUs = Math.max(...inputs.map((input) => index.idsStampUs(input.base)));
    if (idsStampUs > 0) {
      if (inputs.length > 1) throw new Error('segments whose IDs are in use are packed one by one');
      await indexQueue.copy(base);
    }
    const facts = { idsStampUs, ...log.packedFacts(base, end, judgedAfter) };
    const packs = new Map(log.segments().map((segment) => [segment.base, segment.pack]));
    const job = { facts, values, inputs: inputs.map((input) => ({ ...input, pack: packs.get(input.base) ?? null })) };
    await background.writePack(job, watcher.isStopped).catch((error: Error & { code?: unknown }) => {
      throw error.code === 'ELOGDAMAGE' ? new StoreDamage(error.message) : error;
    });
    let pack: PackFacts;
    let replace: () => Promise<void>;
    try {
      this.#stray = packPath(facts);
      await disk.rename(packTemporaryPath, packPath(facts));
      await disk.syncFolder(segmentFolder);
      const file = await disk.open(packPath(facts), 'read');
      pack = await readPackFacts(file, facts, checksum).finally(() => file.close());
      replace = await log.openPacked(pack);
      this.#stray = null;
    } catch (error) {
      await this.#removeStray().catch(() => undefined);
      throw error;
    }
    try {
      await index.usePack(base, end, this.#mount(pack));
    } finally {
      // The index has switched, even if it could not remove a sidecar.
      await watcher.readsEnded();
      await replace();
    }
  }

  /** See `Segments.removeRemains`. */
  async removeRemains(): Promise<void> {
    const { disk } = this.#parts;
    await this.#removeStray();
    const names = await disk.list(segmentFolder);
    const remains = names.map((name) => `${segmentFolder}/${name}`).filter((path) => /(\.cut|\/pack\.tmp)$/.test(path));
    for (const path of [...remains, ...segmentsAmong(names).leftovers]) await disk.remove(path);
    await disk.syncFolder(segmentFolder);
  }

  async #removeStray(): Promise<void> {
    const { disk } = this.#parts;
    if (this.#stray === null) return;
    await disk.remove(this.#stray).catch((error: { code?: unknown }) => {
      if (error.code !== 'ENOENT') throw error;
    });
    await disk.syncFolder(segmentFolder);
    this.#stray = null;
  }

  #mount(pack: PackFacts): SortedPack | null {
    const { checksum, compression, log, index, state } = this.#parts;
    if (pack.sorted === null) return null;
    const path = packPath(pack);
    const address = log.mount(path, pack.sorted.chunks * chunkBytes, {
      pageBytes: chunkBytes,
      read: (target, position) => sorted.read(target, position),
    });
    const sorted: SortedPack = new SortedPack(pack, pack.sorted, address, {
      checksum,
      compression,
      cache: index.packTables,
      read: (target, position) => log.readMounted(address, target, position),
      queueOf: (pid) => state.partitions.queueNumber[state.slotOf(pid)] ?? -1,
    });
    return sorted;
  }
}
