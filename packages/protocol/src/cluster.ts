/** `/api/v1/raft/…`: the brokers of a cluster. A broker that runs alone is a cluster of one. */

/** A broker of the cluster. Indexes are numbers of log entries. */
export interface ClusterNodeRow {
  /** Name of the broker. */
  readonly nodeId: string;
  readonly hostname: string;
  /** Always null: brokers talk over HTTP. */
  readonly raftAddr: null;
  /** URL at which the other brokers reach it; null = it runs alone. */
  readonly httpAddr: string | null;
  readonly role: 'voter';
  /** `leader`: it decides. `follower`: it passes requests on. `unreachable`: nothing was heard of it for some seconds. */
  readonly state: 'leader' | 'follower' | 'unreachable';
  /** True for the broker that answers. */
  readonly local: boolean;
  readonly reachable: boolean;
  /** Name of the broker that decides; null = none does. */
  readonly leaderId: string | null;
  /** Rises whenever a broker takes over. */
  readonly term: number;
  readonly lastLogIndex: number;
  readonly committedIndex: number;
  readonly appliedIndex: number;
  /** Newest entry on the broker's own disk. */
  readonly durableIndex: number;
  readonly version: string;
  readonly uptimeSeconds: number;
  readonly host: { readonly disk: { readonly usedPct: number; readonly writesRefused: boolean } };
  /** False: it was removed, and takes over from no other broker. */
  readonly mayLead: boolean;
  /** Why it does not follow; null = it does. */
  readonly error: string | null;
}

/** A shard of a cluster, which has a log of its own, and a broker that decides. */
export interface ClusterShardRow {
  readonly shard: number;
  /** Name of the broker that decides; null = none does. */
  readonly leaderId: string | null;
  readonly term: number;
}

/** Answer of `GET /api/v1/raft/status`. */
export interface ClusterStatus extends ClusterNodeRow {
  readonly engine: 'raft';
  /** Name of the cluster; null = the broker runs alone. */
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
  /** Time since the broker that answers has heard of it. */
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

/** Answer of `GET /api/v1/raft/members`. */
export interface ClusterMembers extends Pick<ClusterStatus, 'engine' | 'clusterId' | 'self' | 'voters'> {
  readonly leaderId: string | null;
  readonly term: number;
  readonly members: readonly ClusterMemberRow[];
  /** All shards, if there are several. Everything else is about the first one. */
  readonly shards?: readonly (ClusterShardRow & { readonly members: readonly ClusterMemberRow[] })[];
  /** Only with `--tier-url`, and only for the default tenant. */
  readonly tier?: TierStatus;
}

/** Body of `POST /api/v1/raft/hand-over`. */
export interface HandOverBody {
  /** Name of the broker that is to decide. Missing: whoever comes first. */
  readonly to?: string;
  /** Number of the shard. Default: 0, the first one. */
  readonly shard?: number;
}

/** Its answer. */
export interface HandOverResult {
  /** Name of the broker that decided before. The same as `to`: nothing had to change. */
  readonly from: string;
  readonly to: string;
  /** Time in which nobody decided, and requests waited. */
  readonly tookMs: number;
}

/** Answer of `DELETE /api/v1/raft/members/{node}`. */
export interface RemovedNode {
  readonly removed: string;
  /** Name of the broker that decides now, for the first shard. */
  readonly leaderId: string | null;
}
