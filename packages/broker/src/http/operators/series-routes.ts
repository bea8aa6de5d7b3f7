/**
 * Figures over time, which survive a restart: `/api/v1/series`, and `/api/v1/analytics/…` in the shapes of Queen's consoles.
 * And `/api/v1/activity`: what happens at this moment.
 */

import { hostname } from 'node:os';
import { limits } from '@lanemq/protocol';
import {
  activityJson,
  livenessJson,
  parkedPopsJson,
  queueLagJson,
  queueMissing,
  queueOperationsJson,
  type Replica,
  retentionJson,
  type SeriesRange,
  seriesJson,
  systemMetricsJson,
  type WorkloadKey,
  workerMetricsJson,
  workloadJson,
} from '../../answers/mod.ts';
import type { ActivityView, LivenessRow, QueueSeriesView, SeriesView } from '../../engine/mod.ts';
import type { Call } from '../call.ts';
import { BadParameter } from '../exchange/bad-input.ts';
import { type Exchange, exchangeOf } from '../exchange/exchange.ts';
import { type QueryParameters, shown } from '../exchange/query-parameters.ts';
import {
  beginRead,
  clamped,
  errorAnswer,
  jsonAnswer,
  readKnownParameters,
  readParameters,
  replyWith,
} from '../exchange/read-route.ts';
import { withReports } from '../forwarding/shard-gate.ts';
import { readRange } from './figures-routes.ts';

const usPerMinute = 60_000_000;

const replica: Replica = { hostname: hostname(), workerId: 0 };

/** GET /api/v1/series?queue=&stepSeconds= */
export function showSeries(call: Call): void {
  const exchange = exchangeOf(call);
  const read = readKnownParameters(exchange, call.query, (parameters) => {
    const stepSeconds = parameters.integer('stepSeconds') ?? 60;
    if (stepSeconds !== 60 && stepSeconds !== 900) throw new BadParameter('stepSeconds must be 60 or 900');
    return { queue: parameters.name('queue'), stepSeconds } as const;
  });
  if (read === null || !beginRead(exchange)) return;
  const { queue, stepSeconds } = read;
  exchange.queues.figures.series(
    queue,
    stepSeconds,
    replyWith<SeriesView | null>(exchange, (view) =>
      view === null ? errorAnswer(queueMissing) : jsonAnswer(200, seriesJson(queue, stepSeconds, view)),
    ),
  );
}

/** GET /api/v1/activity?after=&queue= */
export function showActivity(call: Call): void {
  const exchange = exchangeOf(call);
  const request = readKnownParameters(exchange, call.query, (parameters) => ({
    queue: parameters.name('queue'),
    after: clamped(parameters.integer('after'), 0, Number.MAX_SAFE_INTEGER, 0),
  }));
  if (request === null || !beginRead(exchange)) return;
  const { times } = exchange.services;
  exchange.queues.figures.activity(
    request,
    replyWith<ActivityView>(exchange, (view) => jsonAnswer(200, activityJson(view, times))),
  );
}

/** A route that answers from the series of the queues. */
function overQueues<Asked extends object>(
  ask: (parameters: QueryParameters) => Asked,
  toJson: (queues: readonly QueueSeriesView[], range: SeriesRange, exchange: Exchange, asked: Asked) => object,
): (call: Call) => void {
  return (call) => {
    const exchange = exchangeOf(call);
    const { times } = exchange.services;
    const read = readParameters(exchange, call.query, (parameters) => ({
      range: readRange(parameters, times),
      queue: parameters.name('queue'),
      namespace: parameters.name('namespace'),
      task: parameters.name('task'),
      asked: ask(parameters),
    }));
    if (read === null || !beginRead(exchange)) return;
    const { range, queue, namespace, task, asked } = read;
    const isWanted = (found: QueueSeriesView): boolean =>
      (namespace === null || found.namespace === namespace) && (task === null || found.task === task);
    exchange.queues.figures.queues(
      { fromMinute: Math.floor(range.fromUs / usPerMinute), toMinute: Math.ceil(range.toUs / usPerMinute), queue },
      replyWith<{ readonly queues: readonly QueueSeriesView[] }>(exchange, ({ queues }) =>
        jsonAnswer(200, toJson(queues.filter(isWanted), range, exchange, asked)),
      ),
    );
  };
}

const nothing = (): object => ({});

/** Processes are filtered by name; there is one. */
function readReplica(parameters: QueryParameters): { readonly isThis: boolean } {
  const host = parameters.name('hostname');
  const worker = parameters.integer('workerId');
  return { isThis: (host === null || host === replica.hostname) && (worker === null || worker === replica.workerId) };
}

const workloadKeys: readonly string[] = ['namespace', 'task', 'queue'] satisfies WorkloadKey[];

function readGroupBy(parameters: QueryParameters): WorkloadKey | null {
  const text = parameters.name('groupBy');
  if (text === null) return null;
  if (!workloadKeys.includes(text)) {
    throw new BadParameter(`bad groupBy: it must be one of ${workloadKeys.join(', ')}, got ${shown(text)}`);
  }
  return text as WorkloadKey;
}

export const queueLag = overQueues(nothing, queueLagJson);
export const queueOperations = overQueues(nothing, queueOperationsJson);
export const parkedPops = overQueues(nothing, (queues, range) => parkedPopsJson(queues, range, replica));
export const workerMetrics = overQueues(readReplica, (queues, range, { services }, { isThis }) =>
  workerMetricsJson(isThis ? queues : [], range, replica, services.times),
);
export const workload = overQueues(
  (parameters) => ({ groupBy: readGroupBy(parameters) ?? 'namespace' }),
  (queues, range, _exchange, { groupBy }) => workloadJson(queues, range, groupBy),
);

/** GET /api/v1/analytics/retention */
export function retention(call: Call): void {
  const exchange = exchangeOf(call);
  const { engine, times } = exchange.services;
  const read = readParameters(exchange, call.query, (parameters) => ({
    range: readRange(parameters, times),
    groupBy: readGroupBy(parameters),
  }));
  if (read === null) return;
  const { range, groupBy } = read;
  withReports(exchange, (_, others) => {
    const figures = [engine.metrics(), ...others.map((other) => other.figures?.metrics ?? {})];
    const expired = figures.reduce((sum, { expiredRecords = 0 }) => sum + expiredRecords, 0);
    exchange.answerValue(200, retentionJson(range, expired, groupBy !== null));
  });
}

/** GET /api/v1/analytics/system-metrics */
export function systemMetrics(call: Call): void {
  const exchange = exchangeOf(call);
  const { options, times } = exchange.services;
  const range = readParameters(exchange, call.query, (parameters) => {
    readReplica(parameters);
    return readRange(parameters, times);
  });
  if (range === null) return;
  const { user, system } = process.cpuUsage();
  const figures = { userUs: user, systemUs: system, rssBytes: process.memoryUsage.rss(), port: options.port };
  exchange.answerValue(200, systemMetricsJson(range, replica, figures, times));
}

/** GET /api/v1/analytics/partition-liveness */
export function partitionLiveness(call: Call): void {
  const exchange = exchangeOf(call);
  const limit = readParameters(exchange, call.query, (parameters) =>
    clamped(parameters.integer('limit'), limits.livenessPageDefault, limits.livenessPageMax),
  );
  if (limit === null || !beginRead(exchange)) return;
  const { times } = exchange.services;
  exchange.queues.figures.liveness(
    { limit },
    replyWith<{ readonly rows: readonly LivenessRow[] }>(exchange, ({ rows }) =>
      jsonAnswer(200, livenessJson(rows, times)),
    ),
  );
}
