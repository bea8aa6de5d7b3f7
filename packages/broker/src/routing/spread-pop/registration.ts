/** Makes a group known to all shards of a spread queue, although it pops only one partition. */
import type { GroupStart, Refusal } from '../../core/mod.ts';
import type { GroupOnQueue } from '../../engine/mod.ts';
import { isRefused } from '../called.ts';
import type { Routing } from '../router.ts';
import { guestsOf, type SpreadTenant } from '../shard-map.ts';
import { type AskedPop, storesStart } from './plan.ts';
import { type Popped, type RoutedPop, turnsMax } from './pop.ts';

/** What a pop of one partition in `shard` has to wait for. Resolves as `registerGroup` does. */
export function beforePartitionPop<Response>(
  routing: Routing,
  tenant: SpreadTenant,
  asked: AskedPop,
  { partition, shard }: { readonly partition: string; readonly shard: number },
  startOf: () => GroupStart,
  popOfQueue: () => RoutedPop<Response>,
): Promise<Response | Refusal | null> | null {
  const { queue, group } = asked;
  // Conflation or a filter is a setting of the whole group, so such a pop registers it as a pop of the queue would.
  if (asked.setsGroup && tenant.queues.get(queue))
    return popOfQueue()
      .register()
      .then((refused) => refused?.response ?? null);
  const needsPartition = asked.waitMs === 0 && !storesStart(asked);
  const place = { queue, partition, group, needsPartition };
  return registerGroup(routing, tenant, place, shard, startOf, () => popOfQueue().tryStart([shard]));
}

/**
 * Before a group's first pop of a single partition, makes it known to all shards of the queue. Resolves with a refusal
 * if it exceeds `maxGroups`, or `tryStart` has one. Null = nothing to wait for. With `needsPartition`, a pop of a partition that
 * does not exist creates no group. With `needsGroup`, only a group that the shard `popped` has is made known.
 */
export function registerGroup<Response>(
  { map, router }: Routing,
  tenant: SpreadTenant,
  {
    queue,
    group,
    partition,
    needsPartition,
    needsGroup,
  }: GroupOnQueue & { readonly partition: string; readonly needsPartition?: boolean; readonly needsGroup?: boolean },
  popped: number,
  startOf: () => GroupStart,
  tryStart?: () => Promise<Popped<Response> | null>,
): Promise<Response | Refusal | null> | null {
  const { home, introduced, queues } = tenant;
  const key = `${queue}\n${group}`;
  const width = queues.get(queue);
  if (!width || introduced.has(key)) return null;
  const context = map.contextOf(tenant);
  const start = startOf();
  const introduce = async (shard: number): Promise<object | null> => {
    const call = router.call(shard, 'introduce', { queue, group, start }, context);
    return router.isDown(shard) ? null : await call;
  };
  const register = async (): Promise<Response | Refusal | null> => {
    const refused = await tryStart?.();
    if (refused) return refused.response;
    const trial = { queue, group, partition, target: { kind: 'end' }, until: null, dryRun: true } as const;
    const found = !needsPartition || router.isDown(popped) ? null : await router.call(popped, 'seek', trial, context);
    if (found !== null && (isRefused(found) || found.missing !== null)) return null;
    const groups = needsGroup ? await router.call(popped, 'registrations', queue, context) : null;
    if (groups !== null && !isRefused(groups) && !groups.some((each) => each.group === group)) return null;
    const atHome = await introduce(home);
    if (isRefused(atHome) && atHome.code === 'quota_exceeded') return atHome;
    const others = await Promise.all(guestsOf(tenant, width).map(introduce));
    if (introduced.size >= turnsMax) introduced.clear();
    if ([atHome, ...others].every((done) => done !== null && !isRefused(done))) introduced.add(key);
    return null;
  };
  return register();
}
