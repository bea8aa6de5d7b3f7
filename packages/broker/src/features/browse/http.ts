/** Routes that show messages without leasing them: the message list, one message, and a peek into a partition. */

import { limits, type MessageStatus } from '@lanemq/protocol';
import { messageMissing, partitionMissing, type Times } from '../../answers/mod.ts';
import type { Call } from '../../http/call.ts';
import { endpoint } from '../../http/endpoint.ts';
import { BadParameter } from '../../http/exchange/bad-input.ts';
import { readPartitionRef } from '../../http/exchange/partition-ref.ts';
import type { QueryParameters } from '../../http/exchange/query-parameters.ts';
import { clamped, errorAnswer, readPage, timeOf, writtenAnswer } from '../../http/exchange/read-route.ts';
import { readWhere } from '../../http/exchange/where-parameter.ts';
import { asksAsQueen } from '../../http/queen-mode.ts';
import { writeMessageDetail, writeMessagePage, writePeek } from './http-json.ts';
import * as operations from './operations.ts';
import type { MessageFilter, PeekView } from './views.ts';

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
  const account = parameters.text('account');
  if (account === '') throw new BadParameter('account is empty. Give it a value, or omit it');
  const to = timeOf(parameters, 'to');
  return {
    queue: parameters.name('queue'),
    partition: parameters.name('partition'),
    namespace: parameters.name('namespace') ?? parameters.name('ns'),
    task: parameters.name('task'),
    status: status as MessageStatus | null,
    transactionId: parameters.name('transactionId'),
    ...(account !== null && { account }),
    ...readWhere(parameters),
    fromUs: times.stampFrom(timeOf(parameters, 'from') ?? times.now() - usPerHour),
    // `to` names a minute and includes all of it.
    toUs: to === null ? null : times.stampFrom((Math.floor(to / usPerMinute) + 1) * usPerMinute),
    ...page,
  };
}

/** GET /api/v1/messages */
export const listMessages = endpoint({
  query: 'warn',
  admission: 'search',
  input: ({ query, times }) => readFilter(query, times),
  operation: operations.listMessages,
  respond: (page, { limit, offset }, { exchange, times }) =>
    writtenAnswer(exchange, (writer) =>
      writeMessagePage(writer, page, { limit, offset }, times, asksAsQueen(exchange.call)),
    ),
});

/** GET /api/v1/messages/{partition}/{transactionId}: the partition by its number or its UUID. */
export const showMessage = endpoint({
  admission: 'search',
  input: ({ names: [id, name], exchange }) => {
    const partition = readPartitionRef(exchange.services.engine.identity, id);
    if (partition === null) throw new BadParameter(messageMissing.error, { code: messageMissing.code });
    return { partition, name };
  },
  operation: operations.findMessage,
  respond: (message, _, { exchange, times }) =>
    message === null
      ? errorAnswer(messageMissing)
      : writtenAnswer(exchange, (writer) => writeMessageDetail(writer, message, times, asksAsQueen(exchange.call))),
});

/** A lease's ID is its worker's credential, for other partitions too. A token for some partitions does not get it. */
function shownPeek(view: PeekView, { identity }: Call): PeekView {
  if (identity.grants?.plain.partition == null) return view;
  const groups = view.groups.map((group) => ({ ...group, lease: group.lease && { ...group.lease, id: '' } }));
  return { ...view, groups };
}

/** GET /api/v1/resources/queues/{queue}/partitions/{partition}/peek. Takes no lease. */
export const peekPartition = endpoint({
  query: 'warn',
  admission: 'search',
  input: ({ names: [queue, partition], query }) => {
    const offset = query.integer('offset');
    return {
      queue,
      partition,
      offset: offset === null ? null : clamped(offset, 0, Number.MAX_SAFE_INTEGER, 0),
      limit: clamped(query.integer('limit'), limits.peekPageDefault, limits.peekPageMax),
      group: query.name('group'),
    };
  },
  operation: operations.peek,
  respond: (view, { limit }, { exchange, times }) =>
    view === null
      ? errorAnswer(partitionMissing)
      : writtenAnswer(exchange, (writer) => writePeek(writer, shownPeek(view, exchange.call), limit, times)),
});
