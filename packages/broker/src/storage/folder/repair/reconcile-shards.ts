/**
 * Restores what other shards depend on in shards whose tail was dropped. A starting broker refuses or deletes tenants that
 * shard 0 does not know, and deletes the parts of spread queues that their tenant's shard does not know.
 */
import type { BrokerState, Queue } from '../../../core/mod.ts';
import type { Tenant } from '../../../core/state/tenants.ts';
import { RepairError } from './repair-error.ts';

export interface ShardState {
  readonly state: BrokerState;
  readonly isTruncated: boolean;
  /** Receives a description of each change. */
  readonly notes: string[];
}

function ensureTenant({ state, notes }: ShardState, like: Tenant, home: number): Tenant {
  const { name, createdAtUs, exceptions } = like;
  const { tenants } = state;
  if (tenants.named(name) === undefined) {
    const place = home === tenants.ownShard ? {} : { shard: home };
    state.tenant({ number: tenants.nextNumber, name, createdAtUs, exceptions, isClosing: false, ...place });
    notes.push(`tenant ${name} is registered again, because another shard has data of it; check its quotas`);
  }
  const tenant = tenants.named(name) as Tenant;
  if ((tenant.shard ?? tenants.ownShard) === home) return tenant;
  throw new RepairError(`tenant ${name} was deleted and created again in the lost part of the log: restore a backup`);
}

function ensureQueue(target: ShardState, part: Queue, home: number): void {
  const { state, notes } = target;
  const tenant = ensureTenant(target, part.owner, home).number;
  const known = [...state.queueByNumber.values()].find((queue) => queue.tenant === tenant && queue.name === part.name);
  if (known?.spread === part.spread) return;
  if (known !== undefined && known.retainedRecords > 0) {
    throw new RepairError(
      `queue ${part.name} was made spread in the lost part of the log, and had messages before: restore a backup`,
    );
  }
  if (known !== undefined) state.queueDeleted(known);
  state.queue({ ...part.record(), tenant, number: state.nextQueueNumber });
  notes.push(`spread queue ${JSON.stringify(part.name)} is created again, because another shard has partitions of it`);
}

export function reconcileShards(shards: ReadonlyMap<number, ShardState>): void {
  const first = shards.get(0);
  for (const [shard, { state }] of shards) {
    const homeOf = (tenant: Tenant): number => (tenant === state.tenants.default ? 0 : (tenant.shard ?? shard));
    for (const tenant of state.tenants.all()) {
      if (first?.isTruncated && !tenant.isClosing) ensureTenant(first, tenant, homeOf(tenant));
    }
    for (const part of state.spreadQueues) {
      const home = shards.get(homeOf(part.owner));
      if (home?.isTruncated && !part.owner.isClosing) ensureQueue(home, part, homeOf(part.owner));
    }
  }
}
