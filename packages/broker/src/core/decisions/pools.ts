/**
 * A pool is a group that pops by namespace or task. It is registered on a queue as soon as that has its labels, so retention
 * waits for a pool that is stopped, and its lag shows. A pool is stored in its registrations, or with its tenant once their
 * queues are deleted.
 */
import { Grants } from '../grants.ts';
import { hasLabels, type Labels } from '../readiness/labels.ts';
import type { Pool, PoolOfGroup } from '../record-kinds.ts';
import type { Queue, Subscription } from '../state/queue.ts';
import type { DecisionContext } from './decision.ts';
import { type GroupStart, resolveStart } from './group-start.ts';
import { tooManyRefusal } from './quota.ts';

/** Pools without a queue that a tenant remembers. */
const keptMax = 64;

/** The tenant's pools, once for each registration that passes the test. */
function registeredPools({ state, tenant }: DecisionContext, test: (queue: Queue) => boolean): PoolOfGroup[] {
  const members = [...state.pooled].filter(({ queue }) => queue.tenant === tenant && test(queue.base));
  // The order of a set depends on how the state was loaded.
  members.sort((a, b) => a.number - b.number);
  return members.flatMap(({ group, conflation, pools }) => pools.map((pool) => ({ group, conflation, pool })));
}

function isIn(pools: readonly Pool[], { namespace, task }: Labels): boolean {
  return pools.some((pool) => pool.namespace === namespace && pool.task === task);
}

/** Notes that a pop by labels has covered this registration. */
export function notePool(
  { journal, scope }: DecisionContext,
  subscription: Subscription,
  labels: Labels,
  start: Required<GroupStart>,
): void {
  if (isIn(subscription.pools, labels)) return;
  const grants = scope?.grants.plain.list.filter((grant) => grant.startsWith('consume:'));
  const pool = { namespace: labels.namespace, task: labels.task, ...start, ...(grants && { grants }) };
  journal.subscription({ ...subscription.record(), pools: [...subscription.pools, pool] });
}

/** Registers the pools that select a queue which is new, or has other labels than before. */
export function joinPools(context: DecisionContext, queue: Queue): void {
  const { state, journal, nowUs } = context;
  const joined = new Set<Pool>();
  for (const { group, conflation, pool } of [...registeredPools(context, () => true), ...queue.owner.pools]) {
    if (queue.forGroup(group).subscription(group) !== undefined || queue.deletedFilters.includes(group)) continue;
    if (!hasLabels(queue, pool)) continue;
    if (pool.grants && !new Grants({ list: pool.grants, partition: null }).allows('consume', queue.name)) continue;
    if (tooManyRefusal(state.tenants, queue.tenant, { groups: 1, positions: queue.slotCount })) continue;
    joined.add(pool);
    // Other shards may have partitions of a spread queue that existed before.
    const isEmpty = queue.slotCount === 0 && (queue.spread === 0 || queue.createdAtUs === nowUs);
    const start = pool.mode === 'new' ? ({ mode: isEmpty ? 'all' : 'new' } as const) : pool;
    journal.subscription({
      number: state.nextSubscriptionNumber,
      queueNumber: queue.number,
      group,
      ...resolveStart(group, start, nowUs),
      conflation,
      registered: true,
      createdAtUs: nowUs,
      pools: [pool],
    });
  }
  endPools(context, ({ pool }) => joined.has(pool));
}

/** Stores the pools that have no other queue than one which is about to be deleted. */
export function keepPools(context: DecisionContext, queue: Queue): void {
  // The other parts of a spread queue get their groups from the tenant's shard.
  if (context.state.tenants.isGuest(queue.tenant)) return;
  const others = [...registeredPools(context, (each) => each !== queue), ...queue.owner.pools];
  const last = registeredPools(context, (each) => each === queue).filter(
    ({ group, pool }) => !others.some((other) => other.group === group && isIn([other.pool], pool)),
  );
  if (last.length === 0) return;
  context.journal.tenant({ ...queue.owner.record(), pools: [...queue.owner.pools, ...last].slice(-keptMax) });
}

/** Removes some of the pools that are stored with the tenant. False if there was none. */
export function endPools({ state, journal, tenant }: DecisionContext, test: (each: PoolOfGroup) => boolean): boolean {
  const owner = state.tenants.of(tenant);
  if (!owner.pools.some(test)) return false;
  journal.tenant({ ...owner.record(), pools: owner.pools.filter((each) => !test(each)) });
  return true;
}
