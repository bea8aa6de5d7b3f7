/**
 * Placements say which queues of a tenant are spread. Shard 0 holds them, and gives each change a higher epoch. Another shard
 * only keeps the tenant's latest epoch, as a fence against requests that were routed before the change.
 */
import type { PlacementRecord } from '../record-kinds.ts';
import type { BrokerState } from '../state/broker-state.ts';
import { noQueue, type Tenant } from '../state/tenants.ts';
import type { Refusal } from './outcomes.ts';

export type QueuePlacement = Pick<PlacementRecord, 'queue' | 'width' | 'state' | 'separator'>;

export interface TenantPlacements {
  readonly name: string;
  readonly number: number;
  readonly home: number;
  readonly epoch: number;
  /** Empty outside shard 0. */
  readonly queues: readonly QueuePlacement[];
}

/** What one shard stores about spread queues. */
export interface PlacementInventory {
  readonly tenants: readonly TenantPlacements[];
  readonly parts: readonly { readonly tenant: string; readonly queue: string; readonly width: number }[];
}

export const stalePlacement: Refusal = {
  ok: false,
  code: 'retry',
  message: "the tenant's spread queues changed while the request was being routed: nothing was done",
  isStale: true,
};

export function placementsOf({ name, number, shard, epoch, placements }: Tenant): TenantPlacements {
  return { name, number, home: shard ?? 0, epoch, queues: [...placements.values()] };
}

export function inventoryOf({ tenants, spreadQueues }: BrokerState): PlacementInventory {
  return {
    tenants: tenants.all().flatMap((tenant) => (tenant.isClosing ? [] : placementsOf(tenant))),
    parts: [...spreadQueues].flatMap(({ owner, name, spread }) =>
      owner.isClosing ? [] : { tenant: owner.name, queue: name, width: spread },
    ),
  };
}

/** The record for shard 0. Epochs are never reused, not even by a later tenant of the same name. */
export function nextPlacement(
  { tenants }: BrokerState,
  { tenant, epoch, queue, width, state, separator }: PlacementRecord,
): PlacementRecord {
  return {
    tenant,
    epoch: Math.max(tenants.lastEpoch, epoch) + 1,
    queue,
    width,
    state,
    ...(separator && { separator }),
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
  /** By tenant and queue: the width of the part in each shard. */
  const widths = new Map<string, Map<string, number[]>>();
  const partsOf = (tenant: string, queue: string): number[] => {
    const queues = widths.get(tenant) ?? new Map<string, number[]>();
    const parts = queues.get(queue) ?? shards.map(() => 0);
    widths.set(tenant, queues.set(queue, parts));
    return parts;
  };
  for (const [shard, { tenants, parts }] of shards.entries()) {
    for (const { name, epoch } of tenants) epochs.set(name, Math.max(epoch, epochs.get(name) ?? 0));
    for (const { tenant, queue, width } of parts) partsOf(tenant, queue)[shard] = width;
  }
  const records: PlacementRecord[] = [];
  for (const { name, number: tenant, home, queues, epoch: recorded } of shards[0].tenants) {
    const epoch = epochs.get(name) ?? 0;
    if (epoch > recorded) records.push({ tenant, epoch, ...noQueue });
    const placed = new Map(queues.map(({ queue, width }) => [queue, width]));
    for (const queue of new Set([...placed.keys(), ...(widths.get(name)?.keys() ?? [])])) {
      const width = placed.get(queue) ?? 0;
      const parts = partsOf(name, queue);
      if (parts.every((part, shard) => part === (shard < width || shard === home ? width : 0))) continue;
      records.push({ tenant, epoch, queue, width: Math.max(width, ...parts), state: 'changing' });
    }
  }
  return records;
}
