/**
 * Figures over time, which survive a restart: `/api/v1/series`, and `/api/v1/analytics/…` in the shapes of Queen's consoles.
 * And `/api/v1/activity`: what happens at this moment.
 */

import { hostname } from 'node:os';
import { limits } from '@lanemq/protocol';
import { queueMissing, type Times } from '../../answers/mod.ts';
import type { Call, Handler } from '../../http/call.ts';
import { endpoint } from '../../http/endpoint.ts';
import { BadParameter } from '../../http/exchange/bad-input.ts';
import { exchangeOf } from '../../http/exchange/exchange.ts';
import { type QueryParameters, shown } from '../../http/exchange/query-parameters.ts';
import { clamped, errorAnswer, ok, readParameters } from '../../http/exchange/read-route.ts';
import { withReports } from '../../http/forwarding/shard-gate.ts';
import { mapInput, readRange, readScope, type Scope, usPerMinute } from './http-input.ts';
import type { SeriesRange } from './http-json.ts';
import type { Replica, WorkloadKey } from './http-series-json.ts';
import {
  activityJson,
  livenessJson,
  parkedPopsJson,
  queueLagJson,
  queueOperationsJson,
  retentionJson,
  seriesJson,
  systemMetricsJson,
  workerMetricsJson,
  workloadJson,
} from './http-series-json.ts';
import * as operations from './operations.ts';
import type { QueueSeriesView } from './views.ts';

const replica: Replica = { hostname: hostname(), workerId: 0 };

/** GET /api/v1/series?queue=&stepSeconds= */
export const showSeries = endpoint({
  query: 'reject',
  admission: 'search',
  input: ({ query }) => {
    const stepSeconds = query.integer('stepSeconds') ?? 60;
    if (stepSeconds !== 60 && stepSeconds !== 900) throw new BadParameter('stepSeconds must be 60 or 900');
    return { queue: query.name('queue'), stepSeconds } as const;
  },
  operation: operations.series,
  respond: (view, { queue, stepSeconds }) =>
    view === null ? errorAnswer(queueMissing) : ok(seriesJson(queue, stepSeconds, view)),
});

/** GET /api/v1/activity?after=&queue= */
export const showActivity = endpoint({
  query: 'reject',
  admission: 'search',
  input: ({ query }) => ({
    queue: query.name('queue'),
    after: clamped(query.integer('after'), 0, Number.MAX_SAFE_INTEGER, 0),
  }),
  operation: operations.activity,
  respond: (view, _, { times }) => ok(activityJson(view, times)),
});

/** A route that responds from the series of the queues. */
function overQueues<Asked extends object>(
  ask: (parameters: QueryParameters) => Asked,
  toJson: (queues: readonly QueueSeriesView[], range: SeriesRange, times: Times, asked: Asked) => object,
): Handler {
  return endpoint({
    query: 'warn',
    admission: 'search',
    input: ({ query, times }) => ({ ...readScope(query, times), asked: ask(query) }),
    operation: mapInput(operations.queueSeries, ({ fromUs, toUs, queue }: Scope & { asked: Asked }) => ({
      fromMinute: Math.floor(fromUs / usPerMinute),
      toMinute: Math.ceil(toUs / usPerMinute),
      queue,
    })),
    respond: ({ queues }, { queue: _, namespace, task, asked, ...range }, { times }) => {
      const isWanted = (found: QueueSeriesView): boolean =>
        (namespace === null || found.namespace === namespace) && (task === null || found.task === task);
      return ok(toJson(queues.filter(isWanted), range, times, asked));
    },
  });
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
export const workerMetrics = overQueues(readReplica, (queues, range, times, { isThis }) =>
  workerMetricsJson(isThis ? queues : [], range, replica, times),
);
export const workload = overQueues(
  (parameters) => ({ groupBy: readGroupBy(parameters) ?? 'namespace' }),
  (queues, range, _times, { groupBy }) => workloadJson(queues, range, groupBy),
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
export const partitionLiveness = endpoint({
  query: 'warn',
  admission: 'search',
  input: ({ query }) => ({
    limit: clamped(query.integer('limit'), limits.livenessPageDefault, limits.livenessPageMax),
  }),
  operation: operations.liveness,
  respond: ({ rows }, _, { times }) => ok(livenessJson(rows, times)),
});
