/** What a tenant uses in several shards, and what was done there on its behalf. */

import type { AuditList, AuditRequest, TenantView } from '../../engine/mod.ts';
import { operations } from '../operations.ts';
import type { AskedShards } from './asked-shards.ts';
import { existing, sum } from './combine.ts';

/** @param parts that of the tenant's home first, which has everything but partitions of spread queues */
export function joinTenant(parts: readonly TenantView[]): TenantView {
  const [home] = parts;
  return {
    ...home,
    use: {
      ...home.use,
      partitions: sum(parts, ({ use }) => use.partitions),
      deadLetters: sum(parts, ({ use }) => use.deadLetters ?? 0),
      positions: sum(parts, ({ use }) => use.positions),
      messages: sum(parts, ({ use }) => use.messages),
      bytes: sum(parts, ({ use }) => use.bytes),
      keyBytes: sum(parts, ({ use }) => use.keyBytes),
      timers: sum(parts, ({ use }) => use.timers),
      // A wait for messages of a spread queue is one in each shard.
      parkedPolls: Math.max(...parts.map(({ use }) => use.parkedPolls)),
    },
  };
}

export async function mergeTenant(shards: AskedShards): Promise<TenantView | null> {
  const parts = existing(await shards.askAll(shards.of(null), operations.tenant, null));
  return parts.length === 0 ? null : joinTenant(parts);
}

/** Changes that each shard notes for itself. */
const notedInAll: readonly string[] = ['queue.configure', 'queue.delete'];

export async function mergeAudit(shards: AskedShards, request: AuditRequest): Promise<AuditList> {
  const asked = shards.of(null);
  const lists = await shards.askAll(asked, operations.audit, request);
  const found = lists
    .flatMap(({ entries }, i) => entries.filter(({ action }) => i === 0 || !notedInAll.includes(action)))
    .sort((a, b) => b.stampUs - a.stampUs);
  const entries = found.slice(0, request.limit);
  return { entries, hasNext: found.length > entries.length || lists.some(({ hasNext }) => hasNext) };
}
