/**
 * The shard is one state machine with its log. It owns the session of the open store, which answers all requests, and replaces
 * that session when the disk fails:
 *
 *   serving ──log or read fails──▶ reloading ──folder opened, new session──▶ serving
 *      │                               │
 *      └────────────stop───────────────┴──▶ stopping ──all answered──▶ stopped
 *
 * When the disk fails under load, memory is ahead of the log, and nobody can say how much of it was written:
 *
 *   1. The session ends. Requests that were decided and are not durable get `outcome_unknown`. Requests that were not decided,
 *      that wait for messages, or that arrive from now on, get `retry`.
 *   2. The store is closed without another write, and its memory is given back. A session that holds nothing refuses requests.
 *   3. The folder is opened as at a start: at once, then again after 0.5 to 4 seconds, until that works.
 *   4. A new session begins with the data that is on disk.
 *
 * In a cluster one broker decides, and the others follow. There a shard begins as `reloading`: opening the folder takes until
 * its broker is the one that decides. When another one takes over, the shard goes back there. What was not durable then has no effect, so that
 * all requests without an answer get `retry`. A broker can also hand over in order: then everything is answered first.
 */

import type {
  AckItems,
  AckOutcome,
  BrokerIdentity,
  Committed,
  ExtendOutcome,
  PopOutcome,
  PushItems,
  PushOutcome,
  Refusal,
  RolledBack,
} from '../../core/mod.ts';
import { requestLimits, Timeline } from '../../core/mod.ts';
import type {
  Caller,
  Cancel,
  Engine,
  EphemeralEngine,
  HealthReport,
  Measurements,
  PlacementEngine,
  PopRequest,
  ReadReply,
  Reply,
  Runnable,
  SentTransaction,
  TenantEngine,
} from '../../engine/mod.ts';
import { OwnerMoved, StillConnecting } from '../../platform/ports/mod.ts';
import { RedriveJobs } from '../changes/redrive.ts';
import { EphemeralQueues } from '../ephemeral/ephemeral-queues.ts';
import { ephemeralDefaults } from '../ephemeral/options.ts';
import type { EphemeralHost } from '../ephemeral/queue-table.ts';
import { LeaseGrace } from '../pops/lease-grace.ts';
import { asError } from '../reads/failed-read.ts';
import { fullLimits } from '../reads/full-limits.ts';
import { Meter } from '../reads/measurements.ts';
import { givenUp } from '../store/given-up-store.ts';
import type { Store } from '../store/store.ts';
import { parkRefusal } from '../tenants/tenant-pace.ts';
import { SeriesKeeper } from '../upkeep/series-keeper.ts';
import { gaugesOf } from './gauges.ts';
import { GivenUpLog } from './given-up-log.ts';
import { refusals } from './operations.ts';
import { Session, type SessionOwner } from './session.ts';
import type { ShardHost, ShardOptions } from './shard-host.ts';
import { Tally } from './tally.ts';

/**
 * Pause before the next try, when the folder could not be opened or failed soon after it was: twice as long each time, within
 * these bounds.
 */
const reopenDelayMs = { min: 500, max: 4000 } as const;
/** A log that has worked for this long has recovered. */
const steadyUs = 10_000_000;

const diskFullDetail = 'the disk is full: pushes are refused until space is freed';
const calendarDetail = 'cron timers cannot fire, because this Node lacks their time zone: see `lanemq timers`';
/** `/health` is public, and the cause names the bucket. */
const tierDetail = 'tiered storage is failing: see `lanemq status` or the log';

type Phase = 'serving' | 'reloading' | 'handing over' | 'stopping' | 'stopped';

export class Shard implements Engine {
  readonly #host: ShardHost;
  readonly #owner: SessionOwner;
  readonly #meter = new Meter();
  readonly #tally: Tally;
  readonly #givenUpLog: GivenUpLog;
  readonly #redrives = new RedriveJobs();
  readonly #ephemeral: EphemeralQueues;
  /** Null = no folder was opened yet. */
  #session: Session | null = null;
  #phase: Phase = 'reloading';
  /** Why the shard does not serve; '' = it does. */
  #detail = '';
  /** Time at which the folder was opened again last. */
  #reopenedUs = Number.NEGATIVE_INFINITY;
  /** Pause before the folder is opened the next time. */
  #reopenDelayMs = 0;
  #reopening: Promise<void> = Promise.resolve();
  #handingOver: Promise<void> = Promise.resolve();

  /** @param store null = `host.reopen` opens it. */
  constructor(store: Store | null, host: ShardHost, options: ShardOptions) {
    this.#host = host;
    this.#tally = new Tally((text) => host.log('error', text));
    this.#givenUpLog = new GivenUpLog(host.scheduler, (text) => host.log('warn', text));
    const { clock, scheduler } = host;
    const ephemeralHost: EphemeralHost = {
      clock,
      scheduler,
      log: () => this.session.ephemeralDeclarations,
      state: () => (this.isServing || host.hasFollowers !== true ? this.session.state : (host.replica?.() ?? null)),
      isLeader: () => this.isServing,
      parkRefusal: ({ number, quota }) =>
        this.isServing
          ? this.session.pace.parkRefusal(number)
          : parkRefusal(this.#ephemeral.useOf(number).waiting, quota.maxParkedPolls),
    };
    this.#ephemeral = new EphemeralQueues(
      ephemeralHost,
      { ...ephemeralDefaults, isQueenMode: options.isQueenMode === true, ...options.ephemeral },
      requestLimits(options.stateShareBytes),
    );
    this.#owner = {
      host,
      options,
      tally: this.#tally,
      givenUpLog: this.#givenUpLog,
      redrives: this.#redrives,
      ephemeral: this.#ephemeral,
      series: host.series === undefined ? null : new SeriesKeeper(host.series),
      readFailed: (error) => this.#readFailed(error),
    };
    if (store === null) this.#open();
    else this.#begin(store);
  }

  /**
   * The session of the open store. While no store is open, one that has ended and refuses everything. Throws before the
   * first one: a broker that has never decided passes all requests on.
   */
  get session(): Session {
    if (this.#session === null) throw new Error('this broker has not been the leader yet');
    return this.#session;
  }

  /** True while requests are decided here. */
  get isServing(): boolean {
    return this.#phase === 'serving';
  }

  /** True from the moment at which a store was opened until it is given up. */
  get #hasStore(): boolean {
    return this.#session !== null && this.#phase !== 'reloading';
  }

  /** Serves no more, or still not. */
  #leave(phase: Exclude<Phase, 'serving'>, detail = ''): void {
    const wasServing = this.isServing;
    this.#phase = phase;
    this.#detail = detail;
    if (wasServing) this.#host.servingChanged?.();
  }

  #begin(store: Store): void {
    const session = new Session(store, this.#owner);
    this.#session = session;
    this.#phase = 'serving';
    this.#detail = '';
    store.log.onDurable = () => session.turns.releaseDurable();
    store.log.onFailure = (error) => this.#logFailed(session, error);
    store.log.watch();
    LeaseGrace.begin(session);
    session.turns.request();
    this.#owner.series?.begin(session);
    this.#host.servingChanged?.();
  }

  // Failure

  #logFailed(session: Session, error: Error): void {
    // The log of an ended session may fail once more while it is closed.
    if (session !== this.#session) return;
    if (this.#phase === 'serving') this.#reload(error);
    else if (this.#isDraining) {
      // Requests in flight will never be durable: the stop must not wait for them.
      this.#host.log('error', `the log failed while the last requests were answered: ${error.message}`);
      this.#endSession(this.#drainRefusal);
    }
  }

  /** The session that is open could not read from disk. */
  #readFailed(error: Error): void {
    if (this.#phase === 'serving') this.#reload(error);
    else if (this.#isDraining) {
      // Requests that were decided can still become durable; the others can be sent again after the next start.
      this.#host.log('error', `a read failed while the last requests were answered: ${error.message}`);
      this.#refuseWaiting(this.#drainRefusal);
      this.session.turns.lookDrained();
    }
  }

  /** True while no new requests are taken, and those there are are finished. */
  get #isDraining(): boolean {
    return this.#phase === 'stopping' || this.#phase === 'handing over';
  }

  get #drainRefusal(): Refusal {
    return this.#phase === 'stopping' ? refusals.stopping : refusals.ownerMoved;
  }

  #reload(error: Error): void {
    const isOwnerMoved = error instanceof OwnerMoved;
    if (isOwnerMoved) {
      this.#host.log('warn', error.message);
    } else {
      this.#host.log('error', `the log failed, reloading it: ${error.message}`);
      this.#tally.counters.reloads++;
    }
    this.#leave('reloading', error.message);
    this.#endSession(isOwnerMoved ? refusals.ownerMoved : refusals.retry, isOwnerMoved);
    this.#open();
  }

  /** Opens the folder, and begins a session when that has worked. */
  #open(): void {
    this.#replaceSession().catch((fault: unknown) => this.#host.fatal(asError(fault)));
  }

  /** Answers all requests that the session still has; the session refuses all later ones. */
  #endSession(refusal: Refusal, isOwnerMoved = false): void {
    const { loader, snapshots, turns } = this.session;
    this.#owner.series?.end();
    snapshots.stop();
    turns.end(refusal, isOwnerMoved);
    void this.session.backfills.stop();
    loader.end();
    this.#refuseWaiting(refusal);
    this.#redrives.fail(refusal.message);
    turns.lookDrained();
  }

  /** Refuses requests that are not decided: they wait for their turn, for the disk, or for messages. */
  #refuseWaiting(refusal: Refusal): void {
    const { loader, parked, turns } = this.session;
    turns.refuseQueued(refusal);
    loader.refuseReading(refusal);
    for (const waiting of parked) waiting.refuseAll(refusal);
  }

  async #replaceSession(): Promise<void> {
    if (this.#session !== null) await this.#giveUp(this.#session);
    if (this.#host.clock.nowUs() - this.#reopenedUs > steadyUs) this.#reopenDelayMs = 0;
    while (this.#phase === 'reloading') {
      const delayMs = this.#reopenDelayMs;
      this.#reopenDelayMs = Math.min(Math.max(2 * delayMs, reopenDelayMs.min), reopenDelayMs.max);
      if (delayMs > 0) {
        await new Promise<void>((resolve) => {
          this.#host.scheduler.after(delayMs, resolve);
        });
      }
      if (this.#phase === 'reloading') this.#reopening = this.#reopen();
      await this.#reopening;
    }
  }

  /** Closes the store of a session that has ended, and leaves nothing of them but what refuses requests. */
  async #giveUp({ housekeeping, store, turns }: Session): Promise<void> {
    await housekeeping.stop();
    await store.abandon();
    this.#session = new Session(givenUp(store), this.#owner);
    this.#endSession(turns.ended ?? refusals.retry);
    await this.#session.housekeeping.stop();
  }

  async #reopen(): Promise<void> {
    let store: Store;
    try {
      store = await this.#host.reopen();
    } catch (error) {
      const { message } = asError(error);
      // Leaving the cluster and waiting for the first connection are not faults.
      if (message !== this.#detail && !(error instanceof OwnerMoved || error instanceof StillConnecting))
        this.#host.log('error', `the data directory cannot be opened yet: ${message}`);
      this.#detail = message;
      return;
    }
    if (this.#phase !== 'reloading') {
      await store.abandon();
      return;
    }
    this.#reopenedUs = this.#host.clock.nowUs();
    this.#begin(store);
    this.#host.log('info', 'the log is open');
  }

  // Hand over, and stop

  /**
   * Gives the log up in order, so that another broker of the cluster can decide: ends the waits for messages (see `ShardHost.waitsGoOn`), finishes
   * requests in flight, closes the store, and opens the folder again. Resolves when the store is closed. Does nothing unless this
   * broker decides.
   */
  handOver(): Promise<void> {
    if (this.#phase === 'serving') this.#handingOver = this.#releaseSession();
    return this.#handingOver;
  }

  async #releaseSession(): Promise<void> {
    const { housekeeping, parked, store, turns } = this.session;
    const waitsGoOn = this.#host.waitsGoOn === true;
    this.#redrives.fail(refusals.ownerMoved.message);
    if (!waitsGoOn) for (const waiting of parked) waiting.endAll();
    this.#leave('handing over');
    if (waitsGoOn) for (const waiting of parked) waiting.refuseAll(refusals.ownerMoved);
    await turns.drain(refusals.ownerMoved);
    this.#leave('reloading', refusals.ownerMoved.message);
    this.#endSession(refusals.ownerMoved, true);
    await housekeeping.stop();
    try {
      await store.close();
    } catch (error) {
      this.#host.log('error', `the log could not be closed: ${asError(error).message}`);
    }
    // Nothing has failed, however often the log changes hands.
    this.#reopenDelayMs = 0;
    this.#open();
  }

  /** Decides and writes nothing more, because the state cannot be trusted. `stop` must follow. */
  halt(): void {
    if (this.#phase === 'stopped') return;
    this.#leave('stopping');
    if (this.#session !== null) this.#endSession(refusals.stopping);
  }

  /** Answers waiting requests with the messages there are, finishes requests in flight, closes the log. Takes no new requests. */
  async stop(): Promise<void> {
    await this.#handingOver;
    if (this.#phase === 'stopped') return;
    this.#ephemeral.close();
    if (this.#session === null) {
      this.#phase = 'stopped';
      await this.#reopening;
      return;
    }
    const { housekeeping, parked, store, turns } = this.#session;
    this.#redrives.fail(refusals.stopping.message);
    const wasServing = this.#phase === 'serving';
    if (wasServing) {
      for (const waiting of parked) waiting.endAll();
      this.#leave('stopping');
      await turns.drain(refusals.stopping);
    }
    this.#phase = 'stopped';
    await this.#reopening;
    this.#endSession(refusals.stopping);
    this.#givenUpLog.close();
    await housekeeping.stop();
    if (wasServing) await store.close();
    else await store.abandon();
  }

  // Engine: the session answers

  #replicated: Pick<Engine, 'identity' | 'timeline'> | null = null;

  /** A broker that has never led routes requests with the id salt and timeline of its replica. */
  get #basis(): Pick<Engine, 'identity' | 'timeline'> {
    if (this.#session !== null) return this.#session.state;
    const state = this.#host.replica?.();
    if (state !== undefined) this.#replicated = { identity: state.identity, timeline: state.timeline };
    // Times from other shards are only converted to stamps and back, so without a replica any timeline will do.
    const { identity } = this.#host;
    if (identity !== undefined) this.#replicated ??= { identity, timeline: new Timeline() };
    return this.#replicated ?? this.session.state;
  }

  get identity(): BrokerIdentity {
    return this.#basis.identity;
  }

  get timeline(): Timeline {
    return this.#basis.timeline;
  }

  nowUs(): number {
    return this.#host.clock.nowUs();
  }

  run<In, R>(operation: Runnable<In, R, Session>, input: In, reply: R): Cancel | undefined {
    const cancel = operation.run(this.session, input, reply);
    return typeof cancel === 'function' ? (cancel as Cancel) : undefined;
  }

  push(items: PushItems, reply: Reply<PushOutcome>): void {
    this.session.messages.push(items, reply);
  }

  pop(request: PopRequest, reply: ReadReply<PopOutcome>): () => void {
    return this.session.messages.pop(request, reply);
  }

  ack(group: string, items: AckItems, reply: Reply<AckOutcome>): void {
    this.session.messages.ack(group, items, reply);
  }

  transact(request: SentTransaction, reply: Reply<Committed | RolledBack>): void {
    this.session.messages.transact(request, reply);
  }

  handBack(leaseStamp: number, caller: Caller): void {
    this.session.messages.handBack(leaseStamp, caller);
  }

  extendLease(leaseStamp: number, seconds: number, reply: Reply<ExtendOutcome>, confirms = false): void {
    this.session.messages.extendLease(leaseStamp, seconds, reply, confirms);
  }

  get ephemeral(): EphemeralEngine {
    return this.#ephemeral;
  }

  get placements(): PlacementEngine {
    return this.session.placements;
  }

  get tenants(): TenantEngine {
    return this.session.tenants;
  }

  get memoryRefusal(): Refusal | null {
    return this.#session?.memory?.exhausted ?? null;
  }

  /** The most urgent problem. */
  #concern(isTierFailing: boolean): Pick<HealthReport, 'detail' | 'detailCode'> {
    const memory = this.#session?.memory;
    if (this.#detail) return { detail: this.#detail };
    if (this.#host.isDiskFull()) return { detail: diskFullDetail, detailCode: 'disk_full' };
    if (this.#tally.damage) return { detail: this.#tally.damage };
    const others = this.#hasStore ? fullLimits(this.session.state) : [];
    if (this.#hasStore && this.session.timerFiring.isCalendarFailing) others.push(calendarDetail);
    if (isTierFailing && !memory?.detail && others.length === 0)
      return { detail: tierDetail, detailCode: 'tier_failing' };
    const ofMemory = memory?.detail || memory?.warning || '';
    const detail = [...others, ofMemory, isTierFailing && !memory?.detail && tierDetail].filter(Boolean).join('; ');
    return ofMemory && memory?.blamesPartitions ? { detail, detailCode: 'partition_memory' } : { detail };
  }

  health(): HealthReport {
    const store = this.#session?.store;
    const isServing = this.#phase === 'serving';
    const tier = isServing ? this.session.housekeeping.reclaimer.tiering?.report() : undefined;
    return {
      state: isServing ? 'healthy' : this.#phase === 'reloading' ? 'settling' : 'stopping',
      ...this.#concern(Boolean(tier?.problem)),
      epoch: store?.epoch ?? 0,
      sequence: (store?.log.nextSequence ?? 1) - 1,
      durableSequence: store?.log.durableSequence ?? 0,
      storageReady: isServing,
      ...(tier && { tier }),
    };
  }

  metrics(): Readonly<Record<string, number>> {
    const disk = { diskFull: this.#host.isDiskFull() ? 1 : 0, diskUsedRatio: this.#host.diskUsedShare() };
    const gauges = this.#hasStore ? gaugesOf(this.session) : {};
    return { ...this.#tally.counters, ...disk, ...gauges, ...this.#ephemeral.metrics() };
  }

  measurements(): Measurements {
    return { ...this.#meter.measure(this.#hasStore ? this.session : null), commits: this.#tally.commits };
  }
}
