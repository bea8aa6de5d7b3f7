/**
 * The state of the broker. Only record handlers change it: those below, and those of the kinds in ../kinds. They run
 * live, at recovery, in the snapshot builder and on a standby, and must give the same state everywhere: no time, no
 * randomness, no dependence on row numbers.
 *
 * An observer is told of every change, to keep derived data (readiness, the record index) up to date.
 */

import { accountLimitOptions } from '@lanemq/protocol';
import { assert } from '../assert.ts';
import { EdgeState } from '../edges/edge-state.ts';
import { type BrokerIdentity, firstNumber, shardOf, shardsMax } from '../ids.ts';
import { addJobEffects } from '../jobs/job-effects.ts';
import { JobState } from '../jobs/job-state.ts';
import { FeedLosses, noteFork } from '../kinds/feed-losses.ts';
import type { ValueWalk } from '../kinds/state-kind.ts';
import { dutiesOf, KindHandlers } from '../kinds/state-kinds.ts';
import { namesakeIn } from '../links/holds.ts';
import type { BackfillRecord, HoldRecord, PinRecord, RouteRecord } from '../links/link-records.ts';
import { LinkState } from '../links/link-state.ts';
import type {
  AccountRecord,
  ClockRecord,
  CursorRecord,
  DeadLetterRecord,
  DeadLetterRemovedRecord,
  DueChangedRecord,
  EphemeralDeclaredRecord,
  ForkedRecord,
  GenesisRecord,
  LogStartRecord,
  MessageCancelledRecord,
  PartitionDeletedRecord,
  PartitionPausedRecord,
  PartitionRateRecord,
  PartitionsDeletedRecord,
  PauseTerms,
  PlacementRecord,
  PositionNotedRecord,
  PositionRemovedRecord,
  QueueDeletedRecord,
  QueueRecord,
  RecordHandlers,
  ReplicasRecord,
  RevisitRecord,
  SubscriptionDeletedRecord,
  SubscriptionRecord,
  TenantDeletedRecord,
  TenantRecord,
} from '../record-kinds.ts';
import { TierCatalogue } from '../tier/tier-catalogue.ts';
import type {
  CutRecord,
  TierClaimedRecord,
  TierDeletedRecord,
  TierErasedRecord,
  TieredRecord,
  TierUploadRecord,
} from '../tier/tier-records.ts';
import type { SwitchesRecord } from '../timer-records.ts';
import { AuditLog } from './audit-log.ts';
import { rowsAtFirst } from './columns.ts';
import { CursorTable, claimBit, cursorBit } from './cursor-table.ts';
import { DeadLetters } from './dead-letters.ts';
import { DueTable } from './due-table.ts';
import { KvTable } from './kv-table.ts';
import { PartitionTable } from './partition-table.ts';
import { PositionNotes } from './position-notes.ts';
import { Queue, Subscription } from './queue.ts';
import { RequestTable } from './request-table.ts';
import { Resets } from './resets.ts';
import { RevisitTable } from './revisit-table.ts';
import { withoutKey } from './sealing.ts';
import { TenantNames } from './tenant-names.ts';
import { Tenants } from './tenants.ts';
import { TimedPauses } from './timed-pauses.ts';
import { Timeline } from './timeline.ts';
import { TimerTable } from './timer-table.ts';
import { Traces } from './traces.ts';

export interface StateObserver {
  partitionAdded(queue: Queue, slot: number): void;
  /** `bytes[at …]` is the block record; valid during the call. */
  blockAppended(queue: Queue, slot: number, bytes: Uint8Array, view: DataView, at: number, count: number): void;
  subscriptionAdded(subscription: Subscription): void;
  cursorAdded(row: number): void;
  /** `consumed`: records that the group has left behind it with this change. */
  cursorChanged(row: number, consumed: number): void;
  cursorRemoved(row: number): void;
  /** Options that hold partitions back (delay, quiet time, retries) changed. */
  holdsChanged(queue: Queue): void;
  /** The oldest appends of the partition were removed. */
  logStartMoved(queue: Queue, slot: number, records: number): void;
  /** On a queue with accounts: the changes of `placedPending` plus `revisits`, and of `placedRecords`, in one partition. */
  lagChanged(subscription: Subscription, slot: number, pending: number, records: number): void;
  /** The queue got a separator, or has another one or none now, or has other limits per account. */
  accountOptionsChanged(queue: Queue): void;
  /** The settings or the pause of an account changed. */
  accountChanged(queue: Queue, account: string): void;
  /** Appends of the queue may expire at other times than before. */
  expiryChanged(queue: Queue): void;
  /** Partitions are about to leave a queue that stays. `positions`: their indexes in `queue.slots`, ascending. */
  slotsRemoved(queue: Queue, positions: readonly number[]): void;
  /** The limits of groups on the queue (leased partitions, records per second) changed. */
  limitsChanged(queue: Queue): void;
  /** The queue is new, or has another namespace or task. */
  labelsChanged(queue: Queue): void;
  partitionRemoved(slot: number): void;
  queueRemoved(queue: Queue): void;
  /** The subscription was deleted. Its cursor rows still exist, without a meaning. */
  subscriptionRemoved(subscription: Subscription): void;
  /** The pause of the group or of its queue has ended. */
  subscriptionResumed(subscription: Subscription): void;
  /** The partition was paused or resumed, or got another rate limit. */
  pauseChanged(slot: number): void;
  /** A waiting record of the partition was given another due time, or cancelled. */
  dueChanged(slot: number): void;
  /** Dates correspond to other stamps than before. */
  clockCorrected(): void;
}

/** Cursor rows swept for each partition that may be given back in the same step. */
const sweptRowsPerPartition = 4;

const noIdentity: BrokerIdentity = { shard: 0, saltHigh: 0, saltLow: 0, seedHigh: 0, seedLow: 0 };

const garbage = dutiesOf('expiry').flatMap((each) => each.garbage ?? []);
const values = dutiesOf('values');

export class BrokerState extends KindHandlers implements RecordHandlers {
  #identity = noIdentity;
  createdAtUs = 0;
  /** Not stored: a queue has had `maxLeaseSeconds` since this state was loaded. */
  hasCappedLeases = false;
  /** `--compat queen`. Not stored: decisions and reads may use it, but record handlers must not, or replay would diverge. */
  isQueenMode = false;
  /** Likewise for decisions and reads only, because a replay has no encryption key. */
  sealing = withoutKey;
  /** Likewise: see `mayRaiseFormat`. */
  allMembersReadFormat = (): boolean => true;
  /** Of the last `format` record; 0 = there was none. */
  formatVersion = 0;
  replicas: ReplicasRecord = { version: 0, members: [] };
  readonly tenants = new Tenants();
  readonly auditLog = new AuditLog();
  readonly partitions: PartitionTable;
  readonly cursors: CursorTable;
  /** Their names are looked up in `findQueue` alone, which knows the tenant. */
  readonly queues = new TenantNames<Queue>();
  readonly queueByNumber = new Map<number, Queue>();
  /** Queues whose other partitions are in other shards. */
  readonly spreadQueues = new Set<Queue>();
  readonly subscriptions = new Map<number, Subscription>();
  /** Those that have `pools`. */
  readonly pooled = new Set<Subscription>();
  readonly deadLetters = new DeadLetters();
  readonly edges: EdgeState = new EdgeState(this);
  readonly traces = new Traces();
  readonly requests = new RequestTable();
  readonly links: LinkState = new LinkState(this);
  readonly tier = new TierCatalogue();
  readonly jobs: JobState = new JobState(this);
  /** Records waiting for their due time, and cancelled records. */
  readonly due = new DueTable();
  /** Records that groups get again although their positions are beyond them. */
  readonly revisits = new RevisitTable();
  /** Keys with their values; names as in `kvPlace`. */
  readonly kv = new KvTable();
  readonly positionNotes = new PositionNotes();
  /** By subscription number: see kinds/awaited-names.ts. */
  readonly awaitedNames = new Map<number, Set<number>>();
  /** Messages that are pushed later. */
  readonly timers = new TimerTable();
  /** Declared ephemeral queues. What they hold is in memory alone. */
  readonly ephemeralQueues = new TenantNames<EphemeralDeclaredRecord>();
  /** Features that an operator may switch off. */
  switches: SwitchesRecord = { kv: true, timersSchedule: true, timersFire: true };
  /** Converts stamps to times and back. */
  readonly timeline = new Timeline();
  /** Latest facts about the clock of the machine; null before the first clock record. */
  clockFacts: ClockRecord | null = null;
  nextPid = 1;
  nextQueueNumber = 1;
  nextSubscriptionNumber = 1;
  /** Newest stamp given so far; the next one is greater. */
  lastStampUs = 0;
  /** 32-bit digest of every effect applied so far: equal in two states that applied the same log. */
  digest = 0;
  observer: StateObserver | null = null;
  /** Log address of byte 0 of the memory that records are read from; set before records are applied. */
  recordBase = 0;

  /** Stamp since which each paused partition is paused, by pid. Pids of deleted queues may stay for a while. */
  readonly pausedPartitions = new Map<number, number>();
  /** Terms of the pauses of partitions that have some, by pid. */
  readonly partitionPauseTerms = new Map<number, PauseTerms>();
  readonly timedPauses = new TimedPauses();

  /** By pid: see kinds/truncations.ts. */
  readonly truncatedBefore = new Map<number, number>();
  /** Rises with each truncation. It is not stored. */
  truncatedRecords = 0;
  readonly resets = new Resets();
  readonly feedLosses = new FeedLosses();

  /** Deleted queues with partition rows that are not given back yet. */
  readonly #deleted: Queue[] = [];
  /** Next cursor row to check in the sweep for deleted subscriptions; −1 = no sweep is running. */
  #sweepAt = -1;
  /** A subscription was deleted during the sweep: another sweep follows. */
  #sweepsAgain = false;

  /** @param rows initial capacity of the partition table and of the cursor table. */
  constructor(rows: number = rowsAtFirst) {
    super();
    this.partitions = new PartitionTable(rows);
    this.cursors = new CursorTable(rows);
  }

  get identity(): BrokerIdentity {
    return this.#identity;
  }

  set identity(identity: BrokerIdentity) {
    this.#identity = identity;
    this.tenants.ownShard = identity.shard;
  }

  get exists(): boolean {
    return this.createdAtUs !== 0;
  }

  /** Folds an effect (a number the handler computed, not one it read) into the digest. */
  mix(value: number): void {
    this.digest =
      (Math.imul(this.digest ^ (value | 0), 0x9e3779b1) + (value > 0xffff_ffff ? value / 0x1_0000_0000 : 0)) | 0;
  }

  /** Makes sure that later stamps are greater. */
  seen(stampUs: number): void {
    if (!(stampUs > this.lastStampUs)) return;
    this.lastStampUs = stampUs;
    this.resets.forkedUs ??= stampUs;
  }

  genesis(record: GenesisRecord): void {
    assert(!this.exists, 'a log begins once');
    assert(record.shard < shardsMax, 'a log belongs to a shard that ids have room for');
    this.identity = {
      shard: record.shard,
      saltHigh: record.saltHigh,
      saltLow: record.saltLow,
      seedHigh: record.seedHigh,
      seedLow: record.seedLow,
      ...(record.legacyIdsBeforeUs === undefined ? {} : { legacyIdsBeforeUs: record.legacyIdsBeforeUs }),
    };
    this.createdAtUs = record.createdAtUs;
    this.nextPid = firstNumber(record.shard) + 1;
    this.seen(record.createdAtUs);
  }

  forked({ nextKvVersion, nextPid, history }: ForkedRecord): void {
    assert(nextKvVersion > this.kv.nextVersion && nextPid >= this.nextPid, 'a fork moves counters forward');
    this.kv.history.startAt(nextKvVersion);
    this.nextPid = nextPid;
    this.tier.disown();
    if (history !== undefined) noteFork(this, history);
    this.resets.forkedUs = null;
    this.mix(nextKvVersion);
    this.mix(nextPid);
  }

  cut(record: CutRecord): void {
    this.tier.cut(record);
    this.mix(this.tier.cuts.length);
  }

  tierUpload(record: TierUploadRecord): void {
    this.tier.reserve(record);
    this.#tierChanged(record.stampUs);
  }

  tiered(record: TieredRecord): void {
    this.tier.replace(record);
    this.#tierChanged(record.stampUs);
  }

  tierDeleted({ keys }: TierDeletedRecord): void {
    for (const key of keys) this.tier.retired.delete(key);
    this.#tierChanged(0);
  }

  tierClaimed(record: TierClaimedRecord): void {
    this.tier.claim(record);
    this.#tierChanged(record.stampUs);
  }

  tierErased({ stampUs }: TierErasedRecord): void {
    this.tier.erasedUs = stampUs;
    this.#tierChanged(stampUs);
  }

  #tierChanged(stampUs: number): void {
    const { ranges, retired, ownership } = this.tier;
    this.seen(stampUs);
    for (const count of [ranges.length, retired.size, ownership.owned.length]) this.mix(count);
  }

  queue(record: QueueRecord): void {
    const existing = this.queueByNumber.get(record.number);
    if (existing !== undefined) {
      const wasPaused = existing.pausedAtUs !== 0;
      const { leasedMax, perSecondMax, namespace, task, options, lifetimeUs } = existing;
      const changed = existing.set(record);
      this.hasCappedLeases ||= existing.leaseMaxUs > 0;
      if (existing.lifetimeUs !== lifetimeUs && this.jobs.shortenSuspensions(existing)) changed.holds = true;
      const differs = (name: keyof typeof options): boolean => options[name] !== record.options[name];
      if (differs('accountSeparator') || accountLimitOptions.some(differs)) {
        this.observer?.accountOptionsChanged(existing);
      }
      if (existing.namespace !== namespace || existing.task !== task) this.observer?.labelsChanged(existing);
      if (changed.holds) this.observer?.holdsChanged(existing);
      if (changed.expiry) this.observer?.expiryChanged(existing);
      if (existing.leasedMax !== leasedMax || existing.perSecondMax !== perSecondMax) {
        this.observer?.limitsChanged(existing);
      }
      if (wasPaused && existing.pausedAtUs === 0) {
        for (const subscription of existing.subscriptions) this.observer?.subscriptionResumed(subscription);
      }
      for (const { number } of existing.filtered) this.queue({ ...record, number });
    } else {
      assert(
        record.filterOf !== undefined || this.queues.get(record.tenant, record.name) === undefined,
        'a tenant has one queue of a name',
      );
      const queue = this.addQueue(record);
      this.nextQueueNumber = Math.max(this.nextQueueNumber, queue.number + 1);
      if (queue.accountSeparator !== '') this.observer?.accountOptionsChanged(queue);
      this.observer?.labelsChanged(queue);
    }
    this.noteTimedPause(this.queueByNumber.get(record.number) as Queue);
    this.seen(record.createdAtUs);
    this.mix(record.number);
    this.mix(record.tenant);
    this.#mixPause(record.pausedAtUs);
  }

  /** Adds a queue that is not there yet. */
  addQueue(record: QueueRecord): Queue {
    const base = record.filterOf && this.links.queue(record.filterOf.queue);
    const queue = new Queue(record, this.tenants.of(record.tenant), base);
    this.queueByNumber.set(queue.number, queue);
    this.hasCappedLeases ||= queue.leaseMaxUs > 0;
    if (base !== undefined) {
      base.filtered = [...base.filtered, queue];
      return queue;
    }
    queue.owner.queues++;
    this.queues.set(queue.tenant, queue.name, queue);
    if (queue.spread > 0) {
      this.spreadQueues.add(queue);
      queue.owner.spreadQueues++;
    }
    return queue;
  }

  /** Log entries older than the pause feature have no `pausedAtUs`, and keep the digests they were written with. */
  #mixPause(pausedAtUs: number | undefined): void {
    if (pausedAtUs === undefined) return;
    this.seen(pausedAtUs);
    this.mix(pausedAtUs);
  }

  queueDeleted(record: QueueDeletedRecord): void {
    const queue = this.queueByNumber.get(record.number);
    assert(queue !== undefined, 'only a known queue is deleted');
    if (queue.deadLetterCount > 0) this.deadLetters.removeQueue(queue.number);
    for (const hidden of queue.filtered) this.queueDeleted(hidden);
    this.links.forget(queue);
    if (queue.group === null) {
      this.queues.delete(queue.tenant, queue.name);
      queue.owner.queues--;
      this.resets.queues.delete(queue.number);
      this.resets.tenants.set(queue.tenant, this.lastStampUs);
    } else this.#forgetFilter(queue);
    this.queueByNumber.delete(queue.number);
    if (this.spreadQueues.delete(queue)) queue.owner.spreadQueues--;
    queue.owner.partitions -= queue.slotCount;
    queue.owner.messages -= queue.retainedRecords;
    queue.owner.bytes -= queue.retainedBytes;
    for (const subscription of queue.subscriptions) this.#forgetSubscription(subscription);
    for (const each of dutiesOf('queueDeletion')) each.deleted(this, queue);
    this.#deleted.push(queue);
    this.observer?.queueRemoved(queue);
    this.mix(record.number);
    this.mix(queue.slotCount);
  }

  /** The dead letters of a filtered group are listed under the base queue, but their messages go with the hidden one. */
  #forgetFilter(hidden: Queue): void {
    const { base, group } = hidden;
    base.filtered = base.filtered.filter((each) => each !== hidden);
    const start = { stampUs: -1, index: 0 };
    this.deadLetters.walk({ queueNumber: base.number, group }, start, Number.POSITIVE_INFINITY, (letter) => {
      if (this.queueOfSlot(this.slotOf(letter.pid)) === hidden) this.deadLetterRemoved(letter);
      return true;
    });
  }

  route(record: RouteRecord): void {
    this.links.route(record);
    this.mix(record.queue);
    this.mix(record.from?.length ?? 0);
  }

  bracketRoute(record: RouteRecord): void {
    this.route(record);
  }

  hold(record: HoldRecord): void {
    this.links.hold(record);
    this.mix(this.links.queue(record.origin).linkHolds.length);
  }

  backfill(record: BackfillRecord): void {
    this.links.backfill(record);
    this.mix(record.progress?.nextUs ?? 0);
  }

  pin(record: PinRecord): void {
    this.links.pin(record);
    this.mix(record.originOffset);
  }

  /**
   * True while `collectGarbage` has rows to give back: of deleted queues and groups, of records whose due time has
   * passed, or of expired keys.
   */
  get hasGarbage(): boolean {
    return (
      this.#deleted.length > 0 ||
      this.#sweepAt >= 0 ||
      this.deadLetters.hasGarbage ||
      this.revisits.hasGarbage ||
      this.due.hasGarbage(this.lastStampUs) ||
      garbage.some((each) => each.exists(this))
    );
  }

  /**
   * Gives back the rows of up to `max` partitions of deleted queues, and sweeps some cursor rows for those of deleted
   * groups. Such rows are invisible, and the state means the same without them. There may be millions, so they go in
   * slices: a deletion must not hold up other operations.
   */
  collectGarbage(max: number): void {
    if (this.#sweepAt >= 0) this.#sweep(max * sweptRowsPerPartition);
    this.deadLetters.collectGarbage(max);
    this.revisits.collectGarbage(max);
    this.due.collectGarbage(this.lastStampUs, max, (pid, offset) => this.outlivesRetention(pid, offset));
    for (const each of garbage) each.collect(this, max);
    let left = max;
    for (let queue = this.#deleted[0]; queue !== undefined && left > 0; queue = this.#deleted[0]) {
      while (queue.slotCount > 0 && left-- > 0) this.#removeSlot(queue.slots[--queue.slotCount]);
      if (queue.slotCount === 0) this.#deleted.shift();
    }
  }

  /** Gives back rows of deleted subscriptions among the next `max` cursor rows. */
  #sweep(max: number): void {
    const { cursors, subscriptions } = this;
    const end = Math.min(cursors.rowLimit, this.#sweepAt + max);
    for (let row = this.#sweepAt; row < end; row++) {
      const subscription = cursors.subscription[row];
      if (subscription >= 0 && !subscriptions.has(subscription)) this.#removeCursor(row);
    }
    this.#sweepAt = end;
    if (end < cursors.rowLimit) return;
    this.#sweepAt = this.#sweepsAgain ? 0 : -1;
    this.#sweepsAgain = false;
  }

  #removeCursor(row: number): void {
    const { cursors } = this;
    const { firstCursor } = this.partitions;
    const slot = cursors.slot[row];
    if (firstCursor[slot] === row) firstCursor[slot] = cursors.nextOfSlot[row];
    else {
      let before = firstCursor[slot];
      while (before >= 0 && cursors.nextOfSlot[before] !== row) before = cursors.nextOfSlot[before];
      assert(before >= 0, 'a cursor is in the list of its partition');
      cursors.nextOfSlot[before] = cursors.nextOfSlot[row];
    }
    this.observer?.cursorRemoved(row);
    cursors.remove(row);
  }

  #removeSlot(slot: number): void {
    for (let row = this.partitions.firstCursor[slot]; row >= 0;) {
      const next = this.cursors.nextOfSlot[row];
      const subscription = this.subscriptions.get(this.cursors.subscription[row]);
      if (subscription !== undefined) this.#countCursorRow(subscription, -1);
      if (subscription !== undefined && (this.cursors.flags[row] & cursorBit.placed) !== 0) {
        subscription.placedCursors--;
        // Revisits in a partition end when the partition is removed.
        if (subscription.revisits > 0) {
          const pid = this.partitions.pid[slot];
          const dropped = this.revisits.drop(subscription.number, pid, 0, Number.POSITIVE_INFINITY);
          subscription.revisits -= dropped;
          this.#lagChanged(subscription, slot, -dropped, 0);
        }
      }
      this.observer?.cursorRemoved(row);
      this.cursors.remove(row);
      row = next;
    }
    this.observer?.partitionRemoved(slot);
    if (this.due.size > 0) this.due.forgetBelow(this.partitions.pid[slot], Number.POSITIVE_INFINITY);
    if (this.pausedPartitions.size > 0) this.setPartitionPause({ pid: this.partitions.pid[slot], pausedAtUs: 0 });
    this.truncatedBefore.delete(this.partitions.pid[slot]);
    this.partitions.remove(slot);
  }

  #lagChanged(subscription: Subscription, slot: number, pending: number, records: number): void {
    if (subscription.queue.accountSeparator !== '') this.observer?.lagChanged(subscription, slot, pending, records);
  }

  /** The slot of an existing partition, or −1. */
  slotOf(pid: number): number {
    const slot = this.partitions.findPid(pid);
    return slot >= 0 && this.queueByNumber.has(this.partitions.queueNumber[slot]) ? slot : -1;
  }

  /** True while the partition exists in this slot and the record at the offset was not removed. */
  isKept(slot: number, pid: number, offset: number): boolean {
    return this.slotOf(pid) === slot && offset >= this.partitions.logStart[slot];
  }

  /** True for a record that is a dead letter, is being redriven or was so recently, or has a link that is. */
  outlivesRetention(pid: number, offset: number): boolean {
    if (this.slotOf(pid) < 0) return false;
    if (this.jobs.redriven.refersTo(pid, offset, offset + 1)) return true;
    return this.links.isLetter({ pid, offset }) || this.links.refersTo(pid, offset, offset + 1);
  }

  /** The subscription of a cursor row; undefined when the subscription or its queue was deleted. */
  subscriptionOf(row: number): Subscription | undefined {
    return this.subscriptions.get(this.cursors.subscription[row]);
  }

  partition(
    pid: number,
    queueNumber: number,
    createdAtUs: number,
    nameHash: number,
    bytes: Uint8Array,
    nameStart: number,
    nameEnd: number,
  ): void {
    const queue = this.queueByNumber.get(queueNumber);
    assert(queue !== undefined, 'a partition is added to a known queue');
    assert(pid >= this.nextPid, 'a pid is given once');
    assert(shardOf(pid) === this.identity.shard, 'a pid carries the shard of its log');
    const slot = this.partitions.add(pid, queueNumber, createdAtUs, nameHash, bytes, nameStart, nameEnd);
    queue.addSlot(slot);
    const shown = queue.group === null || this.pausedPartitions.size === 0 ? -1 : namesakeIn(this, queue.base, slot);
    if (shown >= 0)
      this.setPartitionPause({ pid, pausedAtUs: this.pausedPartitions.get(this.partitions.pid[shown]) ?? 0 });
    this.nextPid = pid + 1;
    this.seen(createdAtUs);
    this.mix(pid);
    this.observer?.partitionAdded(queue, slot);
  }

  block(
    pid: number,
    firstOffset: number,
    stampUs: number,
    count: number,
    length: number,
    bytes: Uint8Array,
    view: DataView,
    at: number,
  ): void {
    const { partitions, cursors } = this;
    const slot = partitions.findPid(pid);
    assert(slot >= 0, 'a block belongs to a known partition');
    assert(firstOffset === partitions.nextOffset[slot], 'offsets are consecutive');
    const previousStampUs = partitions.lastStampUs[slot];
    assert(stampUs > previousStampUs, 'stamps of a partition rise');
    // The oldest append that is kept, because all before it were removed.
    if (partitions.logStart[slot] === firstOffset && firstOffset > 0) partitions.keptSinceUs[slot] = stampUs;
    partitions.nextOffset[slot] = firstOffset + count;
    partitions.lastStampUs[slot] = stampUs;
    partitions.retainedBytes[slot] += length;
    const queue = this.queueByNumber.get(partitions.queueNumber[slot]) as Queue;
    const wasEmpty = firstOffset === partitions.logStart[slot];
    if (wasEmpty) queue.filledSlots++;
    if (stampUs > queue.lastWriteUs) queue.lastWriteUs = stampUs;
    if (queue.group === null) queue.counters.pushed += count;
    queue.retainedRecords += count;
    queue.retainedBytes += length;
    queue.owner.messages += count;
    queue.owner.bytes += length;
    const gone = partitions.logStart[slot] - 1;
    for (let row = partitions.firstCursor[slot]; row >= 0; row = cursors.nextOfSlot[row]) {
      if ((cursors.flags[row] & cursorBit.placed) === 0) continue;
      const subscription = this.subscriptions.get(cursors.subscription[row]);
      // Rows of deleted groups are given back later.
      if (subscription === undefined) continue;
      subscription.placedPending += count;
      subscription.placedRecords += count;
      this.#lagChanged(subscription, slot, count, count);
      if (wasEmpty) subscription.placedFilled++;
      // Removed records lie behind the group just as settled ones do.
      if (Math.max(cursors.committed[row], gone) === firstOffset - 1) subscription.placedBehind++;
    }
    if (previousStampUs < queue.newestStartUs) this.#beginGroups(queue, slot, previousStampUs, firstOffset);
    this.seen(stampUs);
    this.mix(firstOffset + count);
    this.observer?.blockAppended(queue, slot, bytes, view, at, count);
  }

  /**
   * Gives a position to the groups for which an append is the first that they are to see: it is known now, and never needs to be
   * searched for.
   */
  #beginGroups(queue: Queue, slot: number, previousStampUs: number, firstOffset: number): void {
    const { partitions, cursors } = this;
    const first = partitions.firstCursor[slot];
    const next = partitions.nextOffset[slot];
    for (const subscription of queue.subscriptions) {
      const { registered, mode, sinceUs } = subscription;
      const begins = previousStampUs < sinceUs && sinceUs <= partitions.lastStampUs[slot];
      if (!registered || mode === 'all' || !begins) continue;
      let row = cursors.find(first, subscription.number);
      if (row < 0) row = this.addCursor(slot, subscription);
      else if ((cursors.flags[row] & cursorBit.placed) !== 0) continue;
      cursors.flags[row] |= cursorBit.placed;
      cursors.committed[row] = firstOffset - 1;
      subscription.placedPending += next - firstOffset;
      subscription.placedRecords += next - partitions.logStart[slot];
      this.#lagChanged(subscription, slot, next - firstOffset, next - partitions.logStart[slot]);
      subscription.placedCursors++;
      subscription.placedFilled++;
      subscription.placedBehind++;
      this.mix(firstOffset);
    }
  }

  subscription(record: SubscriptionRecord): void {
    const existing = this.subscriptions.get(record.number);
    if (existing !== undefined) {
      const wasPaused = existing.isPaused;
      this.#countSubscription(existing, -1);
      const isChanged = existing.set(record);
      this.#countSubscription(existing, 1);
      if (isChanged) this.observer?.subscriptionAdded(existing);
      if (wasPaused && !existing.isPaused) this.observer?.subscriptionResumed(existing);
    } else {
      const subscription = this.addSubscription(record);
      this.nextSubscriptionNumber = Math.max(this.nextSubscriptionNumber, record.number + 1);
      this.observer?.subscriptionAdded(subscription);
    }
    if (record.registered) this.awaitedNames.delete(record.number);
    // A new group that is not registered counts only where it gets a position.
    if (existing !== undefined || record.registered) {
      const fromUs = existing === undefined && record.mode !== 'all' ? record.sinceUs : 0;
      this.queueByNumber.get(record.queueNumber)?.rewind(fromUs);
    }
    this.noteTimedPause(this.subscriptions.get(record.number) as Subscription);
    this.seen(record.createdAtUs);
    this.mix(record.number);
    this.#mixPause(record.pausedAtUs);
  }

  /** Adds a subscription that is not there yet. */
  addSubscription(record: SubscriptionRecord): Subscription {
    const queue = this.queueByNumber.get(record.queueNumber);
    assert(queue !== undefined, 'a group subscribes to a known queue');
    const subscription = new Subscription(queue, record);
    queue.addSubscription(subscription);
    this.subscriptions.set(subscription.number, subscription);
    this.#countSubscription(subscription, 1);
    return subscription;
  }

  #countSubscription(subscription: Subscription, change: 1 | -1): void {
    const { queue, registered, positions, pools } = subscription;
    if (change < 0) this.pooled.delete(subscription);
    else if (pools.length > 0) this.pooled.add(subscription);
    queue.owner.groups += change;
    queue.owner.positions += change * positions;
    if (registered) queue.registrations += change;
  }

  #forgetSubscription(subscription: Subscription): void {
    const { number, queue } = subscription;
    this.#countSubscription(subscription, -1);
    queue.owner.metadataBytes -= this.positionNotes.forget(number);
    this.subscriptions.delete(number);
    this.awaitedNames.delete(number);
    this.revisits.forget(number);
  }

  subscriptionDeleted(record: SubscriptionDeletedRecord): void {
    const subscription = this.subscriptions.get(record.number);
    assert(subscription !== undefined, 'only a known subscription is deleted');
    const { queue } = subscription;
    queue.removeSubscription(subscription);
    this.#forgetSubscription(subscription);
    if (this.#sweepAt > 0) this.#sweepsAgain = true;
    else this.#sweepAt = 0;
    this.observer?.subscriptionRemoved(subscription);
    this.mix(record.number);
    this.mix(subscription.placedCursors);
  }

  /** Remembers a pause that ends by itself. */
  noteTimedPause(paused: Queue | Subscription): void {
    // A hidden queue is resumed with its base.
    if (paused instanceof Queue && paused.group !== null) return;
    this.timedPauses.set(paused, paused.pauseTerms?.untilTimeUs ?? 0);
  }

  setPartitionPause({ pid, pausedAtUs, pauseTerms }: PartitionPausedRecord): void {
    if (pausedAtUs > 0) this.pausedPartitions.set(pid, pausedAtUs);
    else this.pausedPartitions.delete(pid);
    if (pausedAtUs > 0 && pauseTerms !== undefined) this.partitionPauseTerms.set(pid, pauseTerms);
    else this.partitionPauseTerms.delete(pid);
    this.timedPauses.set(pid, pauseTerms?.untilTimeUs ?? 0);
  }

  partitionPaused(record: PartitionPausedRecord): void {
    const slot = this.slotOf(record.pid);
    assert(slot >= 0, 'a known partition is paused');
    this.setPartitionPause(record);
    this.seen(record.pausedAtUs);
    this.mix(record.pid);
    this.mix(record.pausedAtUs);
    this.observer?.pauseChanged(slot);
    for (const hidden of this.queueOfSlot(slot).filtered) {
      const namesake = namesakeIn(this, hidden, slot);
      if (namesake >= 0) this.partitionPaused({ ...record, pid: this.partitions.pid[namesake] });
    }
  }

  cursor(record: CursorRecord): void {
    const { partitions, cursors } = this;
    const slot = this.slotOf(record.pid);
    assert(slot >= 0, 'a cursor belongs to a known partition');
    const subscription = this.subscriptions.get(record.subscription);
    assert(subscription !== undefined, 'a cursor belongs to a known subscription');
    let row = cursors.find(partitions.firstCursor[slot], record.subscription);
    if (row < 0) row = this.addCursor(slot, subscription);
    const next = partitions.nextOffset[slot];
    assert(record.committed < next, 'a position does not pass the last record');
    assert(record.leaseStamp === 0 || record.leaseEnd < next, 'a lease does not pass the last record');
    // Removed records are not pending: a position below the start of the log counts as one just before it.
    const gone = partitions.logStart[slot] - 1;
    const position = Math.max(record.committed, gone);
    const { placedPending, placedRecords } = subscription;
    if ((cursors.flags[row] & cursorBit.placed) !== 0) {
      if (record.committed < cursors.committed[row]) subscription.queue.rewind();
      subscription.placedPending -= position - Math.max(cursors.committed[row], gone);
      if (Math.max(cursors.committed[row], gone) < next - 1) subscription.placedBehind--;
    } else {
      // Without a position, the group counted from its start.
      if (subscription.mode !== 'all' && record.leaseStamp === 0 && position < next - 1) subscription.queue.rewind();
      // An unregistered group did not count here at all.
      if (!subscription.registered && position < next - 1) subscription.queue.rewind(partitions.oldestStampUs(slot));
      subscription.placedPending += next - 1 - position;
      subscription.placedRecords += next - 1 - gone;
      subscription.placedCursors++;
      if (next > partitions.logStart[slot]) subscription.placedFilled++;
    }
    if (position < next - 1) subscription.placedBehind++;
    this.#lagChanged(
      subscription,
      slot,
      subscription.placedPending - placedPending,
      subscription.placedRecords - placedRecords,
    );
    subscription.consumed += record.consumed;
    subscription.queue.counters.settled += record.consumed;
    subscription.counters.settled += record.consumed;
    const attempts = record.revisits && record.leaseStamp !== 0 ? cursors.attemptsAtPosition(row) : undefined;
    if (attempts !== undefined) this.revisits.suspended.set(this.nextRevisit(row), attempts);
    cursors.write(row, record);
    if (subscription.revisits > 0) this.markBegunRevisit(row);
    this.seen(record.leaseStamp);
    this.mix(record.committed + 1);
    this.mix(record.retryCount);
    this.mix(record.leaseStamp);
    this.observer?.cursorChanged(row, record.consumed);
  }

  deadLetter(record: DeadLetterRecord): void {
    const queue = this.queueByNumber.get(record.queueNumber);
    assert(queue !== undefined, 'a dead letter belongs to a known queue');
    queue.deadLetterCount++;
    queue.counters.dead++;
    const subscription = queue.forGroup(record.group).subscription(record.group);
    if (subscription !== undefined) subscription.counters.dead++;
    this.deadLetters.add(record);
    this.seen(record.stampUs);
    this.mix(record.offset);
  }

  logStart(record: LogStartRecord): void {
    this.#moveLogStart(record, true);
    if (!record.expiredUs) return;
    this.feedLosses.expired(this.partitions.queueNumber[this.slotOf(record.pid)], record.expiredUs);
  }

  /** `isExpiry`: groups that had not reached the records have missed them. */
  #moveLogStart({ pid, logStart, records, bytes, keptSinceUs }: LogStartRecord, isExpiry: boolean): void {
    const { partitions, cursors } = this;
    const slot = this.slotOf(pid);
    assert(slot >= 0, 'only a known partition loses records');
    const before = partitions.logStart[slot];
    assert(logStart - before === records && records > 0, 'the start of a partition moves over what goes');
    assert(logStart <= partitions.nextOffset[slot], 'the start of a partition does not pass its end');
    assert(bytes <= partitions.retainedBytes[slot], 'no more goes than is there');
    const queue = this.queueOfSlot(slot);
    partitions.logStart[slot] = logStart;
    partitions.keptSinceUs[slot] = keptSinceUs;
    partitions.retainedBytes[slot] -= bytes;
    queue.retainedRecords -= records;
    queue.retainedBytes -= bytes;
    queue.owner.messages -= records;
    queue.owner.bytes -= bytes;
    const last = partitions.nextOffset[slot] - 1;
    const isEmptied = logStart > last;
    if (isEmptied) queue.filledSlots--;
    for (let row = partitions.firstCursor[slot]; row >= 0; row = cursors.nextOfSlot[row]) {
      if ((cursors.flags[row] & cursorBit.placed) === 0) continue;
      const subscription = this.subscriptions.get(cursors.subscription[row]);
      // Rows of deleted groups are given back later.
      if (subscription === undefined) continue;
      const position = Math.max(cursors.committed[row], before - 1);
      const missed = Math.max(0, logStart - 1 - position);
      if (isEmptied) subscription.placedFilled--;
      if (position < last && isEmptied) subscription.placedBehind--;
      subscription.placedRecords -= records;
      subscription.placedPending -= missed;
      this.#lagChanged(subscription, slot, -missed, -records);
      if (isExpiry) subscription.missed += missed;
    }
    if (this.due.size > 0) this.due.forgetBelow(pid, logStart);
    this.mix(logStart);
    this.mix(queue.retainedRecords);
    this.observer?.logStartMoved(queue, slot, records);
  }

  partitionsDeleted({ queueNumber, pids }: PartitionsDeletedRecord): void {
    const queue = this.queueByNumber.get(queueNumber);
    assert(queue !== undefined, 'partitions of a known queue are deleted');
    const positions = pids.map((pid) => this.#positionOf(queue, pid));
    const slots = positions.map((position) => queue.slots[position]);
    for (const slot of slots) assert(this.partitions.isEmpty(slot), 'a partition that is deleted is empty');
    this.observer?.slotsRemoved(queue, positions);
    for (const { number: subscription } of queue.subscriptions) {
      for (const pid of pids) this.setPositionNote({ subscription, pid, offset: 0, metadata: null });
    }
    queue.removeSlots(positions);
    for (const slot of slots) {
      this.mix(this.partitions.nextOffset[slot]);
      this.#removeSlot(slot);
    }
    this.mix(queue.slotCount);
  }

  partitionDeleted({ pid }: PartitionDeletedRecord): void {
    const slot = this.slotOf(pid);
    assert(slot >= 0, 'a known partition is deleted');
    this.partitionsErased({ queueNumber: this.partitions.queueNumber[slot], pids: [pid] });
  }

  partitionsErased(record: PartitionsDeletedRecord): void {
    const { partitions } = this;
    const pids = new Set(record.pids);
    for (const pid of pids) {
      const slot = this.slotOf(pid);
      assert(slot >= 0, 'a known partition is deleted');
      assert(!this.deadLetters.refersTo(pid, 0, Number.POSITIVE_INFINITY), 'dead letters go before their partition');
      const logStart = partitions.nextOffset[slot];
      const records = logStart - partitions.logStart[slot];
      const bytes = partitions.retainedBytes[slot];
      if (records > 0) this.#moveLogStart({ pid, logStart, records, bytes, keptSinceUs: 0 }, false);
    }
    for (const each of dutiesOf('partitionDeletion')) each.deleted?.(this, this.links.queue(record.queueNumber), pids);
    this.resets.queues.set(this.links.queue(record.queueNumber).base.number, this.lastStampUs);
    this.partitionsDeleted(record);
  }

  account(record: AccountRecord): void {
    const queue = this.links.queue(record.queueNumber);
    const before = queue.accountOverrides.set(record);
    if (before !== undefined) this.timedPauses.set(before, 0);
    this.timedPauses.set(record, record.pauseTerms?.untilTimeUs ?? 0);
    this.#mixPause(record.pausedAtUs);
    this.mix(queue.accountOverrides.records.size);
    for (const each of [queue, ...queue.filtered]) this.observer?.accountChanged(each, record.account);
  }

  partitionRate(record: PartitionRateRecord): void {
    const queue = this.links.queue(record.queueNumber);
    queue.overrideRate(record);
    const name = new TextEncoder().encode(record.partition);
    for (const { number } of [queue, ...queue.filtered]) {
      const slot = this.partitions.find(number, record.nameHash, name, 0, name.length);
      if (slot >= 0) this.observer?.pauseChanged(slot);
    }
    this.mix(queue.rateOverrides.size);
  }

  /** Index of the partition in `queue.slots`. */
  #positionOf(queue: Queue, pid: number): number {
    const position = this.slotIndexAfter(queue, pid - 1);
    const isThere = position < queue.slotCount && this.partitions.pid[queue.slots[position]] === pid;
    assert(isThere, 'a known partition is deleted');
    return position;
  }

  /**
   * Index in `queue.slots` of the first partition with a pid above `pid`. Slots are in the order of their pids, so a
   * walk that remembers its last pid can go on after partitions were removed.
   */
  slotIndexAfter(queue: Queue, pid: number): number {
    let low = 0;
    let high = queue.slotCount;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (this.partitions.pid[queue.slots[middle]] <= pid) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  tenant(record: TenantRecord): void {
    this.tenants.set(record);
    this.seen(record.createdAtUs);
    this.mix(record.number * 2 + (record.isClosing ? 1 : 0));
    if (record.shard !== undefined) this.mix(record.shard);
    this.mix(this.tenants.count);
  }

  placement(record: PlacementRecord): void {
    assert(record.epoch > this.tenants.of(record.tenant).epoch, 'a placement raises the epoch');
    this.tenants.place(record);
    this.mix(record.epoch);
    this.mix(record.width * 2 + (record.state === 'active' ? 1 : 0));
    if (record.firstShard !== undefined) this.mix(record.firstShard);
  }

  tenantDeleted({ number }: TenantDeletedRecord): void {
    this.tenants.delete(number);
    this.mix(this.tenants.count);
    for (const each of dutiesOf('tenantDeletion')) each.deleted?.(this, number);
  }

  positionRemoved({ pid, subscription: number }: PositionRemovedRecord): void {
    const { partitions, cursors } = this;
    const slot = this.slotOf(pid);
    const subscription = this.subscriptions.get(number);
    assert(slot >= 0 && subscription !== undefined, 'a position belongs to a known partition and subscription');
    const row = cursors.find(partitions.firstCursor[slot], number);
    assert(row >= 0 && (cursors.flags[row] & cursorBit.placed) !== 0, 'only a position that exists is removed');
    const retained = partitions.nextOffset[slot] - partitions.logStart[slot];
    const pending = Math.min(retained, partitions.nextOffset[slot] - 1 - cursors.committed[row]);
    subscription.placedCursors--;
    subscription.placedRecords -= retained;
    subscription.placedPending -= pending;
    this.#lagChanged(subscription, slot, -pending, -retained);
    if (retained > 0) subscription.placedFilled--;
    if (pending > 0) subscription.placedBehind--;
    // The group's start may now lie inside a partition where it has no position.
    if (subscription.mode === 'new') subscription.restarted = true;
    cursors.unplace(row);
    subscription.queue.rewind();
    this.setPositionNote({ pid, subscription: number, offset: 0, metadata: null });
    this.mix(pid);
    this.observer?.cursorChanged(row, 0);
  }

  setPositionNote(record: PositionNotedRecord): void {
    const subscription = this.subscriptions.get(record.subscription);
    assert(subscription !== undefined, 'a position belongs to a known subscription');
    subscription.queue.owner.metadataBytes += this.positionNotes.set(record);
  }

  positionNoted(record: PositionNotedRecord): void {
    this.setPositionNote(record);
    this.mix(record.offset);
    this.mix(this.positionNotes.bytes);
  }

  switched(record: SwitchesRecord): void {
    this.switches = record;
    const bits = (record.kv ? 1 : 0) + (record.timersSchedule ? 2 : 0) + (record.timersFire ? 4 : 0);
    this.mix(bits + (record.ephemeral === false ? 8 : 0));
  }

  deadLetterRemoved(record: DeadLetterRemovedRecord): void {
    const row = this.deadLetters.remove(record.stampUs, record.index);
    assert(row !== undefined && row.pid === record.pid, 'only a known dead letter is removed');
    const queue = this.queueByNumber.get(row.queueNumber);
    assert(queue !== undefined, 'a dead letter belongs to a known queue');
    queue.deadLetterCount--;
    this.mix(row.offset);
    this.mix(this.deadLetters.count);
  }

  /**
   * Marks the group's next revisit in the partition as begun or not, as the cursor's claim row says. A begun letter
   * stays the next.
   */
  markBegunRevisit(row: number): void {
    const { cursors, partitions, revisits } = this;
    const claim = cursors.claim[row];
    const isBegun = claim >= 0 && (cursors.claimFlags[claim] & claimBit.revisits) !== 0;
    revisits.setBegun(cursors.subscription[row], partitions.pid[cursors.slot[row]], isBegun);
  }

  /**
   * The revisit that the next claim of a cursor delivers, as a row of the table of revisits; −1 = none, the group goes on
   * at its position. Revisits are delivered before a message at the position that is retried, once its wait is over; the
   * counts of that message are set aside meanwhile.
   */
  nextRevisit(row: number): number {
    const { revisits, cursors, partitions } = this;
    if ((cursors.flags[row] & cursorBit.placed) === 0) return -1;
    return revisits.next(cursors.subscription[row], partitions.pid[cursors.slot[row]]);
  }

  revisit({ pid, subscription: number, change, from, to }: RevisitRecord): void {
    const { cursors, revisits } = this;
    const slot = this.slotOf(pid);
    const subscription = this.subscriptions.get(number);
    assert(slot >= 0 && subscription !== undefined, 'a known group gets something of a known partition again');
    const row = cursors.find(this.partitions.firstCursor[slot], number);
    assert(row >= 0 && to < this.partitions.nextOffset[slot], 'what a group gets again lies behind it');
    const before = subscription.revisits;
    switch (change) {
      case 'range':
      case 'letter':
        revisits.add(number, pid, from, to, change === 'letter');
        subscription.revisits += to - from + 1;
        break;
      case 'settled':
        subscription.revisits -= revisits.settle(revisits.next(number, pid), to);
        break;
      case 'dropped':
        subscription.revisits -= revisits.drop(number, pid, from, to);
        break;
    }
    this.#lagChanged(subscription, slot, subscription.revisits - before, 0);
    if (change === 'range') subscription.queue.rewind();
    this.mix(subscription.revisits);
    this.mix(to);
    // The other changes are followed by a cursor record, which tells the observer.
    if (change === 'range' || change === 'letter') this.observer?.cursorChanged(row, 0);
  }

  dueRecord(pid: number, offset: number, dueUs: number, stampUs: number, isDate: boolean): void {
    assert(dueUs > stampUs, 'a record waits for a time after its own');
    const { tenant } = this.queueOfSlot(this.partitions.findPid(pid));
    this.due.add(pid, offset, dueUs, stampUs, isDate, this.lastStampUs, tenant);
    this.mix(offset);
    this.mix(dueUs);
  }

  dueChanged({ pid, offset, dueUs, isDate, stampUs, isMove }: DueChangedRecord): void {
    const slot = this.slotOf(pid);
    // A row whose time has passed may or may not have been given back.
    if (stampUs !== undefined && this.due.find(pid, offset) < 0)
      this.due.add(pid, offset, dueUs, stampUs, isDate, this.lastStampUs, this.queueOfSlot(slot).tenant);
    const row = this.due.find(pid, offset);
    assert(slot >= 0 && row >= 0 && !this.due.isCancelled(row), 'only a record that waits gets another time');
    if (dueUs > 0) this.due.move(row, dueUs, isDate);
    else this.due.cancel(row);
    if (isMove && this.queueOfSlot(slot).isTaskQueue) this.jobs.options.noteMove(pid, offset, dueUs);
    this.mix(offset);
    this.mix(dueUs);
    this.observer?.dueChanged(slot);
  }

  messageCancelled({ pid, offset, groups }: MessageCancelledRecord): void {
    const slot = this.slotOf(pid);
    assert(slot >= 0 && offset < this.partitions.nextOffset[slot], 'a known message is cancelled');
    this.due.addCancelled(pid, offset, this.queueOfSlot(slot).tenant, groups);
    this.mix(offset);
    this.observer?.dueChanged(slot);
  }

  clock(record: ClockRecord): void {
    const { timeline, due } = this;
    this.seen(record.stampUs);
    const { aheadUs, sinceUs } = timeline;
    timeline.correct(record.sinceUs, record.aheadUs);
    this.clockFacts = record;
    this.mix(record.aheadUs);
    const byUs = timeline.aheadUs - aheadUs;
    if (byUs !== 0) {
      due.moveDates(byUs, this.lastStampUs);
      for (const each of dutiesOf('expiry')) each.moveDates?.(this, byUs);
    }
    if (byUs !== 0 || timeline.sinceUs !== sinceUs) this.observer?.clockCorrected();
  }

  /** Bytes of stored values that are not referred to any more, counted since this state was loaded. */
  get droppedBytes(): number {
    return values.reduce((sum, each) => sum + each.droppedBytes(this), 0);
  }

  /** Passes every value in the log that rows refer to. See `StoredValues.walk`. */
  *walkValues(...walk: ValueWalk): Generator<void> {
    for (const each of values) yield* each.walk(this, ...walk);
  }

  /** Adds a cursor row without a position. Such a row means the same as no row, so the state does not change by it. */
  addCursor(slot: number, subscription: Subscription): number {
    const row = this.cursors.add(slot, subscription.number, this.partitions.firstCursor[slot]);
    this.partitions.firstCursor[slot] = row;
    this.#countCursorRow(subscription, 1);
    this.observer?.cursorAdded(row);
    return row;
  }

  #countCursorRow(subscription: Subscription, change: 1 | -1): void {
    subscription.cursorRows += change;
    // The positions of a registered group are counted with the partitions of its queue.
    if (!subscription.registered) subscription.queue.owner.positions += change;
  }

  queueOfSlot(slot: number): Queue {
    return this.queueByNumber.get(this.partitions.queueNumber[slot]) as Queue;
  }
}

addJobEffects(BrokerState.prototype);
