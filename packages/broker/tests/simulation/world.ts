/**
 * One seed's world: a machine with a disk, a broker process that dies and comes back, clients, and an auditor. It runs in
 * two phases. First the faults of the world happen, and the auditor watches that no promise is broken. Then all faults end,
 * and the broker must finish its work: every stored record reaches every group, and the last state is exactly the expected one.
 */

import { createHasher } from '../../src/codec/mod.ts';
import { type BrokerState, idText } from '../../src/core/mod.ts';
import type { PopRequest } from '../../src/engine/mod.ts';
import type { DuePage } from '../../src/features/delayed/views.ts';
import type { Store } from '../../src/runtime/mod.ts';
import { hashState } from '../../src/storage/folder/snapshots.ts';
import { type AuditCounts, Auditor } from './audits/auditor.ts';
import type { PopAnswer } from './audits/delivery-audit.ts';
import type { EdgeAudit } from './audits/edge-audit.ts';
import type { GroupAudit } from './audits/group-audit.ts';
import type { KvAudit } from './audits/kv-audit.ts';
import type { LockAudit } from './audits/lock-audit.ts';
import type { Moment } from './audits/moment.ts';
import type { TimerAudit } from './audits/timer-audit.ts';
import { Violation } from './audits/violation.ts';
import { edgePartitions, type Page } from './calls/audited-edges.ts';
import { AuditedEngine, momentOf, type NetworkOptions, type Result } from './calls/audited-engine.ts';
import { DueOperator } from './clients/due-operator.ts';
import { EdgeClient } from './clients/edge-client.ts';
import { GroupOperator, resumptions } from './clients/group-operator.ts';
import { KeyClient } from './clients/key-client.ts';
import { LockClient } from './clients/lock-client.ts';
import { Neighbour } from './clients/neighbour.ts';
import { Redriver } from './clients/redriver.ts';
import { StepWorker } from './clients/step-worker.ts';
import { TimerClient } from './clients/timer-client.ts';
import { startClients } from './clients/workload.ts';
import type { ExpectedQueue } from './expected/expected-state.ts';
import { FaultInjector } from './host/faults.ts';
import { SimulatedBucket } from './host/simulated-bucket.ts';
import { SimulatedCipher } from './host/simulated-cipher.ts';
import { SimulatedDisk } from './host/simulated-disk.ts';
import { type ProcessHooks, SimulatedProcess } from './host/simulated-process.ts';
import { SimulatedRandom } from './host/simulated-random.ts';
import { SimulatedScheduler } from './host/simulated-scheduler.ts';
import { checkReplay } from './replay-check.ts';
import { Trace } from './trace.ts';
import type { WorldOptions } from './world-options.ts';

export interface WorldReport {
  /** null = all promises were kept. */
  readonly failure: Error | null;
  /** Hash of all events and of the last state: equal for equal seeds. */
  readonly hash: string;
  readonly counts: AuditCounts;
  readonly groupCounts: GroupAudit['counts'];
  readonly edgeCounts: EdgeAudit['counts'];
  readonly keyCounts: KvAudit['counts'];
  readonly timerCounts: TimerAudit['counts'];
  readonly lockCounts: LockAudit['counts'];
  readonly crashes: number;
  readonly reloads: number;
  readonly snapshots: number;
  readonly segments: number;
  readonly coldReads: number;
  readonly reclaimed: number;
  readonly packedBytes: number;
  readonly bucketReads: number;
  readonly virtualMs: number;
  /** The last events, oldest first. */
  readonly events: readonly string[];
}

const withoutRetention = { retentionEnabled: false, maxWaitTimeSeconds: 0 };
const startUs = 1_700_000_000_000_000;
const stepMs = 50;
/** Virtual time within which a healed broker must have delivered everything: the longest lease, and some. */
const drainMsMax = 150_000;
const restartMsMax = 300;
/** Virtual time within which a healed broker must have fired the timers that are due: the longest wait between two tries, and some. */
const timersMsMax = 90_000;
/** Longest wait of a due message that the end of a world waits for. */
const distantUs = 60_000_000;

const compareEveryMs = 400;
/** Time after which a broker with requests has noticed a sleep or a step of the clock. */
const clockSeenMs = 1100;
/** Time after which the broker believes a clock that was set forward. */
const clockHeldMs = 365_000;

export async function runWorld(options: WorldOptions, hooks: ProcessHooks = {}): Promise<WorldReport> {
  // The host loads the hash function in real time, once: nothing in the world may wait for it.
  await createHasher(0, 0);
  const unheard: Error[] = [];
  const listen = (error: unknown): void => void unheard.push(error as Error);
  process.on('unhandledRejection', listen);
  const report = await new World(options, hooks).run();
  // The host reports unhandled rejections between two turns of its own loop.
  await new Promise((resolve) => setImmediate(resolve));
  process.off('unhandledRejection', listen);
  if (unheard.length === 0 || report.failure !== null) return report;
  return { ...report, failure: new Violation(`a rejection goes unheard: ${unheard[0].stack}`) };
}

class World {
  readonly #options: WorldOptions;
  readonly #hooks: ProcessHooks;
  readonly #scheduler = new SimulatedScheduler();
  readonly #random: SimulatedRandom;
  readonly #disk: SimulatedDisk;
  readonly #auditor: Auditor;
  readonly #engine: AuditedEngine;
  readonly #network: NetworkOptions;
  readonly #faults: FaultInjector;
  readonly #trace = new Trace();
  readonly #bucket = new SimulatedBucket(this.#scheduler);
  #lives = 0;
  #process: SimulatedProcess | null = null;
  #failure: Error | null = null;
  /** Error of the machine's clock; positive = ahead. */
  #wallErrorUs = 0;
  #sleptUs = 0;
  #machineStarts = 1;
  /** Scheduler time until which the broker need not have noticed the last sleep or step of the clock. */
  #clockChangesMs = 0;
  #clientsAreOver = false;
  /** The world is ending: faults start and stop no process any more. */
  #isEnding = false;
  #crashes = 0;
  #reloads = 0;
  #snapshots = 0;
  #coldReads = 0;
  #reclaimed = 0;
  /** Hash of the state when the folder was opened last. */
  #openedHash = '';
  #packedBytes = 0;

  constructor(options: WorldOptions, hooks: ProcessHooks) {
    this.#options = options;
    this.#hooks = hooks;
    const { seed } = options;
    const scheduler = this.#scheduler;
    this.#random = new SimulatedRandom(seed, 1);
    this.#disk = new SimulatedDisk({ seed, scheduler, latencyMsMax: options.diskLatencyMsMax });
    this.#wallErrorUs = options.clockAheadUs;
    const trueClock = {
      elapsedUs: () => this.#elapsedUs(),
      wallUs: () => this.#wallUs(),
      isChanging: () => scheduler.nowMs <= this.#clockChangesMs,
    };
    this.#auditor = new Auditor({
      clock: trueClock,
      slackUs: 500_000 + (options.diskLatencyMsMax + options.turnDelayMsMax) * 500_000,
      cleanupUs: options.retention.housekeeping.cleanupUs,
    });
    this.#network = { delayMsMax: options.networkDelayMsMax, lossShare: options.lossShare };
    const cipher = new SimulatedCipher();
    this.#engine = new AuditedEngine({
      auditor: this.#auditor,
      scheduler,
      random: new SimulatedRandom(seed, 2),
      cipher,
      network: this.#network,
      asksWhy: options.features.whys,
      process: () => this.#process,
      fail: (error) => this.#fail(error),
      trace: (text) => this.#note(text),
    });
    this.#faults = new FaultInjector({
      disk: this.#disk,
      scheduler,
      random: new SimulatedRandom(seed, 3),
      options,
      crash: (kind) => this.#crash(kind),
      restart: () => void this.#restart(),
      sleep: (us) => this.#sleep(us),
      stepWallClock: (us) => {
        const errorUs = this.#wallErrorUs;
        this.#wallErrorUs = errorUs !== 0 && errorUs === options.clockAheadUs ? 0 : errorUs + us;
        this.#clockChanges();
      },
      segmentDamaged: () => {
        this.#auditor.progress.mayStandStill = true;
      },
      trace: (text) => this.#note(text),
    });
  }

  async run(): Promise<WorldReport> {
    const { seed, durationMs, recordsMax } = this.#options;
    let finalHash = '';
    try {
      await this.#boot();
      await this.#pass(() => this.#process?.shard !== undefined, 10_000, 'the broker starts');
      const random = new SimulatedRandom(seed, 4);
      const host = {
        engine: this.#engine,
        scheduler: this.#scheduler,
        random,
        options: this.#options,
        wallUs: () => this.#wallUs(),
        stampUs: () => this.#process?.clock.nowUs() ?? this.#wallUs(),
        identity: () => this.#process?.store?.state.identity ?? null,
        isOver: () => this.#clientsAreOver || this.#failure !== null,
      };
      startClients(host);
      if (GroupOperator.isNeeded(host)) new GroupOperator(host).start();
      if (DueOperator.isNeeded(host)) new DueOperator(host).start();
      if (Redriver.isNeeded(host)) new Redriver(host).start();
      EdgeClient.startAll(host);
      StepWorker.startAll(host);
      KeyClient.startAll(host);
      TimerClient.startAll(host);
      LockClient.startAll(host);
      Neighbour.startIn(host);
      this.#faults.start();
      this.#compareAgainAndAgain();
      await this.#pass(() => this.#auditor.pushes.counts.pushed >= recordsMax, durationMs, null);
      finalHash = await this.#heal();
    } catch (error) {
      this.#fail(error as Error);
    }
    const process = this.#process;
    this.#takeStats();
    process?.die();
    return {
      failure: this.#failure,
      hash: `${this.#trace.hash} ${finalHash}`,
      counts: this.#auditor.counts,
      groupCounts: this.#auditor.groups.counts,
      edgeCounts: this.#auditor.edges.counts,
      keyCounts: this.#auditor.keys.counts,
      timerCounts: this.#auditor.timers.counts,
      lockCounts: this.#auditor.locks.counts,
      crashes: this.#crashes,
      reloads: this.#reloads,
      snapshots: this.#snapshots,
      segments: this.#disk.paths().filter((path) => path.endsWith('.seg')).length,
      coldReads: this.#coldReads,
      reclaimed: this.#reclaimed,
      packedBytes: this.#packedBytes,
      bucketReads: this.#bucket.counts.get,
      virtualMs: this.#scheduler.nowMs,
      events: this.#trace.last(),
    };
  }

  #note(text: string): void {
    this.#trace.note(this.#scheduler.nowMs, text);
  }

  #fail(error: Error): void {
    if (this.#failure !== null) return;
    this.#failure = error;
    this.#note(`FAILED: ${error.message}`);
  }

  #wallUs(): number {
    return startUs + this.#wallErrorUs + this.#elapsedUs();
  }

  #elapsedUs(): number {
    return this.#sleptUs + Math.floor(this.#scheduler.nowMs * 1000);
  }

  /** A broker looks at the clocks of its machine once a second. */
  #clockChanges(): void {
    this.#clockChangesMs = this.#scheduler.nowMs + clockSeenMs;
  }

  /** Lets time pass until the condition holds. Throws after the limit, unless `promise` is null. */
  async #pass(holds: () => boolean, limitMs: number, promise: string | null): Promise<void> {
    const endMs = this.#scheduler.nowMs + limitMs;
    while (!holds()) {
      if (this.#failure !== null) throw this.#failure;
      if (this.#scheduler.nowMs >= endMs) {
        if (promise === null) return;
        throw new Violation(`${promise}, within ${limitMs} ms`);
      }
      await this.#scheduler.advance(Math.min(stepMs, endMs - this.#scheduler.nowMs));
    }
  }

  // The process

  async #boot(): Promise<void> {
    // People start a broker only when its folder is there.
    this.#disk.setInstead(null);
    const process: SimulatedProcess = new SimulatedProcess({
      disk: this.#disk,
      scheduler: this.#scheduler,
      random: new SimulatedRandom(this.#options.seed, this.#options.isTiered ? 1000 + this.#lives++ : 5),
      tier: this.#options.isTiered
        ? { bucket: this.#bucket, localBytes: 65_536, keepUs: 0, takeOverBeforeUs: 0 }
        : undefined,
      cipher: new SimulatedCipher(),
      logOptions: {
        segmentBytes: this.#options.segmentBytes,
        slabBytes: this.#options.slabBytes,
        tailBytes: this.#options.tailBytes,
        coldBytes: this.#options.coldBytes,
        coldPageBytes: this.#options.coldPageBytes,
        zeroStepBytes: this.#options.zeroStepBytes,
        largeWriteBytes: this.#options.largeWriteBytes,
        openSegmentsMax: this.#options.openSegmentsMax,
        scanBytes: 65_536,
      },
      indexOptions: {
        keptRowBytes: this.#options.keptRowBytes,
        indexCacheBytes: this.#options.indexCacheBytes,
        rememberedBlocksMax: this.#options.rememberedBlocksMax,
        openSidecarsMax: this.#options.openSegmentsMax,
      },
      ...(this.#options.identity === null ? {} : { identity: this.#options.identity }),
      snapshotLogBytes: this.#options.snapshotLogBytes,
      housekeeping: this.#options.retention.housekeeping,
      packPauseMs: this.#options.retention.packPauseMs,
      turnDelayMsMax: this.#options.turnDelayMsMax,
      hooks: this.#hooks,
      wallUs: () => this.#wallUs(),
      sleptUs: () => this.#sleptUs,
      machineStarts: () => this.#machineStarts,
      log: (level, text) => this.#logged(level, text),
      fatal: (error) => this.#fail(new Violation(`the broker ended itself: ${error.stack}`)),
      opened: (store) => this.#opened(store),
    });
    this.#process = process;
    this.#note('boot');
    process.start().then(
      () => this.#note('serving'),
      (error: unknown) => this.#startFailed(process, error as Error),
    );
  }

  #startFailed(process: SimulatedProcess, error: Error): void {
    this.#note(`the start failed: ${error.message}`);
    if (!this.#faults.mayComplain || error instanceof Violation) this.#fail(error);
    this.#bootLater(process, 500);
  }

  /** Starts the next process, unless one was started meanwhile. */
  #bootLater(process: SimulatedProcess, delayMs: number): void {
    this.#scheduler.after(delayMs, () => {
      if (this.#process === process && this.#failure === null) void this.#boot();
    });
  }

  #logged(level: string, text: string): void {
    this.#note(`${level}: ${text}`);
    // The broker says so when ids are lost with a damaged file.
    if (text.includes('the ids in it are forgotten')) this.#auditor.dedup.mayForgetAll = true;
    if (level === 'error' && !this.#faults.mayComplain) this.#fail(new Violation(`the broker complains: ${text}`));
  }

  /** Checks the state of every opened folder against a replay of the whole log, and against the auditor. */
  async #opened(store: Store): Promise<void> {
    // All clients of a world act for the default tenant, which has queues of its own in the first shard alone.
    store.state.tenants.ownShard = 0;
    try {
      const lastDecided = await this.#checkReplay(store.state);
      this.#auditor.recovered(store.log.durableSequence, lastDecided, store.state);
      this.#auditor.progress.mayStandStill = this.#faults.hasDamagedSegments;
      this.#openedHash = await hashState(store.state);
      const moment = (): Moment | null => {
        const shard = this.#process?.shard;
        return this.#process === null || shard === undefined ? null : momentOf(this.#process, shard);
      };
      this.#auditor.timers.watch(store.state, moment);
      this.#auditor.watchGrace(store.state, moment);
      this.#note(`opened at entry ${store.log.durableSequence}`);
    } catch (error) {
      this.#fail(error as Error);
    }
  }

  /** Replays the whole log. Returns its last entry that holds decisions; a start that failed may leave a mark behind it. */
  #checkReplay(state: BrokerState): Promise<number> {
    return checkReplay(this.#disk, state, !this.#faults.hasDamagedSegments);
  }

  #crash(kind: 'power' | 'kill'): void {
    const process = this.#process;
    if (process === null || this.#isEnding) return;
    this.#takeStats();
    this.#crashes++;
    process.die();
    if (kind === 'power') this.#disk.crash();
    else this.#disk.kill();
    if (kind === 'power' && this.#options.machineStarts) {
      this.#machineStarts++;
      this.#auditor.clock.machineStarted(process.clock.nowUs());
    }
    this.#engine.loseAll();
    this.#bootLater(process, this.#random.integer(restartMsMax));
  }

  async #restart(): Promise<void> {
    const process = this.#process;
    if (process?.shard === undefined || this.#isEnding) return;
    this.#takeStats();
    try {
      await process.stop();
      this.#note('stopped');
    } catch (error) {
      // The broker complains rightly: the last bytes could not be written.
      this.#note(`the stop failed: ${(error as Error).message}`);
      if (!this.#faults.mayComplain) this.#fail(error as Error);
      process.die();
      this.#disk.kill();
    }
    this.#engine.loseAll();
    this.#bootLater(process, this.#random.integer(restartMsMax));
  }

  #sleep(us: number): void {
    this.#sleptUs += us;
    this.#auditor.hasSlept = true;
    this.#clockChanges();
    this.#auditor.progress.sleptAtUs = Number.POSITIVE_INFINITY;
    this.#scheduler.after(clockSeenMs, () => {
      if (this.#scheduler.nowMs >= this.#clockChangesMs)
        this.#auditor.progress.sleptAtUs = this.#process?.clock.nowUs() ?? 0;
    });
  }

  #takeStats(): void {
    const process = this.#process;
    const shard = process?.shard;
    // Without an open log there are no such figures.
    if (process?.store === undefined || shard?.isServing !== true) return;
    const metrics = shard.metrics();
    this.#reloads += metrics['reloads'];
    this.#snapshots += metrics['snapshots'];
    this.#coldReads += metrics['coldReads'];
    this.#reclaimed += metrics['reclaimedSegments'];
    this.#packedBytes += metrics['packedBytes'];
  }

  #compareAgainAndAgain(): void {
    this.#scheduler.after(compareEveryMs, () => {
      if (this.#process !== null && this.#failure === null) this.#compare(this.#process);
      if (!this.#isEnding) this.#compareAgainAndAgain();
    });
  }

  #compare(process: SimulatedProcess): void {
    const { store, shard } = process;
    if (store === undefined || shard === undefined) return;
    try {
      const nowUs = Math.max(process.clock.nowUs(), shard.session.context.nowUs);
      this.#auditor.compare({ state: store.state, nowUs, sequence: store.log.nextSequence - 1 });
    } catch (error) {
      this.#fail(error as Error);
    }
  }

  // The second phase

  /** Ends all faults; then all work must get done. Returns the hash of the last state. */
  async #heal(): Promise<string> {
    this.#note('healing');
    this.#faults.heal();
    this.#network.lossShare = 0;
    this.#clientsAreOver = true;
    await this.#pass(() => this.#isServing(), 60_000, 'a healed broker serves');
    // Clients finish the work that they had begun.
    await this.#pass(() => false, 12_000, null);
    await this.#pass(() => this.#isServing(), 60_000, 'a healed broker serves');
    if (this.#options.faults.wallClockSteps) await this.#setClockRight();
    if (this.#auditor.progress.mayStandStill) {
      const process = this.#process;
      void this.#restart();
      await this.#pass(() => this.#process !== process && this.#isServing(), 60_000, 'a healed broker serves');
    }
    for (const queue of this.#auditor.expected.queues.keys()) await this.#relax(queue);
    await this.#callInDistant();
    await this.#endTimers();
    for (const queue of this.#auditor.expected.queues.keys()) await this.#probe(queue);
    const drains = [...this.#auditor.expected.queues.values()].flatMap((queue) =>
      [...queue.subscriptions].filter(([, { registered }]) => registered).map(([group]) => ({ queue, group })),
    );
    for (const drain of drains) this.#drain(drain.queue, drain.group);
    // By now pops wait for paused partitions: only the end of the pause may wake them.
    await this.#pass(() => false, 500, null);
    for (const request of resumptions(this.#auditor.expected.queues.values())) {
      await this.#until((done) => this.#engine.groups.pause(request, done), `${JSON.stringify(request)} is resumed`);
    }
    await this.#pass(
      () => drains.every(({ queue, group }) => this.#isDrained(queue, group)),
      drainMsMax,
      `every message reaches every group: ${drains.map(({ queue, group }) => `${queue.name} of ${group}`).join(', ')}`,
    );
    await this.#readDeadLetters();
    if (!this.#faults.hasDamagedSegments) await this.#readEdges();
    this.#isEnding = true;
    return this.#end();
  }

  /** Sets the clock right, and checks that dates are right after a while. */
  async #setClockRight(): Promise<void> {
    this.#wallErrorUs = 0;
    this.#clockChanges();
    await this.#pass(() => false, clockHeldMs, null);
    const process = this.#process;
    if (process?.store === undefined || process.shard === undefined) return;
    this.#auditor.clock.settled(process.store.state, process.clock.nowUs());
  }

  #isServing(): boolean {
    return this.#process?.shard?.health().state === 'healthy';
  }

  /** Repeats a call until it succeeds. */
  async #until<Answer>(call: (done: (result: Result<Answer>) => void) => void, promise: string): Promise<Answer> {
    for (let attempt = 0; attempt < 100; attempt++) {
      let result: Result<Answer> | null = null;
      call((given) => {
        result = given;
      });
      await this.#pass(() => result !== null, 60_000, promise);
      const got = result as unknown as Result<Answer>;
      if (got.kind === 'answered') return got.answer;
    }
    throw new Violation(`${promise}, within 100 attempts`);
  }

  /** Resets options that hold messages back. */
  async #relax(queue: string): Promise<void> {
    const limits = { maxDeliveries: 0, maxLeaseSeconds: 0, maxLeasedPartitions: 0, maxPerSecond: 0 };
    const options = {
      delayedProcessing: 0,
      windowBuffer: 0,
      maxSize: 0,
      ttl: 0,
      retryDelay: null,
      ...withoutRetention,
      ...limits,
    };
    const request = { queue, namespace: null, task: null, mode: 'merge' as const, options };
    await this.#until<null>((done) => this.#engine.configure(request, done), `${queue} is configured`);
  }

  /** Due messages that a stepped wall clock put far away get a time that will come. */
  async #callInDistant(): Promise<void> {
    const page = await this.#until<DuePage>((done) => this.#engine.due.list(done), 'messages that wait are listed');
    for (const { messageId, dueUs } of page.rows) {
      if (dueUs < (this.#process?.clock.nowUs() ?? 0) + distantUs) continue;
      const request = { partition: null, name: messageId, due: -1 };
      await this.#until((done) => this.#engine.due.change(request, done), `${messageId} is due`);
    }
  }

  /** All timers that are due fire; the others are cancelled. */
  async #endTimers(): Promise<void> {
    const { timers } = this.#auditor;
    const isOver = (): boolean => timers.dueAt(this.#process?.clock.nowUs() ?? 0).length === 0;
    await this.#pass(isOver, timersMsMax, 'every timer that is due fires');
    for (const { queue, key } of timers.waiting()) {
      const cancel = { op: 'cancel', queue, timerKey: key, txn: null } as const;
      await this.#until((done) => this.#engine.timers.run([cancel], done), `the timer ${key} of ${queue} is cancelled`);
    }
  }

  async #probe(queue: string): Promise<void> {
    const items = Array.from({ length: 3 }, (_, i) => ({ queue, partition: `probe-${i}`, id: null, payload: `${i}` }));
    await this.#until((done) => this.#engine.push(items, done), `${queue} takes messages again`);
  }

  #drain(queue: ExpectedQueue, group: string): void {
    if (this.#failure !== null || this.#isEnding || this.#isDrained(queue, group)) return;
    const request: PopRequest = {
      target: { kind: 'queue', queue: queue.name },
      group,
      batch: 500,
      partitions: 64,
      wait: true,
      timeoutMs: 20_000,
      leaseSeconds: 20,
      subscriptionMode: 'all',
      subscriptionFrom: null,
      commitOnDelivery: false,
      conflation: false,
      backoff: false,
      autopilot: false,
    };
    this.#engine.pop(request, (result) => {
      if (result.kind !== 'answered' || result.answer.deliveries.length === 0) {
        this.#scheduler.after(100, () => this.#drain(queue, group));
      } else this.#finish(result.answer, group, () => this.#drain(queue, group));
    });
  }

  #finish(answer: PopAnswer, group: string, then: () => void): void {
    const identity = this.#process?.store?.state.identity;
    if (identity === undefined) {
      then();
      return;
    }
    const leaseId = idText(identity, answer.leaseStamp, 0, 0);
    const acks = answer.deliveries.flatMap(({ pid, records }) =>
      records.map(({ id }) => ({ id, pid: String(pid), leaseId, status: 'completed' as const, error: null })),
    );
    this.#engine.ack(group, acks, then);
  }

  #isDrained(queue: ExpectedQueue, group: string): boolean {
    if (this.#auditor.expected.queues.get(queue.name) !== queue) return true;
    return this.#auditor.progress.isDrained(queue, group, this.#process?.clock.nowUs() ?? 0);
  }

  async #readDeadLetters(): Promise<void> {
    for (const queue of [null, ...this.#auditor.expected.queues.keys()]) {
      const filter = { queue, group: null, limit: 1000, offset: 0 };
      await this.#until((done) => this.#engine.deadLetters(filter, true, done), 'dead letters are shown');
    }
    for (const queue of this.#auditor.expected.queues.keys()) {
      await this.#until<null>((done) => this.#engine.queueDetail(queue, done), `${queue} is shown`);
    }
  }

  /** Polls every partition: exactly the messages that were enqueued and not committed are delivered. */
  async #readEdges(): Promise<void> {
    const { edges } = this.#auditor;
    if (edges.messages.size === 0) return;
    for (let partition = 0; partition < edgePartitions; partition++) {
      const limit = edges.messages.size;
      const { messages } = await this.#until<Page>(
        (done) => this.#engine.edges.poll(partition, limit, 0, done),
        `partition ${partition} is polled`,
      );
      edges.polledAll(partition, messages);
    }
  }

  /** Compares the last state live, replayed, and after one more restart. Returns its hash. */
  async #end(): Promise<string> {
    const process = this.#process;
    const store = process?.store;
    if (process === null || store === undefined) throw new Violation('the broker serves to the end');
    await this.#pass(
      () => store.log.durableSequence === store.log.nextSequence - 1,
      10_000,
      'everything becomes durable',
    );
    this.#compare(process);
    await this.#checkReplay(store.state);
    this.#takeStats();
    let isStopped = false;
    process.stop().then(
      () => {
        isStopped = true;
      },
      (error: unknown) => this.#fail(error as Error),
    );
    await this.#pass(() => isStopped, 60_000, 'a broker stops');
    const hash = await hashState(store.state);
    await this.#boot();
    await this.#pass(() => this.#process?.shard !== undefined, 60_000, 'a broker starts again');
    // The hash of the opened folder counts: expired records may have been removed since.
    const again = this.#openedHash;
    if (again !== hash) throw new Violation(`after a restart the state is ${again}, before it was ${hash}`);
    return hash;
  }
}
