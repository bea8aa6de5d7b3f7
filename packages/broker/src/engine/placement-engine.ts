/** The placements of spread queues, see routing/coordinator.ts. */
import type {
  AppliedRequest,
  PlacementInventory,
  PlacementRecord,
  QueuePlacement,
  TenantPlacements,
} from '../core/mod.ts';
import type { Reply } from './engine.ts';

/** A placement of shard 0, on its way to another shard. */
export interface Fence extends Omit<TenantPlacements, 'queues'> {
  readonly placement: QueuePlacement;
}

export interface PlacementEngine {
  /** In shard 0: records a change under a new epoch. Refuses if the tenant is past `change.epoch`. */
  place(change: PlacementRecord, reply: Reply<TenantPlacements>): void;
  /** In another shard: refuses lower epochs from now on. Creates the tenant if necessary. */
  fence(fence: Fence, reply: Reply<null>): void;
  of(tenant: string, reply: Reply<TenantPlacements>): void;
  inventory(reply: Reply<PlacementInventory>): void;
  /** The caller's requests with idempotency keys, for a shard that may get their copies under a new placement. */
  appliedRequests(after: string | null, reply: Reply<readonly AppliedRequest[]>): void;
  adoptRequests(requests: readonly AppliedRequest[], reply: Reply<null>): void;
}
