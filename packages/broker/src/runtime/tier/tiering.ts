/**
 * Keeps a shard within its disk budget by moving old blocks to a bucket: see docs/internals/tiering.md. It runs between
 * the reclaimer's other work, so only one pack is written at a time.
 */
import type { TierReport } from '../../engine/mod.ts';
import { ObjectStoreError } from '../../platform/ports/mod.ts';
import type { StoredSegment } from '../store/store.ts';
import { StoreDamage } from '../store/store-access.ts';
import type { Rewriter, Steps } from '../upkeep/rewriter.ts';
import { Interrupted } from '../upkeep/upkeep-steps.ts';
import { adoptObjects } from './adoption.ts';
import { ObjectSweep } from './object-sweep.ts';
import { Ownership } from './ownership.ts';
import type { TierStore } from './tier-store.ts';
import type { LeaderWork, TierHost, TierLeader, TierWork } from './tier-work.ts';
import { Uploads } from './uploads.ts';

export interface TieringParts {
  readonly host: TierHost;
  readonly steps: Steps;
  readonly rewriter: Rewriter;
  /** Null for a follower. */
  readonly leader: TierLeader | null;
  readonly eraseWithinUs: number;
  replaced(files: readonly StoredSegment[]): void;
}

interface Leading {
  readonly work: LeaderWork;
  readonly ownership: Ownership;
  readonly uploads: Uploads;
  readonly sweep: ObjectSweep;
}

type ObjectCounts = Pick<TierReport, 'remoteBytes' | 'objects' | 'inheritedObjects'>;

type Job = 'adopt' | 'upload' | 'rewrite' | 'delete';

const cutLimits = { share: 1 / 8, bytesMax: 512 * 1024 * 1024 } as const;
/** Uploads begin this many cuts below the budget: the log grows meanwhile, and an object needs a temporary file. */
const headroomCuts = 2;
/** Time after which a pass starts no further upload or rewrite, so that local packing gets its turn. */
const passUs = 20_000_000;
const retryUs = { min: 2_000_000, max: 120_000_000 } as const;
const deletesPerPass = 256;
const pollMs = 10;
const recountUs = 1_000_000;

const failureOf: Readonly<Record<Job, string>> = {
  adopt: 'local packs cannot be replaced by their objects',
  upload: 'old messages cannot be moved to the bucket',
  rewrite: 'objects with removed messages cannot be rewritten',
  delete: 'retired objects cannot be deleted',
};

export class Tiering {
  readonly #work: TierWork;
  readonly #leading: Leading | null = null;
  /** Jobs whose last attempt failed. */
  readonly #failures = new Map<Job, { readonly text: string; readonly delayUs: number; readonly retryAtUs: number }>();
  #localBytes = 0;
  #counted: { readonly atUs: number; readonly counts: ObjectCounts } | null = null;
  /** Since when uploads have been due; 0 = they are not. */
  #dueSinceUs = 0;
  readonly #eraseWithinUs: number;
  #isErasureOverdue = false;

  constructor(tier: TierStore, { host, steps, rewriter, leader, eraseWithinUs, replaced }: TieringParts) {
    const cutBytes = Math.min(tier.options.localBytes * cutLimits.share, cutLimits.bytesMax);
    const watcher = { ...rewriter.watcher, until: <Result>(request: Promise<Result>) => until(steps, request) };
    this.#work = { host, steps, tier, catalogue: host.store.state.tier, rewriter, watcher, cutBytes, replaced };
    this.#eraseWithinUs = eraseWithinUs;
    if (leader === null) return;
    const work = { ...this.#work, leader };
    const uploads = new Uploads(work);
    const sweep = new ObjectSweep(work, uploads, eraseWithinUs);
    this.#leading = { work, uploads, sweep, ownership: new Ownership(work) };
  }

  /** What an operator must know; '' = nothing. */
  get problem(): string {
    return this.#work.tier.bucket.problem || [...this.#failures.values()].map(({ text }) => text).join('; ');
  }

  /** Seconds since the last complete erasure of the bucket began. */
  get erasureAgeSeconds(): number {
    const { host, catalogue } = this.#work;
    return catalogue.erasedUs === 0 ? 0 : Math.max(0, host.clock.nowUs() - catalogue.erasedUs) / 1_000_000;
  }

  /** Cheap enough for every request that looks at the cluster's members. */
  report(): TierReport {
    const { host, tier, catalogue } = this.#work;
    const nowUs = host.clock.nowUs();
    if (this.#counted === null || nowUs - this.#counted.atUs > recountUs) {
      this.#counted = { atUs: nowUs, counts: objectCounts(catalogue) };
    }
    return {
      budgetBytes: tier.options.localBytes,
      localBytes: this.#localBytes,
      ...this.#counted.counts,
      uploadLagBytes: this.#excessBytes,
      uploadLagSeconds: this.#dueSinceUs === 0 ? 0 : Math.max(0, Math.floor((nowUs - this.#dueSinceUs) / 1_000_000)),
      errors: tier.bucket.counts['tierErrors'],
      problem: this.problem,
    };
  }

  gauges(): Readonly<Record<string, number>> {
    const { tier, catalogue } = this.#work;
    this.#counted = null;
    const report = this.report();
    return {
      tierBudgetBytes: report.budgetBytes,
      tierLocalBytes: report.localBytes,
      tierRemoteBytes: report.remoteBytes,
      tierObjects: report.objects,
      tierRetiredBytes: bytesOf([...catalogue.retired.values()]),
      tierInheritedObjects: report.inheritedObjects,
      tierUploadLagBytes: report.uploadLagBytes,
      tierUploadLagSeconds: report.uploadLagSeconds,
      tierFailing: report.problem === '' ? 0 : 1,
      ...tier.bucket.counts,
    };
  }

  /** True when the upload of a range has got as far as this address, and must go on from there. */
  continuesAt(address: number): boolean {
    return this.#leading?.uploads.pending.at(-1)?.end === address;
  }

  /** Does not wait for `pass`, which may take minutes. */
  async cut(): Promise<void> {
    if (this.#leading?.work.leader.mayTier()) await this.#leading.uploads.cut();
  }

  async pass(): Promise<void> {
    const { host, tier, catalogue } = this.#work;
    const adopt = (): Promise<void> => this.#attempt('adopt', () => adoptObjects(this.#work));
    await adopt();
    if (this.#leading === null) return;
    await this.#measure();
    const leading = this.#leading;
    const { work, ownership, uploads, sweep } = leading;
    if (!work.leader.mayTier()) return;
    const repeat = (job: Job, step: () => Promise<boolean>): Promise<void> =>
      this.#attempt(job, async () => {
        const endUs = host.clock.nowUs() + passUs;
        const isUp = (): boolean => (tier.bucket.faultOf('put') ?? tier.bucket.faultOf('get')) === undefined;
        while (isUp() && host.clock.nowUs() < endUs && (await step())) await adopt();
      });
    await repeat('upload', async () => {
      await this.#measure();
      const isDue = this.#excessBytes > 0 || uploads.pending.length > 0;
      // A broker that never uploads leaves nothing in the bucket.
      if (isDue || catalogue.ranges.length > 0) await ownership.confirm();
      return isDue && uploads.next();
    });
    await repeat('rewrite', async () => {
      if (catalogue.ranges.length > 0) await ownership.confirm();
      return sweep.step();
    });
    await this.#attempt('delete', () => this.#deleteRetired(leading));
    const isOverdue = this.#eraseWithinUs > 0 && this.erasureAgeSeconds * 1_000_000 > this.#eraseWithinUs;
    if (isOverdue && !this.#isErasureOverdue) {
      const cause = this.problem || 'a pass is running; a lost object would hold it up';
      host.log('warn', `removed data has not been erased from the bucket within --erase-within-ms: ${cause}`);
    }
    this.#isErasureOverdue = isOverdue;
  }

  get #excessBytes(): number {
    const { tier, cutBytes } = this.#work;
    return Math.max(0, this.#localBytes + headroomCuts * cutBytes - tier.options.localBytes);
  }

  async #measure(): Promise<void> {
    const { host, tier } = this.#work;
    this.#localBytes = await tier.localBytes();
    this.#dueSinceUs = this.#excessBytes === 0 ? 0 : this.#dueSinceUs || host.clock.nowUs();
  }

  async #deleteRetired({ work, ownership, uploads }: Leading): Promise<void> {
    const { host, tier, catalogue, steps, leader, watcher } = work;
    const retiredBeforeUs = host.clock.nowUs() - tier.options.keepUs;
    const due = [...catalogue.retired.values()].filter(
      (object) => object.sinceUs <= retiredBeforeUs && catalogue.owns(object.key) && !uploads.holds(object),
    );
    // This leader awaits each of its records, so all that retired these objects are durable.
    if (due.length === 0 || tier.bucket.faultOf('get') !== undefined || !(await ownership.mayDelete())) return;
    const keys: string[] = [];
    try {
      for (const { key } of due.slice(0, deletesPerPass)) {
        await watcher.until(tier.bucket.delete(key));
        keys.push(key);
      }
    } finally {
      if (keys.length > 0) await steps.decide(() => leader.context.journal.tierDeleted({ keys }));
    }
  }

  /** A job that fails is tried again with backoff, and holds up no other. */
  async #attempt(job: Job, work: () => Promise<void>): Promise<void> {
    const { host, steps, tier } = this.#work;
    const last = this.#failures.get(job);
    if (last !== undefined && host.clock.nowUs() < last.retryAtUs) return;
    try {
      await work();
      this.#failures.delete(job);
    } catch (error) {
      if (steps.isStopped() || error instanceof Interrupted) throw error;
      const hint = error instanceof StoreDamage ? '; see `lanemq repair`' : '';
      const text = `${failureOf[job]}: ${(error as Error).message}${hint}`;
      const isReported = error instanceof ObjectStoreError && tier.bucket.problem !== '';
      if (last === undefined && !isReported) host.log('error', text);
      const delayUs = Math.min(2 * (last?.delayUs ?? retryUs.min / 2), retryUs.max);
      this.#failures.set(job, { text, delayUs, retryAtUs: host.clock.nowUs() + delayUs });
    }
  }
}

function bytesOf(objects: readonly { readonly bytes: number }[]): number {
  return objects.reduce((sum, { bytes }) => sum + bytes, 0);
}

function objectCounts(catalogue: TierWork['catalogue']): ObjectCounts {
  const objects = catalogue.ranges.flatMap(({ object }) => object ?? []);
  return { remoteBytes: bytesOf(objects), objects: objects.length, inheritedObjects: catalogue.inheritedCount };
}

/** Polls, so that a stop or a hand-over does not wait for the bucket. */
async function until<Result>(steps: Steps, request: Promise<Result>): Promise<Result> {
  let isOver = false;
  const over = (): void => {
    isOver = true;
  };
  request.then(over, over);
  while (!isOver) await steps.wait(pollMs);
  return request;
}
