/** Options of HTTP for a broker that belongs to a cluster. */

import type { Peers } from '../../cluster/transport/peer/peers.ts';
import type { TenantPlacements } from '../../core/mod.ts';
import type { Caller, ClusterView } from '../../engine/mod.ts';
import type { ReplicaKeeper } from '../../routing/replicas/keeper.ts';
import type { ReplicaPlacer } from '../../routing/replicas/placer.ts';

export interface ClusterOptions {
  /** The first shard. */
  readonly view: ClusterView;
  readonly peers: Peers;
  /** Time that a request waits for a broker that decides. */
  readonly holdMs: number;
  /** Time after which a silent broker counts as failed. */
  readonly leaseMs: number;
  /** Missing = there is one shard. */
  readonly further?: FurtherShards;
}

/** All shards of the cluster but the first. */
export interface FurtherShards {
  /** In the order of their numbers. */
  readonly views: readonly ClusterView[];
  /** The tenant with this name, by what this broker has read of the first shard; undefined = it has read of none. */
  callerOf(name: string): Caller | undefined;
  /** The tenant's placements in this broker's replica, if they are newer than `epoch`. */
  placementsAfter(name: string, epoch: number): TenantPlacements | undefined;
  /** The number of shards that all brokers have; 0 until these shards have started. */
  widthMax(): number;
  readonly replicas: Pick<ReplicaKeeper, 'served' | 'holdsQueues' | 'placement'>;
  readonly placer: Pick<ReplicaPlacer, 'rebalance'>;
  /** Tells the balancing what the heartbeats know: the URLs of the members that get no shard, and of each shard's leader. */
  balanceBy(heard: { avoided(): readonly string[]; leaders(): (string | undefined)[] }): void;
}
