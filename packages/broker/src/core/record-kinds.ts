/**
 * Records of the log. Every change of state is a record, and only the record's handler makes the change.
 * Rare records are plain objects, stored as JSON; kinds written with every message have a binary layout.
 */

import type { AccountSettings, EphemeralOptions, QueueOptionName, QueueOptions, TenantQuota } from '@lanemq/protocol';
import type { PushItems } from './decisions/commands.ts';
import type { EdgeJournal, EdgeRecordHandlers } from './edges/edge-records.ts';
import type { BrokerIdentity } from './ids.ts';
import type { JobOptionsRecord, MessagesWithdrawnRecord } from './job-options/option-records.ts';
import type {
  Attempt,
  EndMarkRecord,
  GroupMessage,
  GroupRange,
  LastErrorRecord,
  LogAwaitedRecord,
  NewLogRun,
  OutcomeRecord,
  RecordedOutcome,
  RedriveEndedRecord,
  RedrivesForgottenRecord,
  StoredAttempt,
  StoredLogRun,
} from './jobs/job-records.ts';
import { type JsonMethods, json } from './json-kinds.ts';
import type { BackfillRecord, HoldRecord, OriginPlace, PinRecord, RouteRecord } from './links/link-records.ts';
import type { RequestRecord, RequestsEvictedRecord, RequestsExpiredRecord } from './state/request-table.ts';
import type {
  CutRecord,
  TierClaimedRecord,
  TierDeletedRecord,
  TierErasedRecord,
  TieredRecord,
  TierUploadRecord,
} from './tier/tier-records.ts';
import type { NewTimer, StoredTimer, SwitchesRecord, TimersEndedRecord, TimerWaitsRecord } from './timer-records.ts';

/** First record of a log. */
export interface GenesisRecord extends BrokerIdentity {
  readonly createdAtUs: number;
}

/** What is known of a pause beside its begin. */
export interface PauseTerms {
  /**
   * Time at which the pause ends by itself, microseconds since 1970; 0 = never. It is a date, and moves when the clock is
   * corrected.
   */
  readonly untilTimeUs: number;
  /** Who paused, and why; '' = not told. */
  readonly by: string;
  readonly reason: string;
}

/** Creates or configures a queue. Holds the queue's whole configuration after the change. */
export interface QueueRecord {
  /** Permanent number; never reused. */
  readonly number: number;
  /** Number of the tenant that owns the queue; 0 = the default tenant. Never changes. */
  readonly tenant: number;
  readonly name: string;
  readonly namespace: string;
  readonly task: string;
  readonly options: QueueOptions;
  /** Options that a client set, even to their default, in the order of the option table. */
  readonly setOptions: readonly QueueOptionName[];
  readonly createdAtUs: number;
  /** Stamp since when the queue is paused and delivers nothing; 0 = not paused, missing = unchanged. */
  readonly pausedAtUs?: number;
  /** Missing = nothing more is known of the pause. */
  readonly pauseTerms?: PauseTerms;
  /** IDs from before this stamp had left their window when the queue was last configured. Missing = none had. */
  readonly idsSinceUs?: number;
  /** Whether it is a task queue; true is final. Missing = unchanged, or not stored by the release that created the queue. */
  readonly isAnnounced?: boolean;
  /** The latest filtered groups that were deleted. A pop without a filter does not create them again. Missing = unchanged. */
  readonly deletedFilters?: readonly string[];
  /** The lowest shard with partitions of a spread queue. Only its first record counts. Missing = 0. */
  readonly firstShard?: number;
  /** For the hidden queue that holds the matches of a filtered group. It has the name and options of that queue. */
  readonly filterOf?: { readonly queue: number; readonly group: string };
}

export interface QueueDeletedRecord {
  readonly number: number;
}

/** Where a group starts in a partition it has no cursor in. */
export type SubscriptionMode = 'all' | 'new' | 'timestamp';

/** Creates or changes a subscription. */
export interface SubscriptionRecord {
  /** Permanent number; never reused. */
  readonly number: number;
  readonly queueNumber: number;
  readonly group: string;
  readonly mode: SubscriptionMode;
  /** Start time of modes `new` and `timestamp`, microseconds; 0 for `all`. */
  readonly sinceUs: number;
  readonly conflation: boolean;
  /** False while only requests about single partitions have named the group. A pop may then name another start: see `startOf`. */
  readonly registered: boolean;
  /** A seek has registered the group, so its first pop still chooses `conflation`. */
  readonly awaitsPop?: true;
  readonly createdAtUs: number;
  /** Stamp since when the group is paused on the queue and gets nothing; 0 = not paused, missing = unchanged. */
  readonly pausedAtUs?: number;
  readonly pauseTerms?: PauseTerms;
  /**
   * True when the group may start in the middle of the stored records: its positions were deleted and its registration
   * kept, or records arrived between its first pop and its registration.
   */
  readonly restarted?: boolean;
  /**
   * Of a group that is not registered: the stamp at which an idle partition was first deleted with one of its positions.
   * Where it has no position, the group starts no later than this. Releases before 0.7 ignore it.
   */
  readonly positionDroppedUs?: number;
  /**
   * With `positionDroppedUs`: the name hashes of those partitions, in which retention waits for the group. Missing when there
   * were too many; retention then waits in all.
   */
  readonly droppedNameHashes?: readonly number[];
  /** The labels by which the group has popped this queue. Missing = none. */
  readonly pools?: readonly Pool[];
}

/** Pops by namespace or task, where null matches any value. Their group is registered on each queue that gets these labels. */
export interface Pool {
  readonly namespace: string | null;
  readonly task: string | null;
  /** Where the pops start a new group. `sinceUs` counts only in the mode `timestamp`. */
  readonly mode: SubscriptionMode;
  readonly sinceUs: number;
  /** The `consume` grants of the token that popped: the pool joins only the queues that they allow. Missing = all. */
  readonly grants?: readonly string[];
}

/** Deletes a subscription with all its cursors. */
export interface SubscriptionDeletedRecord {
  readonly number: number;
}

/** Pauses or resumes one partition. */
export interface PartitionPausedRecord {
  readonly pid: number;
  /** Stamp since when the partition delivers nothing; 0 = resumed. */
  readonly pausedAtUs: number;
  readonly pauseTerms?: PauseTerms;
}

/** Deletes empty, unused partitions of one queue. */
export interface PartitionsDeletedRecord {
  readonly queueNumber: number;
  /** Ascending. */
  readonly pids: readonly number[];
}

/** Deletes a partition with its messages, cursors and traces. It has no dead letters. */
export interface PartitionDeletedRecord {
  readonly pid: number;
}

/** Erases the records of a partition before an offset. They have no dead letters. A `logStart` record follows if any was retained. */
export interface TruncatedRecord {
  readonly pid: number;
  readonly before: number;
}

/** Sets the rate limit of the partition with this name, which need not exist. */
export interface PartitionRateRecord {
  readonly queueNumber: number;
  readonly partition: string;
  readonly nameHash: number;
  /** 0 = no limit; null = that of the queue. */
  readonly perSecond: number | null;
}

/**
 * Holds the settings and pause of an account after a change. With the name '' it changes nothing, and only marks a log
 * that has accounts: release 0.4 would ignore their queue options, but refuses this record.
 */
export interface AccountRecord {
  readonly queueNumber: number;
  readonly account: string;
  /** In the order of `accountSettingTable`. */
  readonly settings: Partial<AccountSettings>;
  /** Stamp since when the account delivers nothing; 0 = not paused. */
  readonly pausedAtUs: number;
  readonly pauseTerms?: PauseTerms;
}

/** A group that had a message when it was cancelled. `dead` includes a message that was about to be delivered again. */
export interface CancelledGroup {
  readonly subscription: number;
  readonly state: 'completed' | 'dead' | 'leased';
  /** Of a group that had passed the message without success. A later seek must not change it. */
  readonly outcome?: RecordedOutcome;
}

/** Cancels a retained message, whether or not it is delayed. */
export interface MessageCancelledRecord {
  readonly pid: number;
  readonly offset: number;
  /** Cursors cannot tell these later, since every group passes a cancelled message. Missing = none, or not known. */
  readonly groups?: readonly CancelledGroup[];
}

/** Reschedules or cancels a message that waits for its due time. */
export interface DueChangedRecord {
  readonly pid: number;
  readonly offset: number;
  /** Stamp until which the message waits; 0 = cancelled. */
  readonly dueUs: number;
  /** True: `dueUs` stands for a date and moves when the clock is corrected. False: it ends a length of time. */
  readonly isDate: boolean;
  /** The message's own stamp, if it was not waiting before. */
  readonly stampUs?: number;
  /** A job keeps this time until it is forgotten. A call that merely ends the wait does not set it. */
  readonly isMove?: boolean;
}

/** Files a message as a dead letter of a group. */
export interface DeadLetterRecord {
  /** Part of the row id, with the pid and `index`. */
  readonly stampUs: number;
  readonly index: number;
  readonly queueNumber: number;
  readonly pid: number;
  readonly group: string;
  readonly offset: number;
  readonly error: string;
  readonly retryCount: number;
  /** The partition's name, kept with the row. Missing in rows of early logs, whose partitions still exist. */
  readonly partition?: string;
  /** Keyed hash of the transactionId that addresses the row; both 0 = the message id does. Missing in early logs. */
  readonly idHigh?: number;
  readonly idLow?: number;
}

/** Removes a dead letter that was replayed, deleted, or filed anew. */
export interface DeadLetterRemovedRecord {
  /** `stampUs`, `index` and `pid` are the id of the row. */
  readonly stampUs: number;
  readonly index: number;
  readonly pid: number;
}

/**
 * Changes the revisits of one cursor: records that a group gets again although its position is beyond them. See
 * revisit-table.ts.
 *
 *   range     adds records `from` to `to`, delivered before anything else of the partition
 *   letter    adds a dead letter of the group; `from` and `to` are both its offset
 *   settled   ends the revisits from `from` to `to`, which the group has settled
 *   dropped   removes the cursor's range, and its letters from `from` to `to`
 */
export interface RevisitRecord {
  readonly pid: number;
  /** Number of the subscription. */
  readonly subscription: number;
  readonly change: 'range' | 'letter' | 'settled' | 'dropped';
  /** Offsets, both inclusive. */
  readonly from: number;
  readonly to: number;
}

/** A trace: a consumer's note about a message. */
export interface TraceRecord {
  /** Part of the trace's id. */
  readonly stampUs: number;
  /** Number of the consumer's tenant. */
  readonly tenant: number;
  /** 0 = no partition was named. */
  readonly pid: number;
  readonly transactionId: string;
  readonly group: string | null;
  readonly eventType: string;
  readonly names: readonly string[];
  /** JSON text. */
  readonly data: string;
  readonly worker: string | null;
  /** Trace id that the client sent; null = the trace's own id serves. */
  readonly traceId: string | null;
  readonly messageId: string | null;
  /** Of a link: the message that has its payload, and with which the trace is erased. Null = no link; missing = not known. */
  readonly origin?: OriginPlace | null;
}

/** Removes the traces of these partitions whose `origin` is not known. */
export interface LinkTracesErasedRecord {
  readonly pids: readonly number[];
}

/** Retention begins or ceases to wait for an unregistered group in the partitions whose names have this hash. */
export interface AwaitedNameRecord {
  readonly subscription: number;
  readonly nameHash: number;
  readonly isAwaited: boolean;
}

/** Names the members of a cluster that should hold each shard. */
export interface ReplicasRecord {
  /** The stamp of the decision, so that no two records have the same; 0 = there was none. */
  readonly version: number;
  /** Node names by shard; none for shard 0, which all members hold. Empty = every member holds every shard. */
  readonly members: readonly (readonly string[])[];
}

/** From here on, records may use what this version of the data adds. */
export interface FormatRecord {
  readonly version: number;
}

/** Removes the traces that have expired by this stamp, or whose partition was deleted. */
export interface TracesErasedRecord {
  readonly stampUs: number;
}

/**
 * The whole state of one cursor after a change. Values are absolute, so that applying a record needs no history.
 * One mutable object is reused for all cursor records: read it during the call that hands it over.
 */
export class CursorRecord {
  pid = 0;
  subscription = 0;
  /** Offset of the last consumed record; −1 = none. */
  committed = -1;
  /** Stamp of the lease; 0 = no lease. */
  leaseStamp = 0;
  /** Offset of the last leased record. */
  leaseEnd = 0;
  expiresAtUs = 0;
  conflated = false;
  /** True: lease, retries, attempts and hold concern the revisits. False: they concern the records after the position. */
  revisits = false;
  /** True when the last lease had the retry policy `backoff`. */
  backoff = false;
  /** Failures charged: under `backoff` to the message at `attemptOffset`, else to the cursor. */
  retryCount = 0;
  /** First offset of the last leased delivery; −1 = none. */
  attemptOffset = -1;
  attemptCount = 0;
  /** Leases under `backoff` that expired unanswered while the message at `attemptOffset` was their first. */
  lostCount = 0;
  /** Records up to this offset are delivered one by one; −1 = none. */
  aloneThrough = -1;
  /** Stamp until which the failed first message is held back; 0 = not held. */
  heldUntilUs = 0;
  /** The last lease that an ack released: its stamp (0 = none), first offset and length. */
  memoStamp = 0;
  memoFrom = 0;
  memoCount = 0;
  /** Number of records that this change settled. */
  consumed = 0;
  /** True when this change settled a whole batch. */
  batchDone = false;
}

/** A measurement of the machine's clock. Dates move with the clock, stamps do not. */
export interface ClockRecord {
  readonly stampUs: number;
  /** Stamp since when time was measured without a break; the other fields hold from there on. */
  readonly sinceUs: number;
  /** How far stamps are ahead of the time, microseconds; negative = behind it. */
  readonly aheadUs: number;
  /** Id of the machine's current boot; '' = unknown. */
  readonly boot: string;
  /** Stamp that corresponds to the machine's start. */
  readonly bootUs: number;
}

/** A key has another value, or none any more. */
export interface KvWrittenRecord {
  /** Number of the tenant whose key it is. */
  readonly tenant: number;
  readonly namespace: string;
  readonly key: string;
  /** Greater than that of every earlier write, of this key and of all others. */
  readonly version: number;
  readonly stampUs: number;
  /** JSON text; null = the key was deleted. */
  readonly value: string | null;
  /** Stamp at which the key is gone; 0 = never. */
  readonly expiresUs: number;
}

/** Gives a key a new expiry. Its value and version stay. */
export type KvExtendedRecord = Omit<KvWrittenRecord, 'value' | 'version'>;

/** A group forgets its position in a partition. The cursor has no lease, retries or revisits. */
export interface PositionRemovedRecord {
  readonly pid: number;
  readonly subscription: number;
}

/** Metadata that a client stored with the position of a group in a partition. */
export interface PositionNotedRecord {
  readonly pid: number;
  /** Number of the subscription. */
  readonly subscription: number;
  /** Offset of the next record at that position. */
  readonly offset: number;
  /** Null = the position has none any more. */
  readonly metadata: string | null;
  /** `metadata` is encrypted. Its beginning does not tell, because a client may send any text. */
  readonly isSealed?: true;
}

/** Keys whose time was over at this stamp can be removed from memory. */
export interface KvExpiredRecord {
  readonly stampUs: number;
}

/** Creates a tenant, changes its quotas, or begins to delete it. Holds all of it after the change. */
export interface TenantRecord {
  /** Permanent number; never reused. 0 = the default tenant, which exists without a record. */
  readonly number: number;
  readonly name: string;
  readonly createdAtUs: number;
  /** Quotas that were set for this tenant. */
  readonly exceptions: Partial<TenantQuota>;
  /** True from the moment when its deletion begins: its name is free then. */
  readonly isClosing: boolean;
  /** Number of the shard that has all that the tenant owns; missing = the shard of this log. Never changes. */
  readonly shard?: number;
  /** `QueueRecord.deletedFilters` of the latest deleted queues, for new queues of their names. Missing = unchanged. */
  readonly deletedFilters?: readonly { readonly queue: string; readonly groups: readonly string[] }[];
  /** The latest pools whose queues were all deleted, until they join another. Missing = unchanged. */
  readonly pools?: readonly PoolOfGroup[];
}

export interface PoolOfGroup {
  readonly group: string;
  readonly conflation: boolean;
  readonly pool: Pool;
}

/** A tenant is gone. Its queues, tables and keys were deleted before; traces and audit entries go with it. */
export interface TenantDeletedRecord {
  readonly number: number;
}

/** A step in the creation or deletion of a spread queue, see decisions/placements.ts. */
export interface PlacementRecord {
  readonly tenant: number;
  readonly epoch: number;
  readonly queue: string;
  /** Number of shards. */
  readonly width: number;
  readonly state: 'changing' | 'active' | 'removed';
  /** The `accountSeparator` of an active queue that has one. */
  readonly separator?: string;
  /** Of a changing queue: its shards disagree, as after a restore, so settling copies the home shard's part to the others. */
  readonly isUneven?: boolean;
  /** The tenant's `firstShard` from now on. Missing = 0. */
  readonly firstShard?: number;
}

/** An entry of the audit log, see AuditEntry in the protocol. */
export interface AuditRecord {
  /** Its own stamp: no two entries have the same. */
  readonly stampUs: number;
  /** Number of the tenant whose request it was. */
  readonly tenant: number;
  readonly action: string;
  readonly method: string;
  readonly path: string;
  readonly request: string | null;
  readonly subject: string | null;
  readonly address: string | null;
  /** `done`, or the code of the refusal. */
  readonly outcome: string;
  /** Why it was refused; missing = it was not. */
  readonly reason?: string;
  readonly effects: Readonly<Record<string, number>>;
}

/** Declares an ephemeral queue, or changes its options. Nothing else of ephemeral queues is in the log. */
export interface EphemeralDeclaredRecord {
  /** Number of the tenant that owns the queue. */
  readonly tenant: number;
  readonly name: string;
  /** As they were sent. */
  readonly options: EphemeralOptions;
}

export interface EphemeralRemovedRecord {
  readonly tenant: number;
  readonly name: string;
}

/** The log continues without entries that clients may have seen. Counters skip the values that those may have handed out. */
export interface ForkedRecord {
  readonly nextKvVersion: number;
  readonly nextPid: number;
  /** A random name for what follows, by which the feed refuses the cursors of other histories. */
  readonly history?: number;
}

/** Deletes the oldest records of a partition. The reader reuses one mutable object. */
export interface LogStartRecord {
  readonly pid: number;
  /** Offset of the first record that is kept; the next offset when none is kept. */
  readonly logStart: number;
  /** Number of deleted records, and bytes of their blocks. */
  readonly records: number;
  readonly bytes: number;
  /** Stamp of the first append that is kept; 0 when none is kept. */
  readonly keptSinceUs: number;
  /** Stamp of the last append that retention deletes, for readers of the feed. Missing or 0 for any other deletion. */
  readonly expiredUs?: number;
}

/**
 * All kinds of records with their numbers on disk; edge tables have their own list in edge-records.ts. A `json` kind
 * needs only its line here and its handler, in broker-state.ts or in a kind of state. Every other kind also has a layout in codec/record-bytes.ts, a
 * method in Journal, and one in RecordHandlers. How to add a kind: docs/internals/adding-a-record.md.
 */
export const recordType = {
  block: 1,
  queue: json<QueueRecord>(2),
  partition: 3,
  subscription: json<SubscriptionRecord>(4),
  cursor: 5,
  deadLetter: 6,
  queueDeleted: json<QueueDeletedRecord>(7),
  partitionsDeleted: json<PartitionsDeletedRecord>(8),
  genesis: json<GenesisRecord>(9),
  deadLetterRemoved: 10,
  logStart: 13,
  subscriptionDeleted: json<SubscriptionDeletedRecord>(14),
  partitionPaused: json<PartitionPausedRecord>(15),
  dueChanged: json<DueChangedRecord>(16),
  trace: json<TraceRecord>(17),
  clock: json<ClockRecord>(19),
  revisit: json<RevisitRecord>(20),
  kvExpired: json<KvExpiredRecord>(22),
  tracesErased: json<TracesErasedRecord>(70),
  kvWritten: 23,
  positionNoted: json<PositionNotedRecord>(24),
  timerScheduled: 26,
  timersEnded: json<TimersEndedRecord>(27),
  timerWaits: json<TimerWaitsRecord>(28),
  switched: json<SwitchesRecord>(29),
  tenant: json<TenantRecord>(40),
  tenantDeleted: json<TenantDeletedRecord>(41),
  audit: json<AuditRecord>(42),
  ephemeralDeclared: json<EphemeralDeclaredRecord>(43),
  ephemeralRemoved: json<EphemeralRemovedRecord>(44),
  forked: json<ForkedRecord>(45),
  kvExtended: json<KvExtendedRecord>(49),
  positionRemoved: json<PositionRemovedRecord>(50),
  placement: json<PlacementRecord>(48),
  route: json<RouteRecord>(46),
  hold: json<HoldRecord>(47),
  backfill: json<BackfillRecord>(53),
  pin: json<PinRecord>(54),
  bracketRoute: json<RouteRecord>(55),
  partitionDeleted: json<PartitionDeletedRecord>(56),
  partitionRate: json<PartitionRateRecord>(57),
  messageCancelled: json<MessageCancelledRecord>(58),
  account: json<AccountRecord>(59),
  /** As `partitionDeleted`, for several partitions of one queue. */
  partitionsErased: json<PartitionsDeletedRecord>(60),
  truncated: json<TruncatedRecord>(61),
  format: json<FormatRecord>(62),
  linkTracesErased: json<LinkTracesErasedRecord>(63),
  awaitedName: json<AwaitedNameRecord>(64),
  replicasPlaced: json<ReplicasRecord>(65),
  cut: json<CutRecord>(71),
  tierUpload: json<TierUploadRecord>(72),
  tiered: json<TieredRecord>(73),
  tierDeleted: json<TierDeletedRecord>(74),
  tierClaimed: json<TierClaimedRecord>(75),
  tierErased: json<TierErasedRecord>(76),
  request: 90,
  requestsExpired: json<RequestsExpiredRecord>(91),
  requestsEvicted: json<RequestsEvictedRecord>(92),
  logRun: 100,
  logAwaited: json<LogAwaitedRecord>(101),
  logsDropped: json<GroupRange>(102),
  outcome: json<OutcomeRecord>(103),
  lastError: json<LastErrorRecord>(104),
  endMark: json<EndMarkRecord>(105),
  redriveEnded: json<RedriveEndedRecord>(106),
  redrivesForgotten: json<RedrivesForgottenRecord>(107),
  attempt: 108,
  jobOptions: 109,
  messagesWithdrawn: 110,
} as const;

/** Methods that writers and receivers of records have alike. `bytes[nameStart, nameEnd)` is the name of a partition. */
interface RecordMethods extends JsonMethods<typeof recordType> {
  partition(
    pid: number,
    queueNumber: number,
    createdAtUs: number,
    nameHash: number,
    bytes: Uint8Array,
    nameStart: number,
    nameEnd: number,
  ): void;
  cursor(record: CursorRecord): void;
  deadLetter(record: DeadLetterRecord): void;
  deadLetterRemoved(record: DeadLetterRemovedRecord): void;
  logStart(record: LogStartRecord): void;
  kvWritten(record: KvWrittenRecord): void;
  request(record: RequestRecord): void;
  jobOptions(record: JobOptionsRecord): void;
  messagesWithdrawn(record: MessagesWithdrawnRecord): void;
}

/**
 * Receives the records of an entry, one method for each kind. Byte ranges and reused objects are valid only during the
 * call. BrokerState implements all methods; a reader of some kinds implements only theirs.
 */
export interface RecordHandlers extends RecordMethods {
  readonly edges: EdgeRecordHandlers;
  /** The block record is `length` bytes of `bytes` from `at`; the other numbers are its header fields. */
  block(
    pid: number,
    firstOffset: number,
    stampUs: number,
    count: number,
    length: number,
    bytes: Uint8Array,
    view: DataView,
    at: number,
  ): void;
  /**
   * Due time of a record in the block that follows: the record waits until the stamp `dueUs`. `isDate` as in
   * DueChangedRecord.
   */
  dueRecord(pid: number, offset: number, dueUs: number, stampUs: number, isDate: boolean): void;
  timerScheduled(timer: StoredTimer): void;
  logRun(run: StoredLogRun): void;
  attempt(attempt: StoredAttempt): void;
}

/**
 * Writes the records of decisions, one method for each kind. A record is encoded and applied before the call returns, so
 * the next decision sees its effect. It becomes durable with the entry that is being filled.
 */
export interface Journal extends RecordMethods {
  readonly edges: EdgeJournal;
  /** Appends items `numbers[from, from + count)` of `items` as one block. */
  block(
    pid: number,
    firstOffset: number,
    stampUs: number,
    items: PushItems,
    numbers: Int32Array,
    from: number,
    count: number,
  ): void;
  timerScheduled(timer: NewTimer): void;
  logRun(run: NewLogRun): void;
  attempt(message: GroupMessage, attempt: Attempt): void;
}
