/** Routes that show messages without leasing them: the message list, one message, and a peek into a partition. */

import { limits, type MessageStatus } from '@lanemq/protocol';
import {
  messageMissing,
  partitionMissing,
  type Times,
  writeMessageDetail,
  writeMessagePage,
  writePeek,
} from '../../answers/mod.ts';
import type { MessageDetail, MessageFilter, MessagePage, PeekRequest, PeekView } from '../../engine/mod.ts';
import type { Call } from '../call.ts';
import { BadParameter } from '../exchange/bad-input.ts';
import { exchangeOf } from '../exchange/exchange.ts';
import { readPartitionRef } from '../exchange/partition-ref.ts';
import { type QueryParameters } from '../exchange/query-parameters.ts';
import {
  beginRead,
  clamped,
  errorAnswer,
  readPage,
  readParameters,
  replyWith,
  writtenAnswer,
} from '../exchange/read-route.ts';
import { timeOf } from './figures-routes.ts';

const usPerMinute = 60_000_000;
const usPerHour = 60 * usPerMinute;

const statuses: readonly string[] = ['pending', 'processing', 'completed', 'dead_letter'] satisfies MessageStatus[];

function readFilter(parameters: QueryParameters, times: Times): MessageFilter {
  const status = parameters.name('status');
  if (status !== null && !statuses.includes(status)) {
    throw new BadParameter(`status must be one of ${statuses.join(', ')}`);
  }
  const page = readPage(parameters, limits.messagesPageDefault, limits.messagesPageMax);
  if (page.offset > limits.messagesOffsetMax) {
    throw new BadParameter(
      `offset must not exceed ${limits.messagesOffsetMax}: choose an earlier time with to instead`,
    );
  }
  const to = timeOf(parameters, 'to');
  return {
    queue: parameters.name('queue'),
    partition: parameters.name('partition'),
    namespace: parameters.name('namespace') ?? parameters.name('ns'),
    task: parameters.name('task'),
    status: status as MessageStatus | null,
    transactionId: parameters.name('transactionId'),
    fromUs: times.stampFrom(timeOf(parameters, 'from') ?? times.now() - usPerHour),
    // `to` names a minute and includes all of it.
    toUs: to === null ? null : times.stampFrom((Math.floor(to / usPerMinute) + 1) * usPerMinute),
    ...page,
  };
}

/** GET /api/v1/messages */
export function listMessages(call: Call): void {
  const exchange = exchangeOf(call);
  const { times } = exchange.services;
  const filter = readParameters(exchange, call.query, (parameters) => readFilter(parameters, times));
  if (filter === null || !beginRead(exchange)) return;
  const { limit, offset } = filter;
  const reply = replyWith<MessagePage>(exchange, (page) =>
    writtenAnswer(exchange, (writer) => writeMessagePage(writer, page, { limit, offset }, times)),
  );
  exchange.queues.views.messages(filter, reply);
}

/** GET /api/v1/messages/{partition}/{transactionId}: the partition by its number or its UUID. */
export function showMessage(call: Call): void {
  const [partition, transactionId] = call.names;
  const exchange = exchangeOf(call);
  const { engine, times } = exchange.services;
  const ref = readPartitionRef(engine.identity, partition);
  if (ref === null) {
    const { status, body } = errorAnswer(messageMissing);
    exchange.failWith(status, body);
    return;
  }
  if (!beginRead(exchange)) return;
  const reply = replyWith<MessageDetail | null>(exchange, (message) =>
    message === null
      ? errorAnswer(messageMissing)
      : writtenAnswer(exchange, (writer) => writeMessageDetail(writer, message, times)),
  );
  engine.views.message(ref, transactionId, reply);
}

/** GET /api/v1/resources/queues/{queue}/partitions/{partition}/peek. Takes no lease. */
export function peekPartition(call: Call): void {
  const [queue, partition] = call.names;
  const exchange = exchangeOf(call);
  const request = readParameters(exchange, call.query, (parameters): PeekRequest => {
    const offset = parameters.integer('offset');
    return {
      queue,
      partition,
      offset: offset === null ? null : clamped(offset, 0, Number.MAX_SAFE_INTEGER, 0),
      limit: clamped(parameters.integer('limit'), limits.peekPageDefault, limits.peekPageMax),
      group: parameters.name('group'),
    };
  });
  if (request === null || !beginRead(exchange)) return;
  const { engine, times } = exchange.services;
  const reply = replyWith<PeekView | null>(exchange, (view) =>
    view === null
      ? errorAnswer(partitionMissing)
      : writtenAnswer(exchange, (writer) => writePeek(writer, view, request.limit, times)),
  );
  engine.views.peek(request, reply);
}
