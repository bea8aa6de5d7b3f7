/** What a broker tells about the cluster that it belongs to. In a cluster one broker decides, and the others pass requests on to it. */

import type { TierStatus } from '@lanemq/protocol';
import type { Durations } from './measurements.ts';

/** A broker, as the others know it. */
export interface ClusterNode {
  /** Name in logs and views. */
  readonly node: string;
  /** URL at which the other brokers reach it, without a slash at its end. */
  readonly url: string;
}

/** Tiered storage of one shard. `problem` may name the bucket, so it is for operators only; '' = there is none. */
export type TierReport = Omit<TierStatus, 'alerts'> & { readonly problem: string };

/** The further shards of which a member has a replica. */
export interface HeldShards {
  /** Of the `ReplicasRecord` by which the member acts. */
  readonly version: number;
  /** Including those that it is still copying. */
  readonly held: readonly number[];
  /** Those that are on its disk and up to date, and that it has not decided to delete. */
  readonly complete: readonly number[];
}

/** What a broker tells the others about itself. */
export interface NodeFacts extends ClusterNode {
  readonly version: string;
  readonly uptimeSeconds: number;
  /** Start time of its process, which tells one run from the next. */
  readonly startedAt?: number;
  /** Its clock, in milliseconds since 1970. */
  readonly timeMs?: number;
  /** Number of the newest claim that it knows: it rises whenever a broker takes over. */
  readonly epoch: number;
  /** Newest log entry in its state, and on its disk. */
  readonly applied: number;
  readonly synced: number;
  /** Newest log entry that two of its snapshots cover; 0 = it has fewer. */
  readonly snapshot: number;
  /** Place of the shared log from which it would read again after a crash. */
  readonly place: number;
  /** Used part of its disk, from 0 to 1. */
  readonly diskUsedShare: number;
  readonly isDiskFull: boolean;
  /** False: it takes over from no other broker until it is started again, because somebody has removed it. */
  readonly mayDecide: boolean;
  /** Why it does not follow; '' = it does, or decides. */
  readonly problem: string;
  /** `stalled`: it receives no entries. `refused`: its history or its encryption key is not the cluster's. */
  readonly replication?: 'ok' | 'stalled' | 'refused';
  /**
   * `receiving`: a leader's frames arrive. `unreachable`: the last request to the shared log failed. Missing if neither
   * holds.
   */
  readonly sharedLog?: 'receiving' | 'unreachable' | undefined;
  /** Only of a leader: see `SharedLog.lostReplicas`. Unlike `problem`, it says nothing about the broker itself. */
  readonly lostReplicas?: string | undefined;
  /** A follower receives keepalives, or a leader sends them instead of stored heartbeats. */
  readonly isIdle?: boolean;
  /** See `allMembersHave`. */
  readonly features?: readonly string[];
  /** It has known a leader for long enough that every running member has reported. */
  readonly knowsMembers?: boolean;
  /** Number of its shards. */
  readonly shards?: number;
  /** Only in the first of several shards, once it has read the replicas' record. */
  readonly replicas?: HeldShards | undefined;
  /** Of a follower's data directory. */
  readonly erasureAgeSeconds?: number;
  /** Only of a leader: the `detail` of its health, if there is any. */
  readonly detail?: string;
  /** Only of a leader with a bucket. */
  readonly tier?: TierReport;
  /** Changes of built-in tokens that it asks the leader to log. */
  readonly tokenProposal?: object;
}

/** A broker of the cluster, as this one has heard of it. */
export interface KnownNode extends NodeFacts {
  /** Time since it was heard of, in milliseconds; 0 = it is this broker. */
  readonly heardMs: number;
}

/** Answer of the broker that decides to another one that has told about itself. */
export interface ClusterReport {
  readonly nodes: readonly KnownNode[];
  /** Brokers that are to take over from no other one, by URL. */
  readonly removed: readonly string[];
}

/** A hand-over that has worked. */
export interface HandedOver {
  readonly from: string;
  readonly to: string;
  /** From the last request that was decided here to the moment at which the other broker decided. */
  readonly tookMs: number;
}

/** Figures of a cluster for monitoring, as this broker has them. Counts begin with its process. */
export interface ClusterFigures {
  /** Time from sending a frame to the answer that a majority of the servers of the shared log has it. */
  readonly appends: Durations;
  /** Times that this broker began to decide, by reason. */
  readonly claims: Readonly<Record<string, number>>;
  /** Frames of the shared log that did not count, because another broker decided by then. */
  readonly skippedFrames: number;
  /** Bytes of the frames that the shared log keeps; null = it does not answer. */
  readonly logBytes: number | null;
  /** Brokers that are there and have the messages on disk. */
  readonly copies: number;
}

/** A file of this broker's data folder that another broker reads. It stays readable when the folder no longer has it. */
export interface LentFile {
  readonly id: number;
  readonly bytes: number;
}

/** The data folder, for brokers that need a copy of it. */
export interface LentFolder {
  /** Names in `segments` or `snapshots`, or in the folder itself (''). */
  list(folder: string): Promise<readonly string[]>;
  /** Null = there is no such file. */
  open(path: string): Promise<LentFile | null>;
  /** Bytes from `position` on, as many as there are and at most `length`. Null = the file was given back. */
  read(id: number, position: number, length: number): Promise<Uint8Array | null>;
  close(id: number): Promise<void>;
}

/** One shard of the cluster, as this broker sees it. Each shard has a log of its own, and a broker that decides. */
export interface ClusterView {
  /** The tenant by this broker's copy of the shard, whether it leads or follows. Only on the shard's own thread. */
  callerOf?(name: string): { readonly tenant: number; readonly shard?: number } | undefined;
  readonly folder: LentFolder;
  readonly self: ClusterNode;
  /** Name of the cluster. */
  readonly name: string;
  /** False: this broker has no replica, and knows the shard only from the heartbeats of those that have. */
  readonly isHeld: boolean;
  /** The broker that decides; null = none does, as far as this one knows. */
  readonly owner: ClusterNode | null;
  /** True while requests are decided here, and the shared log takes the outcome. Shortly before and after that, `owner` may name this broker all the same. */
  readonly decidesHere: boolean;
  /** Calls `listener` whenever one of the facts above has changed. */
  watch(listener: () => void): void;
  /** Names of queues, of any tenant, that remember no transactionIds; null = they are not known, because the data folder is not open. */
  forgetfulQueues(): Promise<ReadonlySet<string> | null>;
  /** What this broker tells the others about itself. */
  facts(): NodeFacts;
  /** The brokers that are known to hold the shard. If this one does, it comes first. */
  nodes(): readonly KnownNode[];
  figures(): ClusterFigures;
  /** Notes what another broker has told about itself. */
  hear(facts: NodeFacts): void;
  /** Counts only at the leader. */
  report(): ClusterReport;
  /** Takes the answer of the broker that decides. */
  learn(report: ClusterReport): void;
  /**
   * Lets another broker decide. Only for the broker that decides. Rejects when none has taken over in time.
   *
   * @param to name of a known node; '' = whoever comes first
   */
  handOver(to: string): Promise<HandedOver>;
  /** A leader whose shared log does not respond gives up, and fails the requests that wait for that log. */
  stepDown(reason: string): void;
  /** Keeps a broker from taking over until it is started again. When it decides, another one takes over. */
  remove(node: KnownNode): Promise<void>;
}
