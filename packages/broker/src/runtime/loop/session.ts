/**
 * A session is one opened store with everything that is derived from it. The session is built whole when the folder opens; no
 * part of it is ever replaced; it is thrown away when the disk fails or the broker stops. Operations that read or change the
 * store get the session and may keep it: after its end it refuses whatever is submitted.
 *
 *   turns                  the loop, which decides one operation after the other
 *   loader                 reads from disk for decisions
 *   parkedPops …           requests that wait for messages
 *   housekeeping           work that the broker does by itself: retention, reclaiming
 *   timerFiring            makes timers fire when their time has come
 *   messages, groups …     the parts of the engine that HTTP talks to, see engine/engine.ts
 */

import type { Hasher } from '../../codec/mod.ts';
import {
  type BrokerState,
  type DecisionContext,
  GroupCounters,
  type NeedsLoad,
  QueueCounters,
  type Refusal,
  Schedule,
} from '../../core/mod.ts';
import type { Reply } from '../../engine/mod.ts';
import { Deadlines } from '../changes/deadlines.ts';
import { EphemeralDeclarations } from '../changes/ephemeral-declarations.ts';
import { KeyWatchers } from '../changes/key-watchers.ts';
import { KeyWrites } from '../changes/key-writes.ts';
import { MessageOperations } from '../changes/message-operations.ts';
import type { RedriveJobs } from '../changes/redrive.ts';
import { contentComparer } from '../changes/same-content.ts';
import { TimerFiring } from '../changes/timer-firing.ts';
import type { EphemeralQueues } from '../ephemeral/ephemeral-queues.ts';
import { JobIndexes } from '../jobs/job-indexes.ts';
import { JobKeys } from '../jobs/job-keys.ts';
import { Backfills } from '../links/backfills.ts';
import { pushFanOut } from '../links/push-fan-out.ts';
import { RouteViews } from '../links/route-views.ts';
import { LockLines } from '../locks/lock-lines.ts';
import { ActiveLogs } from '../logs/active-logs.ts';
import { Waiters } from '../pops/waiters.ts';
import { FetchWaiters } from '../reads/fetch-waiters.ts';
import { PollWaiters } from '../reads/poll-waiters.ts';
import { StatusWaiters } from '../reads/status-waiters.ts';
import type { Store } from '../store/store.ts';
import { StoreAccess } from '../store/store-access.ts';
import { PlacementOperations } from '../tenants/placement-operations.ts';
import { SharedLimits } from '../tenants/shared-limits.ts';
import { TenantOperations } from '../tenants/tenant-operations.ts';
import { TenantPace } from '../tenants/tenant-pace.ts';
import { ClaimSums } from '../upkeep/claim-sums.ts';
import { Housekeeping, housekeepingDefaults } from '../upkeep/housekeeping.ts';
import { largeQueues, largestKind } from '../upkeep/memory-causes.ts';
import { MemoryGuard } from '../upkeep/memory-guard.ts';
import { QueueKinds } from '../upkeep/queue-kinds.ts';
import type { SeriesKeeper } from '../upkeep/series-keeper.ts';
import { SnapshotKeeper } from '../upkeep/snapshot-keeper.ts';
import { stateSize } from '../upkeep/state-size.ts';
import { DraftJournal } from './draft-journal.ts';
import type { GivenUpLog } from './given-up-log.ts';
import { Idempotency } from './idempotency.ts';
import { Loader } from './loader.ts';
import { type Operation, SimpleOperation } from './operations.ts';
import { ReadyWatches } from './ready-watches.ts';
import { RunningSeeks } from './running-seeks.ts';
import { Sealer } from './sealed-journal.ts';
import { type ShardHost, type ShardOptions, type TenancyOptions, tenancyDefaults } from './shard-host.ts';
import type { Tally } from './tally.ts';
import { nobody, Turns } from './turns.ts';
import { type Walk, WalkOperation } from './walk.ts';

/** Parts that outlive a session, because they belong to the process and not to the store. */
export interface SessionOwner {
  readonly host: ShardHost;
  readonly options: ShardOptions;
  readonly tally: Tally;
  readonly givenUpLog: GivenUpLog;
  readonly redrives: RedriveJobs;
  readonly ephemeral: EphemeralQueues;
  /** Null = no figures are kept over time. */
  readonly series: SeriesKeeper | null;
  /** A read from disk failed, and not because of damaged data: the session cannot go on. */
  readFailed(error: Error): void;
}

export class Session {
  readonly host: ShardHost;
  readonly options: ShardOptions;
  readonly tenancy: TenancyOptions;
  readonly tally: Tally;
  readonly givenUpLog: GivenUpLog;
  readonly redrives: RedriveJobs;
  readonly ephemeral: EphemeralQueues;
  readonly series: SeriesKeeper | null;

  readonly store: Store;
  readonly state: BrokerState;
  readonly hasher: Hasher;
  readonly access: StoreAccess;
  readonly sealer: Sealer;
  readonly journal: DraftJournal;
  readonly schedule: Schedule;
  /** State, journal and time for the operation that is being decided. */
  readonly context: DecisionContext;

  /** Quotas of tenants on rates and on waiting requests. */
  readonly pace: TenantPace;
  /** Null = this is the only shard. */
  readonly sharedLimits: SharedLimits | null;
  readonly parkedPops: Waiters;
  readonly parkedFetches: FetchWaiters;
  readonly parkedPolls = new PollWaiters();
  readonly parkedWatches = new KeyWatchers();
  readonly parkedStatuses = new StatusWaiters((slot) => this.state.partitions.nameText(slot));
  readonly parkedLocks = new LockLines(this);
  readonly readyWatches = new ReadyWatches(this);
  readonly keyWrites: KeyWrites;

  readonly turns: Turns;
  readonly idempotency = new Idempotency(this);
  readonly loader: Loader;
  readonly snapshots: SnapshotKeeper;
  readonly housekeeping: Housekeeping;
  readonly memory: MemoryGuard | null;
  readonly timerFiring: TimerFiring;
  readonly deadlines = new Deadlines(this);
  readonly claimSums = new ClaimSums(this);
  readonly backfills = new Backfills(this);
  readonly logs = new ActiveLogs(this);
  readonly jobIndexes: JobIndexes;
  readonly jobKeys = new JobKeys(this);
  readonly routes = new RouteViews(this);
  readonly queueKinds: QueueKinds;
  readonly seeks = new RunningSeeks();

  readonly messages: MessageOperations;
  readonly ephemeralDeclarations: EphemeralDeclarations;
  readonly tenants: TenantOperations;
  readonly placements = new PlacementOperations(this);

  constructor(store: Store, owner: SessionOwner) {
    const { host, options } = owner;
    this.host = host;
    this.options = options;
    this.tally = owner.tally;
    this.givenUpLog = owner.givenUpLog;
    this.redrives = owner.redrives;
    this.ephemeral = owner.ephemeral;
    this.series = owner.series;

    const { state, hasher } = store;
    this.store = store;
    this.state = state;
    this.hasher = hasher;
    this.jobIndexes = new JobIndexes(this);
    this.access = new StoreAccess(store, host.scheduler);
    this.sealer = new Sealer(state, host);
    this.journal = new DraftJournal(store.log.draft, state, hasher, this.sealer);
    this.tenancy = { ...tenancyDefaults, ...options.tenancy };
    state.isQueenMode = options.isQueenMode ?? false;
    state.sealing = this.sealer;
    state.allMembersReadFormat = () => host.allMembersHave?.('format-18') !== false;
    state.tenants.defaults = this.tenancy.quota;
    this.sharedLimits = host.siblings === undefined ? null : new SharedLimits(this, host.siblings);
    if (this.sharedLimits !== null) state.tenants.limits = this.sharedLimits;
    this.pace = new TenantPace(
      state.tenants,
      host.clock,
      (tenant) => owner.ephemeral.useOf(tenant).waiting,
      this.sharedLimits,
    );
    this.parkedFetches = new FetchWaiters(state, this.pace);
    this.keyWrites = new KeyWrites(state.kv.history, [this.parkedWatches, this.parkedLocks]);
    this.parkedPops = new Waiters(state, this.parkedFetches, this.pace);
    this.parkedPops.watches = this.readyWatches;
    const housekeeping = { ...housekeepingDefaults, ...options.housekeeping };
    this.schedule = new Schedule(state, this.access, this.parkedPops, housekeeping.cleanupUs);
    this.schedule.statusWaiters = this.parkedStatuses;
    state.observer = this.schedule;
    this.schedule.rebuild(host.clock.nowUs());
    // What was counted while the log was read is no news.
    for (const queue of state.queueByNumber.values()) {
      queue.counters = queue.group === null ? new QueueCounters() : queue.base.counters;
      for (const subscription of queue.subscriptions) subscription.counters = new GroupCounters();
    }
    const context = {
      state,
      schedule: this.schedule,
      journal: this.journal.write,
      blocks: this.access,
      ids: this.access,
      newestIds: this.journal.newestIds,
      fanOut: pushFanOut(this),
      hasSameContent: contentComparer(host),
      jobKeys: this.jobKeys,
      tenant: nobody,
      scope: undefined,
      request: undefined,
      isStrict: false,
      nowUs: 0,
    };
    this.context = context;

    this.turns = new Turns(this, context);
    this.loader = new Loader(this, (error) => owner.readFailed(error));
    this.snapshots = new SnapshotKeeper(store, host, options.snapshotLogBytes);
    this.housekeeping = new Housekeeping(
      {
        context,
        schedule: this.schedule,
        scheduler: host.scheduler,
        access: this.access,
        backfills: this.backfills,
        logs: this.logs,
        jobIndexes: this.jobIndexes,
        jobKeys: this.jobKeys,
        store,
        submit: (operation) => this.submit(operation),
        requestSnapshot: (unlessUnderWay) => {
          this.snapshots.request(unlessUnderWay);
          this.turns.request();
        },
        roomToCopy: () => host.roomToCopy(),
        clock: host.clock,
        hasFollowers: host.hasFollowers === true,
        noteDamage: (error) => this.tally.noteDamage(error),
        log: (level, text) => host.log(level, text),
      },
      housekeeping,
    );

    this.memory = this.#guardMemory();
    this.timerFiring = new TimerFiring(this);

    this.messages = new MessageOperations(this);
    this.ephemeralDeclarations = new EphemeralDeclarations(this);
    this.tenants = new TenantOperations(this);
    this.tenants.resumeDeletions();
    this.queueKinds = new QueueKinds(this);
  }

  #guardMemory(): MemoryGuard | null {
    const { host, store, turns } = this;
    const { memory } = this.options;
    if (memory === undefined) return null;
    const guard = new MemoryGuard(memory, {
      size: () => stateSize(store),
      largestKind: () => largestKind(store),
      largeQueues: (tableBytes) => largeQueues(store.state, tableBytes),
      tenant: () => this.context.tenant,
      elapsedUs: () => host.clock.elapsedUs(),
      log: (level, text) => host.log(level, text),
    });
    store.state.tenants.memory = guard;
    memory.poll(() => {
      if (turns.ended === null) guard.check();
      else memory.report(0);
      return turns.ended === null;
    });
    return guard;
  }

  /** All requests that wait for something. */
  get parked(): readonly { endAll(): void; endOf(tenant: number): void; refuseAll(refusal: Refusal): void }[] {
    return [
      // First, so that a router which learns of an ended pop sends no other one in its place.
      this.readyWatches,
      this.parkedPops,
      this.parkedFetches,
      this.parkedPolls,
      this.parkedWatches,
      this.parkedLocks,
      this.parkedStatuses,
    ];
  }

  submit(operation: Operation): void {
    this.turns.submit(operation);
  }

  /** Submits an operation whose decision is one function of the state. */
  decide<Outcome extends object | null>(decide: () => Outcome | Refusal | NeedsLoad, reply: Reply<Outcome>): void {
    this.submit(new SimpleOperation(decide, reply));
  }

  /** Submits a read that may take several turns. */
  walk<Outcome extends object | null>(begin: () => Walk<Outcome>, reply: Reply<Outcome>): void {
    this.submit(new WalkOperation(this.turns.budget, begin, reply));
  }
}
