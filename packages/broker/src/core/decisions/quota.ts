/** Quotas on what a tenant stores. Those on rates and on waiting requests are kept by runtime/tenants/tenant-pace.ts. */
import { limits } from '@lanemq/protocol';
import type { KindUse, Quota } from '../kinds/state-kind.ts';
import type { BrokerState } from '../state/broker-state.ts';
import type { Tenant, Tenants } from '../state/tenants.ts';
import type { DecisionContext } from './decision.ts';
import type { Refusal } from './outcomes.ts';
import { sharedBoundFault } from './shared-bounds.ts';

const seeUse = 'GET /api/v1/resources/tenant shows use and quota';

/** What a command adds that creates a queue and nothing else. */
export const oneQueue = { queues: 1 } as const;

const deletingGroups = 'delete unused groups (DELETE /api/v1/consumer-groups/{group}); ';

/** Quotas on numbers of things: what each counts, and what makes room beside a greater quota. */
const countQuotas = [
  { kind: 'queues', name: 'maxQueues', what: 'queues', remedy: '' },
  { kind: 'partitions', name: 'maxPartitions', what: 'partitions', remedy: '' },
  { kind: 'groups', name: 'maxGroups', what: 'groups on its queues', remedy: deletingGroups },
  { kind: 'positions', name: 'maxPositions', what: 'positions of groups in partitions', remedy: deletingGroups },
] as const;

/** What a command adds to the use of its tenant. */
export type Added = { readonly [Kind in (typeof countQuotas)[number]['kind']]?: number } & {
  /** The positions are those of a queue's first group, whose memory was counted with the partitions. */
  readonly isFirstGroup?: boolean;
};

type Kind = (typeof countQuotas)[number]['kind'] | 'bytes' | KindUse;

/** What counts against a quota of `max`: this shard's usage, and that of the others where the tenant has spread queues. */
function total(
  { limits: gate }: Tenants,
  tenant: Tenant,
  kind: Kind,
  use: { own: number; more: number; max: number },
): number {
  // The home shard has every queue and group.
  if (tenant.spreadQueues === 0 || kind === 'queues' || kind === 'groups') return use.own;
  return use.own + gate.elsewhere(tenant, { kind }, use.max, use.own + use.more);
}

/** Refuses a command that makes a queue in a shard that is to have only parts of spread queues of its tenant. */
export const queueElsewhere: Refusal = {
  ok: false,
  code: 'other_shard',
  message: 'a queue that is named here is in another shard: nothing was done',
};

/**
 * Refuses a command that would bring its tenant over a quota of queues, partitions, groups or positions. `isSpread`: the added queue is a spread
 * one.
 */
export function tooManyRefusal(tenants: Tenants, number: number, added: Added, isSpread = false): Refusal | null {
  const tenant = tenants.find(number);
  if (tenant === undefined) return null;
  if (added.queues !== undefined && added.queues > 0 && !isSpread && tenants.isGuest(number)) return queueElsewhere;
  for (const { kind, name, what, remedy } of countQuotas) {
    const { [kind]: more = 0 } = added;
    const max = tenant.quota[name];
    if (max === 0 || more <= 0) continue;
    const used = total(tenants, tenant, kind, { own: tenant[kind], more, max });
    if (used + more <= max) continue;
    const has = `the tenant has ${used} ${what}, its quota (${name}) is ${max}`;
    const message = `${has}: ${more} more would not fit, nothing was done; ${remedy}${seeUse}`;
    return { ok: false, code: 'quota_exceeded', message };
  }
  const { queues = 0, groups = 0, partitions = 0, positions = 0 } = added;
  // With names of the greatest length.
  const heapBytes = queues * 4096 + groups * 2560;
  const tableBytes = partitions * 800 + (added.isFirstGroup ? 0 : positions * 74);
  return heapBytes + tableBytes > 0 ? tenants.memory.admit(heapBytes, tableBytes, queues + partitions === 0) : null;
}

/** Refuses a command whose metadata of positions does not fit into what all tenants share. `added`: growth in bytes. */
export function tooMuchMetadataRefusal(
  { state: { positionNotes, tenants }, tenant }: Pick<DecisionContext, 'state' | 'tenant'>,
  added: number,
): Refusal | null {
  const bound = {
    what: 'bytes of metadata of positions',
    max: limits.positionNotesBytesMax,
    used: positionNotes.bytes,
    own: () => tenants.of(tenant).metadataBytes,
  };
  const fault = sharedBoundFault(tenants, bound, added);
  if (fault === null) return added > 0 ? tenants.memory.admit(added, 0, true) : null;
  const remedy = 'shorten the metadata or delete unused groups';
  return { ok: false, code: 'quota_exceeded', message: `${fault}; nothing was done; ${remedy}` };
}

/** Refuses a command that stores messages or edges when its tenant has used up its quota of bytes. */
export function storageRefusal(tenants: Tenants, number: number): Refusal | null {
  const tenant = tenants.find(number);
  if (tenant === undefined) return null;
  const { maxBytes } = tenant.quota;
  const used = maxBytes === 0 ? 0 : total(tenants, tenant, 'bytes', { own: tenant.bytes, more: 1, max: maxBytes });
  if (maxBytes === 0 || used < maxBytes) return tenants.memory.exhausted;
  return {
    ok: false,
    code: 'storage_quota_exceeded',
    message:
      `the tenant stores ${used} bytes, its quota is ${maxBytes}: nothing was stored; retention and the ` +
      `deletion of queues free space; ${seeUse}`,
  };
}

/** Refuses a command that would bring its tenant over the quota of a kind of state. `added`: the growth of its use. */
export function kindQuotaRefusal(state: BrokerState, quota: Quota, number: number, added: number): Refusal | null {
  const { tenants } = state;
  const max = tenants.find(number)?.quota[quota.name] ?? 0;
  if (max === 0 || added <= 0) return null;
  const used = total(tenants, tenants.of(number), quota.use, { own: quota.usedBy(state, number), more: added, max });
  return used + added <= max ? null : quota.refusal({ used, added, max });
}
