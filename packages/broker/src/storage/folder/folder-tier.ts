/** Moves the blocks of a data directory between its packs and the bucket. runtime/tier decides what and when. */
import type { TierObject, TierRange } from '../../core/mod.ts';
import {
  type Clock,
  type ObjectStore,
  ObjectStoreError,
  type Random,
  type Scheduler,
} from '../../platform/ports/mod.ts';
import {
  type ObjectRun,
  type PackPlan,
  StoreDamage,
  type TierOptions,
  type TierStore,
  type TierWatcher,
} from '../../runtime/mod.ts';
import { areFrames } from '../packs/frames.ts';
import { indexPosition, readObjectFacts } from '../packs/run-index.ts';
import { LogDamage } from '../segments/log-damage.ts';
import { packTemporaryPath, readPackFacts, transferPath } from '../segments/pack-format.ts';
import { segmentFolder } from '../segments/segment-format.ts';
import { snapshotFolder } from '../snapshot-file.ts';
import { Bucket, fileOf } from '../tier/bucket.ts';
import { downloadPack, type Head } from '../tier/head.ts';
import { ObjectCache } from '../tier/object-cache.ts';
import { drawName } from './membership.ts';
import type { PackerParts, SegmentPacker } from './packing.ts';
import type { Say } from './snapshots.ts';

export interface TierParts extends TierOptions {
  readonly objects: ObjectStore;
}

type TierHost = Pick<PackerParts, 'disk' | 'checksum' | 'state' | 'log' | 'index'> & {
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  readonly random: Random;
  readonly say: Say;
  packer(): SegmentPacker;
  reserveBytes(): number;
};

/** The part of the budget that caches objects. A small budget gives more, so that two objects fit. */
const cacheLimits = { share: 1 / 8, smallShare: 1 / 4, smallBytes: 1024 ** 3 } as const;
const markBytes = 16;
/** Most bytes of one request for a run index. */
const getBytes = 4 * 1024 * 1024;

export class FolderTier implements TierStore {
  readonly options: TierOptions;
  readonly bucket: Bucket;
  readonly cache: ObjectCache;
  readonly #host: TierHost;
  readonly #cacheBytes: number;
  /** Of the files that never change, by path. */
  #sizes = new Map<string, number>();

  constructor(options: TierParts, host: TierHost) {
    const { objects } = options;
    const { scheduler, random, state, say: log } = host;
    this.options = options;
    this.#host = host;
    const { share, smallShare, smallBytes } = cacheLimits;
    this.#cacheBytes = Math.max(options.localBytes * share, Math.min(options.localBytes * smallShare, smallBytes));
    this.bucket = new Bucket({ objects, scheduler, checkKey: `check-${drawName(random)}`, log });
    this.cache = new ObjectCache({
      ...host,
      bucket: this.bucket,
      cacheBytes: this.#cacheBytes,
      isLive: (key) => state.tier.isLive(key),
    });
  }

  drawName(): string {
    return drawName(this.#host.random);
  }

  async localBytes(): Promise<number> {
    const { disk } = this.#host;
    const sizes = new Map<string, number>();
    let sum = this.#cacheBytes + this.#host.reserveBytes() + (await this.#sizeOf('series'));
    for (const folder of [segmentFolder, snapshotFolder]) {
      for (const name of await disk.list(folder)) {
        const path = `${folder}/${name}`;
        const bytes = this.#sizes.get(path) ?? (await this.#sizeOf(path));
        if (/\.(pack|idx|copy|snap)$/.test(name)) sizes.set(path, bytes);
        sum += bytes;
      }
    }
    this.#sizes = sizes;
    return sum;
  }

  async #sizeOf(path: string): Promise<number> {
    const file = await this.#host.disk.open(path, 'read').catch((error: { code?: unknown }) => {
      if (error.code !== 'ENOENT') throw error;
    });
    return file === undefined ? 0 : file.size().finally(() => file.close());
  }

  bytesSinceCut(): number {
    const { log, state } = this.#host;
    const cut = state.tier.cuts.at(-1);
    return log.tail - (log.segments().findLast(({ firstSequence }) => firstSequence === cut)?.base ?? state.tier.end);
  }

  isIndexed(base: number): boolean {
    return this.#host.index.isKnownBySidecar(base);
  }

  async upload(plan: PackPlan, key: string, watcher: TierWatcher): Promise<TierObject> {
    const { disk, checksum } = this.#host;
    const packer = this.#host.packer();
    const { inputs, judgedAfter } = plan;
    const facts = packer.factsOf(inputs[0].base, inputs[inputs.length - 1].end, judgedAfter);
    await packer.write({ ...plan, facts, objectKey: key }, watcher);
    await disk.rename(packTemporaryPath, transferPath);
    const file = await disk.open(transferPath, 'read');
    try {
      const { sorted, blockBytes } = await readPackFacts(file, facts, checksum);
      if (sorted === null) throw new Error('an object has no blocks');
      const object = { key, bytes: await file.size(), indexAt: indexPosition(sorted), blockBytes };
      await watcher.until(this.bucket.put(key, file));
      await this.#runIndexOf(object, watcher);
      return object;
    } finally {
      await file.close();
      await disk.remove(transferPath);
    }
  }

  async adopt(plan: PackPlan, ranges: readonly TierRange[], watcher: TierWatcher): Promise<void> {
    const packer = this.#host.packer();
    const indexOf = (address: number): number => {
      let at = 0;
      while (at < plan.values.length && plan.values[at] < address) at += 3;
      return at;
    };
    const outputs = ranges.map(({ base, end, firstSequence, object }) => {
      const facts = { ...packer.factsOf(base, end, plan.judgedAfter), firstSequence };
      const values = plan.values.slice(indexOf(base), indexOf(end));
      const inputs = values.length === 0 ? [] : plan.inputs.filter((input) => input.base < end && input.end > base);
      const write = async (): Promise<void> => {
        const head = object === null ? {} : { runIndex: await this.#runIndexOf(object, watcher) };
        await packer.write({ facts, inputs, values, ...head }, watcher);
      };
      return { facts, write };
    });
    await packer.replace(outputs, watcher);
  }

  async download(base: number, watcher: TierWatcher): Promise<boolean> {
    const { disk } = this.#host;
    const packer = this.#host.packer();
    const head = packer.heads.get(base) as Head;
    const facts = packer.factsOf(base, head.pack.end, 0);
    const get: ObjectStore['get'] = (...request) => watcher.until(this.bucket.get(...request));
    try {
      await downloadPack(disk, { get }, head, facts, this.#host, transferPath);
      if (packer.heads.get(base) !== head) return false;
      await packer.replace([{ facts, write: () => disk.rename(transferPath, packTemporaryPath) }], watcher);
      return true;
    } catch (error) {
      throw error instanceof LogDamage ? new StoreDamage(error.message) : error;
    } finally {
      await disk.remove(transferPath).catch(() => undefined);
    }
  }

  /** The read that follows reports a damaged head. */
  findRun(pid: number, offset: number): Promise<ObjectRun | null> {
    return this.#host
      .packer()
      .objects.find(pid, offset)
      .catch(() => null);
  }

  /** Half of the cache is left to partitions that are slower, and to other groups. */
  readonly endOfWindow = (base: number): number => this.#host.packer().objects.endOfWindow(base, this.#cacheBytes / 2);

  async readMark(key: string): Promise<string | null> {
    const bytes = new Uint8Array(markBytes);
    try {
      await this.bucket.get(key, bytes, 0);
      return String.fromCharCode(...bytes);
    } catch (error) {
      if (!(error instanceof ObjectStoreError)) throw error;
      const hidesAbsence = error.fault === 'refused' && this.bucket.faultOf('list') !== undefined;
      if (error.fault === 'missing' || hidesAbsence) return null;
      throw error;
    }
  }

  writeMark(key: string, mark: string): Promise<void> {
    return this.bucket.put(key, fileOf(Uint8Array.from(mark.padEnd(markBytes), (each) => each.charCodeAt(0))));
  }

  close(): Promise<void> {
    this.bucket.close();
    return this.cache.close();
  }

  async #runIndexOf({ key, bytes, indexAt }: TierObject, { until }: TierWatcher): Promise<Uint8Array> {
    const runIndex = new Uint8Array(bytes - indexAt);
    for (let at = 0; at < runIndex.length; at += getBytes) {
      await until(this.bucket.get(key, runIndex.subarray(at, at + getBytes), indexAt + at));
    }
    if (areFrames(runIndex, this.#host.checksum) && readObjectFacts(runIndex, this.#host)?.key === key) return runIndex;
    throw new ObjectStoreError('unavailable', `the object ${key} in ${this.bucket.location} fails its checksum`);
  }
}
