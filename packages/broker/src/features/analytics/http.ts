/** The overview, labels, backlogs, and the status pages of consoles. */

import { limits, type QueueFiguresPage } from '@lanemq/protocol';
import { queueMissing, type Times } from '../../answers/mod.ts';
import type { PageOf } from '../../engine/mod.ts';
import type { Call, Handler } from '../../http/call.ts';
import { endpoint } from '../../http/endpoint.ts';
import { exchangeOf } from '../../http/exchange/exchange.ts';
import type { QueryParameters } from '../../http/exchange/query-parameters.ts';
import {
  beginRead,
  clamped,
  errorAnswer,
  ok,
  readPage,
  readParameters,
  readPartitionPage,
  replyWith,
} from '../../http/exchange/read-route.ts';
import { withReports } from '../../http/forwarding/shard-gate.ts';
import { allFigures } from '../../http/http-figures.ts';
import { asksAsQueen } from '../../http/queen-mode.ts';
import { queenRowJson } from '../queues/http-queen-json.ts';
import { listQueues, queueDetail } from '../queues/operations.ts';
import { mapInput, readScope, type Scope } from './http-input.ts';
import {
  analyticsJson,
  backlogJson,
  namespacesJson,
  overviewJson,
  queenStatusJson,
  queueFiguresDetailJson,
  queueFiguresJson,
  statusJson,
  tasksJson,
} from './http-json.ts';
import * as operations from './operations.ts';
import type { StatusFilter, StatusView } from './views.ts';

/** GET /api/v1/resources/overview */
export const resourceOverview = endpoint({
  admission: 'search',
  input: ({ exchange }) => asksAsQueen(exchange.call),
  operation: operations.overview,
  respond: (sums, _, { times }) => ok(overviewJson(sums, times)),
});

const readLabelPage = (query: QueryParameters): PageOf =>
  readPage(query, limits.labelsPageDefault, limits.labelsPageMax);

/** GET /api/v1/resources/namespaces and …/tasks */
export function resourceLabels(name: 'namespace' | 'task'): Handler {
  return endpoint({
    query: 'warn',
    admission: 'search',
    input: ({ exchange, query }) => ({ ...readLabelPage(query), asQueen: asksAsQueen(exchange.call) }),
    operation: mapInput(operations.overview, ({ asQueen }: PageOf & { readonly asQueen: boolean }) => asQueen),
    respond: (sums, page) => ok(name === 'namespace' ? namespacesJson(sums, page) : tasksJson(sums, page)),
  });
}

/** GET /api/v1/status/queues */
export const statusQueues = endpoint({
  query: 'warn',
  admission: 'search',
  input: ({ query }) => ({ ...readLabelPage(query), counted: true }),
  operation: listQueues,
  row: (queue, { exchange, times }) =>
    JSON.stringify((asksAsQueen(exchange.call) ? queenRowJson : queueFiguresJson)(queue, times)),
  respond: ({ total }, { limit, offset }, { rows }) => {
    const pagination: QueueFiguresPage['pagination'] = { limit, offset, total };
    return ok(`{"queues":[${rows.join(',')}],"pagination":${JSON.stringify(pagination)}}`);
  },
});

const hasRows = (query: QueryParameters): boolean =>
  query.name('includePartitions') === null || query.flag('includePartitions');

/** GET /api/v1/status/queues/{queue} */
export const statusQueue = endpoint({
  query: 'warn',
  admission: 'search',
  input: ({ names: [queue], query }) => {
    const page = readPartitionPage(query);
    return { queue, page: hasRows(query) ? page : { after: 0, limit: 1 } };
  },
  operation: queueDetail,
  respond: (detail, _, { exchange, query, times }) => {
    if (detail === null) return errorAnswer(queueMissing);
    const isQueen = asksAsQueen(exchange.call);
    const json = (isQueen ? queenStatusJson : queueFiguresDetailJson)(detail, times);
    if (hasRows(query)) return ok(json);
    const { partitions, partitionsNext, partitionsTotal, partitionsTruncated, ...summary } = json;
    return ok(isQueen ? { ...summary, partitions: [], partitionsTruncated: detail.partitionCount > 0 } : summary);
  },
});

/** GET /api/v1/resources/partitions?queue=&limit= */
export const partitionBacklogs = endpoint({
  query: 'warn',
  admission: 'search',
  input: ({ exchange, query }) => ({
    asQueen: asksAsQueen(exchange.call),
    queue: query.name('queue'),
    limit: clamped(query.integer('limit'), limits.backlogPageDefault, limits.backlogPageMax),
  }),
  operation: operations.backlogs,
  respond: (view) => ok(backlogJson(view)),
});

function filterOf({ fromUs, toUs, queue, namespace, task }: Scope, times: Times): StatusFilter {
  return { fromUs: times.stampFrom(fromUs), toUs: times.stampFrom(toUs), queue, namespace, task };
}

/** GET /api/v1/status. Time series start anew with the process. */
export function showStatus(call: Call): void {
  const exchange = exchangeOf(call);
  const { times } = exchange.services;
  const scope = readParameters(exchange, call.query, (query) => readScope(query, times));
  if (scope === null) return;
  beginRead(exchange, () =>
    withReports(exchange, (_, others) => {
      const { figures } = allFigures(exchange.services, others);
      const reply = replyWith<StatusView>(exchange, (status) => ok(statusJson(status, scope, figures, times)));
      exchange.invoke(operations.status, filterOf(scope, times), reply);
    }),
  );
}

/** GET /api/v1/status/analytics. Time series start anew with the process. */
export const statusAnalytics = endpoint({
  query: 'warn',
  admission: 'search',
  input: ({ query, times }) => {
    const scope = readScope(query, times);
    return { scope, filter: filterOf(scope, times) };
  },
  operation: mapInput(operations.status, (asked: { scope: Scope; filter: StatusFilter }) => asked.filter),
  respond: (status, { scope }, { times }) => ok(analyticsJson(status, scope, times)),
});

/** POST /api/v1/stats/refresh does nothing: every answer already shows current figures. */
export function refreshStats(call: Call): void {
  const exchange = exchangeOf(call);
  exchange.answerValue(200, { success: true, refreshed: false, engine: 'raft' });
}
