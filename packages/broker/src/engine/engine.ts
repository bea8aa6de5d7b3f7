/**
 * Calls that HTTP, tests and tools make to a running broker. The shard implements them.
 *
 * Every call answers through a `Reply`, in two steps. `encode` runs synchronously while the outcome's bytes are valid:
 * make the answer's bytes there and keep them. `send` runs later, once everything the outcome saw is durable; only
 * then may the answer leave. With a failure, `send` gets a refusal (also after `encode`, whose bytes are then dropped).
 *
 * The parts of an engine (`tenants`, `placements` …) belong to the open store and are replaced after a disk failure: read them
 * from the engine at each request.
 */

import type { QueueOptions } from '@lanemq/protocol';
import type { TransactionItems } from '../codec/mod.ts';
import {
  type AckItems,
  type AckOutcome,
  type BrokerIdentity,
  type Committed,
  type Conditions,
  defaultTenant,
  type ExtendOutcome,
  type GrantScope,
  type PopId,
  type PopOutcome,
  type PushItems,
  type PushOutcome,
  type ReadingChange,
  type Refusal,
  type RolledBack,
  type Timeline,
  unknownTenant,
  type Worker,
} from '../core/mod.ts';
import type { AuditNote } from './audit-note.ts';
import type { TierReport } from './cluster-view.ts';
import type { EphemeralEngine } from './ephemeral-engine.ts';
import type { Measurements } from './measurements.ts';
import type { Cancel, Runnable } from './operation.ts';
import type { PlacementEngine } from './placement-engine.ts';
import type { RequestNote } from './request-note.ts';
import type { TenantEngine } from './tenant-engine.ts';

/** The sender of a request. */
export interface Caller {
  /** Number of the tenant to which the names and ids in the request belong. */
  readonly tenant: number;
  /** Shard that has all that the tenant owns; missing = the one that was asked. */
  readonly shard?: number;
  /** Missing unless the sender's token is scoped. */
  readonly scope?: GrantScope;
  /** What the audit log is to say about the request; missing = it says nothing. */
  readonly audit?: AuditNote;
  /** Missing unless the request has an idempotency key. */
  readonly request?: RequestNote | undefined;
  /** The tenant's placement epoch by which the request was routed; missing = placements do not concern it. */
  readonly epoch?: number;
  /** Set by the shard once the request has passed the fence and begun to take effect, or to wait. It may then finish. */
  isAdmitted?: boolean;
  /** Set only with `--compat queen`, for a request that asks for LaneMQ's own rules. */
  readonly isStrict?: boolean;
}

/** Caller of requests without credentials, and of the broker's own work. */
export const defaultCaller: Caller = { tenant: defaultTenant };

/** Caller of reads for a tenant that does not exist: he finds nothing. */
export const strangerCaller: Caller = { tenant: unknownTenant };

export interface Reply<Outcome> {
  /** Sender of the request. */
  readonly caller: Caller;
  encode(outcome: Outcome): void;
  /** Called exactly once. */
  send(failure: Refusal | null): void;
}

/** A reply that takes its rows in pieces before `encode`, to build long answers in steps. Rows are valid during the call. */
export interface RowsReply<Row, End> extends Reply<End> {
  rows(rows: readonly Row[]): void;
}

/** A reply that can refuse an outcome when there is no memory for its values. */
export interface ReadReply<Outcome> extends Reply<Outcome> {
  /** Called before `bytes` bytes of values are read; each call replaces the reservation before. A refusal ends the read. */
  reserve?(bytes: number): Refusal | null;
}

/** Values of rows, one after the other: the value of row `i` is values[ends[i − 1], ends[i]). */
export interface RowValues {
  readonly values: Uint8Array;
  readonly ends: Uint32Array;
}

export interface PopRequest {
  readonly target:
    | { readonly kind: 'queue'; readonly queue: string }
    | { readonly kind: 'partition'; readonly queue: string; readonly partition: string }
    | { readonly kind: 'discover'; readonly namespace: string | null; readonly task: string | null };
  /** `__QUEUE_MODE__` when the request named none. */
  readonly group: string;
  /** null = not sent. */
  readonly batch: number | null;
  readonly partitions: number | null;
  readonly wait: boolean;
  readonly timeoutMs: number;
  readonly leaseSeconds: number | null;
  readonly subscriptionMode: 'new' | 'all';
  /** Microseconds; 'now' = the moment of registration; null = not sent, or unreadable. */
  readonly subscriptionFrom: number | 'now' | null;
  readonly commitOnDelivery: boolean;
  readonly conflation: boolean;
  /** Retry policy of the deliveries: true = `backoff`, false = `immediate`. */
  readonly backoff: boolean;
  /** The client handles each partition by itself. */
  readonly each?: boolean;
  /** Most messages from one partition. */
  readonly perPartition?: number;
  /** The worker has its lease confirmed before it starts a job late, or one with a deadline. */
  confirms?: boolean;
  /** Further queues on which the group is registered, as by a pop of each. */
  readonly registersOn?: readonly string[];
  /** The queues of a pop of several, of which this is a part. */
  readonly anyOf?: readonly string[];
  /** If the group does not exist, the pop ends empty instead of creating it. */
  needsGroup?: boolean;
  /** False: `subscriptionMode` is only the broker's default. Missing = true. */
  readonly namesStart?: boolean;
  /** The pop is refused if it would skip messages although nobody has chosen that. */
  refusesSkips?: boolean;
  /** The pop only checks that, and ends empty. */
  isTrial?: boolean;
  /** Another pop with this ID gets the same lease. */
  id?: PopId;
  /** The pop gets the lease that its ID has, or ends empty. */
  repeatsOnly?: boolean;
  /** An empty response has a note if the queue did not exist. */
  tellsMissingQueue?: boolean;
  readonly autopilot: boolean;
  /** Arrival stamp of an earlier pop that this pop continues, as if the earlier one had kept waiting. */
  readonly continuedUs?: number;
  /** Who asks, as far as it is known. */
  readonly worker?: Worker;
  readonly where?: Conditions;
}

export interface ConfigureRequest {
  readonly queue: string;
  readonly namespace: string | null;
  readonly task: string | null;
  readonly mode: 'merge' | 'replace';
  /** Null resets an option to its default. A missing option is kept (merge) or reset (replace). */
  readonly options: { readonly [K in keyof QueueOptions]?: QueueOptions[K] | null };
  readonly reading?: ReadingChange;
  /** See `ConfigureCommand`. */
  readonly isStrict?: boolean;
  readonly isLiteral?: boolean;
  readonly clearedLabels?: readonly ('namespace' | 'task')[];
}

export interface DeleteQueueOutcome {
  readonly existed: boolean;
}

export interface HealthReport {
  readonly state: 'settling' | 'healthy' | 'failed' | 'stopping';
  readonly detail: string;
  readonly detailCode?: 'disk_full' | 'tier_failing' | 'partition_memory';
  readonly epoch: number;
  readonly sequence: number;
  readonly durableSequence: number;
  readonly storageReady: boolean;
  /** On a follower: the leader's newest entry, as last reported. */
  readonly leaderSequence?: number;
  /** Only of a leader with a bucket. */
  readonly tier?: TierReport;
}

/** Its positions name partitions by text. */
export type SentTransaction = TransactionItems['request'];

/** A push of more items than this is large: its outcome belongs to the reply and is not reused. */
export const largePushItems = 4096;

export interface Engine {
  /**
   * True while requests are decided here. False while the log is being opened: then all are refused. A broker of a cluster that has
   * never decided has no parts below at all, but for `health`, `metrics`, `measurements` and the clock.
   */
  readonly isServing: boolean;
  readonly identity: BrokerIdentity;
  /** Maps stamps to times. All microseconds passed to and from the engine are stamps, except `PushItems.due`. */
  readonly timeline: Timeline;
  /** The current stamp. */
  nowUs(): number;
  /** Runs an operation of a feature. */
  run<In, R>(operation: Runnable<In, R>, input: In, reply: R): Cancel | undefined;
  push(items: PushItems, reply: Reply<PushOutcome>): void;
  /** Returns a function that cancels the pop: a waiting pop ends unanswered, a lease not yet sent is given back. */
  pop(request: PopRequest, reply: ReadReply<PopOutcome>): () => void;
  /**
   * Takes back a delivery to the caller that was answered and reached nobody: its lease ends, and it counts as no attempt. Pops of the caller that
   * are asked for later may get the messages.
   */
  handBack(leaseStamp: number, caller: Caller): void;
  ack(group: string, items: AckItems, reply: Reply<AckOutcome>): void;
  /** All of the request, or nothing. */
  transact(request: SentTransaction, reply: Reply<Committed | RolledBack>): void;
  /** `leaseStamp` comes from `leaseStampOf`; −1 = the client's text is no lease id of this shard. */
  extendLease(leaseStamp: number, seconds: number, reply: Reply<ExtendOutcome>, confirms?: boolean): void;
  /** Queues that live in memory alone. */
  readonly ephemeral: EphemeralEngine;
  /** Tenants and the audit log. */
  readonly tenants: TenantEngine;
  readonly placements: PlacementEngine;
  /** Set while the state has used up the memory budget and its reserve. */
  readonly memoryRefusal: Refusal | null;
  health(): HealthReport;
  metrics(): Readonly<Record<string, number>>;
  /** Figures of queues and groups. */
  measurements(): Measurements;
}
