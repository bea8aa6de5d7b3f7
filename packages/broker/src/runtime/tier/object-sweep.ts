/**
 * The leader walks over all objects, and rewrites those that are half dead, and small neighbours. Every half of the erasure
 * period it rewrites those with any dead block. Dead blocks are found in the heads, without a download.
 */
import { isLive, type TierRange } from '../../core/mod.ts';
import { ObjectStoreError } from '../../platform/ports/mod.ts';
import type { StoredSegment } from '../store/store.ts';
import { StoreDamage } from '../store/store-access.ts';
import { needsAdoption, stretchesOf } from './adoption.ts';
import type { LeaderWork } from './tier-work.ts';
import type { Uploads } from './uploads.ts';

const sweepEveryUs = 3600 * 1_000_000;
const deadShareMax = 0.5;
/** So many neighbours are merged when together they have a quarter of the usual size. */
const merged = { min: 8, max: 32, share: 0.25 } as const;
/** Runs looked at in one step, so that local packing does not wait for long. */
const runsPerStep = 1_000_000;

interface Sweep {
  readonly beganUs: number;
  readonly erases: boolean;
  /** Objects before this address are done. */
  address: number;
  /** False when an object could not be read. */
  isComplete: boolean;
}

/** Removed records of which some stay, for dead letters or links, or in the block of a truncation. */
interface PinnedRun {
  readonly pid: number;
  readonly from: number;
  readonly to: number;
}

interface Census {
  runs: number;
  hasLive: boolean;
  /** An estimate, which is 0 only if no dead block is outside of `pinned`. */
  deadBytes: number;
  readonly pinned: PinnedRun[];
}

export class ObjectSweep {
  readonly #work: LeaderWork;
  readonly #uploads: Uploads;
  readonly #eraseWithinUs: number;
  #sweep: Sweep | null = null;
  #sweptUs = Number.NEGATIVE_INFINITY;
  /** Start of the last erasure, complete or not. */
  #triedUs = 0;

  constructor(work: LeaderWork, uploads: Uploads, eraseWithinUs: number) {
    this.#work = work;
    this.#uploads = uploads;
    this.#eraseWithinUs = eraseWithinUs;
  }

  /** Goes on until it has rewritten one object. True if it has, and can go on once that is adopted. */
  async step(): Promise<boolean> {
    const { host, catalogue, steps, leader } = this.#work;
    this.#sweep ??= this.#begin();
    const sweep = this.#sweep;
    if (sweep === null) return false;
    const stretches = [...stretchesOf(host.store.segments.sealed(), catalogue)];
    if (stretches.some((each) => needsAdoption(each, catalogue))) return false;
    const files = stretches.flatMap((each) => each.files).filter(({ base }) => base >= sweep.address);
    let runs = 0;
    for (const [index, file] of files.entries()) {
      if (file.object === null) continue;
      if (runs > runsPerStep) return false;
      let isRewritten = false;
      try {
        const census = await this.#census(file);
        runs += census.runs;
        const group = this.#smallNeighbours(files, index) ?? ((await this.#isDue(file, census, sweep)) ? [file] : null);
        isRewritten = group !== null;
        if (group !== null && !(await this.#rewrite(group))) return false;
      } catch (error) {
        if (error instanceof StoreDamage) host.noteDamage(error);
        else if (!(error instanceof ObjectStoreError && error.fault === 'missing')) throw error;
        sweep.isComplete = false;
      }
      sweep.address = file.end;
      if (isRewritten) return true;
    }
    if (sweep.erases && sweep.isComplete) {
      const stampUs = Math.min(sweep.beganUs, this.#uploads.erasedUsOf(this.#uploads.pending));
      await steps.decide(() => leader.context.journal.tierErased({ stampUs }));
    }
    if (sweep.erases) this.#triedUs = sweep.beganUs;
    this.#sweptUs = sweep.beganUs;
    this.#sweep = null;
    return false;
  }

  #begin(): Sweep | null {
    const { host, catalogue } = this.#work;
    if (catalogue.ranges.length === 0) return null;
    const beganUs = host.clock.nowUs();
    const erasedUs = Math.max(catalogue.erasedUs, this.#triedUs);
    const erases = this.#eraseWithinUs > 0 && beganUs - erasedUs >= this.#eraseWithinUs / 2;
    return erases || beganUs - this.#sweptUs >= sweepEveryUs ? { beganUs, erases, address: 0, isComplete: true } : null;
  }

  async #census(head: StoredSegment): Promise<Census> {
    const { host, steps } = this.#work;
    const { state, segments } = host.store;
    const census: Census = { runs: 0, hasLive: false, deadBytes: 0, pinned: [] };
    const isVisited = await segments.visitBlocks(
      head.base,
      ({ pid, firstOffset: from, count, length }) => {
        const slot = state.slotOf(pid);
        const expired = slot < 0 ? count : Math.min(count, state.partitions.logStart[slot] - from);
        census.runs++;
        census.hasLive ||= isLive(state, pid, from, count);
        if (expired <= 0) return;
        const mayShareBlock = expired < count && state.truncatedBefore.has(pid);
        if (mayShareBlock || isLive(state, pid, from, expired)) census.pinned.push({ pid, from, to: from + expired });
        else census.deadBytes += (length * expired) / count;
      },
      () => steps.pause(),
    );
    if (!isVisited) throw new Error(`the head at ${head.base} is not in use`);
    return census;
  }

  async #isDue(head: StoredSegment, { deadBytes, pinned }: Census, { erases }: Sweep): Promise<boolean> {
    if (!erases) return deadBytes >= (head.object?.blockBytes ?? 0) * deadShareMax;
    if (deadBytes > 0) return true;
    const { host, rewriter, watcher } = this.#work;
    const { state, index } = host.store;
    for (const { pid, from, to } of pinned) {
      for (let offset = from; offset < to;) {
        const slot = state.slotOf(pid);
        const place = slot < 0 ? undefined : await watcher.until(index.load(slot, pid, offset));
        if (place === undefined || !isLive(state, pid, place.firstOffset, place.count)) return true;
        offset = place.firstOffset + place.count;
      }
    }
    return (await rewriter.remnants.areIn(head, watcher.until)) === true;
  }

  /** The files from a head on to the last small head, if there are enough. Local blocks end them. */
  #smallNeighbours(files: readonly StoredSegment[], first: number): StoredSegment[] | null {
    const { catalogue, cutBytes } = this.#work;
    const heads: number[] = [];
    for (let index = first, bytes = 0; index < files.length && heads.length < merged.max; index++) {
      const { base, object, blockBytes } = files[index];
      const range: TierRange = catalogue.ranges[catalogue.rangesBefore(base)];
      bytes += object?.blockBytes ?? 0;
      if (bytes > cutBytes * merged.share || (object === null && (blockBytes > 0 || range.object !== null))) break;
      if (object !== null) heads.push(index);
    }
    return heads.length < merged.min ? null : files.slice(first, heads[heads.length - 1] + 1);
  }

  /** False when that is not possible now. */
  async #rewrite(group: readonly StoredSegment[]): Promise<boolean> {
    const { host, tier, rewriter, watcher } = this.#work;
    for (const file of group) {
      if (file.object === null || !(await this.#census(file)).hasLive) continue;
      if (!(await rewriter.hasRoomFor(2 * file.object.blockBytes))) return false;
      if (!(await tier.download(file.base, watcher).finally(() => this.#work.replaced([file])))) return false;
    }
    const last = group[group.length - 1];
    const files = host.store.segments.sealed().filter(({ base }) => base >= group[0].base && base < last.end);
    const range = await this.#uploads.upload(files);
    return range !== null && this.#uploads.commit([range], last);
  }
}
