/**
 * Placements say which queues of a tenant are spread. Shard 0 holds them, and gives each change a higher epoch. Another shard
 * only keeps the tenant's latest epoch, as a fence against requests that were routed before the change.
 */
import type { PlacementRecord } from '../record-kinds.ts';
import type { BrokerState } from '../state/broker-state.ts';
import { firstShardField, noQueue, type Tenant } from '../state/tenants.ts';
import type { Refusal } from './outcomes.ts';
import { settingsOfPart } from './part-copies.ts';

export type QueuePlacement = Pick<PlacementRecord, 'queue' | 'width' | 'state' | 'separator' | 'isUneven'>;

/** The shards that have partitions of a spread queue. */
interface ShardRange {
  readonly firstShard: number;
  readonly width: number;
}

interface Part extends ShardRange {
  readonly settings?: string | undefined;
}

function isInRange({ firstShard, width }: ShardRange, shard: number): boolean {
  return shard >= firstShard && shard < firstShard + width;
}

export interface TenantPlacements {
  readonly name: string;
  readonly number: number;
  readonly home: number;
  readonly epoch: number;
  /** See `Tenant.firstShard`. Missing = 0. */
  readonly firstShard?: number;
  /** Empty outside shard 0. */
  readonly queues: readonly QueuePlacement[];
}

/** What one shard stores about spread queues. */
export interface PlacementInventory {
  readonly tenants: readonly TenantPlacements[];
  readonly parts: readonly {
    readonly tenant: string;
    readonly queue: string;
    readonly width: number;
    readonly firstShard?: number;
    /** See `settingsOfPart`. */
    readonly settings?: string;
  }[];
}

export const stalePlacement: Refusal = {
  ok: false,
  code: 'retry',
  message: "the tenant's spread queues changed while the request was being routed: nothing was done",
  isStale: true,
};

export function placementsOf({ name, number, shard, epoch, firstShard, placements }: Tenant): TenantPlacements {
  return { name, number, home: shard ?? 0, epoch, ...firstShardField(firstShard), queues: [...placements.values()] };
}

/** @param hasSettings for shards that may end at different times. Otherwise a client knows of a difference, and repeats its request */
export function inventoryOf({ tenants, spreadQueues }: BrokerState, hasSettings = false): PlacementInventory {
  return {
    tenants: tenants.all().flatMap((tenant) => (tenant.isClosing ? [] : placementsOf(tenant))),
    parts: [...spreadQueues].flatMap((queue) => {
      const { owner, name, spread: width, firstShard } = queue;
      if (owner.isClosing) return [];
      return {
        tenant: owner.name,
        queue: name,
        width,
        ...firstShardField(firstShard),
        ...(hasSettings && { settings: settingsOfPart(queue) }),
      };
    }),
  };
}

/** The record for shard 0. Epochs are never reused, not even by a later tenant of the same name. */
export function nextPlacement(
  { tenants }: BrokerState,
  { tenant, epoch, queue, width, state, separator, isUneven, firstShard }: PlacementRecord,
): PlacementRecord {
  return {
    tenant,
    epoch: Math.max(tenants.lastEpoch, epoch) + 1,
    queue,
    width,
    state,
    ...(separator && { separator }),
    ...(isUneven && { isUneven }),
    ...firstShardField(firstShard),
  };
}

/**
 * Marks as `changing` every queue on which shard 0 and the other shards disagree, so that the coordinator resolves it. They disagree
 * in a directory of release 0.2, which has no placements, after a repair, and in a backup, whose shards are copied in turn.
 *
 * @param shards by number
 * @returns input for `nextPlacement`
 */
export function missingPlacements(shards: readonly PlacementInventory[]): PlacementRecord[] {
  const epochs = new Map<string, number>();
  /** By tenant and queue: what the part in each shard says. */
  const ranges = new Map<string, Map<string, Part[]>>();
  const partsOf = (tenant: string, queue: string): Part[] => {
    const queues = ranges.get(tenant) ?? new Map<string, Part[]>();
    const parts = queues.get(queue) ?? shards.map(() => ({ firstShard: 0, width: 0 }));
    ranges.set(tenant, queues.set(queue, parts));
    return parts;
  };
  for (const [shard, { tenants, parts }] of shards.entries()) {
    for (const { name, epoch } of tenants) epochs.set(name, Math.max(epoch, epochs.get(name) ?? 0));
    for (const { tenant, queue, firstShard = 0, width, settings } of parts)
      partsOf(tenant, queue)[shard] = { firstShard, width, settings };
  }
  const records: PlacementRecord[] = [];
  for (const { name, number: tenant, home, queues, epoch: recorded, firstShard = 0 } of shards[0].tenants) {
    const epoch = epochs.get(name) ?? 0;
    const names = [...(ranges.get(name)?.keys() ?? [])];
    // The home shard decides which queues exist, and so where they begin.
    const first =
      names.map((queue) => partsOf(name, queue)[home]).find((part) => part?.width)?.firstShard ?? firstShard;
    const common = { tenant, epoch, ...firstShardField(first) };
    if (epoch > recorded) records.push({ ...common, ...noQueue });
    const placed = new Map(queues.map(({ queue, width }) => [queue, width]));
    for (const queue of new Set([...placed.keys(), ...names])) {
      const width = placed.get(queue) ?? 0;
      const parts = partsOf(name, queue);
      const isAsPlaced = (part: Part, shard: number): boolean =>
        shard === home || isInRange({ firstShard, width }, shard)
          ? part.width === width && part.firstShard === firstShard && part.settings === parts[home]?.settings
          : part.width === 0;
      if (parts.every(isAsPlaced)) continue;
      const end = Math.max(firstShard + width, ...parts.map((part) => part.firstShard + part.width));
      records.push({ ...common, queue, width: end - first, state: 'changing', isUneven: true });
    }
  }
  return records;
}
