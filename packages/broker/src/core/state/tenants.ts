/**
 * Tenants: names with numbers, quotas and use. Everything else knows a tenant by its number alone. A number is given once: a
 * name that comes back after its tenant was deleted is another tenant.
 */
import type { TenantQuota } from '@lanemq/protocol';
import { assert } from '../assert.ts';
import type { PlacementRecord, PoolOfGroup, TenantRecord } from '../record-kinds.ts';
import { type LimitGate, singleShard } from './limit-gate.ts';
import { type MemoryGate, unlimitedMemory } from './memory-gate.ts';
import { defaultTenant } from './tenant-names.ts';

/** Name of the default tenant in the contract. */
export const defaultTenantName = '00000000-0000-0000-0000-000000000001';

/** A quota without any limit. */
export const noQuota: TenantQuota = {
  maxMessagesPerSecond: 0,
  maxBytes: 0,
  maxQueues: 0,
  maxPartitions: 0,
  maxGroups: 0,
  maxPositions: 0,
  maxParkedPolls: 0,
  maxKeyBytes: 0,
  maxTimers: 0,
  maxEphemeralBytes: 0,
  maxEphemeralQueues: 0,
  maxEphemeralMessagesPerSecond: 0,
};

/** A placement that only raises the epoch. */
export const noQueue = { queue: '', width: 0, state: 'removed' } as const;

/** The field `firstShard` of a record, which omits 0. */
export function firstShardField(firstShard = 0): { readonly firstShard?: number } {
  return firstShard > 0 ? { firstShard } : {};
}

export class Tenant {
  readonly number: number;
  readonly name: string;
  readonly createdAtUs: number;
  /** Number of the shard that has all that the tenant owns; null = this one. */
  readonly shard: number | null;
  /** Quotas that were set for this tenant; the others are those of the broker. */
  exceptions: Partial<TenantQuota> = {};
  /** The quota that holds. */
  quota: TenantQuota = noQuota;
  /** True while everything of the tenant is being deleted: it does nothing any more, and its name is free. */
  isClosing = false;
  /** See `TenantRecord`. */
  deletedFilters: NonNullable<TenantRecord['deletedFilters']> = [];
  pools: readonly PoolOfGroup[] = [];
  /** Queues and edge tables. */
  queues = 0;
  /** Those of them that are spread. */
  spreadQueues = 0;
  /** Changes with the quota and with the options of a spread queue. Not part of the state. */
  limitsVersion = 0;
  /** The buckets of its quotas of durable and of ephemeral messages per second: see rate-limiter.ts. Not part of the state. */
  rateFreeAtUs = 0;
  ephemeralRateFreeAtUs = 0;
  /** Partitions of all queues. */
  partitions = 0;
  /** Groups, counted on each queue that knows them. */
  groups = 0;
  /** Positions of these groups; see `Subscription.positions`. */
  positions = 0;
  /** Memory of the metadata of positions. */
  metadataBytes = 0;
  /** Messages in these partitions. */
  messages = 0;
  /** Bytes of stored messages, and of values in edge tables. */
  bytes = 0;
  /** Of its latest placement in this shard. */
  epoch = 0;
  /** The lowest shard with partitions of its spread queues. They all share it, so that equal widths mean equal shards. */
  firstShard = 0;
  /** By queue; only in shard 0. */
  readonly placements = new Map<string, Omit<PlacementRecord, 'tenant' | 'epoch' | 'firstShard'>>();
  /** The queue that was last marked as `changing`. It concerns only running requests, so snapshots omit it. */
  lastChanged = { queue: '', epoch: 0 };

  constructor({ number, name, createdAtUs, shard }: TenantRecord) {
    this.number = number;
    this.name = name;
    this.createdAtUs = createdAtUs;
    this.shard = shard ?? null;
  }

  record(): TenantRecord {
    const { number, name, createdAtUs, exceptions, isClosing, shard, deletedFilters, pools } = this;
    return {
      ...{ number, name, createdAtUs, exceptions, isClosing },
      ...(shard !== null && { shard }),
      ...(deletedFilters.length > 0 && { deletedFilters }),
      ...(pools.length > 0 && { pools }),
    };
  }
}

export class Tenants {
  nextNumber = defaultTenant + 1;
  readonly default = new Tenant({
    number: defaultTenant,
    name: defaultTenantName,
    createdAtUs: 0,
    exceptions: {},
    isClosing: false,
  });
  /** Shard of the log that these tenants are in. */
  ownShard = 0;
  /** The highest placement epoch of any tenant, deleted ones included. */
  lastEpoch = 0;
  /** The memory that all tenants share. Like `defaults`, it belongs to the process and not to the state. */
  memory: MemoryGate = unlimitedMemory;
  /** Also belongs to the process. */
  limits: LimitGate = singleShard;
  readonly #byNumber = new Map<number, Tenant>([[defaultTenant, this.default]]);
  readonly #byName = new Map<string, Tenant>([[defaultTenantName, this.default]]);
  /** Tenants of each shard, those included that are being deleted. */
  readonly #countsByShard = [1];
  #widthMax = 0;
  #defaults: TenantQuota = noQuota;

  /** Quotas of named tenants without exceptions. An option of the process, and no part of the state. */
  set defaults(quota: TenantQuota) {
    this.#defaults = quota;
    for (const tenant of this.#byNumber.values()) this.#setQuota(tenant);
  }

  #setQuota(tenant: Tenant): void {
    tenant.limitsVersion++;
    const quota = { ...(tenant === this.default ? noQuota : this.#defaults), ...tenant.exceptions };
    // A debt is a time, which would be wrong at another rate.
    if (quota.maxMessagesPerSecond !== tenant.quota.maxMessagesPerSecond) tenant.rateFreeAtUs = 0;
    if (quota.maxEphemeralMessagesPerSecond !== tenant.quota.maxEphemeralMessagesPerSecond)
      tenant.ephemeralRateFreeAtUs = 0;
    tenant.quota = quota;
  }

  /** Number of tenants, the default one included, and those that are being deleted. */
  get count(): number {
    return this.#byNumber.size;
  }

  /**
   * The shard of the next tenant, from `first` to `shards - 1`: the one with the fewest, so that new shards fill up first. Among equals it is the last one,
   * because the first one also has what concerns all tenants.
   */
  nextShard(shards: number, first = 0): number {
    const counts = Array.from({ length: shards }, (_, shard) => this.countIn(shard));
    // While no further shard has started, only shard 0 can take the tenant.
    return counts.lastIndexOf(Math.min(...counts.slice(shards > first ? first : 0)));
  }

  /** Number of tenants that are in a shard, as far as this log knows. */
  countIn(shard: number): number {
    return this.#countsByShard[shard] ?? 0;
  }

  /** The last shard that has tenants, or has had parts of a spread queue since the log was opened. */
  get lastShard(): number {
    return Math.max(
      this.#countsByShard.findLastIndex((count) => count > 0),
      this.#widthMax - 1,
    );
  }

  #count({ shard }: Tenant, added: number): void {
    const at = shard ?? 0;
    this.#countsByShard[at] = this.countIn(at) + added;
  }

  /** All tenants in order of their numbers, also those that are being deleted. */
  all(): Tenant[] {
    return [...this.#byNumber.values()].sort((a, b) => a.number - b.number);
  }

  find(number: number): Tenant | undefined {
    return number === defaultTenant ? this.default : this.#byNumber.get(number);
  }

  /** The tenant with a number that something in the state carries. */
  of(number: number): Tenant {
    const tenant = this.find(number);
    assert(tenant !== undefined, 'what is stored belongs to a known tenant');
    return tenant;
  }

  /** True when another shard has what the tenant owns, but for its part of spread queues. */
  isGuest(number: number): boolean {
    return number === defaultTenant ? this.ownShard !== 0 : (this.#byNumber.get(number)?.shard ?? null) !== null;
  }

  /** The tenant that has this name now. */
  named(name: string): Tenant | undefined {
    return this.#byName.get(name);
  }

  /** True when the tenant exists and is not being deleted. */
  isOpen(number: number): boolean {
    const tenant = this.find(number);
    return tenant !== undefined && !tenant.isClosing;
  }

  set(record: TenantRecord): Tenant {
    let tenant = this.#byNumber.get(record.number);
    if (tenant === undefined) {
      assert(!this.#byName.has(record.name), 'a name belongs to one tenant');
      tenant = new Tenant(record);
      this.#byNumber.set(tenant.number, tenant);
      this.#count(tenant, 1);
      if (!record.isClosing) this.#byName.set(tenant.name, tenant);
      this.nextNumber = Math.max(this.nextNumber, tenant.number + 1);
    } else if (record.isClosing && !tenant.isClosing) this.#byName.delete(tenant.name);
    tenant.exceptions = record.exceptions;
    tenant.isClosing = record.isClosing;
    tenant.deletedFilters = record.deletedFilters ?? tenant.deletedFilters;
    tenant.pools = record.pools ?? tenant.pools;
    this.#setQuota(tenant);
    return tenant;
  }

  place({ tenant: number, epoch, queue, width, state, separator, isUneven, firstShard = 0 }: PlacementRecord): void {
    const tenant = this.of(number);
    tenant.epoch = epoch;
    tenant.firstShard = firstShard;
    this.lastEpoch = Math.max(this.lastEpoch, epoch);
    if (this.ownShard === 0) this.#widthMax = Math.max(this.#widthMax, firstShard + width);
    if (state === 'changing') tenant.lastChanged = { queue, epoch };
    if (state === 'removed') tenant.placements.delete(queue);
    else if (this.ownShard === 0)
      tenant.placements.set(queue, {
        queue,
        width,
        state,
        ...(separator && { separator }),
        ...(isUneven && { isUneven }),
      });
  }

  /** Records from which `place` rebuilds all epochs and placements. */
  placementRecords(): PlacementRecord[] {
    return this.all().flatMap(({ number: tenant, epoch, firstShard, placements }) =>
      epoch === 0
        ? []
        : [noQueue, ...placements.values()].map((placement) => ({
            tenant,
            epoch,
            ...placement,
            ...firstShardField(firstShard),
          })),
    );
  }

  delete(number: number): void {
    const tenant = this.#byNumber.get(number);
    assert(tenant?.isClosing === true, 'a tenant is closed before it is deleted');
    assert(tenant.queues === 0 && tenant.bytes === 0, 'a tenant that is deleted owns nothing');
    this.#byNumber.delete(number);
    this.#count(tenant, -1);
  }
}
