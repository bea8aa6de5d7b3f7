/** Decisions that create tenants, change their quotas, and delete them with everything they own. */
import { counted, limits, type QuotaName, type TenantQuota } from '@lanemq/protocol';
import { dutiesOf } from '../kinds/state-kinds.ts';
import type { Tenant } from '../state/tenants.ts';
import type { DecisionContext } from './decision.ts';
import type { Refusal } from './outcomes.ts';

type Scope = Pick<DecisionContext, 'state' | 'journal' | 'nowUs'>;

/** Refusal of a request whose tenant was deleted before it was decided. */
export const tenantGone: Refusal = {
  ok: false,
  code: 'not_found',
  message: 'the tenant was deleted while the request was under way: nothing was done',
};

export interface TenantRoom {
  /** Named tenants that may exist. */
  readonly tenantsMax: number;
  /** Shards of the broker among which new tenants are distributed. */
  shards(): number;
  /** The lowest of them that gets new tenants. */
  firstShard(): number;
}

/**
 * The tenant of this name, created when it does not exist. `home`: the shard that has what it owns; missing =
 * `formerHome`, or else one with few tenants.
 */
export function ensureTenant(
  { state, journal, nowUs }: Scope,
  name: string,
  room: TenantRoom,
  home?: number,
  formerHome?: number,
): Tenant | Refusal {
  const { tenants } = state;
  const existing = tenants.named(name);
  if (existing !== undefined) return existing;
  // The default tenant does not count.
  const { tenantsMax } = room;
  if (tenants.count - 1 >= tenantsMax) {
    return {
      ok: false,
      code: 'quota_exceeded',
      message: `the broker has ${counted(tenantsMax, 'tenant')}, the limit of --max-tenants: delete one or raise the limit`,
    };
  }
  const pressure = tenants.memory.admit(2048, 0);
  // This runs as the default tenant, whose queues the new one must not learn.
  if (pressure !== null) return { ...pressure, message: tenants.memory.detail };
  const begun = { number: tenants.nextNumber, name, createdAtUs: nowUs, exceptions: {}, isClosing: false };
  const shard = home ?? ((formerHome ?? tenants.nextShard(room.shards(), room.firstShard())) || undefined);
  journal.tenant(shard === undefined ? begun : { ...begun, shard });
  return tenants.named(name) as Tenant;
}

/** Changes exceptions of a tenant; null takes one back. */
export function decideQuota(
  { state, journal }: Scope,
  tenant: Tenant,
  change: { readonly [Name in QuotaName]?: number | null },
): Tenant {
  const exceptions: { -readonly [Name in keyof TenantQuota]?: number } = { ...tenant.exceptions };
  for (const [name, value] of Object.entries(change) as [QuotaName, number | null][]) {
    if (value === null) delete exceptions[name];
    else exceptions[name] = value;
  }
  journal.tenant({ ...tenant.record(), exceptions });
  return state.tenants.of(tenant.number);
}

/** Begins the deletion of a tenant. Its name is free from now on, and its requests are refused. */
export function closeTenant({ journal }: Scope, tenant: Tenant): void {
  journal.tenant({ ...tenant.record(), isClosing: true });
}

/**
 * Deletes some of what a closed tenant owns, and the tenant when nothing is left.
 *
 * @param max queues, tables and keys that one call deletes.
 * @returns true when the tenant is gone.
 */
export function deleteOwned(context: Scope, { number }: Tenant, max: number): boolean {
  const { state, journal } = context;
  const queues = [...state.queues.of(number).values()].slice(0, max);
  for (const queue of queues) journal.queueDeleted({ number: queue.number });
  let left = max - queues.length;
  for (const each of dutiesOf('tenantDeletion')) if (left > 0) left -= each.deleteRows?.(context, number, left) ?? 0;
  if (left > 0) journal.tenantDeleted({ number });
  return left > 0;
}

const nameRule = /^[\x21-\x7e]+$/;
const uuid = /^[\da-f]{8}-[\da-f]{4}-[\da-f]{4}-[\da-f]{4}-[\da-f]{12}$/i;

/** The name of the tenant that a text means: a UUID is the same name in upper and lower case. */
export function tenantNameOf(text: string): string {
  return uuid.test(text) ? text.toLowerCase() : text;
}

/** The reason why a tenant cannot have this name; null = it can. */
export function tenantNameRefusal(name: string): Refusal | null {
  if (name.length <= limits.tenantBytes && nameRule.test(name)) return null;
  return {
    ok: false,
    code: 'bad_request',
    message: `a tenant's name has 1 to ${limits.tenantBytes} visible ASCII characters and no spaces`,
  };
}
