/** Figures about queues: depth, sizes, overview, labels, and the status pages of consoles. */

import { limits, type QueueFigures, type QueueFiguresPage } from '@lanemq/protocol';
import {
  analyticsJson,
  backlogJson,
  namespacesJson,
  overviewJson,
  parseIsoTime,
  queenQueueJson,
  queueDepthJson,
  queueFiguresDetailJson,
  queueFiguresJson,
  queueMissing,
  queueSizesText,
  type SeriesRange,
  statusJson,
  type Times,
  tasksJson,
} from '../../answers/mod.ts';
import type { OverviewView, QueueDepth, QueueDetail, QueueList, QueueSizes, StatusView } from '../../engine/mod.ts';
import type { Call, Handler } from '../call.ts';
import { BadParameter } from '../exchange/bad-input.ts';
import { type Exchange, exchangeOf } from '../exchange/exchange.ts';
import { type QueryParameters } from '../exchange/query-parameters.ts';
import {
  beginRead,
  clamped,
  errorAnswer,
  jsonAnswer,
  readPage,
  readParameters,
  readPartitionPage,
  replyWith,
} from '../exchange/read-route.ts';
import { withReports } from '../forwarding/shard-gate.ts';
import { allFigures } from '../http-figures.ts';

/** Group of requests that name no group. */
const queueMode = '__QUEUE_MODE__';

/** GET /api/v1/resources/queues/{queue}/depth?group= */
export function queueDepth(call: Call): void {
  const [queue] = call.names;
  const exchange = exchangeOf(call);
  const read = readParameters(exchange, call.query, (parameters) => ({
    group: parameters.name('group') ?? parameters.name('consumerGroup') ?? queueMode,
    page: readPartitionPage(parameters),
  }));
  if (read === null || !beginRead(exchange)) return;
  const reply = replyWith<QueueDepth | null>(exchange, (depth) =>
    depth === null ? errorAnswer(queueMissing) : jsonAnswer(200, queueDepthJson(depth)),
  );
  exchange.queues.views.queueDepth(queue, read.group, read.page, reply);
}

/** GET /api/v1/resources/queues/{queue}/sizes */
export function queueSizes(call: Call): void {
  const [queue] = call.names;
  const exchange = exchangeOf(call);
  const page = readParameters(exchange, call.query, readPartitionPage);
  if (page === null || !beginRead(exchange)) return;
  const reply = replyWith<QueueSizes | null>(exchange, (sizes) =>
    sizes === null ? errorAnswer(queueMissing) : { status: 200, body: Buffer.from(queueSizesText(sizes)) },
  );
  exchange.queues.views.queueSizes(queue, page, reply);
}

function readOverview(exchange: Exchange, toJson: (sums: OverviewView) => object): void {
  if (!beginRead(exchange)) return;
  exchange.queues.views.overview(replyWith(exchange, (sums: OverviewView) => jsonAnswer(200, toJson(sums))));
}

/** GET /api/v1/resources/overview */
export function resourceOverview(call: Call): void {
  const exchange = exchangeOf(call);
  readOverview(exchange, (sums) => overviewJson(sums, exchange.services.times));
}

/** GET /api/v1/resources/namespaces and …/tasks */
export function resourceLabels(name: 'namespace' | 'task'): Handler {
  return (call) => {
    const exchange = exchangeOf(call);
    const page = readParameters(exchange, call.query, (parameters) =>
      readPage(parameters, limits.labelsPageDefault, limits.labelsPageMax),
    );
    if (page === null) return;
    readOverview(exchange, (sums) => (name === 'namespace' ? namespacesJson(sums, page) : tasksJson(sums, page)));
  };
}

/** GET /api/v1/status/queues */
export function statusQueues(call: Call): void {
  const exchange = exchangeOf(call);
  const page = readParameters(exchange, call.query, (parameters) =>
    readPage(parameters, limits.labelsPageDefault, limits.labelsPageMax),
  );
  if (page === null || !beginRead(exchange)) return;
  const rows: QueueFigures[] = [];
  const reply = replyWith<QueueList>(exchange, ({ total }) =>
    jsonAnswer(200, { queues: rows, pagination: { ...page, total } } satisfies QueueFiguresPage),
  );
  exchange.queues.views.listQueues(
    { ...page, counted: true },
    {
      ...reply,
      rows: (queues) => {
        for (const queue of queues) rows.push(queueFiguresJson(queue, exchange.services.times));
      },
    },
  );
}

/** GET /api/v1/status/queues/{queue} */
export function statusQueue(call: Call): void {
  const [queue] = call.names;
  const exchange = exchangeOf(call);
  const read = readParameters(exchange, call.query, (parameters) => ({
    page: readPartitionPage(parameters),
    hasRows: parameters.name('includePartitions') === null || parameters.flag('includePartitions'),
  }));
  if (read === null || !beginRead(exchange)) return;
  const { options, times } = exchange.services;
  const reply = replyWith<QueueDetail | null>(exchange, (detail) => {
    if (detail === null) return errorAnswer(queueMissing);
    const json = queueFiguresDetailJson(detail, times);
    const { partitions, partitionsNext, partitionsTruncated, ...summary } = json;
    return jsonAnswer(200, {
      ...(read.hasRows ? json : summary),
      queue: options.isQueenMode ? queenQueueJson(json) : json.queue,
    });
  });
  exchange.queues.queueDetail(queue, reply, read.hasRows ? read.page : { after: 0, limit: 1 });
}

/** GET /api/v1/resources/partitions?queue=&limit= */
export function partitionBacklogs(call: Call): void {
  const exchange = exchangeOf(call);
  const request = readParameters(exchange, call.query, (parameters) => ({
    queue: parameters.name('queue'),
    limit: clamped(parameters.integer('limit'), limits.backlogPageDefault, limits.backlogPageMax),
  }));
  if (request === null || !beginRead(exchange)) return;
  exchange.queues.figures.backlogs(
    request,
    replyWith(exchange, (view) => jsonAnswer(200, backlogJson(view))),
  );
}

const usPerMinute = 60_000_000;
const usPerHour = 60 * usPerMinute;

/** A time parameter; null when it was not sent. */
export function timeOf(parameters: QueryParameters, name: string): number | null {
  const text = parameters.name(name);
  if (text === null) return null;
  const us = parseIsoTime(text);
  if (us === undefined)
    throw new BadParameter(`${name} must be an ISO-8601 time, got ${JSON.stringify(text.slice(0, 64))}`);
  return us;
}

function bucketMinutesOf(minutes: number): number {
  if (minutes <= 60) return 1;
  if (minutes <= 6 * 60) return 5;
  if (minutes <= 24 * 60) return 15;
  return minutes <= 7 * 24 * 60 ? 60 : 360;
}

export function readRange(parameters: QueryParameters, times: Times): SeriesRange {
  const toUs = timeOf(parameters, 'to') ?? times.now();
  const fromUs = timeOf(parameters, 'from') ?? toUs - usPerHour;
  if (fromUs >= toUs) throw new BadParameter('from must be before to');
  return { fromUs, toUs, bucketMinutes: bucketMinutesOf((toUs - fromUs) / usPerMinute) };
}

/** GET /api/v1/status and /api/v1/status/analytics. Time series start anew with the process. */
export function statusPage(page: 'status' | 'analytics'): Handler {
  return (call) => {
    const exchange = exchangeOf(call);
    const { times } = exchange.services;
    const range = readParameters(exchange, call.query, (parameters) => ({
      ...readRange(parameters, times),
      queue: parameters.name('queue'),
      namespace: parameters.name('namespace'),
      task: parameters.name('task'),
    }));
    if (range === null || !beginRead(exchange)) return;
    const answer = (json: (status: StatusView) => object): void => {
      const reply = replyWith<StatusView>(exchange, (status) => jsonAnswer(200, json(status)));
      const { queue, namespace, task } = range;
      const [fromUs, toUs] = [times.stampFrom(range.fromUs), times.stampFrom(range.toUs)];
      exchange.queues.views.status({ fromUs, toUs, queue, namespace, task }, reply);
    };
    if (page === 'analytics') {
      answer((status) => analyticsJson(status, range, times));
      return;
    }
    withReports(exchange, (_, others) => {
      const { figures } = allFigures(exchange.services, others);
      answer((status) => statusJson(status, range, figures, times));
    });
  };
}

/** POST /api/v1/stats/refresh does nothing: every answer already shows current figures. */
export function refreshStats(call: Call): void {
  const exchange = exchangeOf(call);
  exchange.answerValue(200, { success: true, refreshed: false, engine: 'raft' });
}
