/** Routes about queues: configure, list, detail, delete. */

import { limits } from '@lanemq/protocol';
import {
  configuredJson,
  laneRowJson,
  queueDeletionCountJson,
  queueDeletionJson,
  queueDetailJson,
  queueListText,
  queueMissing,
  queueRowJson,
} from '../../answers/mod.ts';
import type { ConfiguredQueue, DeleteQueueOutcome, QueueContents, QueueDetail, QueueList } from '../../engine/mod.ts';
import type { Call } from '../call.ts';
import { exchangeOf } from '../exchange/exchange.ts';
import { withBody } from '../exchange/json-exchange.ts';
import {
  beginRead,
  errorAnswer,
  jsonAnswer,
  readPage,
  readParameters,
  readPartitionPage,
  replyWith,
} from '../exchange/read-route.ts';
import { configureBody, forShards, ignoredNames } from './configure-body.ts';
import { readingChange } from './reading-options.ts';

const bodyOptions = { name: 'bad configure body', reportsUnknown: true };

/** POST /api/v1/configure */
export const configure = withBody(configureBody, bodyOptions, (exchange, body, sent) => {
  const reading = readingChange(body.reading);
  if ('ok' in reading) {
    exchange.refuse(reading);
    return;
  }
  const request = { ...body.request, ...(Object.keys(reading).length > 0 && { reading }) };
  const { engine, options, supervisor } = exchange.services;
  // Only the coordinator may spread a queue. A broker of release 63253c20 bypasses it, and sends no epoch.
  const shards = exchange.caller.epoch === 0 ? 1 : options.shards;
  const warnings = ignoredNames(sent);
  if (shards === 1 && request.options.spread)
    warnings.push('spread has no effect: the broker has one shard (serve --shards)');
  supervisor.handedOver(exchange);
  engine.configureQueue(
    forShards(request, shards),
    replyWith<ConfiguredQueue>(exchange, (outcome) => jsonAnswer(200, configuredJson(outcome, warnings))),
  );
});

/** GET /api/v1/resources/queues. `stats=lanes` leaves out the figures that are costly to count. */
export function listQueues(call: Call): void {
  const exchange = exchangeOf(call);
  const read = readParameters(exchange, call.query, (parameters) => ({
    isCheap: parameters.text('stats') === 'lanes',
    page: readPage(parameters, limits.queuesPageDefault, limits.queuesPageMax),
  }));
  if (read === null || !beginRead(exchange)) return;
  const { isCheap, page } = read;
  const rows: string[] = [];
  const reply = replyWith<QueueList>(exchange, (list) => ({
    status: 200,
    body: Buffer.from(queueListText(rows, list, isCheap)),
  }));
  const toJson = isCheap ? laneRowJson : queueRowJson;
  exchange.queues.views.listQueues(
    { ...page, counted: !isCheap },
    {
      ...reply,
      rows: (queues) => {
        for (const queue of queues) rows.push(JSON.stringify(toJson(queue, exchange.services.times)));
      },
    },
  );
}

/** GET /api/v1/resources/queues/{queue} */
export function queueDetail(call: Call): void {
  const [queue] = call.names;
  const exchange = exchangeOf(call);
  const page = readParameters(exchange, call.query, readPartitionPage);
  if (page === null || !beginRead(exchange)) return;
  const { times } = exchange.services;
  exchange.queues.queueDetail(
    queue,
    replyWith<QueueDetail | null>(exchange, (detail) =>
      detail === null ? errorAnswer(queueMissing) : jsonAnswer(200, queueDetailJson(detail, times)),
    ),
    page,
  );
}

/** DELETE /api/v1/resources/queues/{queue}. `dryRun=true` only counts what it would delete. */
export function deleteQueue(call: Call): void {
  const [queue] = call.names;
  const exchange = exchangeOf(call);
  const flags = readParameters(exchange, call.query, (parameters) => [
    parameters.flag('dryRun'),
    parameters.flag('force'),
  ]);
  if (flags === null) return;
  const [dryRun, force] = flags;
  const { engine, supervisor } = exchange.services;
  supervisor.handedOver(exchange);
  if (dryRun) {
    exchange.queues.views.queueContents(
      queue,
      replyWith<QueueContents | null>(exchange, (contents) => jsonAnswer(200, queueDeletionCountJson(queue, contents))),
    );
    return;
  }
  engine.deleteQueue(
    queue,
    replyWith<DeleteQueueOutcome>(exchange, (outcome) => jsonAnswer(200, queueDeletionJson(queue, outcome))),
    force ? 'force' : 'protect',
  );
}
