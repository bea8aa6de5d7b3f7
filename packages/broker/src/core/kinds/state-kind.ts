/**
 * What a kind of stored state must tell the rest of the broker. Every duty is required, and null says that the kind has
 * nothing to do there. Partitions, cursors and what is indexed by them are not kinds: see state/broker-state.ts.
 */
import type { PartitionDeletion, QuotaName, TenantUse } from '@lanemq/protocol';
import type { DecisionContext } from '../decisions/decision.ts';
import type { Refusal } from '../decisions/outcomes.ts';
import type { RecordHandlers } from '../record-kinds.ts';
import type { BrokerState } from '../state/broker-state.ts';
import type { Queue } from '../state/queue.ts';
import type { Section } from '../state/snapshot-section.ts';

type RecordOf<Name extends keyof RecordHandlers> = RecordHandlers[Name] extends (record: infer R) => void ? R : never;

export interface StateKind<Records extends keyof RecordHandlers = never> {
  /** The handlers of its records, which become methods of `BrokerState`. */
  readonly records: { readonly [Name in Records]: (state: BrokerState, record: RecordOf<Name>) => void };
  readonly snapshot: Section | null;
  /** Null for a kind whose size has a fixed bound, or is counted by another kind. */
  readonly memory: ((state: BrokerState) => MemoryUse) | null;
  readonly quota: Quota | null;
  /** For a kind whose rows refer to bytes in the log. */
  readonly values: StoredValues | null;
  readonly expiry: Expiration | null;
  readonly erasure: Erasure | null;
  /** For a repair that drops the end of the log: names what a dropped record had changed. */
  readonly describeLoss: { readonly [Name in Records]?: (record: RecordOf<Name>) => Loss } | null;
  /** Also serves the deletion of an account. */
  readonly partitionDeletion: PartitionRows | null;
  readonly queueDeletion: QueueRows | null;
  readonly tenantDeletion: TenantRows | null;
}

export interface MemoryUse {
  /** An estimate, by which a warning names the largest user of memory and the cure. */
  readonly bytes: number;
  readonly name: string;
  readonly cure: string;
  /** Bytes in typed arrays. The memory guard adds them to the heap that it measures. */
  readonly tableBytes: number;
  /** Objects in the heap. When the number falls, the guard measures the heap again. */
  readonly heapItems: number;
}

/** The fields of a tenant's use that kinds count. */
export type KindUse = keyof Pick<TenantUse, 'keyBytes' | 'timers'>;

export interface Quota {
  readonly name: QuotaName;
  readonly use: KindUse;
  usedBy(state: BrokerState, tenant: number): number;
  refusal(amounts: { readonly used: number; readonly added: number; readonly max: number }): Refusal;
}

/** Bytes in the log that a row refers to. */
export interface StoredValue {
  readonly address: number;
  readonly length: number;
  readonly checksum: number;
}

export type ValueWalk = [
  stepRows: number,
  isWanted: (address: number, length: number) => boolean,
  take: (value: StoredValue) => void,
];

export interface StoredValues {
  /** Bytes that no row refers to any more, counted since the state was loaded. Compaction starts by it. */
  droppedBytes(state: BrokerState): number;
  /** Yields after `stepRows` rows. The state may change between steps; a value that exists throughout is passed. */
  walk(state: BrokerState, ...walk: ValueWalk): Generator<void>;
  /** For a repair: removes the rows whose values have these addresses. */
  removeLost(state: BrokerState, addresses: ReadonlySet<number>): Loss[];
}

export interface Loss {
  readonly tenant: number;
  readonly text: string;
}

/** What happens to rows as time passes. */
export interface Expiration {
  /** Runs in each pass of housekeeping. `eraseWithinUs`: the period of erasure; 0 = off. */
  expire?(context: DecisionContext, eraseWithinUs: number): void;
  /** Rows that no read shows any more, such as expired keys. Freeing them changes no result, so it needs no record. */
  readonly garbage?: { exists(state: BrokerState): boolean; collect(state: BrokerState, max: number): void };
  /** The clock was corrected: dates correspond to stamps that are `byUs` later. */
  moveDates?(state: BrokerState, byUs: number): void;
}

/** For a kind that may repeat data that was deleted elsewhere. */
export interface Erasure {
  /** Runs before an erasure pass, and removes the rows that repeat deleted data. */
  erase?(context: DecisionContext): void;
  /** For rows that must stay until they expire: the stamp of the oldest. A pass erases only what was deleted before it. */
  oldestUs?(state: BrokerState): number;
}

/** Partitions of one queue. Rows that belong to a name can exist without a partition, and even without the queue. */
export interface PartitionSelection {
  readonly queueName: string;
  readonly queue: Queue | undefined;
  readonly pids: readonly number[];
  readonly name: string | null;
  /** Also every name that begins with it. */
  readonly prefix: string | null;
}

export interface PartitionRows {
  /** Rows that are deleted first, by records of their own. */
  readonly rows?: {
    readonly reportedAs: keyof Pick<PartitionDeletion, 'timers' | 'keys'>;
    count(context: DecisionContext, selection: PartitionSelection): number;
    /** Deletes about `max` rows. */
    delete(context: DecisionContext, selection: PartitionSelection, max: number): { count: number; isDone: boolean };
  };
  /** Runs in the handler of the record that deletes the partitions. */
  deleted?(state: BrokerState, queue: Queue, pids: ReadonlySet<number>): void;
  /** True when a row needs the partition, so that it must not be deleted for being idle. */
  keeps?(state: BrokerState, slot: number, nowUs: number): boolean;
}

export interface QueueRows {
  /** Rows that are deleted first, a slice per turn. */
  readonly rows?: {
    needsSlices(context: Pick<DecisionContext, 'state' | 'tenant'>, queue: string): boolean;
    /** Returns true when it need not be called again. */
    deleteSlice(context: DecisionContext, queue: string): boolean;
  };
  /** Runs in the handler of the record that deletes the queue. */
  deleted(state: BrokerState, queue: Queue): void;
}

export interface TenantRows {
  /** Deletes up to `max` rows by records of their own, and returns their number. */
  deleteRows?(context: Pick<DecisionContext, 'state' | 'journal' | 'nowUs'>, tenant: number, max: number): number;
  /** Runs in the handler of the record that deletes the tenant. */
  deleted?(state: BrokerState, tenant: number): void;
}
