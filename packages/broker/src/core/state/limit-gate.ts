/** Limits on a total over several shards: those of a spread queue, and the quotas of its tenant. */
import type { KindUse } from '../kinds/state-kind.ts';
import type { Queue, Subscription } from './queue.ts';
import type { Tenant } from './tenants.ts';

export type SharedLimit =
  | { readonly kind: 'partitions' | 'positions' | 'bytes' | KindUse }
  | { readonly kind: 'size'; readonly queue: string }
  | { readonly kind: 'leases'; readonly queue: string; readonly group: string };

export interface LimitGate {
  /**
   * How much of `max` other shards use or have reserved. If that leaves less than `wanted`, the total that this shard
   * would reach, the operation may be decided again after they have been asked. So call it before writing anything.
   */
  elsewhere(tenant: Tenant, limit: SharedLimit, max: number, wanted: number): number;
  /** The current operation will be decided again. */
  readonly isWaiting: boolean;
  leaseEnded(subscription: Subscription): void;
}

export type LeaseGate = Pick<LimitGate, 'elsewhere'>;

export const singleShard: LimitGate = { elsewhere: () => 0, isWaiting: false, leaseEnded: () => undefined };

/** Partitions that a group may still lease, given that it wants `more`. */
export function leaseRoom(gate: LeaseGate, { queue, group, leasedPartitions }: Subscription, more: number): number {
  const { leasedMax, name, owner, spread } = queue;
  if (leasedMax === 0) return Number.POSITIVE_INFINITY;
  const room = leasedMax - leasedPartitions;
  if (spread < 2 || room <= 0) return room;
  return room - gate.elsewhere(owner, { kind: 'leases', queue: name, group }, leasedMax, leasedPartitions + more);
}

/** The backlog that counts against `maxSize`, given this shard's `depth` and that it wants to store `more`. */
export function totalDepth(
  gate: LimitGate,
  { name, owner, sizeMax, spread }: Queue,
  depth: number,
  more: number,
): number {
  if (spread < 2 || more === 0) return depth;
  return depth + gate.elsewhere(owner, { kind: 'size', queue: name }, sizeMax, depth + more);
}
