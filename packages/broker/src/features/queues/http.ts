/** Routes about queues: configure, delete, list, detail, depth and sizes. */

import { limits } from '@lanemq/protocol';
import { queueMissing } from '../../answers/mod.ts';
import { defaultGroup } from '../../core/mod.ts';
import type { Handler } from '../../http/call.ts';
import { type EndpointRequest, endpoint } from '../../http/endpoint.ts';
import { prefersStrict } from '../../http/exchange/client-request.ts';
import { withBody } from '../../http/exchange/json-exchange.ts';
import { QueryParameters } from '../../http/exchange/query-parameters.ts';
import { clamped, errorAnswer, ok, readPage, readPartitionPage, replyWith } from '../../http/exchange/read-route.ts';
import { parseWithFilters } from '../../http/exchange/where-parameter.ts';
import { asInQueen, configureBody, forShards } from '../../http/operators/configure-body.ts';
import { readingAsInQueen, readingChange } from '../../http/operators/reading-options.ts';
import { asksAsQueen } from '../../http/queen-mode.ts';
import {
  configuredJson,
  laneRowJson,
  queueDeletionCountJson,
  queueDeletionJson,
  queueDepthJson,
  queueDetailJson,
  queueListText,
  queueRowJson,
  queueSizesText,
} from './http-json.ts';
import { queenConfiguration, queenDepthJson, queenDetailJson, queenRowJson } from './http-queen-json.ts';
import * as operations from './operations.ts';
import type { ConfiguredQueue, DepthRequest } from './views.ts';

const bodyOptions = { name: 'bad configure body', parse: parseWithFilters };

/** POST /api/v1/configure */
export const configure = withBody(configureBody, bodyOptions, (exchange, body, sent) => {
  // A period that deletes nothing on Queen MQ must not delete messages after a migration. Only our own clients are strict.
  const isQueen = asksAsQueen(exchange.call);
  const isReplace = body.request.mode === 'replace';
  const reading = readingChange(isQueen ? readingAsInQueen(body.reading, isReplace) : body.reading);
  if ('ok' in reading) {
    exchange.refuse(reading);
    return;
  }
  const isStrict = prefersStrict(exchange.request);
  const { options, supervisor } = exchange.services;
  const own = { ...body.request, isStrict, ...(Object.keys(reading).length > 0 && { reading }) };
  const request = isQueen ? asInQueen(own, sent) : own;
  // Only the coordinator may spread a queue, and only it sends an epoch.
  const shards = exchange.caller.epoch === 0 ? 1 : options.shards;
  const isUnspread = shards === 1 && request.options.spread;
  const warnings = isUnspread ? ['spread has no effect: the broker has one shard (serve --shards)'] : [];
  supervisor.handedOver(exchange);
  const reply = replyWith<ConfiguredQueue>(exchange, (queue) => {
    const json = configuredJson(queue, warnings);
    return ok(isQueen ? queenConfiguration(json) : json);
  });
  exchange.invoke(operations.configureQueue, forShards(request, shards), reply);
});

const isCheap = (query: QueryParameters): boolean => query.text('stats') === 'lanes';

/** GET /api/v1/resources/queues. `stats=lanes` leaves out the figures that are costly to count. */
export const listQueues = endpoint({
  query: 'warn',
  admission: 'search',
  input: ({ query }) => ({
    counted: !isCheap(query),
    ...readPage(query, limits.queuesPageDefault, limits.queuesPageMax),
  }),
  operation: operations.listQueues,
  row: (queue, { exchange, query, times }) => {
    const fullRowJson = asksAsQueen(exchange.call) ? queenRowJson : queueRowJson;
    return JSON.stringify((isCheap(query) ? laneRowJson : fullRowJson)(queue, times));
  },
  respond: (list, { counted }, { rows }) => ok(queueListText(rows, list, !counted)),
});

/** GET /api/v1/resources/queues/{queue} */
export const queueDetail = endpoint({
  query: 'warn',
  admission: 'search',
  input: ({ names: [queue], query }) => ({ queue, page: readPartitionPage(query) }),
  operation: operations.queueDetail,
  respond: (detail, _, { exchange, times }) => {
    if (detail === null) return errorAnswer(queueMissing);
    return ok((asksAsQueen(exchange.call) ? queenDetailJson : queueDetailJson)(detail, times));
  },
});

function readDepthRequest({ names: [queue], query, exchange }: EndpointRequest): DepthRequest {
  const group = query.name('group') ?? query.name('consumerGroup');
  const request = { queue, group: group ?? defaultGroup, page: readPartitionPage(query) };
  if (!asksAsQueen(exchange.call)) return request;
  const limit = clamped(query.integer('limit'), request.page.limit, limits.partitionsPageMax);
  return { ...request, page: { ...request.page, limit }, asQueen: group === null ? 'slowest' : 'group' };
}

/** GET /api/v1/resources/queues/{queue}/depth?group= */
export const queueDepth = endpoint({
  query: 'warn',
  admission: 'search',
  input: readDepthRequest,
  operation: operations.queueDepth,
  respond: (depth, request) => {
    if (depth === null) return errorAnswer(queueMissing);
    return ok(request.asQueen ? queenDepthJson(depth, request) : queueDepthJson(depth));
  },
});

/** GET /api/v1/resources/queues/{queue}/sizes */
export const queueSizes = endpoint({
  query: 'warn',
  admission: 'search',
  input: ({ names: [queue], query }) => ({ queue, page: readPartitionPage(query) }),
  operation: operations.queueSizes,
  respond: (sizes) => (sizes === null ? errorAnswer(queueMissing) : ok(queueSizesText(sizes))),
});

function readDeletion({ names: [queue], query }: EndpointRequest) {
  return { queue, dryRun: query.flag('dryRun'), force: query.flag('force') };
}

/** DELETE /api/v1/resources/queues/{queue}. `dryRun=true` only counts what it would delete. */
export const deleteQueue = byDryRun(
  endpoint({
    query: 'warn',
    input: (request) => readDeletion(request).queue,
    operation: operations.queueContents,
    respond: (contents, queue) => ok(queueDeletionCountJson(queue, contents)),
  }),
  endpoint({
    query: 'warn',
    input: readDeletion,
    operation: operations.deleteQueue,
    respond: (outcome, { queue }) => ok(queueDeletionJson(queue, outcome)),
  }),
);

/** An invalid query goes to `count`, which rejects it. */
function byDryRun(count: Handler, change: Handler): Handler {
  const isDryRun = (query: string): boolean => {
    try {
      return new QueryParameters(query).flag('dryRun');
    } catch {
      return true;
    }
  };
  return (call) => (isDryRun(call.query) ? count : change)(call);
}
