/** `/api/v1/raft/…`: the brokers of a cluster. A broker that runs alone is a cluster of one. */

/** A broker of the cluster. Indexes are numbers of log entries. */
export interface ClusterNodeRow {
  /** Name of the broker. */
  readonly nodeId: string;
  readonly hostname: string;
  /** Always null: brokers communicate over HTTP. */
  readonly raftAddr: null;
  /** URL at which the other brokers reach it; null for a standalone broker. */
  readonly httpAddr: string | null;
  readonly role: 'voter';
  /** `leader` executes requests, and `follower` forwards them. `unreachable`: no heartbeat for several seconds. */
  readonly state: 'leader' | 'follower' | 'unreachable';
  /** True for the responding broker. */
  readonly local: boolean;
  readonly reachable: boolean;
  /** Name of the leader; null if there is none. */
  readonly leaderId: string | null;
  /** Increases with each change of leader. */
  readonly term: number;
  readonly lastLogIndex: number;
  readonly committedIndex: number;
  readonly appliedIndex: number;
  /** Newest entry on the broker's own disk. */
  readonly durableIndex: number;
  readonly version: string;
  readonly uptimeSeconds: number;
  readonly host: { readonly disk: { readonly usedPct: number; readonly writesRefused: boolean } };
  /** False: it was removed, and cannot become leader. */
  readonly mayLead: boolean;
  /** Why it is not replicating; null if it is. */
  readonly error: string | null;
  /** Of a leader that reports a condition in its `/health`, such as memory pressure. */
  readonly detail?: string;
}

/** A shard of a cluster, with its own log and leader. */
export interface ClusterShardRow {
  readonly shard: number;
  /** Name of the leader; null if there is none. */
  readonly leaderId: string | null;
  readonly term: number;
}

/** Response to `GET /api/v1/raft/status`. */
export interface ClusterStatus extends ClusterNodeRow {
  readonly engine: 'raft';
  /** Name of the cluster; null for a standalone broker. */
  readonly clusterId: string | null;
  readonly self: string;
  /** Names of all brokers. */
  readonly voters: readonly string[];
  readonly singleNode: boolean;
  /** All shards, if there are several. Everything else is about the first one. */
  readonly shards?: readonly ClusterShardRow[];
}

export interface ClusterMemberRow extends ClusterNodeRow {
  readonly matchIndex: number;
  /** Time since the responding broker last heard from it. */
  readonly heartbeatAgeMs: number;
  /** Entries that it has not applied yet. */
  readonly lagEntries: number;
}

/** Tiered storage, as the leaders of the shards see it. */
export interface TierStatus {
  readonly budgetBytes: number;
  /** Disk use that counts against the budget. */
  readonly localBytes: number;
  /** Size of the live objects in the bucket. */
  readonly remoteBytes: number;
  readonly objects: number;
  /** Objects that another data directory may need. They are never deleted. */
  readonly inheritedObjects: number;
  /** Disk use above the level at which uploads start, and for how long there has been any. */
  readonly uploadLagBytes: number;
  readonly uploadLagSeconds: number;
  /** Failed requests since the leaders opened their logs. */
  readonly errors: number;
  /** Problems as English sentences, which may name the bucket. */
  readonly alerts: readonly string[];
}

/** A shard whose replicas are not yet on the three members that should hold them. */
export interface ReplicaMove {
  readonly shard: number;
  /** Members that should hold the shard, but are down or have no complete copy yet. */
  readonly to: readonly string[];
  /** Members that delete their copies once those of `to` are complete. */
  readonly from: readonly string[];
}

/** Where the replicas of the shards should be, compared with where they are. Also the response to `POST /api/v1/raft/rebalance`. */
export interface Placement {
  /** Rises whenever replicas are placed anew. A member may report an older one for a moment. */
  readonly version: number;
  /** Those that have not finished. They go on in the background. */
  readonly moves: readonly ReplicaMove[];
}

/** Response to `GET /api/v1/raft/members`. */
export interface ClusterMembers extends Pick<ClusterStatus, 'engine' | 'clusterId' | 'self' | 'voters'> {
  readonly leaderId: string | null;
  readonly term: number;
  readonly members: readonly ClusterMemberRow[];
  /** All shards, if there are several, each with the members that hold it. Everything else is about the first one. */
  readonly shards?: readonly (ClusterShardRow & { readonly members: readonly ClusterMemberRow[] })[];
  /** Only with several shards. */
  readonly placement?: Placement;
  /** Only with `--tier-url`, and only for the default tenant. */
  readonly tier?: TierStatus;
}

/** Body of `POST /api/v1/raft/hand-over`. */
export interface HandOverBody {
  /** Name of the next leader. Default: any broker. */
  readonly to?: string;
  /** Number of the shard. Default: 0, the first one. */
  readonly shard?: number;
}

/** Response to a leadership transfer. */
export interface HandOverResult {
  /** Name of the previous leader. Equal to `to` if nothing changed. */
  readonly from: string;
  readonly to: string;
  /** Milliseconds without a leader, during which requests waited. */
  readonly tookMs: number;
}

/** Body of `POST /api/v1/raft/rebalance`. */
export interface RebalanceBody {
  /** Returns the moves without starting them. */
  readonly dryRun?: boolean;
  /** Name of a member that gets no replica. */
  readonly without?: string;
}

/** Response to `DELETE /api/v1/raft/members/{node}`. */
export interface RemovedNode {
  /** Only with several shards. The broker may be stopped once these moves have finished. */
  readonly placement?: Placement;
  readonly removed: string;
  /** Name of the current leader of the first shard. */
  readonly leaderId: string | null;
}
