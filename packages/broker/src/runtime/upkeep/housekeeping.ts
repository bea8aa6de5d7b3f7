/**
 * Work that a broker does without a request: it removes expired messages, deletes abandoned partitions, and reclaims
 * their room on disk.
 *
 * The first pass begins soon after the start, so that a broker that never lives long makes progress too; each further
 * pass begins a few seconds after the end of the one before. A pass consists of small steps. A step that decides
 * something is an operation of the shard: it waits its turn behind earlier requests, and is durable before the next
 * step. The next pass continues the work of a pass that was interrupted. The reclaimer can take minutes, so passes start it
 * and do not wait for it.
 */

import {
  type BrokerState,
  completedRule,
  type DecisionContext,
  decideCleanup,
  decideTrim,
  decideTrimWhole,
  dutiesOf,
  type ExpiryRule,
  expiryRule,
  hasNewestFormat,
  isAbandoned,
  isExpired,
  markEnd,
  nextEndMarkUs,
  passTime,
  passWithdrawn,
  type Queue,
  type Refusal,
  raiseFormat,
  type Schedule,
  type Trim,
} from '../../core/mod.ts';
import { defaultCaller } from '../../engine/mod.ts';
import { ObjectStoreError, type Scheduler } from '../../platform/ports/mod.ts';
import { UnackedLinks } from '../links/unacked-links.ts';
import type { ActiveLogs } from '../logs/active-logs.ts';
import type { Operation } from '../loop/operations.ts';
import type { Store } from '../store/store.ts';
import { FetchedFacts, type StoreAccess, StoreDamage } from '../store/store-access.ts';
import { Reclaimer, type ReclaimerHost, type ReclaimerOptions } from './reclaimer.ts';
import { Interrupted, UpkeepSteps } from './upkeep-steps.ts';

export interface HousekeepingOptions extends ReclaimerOptions {
  /** Time from the end of a pass to the next one. */
  readonly intervalMs: number;
  /** Time after its last append at which an empty partition is deleted; 0 = never. */
  readonly cleanupUs: number;
}

export const housekeepingDefaults: HousekeepingOptions = {
  intervalMs: 5000,
  cleanupUs: 30 * 86_400 * 1_000_000,
  packAfterUs: 300 * 1_000_000,
  eraseWithinUs: 0,
};

/** The parts of a session that housekeeping uses. */
export interface HousekeepingHost extends ReclaimerHost {
  readonly context: DecisionContext;
  readonly schedule: Schedule;
  readonly access: StoreAccess;
  readonly scheduler: Scheduler;
  readonly backfills: { start(): void; stop(): Promise<void> };
  readonly logs: Pick<ActiveLogs, 'releaseIdle'>;
  readonly jobIndexes: { maintain(): void };
  readonly jobKeys: { releaseIdle(): void };
  readonly hasFollowers: boolean;
  submit(operation: Operation): void;
}

const steps = {
  /** Partitions filed by deadline in one step. */
  filed: 20_000,
  /** Due partitions examined in one operation. */
  slots: 1000,
  /** Appends of one partition removed by one record. */
  appends: 4096,
  /** Trims decided in one operation. */
  trims: 256,
} as const;

/** Delay of the first pass, so that requests that waited for the start are served first. */
const firstPassMs = 100;
/** Time after which a partition is examined again when it met damage or an error of the disk. */
const troubleUs = 600 * 1_000_000;
/** An empty partition that must stay is examined again after this share of `cleanupUs`, or of the time since its last append. */
const cleanupShare = 0.1;

/** Counters since the store was opened. */
export interface HousekeepingCounts {
  expiredRecords: number;
  deletedPartitions: number;
}

interface Due {
  readonly queue: Queue;
  readonly slot: number;
  readonly pid: number;
}

/** `isCut`: more appends may have expired. */
type FoundTrim = (Trim & { readonly isCut: boolean }) | 'none' | 'trouble';

export class Housekeeping {
  readonly counts: HousekeepingCounts = { expiredRecords: 0, deletedPartitions: 0 };
  readonly reclaimer: Reclaimer;
  readonly #host: HousekeepingHost;
  readonly #options: HousekeepingOptions;
  readonly #state: BrokerState;
  readonly #steps: UpkeepSteps;
  readonly #unackedLinks: UnackedLinks;
  #cancel: (() => void) | null = null;
  #running: Promise<void> = Promise.resolve();
  #reclaiming: Promise<void> | null = null;

  constructor(host: HousekeepingHost, options: HousekeepingOptions) {
    this.#host = host;
    this.#options = options;
    this.#state = host.store.state;
    this.#steps = new UpkeepSteps(host.scheduler);
    this.#unackedLinks = new UnackedLinks({
      store: host.store,
      access: host.access,
      load: (slot, pid, offset) => this.#load(slot, pid, offset),
      pause: () => this.#steps.pause(),
    });
    this.reclaimer = new Reclaimer(
      host,
      {
        decide: (work) => this.#decide(work),
        pause: () => this.#steps.pause(),
        wait: (ms) => this.#steps.wait(ms),
        isStopped: () => this.#steps.isStopped,
        raiseFormat: async () => {
          if (!hasNewestFormat(host.store.state)) await this.#decide(() => void raiseFormat(host.context));
        },
      },
      options,
      {
        context: host.context,
        hasFollowers: host.hasFollowers,
        tick: () => this.#decide(() => passTime(host.context)),
        eraseRows: () =>
          this.#decide(() => {
            for (const each of dutiesOf('erasure')) each.erase?.(host.context);
          }),
      },
    );
    this.#later(Math.min(firstPassMs, options.intervalMs));
  }

  /** Begins no further step, and resolves when the running one has ended. */
  async stop(): Promise<void> {
    this.#steps.stop();
    this.#cancel?.();
    this.#cancel = null;
    await Promise.all([this.#running, this.#reclaiming, this.#host.backfills.stop()]);
  }

  #later(ms: number): void {
    if (this.#steps.isStopped) return;
    this.#cancel = this.#host.scheduler.after(ms, () => {
      this.#cancel = null;
      this.#running = this.#pass();
    });
  }

  async #pass(): Promise<void> {
    this.#host.backfills.start();
    try {
      if (this.reclaimer.tiering !== null) await this.reclaimer.tiering.cut();
      while (this.#host.schedule.expiry.walk(steps.filed)) await this.#steps.pause();
      await this.#decide(() => {
        for (const each of dutiesOf('expiry')) each.expire?.(this.#host.context, this.#options.eraseWithinUs);
      }, 'routine');
      if (this.#state.links.isUsed) await this.#unackedLinks.measure(this.#host.context.nowUs);
      await this.#removeExpired();
      await this.#host.logs.releaseIdle((work) => this.#decide(work));
      this.#steps.goOn();
      this.#host.jobIndexes.maintain();
      this.#host.jobKeys.releaseIdle();
      this.#reclaiming ??= this.#reclaim();
    } catch (error) {
      // The shard reports failures of the log by itself; after other errors of the disk, the next pass tries again.
      if (!(error instanceof Interrupted) && !this.#steps.isStopped) {
        this.#host.log('error', `removing expired messages was interrupted: ${(error as Error).message}`);
      }
    }
    this.#later(this.#options.intervalMs);
  }

  async #reclaim(): Promise<void> {
    await this.reclaimer.pass().catch((error: Error) => {
      if (error instanceof Interrupted || this.#steps.isStopped) return;
      this.#host.log('error', `log compaction was interrupted: ${error.message}`);
    });
    this.#reclaiming = null;
  }

  /** Runs until no partition is left that was due at the beginning. */
  async #removeExpired(): Promise<void> {
    const { context } = this.#host;
    let beganUs = 0;
    for (let isLeft = true; isLeft;) {
      const partly: Due[] = [];
      await this.#decide(() => {
        if (beganUs === 0) beganUs = context.nowUs;
        isLeft = this.#takeDue(beganUs, partly) === steps.slots;
      }, 'routine');
      try {
        if (await this.#trimPartly(partly)) isLeft = true;
      } catch (error) {
        // File the partitions again: otherwise no pass would examine them any more.
        for (const { queue, slot, pid } of partly) {
          if (this.#state.slotOf(pid) === slot) this.#host.schedule.expiry.file(queue, slot);
        }
        throw error;
      }
    }
  }

  /** Examines due slots; adds those of which only a part may go to `partly`. Returns the number of examined slots. */
  #takeDue(dueUs: number, partly: Due[]): number {
    const { context, schedule } = this.#host;
    const { partitions } = this.#state;
    const abandoned = new Map<Queue, number[]>();
    let taken = 0;
    for (; taken < steps.slots; taken++) {
      const slot = schedule.expiry.take(dueUs);
      if (slot < 0) break;
      const queue = this.#state.queueOfSlot(slot);
      const awaitedUs = schedule.expiry.awaitedUntilUs.get(queue) ?? 0;
      if (partitions.isEmpty(slot)) this.#lookAtEmpty(queue, slot, abandoned);
      else if (awaitedUs > context.nowUs && queue.forgetsSoon) schedule.expiry.postpone(slot, awaitedUs);
      else {
        if (queue.hasJobRetention || this.#state.jobs.options.rowFrom(partitions.pid[slot], 0) >= 0)
          passWithdrawn(context, slot);
        const records = partitions.nextOffset[slot] - partitions.logStart[slot];
        if (decideTrimWhole(context, queue, slot)) {
          this.counts.expiredRecords += records;
          continue;
        }
        // Without a consumer, no lease tells after a restart when a job has ended.
        if ((queue.forgetUs > 0 && records > 1) || queue.unconsumedForgetUs > 0)
          markEnd(context, slot, completedRule(this.#state, slot).completedThrough);
        if (mayTrim(expiryRule(context, queue, slot), this.#state, slot)) {
          partly.push({ queue, slot, pid: partitions.pid[slot] });
        } else this.#putAside(queue, slot);
      }
    }
    for (const [queue, slots] of abandoned) {
      const keptUs = queue.keptEmptyUs(this.#options.cleanupUs);
      this.counts.deletedPartitions += decideCleanup(context, queue, slots, keptUs).length;
    }
    return taken;
  }

  #lookAtEmpty(queue: Queue, slot: number, abandoned: Map<Queue, number[]>): void {
    const cleanupUs = queue.keptEmptyUs(this.#options.cleanupUs);
    // The option was reset after the partition was filed.
    if (cleanupUs === 0) return;
    const { nowUs } = this.#host.context;
    if (!isAbandoned(this.#state, slot, nowUs, cleanupUs)) {
      const { partitions, timeline } = this.#state;
      const backoffUs = Math.min((nowUs - partitions.lastStampUs[slot]) * cleanupShare, troubleUs);
      const again = nowUs + Math.ceil(Math.max(cleanupUs * cleanupShare, backoffUs));
      const idleUs = timeline.expiresAt(partitions.lastStampUs[slot], cleanupUs);
      this.#host.schedule.expiry.postpone(slot, Math.max(again, idleUs));
      return;
    }
    const slots = abandoned.get(queue);
    if (slots === undefined) abandoned.set(queue, [slot]);
    else slots.push(slot);
  }

  /** Files a slot from which no append may go now: it is too young, or a group has not consumed it. */
  #putAside(queue: Queue, slot: number): void {
    const { expiry } = this.#host.schedule;
    const oldestUs = this.#state.partitions.oldestStampUs(slot);
    const { nowUs } = this.#host.context;
    const { timeline } = this.#state;
    const expiredUs = timeline.expiredBefore(queue.keptFinishedUs, nowUs);
    const overdueUs = expiredUs - oldestUs;
    const finishedUs = expiry.finishedUs(queue, slot, nowUs);
    const endedUs = Math.min(finishedUs, nextEndMarkUs(this.#state, this.#state.partitions.pid[slot], expiredUs));
    if (overdueUs <= 0) expiry.file(queue, slot);
    else if (finishedUs > expiredUs)
      expiry.waitForGroups(queue, slot, timeline.expiresAt(endedUs, queue.keptFinishedUs));
    else if (queue.linkHolds.length + queue.readers.length === 0) expiry.waitForGroups(queue, slot);
    // Acks in other queues do not wake the partition, so it is polled, less often the longer it is held.
    else expiry.waitForGroups(queue, slot, nowUs + Math.min(Math.ceil(overdueUs / 4), troubleUs));
  }

  /**
   * Finds out how far partitions may be trimmed, and trims them, which also files them again. True when a partition has
   * more expired appends than one record may remove.
   */
  async #trimPartly(due: readonly Due[]): Promise<boolean> {
    let isLeft = false;
    for (let from = 0; from < due.length; from += steps.trims) {
      const found: { due: Due; trim: FoundTrim }[] = [];
      for (const slot of due.slice(from, from + steps.trims)) found.push({ due: slot, trim: await this.#find(slot) });
      await this.#decide(() => {
        for (const { due: one, trim } of found) if (this.#trim(one, trim)) isLeft = true;
      });
    }
    return isLeft;
  }

  /** True when more appends of the partition may have expired. */
  #trim({ queue, slot, pid }: Due, trim: FoundTrim): boolean {
    const { context, schedule } = this.#host;
    if (this.#state.slotOf(pid) !== slot) return false;
    if (trim === 'trouble') schedule.expiry.postpone(slot, context.nowUs + troubleUs);
    else if (trim === 'none') this.#putAside(queue, slot);
    else if (decideTrim(context, trim)) {
      this.counts.expiredRecords += trim.to - trim.from;
      return trim.isCut;
    } else schedule.expiry.file(queue, slot);
    return false;
  }

  /** The expired appends of a slot; `none`; or `trouble` when damage or an error of the disk hides them. */
  async #find({ queue, slot, pid }: Due): Promise<FoundTrim> {
    const { index } = this.#host.store;
    const { partitions } = this.#state;
    const from = partitions.logStart[slot];
    let to = from;
    let lastStampUs = 0;
    let bytes = 0;
    let by: ExpiryRule | undefined;
    for (let appends = 0; appends < steps.appends; appends++) {
      if (this.#state.slotOf(pid) !== slot || partitions.logStart[slot] !== from || to >= partitions.nextOffset[slot]) {
        break;
      }
      const place = index.find(slot, pid, to) ?? (await this.#load(slot, pid, to));
      if (place === undefined) return 'trouble';
      const { stampUs, firstOffset, count, length } = place;
      // The decision checks the rule again.
      by ??= { ...expiryRule(this.#host.context, queue, slot) };
      if (!isExpired(by, stampUs, firstOffset + count - 1)) {
        return to === from ? 'none' : { slot, pid, from, to, lastStampUs, bytes, keptSinceUs: stampUs, isCut: false };
      }
      to = firstOffset + count;
      bytes += length;
      lastStampUs = stampUs;
    }
    if (to === from) return 'none';
    const isLast = this.#state.slotOf(pid) !== slot || to >= partitions.nextOffset[slot];
    const next = isLast ? undefined : (index.find(slot, pid, to) ?? (await this.#load(slot, pid, to)));
    return { slot, pid, from, to, lastStampUs, bytes, keptSinceUs: next?.stampUs ?? 0, isCut: !isLast };
  }

  async #load(slot: number, pid: number, offset: number): ReturnType<Store['index']['load']> {
    this.#steps.goOn();
    const { index } = this.#host.store;
    try {
      const place = await index.load(slot, pid, offset);
      const isKept = this.#state.isKept(slot, pid, offset);
      if (place !== undefined || !isKept) return place;
      throw new StoreDamage(`no block of pid ${pid} holds offset ${offset}`);
    } catch (error) {
      if (error instanceof ObjectStoreError) return undefined;
      if (!(error instanceof StoreDamage)) throw error;
      this.#host.noteDamage(error);
      return undefined;
    }
  }

  /** Runs `work` as an operation of the shard, and resolves when its records are durable. */
  async #decide(work: () => void, kind?: 'routine'): Promise<void> {
    this.#steps.goOn();
    const failure = await new Promise<Refusal | null>((resolve) => {
      this.#host.submit({
        caller: defaultCaller,
        facts: new FetchedFacts(),
        isRoutine: kind === 'routine',
        decide: () => {
          work();
          return 'done';
        },
        release: resolve,
      });
    });
    if (failure !== null || this.#steps.isStopped) throw new Interrupted();
  }
}

/** True when the oldest append of a slot may have expired: its first offset and stamp allow it, its last is unknown. */
function mayTrim(by: Readonly<ExpiryRule>, state: BrokerState, slot: number): boolean {
  return isExpired(by, state.partitions.oldestStampUs(slot), state.partitions.logStart[slot]);
}
