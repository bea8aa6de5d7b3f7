/**
 * The further shards of a broker that belongs to a cluster. Their threads start when this broker has opened the first shard, which says who owns them.
 */

import { type BrokerState, placementsOf, type TenantPlacements } from '../../core/mod.ts';
import type { ClusterOptions } from '../../http/mod.ts';
import type { LogLine } from '../../platform/config/mod.ts';
import type { FirstShard, ShardThreads } from '../shards/shard-threads.ts';
import { keepBalance } from './balance.ts';
import type { ClusterSide } from './cluster-side.ts';
import { ShardView } from './shard-view.ts';

export function firstShardOf({ identity, tenants }: BrokerState): FirstShard {
  return { identity, tenantsOf: (shard) => tenants.countIn(shard) };
}

export class FurtherShards {
  readonly views: readonly ShardView[];
  readonly #first: ClusterSide;
  readonly #stopBalancing: () => void;
  #avoided: () => readonly string[] = () => [];

  constructor(first: ClusterSide, threads: ShardThreads, log: (line: LogLine) => void, fail: (error: Error) => void) {
    this.#first = first;
    this.views = threads.viewPorts.map((port) => new ShardView(first, port));
    this.#stopBalancing = keepBalance({
      views: [first, ...this.views],
      unreachable: () => [...first.peers.failedUrls, ...this.#avoided()],
      log: (level, text) => log({ level, text }),
    });
    first.member.onReplaced = (reason) => {
      for (const view of this.views) view.halt(reason);
    };
    let isStarted = false;
    first.member.onOpened = ({ state }) => {
      if (isStarted) return;
      isStarted = true;
      threads.start(firstShardOf(state)).catch((error: Error) => {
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
        avoid: (urls) => {
          this.#avoided = urls;
        },
        widthMax: () => {
          const width = this.#first.shardsForTenants(this.views.length + 1);
          return this.forTenants() < width ? 0 : width;
        },
      },
    };
  }

  /** A leader's state may not be durable yet, so its map comes from the coordinator instead. */
  #placementsAfter(name: string, epoch: number): TenantPlacements | undefined {
    const { isFollowing, store } = this.#first.member;
    const tenant = isFollowing ? store?.state.tenants.named(name) : undefined;
    return tenant !== undefined && tenant.epoch > epoch ? placementsOf(tenant) : undefined;
  }

  /** Hands nothing over any more to spread the shards. */
  leave(): void {
    this.#stopBalancing();
  }

  /** The lowest shard that gets new tenants, and partitions of a tenant's first spread queue. */
  firstShardForData(): 0 | 1 {
    return 0;
  }

  /** Number of shards among which new tenants are distributed. A shard that no broker has begun yet gets none. */
  forTenants(): number {
    const unbegun = this.views.findIndex(({ hasBegun }) => !hasBegun);
    return this.#first.shardsForTenants(unbegun < 0 ? this.views.length + 1 : unbegun + 1);
  }
}
