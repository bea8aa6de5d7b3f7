/**
 * The further shards of a broker that belongs to a cluster. Their threads start when this broker has opened the first shard, which says who owns them.
 */

import { isDeepStrictEqual } from 'node:util';
import { placementsOf, type TenantPlacements } from '../../core/mod.ts';
import type { KnownNode } from '../../engine/mod.ts';
import type { ClusterOptions } from '../../http/mod.ts';
import type { LogLine } from '../../platform/config/mod.ts';
import { onTicks } from '../../platform/system/ticker.ts';
import { heartbeatMs } from '../../routing/heartbeats.ts';
import { isUp, mostShardsHeld } from '../../routing/replicas/census.ts';
import { ReplicaKeeper } from '../../routing/replicas/keeper.ts';
import { ReplicaPlacer } from '../../routing/replicas/placer.ts';
import type { ShardThreads } from '../shards/shard-threads.ts';
import { keepBalance } from './balance.ts';
import type { ClusterSide } from './cluster-side.ts';
import { ReplicaRecord } from './replica-record.ts';
import { ShardView } from './shard-view.ts';

type Heard = Parameters<NonNullable<ClusterOptions['further']>['balanceBy']>[0];

export class FurtherShards {
  readonly views: readonly ShardView[];
  readonly #first: ClusterSide;
  readonly #stopBalancing: () => void;
  readonly #stopKeeping: () => void;
  readonly #keeper: ReplicaKeeper;
  readonly #placer: ReplicaPlacer;
  #heard: Heard = { avoided: () => [], leaders: () => [undefined] };

  constructor(first: ClusterSide, threads: ShardThreads, log: (line: LogLine) => void, fail: (error: Error) => void) {
    this.#first = first;
    this.views = threads.viewPorts.map((port) => new ShardView(first, port));
    this.#stopBalancing = keepBalance({
      views: [first, ...this.views],
      unreachable: () => [...first.peers.failedUrls, ...this.#heard.avoided()],
      leaders: () => this.#heard.leaders(),
      log: (level, text) => log({ level, text }),
    });
    const record = new ReplicaRecord(first);
    this.#keeper = new ReplicaKeeper(first.self.node, record, this.views);
    this.#placer = new ReplicaPlacer(record);
    first.heldShards = () => this.#keeper.report;
    this.#stopKeeping = onTicks(heartbeatMs, () => this.#keepReplicas());
    first.member.onReplaced = (reason) => {
      for (const view of this.views) view.halt(reason);
    };
    let isStarted = false;
    first.member.onOpened = ({ state }) => {
      if (isStarted) return;
      isStarted = true;
      threads.start(state.identity).catch((error: Error) => {
        fail(new Error(`the shards could not be started: ${error.message}`, { cause: error }));
      });
    };
  }

  get options(): Pick<ClusterOptions, 'further'> {
    return {
      further: {
        views: this.views,
        callerOf: (name) => this.#first.callerOf(name),
        placementsAfter: (name, epoch) => this.#placementsAfter(name, epoch),
        replicas: this.#keeper,
        placer: this.#placer,
        balanceBy: (heard) => {
          this.#heard = heard;
        },
        widthMax: () => {
          const width = this.#first.shardsForTenants(this.views.length + 1);
          return this.forTenants() < width ? 0 : width;
        },
      },
    };
  }

  #keepReplicas(): void {
    const first = this.#first;
    this.#keeper.tick();
    this.#placer.tick();
    const placed = this.#keeper.record?.members ?? [];
    const nodes = first.nodes().filter(isUp);
    // A member that is named for a shard is about to hold it.
    const lacks = ({ node, replicas }: KnownNode, shard: number): boolean =>
      replicas?.held.includes(shard) === false && placed[shard]?.includes(node) === false;
    const heldMax = placed.length === 0 ? 1 + this.views.length : mostShardsHeld(placed, nodes);
    const replicasMin = Math.min(...placed.slice(1).map(({ length }) => length));
    const standing = { isInMinority: first.isInMinority, heldMax, replicasMin };
    const hasChanged = !isDeepStrictEqual(standing, first.standing);
    first.standing = standing;
    for (const [i, view] of this.views.entries()) {
      if (hasChanged) view.stand(standing);
      for (const { url } of view.nodes()) {
        if (url !== first.self.url && nodes.some((node) => node.url === url && lacks(node, i + 1))) view.forget(url);
      }
    }
  }

  /** A leader's state may not be durable yet, so its map comes from the coordinator instead. */
  #placementsAfter(name: string, epoch: number): TenantPlacements | undefined {
    const { isFollowing, store } = this.#first.member;
    const tenant = isFollowing ? store?.state.tenants.named(name) : undefined;
    return tenant !== undefined && tenant.epoch > epoch ? placementsOf(tenant) : undefined;
  }

  /** Moves neither leaders nor replicas any more. */
  leave(): void {
    this.#stopKeeping();
    this.#stopBalancing();
  }

  /** The lowest shard that gets new tenants, and partitions of a tenant's first spread queue. */
  firstShardForData(): 0 | 1 {
    // Every member stores and applies shard 0. With a single further shard, a queue would not be spread without it.
    return this.#keeper.record?.members.length && this.views.length > 1 ? 1 : 0;
  }

  /** Number of shards among which new tenants are distributed. A shard that no broker has begun yet gets none. */
  forTenants(): number {
    const unbegun = this.views.findIndex(({ hasBegun }) => !hasBegun);
    return this.#first.shardsForTenants(unbegun < 0 ? this.views.length + 1 : unbegun + 1);
  }
}
