/** Decisions that create tenants, change their quotas, and delete them with everything they own. */
import { counted, limits, type QuotaName, type TenantQuota } from '@lanemq/protocol';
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
  const shard = home ?? ((formerHome ?? tenants.nextShard(room.shards())) || undefined);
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
export function deleteOwned({ state, journal, nowUs }: Scope, tenant: Tenant, max: number): boolean {
  const { number } = tenant;
  const { queues, edges, ephemeralQueues, kv, timers } = state;
  let left = max;
  for (const name of [...ephemeralQueues.of(number).keys()].slice(0, left)) {
    journal.ephemeralRemoved({ tenant: number, name });
    left--;
  }
  if (left <= 0) return false;
  for (const queue of [...queues.of(number).values()].slice(0, left)) {
    journal.queueDeleted({ number: queue.number });
    left--;
  }
  for (const { name } of [...edges.databases.of(number).values()].slice(0, left)) {
    const tables = edges.tablesOf(number, name);
    for (const { record } of tables.slice(0, left)) {
      journal.edges.tableDeleted({ number: record.number });
      left--;
    }
    if (left <= 0) return false;
    journal.edges.databaseDeleted({ tenant: number, name });
    left--;
  }
  for (const queue of [...timers.queuesOf(number)]) {
    const timerKeys: string[] = [];
    timers.forEachFrom(queue, '', (row) => left > timerKeys.length && timerKeys.push(timers.keyOf(row)) > 0);
    if (timerKeys.length > 0) journal.timersEnded({ tenant: number, queue: queue.name, timerKeys, fired: false });
    left -= timerKeys.length;
  }
  if (left <= 0) return false;
  for (const { namespace, key } of kv.someOf(number, nowUs, left)) {
    const version = kv.nextVersion;
    journal.kvWritten({ tenant: number, namespace, key, version, stampUs: nowUs, value: null, expiresUs: 0 });
    left--;
  }
  if (left <= 0) return false;
  journal.tenantDeleted({ number });
  return true;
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
