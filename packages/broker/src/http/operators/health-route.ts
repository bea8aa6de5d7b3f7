/**
 * GET /health: 200 only while changes can be committed, here or by the broker of the cluster that decides; else 503. Of several shards that is the
 * condition of the first one: without another one only the tenants in there are not served, and 503 would take the broker from all. In a cluster it is
 * 200 while any shard is served: without the first one, tenants of the others are. A member that is cut off from a shard's leader responds
 * with 503, so that load balancers send that shard's requests to the other members.
 */

import type { Health } from '@lanemq/protocol';
import { healthJson } from '../../answers/mod.ts';
import type { HealthReport } from '../../engine/mod.ts';
import type { Call } from '../call.ts';
import { type Exchange, exchangeOf } from '../exchange/exchange.ts';
import { withReports } from '../forwarding/shard-gate.ts';
import type { TlsOptions } from '../options.ts';
import type { Services } from '../services.ts';
import type { NumberedReport } from '../thread-messages.ts';

export function answerHealth(call: Call): void {
  withReports(exchangeOf(call), answer, 'health');
}

export function isServing(services: Services, others: readonly NumberedReport[]): boolean {
  if (services.cluster?.owners.some(({ isCutOff }) => isCutOff)) return false;
  const { state } = services.health().report;
  const { cluster } = services;
  // A shard without a replica here cannot lag, so the first one shows whether this member replicates at all.
  const counts = (shard: number): boolean =>
    cluster !== null && (cluster.owners[shard].view.isHeld || !cluster.heartbeats.readiness[0].isBehind);
  const isOtherServed = others.some(({ shard, health }) => health.state === 'healthy' && counts(shard));
  return state === 'healthy' || (isOtherServed && state !== 'stopping');
}

function answer(exchange: Exchange, others: readonly NumberedReport[]): void {
  const { options } = exchange.services;
  const isServed = isServing(exchange.services, others);
  const { report: own, leads } = exchange.services.health();
  const report: HealthReport =
    !isServed && own.state === 'healthy' ? { ...own, state: 'settling', detail: detailOf(own, others) } : own;
  const health = {
    ...healthJson(report, leads, options),
    ...certificateOf(options.tls),
    ...silentOf(exchange.services),
  };
  const isFirstServed = report.state === 'healthy';
  const shards = isFirstServed || !isServed ? others : [{ shard: 0, health: report }, ...others];
  const facts = { ...health, ...failingOf(shards, isServed) };
  exchange.answerValue(
    isServed ? 200 : 503,
    isServed ? { ...facts, detail: detailOf(report, shards), ...concernsOf(report, shards) } : facts,
  );
}

type ShardHealth = Omit<NumberedReport, 'figures'>;

/** Shards that do not take writes, if there are any. */
function failingOf(shards: readonly ShardHealth[], isServed: boolean): Partial<Health> {
  const failingShards = shards
    .filter(({ health }) => health.state !== 'healthy')
    .map(({ shard, health }) => ({ shard, status: health.state, detail: health.detail }));
  if (failingShards.length === 0) return {};
  return isServed ? { status: 'partial', failingShards } : { failingShards };
}

/** What is wrong, also in shards that take writes. What the first shard says itself is not repeated for the others. */
function problemsOf(first: HealthReport, shards: readonly ShardHealth[]): HealthReport[] {
  const own = first.state === 'healthy' && first.detail !== '' ? [first] : [];
  const others = shards
    .filter(({ health }) => health.state !== 'healthy' || (health.detail !== '' && health.detail !== own[0]?.detail))
    .map(({ shard, health }) => ({ ...health, detail: `shard ${shard}: ${health.detail}` }));
  return [...own, ...others];
}

function detailOf(first: HealthReport, shards: readonly ShardHealth[]): string {
  return problemsOf(first, shards)
    .map(({ detail }) => detail)
    .join('; ');
}

function concernsOf(first: HealthReport, shards: readonly ShardHealth[]): Pick<Health, 'concerns'> {
  const concerns = problemsOf(first, shards)
    .filter(({ state }) => state === 'healthy')
    .map(({ detail, detailCode: code }) => ({ ...(code && { code }), detail }));
  return concerns.length === 0 ? {} : { concerns };
}

/** Lets a client tell a failed broker from one that it merely cannot ask. */
function silentOf({ cluster }: Services): Pick<Health, 'silentMembers'> {
  if (cluster === null) return {};
  const { view, leaseMs } = cluster.options;
  const silentMembers = view.nodes().filter(({ heardMs }) => heardMs > leaseMs).length;
  return silentMembers === 0 ? {} : { silentMembers };
}

function certificateOf(tls: TlsOptions | null): Pick<Health, 'certificate'> {
  if (tls === null) return {};
  const { expiresAtMs, isStale } = tls.certificate;
  return { certificate: { expiresAt: new Date(expiresAtMs).toISOString(), stale: isStale } };
}
