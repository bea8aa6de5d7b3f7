/** Sidecars of sealed segments: built one after the other, repaired when damaged, and kept for their ids. */
import type { Hasher } from '../../codec/mod.ts';
import { type BrokerState, idsKeptUsMin } from '../../core/mod.ts';
import type { Background, Disk, LogAddress } from '../../platform/ports/mod.ts';
import { StoreDamage } from '../../runtime/mod.ts';
import type { Adoption, SegmentedIndex } from '../index/index-segmented.ts';
import type { SoloLog } from '../log/solo-log.ts';
import { readSegment } from '../segments/log-reader.ts';
import type { SegmentRange } from '../segments/segment-format.ts';
import { buildSidecar, listSidecarCopies, listSidecars, type VisitSegment } from '../sidecars/sidecar-build.ts';
import { removeSidecar, restoreSidecar } from '../sidecars/sidecar-copy.ts';
import { SidecarDamage, sidecarPath } from '../sidecars/sidecar-format.ts';
import type { Say } from './snapshots.ts';

/**
 * Adopts the sidecars of packed segments, and removes sidecars without a segment. While ids of removed records may
 * still be asked for, the sidecar lists more than the packed segment holds: a damaged one can only be replaced by its
 * copy. Expired ids are not loaded, and a sorted pack needs no sidecar without them.
 */
export async function adoptPacked(
  disk: Disk,
  plain: Hasher,
  soloLog: SoloLog,
  index: SegmentedIndex,
  idsNeededSinceUs: number,
  log: Say,
): Promise<void> {
  const segments = soloLog.segments();
  const listed = [...(await listSidecars(disk)), ...(await listSidecarCopies(disk))];
  const unsorted = segments.filter(({ pack }) => pack !== null && pack.blockBytes > 0 && pack.sorted === null);
  for (const base of [...new Set([...listed, ...unsorted.map((segment) => segment.base)])].sort((a, b) => a - b)) {
    const segment = segmentWith(segments, base);
    if (segment === undefined) await removeSidecar(disk, base);
    if (!segment?.pack) continue;
    const { pack } = segment;
    const part = segment.base === base && unsorted.includes(segment) ? 'all' : 'ids';
    const needsIds = pack.idsStampUs > 0 && pack.idsStampUs >= idsNeededSinceUs;
    if (!needsIds && part === 'ids') {
      await index.discard(base);
      continue;
    }
    // Tiering merges and splits segments whose ids are in use.
    const end = part === 'all' ? segment.end : undefined;
    const adoption = await index.adopt(base, part, end);
    if (adoption.ok) continue;
    const damage = adoption.reason === 'missing' ? `${sidecarPath(base)} is missing` : adoption.damage.message;
    if (needsIds && (await restoreSidecar(disk, plain, base)) && (await index.adopt(base, part, end)).ok) {
      log('warn', `${damage}; ${takenFromCopy}`);
      continue;
    }
    if (needsIds) log('error', `${damage}: ${forgottenIds}`);
    await index.discard(base);
    if (pack.blockBytes === 0 || pack.base !== base) continue;
    const visitPack: VisitSegment = (from, visit) => readSegment(disk, plain, from, visit);
    await buildSidecar(disk, plain, visitPack, base, pack.end);
    if (!(await index.adopt(base, part, end)).ok)
      throw new Error(`the index of ${base} is damaged right after it was built`);
  }
}

/** The segment that begins at an address, or the pack that holds it. */
export function segmentWith(segments: readonly SegmentRange[], address: LogAddress): SegmentRange | undefined {
  return segments.find(({ base, end, pack }) => base === address || (pack !== null && base < address && address < end));
}

const takenFromCopy = 'its segment was packed, and its copy takes its place';
const forgottenIds =
  'its segment was packed, and it has no copy, so that the ids in it are forgotten; duplicates of them are not recognised';

/** Longest time in microseconds for which a push or an ack may ask for an id. */
export function longestWindowUs(state: BrokerState): number {
  let longest = idsKeptUsMin;
  for (const queue of state.queueByNumber.values()) longest = Math.max(longest, queue.dedupMaxUs, queue.completedUs);
  return longest;
}

/** The second copies of sidecars, see storage/sidecars/sidecar-copy.ts. */
interface SidecarCopies {
  make(base: LogAddress): Promise<void>;
  restore(base: LogAddress): Promise<boolean>;
}

/** Builds sidecars one after the other, and adopts each. */
export class IndexQueue {
  readonly #index: SegmentedIndex;
  readonly #background: Background;
  readonly #log: Say;
  readonly #bases: LogAddress[] = [];
  /** Stamp before which ids are no longer needed. */
  readonly #idsNeededSinceUs: () => number;
  readonly #repairs = new Map<LogAddress, Promise<void>>();
  /** See `segmentWith`. */
  readonly #segmentAt: (base: LogAddress) => SegmentRange | undefined;
  readonly #copies: SidecarCopies;
  #running = false;
  #stopped = false;

  constructor(
    index: SegmentedIndex,
    background: Background,
    log: Say,
    idsNeededSinceUs: () => number,
    segmentAt: (base: LogAddress) => SegmentRange | undefined,
    copies: SidecarCopies,
  ) {
    this.#segmentAt = segmentAt;
    this.#copies = copies;
    this.#index = index;
    this.#idsNeededSinceUs = idsNeededSinceUs;
    this.#background = background;
    this.#log = log;
  }

  add(base: LogAddress): void {
    this.#bases.push(base);
    if (!this.#running) void this.#run();
  }

  stop(): void {
    this.#stopped = true;
  }

  /**
   * Builds a damaged sidecar again. Reads that meet the same damage share one repair. Rejects with StoreDamage when the
   * segment itself cannot be read.
   */
  repair(damage: SidecarDamage): Promise<void> {
    let repair = this.#repairs.get(damage.base);
    if (repair === undefined) {
      repair = this.#repair(damage).finally(() => this.#repairs.delete(damage.base));
      this.#repairs.set(damage.base, repair);
    }
    return repair;
  }

  async #repair(damage: SidecarDamage): Promise<void> {
    const { base } = damage;
    const segment = this.#segmentAt(base);
    if (segment === undefined) return;
    const { end, pack } = segment;
    const hasOnlyIds = pack !== null && (pack.sorted !== null || pack.blockBytes === 0 || pack.base !== base);
    // The ids have expired meanwhile.
    if (hasOnlyIds && !this.#index.usesIds(base)) return;
    const isPackedWithIds = pack !== null && this.#index.usesIds(base);
    const adopt = (): Promise<Adoption> =>
      this.#index.adopt(base, hasOnlyIds ? 'ids' : 'all', hasOnlyIds ? undefined : end);
    if (isPackedWithIds && (await this.#copies.restore(base)) && (await adopt()).ok) {
      this.#log('warn', `${damage.message}; ${takenFromCopy}`);
      return;
    }
    if (isPackedWithIds) this.#log('error', `${damage.message}: ${forgottenIds}`);
    else this.#log('warn', `${damage.message}; rebuilding it`);
    if (pack?.blockBytes === 0 || segment.base !== base) await this.#index.discard(base);
    else await this.#rebuild(base, end);
  }

  /** Makes a copy of a sidecar whose segment is about to be packed. */
  async copy(base: LogAddress): Promise<void> {
    try {
      await this.#copies.make(base);
    } catch (error) {
      if (!(error instanceof SidecarDamage)) throw error;
      try {
        await this.repair(error);
        await this.#copies.make(base);
      } catch (failure) {
        if (!(failure instanceof StoreDamage)) throw failure;
        // Neither sidecar nor segment can be read: none of their blocks is needed, and the readable ids stay.
        this.#log('error', `${error.message}, and it has no copy: ${failure.message}`);
      }
    }
  }

  async #rebuild(base: LogAddress, end: LogAddress): Promise<void> {
    try {
      // Not from the rows in memory: the damage may have come from them.
      await this.#background.buildSegmentIndex(base, end, null);
    } catch (error) {
      if ((error as { code?: unknown }).code !== 'ELOGDAMAGE') throw error;
      throw new StoreDamage(`the index of segment ${base} cannot be rebuilt: ${(error as Error).message}`);
    }
    if (this.#stopped) throw new Error('the index is closed');
    const adoption = await this.#index.adopt(base);
    if (!adoption.ok) throw new Error(`the index of segment ${base} is ${adoption.reason} right after it was built`);
  }

  async #run(): Promise<void> {
    this.#running = true;
    for (let base = this.#bases.shift(); base !== undefined && !this.#stopped; base = this.#bases.shift()) {
      const segment = this.#segmentAt(base);
      if (segment?.base !== base) continue;
      const { end } = segment;
      try {
        await this.#background.buildSegmentIndex(base, end, this.#index.rowsOf(base, end));
        if (this.#stopped) break;
        const adoption = await this.#index.adopt(base);
        if (!adoption.ok)
          this.#log('error', `the index of segment ${base} is ${adoption.reason} right after it was built`);
        await this.#index.expireIds(this.#idsNeededSinceUs());
      } catch (error) {
        // The segment's rows stay in memory; the next start builds the sidecar.
        if (!this.#stopped) this.#log('error', `segment ${base} could not be indexed: ${(error as Error).message}`);
      }
    }
    this.#running = false;
  }
}
