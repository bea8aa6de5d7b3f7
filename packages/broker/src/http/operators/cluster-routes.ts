/** /api/v1/raft/…: the brokers of a cluster, and who of them decides. */

import { hostname } from 'node:os';
import { type HandOverResult, idempotencyKeyHeader, type Placement, type RemovedNode } from '@lanemq/protocol';
import * as v from 'valibot';
import { clusterMembersJson, clusterStatusJson, type ShownCluster, tierJson } from '../../answers/mod.ts';
import type { KnownNode, TierReport } from '../../engine/mod.ts';
import { type Called, isRefused, orThrow } from '../../routing/called.ts';
import { isUp } from '../../routing/replicas/census.ts';
import type { ShardOwner } from '../../routing/shard-owner.ts';
import { pause } from '../../routing/shard-time.ts';
import { isOperator } from '../access/tenancy.ts';
import type { Call } from '../call.ts';
import * as field from '../exchange/body-schema.ts';
import { type Exchange, exchangeOf } from '../exchange/exchange.ts';
import { keyTextOf } from '../exchange/idempotency-key.ts';
import { withBody } from '../exchange/json-exchange.ts';
import { withReports } from '../forwarding/shard-gate.ts';
import type { Services } from '../services.ts';

function shownCluster({ cluster, engine, options }: Services): ShownCluster {
  if (cluster !== null) {
    const shards = cluster.owners.map(({ named, node, shard, view }) => ({
      // Without a replica, nothing else would show that the last leader is gone.
      leader: (view.isHeld ? named : node)?.node ?? null,
      nodes: cluster.heartbeats.readiness[shard].members(),
    }));
    return { name: cluster.options.view.name, shards, placement: cluster.options.further?.replicas.placement };
  }
  const { epoch, sequence, durableSequence } = engine.health();
  const { diskUsedRatio = 0, diskFull = 0 } = engine.metrics();
  const node: KnownNode = {
    node: hostname(),
    url: '',
    version: options.version,
    uptimeSeconds: Math.round(process.uptime()),
    epoch,
    applied: sequence,
    synced: durableSequence,
    place: 0,
    snapshot: 0,
    diskUsedShare: diskUsedRatio,
    isDiskFull: diskFull === 1,
    mayDecide: true,
    problem: '',
    heardMs: 0,
  };
  return { name: null, shards: [{ leader: node.node, nodes: [node] }] };
}

/** GET /api/v1/raft/status */
export function showCluster(call: Call): void {
  exchangeOf(call).answerValue(200, clusterStatusJson(shownCluster(call.services)));
}

/** GET /api/v1/raft/members */
export function listMembers(call: Call): void {
  const exchange = exchangeOf(call);
  const shown = shownCluster(call.services);
  const answer = (reports: readonly (TierReport | undefined)[]): void => {
    const tiers = isOperator(call) ? reports.filter((report) => report !== undefined) : [];
    exchange.answerValue(200, { ...clusterMembersJson(shown), ...(tiers.length > 0 && { tier: tierJson(tiers) }) });
  };
  const { tier } = call.services.engine.health();
  if (shown.name === null && tier !== undefined) {
    withReports(exchange, (_, others) => answer([tier, ...others.map(({ health }) => health.tier)]), 'health');
  } else answer(shown.shards.map(({ leader, nodes }) => nodes.find(({ node }) => node === leader)?.tier));
}

/** GET /api/v1/raft/liveness: the process answers, whatever becomes of the cluster. */
export function showLiveness(call: Call): void {
  const exchange = exchangeOf(call);
  // Tells a client that its idempotency keys get through any proxy.
  if (keyTextOf(call.request) !== '') exchange.response.setHeader(idempotencyKeyHeader, 'honoured');
  exchange.answerValue(200, { alive: true });
}

const alone = 'this broker is standalone, not in a cluster';

/** The node with a name; null: the request was refused. */
function nodeNamed(exchange: Exchange, name: string): KnownNode | null {
  const nodes = exchange.services.cluster?.options.view.nodes() ?? [];
  const named = nodes.filter(({ node }) => node === name);
  if (named.filter(isUp).length > 1) {
    exchange.fail('conflict', `several brokers have the name ${JSON.stringify(name)}: give each its own --node`);
    return null;
  }
  const [found] = named;
  if (found === undefined)
    exchange.fail(
      'not_found',
      `there is no broker ${JSON.stringify(name)}; there are ${nodes.map(({ node }) => node).join(', ')}`,
    );
  return found ?? null;
}

/** Calls `run` when the audit log has the request: another broker decides afterwards. */
function whenNoted(exchange: Exchange, run: () => void): void {
  exchange.services.engine.tenants.note({
    caller: exchange.caller,
    encode: () => undefined,
    send: (failure) => (failure === null ? run() : exchange.refuse(failure)),
  });
}

function handOverShard(exchange: Exchange, { view, node: owner, shard }: ShardOwner, to: string): void {
  const target = to === '' ? null : nodeNamed(exchange, to);
  if (to !== '' && target === null) return;
  if (target?.mayDecide === false) {
    exchange.fail('conflict', `${to} was removed: start it again first`);
    return;
  }
  const held = target?.replicas?.held;
  if (shard > 0 && held?.includes(shard) === false) {
    exchange.fail('conflict', `${to} cannot lead: it does not hold shard ${shard}`);
    return;
  }
  const refused = view.nodes().find(({ node, replication }) => node === to && replication === 'refused');
  if (refused !== undefined) {
    exchange.fail('conflict', `${to} cannot lead: ${refused.problem}`);
    return;
  }
  whenNoted(exchange, () => {
    if (to !== '' && to === owner?.node) {
      exchange.answerValue(200, { from: to, to, tookMs: 0 } satisfies HandOverResult);
      return;
    }
    void exchange.services.router
      .call(shard, 'handOver', to)
      .then((result) => (isRefused(result) ? exchange.refuse(result) : exchange.answerValue(200, result)));
  });
}

const badHandOver =
  'the body must be an object, with the name of a broker in `to` and a number in `shard`, or without them';
const handOverFields = { to: v.optional(field.nonEmpty(badHandOver)), shard: v.optional(v.number(badHandOver), 0) };
const handOverBody = v.optional(field.object(handOverFields, { message: badHandOver }), {});

/** POST /api/v1/raft/hand-over */
export const handOver = withBody(handOverBody, { name: 'bad hand-over body' }, (exchange, { to = '', shard }) => {
  const { cluster } = exchange.services;
  if (cluster === null) exchange.fail('conflict', alone);
  else if (cluster.owners[shard] !== undefined) handOverShard(exchange, cluster.owners[shard], to);
  else exchange.fail('not_found', `there is no shard ${shard}; the last one is ${cluster.owners.length - 1}`);
});

/** A member is healthy a moment before the leader knows its shards, and a new leader hears of the members one by one. */
const reportsMs = { max: 10_000, poll: 250 } as const;

/** Undefined with one shard. */
async function place({ cluster, time }: Services, isDryRun: boolean, without?: string): Called<Placement | undefined> {
  for (const endMs = time.nowMs() + reportsMs.max; ; await pause(time, reportsMs.poll)) {
    const result = await cluster?.options.further?.placer.rebalance(isDryRun, without);
    if (!isRefused(result) || result.code !== 'retry' || time.nowMs() > endMs) return result;
  }
}

const badRebalance = 'the body must be an object, with true or false in `dryRun` and the name of a broker in `without`';
const rebalanceFields = {
  dryRun: v.optional(v.boolean(badRebalance), false),
  without: v.optional(field.nonEmpty(badRebalance)),
};
const rebalanceBody = v.optional(field.object(rebalanceFields, { message: badRebalance }), {});

/** POST /api/v1/raft/rebalance */
export const rebalance = withBody(rebalanceBody, { name: 'bad rebalance body' }, (exchange, { dryRun, without }) => {
  const run = async (): Promise<void> => {
    const placement = await place(exchange.services, dryRun, without);
    const answer = (): void => exchange.answerValue(200, placement ?? ({ version: 0, moves: [] } satisfies Placement));
    if (isRefused(placement)) exchange.refuse(placement);
    else if (dryRun) answer();
    else whenNoted(exchange, answer);
  };
  if (exchange.services.cluster === null) exchange.fail('conflict', alone);
  else if (without === undefined || nodeNamed(exchange, without) !== null) void run();
});

/** Tells the broker that decides, for each shard. The first shard comes last: this broker decides there, and answers. */
async function removeFromAll({ cluster, router }: Services, node: KnownNode): Promise<void> {
  await Promise.all(router.owners.slice(1).map(({ shard }) => router.call(shard, 'remove', node).then(orThrow)));
  await cluster?.options.view.remove(node);
}

/** DELETE /api/v1/raft/members/{node} */
export function removeMember(call: Call): void {
  const exchange = exchangeOf(call);
  const { cluster } = exchange.services;
  if (cluster === null) {
    exchange.fail('conflict', alone);
    return;
  }
  const [name] = call.names;
  const node = nodeNamed(exchange, name);
  if (node === null) return;
  const remove = async (placement: Placement | undefined): Promise<void> => {
    await removeFromAll(exchange.services, node);
    const leaderId = cluster.owners[0].node?.node ?? null;
    exchange.answerValue(200, { removed: name, leaderId, ...(placement && { placement }) } satisfies RemovedNode);
  };
  const fail = (error: Error): void => exchange.fail('outcome_unknown', error.message);
  // First, because this broker may be the one that is removed, and only the leader can place replicas.
  place(exchange.services, false, name).then((placement) => {
    if (isRefused(placement)) exchange.refuse(placement);
    else whenNoted(exchange, () => void remove(placement).catch(fail));
  }, fail);
}
