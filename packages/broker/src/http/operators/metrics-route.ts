/** GET /metrics (JSON) and /metrics/prometheus (text exposition 0.0.4). */

import { isReachable, logJson } from '../../answers/mod.ts';
import type { ShardOwner } from '../../routing/shard-owner.ts';
import { isOperator } from '../access/tenancy.ts';
import type { Call } from '../call.ts';
import { type Exchange, exchangeOf } from '../exchange/exchange.ts';
import { withReports } from '../forwarding/shard-gate.ts';
import { allFigures, engineValues } from '../http-figures.ts';
import type { Services } from '../services.ts';
import type { NumberedReport, ThreadFigures } from '../thread-messages.ts';
import { measuredText } from './measured-metrics.ts';
import {
  clusterMetrics,
  engineMetrics,
  type HttpMetricName,
  httpMetrics,
  type MetricFacts,
  notSummed,
  prometheusName,
  responseMetrics,
  shardHealthy,
  tlsMetrics,
} from './metrics-table.ts';

const prometheusType = 'text/plain; version=0.0.4; charset=utf-8';

function httpValues(services: Services, { figures }: ThreadFigures): Record<HttpMetricName, number> {
  const memory = process.memoryUsage();
  const cpu = process.cpuUsage();
  return {
    healthy: services.health().report.state === 'healthy' ? 1 : 0,
    uptimeSeconds: Math.round(process.uptime()),
    ...figures,
    openConnections: Atomics.load(services.options.openConnections, 0),
    residentBytes: memory.rss,
    heapUsedBytes: memory.heapUsed,
    externalBytes: memory.external,
    cpuUserSeconds: cpu.user / 1e6,
    cpuSystemSeconds: cpu.system / 1e6,
  };
}

/** Empty without TLS. */
function tlsValues({ options: { tls } }: Services): Partial<Record<keyof typeof tlsMetrics, number>> {
  if (tls === null) return {};
  const { daysLeft, isStale } = tls.certificate;
  return { certificateDaysLeft: daysLeft, certificateStale: isStale ? 1 : 0 };
}

type ClusterValues = Partial<Record<keyof typeof clusterMetrics, number>>;

function replicaValues(view: ShardOwner['view']): ClusterValues {
  const nodes = view.nodes();
  const [self] = nodes;
  const { copies, logBytes, skippedFrames } = view.figures();
  return {
    clusterEpoch: self.epoch,
    clusterNodes: nodes.filter(isReachable).length,
    clusterApplied: self.applied,
    clusterLagEntries: Math.max(...nodes.map(({ applied }) => applied)) - self.applied,
    clusterCopies: copies,
    ...(logBytes === null ? {} : { clusterStreamBytes: logBytes }),
    clusterSkippedFrames: skippedFrames,
  };
}

/** Figures of one shard. */
function clusterValues(owner: ShardOwner, others: readonly NumberedReport[]): ClusterValues {
  const { counters, held, running, shard, view } = owner;
  const threads = others.flatMap(({ figures }) => figures?.forwarding?.[shard] ?? []);
  return {
    clusterDecides: view.decidesHere ? 1 : 0,
    ...(view.isHeld && replicaValues(view)),
    clusterHeldRequests: threads.reduce((sum, thread) => sum + thread.held, held.size),
    clusterForwarding: threads.reduce((sum, thread) => sum + thread.running, running.size),
    clusterRepeated: counters.repeated,
  };
}

/** The engine's metrics stand at the top level, of all shards together; `requests`, `memory` and `raft` have the shape that clients expect. */
export function answerMetrics(call: Call): void {
  withReports(exchangeOf(call), answerJson);
}

function answerJson(exchange: Exchange, others: readonly NumberedReport[]): void {
  const { services } = exchange;
  const counted = allFigures(services, others);
  const values = httpValues(services, counted);
  const { report, leads } = services.health();
  const engine = together(engineValues(services, others));
  exchange.answerValue(200, {
    uptime: values.uptimeSeconds,
    requests: {
      push: values.pushRequests,
      pop: values.popRequests,
      ack: values.ackRequests,
      other: values.otherRequests,
      answers: Object.fromEntries(counted.answers),
    },
    memory: { rss: values.residentBytes, heapUsed: values.heapUsedBytes, external: values.externalBytes },
    cpu: { userSeconds: values.cpuUserSeconds, systemSeconds: values.cpuSystemSeconds },
    messages: { pushed: engine['pushedRecords'], delivered: engine['deliveredRecords'], acked: engine['ackedItems'] },
    raft: logJson(report, leads),
    http: {
      ...values,
      ...tlsValues(services),
      ...(services.cluster === null ? {} : clusterValues(services.cluster.owners[0], others)),
    },
    ...engine,
  });
}

/** One figure for all shards: their sum, or the greatest of those that no sum makes sense of. */
function together(shards: readonly Readonly<Record<string, number>>[]): Readonly<Record<string, number>> {
  const [first, ...others] = shards;
  if (others.length === 0) return first;
  const all: Record<string, number> = { ...first };
  for (const [name, value] of others.flatMap((each) => Object.entries(each))) {
    all[name] = notSummed.has(name) ? Math.max(all[name] ?? 0, value) : (all[name] ?? 0) + value;
  }
  return all;
}

function exposition(name: string, facts: MetricFacts, samples: readonly string[]): string {
  const full = prometheusName(name, facts);
  const lines = samples.map((sample) => full + sample);
  return `# HELP ${full} ${facts.meaning}\n# TYPE ${full} ${facts.kind}\n${lines.join('\n')}\n`;
}

function samplesOf(shards: readonly Partial<Record<string, number>>[], name: string): string[] {
  return shards.flatMap(({ [name]: value }, shard) =>
    value === undefined ? [] : [shards.length > 1 ? `{shard="${shard}"} ${value}` : ` ${value}`],
  );
}

/** Of several shards, each has samples of its own, with the label `shard`. */
export function answerPrometheus(call: Call): void {
  // The page is public by default, and the names of tenants are for operators.
  const showsTenants = isOperator(call);
  withReports(exchangeOf(call), (exchange, others) => answerExposition(exchange, others, showsTenants));
}

function answerExposition(exchange: Exchange, others: readonly NumberedReport[], showsTenants: boolean): void {
  const { services } = exchange;
  const parts: string[] = [];
  const counted = allFigures(services, others);
  for (const [name, value] of Object.entries(httpValues(services, counted))) {
    parts.push(exposition(name, httpMetrics[name as HttpMetricName], [` ${value}`]));
  }
  for (const [name, value] of Object.entries(tlsValues(services))) {
    parts.push(exposition(name, tlsMetrics[name as keyof typeof tlsMetrics], [` ${value}`]));
  }
  const ofShards = services.cluster?.owners.map((owner) => clusterValues(owner, others)) ?? [];
  for (const [name, facts] of Object.entries(clusterMetrics)) {
    const samples = samplesOf(ofShards, name);
    if (samples.length > 0) parts.push(exposition(name, facts, samples));
  }
  const answers = [...counted.answers].map(([status, count]) => `{status="${status}"} ${count}`);
  if (answers.length > 0) parts.push(exposition('answers', responseMetrics.answers, answers));
  const ofEngines = engineValues(services, others);
  for (const name of new Set(ofEngines.flatMap(Object.keys))) {
    const facts = engineMetrics[name] ?? { kind: 'gauge', meaning: `Engine metric ${name}.` };
    parts.push(exposition(name, facts, samplesOf(ofEngines, name)));
  }
  if (others.length > 0) {
    const healthy = [{ shard: 0, health: services.health().report }, ...others].map(
      ({ shard, health }) => `{shard="${shard}"} ${health.state === 'healthy' ? 1 : 0}`,
    );
    parts.push(exposition('shardHealthy', shardHealthy, healthy));
  }
  exchange.answerText(200, prometheusType, parts.join('') + measuredText(services, others, showsTenants));
}
