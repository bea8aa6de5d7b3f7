/** Writes and reads placements, and applies their fence to requests. */
import {
  type AppliedRequest,
  appliedRequests,
  decideAdoptedRequests,
  ensureTenant,
  firstShardField,
  inventoryOf,
  nextPlacement,
  type PlacementInventory,
  type PlacementRecord,
  placementsOf,
  type Refusal,
  raiseFormat,
  stalePlacement,
  type TenantPlacements,
  tenantGone,
} from '../../core/mod.ts';
import type { Caller, Fence, PlacementEngine, Reply } from '../../engine/mod.ts';
import { isRefusal, SimpleOperation } from '../loop/operations.ts';
import type { Session } from '../loop/session.ts';

const awaitsUpgrade: Refusal = {
  ok: false,
  code: 'retry',
  message: 'a queue can be spread without shard 0 once every member of the cluster runs this release',
};

export class PlacementOperations implements PlacementEngine {
  readonly #session: Session;

  constructor(session: Session) {
    this.#session = session;
  }

  /** The request was routed before the tenant's latest placement. */
  isStale({ tenant, epoch }: Caller): boolean {
    return epoch !== undefined && epoch < (this.#session.state.tenants.find(tenant)?.epoch ?? 0);
  }

  /** The queue has begun to change since the request was routed. '' = any, for a pop by labels. */
  hasMoved(caller: Caller, queue: string): boolean {
    if (!this.isStale(caller)) return false;
    const { lastChanged } = this.#session.state.tenants.of(caller.tenant);
    return (queue === '' || lastChanged.queue === queue) && (caller.epoch ?? 0) < lastChanged.epoch;
  }

  #write(record: PlacementRecord): Refusal | null {
    const { context, journal, parkedFetches, parkedPops, readyWatches } = this.#session;
    // Release 0.10 would look for the partitions in other shards.
    if (record.firstShard !== undefined && !raiseFormat(context)) return awaitsUpgrade;
    journal.write.placement(record);
    parkedFetches.endOf(record.tenant);
    if (record.state !== 'changing') return null;
    readyWatches.endOf(record.tenant, record.queue);
    for (const pop of parkedPops.all())
      if (pop.caller.tenant === record.tenant && (pop.labels !== null || pop.queueName === record.queue)) pop.end();
    return null;
  }

  place(change: PlacementRecord, reply: Reply<TenantPlacements>): void {
    const { state } = this.#session;
    const decide = (): TenantPlacements | Refusal => {
      if (!state.tenants.isOpen(change.tenant)) return tenantGone;
      const tenant = state.tenants.of(change.tenant);
      if (change.epoch < tenant.epoch) return stalePlacement;
      return this.#write(nextPlacement(state, change)) ?? placementsOf(tenant);
    };
    this.#session.submit(new SimpleOperation(decide, reply));
  }

  fence({ name, home, epoch, firstShard, placement }: Fence, reply: Reply<null>): void {
    const { context, state, tenancy, tenants } = this.#session;
    const decide = (): Refusal | null => {
      const tenant = ensureTenant(context, name, tenancy, home === state.identity.shard ? undefined : home);
      if (isRefusal(tenant)) return tenant;
      if (epoch < tenant.epoch) return stalePlacement;
      if (epoch === tenant.epoch) return null;
      return this.#write({ tenant: tenant.number, epoch, ...placement, ...firstShardField(firstShard) });
    };
    this.#session.submit(new SimpleOperation(decide, tenants.publishing(name, reply)));
  }

  of(name: string, reply: Reply<TenantPlacements>): void {
    const decide = (): TenantPlacements | Refusal => {
      const tenant = this.#session.state.tenants.named(name);
      return tenant === undefined ? tenantGone : placementsOf(tenant);
    };
    this.#session.submit(new SimpleOperation(decide, reply));
  }

  appliedRequests(after: string | null, reply: Reply<readonly AppliedRequest[]>): void {
    this.#session.decide(() => appliedRequests(this.#session.context, after), reply);
  }

  adoptRequests(requests: readonly AppliedRequest[], reply: Reply<null>): void {
    this.#session.decide(() => {
      const { context, idempotency } = this.#session;
      decideAdoptedRequests(context, requests, idempotency.limits);
      return null;
    }, reply);
  }

  inventory(reply: Reply<PlacementInventory>): void {
    this.#session.submit(new SimpleOperation(() => inventoryOf(this.#session.state), reply));
  }
}
