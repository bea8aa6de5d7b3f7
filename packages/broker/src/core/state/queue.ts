/** Queues and their subscriptions: few, so plain objects. */

import {
  type optInOptions,
  type QueueOptionName,
  type QueueOptions,
  queueOptionTable,
  sparseQueueOptions,
} from '@lanemq/protocol';
import { AccountOverrides } from '../accounts/account-settings.ts';
import type { BackfillProgress, HoldRecord } from '../links/link-records.ts';
import type { Route } from '../links/link-state.ts';
import type {
  PartitionRateRecord,
  PauseTerms,
  Pool,
  QueueRecord,
  SubscriptionMode,
  SubscriptionRecord,
} from '../record-kinds.ts';
import { grownInt32 } from './columns.ts';
import { GroupCounters } from './group-counters.ts';
import type { PartitionTable } from './partition-table.ts';
import { QueueCounters } from './queue-counters.ts';
import { firstShardField, type Tenant } from './tenants.ts';

/** The group of requests that name none. It always starts with everything. */
export const defaultGroup = '__QUEUE_MODE__';

export const usPerSecond = 1_000_000;
export const usPerMs = 1000;

/** Default options of a queue that is configured. Sparse options are missing while they have their default. */
export const defaultOptions = Object.freeze(
  Object.fromEntries(
    Object.entries(queueOptionTable)
      .filter(([name]) => !sparseQueueOptions.some((sparse) => sparse === name))
      .map(([name, facts]) => [name, facts.default]),
  ),
) as unknown as QueueOptions;

/** Default options of a queue that a push or pop made. */
export const implicitOptions: QueueOptions = Object.freeze({
  ...defaultOptions,
  leaseTime: 60,
  retentionSinkHoldMaxSeconds: 0,
});

/** Labels of a queue that was made by a push or pop: the first two parts of its dotted name. */
export function labelsOf(name: string): { namespace: string; task: string } {
  const parts = name.split('.');
  return { namespace: parts[0] ?? '', task: parts[1] ?? '' };
}

const none: readonly never[] = [];

export class Queue {
  /** A job has had a priority, or a deadline, since the state was loaded. Other queues skip the lookups. */
  hasPriorities = false;
  hasExpiringJobs = false;
  /** In memory only: no job has expired after this stamp. 0 = not known yet. */
  lastExpiryUs = 0;
  /** See `QueueRecord.isAnnounced`. */
  #isAnnounced: boolean | undefined;
  /** See `QueueRecord.deletedFilters`. */
  deletedFilters: readonly string[] = none;
  readonly number: number;
  /** Number of the tenant whose it is. */
  readonly tenant: number;
  /** The same tenant: what the queue holds counts as its use. */
  readonly owner: Tenant;
  readonly name: string;
  namespace: string;
  task: string;
  options: QueueOptions;
  /** Options that a client set, even to their default. */
  setOptions: readonly QueueOptionName[] = [];
  readonly createdAtUs: number;
  readonly subscriptions: Subscription[] = [];
  readonly #byGroup = new Map<string, Subscription>();
  /** Latest start of the groups that do not begin with the oldest record. */
  newestStartUs = 0;
  /** Number of registered groups: each of them has a position in every partition sooner or later. */
  registrations = 0;
  counters = new QueueCounters();
  /** Slots of the partitions in creation order, in the first `slotCount` elements. */
  slots = new Int32Array(4);
  slotCount = 0;
  /** Stamp of the newest append. */
  lastWriteUs = 0;
  retainedRecords = 0;
  retainedBytes = 0;
  /** Bytes of the logs of its messages. */
  logBytes = 0;
  deadLetterCount = 0;
  /** Number of partitions that hold records. */
  filledSlots = 0;
  /** Stamp since which the queue is paused; 0 = not paused. */
  pausedAtUs = 0;
  pauseTerms: PauseTerms | null = null;
  /** Options in the units of the core; 0 = off. */
  windowUs = 0;
  delayUs = 0;
  dedupUs = 0;
  /** `dedupWindowSeconds`. It exceeds `dedupUs` if `forgetAfterSeconds` shortens the window. */
  dedupMaxUs = 0;
  /** See `QueueRecord.idsSinceUs`. */
  idsSinceUs = 0;
  /** Records older than this are not delivered: the shorter of ttl and `ageUs`; 0 = no limit. */
  lifetimeUs = 0;
  /**
   * Appends older than `ageUs` are removed, consumed or not; those older than `completedUs` once every group has
   * consumed them.
   */
  ageUs = 0;
  completedUs = 0;
  /** Longest a lease may last however often it is extended, microseconds; 0 = no bound. */
  leaseMaxUs = 0;
  /** Deliveries after which a record that stays unsettled is given up; 0 = no bound. */
  deliveriesMax = 0;
  /** Partitions that one group may have under lease; 0 = no bound. */
  leasedMax = 0;
  /** Records delivered to one group per second by this shard; 0 = no bound. */
  perSecondMax = 0;
  /** Records delivered to one group per second from one partition; 0 = no bound. */
  partitionRate = 0;
  /** Limits of single partitions, by the hash of their names. A hidden queue uses those of its base. */
  readonly rateOverrides = new Map<number, readonly PartitionRateRecord[]>();
  /** '' = the queue has no accounts. */
  accountSeparator = '';
  /** A hidden queue uses those of its base. */
  readonly accountOverrides: AccountOverrides = new AccountOverrides();
  /** Milliseconds before each retry; empty = the retry policy decides. */
  retrySchedule: readonly number[] = none;
  /** Every lease has the retry policy `backoff`. */
  forcesBackoff = false;
  /** `partitionIdleSeconds`; 0 = off. */
  idleUs = 0;
  /** `forgetAfterSeconds`; 0 = off. */
  forgetUs = 0;
  /** Shards over which the partitions are spread; 0 = this shard has them all. */
  spread = 0;
  /** The lowest of those shards. */
  readonly firstShard: number;
  /** Unfinished records that the queue may hold; 0 = no bound. */
  sizeMax = 0;
  /** Rank in a pop by namespace or task. */
  priority = 0;
  /** `minPopWaitTime`; 0 = off. */
  popWaitMs = 0;
  /** True when the options can hold a partition back until some time: windowBuffer or delayedProcessing. */
  holds = false;
  /** For the hidden queue of a filtered group: the queue that clients name, and the group. Otherwise itself and null. */
  readonly base: Queue;
  readonly group: string | null;
  /** The hidden queues of its filtered groups, by number. */
  filtered: readonly Queue[] = none;
  /** Null = an ordinary queue. */
  route: Route | null = null;
  backfill: BackfillProgress | null = null;
  /** Queues that have this one as a source, hidden ones included, by number. */
  readers: readonly Queue[] = none;
  /** The holds on this queue, and the queues that it has holds on. */
  linkHolds: readonly HoldRecord[] = none;
  origins: readonly Queue[] = none;
  /**
   * Derived by housekeeping. An unacked link has at least the stamp `unackedSinceUs`, or else its origin partition is in
   * `unackedOriginsUs`, with the stamp of the oldest payload that such links need there.
   */
  unackedSinceUs = 0;
  unackedOriginsUs: ReadonlyMap<number, number> | null = null;
  /** The lowest stamp given to `rewind` since housekeeping began to derive those. */
  rewoundToUs = 0;

  constructor(record: QueueRecord, owner: Tenant, base?: Queue) {
    this.base = base ?? this;
    this.group = record.filterOf?.group ?? null;
    this.counters = this.base.counters;
    this.number = record.number;
    this.tenant = record.tenant;
    this.owner = owner;
    this.name = record.name;
    this.firstShard = record.firstShard ?? 0;
    this.createdAtUs = record.createdAtUs;
    this.namespace = record.namespace;
    this.task = record.task;
    this.options = record.options;
    this.set(record);
  }

  /**
   * Takes over the options of a record. Returns which rules changed: `holds`, for holding partitions back, and
   * `expiry`, for removing records.
   */
  set(record: QueueRecord): { holds: boolean; expiry: boolean } {
    const { windowUs, delayUs, ageUs, completedUs, forgetUs, deliveriesMax, partitionRate } = this;
    const keptEmptyUs = this.keptEmptyUs(0);
    const { retryDelay } = this.options;
    const boundsDeliveries = this.isSet('maxDeliveries');
    if (record.pausedAtUs !== undefined) {
      this.pausedAtUs = record.pausedAtUs;
      this.pauseTerms = record.pauseTerms ?? null;
    }
    this.namespace = record.namespace;
    this.task = record.task;
    const options = record.options;
    this.options = options;
    this.setOptions = record.setOptions;
    this.idsSinceUs = record.idsSinceUs ?? 0;
    this.#isAnnounced ||= record.isAnnounced ?? this.#isAnnounced;
    if (this.group === null) this.deletedFilters = record.deletedFilters ?? this.deletedFilters;
    this.windowUs = options.windowBuffer * usPerSecond;
    this.delayUs = options.delayedProcessing * usPerSecond;
    this.forgetUs = (options.forgetAfterSeconds ?? 0) * usPerSecond;
    this.dedupMaxUs = options.dedupWindowSeconds * usPerSecond;
    this.dedupUs = this.dedupMaxUs;
    if (this.forgetUs > 0 && !this.isSet('dedupWindowSeconds')) this.dedupUs = Math.min(this.dedupUs, this.forgetUs);
    const ttlUs = this.#inEffect('ttl') * usPerSecond;
    // Records of early logs lack these options.
    this.leaseMaxUs = (options.maxLeaseSeconds ?? 0) * usPerSecond;
    this.deliveriesMax = options.maxDeliveries ?? 0;
    this.spread = options.spread ?? 0;
    this.sizeMax = this.#inEffect('maxSize');
    this.priority = this.#inEffect('priority');
    this.popWaitMs = this.#inEffect('minPopWaitTime');
    this.leasedMax = options.maxLeasedPartitions ?? 0;
    this.perSecondMax = (options.maxPerSecond ?? 0) / Math.max(1, this.spread);
    this.partitionRate = options.maxPerSecondPerPartition ?? 0;
    this.accountSeparator = options.accountSeparator ?? '';
    this.retrySchedule = options.retrySchedule ?? none;
    this.forcesBackoff = options.retryPolicy === 'backoff' || this.retrySchedule.length > 0;
    this.idleUs = (options.partitionIdleSeconds ?? 0) * usPerSecond;
    if (this.spread > 0) this.owner.limitsVersion++;
    this.holds = this.windowUs > 0 || this.delayUs > 0;
    const retentionUs = options.retentionEnabled ? options.retentionSeconds * usPerSecond : 0;
    this.ageUs = shorter(retentionUs, options.maxWaitTimeSeconds * usPerSecond);
    this.completedUs =
      (options.retentionEnabled ? options.completedRetentionSeconds * usPerSecond : 0) || this.forgetUs;
    this.lifetimeUs = shorter(ttlUs, this.ageUs);
    return {
      holds:
        windowUs !== this.windowUs ||
        delayUs !== this.delayUs ||
        partitionRate !== this.partitionRate ||
        // The retry delay of a message whose lease was lost follows from these options.
        retryDelay !== options.retryDelay ||
        deliveriesMax !== this.deliveriesMax ||
        boundsDeliveries !== this.isSet('maxDeliveries'),
      expiry:
        ageUs !== this.ageUs ||
        completedUs !== this.completedUs ||
        forgetUs !== this.forgetUs ||
        keptEmptyUs !== this.keptEmptyUs(0),
    };
  }

  /** The deduplication window of a partition. `forgetAfterSeconds` does not shorten it for a job that is still retained. */
  dedupWindowUs(partitions: PartitionTable, slot: number, nowUs: number): number {
    if (this.dedupUs === this.dedupMaxUs || slot < 0 || partitions.isEmpty(slot)) return this.dedupUs;
    return Math.min(this.dedupMaxUs, Math.max(this.dedupUs, nowUs - partitions.oldestStampUs(slot)));
  }

  /** The deduplication index has every ID from this stamp on. A longer window does not bring back what it has dropped. */
  indexedSinceUs(nowUs: number): number {
    return Math.max(this.idsSinceUs, nowUs - Math.max(this.completedUs, this.dedupMaxUs));
  }

  /** See core/jobs/task-queues.ts. */
  get isTaskQueue(): boolean {
    return this.base.#isAnnounced === true;
  }

  /** See core/decisions/history.ts. */
  get isHistory(): boolean {
    return this.options.kind === 'history';
  }

  /** False for a queue of an earlier release that the upgrade has yet to mark. */
  get isKindStored(): boolean {
    return this.#isAnnounced !== undefined;
  }

  /** True when it has `forgetAfterSeconds` and no links, whatever its kind. Its jobs keep their records and IDs until they are forgotten. */
  get hasJobRetention(): boolean {
    return this.forgetUs > 0 && this.origins.length === 0;
  }

  /** Whether an unfinished job keeps its key. Where only named groups consume, the default group would never finish it. */
  get holdsJobKeys(): boolean {
    if (this.isTaskQueue || this.hasJobRetention) return true;
    return this.subscriptions.length === 0 || this.subscription(defaultGroup) !== undefined;
  }

  /**
   * Until a queue has a consumer, no cursor passes the jobs that expire or are cancelled, and no worker has applied its
   * options. They are forgotten after this time anyway; 0 = the queue has a consumer, or keeps them.
   */
  get unconsumedForgetUs(): number {
    const isDefault = this.hasExpiringJobs && !this.isSet('forgetAfterSeconds');
    if (this.forgetUs === 0 && !isDefault) return 0;
    if (this.readers.length > 0 || this.subscriptions.some((each) => each.isConsumer)) return 0;
    return this.completedUs || (this.ageUs > 0 ? 0 : forgetUsDefault);
  }

  /** How long finished messages stay; 0 = for ever. */
  get keptFinishedUs(): number {
    return this.completedUs || this.unconsumedForgetUs;
  }

  /** True when `keptFinishedUs` counts from the end of each job, not from its push. */
  get forgetsJobs(): boolean {
    return this.forgetUs > 0 || this.unconsumedForgetUs > 0;
  }

  /** True when a message may be removed for being finished within a minute of its end. */
  get forgetsSoon(): boolean {
    return this.keptFinishedUs > 0 && (!this.forgetsJobs || this.keptFinishedUs < 60 * usPerSecond);
  }

  /** True when `forgetAfterSeconds` applies to its messages, or to the payloads of its links. */
  get hasForgettableJobs(): boolean {
    return this.forgetUs > 0 || this.origins.some(({ forgetUs }) => forgetUs > 0);
  }

  /** How long an empty partition stays after its last use; 0 = for ever. `cleanupUs`: the broker's default. */
  keptEmptyUs(cleanupUs: number): number {
    if (this.isHistory) return 0;
    const idleUs = this.idleUs || this.forgetUs || this.unconsumedForgetUs;
    if (idleUs > 0) return Math.max(idleUs, this.dedupUs);
    return cleanupUs > 0 && this.isSet('dedupWindowSeconds') ? Math.max(cleanupUs, this.dedupUs) : cleanupUs;
  }

  overrideRate(record: PartitionRateRecord): void {
    const others =
      this.rateOverrides.get(record.nameHash)?.filter(({ partition }) => partition !== record.partition) ?? [];
    if (record.perSecond !== null) others.push(record);
    if (others.length === 0) this.rateOverrides.delete(record.nameHash);
    else this.rateOverrides.set(record.nameHash, others);
  }

  /** True when a client set the option, even to its default. */
  isSet(option: QueueOptionName): boolean {
    return this.setOptions.includes(option);
  }

  #inEffect(option: (typeof optInOptions)[number]): number {
    return this.isSet(option) ? this.options[option] : 0;
  }

  /** Removes the slots at these positions, ascending; the others keep their order. */
  removeSlots(positions: readonly number[]): void {
    const { slots } = this;
    let kept = positions[0] ?? this.slotCount;
    positions.forEach((position, i) => {
      const until = positions[i + 1] ?? this.slotCount;
      slots.copyWithin(kept, position + 1, until);
      kept += until - position - 1;
    });
    this.slotCount = kept;
    this.owner.partitions -= positions.length;
    this.owner.positions -= positions.length * this.registrations;
  }

  record(): QueueRecord {
    return {
      number: this.number,
      tenant: this.tenant,
      name: this.name,
      namespace: this.namespace,
      task: this.task,
      options: this.options,
      setOptions: this.setOptions,
      createdAtUs: this.createdAtUs,
      ...(this.pausedAtUs > 0 ? { pausedAtUs: this.pausedAtUs } : {}),
      ...(this.pauseTerms !== null ? { pauseTerms: this.pauseTerms } : {}),
      ...(this.idsSinceUs > 0 ? { idsSinceUs: this.idsSinceUs } : {}),
      ...(this.#isAnnounced === undefined ? {} : { isAnnounced: this.#isAnnounced }),
      ...(this.deletedFilters.length > 0 ? { deletedFilters: this.deletedFilters } : {}),
      ...firstShardField(this.firstShard),
      ...(this.group !== null ? { filterOf: { queue: this.base.number, group: this.group } } : {}),
    };
  }

  /** Notes that older messages than before may be unacked now, from the stamp `toUs` on. */
  rewind(toUs = 0): void {
    this.unackedSinceUs = Math.min(this.unackedSinceUs, toUs);
    this.rewoundToUs = Math.min(this.rewoundToUs, toUs);
  }

  addSlot(slot: number): void {
    if (this.slotCount === this.slots.length) this.slots = grownInt32(this.slots, this.slotCount * 2);
    this.slots[this.slotCount++] = slot;
    this.owner.partitions++;
    this.owner.positions += this.registrations;
  }

  /** The queue that has the group's partitions and cursors: this one, unless the group is filtered. */
  forGroup(group: string | null): Queue {
    for (const hidden of this.filtered) if (hidden.group === group) return hidden;
    return this;
  }

  /** `subscriptions` with those of filtered groups. */
  get groups(): readonly Subscription[] {
    return this.filtered.length === 0
      ? this.subscriptions
      : [this, ...this.filtered].flatMap((each) => each.subscriptions);
  }

  /** The filter of a hidden queue. */
  get where(): string | null {
    return this.group === null ? null : (this.route?.sources[0].text ?? null);
  }

  subscription(group: string): Subscription | undefined {
    return this.#byGroup.get(group);
  }

  addSubscription(subscription: Subscription): void {
    this.subscriptions.push(subscription);
    // A group that starts again has two for a moment; the older one counts until it is removed.
    if (!this.#byGroup.has(subscription.group)) this.#byGroup.set(subscription.group, subscription);
  }

  removeSubscription(subscription: Subscription): void {
    const { group } = subscription;
    this.subscriptions.splice(this.subscriptions.indexOf(subscription), 1);
    const next = this.subscriptions.find((each) => each.group === group);
    if (next === undefined) this.#byGroup.delete(group);
    else this.#byGroup.set(group, next);
  }

  /**
   * Unfinished messages: those that the slowest consuming group or reader has not settled, or all messages when no group
   * consumes. `planned`: changes by acknowledgements that are decided and not yet written. `ignored`: how many
   * of a group's messages, or of all, do not count.
   */
  depth(
    planned: ReadonlyMap<Subscription, PendingChange> | null = null,
    ignored = (_queue: Queue, _group: Subscription | null): number => 0,
    asked?: Set<Queue>,
  ): number {
    let worst = -1;
    for (const subscription of this.subscriptions) {
      const change = planned?.get(subscription) ?? unchanged;
      if (subscription.consumesAfter(change))
        worst = Math.max(worst, subscription.pending() - change.settled - ignored(this, subscription));
    }
    for (const reader of this.readers) {
      // Each queue of a chain is asked once, however many paths lead to it.
      if (!asked?.has(reader)) worst = Math.max(worst, reader.depth(planned, ignored, asked?.add(reader) ?? new Set()));
    }
    return worst < 0 && this.readers.length === 0 ? this.retainedRecords - ignored(this, null) : worst;
  }
}

/** As in the task SDKs. */
const forgetUsDefault = 3600 * usPerSecond;

/** The shorter of two durations, where 0 means "no limit". */
function shorter(a: number, b: number): number {
  return a === 0 || b === 0 ? a + b : Math.min(a, b);
}

/** Change that planned acknowledgements make to a subscription. */
export interface PendingChange {
  /** Records that stop being pending. */
  readonly settled: number;
  /** Records that count as consumed. */
  readonly consumed: number;
  /** Change in the number of partitions under a live lease. */
  readonly leases: number;
}

const unchanged: PendingChange = { settled: 0, consumed: 0, leases: 0 };

/** One group on one queue. */
export class Subscription {
  readonly number: number;
  readonly queue: Queue;
  readonly group: string;
  mode: SubscriptionMode;
  sinceUs: number;
  conflation: boolean;
  registered: boolean;
  awaitsPop: boolean;
  /** Time of the registration; before that, time of the first request that named the group. */
  createdAtUs: number;
  /**
   * `placedRecords`: records in the partitions where the group has a position. `placedPending`: those of them beyond
   * the position.
   */
  placedRecords = 0;
  placedPending = 0;
  /** Records that the group gets again although its positions are beyond them. */
  revisits = 0;
  consumed = 0;
  /** Cursors with a position; those of them in partitions that hold records; those of them with unsettled records. */
  placedCursors = 0;
  placedFilled = 0;
  placedBehind = 0;
  /** Derived: rows of the cursor table, also those without a position. */
  cursorRows = 0;
  /** Stamp since which the group is paused; 0 = not paused. */
  pausedAtUs: number;
  pauseTerms: PauseTerms | null;
  restarted: boolean;
  /** See `SubscriptionRecord`; Infinity = never. */
  positionDroppedUs: number;
  droppedNameHashes: readonly number[] | null;
  pools: readonly Pool[];
  counters = new GroupCounters();
  /** Derived, kept by the schedule: partitions under a live lease, and the stamp of the latest pop. */
  leasedPartitions = 0;
  lastPopUs = 0;
  /** Derived: partitions whose suspect waits for another worker, and when a hold of the whole group was last seen to apply. */
  skippedPartitions = 0;
  heldAtUs = 0;
  /** Derived, kept by pops by namespace or task: the last one left a message here that must be alone in an answer. */
  isOwed = false;
  /** Derived, kept by the same pops: the number of the last turn, and the queue of higher priority that filled the last one. */
  turn = 0;
  outrankedBy: string | null = null;
  /** Derived: stamps of leases that were returned unhandled, by pid, until the next delivery. See rates.ts. */
  unbegun: Map<number, number> | null = null;
  /** Records removed before the group had settled them, counted since this state was loaded. */
  missed = 0;
  /** Derived: the bucket of `maxPerSecond`. See rate-limiter.ts. */
  rateFreeAtUs = 0;

  constructor(queue: Queue, record: SubscriptionRecord) {
    this.number = record.number;
    this.queue = queue;
    this.group = record.group;
    this.createdAtUs = record.createdAtUs;
    this.mode = record.mode;
    this.sinceUs = record.sinceUs;
    this.conflation = record.conflation;
    this.registered = record.registered;
    this.awaitsPop = record.awaitsPop === true;
    this.pausedAtUs = record.pausedAtUs ?? 0;
    this.pauseTerms = record.pauseTerms ?? null;
    this.restarted = record.restarted ?? false;
    this.positionDroppedUs = record.positionDroppedUs ?? Number.POSITIVE_INFINITY;
    this.droppedNameHashes = record.droppedNameHashes ?? null;
    this.pools = record.pools ?? none;
    this.#noteStart();
  }

  #noteStart(): void {
    if (this.mode !== 'all') this.queue.newestStartUs = Math.max(this.queue.newestStartUs, this.sinceUs);
  }

  /** Takes over the values of a record. True when the start of the group or its registration changed. */
  set(record: SubscriptionRecord): boolean {
    const isSame =
      this.mode === record.mode && this.sinceUs === record.sinceUs && this.registered === record.registered;
    if (record.pausedAtUs !== undefined) {
      this.pausedAtUs = record.pausedAtUs;
      this.pauseTerms = record.pauseTerms ?? null;
    }
    if (record.restarted !== undefined) this.restarted = record.restarted;
    this.positionDroppedUs = record.positionDroppedUs ?? Number.POSITIVE_INFINITY;
    this.droppedNameHashes = record.droppedNameHashes ?? null;
    this.pools = record.pools ?? none;
    this.mode = record.mode;
    this.sinceUs = record.sinceUs;
    this.conflation = record.conflation;
    this.registered = record.registered;
    this.awaitsPop = record.awaitsPop === true;
    this.createdAtUs = record.createdAtUs;
    this.#noteStart();
    return !isSame;
  }

  /**
   * Positions that count as use of the tenant. Those of a registered group count from the beginning, though it gets them one
   * by one: once it is there, nothing can refuse them any more.
   */
  get positions(): number {
    return this.registered ? this.queue.slotCount : this.cursorRows;
  }

  /** True when pops of the group get nothing, because the group or the whole queue is paused. */
  get isPaused(): boolean {
    return this.pausedAtUs !== 0 || this.queue.pausedAtUs !== 0;
  }

  record(): SubscriptionRecord {
    return {
      number: this.number,
      queueNumber: this.queue.number,
      group: this.group,
      mode: this.mode,
      sinceUs: this.sinceUs,
      conflation: this.conflation,
      registered: this.registered,
      createdAtUs: this.createdAtUs,
      ...(this.pausedAtUs > 0 ? { pausedAtUs: this.pausedAtUs } : {}),
      ...(this.pauseTerms !== null ? { pauseTerms: this.pauseTerms } : {}),
      ...(this.restarted ? { restarted: true } : {}),
      ...(Number.isFinite(this.positionDroppedUs) ? { positionDroppedUs: this.positionDroppedUs } : {}),
      ...(this.droppedNameHashes !== null ? { droppedNameHashes: this.droppedNameHashes } : {}),
      ...(this.pools.length > 0 ? { pools: this.pools } : {}),
      ...(this.awaitsPop ? { awaitsPop: true } : {}),
    };
  }

  /**
   * False for a group that only looked: its pops named single partitions, and it neither settled a record nor has one
   * under lease. Its deliveries do not count as consumed.
   */
  get isConsumer(): boolean {
    return this.consumesAfter(unchanged);
  }

  /** `isConsumer` after a planned change. */
  consumesAfter({ consumed, leases }: PendingChange): boolean {
    return this.registered || this.consumed + consumed > 0 || this.leasedPartitions + leases > 0;
  }

  /** Partitions with records that the group has not settled; exact when `isCountExact`. */
  partitionsBehind(): number {
    const elsewhere = this.registered && this.mode === 'all' ? this.queue.filledSlots - this.placedFilled : 0;
    return this.placedBehind + elsewhere;
  }

  /**
   * True when `pending` and `partitionsBehind` are exact. A group that starts at a time before its registration may
   * have records to get in partitions where it has no position yet; those are not counted.
   */
  get isCountExact(): boolean {
    if (!this.registered || this.mode === 'all' || this.placedRecords === this.queue.retainedRecords) return true;
    return this.mode === 'new' && !this.restarted;
  }

  /**
   * True when the group has neither consumed nor will get some of the records. May be false by mistake: partitions
   * without a position of the group are not always counted, and a record consumed twice counts twice.
   */
  get hasPassedOver(): boolean {
    const elsewhere = this.isCountExact ? this.queue.retainedRecords - this.placedRecords : 0;
    return elsewhere > 0 || this.consumed + this.placedPending < this.placedRecords;
  }

  /**
   * Records that the group has not settled, revisits included. Exact for mode `all`; in other modes partitions without
   * a position count nothing.
   */
  pending(): number {
    const elsewhere = this.registered && this.mode === 'all' ? this.queue.retainedRecords - this.placedRecords : 0;
    return this.placedPending + elsewhere + this.revisits;
  }
}
