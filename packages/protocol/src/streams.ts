/** `/streams/v1`: the queries and state of stream processors. */

/** Body of `POST /streams/v1/queries`. */
export interface StreamBody {
  /** Name of the query, unique for its tenant. */
  readonly name: string;
  /** Queue whose messages the query reads. */
  readonly source_queue: string;
  /** Queue to which it pushes. */
  readonly sink_queue?: string | null;
  /** The query's consumer group, which cannot be rewound while the query exists. Default `streams.<name>`. */
  readonly consumer_group?: string | null;
  /** Hash of the query's operators. A different hash means that the stored state is incompatible. */
  readonly config_hash: string;
  /** Deletes the state if `config_hash` has changed. Default false. */
  readonly reset?: boolean;
  /** The query regroups, joins or repartitions, so a spread source is refused. Default false. */
  readonly crosses_partitions?: boolean;
  /** Queue on the right side of a join. A spread queue is refused. */
  readonly joined_queue?: string | null;
}

/** Response to a registration. */
export interface StreamRegistration {
  readonly success: true;
  /** Names the query in the other calls. */
  readonly query_id: string;
  readonly name: string;
  readonly config_hash: string;
  /** True: there was no query of this name. */
  readonly fresh: boolean;
  /** True: the state was deleted. */
  readonly reset: boolean;
  /** The partitions of the source queue are in the shards below this number. Missing if it is not spread. */
  readonly shards?: number;
}

/** Body of `POST /streams/v1/state/get`. All conditions must hold. */
export interface StreamStateBody {
  readonly query_id: string;
  /** The partition whose rows are meant, by its number or UUID. If missing, the rows of the whole query. */
  readonly partition_id?: string | null;
  /** Instead of `partition_id`, on a spread source: the rows that the partitions of this shard share. */
  readonly shard?: number | null;
  /** Missing or empty: all. */
  readonly keys?: readonly string[] | null;
  /** Prefix of the keys. */
  readonly key_prefix?: string | null;
  /** Greatest key. */
  readonly key_through?: string | null;
  /** Only rows whose value has a number up to this one as `windowEnd`. */
  readonly ripe_at_or_before?: number | null;
  /** Maximum number of rows. */
  readonly limit?: number | null;
}

/** A row of the state. */
export interface StreamStateRow {
  readonly key: string;
  readonly value: unknown;
  /** Greater than that of every earlier write. */
  readonly version: number;
  /** ISO time of its last write. */
  readonly updated_at: string;
}

/** Rows of the state, in the order of their keys. */
export interface StreamState {
  readonly success: true;
  readonly rows: readonly StreamStateRow[];
}

/** A change of one row of the state, within a cycle. */
export interface StreamStateChange {
  readonly type: 'upsert' | 'delete';
  readonly key: string;
  /** For `upsert`: any JSON value. */
  readonly value?: unknown;
  /** The version that the row must have, or 0 for a missing row. Otherwise the cycle is rolled back. */
  readonly expect?: number;
  /** For `upsert`: time to live in seconds. */
  readonly ttlSeconds?: number;
}

/** Why a cycle was not done. */
export type StreamCycleReason = 'rejected_ack' | 'state_changed' | 'duplicate' | 'too_large' | 'bad_request';

/** Response to a cycle that was rolled back. */
export interface StreamCycleRefused {
  readonly success: false;
  readonly reason: StreamCycleReason;
  readonly error: string;
  /** With `state_changed`: index of the change in `state_ops`. */
  readonly failed_index?: number;
}

/** Response to a cycle. */
export interface StreamCycleDone {
  readonly success: true;
  readonly query_id: string;
  readonly partition_id: string | null;
  /** Queue of the partition. */
  readonly queueName: string | null;
  readonly state_ops_applied: number;
  /** Versions of the changed rows; null for a row that was deleted, or did not exist. */
  readonly state_versions: readonly (number | null)[];
  readonly push_results: readonly {
    readonly queueName: string;
    readonly messageId: string;
    readonly transactionId: string;
    readonly status: 'created' | 'duplicate';
  }[];
  /** Null: the cycle acknowledged nothing, or sent a list of acknowledgments. */
  readonly ack_result: {
    readonly success: true;
    readonly count: number;
    readonly lease_released: boolean;
    readonly dlq: boolean;
  } | null;
  /** True: the cycle was already committed, and was not repeated. The results are empty. */
  readonly alreadyDone?: true;
}

/** A registered query. */
export interface StreamRow {
  readonly name: string;
  readonly query_id: string;
  readonly source_queue: string;
  readonly sink_queue: string | null;
  readonly config_hash: string;
  /** ISO time of its first registration. */
  readonly created_at: string;
  /** Events dropped as late since the last reset. */
  readonly late_events?: number;
}

/** Response to deleting a query. */
export interface StreamDeletion {
  readonly success: true;
  readonly name: string;
  /** False: there was none of this name. */
  readonly deleted: boolean;
}

/** A page of queries, in the order of their names. */
export interface StreamPage {
  readonly queries: readonly StreamRow[];
  /** `after` of the next page; null on the last one. */
  readonly next: string | null;
}

/** Response of `POST /streams/v1/claim`. */
export interface StreamClaimResult {
  readonly success: true;
  /** The lease of every `claimed` partition. */
  readonly lease_id: string;
  readonly lease_seconds: number;
  /** The broker's clock, in milliseconds since 1970. */
  readonly now_ms: number;
  readonly partitions: readonly {
    readonly partition_id: string;
    readonly partition: string;
    /** `busy`: already leased. `backlog`: the group has unread messages there. */
    readonly status: 'claimed' | 'busy' | 'backlog' | 'missing';
    readonly lease_expires_at?: string;
  }[];
}

/** Response of `POST /streams/v1/state/partitions`. */
export interface StreamPartitionPage {
  readonly success: true;
  readonly partitions: readonly {
    readonly partition_id: string;
    readonly partition: string;
    readonly queue: string;
    /** ISO time of the partition's newest state row. */
    readonly updated_at: string;
  }[];
  /** `after` of the next page; null on the last one. */
  readonly next: string | null;
}
