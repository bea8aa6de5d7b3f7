/** Inputs and outputs of the operations on stream queries. */
import type { StateChange, StreamCycle } from '../../codec/mod.ts';
import type {
  Committed,
  RolledBack,
  StatePartitionSelection,
  StateSelection,
  StreamDescription,
  StreamQuery,
} from '../../core/mod.ts';
import type { PartitionRef } from '../../engine/mod.ts';

export interface StreamRegistration extends StreamDescription {
  /** Deletes the state when the query has other steps than these. */
  readonly reset: boolean;
  readonly crossesPartitions?: boolean;
  /** Queue on the right side of a join. */
  readonly joined?: string;
}

export interface StreamRegistered {
  readonly query: StreamQuery;
  /** `changed`: the query has other steps, and stays as it is. */
  readonly outcome: 'new' | 'known' | 'reset' | 'changed';
  /** One more than the highest shard of the source queue; 0 = it is not spread. */
  readonly shards: number;
}

export interface StateRequest extends Omit<StateSelection, 'pid'> {
  readonly query: number;
  readonly partition: PartitionRef | null;
  readonly shard?: number | null;
}

export interface CycleRequest extends Pick<StreamCycle, 'shape' | 'push' | 'ack'> {
  readonly query: number;
  readonly partition: PartitionRef | null;
  readonly state: readonly StateChange[];
  readonly shard?: number | null;
  readonly lateEvents?: number;
}

/** What became of a cycle. Its results of keys are those of the changes of the state. */
export interface CycleOutcome {
  readonly outcome: Committed | RolledBack;
  /** Queue of the partition; null when the cycle named none. */
  readonly queue: string | null;
}

export interface ClaimRequest {
  readonly query: number;
  /** Null for an ID that cannot name a partition. */
  readonly partitions: readonly (PartitionRef | null)[];
  /** Null = the query's own. */
  readonly group: string | null;
  readonly leaseSeconds: number;
}

export interface StatePartitionRequest extends StatePartitionSelection {
  readonly query: number;
}
