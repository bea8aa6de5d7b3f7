/**
 * Replaces neighbouring segments and packs by packs with their live data. No record is written.
 *
 *   sidecars copied  while their IDs may be asked for: they can no longer be rebuilt in full
 *   pack written     to a temporary file, synced and read back, by the worker
 *   pack named       from then on a start uses it instead of the old files
 *   index switched   lookups give addresses in the new pack; those given before can still be read
 *   files removed    when the reads that may hold such addresses have ended
 *
 * A crash between any two steps leaves a directory that opens with all live data. Several new packs may have other
 * boundaries than the old files. They are named from last to first, and files are removed from first to last, so that
 * whichever file a start picks, old or new, all that follow it exist.
 */
import type { Hasher } from '../../codec/mod.ts';
import { type BrokerState, hasNewestFormat } from '../../core/mod.ts';
import type { Background, Disk, LogAddress, PackJob } from '../../platform/ports/mod.ts';
import { type PackPlan, type PackWatcher, StoreDamage } from '../../runtime/mod.ts';
import type { SegmentedIndex } from '../index/index-segmented.ts';
import type { SoloLog } from '../log/solo-log.ts';
import { chunkBytes } from '../packs/frames.ts';
import { indexPosition } from '../packs/run-index.ts';
import { type IndexedPack, SortedPack, type SortedPackHost } from '../packs/sorted-pack.ts';
import {
  type GivenPackFacts,
  type PackFacts,
  packPath,
  packTemporaryPath,
  readPackFacts,
} from '../segments/pack-format.ts';
import { segmentFolder } from '../segments/segment-format.ts';
import { segmentsAmong } from '../segments/segment-list.ts';
import { type Head, readHead } from '../tier/head.ts';
import type { ObjectCache } from '../tier/object-cache.ts';
import { ObjectFinder } from '../tier/object-finder.ts';
import { TieredPack } from '../tier/tiered-pack.ts';
import type { IndexQueue } from './segment-indexes.ts';

export interface PackerParts {
  readonly disk: Disk;
  readonly checksum: Hasher;
  readonly log: SoloLog;
  readonly state: BrokerState;
  readonly index: SegmentedIndex;
  readonly indexQueue: IndexQueue;
  readonly background: Background;
  /** Null = the broker has no bucket. */
  readonly cache: ObjectCache | null;
}

export interface NewPack {
  readonly facts: GivenPackFacts;
  /** Writes the temporary pack. */
  write(): Promise<void>;
}

class NoBucket extends Error {
  readonly code = 'ENOBUCKET';
  override readonly name = 'NoBucket';

  constructor(location: string) {
    super(
      `older messages of ${location} are in a bucket: pass its --tier-url, or bring them back with \`lanemq recall\``,
    );
  }
}

export class SegmentPacker {
  /** By base. */
  readonly heads = new Map<LogAddress, Head>();
  readonly objects = new ObjectFinder();
  readonly #parts: PackerParts;
  /** Paths of packs that are not in use, but that the next start might prefer to their inputs, in order of address. */
  #strays: string[] = [];

  constructor(parts: PackerParts) {
    this.#parts = parts;
  }

  /** Makes the index find the blocks of the packs that the log was opened with. */
  async openPacks(): Promise<void> {
    const { disk, log, index, cache } = this.#parts;
    for (const { pack } of log.segments()) {
      if (pack?.runIndex !== undefined && cache === null) throw new NoBucket(disk.location);
      const mounted = pack && this.#mount(pack, pack.runIndex ? await readHead(disk, pack, this.#parts) : null);
      if (mounted !== null) index.addPack(mounted);
    }
  }

  /** See `Segments.pack`. */
  async pack(plan: PackPlan, watcher: PackWatcher): Promise<void> {
    const { inputs, judgedAfter } = plan;
    const facts = this.factsOf(inputs[0].base, inputs[inputs.length - 1].end, judgedAfter);
    const head = inputs.map(({ base }) => this.heads.get(base)).find((found) => found !== undefined);
    if (head !== undefined && inputs.length > 1) throw new Error('a head is not merged');
    const kept = head === undefined ? {} : { runIndex: await this.#runIndexOf(head.pack) };
    await this.replace([{ facts, write: () => this.write({ ...plan, ...kept, facts }, watcher) }], watcher);
  }

  factsOf(base: LogAddress, end: LogAddress, judgedAfter: number): GivenPackFacts {
    const { log, index } = this.#parts;
    return { idsStampUs: index.idsStampUs(base, end), ...log.packedFacts(base, end, judgedAfter) };
  }

  /** Has the worker write the temporary pack. */
  async write(
    job: Omit<PackJob, 'inputs' | 'usesZstd'> & Pick<PackPlan, 'inputs'>,
    { isStopped }: PackWatcher,
  ): Promise<void> {
    const { log, background, state } = this.#parts;
    const packs = new Map(log.segments().map((segment) => [segment.base, segment.pack]));
    const inputs = job.inputs.map((input) => ({ ...input, pack: packs.get(input.base) ?? null }));
    await background
      .writePack({ ...job, inputs, usesZstd: hasNewestFormat(state) }, isStopped)
      .catch((error: Error & { code?: unknown }) => {
        throw error.code === 'ELOGDAMAGE' ? new StoreDamage(error.message) : error;
      });
  }

  /** Puts consecutive packs in the place of the files in their range. */
  async replace(outputs: readonly NewPack[], watcher: PackWatcher): Promise<void> {
    const { disk, checksum, log, index, indexQueue, cache } = this.#parts;
    await this.#removeStrays();
    const { base } = outputs[0].facts;
    const { end } = outputs[outputs.length - 1].facts;
    const old = log.segments().filter((segment) => segment.base >= base && segment.base < end);
    for (const segment of old) if (index.idsStampUs(segment.base) > 0) await indexQueue.copy(segment.base);
    const packs: [PackFacts, Head | null][] = [];
    let replace: () => Promise<void>;
    try {
      for (const { facts, write } of outputs.toReversed()) {
        await write();
        this.#strays.unshift(packPath(facts));
        await disk.rename(packTemporaryPath, packPath(facts));
        await disk.syncFolder(segmentFolder);
        const file = await disk.open(packPath(facts), 'read');
        const pack = await readPackFacts(file, facts, checksum).finally(() => file.close());
        packs.unshift([pack, await readHead(disk, pack, this.#parts)]);
      }
      replace = await log.openPacked(...packs.map(([pack]) => pack));
      this.#strays = [];
    } catch (error) {
      await this.#removeStrays().catch(() => undefined);
      throw error;
    }
    const oldKeys = old.flatMap((segment) => this.heads.get(segment.base)?.key ?? []);
    for (const segment of old) this.heads.delete(segment.base);
    this.objects.remove(base, end);
    try {
      await index.usePack(base, end, ...packs.map(([pack, head]) => this.#mount(pack, head)));
    } finally {
      // The index has switched, even if it could not remove a sidecar.
      await watcher.readsEnded();
      await replace();
      for (const key of oldKeys) await cache?.forget(key);
    }
  }

  /** See `Segments.removeRemains`. */
  async removeRemains(): Promise<void> {
    const { disk } = this.#parts;
    await this.#removeStrays();
    const names = await disk.list(segmentFolder);
    const remains = names.map((name) => `${segmentFolder}/${name}`).filter((path) => /(\.cut|\/pack\.tmp)$/.test(path));
    // Where boundaries differ, a start might prefer a file that could not be removed to one that is in use.
    const used = new Set(this.#parts.log.segments().flatMap(({ pack }) => (pack === null ? [] : packPath(pack))));
    const { leftovers } = segmentsAmong(names);
    if (leftovers.some((path) => used.has(path))) throw new Error('a replaced segment could not be removed: restart');
    for (const path of [...remains, ...leftovers]) await disk.remove(path);
    await disk.syncFolder(segmentFolder);
  }

  async #removeStrays(): Promise<void> {
    const { disk } = this.#parts;
    for (; this.#strays.length > 0; this.#strays.shift()) {
      await disk.remove(this.#strays[0]).catch((error: { code?: unknown }) => {
        if (error.code !== 'ENOENT') throw error;
      });
      await disk.syncFolder(segmentFolder);
    }
  }

  async #runIndexOf(pack: PackFacts): Promise<Uint8Array> {
    const bytes = new Uint8Array(pack.runIndex?.bytes ?? 0);
    const file = await this.#parts.disk.open(packPath(pack), 'read');
    await file.read(bytes, pack.runIndex?.at ?? 0).finally(() => file.close());
    return bytes;
  }

  #mount(pack: PackFacts, head: Head | null): IndexedPack | null {
    const { checksum, log, index, state, cache } = this.#parts;
    const facts = head?.blocks ?? pack.sorted;
    if (facts === null) return null;
    const address = log.mount(packPath(pack), facts.chunks * chunkBytes, {
      pageBytes: chunkBytes,
      read: (target, position) => blocks.read(target, position),
    });
    const reading = (read: SortedPackHost['read']): SortedPackHost => ({
      checksum,
      cache: index.packTables,
      read,
      queueOf: (pid) => state.partitions.queueNumber[state.slotOf(pid)] ?? -1,
    });
    const local = reading((target, position) => log.readMounted(address, target, (head?.runsAt ?? 0) + position));
    const object = head && { key: head.key, bytes: indexPosition(facts) };
    const remote = object && cache && reading((target, position) => cache.read(object, target, position));
    const blocks: SortedPack = new SortedPack(pack, facts, address, remote ?? local);
    if (head === null) return blocks;
    this.heads.set(pack.base, head);
    const runs = new SortedPack(pack, head.runs, 0, local);
    this.objects.add({ runs, bytes: indexPosition(facts) });
    return new TieredPack(runs, blocks);
  }
}
