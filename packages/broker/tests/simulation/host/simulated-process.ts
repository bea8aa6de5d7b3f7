/**
 * One life of a broker process on a simulated machine: the production code from the data folder to the shard, between
 * adapters that belong to this life. When the process dies, nothing of it goes on: its timers do not run, its disk
 * operations never end, and nobody hears its answers.
 */

import type { ClusterParts, ClusterSide } from '../../../src/app/cluster/cluster-side.ts';
import { ClusterMember } from '../../../src/cluster/member.ts';
import { Replica } from '../../../src/cluster/replica.ts';
import { createHasher, type Hasher, packZstd, unpackWholeZstd } from '../../../src/codec/mod.ts';
import type { BrokerIdentity } from '../../../src/core/mod.ts';
import { allMembersHave, awaitsMembers, type Siblings } from '../../../src/engine/mod.ts';
import type {
  Background,
  BuiltSnapshot,
  Disk,
  DiskFile,
  DiskSpace,
  FolderLock,
  LogAddress,
  PackJob,
  PayloadCipher,
  ReadableDisk,
  Scheduler,
  SegmentRows,
  SeriesFile,
  SharedLog,
  WriteMode,
} from '../../../src/platform/ports/mod.ts';
import { CronCalendar } from '../../../src/platform/system/cron-calendar.ts';
import { SystemClock } from '../../../src/platform/system/system-clock.ts';
import {
  type HousekeepingOptions,
  Shard,
  type ShardOptions,
  type Store,
  type TierOptions,
} from '../../../src/runtime/mod.ts';
import { KeptFolder } from '../../../src/storage/folder/kept-folder.ts';
import { buildSnapshot } from '../../../src/storage/folder/snapshots.ts';
import type { IndexOptions } from '../../../src/storage/index/index-segmented.ts';
import { writePack } from '../../../src/storage/packs/write-pack.ts';
import { ReservedDisk } from '../../../src/storage/reserve.ts';
import type { LogOptions } from '../../../src/storage/segments/log-options.ts';
import { readSegment } from '../../../src/storage/segments/log-reader.ts';
import { buildSidecar, buildSidecarOf, type VisitSegment } from '../../../src/storage/sidecars/sidecar-build.ts';
import type { SimulatedBucket } from './simulated-bucket.ts';
import { copySimulatedFolder, eraseSimulatedFolder } from './simulated-copy.ts';
import type { SimulatedDisk } from './simulated-disk.ts';
import type { SimulatedRandom } from './simulated-random.ts';
import type { SimulatedScheduler } from './simulated-scheduler.ts';
import { SimulatedConnection, type SimulatedSharedLog } from './simulated-shared-log.ts';

/** Places where a planted bug gets in. Each wraps what production code would have got. */
export interface ProcessHooks {
  readonly disk?: (disk: Disk) => Disk;
  readonly segmentVisitor?: (visit: VisitSegment) => VisitSegment;
  readonly store?: (store: Store) => void;
}

/** The machine of a process, and the listeners of its world. */
export interface ProcessHost {
  readonly disk: SimulatedDisk;
  readonly scheduler: SimulatedScheduler;
  readonly random: SimulatedRandom;
  readonly cipher: PayloadCipher | null;
  readonly logOptions: Partial<LogOptions>;
  readonly indexOptions: IndexOptions;
  readonly identity?: BrokerIdentity;
  readonly snapshotLogBytes: number;
  readonly housekeeping?: Partial<HousekeepingOptions>;
  readonly shardOptions?: Partial<ShardOptions>;
  /** With it, `random` must not repeat its numbers in the next life: they name the objects. */
  readonly tier?: (TierOptions & { readonly bucket: SimulatedBucket }) | undefined;
  /** Time for which a pack job rests between two steps. */
  readonly packPauseMs?: number;
  /** Shards among which the tenants of the broker are distributed; missing = this one has them all. */
  readonly shards?: number;
  readonly siblings?: Siblings | undefined;
  readonly series?: SeriesFile;
  readonly turnDelayMsMax: number;
  readonly hooks: ProcessHooks;
  /** The log that the broker shares with others, and its name among them; missing = it runs alone. */
  readonly cluster?: {
    readonly log: SimulatedSharedLog;
    readonly node: string;
    readonly plain: Hasher;
    readonly mayQuiesce?: (() => boolean) | undefined;
    /** The broker has a replica only while `replica` is told to hold one. */
    readonly isPlaced?: boolean;
    /** Default: only with `sideOf`. */
    readonly compresses?: boolean;
    /** The disk of the broker with this URL. Throws when the broker does not answer. */
    diskOf(url: string): ReadableDisk;
    /** True when a connection to this URL is refused; missing = none is. */
    refuses?(url: string): boolean;
    /** Builds the member as a real broker does, for a process that exchanges heartbeats. */
    sideOf?(parts: Omit<ClusterParts, 'dataDisk'>): ClusterSide;
  };
  /** The machine's wall clock, microseconds; it may jump. */
  wallUs(): number;
  /** Time that the machine has slept so far, microseconds: no timer and no monotonic clock sees it. */
  sleptUs?(): number;
  /** Number of starts of the machine. */
  machineStarts?(): number;
  log(level: 'info' | 'warn' | 'error', text: string): void;
  /** The process ended itself. */
  fatal(error: Error): void;
  /** A data folder was opened, and no shard serves it yet. */
  opened(store: Store): Promise<void>;
}

const parkedPopsMax = 1000;
/** Small, so that tables grow in most worlds. */
const rowsAtFirst = 4;

export class SimulatedProcess {
  isAlive = true;
  /** Scheduler time until which the process does nothing, as after SIGSTOP. */
  #frozenToMs = 0;
  /** What became due since then, in order. */
  #frozen: (() => void)[] = [];
  readonly clock: SystemClock;
  readonly #host: ProcessHost;
  readonly #scheduler: Scheduler;
  readonly #background: Background;
  readonly #folder: KeptFolder;
  /** Null = the broker runs alone. */
  readonly member: ClusterMember | null;
  /** The way to the shared log. */
  readonly connection: SimulatedConnection | null;
  replica: Replica | undefined;
  #side: ClusterSide | null = null;
  #shard: Shard | null = null;
  #store: Store | null = null;

  constructor(host: ProcessHost) {
    this.#host = host;
    const monotonicUs = (): number => host.scheduler.nowMs * 1000;
    this.clock = new SystemClock({
      wallUs: () => host.wallUs(),
      monotonicUs,
      uptimeUs: () => monotonicUs() + (host.sleptUs?.() ?? 0),
      // Other tests cover a clock that is wrong when the machine starts.
      boot: () => `${host.cluster?.node ?? ''} ${host.machineStarts?.() ?? 1}`,
    });
    const ownDisk = new ProcessDisk(host.disk, this);
    const disk = new ReservedDisk(host.hooks.disk?.(ownDisk) ?? ownDisk);
    this.#scheduler = new ProcessScheduler(host, this);
    this.#background = new InlineBackground(disk, host, this.#scheduler);
    this.#folder = new KeptFolder({
      disk,
      diskFullShare: 0.85,
      diskFreeShare: 0.8,
      scheduler: this.#scheduler,
      clock: this.clock,
      random: host.random,
      background: this.#background,
      logOptions: host.logOptions,
      indexOptions: host.indexOptions,
      rowsAtFirst,
      tier: host.tier && { ...host.tier, objects: host.tier.bucket.connect(this.#scheduler) },
      ...(host.identity === undefined ? {} : { identity: host.identity }),
      log: (level, text) => {
        if (this.isAlive) host.log(level, text);
      },
    });
    const { cluster } = host;
    this.connection = cluster === undefined ? null : new SimulatedConnection(cluster.log, this.#scheduler);
    this.member =
      cluster === undefined || this.connection === null ? null : this.#memberOf(cluster, this.connection, disk);
  }

  #memberOf(
    {
      node,
      plain,
      diskOf,
      refuses,
      sideOf,
      mayQuiesce,
      isPlaced,
      compresses = sideOf !== undefined,
    }: NonNullable<ProcessHost['cluster']>,
    shared: SharedLog,
    disk: Disk,
  ): ClusterMember {
    const host = this.#host;
    const parts = {
      disk,
      folder: this.#folder,
      shared,
      plain,
      clock: this.clock,
      scheduler: this.#scheduler,
      random: host.random,
      beginsAs: () => null,
      zstd: { compress: compresses ? packZstd : (bytes) => bytes, decompress: unpackWholeZstd },
      fatal: (error: Error) => this.#fatal(error),
      log: (level: 'info' | 'warn' | 'error', text: string) => {
        if (this.isAlive) host.log(level, `${node}: ${text}`);
      },
    };
    this.#side = sideOf?.({ ...parts, shard: 0 }) ?? null;
    if (this.#side !== null) return this.#side.member;
    const erase = (): Promise<void> => {
      this.member?.forgetFolder();
      return this.#folder.discard(() => eraseSimulatedFolder(disk));
    };
    if (isPlaced) this.replica = new Replica({ disk, erase, changed: () => undefined });
    return new ClusterMember({
      ...parts,
      replica: this.replica,
      options: {
        node,
        url: `http://${node}`,
        leaseMs: 2500,
        key: '',
        snapshotLogBytes: host.snapshotLogBytes,
        housekeeping: host.housekeeping ?? {},
      },
      copyFolder: async (url, member) => copySimulatedFolder(disk, diskOf(url), member),
      refusesConnections: (url) =>
        new Promise((resolve) => this.#scheduler.after(1, () => resolve(refuses?.(url) === true))),
      mayClaim: () => true,
      ...(mayQuiesce && { mayQuiesce }),
    });
  }

  #fatal(error: Error): void {
    if (!this.isAlive) return;
    this.isAlive = false;
    this.#host.fatal(error);
  }

  /** False while it is dead or frozen. */
  get answers(): boolean {
    return this.isAlive && this.#host.scheduler.nowMs >= this.#frozenToMs;
  }

  /** Undefined while it is starting, and after it died. */
  get shard(): Shard | undefined {
    return this.isAlive && this.#shard !== null ? this.#shard : undefined;
  }

  /** The store the shard runs on; undefined while there is none. */
  get store(): Store | undefined {
    return this.isAlive && this.#store !== null ? this.#store : undefined;
  }

  /** Opens the data folder and begins to serve. Rejects when it cannot be opened; then the process has ended. */
  async start(): Promise<void> {
    const host = this.#host;
    const side = this.#side;
    try {
      this.#shard = new Shard(
        this.member === null ? await this.#open() : null,
        {
          clock: this.clock,
          scheduler: this.#scheduler,
          calendar: new CronCalendar(),
          cipher: host.cipher,
          ...(host.series === undefined ? {} : { series: host.series }),
          reopen: () => this.#open(),
          hasFollowers: this.member !== null,
          ...(side && {
            replica: () => side.member.store?.state,
            servingChanged: () => side.servingChanged(),
            allMembersHave: (feature) => allMembersHave(side, feature),
            awaitsMembers: () => awaitsMembers(side),
          }),
          isDiskFull: () => this.#folder.isDiskFull(),
          siblings: host.siblings,
          diskUsedShare: () => this.#folder.diskUsedShare(),
          roomToCopy: () => this.#folder.roomToCopy(),
          log: (level, text) => {
            if (this.isAlive) host.log(level, text);
          },
          fatal: (error) => this.#fatal(error),
        },
        {
          snapshotLogBytes: host.snapshotLogBytes,
          parkedPopsMax,
          housekeeping: host.housekeeping ?? {},
          tenancy: { shards: () => host.shards ?? 1 },
          ...host.shardOptions,
        },
      );
    } catch (error) {
      await this.#folder.close();
      this.isAlive = false;
      throw error;
    }
  }

  async #open(): Promise<Store> {
    const host = this.#host;
    this.#store = null;
    const store = await (this.member ?? this.#folder).open();
    host.hooks.store?.(store);
    await host.opened(store);
    this.#store = store;
    return store;
  }

  /** Stops in order: everything is answered, the log is marked as closed. */
  async stop(): Promise<void> {
    this.replica?.leave();
    this.member?.leave();
    await this.#shard?.stop();
    await this.#background.close();
    await this.#folder.close();
    this.isAlive = false;
  }

  /** Stands still for a while; then everything that was due runs at once. */
  freeze(ms: number): void {
    this.#frozenToMs = Math.max(this.#frozenToMs, this.#host.scheduler.nowMs + ms);
  }

  /** Runs a task unless the process is dead; while it is frozen, later. */
  run(task: () => void): void {
    if (!this.isAlive) return;
    const { scheduler } = this.#host;
    if (scheduler.nowMs >= this.#frozenToMs) {
      task();
      return;
    }
    this.#frozen.push(task);
    if (this.#frozen.length > 1) return;
    const wake = (): void => {
      const leftMs = this.#frozenToMs - scheduler.nowMs;
      if (leftMs > 0) {
        scheduler.after(Math.max(1, leftMs), wake);
        return;
      }
      const tasks = this.#frozen;
      this.#frozen = [];
      for (const due of tasks) scheduler.soon(() => this.run(due));
    };
    wake();
  }

  /** Dies in the middle of its work. The caller decides what becomes of the disk. */
  die(): void {
    this.isAlive = false;
  }
}

/**
 * Tasks of a process; tasks of a dead process do not run. A turn of its loop may take a while to come, in which other things
 * arrive.
 */
class ProcessScheduler implements Scheduler {
  readonly #scheduler: SimulatedScheduler;
  readonly #process: SimulatedProcess;
  readonly #random: SimulatedRandom;
  readonly #turnDelayMsMax: number;
  #soon: (() => void)[] = [];

  constructor(host: ProcessHost, process: SimulatedProcess) {
    this.#scheduler = host.scheduler;
    this.#process = process;
    this.#random = host.random;
    this.#turnDelayMsMax = host.turnDelayMsMax;
  }

  soon(task: () => void): void {
    this.#soon.push(task);
    if (this.#soon.length > 1) return;
    const turn = (): void => {
      const tasks = this.#soon;
      this.#soon = [];
      for (const due of tasks) this.#process.run(due);
    };
    if (this.#turnDelayMsMax === 0 || this.#random.chance(0.5)) this.#scheduler.soon(turn);
    else this.#scheduler.after(this.#random.integer(this.#turnDelayMsMax * 1000) / 1000, turn);
  }

  after(delayMs: number, task: () => void): () => void {
    let isCancelled = false;
    const cancel = this.#scheduler.after(delayMs, () =>
      this.#process.run(() => {
        if (!isCancelled) task();
      }),
    );
    return () => {
      isCancelled = true;
      cancel();
    };
  }
}

/** The disk as a process sees it. A dead process sees nothing any more: its operations never end. */
class ProcessDisk implements Disk {
  readonly location: string;
  readonly #disk: Disk;
  readonly #process: SimulatedProcess;

  constructor(disk: Disk, process: SimulatedProcess) {
    this.location = disk.location;
    this.#disk = disk;
    this.#process = process;
  }

  async open(path: string, mode: 'read' | 'write' | 'create', writes?: WriteMode): Promise<DiskFile> {
    const file = await this.during(() => this.#disk.open(path, mode, writes));
    return {
      size: () => this.during(() => file.size()),
      read: (target, position) => this.during(() => file.read(target, position)),
      write: (source, position) => this.during(() => file.write(source, position)),
      sync: () => this.during(() => file.sync()),
      truncate: (length) => this.during(() => file.truncate(length)),
      assertNamed: (path) => file.assertNamed(path),
      close: () => this.during(() => file.close()),
    };
  }

  list(folder: string): Promise<string[]> {
    return this.during(() => this.#disk.list(folder));
  }

  remove(path: string): Promise<void> {
    return this.during(() => this.#disk.remove(path));
  }

  rename(from: string, to: string): Promise<void> {
    return this.during(() => this.#disk.rename(from, to));
  }

  makeFolder(path: string): Promise<void> {
    return this.during(() => this.#disk.makeFolder(path));
  }

  syncFolder(path: string): Promise<void> {
    return this.during(() => this.#disk.syncFolder(path));
  }

  space(): Promise<DiskSpace> {
    return this.during(() => this.#disk.space());
  }

  lock(inspect?: (disk: Disk) => Promise<void>): Promise<FolderLock> {
    return this.during(() => this.#disk.lock(inspect));
  }

  renewLock(inspect: (disk: Disk) => Promise<void>): Promise<boolean> {
    return this.during(() => this.#disk.renewLock(inspect));
  }

  assertHeld(): void {
    this.#disk.assertHeld();
  }

  private during<Result>(operation: () => Promise<Result>): Promise<Result> {
    const process = this.#process;
    return new Promise((resolve, reject) => {
      if (!process.isAlive) return;
      operation().then(
        (result) => process.run(() => resolve(result)),
        (error: unknown) => process.run(() => reject(error as Error)),
      );
    });
  }
}

/** Jobs of the worker thread, on the same disk: packs beside the others, which run one after the other. */
class InlineBackground implements Background {
  readonly #disk: Disk;
  readonly #host: ProcessHost;
  #last: Promise<unknown> = Promise.resolve();
  #packing: Promise<unknown> = Promise.resolve();
  readonly #scheduler: Scheduler;
  #closed = false;
  #generation = 0;

  constructor(disk: Disk, host: ProcessHost, scheduler: Scheduler) {
    this.#scheduler = scheduler;
    this.#disk = disk;
    this.#host = host;
  }

  buildSegmentIndex(base: LogAddress, end: LogAddress, rows: SegmentRows | null): Promise<void> {
    return this.#run(async () => {
      const hasher = await createHasher(0, 0);
      const { segmentVisitor } = this.#host.hooks;
      if (rows !== null && segmentVisitor === undefined) {
        await buildSidecarOf(this.#disk, hasher, rows);
        return;
      }
      const visit: VisitSegment = (segment, visitor) => readSegment(this.#disk, hasher, segment, visitor);
      await buildSidecar(this.#disk, hasher, segmentVisitor?.(visit) ?? visit, base, end);
    });
  }

  buildSnapshot(throughSequence: number): Promise<BuiltSnapshot> {
    const { log } = this.#host;
    return this.#run(() => buildSnapshot(this.#disk, throughSequence, (level, text) => log(level, text), rowsAtFirst));
  }

  writePack(job: PackJob, isStopped: () => boolean): Promise<void> {
    const written = writePack(this.#disk, job, async () => {
      await new Promise<void>((resolve) => this.#scheduler.after(this.#host.packPauseMs ?? 0, resolve));
      if (isStopped()) throw new Error('packing was stopped');
    });
    this.#packing = written.catch(() => undefined);
    return written;
  }

  /** A job that has begun cannot be interrupted here: `cancel` waits for it. */
  async cancel(): Promise<void> {
    this.#generation++;
    await this.#last;
    await this.#packing;
  }

  async close(): Promise<void> {
    this.#closed = true;
    await this.cancel();
  }

  #run<Result>(job: () => Promise<Result>): Promise<Result> {
    const generation = this.#generation;
    const result = this.#last.then(() => {
      if (this.#closed || generation !== this.#generation) throw new Error('background work was stopped');
      return job();
    });
    this.#last = result.catch(() => undefined);
    return result;
  }
}
