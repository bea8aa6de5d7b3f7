/** Where partitions are, as far as this thread knows. Shard numbers from clients are range-checked here. */

import { type BrokerIdentity, type IdParts, parseId } from '../core/ids.ts';
import { type Refusal, shardOf, shardOfPartition, type TenantPlacements } from '../core/mod.ts';
import type { ShardTurns } from './spread-pop/shard-turns.ts';
import type { Context } from './transport.ts';

export interface SpreadTenant {
  readonly name: string;
  /** Number of the tenant in the shard of this thread. */
  readonly number: number;
  /** Shard that has all that the tenant owns beside spread queues. */
  readonly home: number;
  /** Shards over which a queue is spread, by its name; `changing` = it is being made or deleted. */
  readonly queues: Map<string, number>;
  /** The lowest shard with partitions of those queues. */
  firstShard: number;
  /** The `accountSeparator` of those that have one. */
  readonly separators: Map<string, string>;
  /** Of the groups that are registered in all shards, by queue and group. */
  turns: Map<string, ShardTurns>;
  /** Groups that pops of single partitions have made known to all shards, by queue and group. */
  introduced: Set<string>;
  epoch: number;
  /** What `queues` was built from. */
  placements?: TenantPlacements;
  /** Some queue is `changing`. */
  isChanging: boolean;
}

export type TenantPlace = Pick<SpreadTenant, 'name' | 'number' | 'home'>;

/** Instead of a number of shards: nobody may use the queue at this moment. */
export const changing = 0;

/** A tenant without spread queues. */
export function unspreadTenant({ name, number, home }: TenantPlace): SpreadTenant {
  return {
    name,
    number,
    home,
    queues: new Map(),
    firstShard: 0,
    separators: new Map(),
    turns: new Map(),
    introduced: new Set(),
    epoch: 0,
    isChanging: false,
  };
}

/** The shards that have partitions of a queue which the tenant has spread over so many. */
export function shardsWithLanes({ firstShard = 0 }: { readonly firstShard?: number }, width: number): number[] {
  return Array.from({ length: width }, (_, index) => firstShard + index);
}

/** Those shards without the home shard, which has a part of the queue in any case. */
export function guestsOf(tenant: Pick<TenantPlacements, 'home' | 'firstShard'>, width: number): number[] {
  return shardsWithLanes(tenant, width).filter((shard) => shard !== tenant.home);
}

const encoder = new TextEncoder();

/** The shard of a partition, whether its queue is spread or not. While the queue is being made or deleted, that of the tenant. */
export function shardOfLane(
  { queues, firstShard, separators, home }: SpreadTenant,
  queue: string,
  partition: string,
): number {
  const spread = queues.get(queue) ?? changing;
  if (spread === changing) return home;
  const name = encoder.encode(partition);
  return firstShard + shardOfPartition(name, 0, name.length, spread, separators.get(queue));
}

export class ShardMap {
  /** By the numbers of the tenants in the shard of this thread. */
  readonly #tenants = new Map<number, SpreadTenant>();
  #prunedSize = 0;
  /** Number of shards of this broker. */
  readonly count: number;
  /** All shards but the first. */
  readonly further: readonly number[];

  constructor(count: number) {
    this.count = count;
    this.further = shardsWithLanes({ firstShard: 1 }, count - 1);
  }

  /** The shard of a partition id, or `home` if there is no such shard. `home` then reports the id as unknown. */
  shardOfId(id: number, home: number): number {
    const shard = shardOf(id);
    return id >= 0 && shard < this.count ? shard : home;
  }

  /** Like `shardOfId`, for any UUID of the broker or a partition id in decimal. */
  shardOfText(identity: BrokerIdentity, text: string, home: number): number {
    if (/^[1-9]\d{0,15}$/.test(text)) return this.shardOfId(Number(text), home);
    const bytes = encoder.encode(text.toLowerCase());
    const parts: IdParts = { stampUs: 0, number: 0, index: 0 };
    return parseId(identity, bytes, 0, bytes.length, parts) ? this.shardOfId(parts.number, home) : home;
  }

  epochOf(tenant: number): number {
    return this.find(tenant)?.epoch ?? 0;
  }

  contextOf({ name, number }: Pick<TenantPlace, 'name' | 'number'>): Context {
    return { tenant: name, epoch: this.epochOf(number) };
  }

  /** Undefined = the tenant has never had a spread queue. */
  find(tenant: number): SpreadTenant | undefined {
    return this.#tenants.size === 0 ? undefined : this.#tenants.get(tenant);
  }

  /** Undefined = the tenant has no spread queue. */
  of(tenant: number): SpreadTenant | undefined {
    const known = this.find(tenant);
    return known?.queues.size ? known : undefined;
  }

  /** Ignores placements that are not newer. `number`: the tenant's on this thread. */
  update(placements: TenantPlacements, number = placements.number): void {
    const { name, home, epoch, firstShard = 0, queues } = placements;
    if (epoch <= this.epochOf(number)) return;
    const known = this.#tenants.get(number) ?? unspreadTenant({ name, number, home });
    this.#tenants.set(number, known);
    known.epoch = epoch;
    known.firstShard = firstShard;
    known.placements = placements;
    known.isChanging = queues.some(({ state }) => state === 'changing');
    known.queues.clear();
    for (const { queue, width, state } of queues) known.queues.set(queue, state === 'active' ? width : changing);
    known.separators.clear();
    for (const { queue, separator } of queues) if (separator) known.separators.set(queue, separator);
    // Groups may have been deleted. A registration that is under way writes to the old collections.
    known.turns = new Map();
    known.introduced = new Set();
  }

  forget(tenant: number): void {
    this.#tenants.delete(tenant);
  }

  /** Drops deleted tenants, whenever the map has doubled. */
  prune(exists: (tenant: TenantPlace) => boolean): void {
    if (this.#tenants.size <= 2 * this.#prunedSize) return;
    for (const tenant of this.#tenants.values()) if (!exists(tenant)) this.forget(tenant.number);
    this.#prunedSize = this.#tenants.size;
  }
}

export const tenantChanging: Refusal = {
  ok: false,
  code: 'retry',
  message: 'the queues of the tenant are being changed at this moment: nothing was done',
  isStale: true,
};

export function changingRefusal(queue: string): Refusal {
  return {
    ok: false,
    code: 'retry',
    message: `the queue ${queue} is being created or deleted: nothing was done`,
    isStale: true,
    changingQueue: queue,
  };
}
