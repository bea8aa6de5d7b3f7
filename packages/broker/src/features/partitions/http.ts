/** Routes under /api/v1/resources/queues/{queue}/partitions/{partition}. */
import { type DeliveryStatus, limits, type PartitionRateBody, readQueueOption } from '@lanemq/protocol';
import * as v from 'valibot';
import { defaultGroup } from '../../core/mod.ts';
import { endpoint } from '../../http/endpoint.ts';
import { BadBody, BadParameter } from '../../http/exchange/bad-input.ts';
import * as field from '../../http/exchange/body-schema.ts';
import { ok } from '../../http/exchange/read-route.ts';
import * as operations from './operations.ts';
import { isFinal } from './status.ts';
import type { MessageName, PartitionName } from './views.ts';

/** An empty name is refused rather than taken for `Default`: it is usually a variable that was not set. */
function partitionName([queue, partition]: readonly string[]): PartitionName {
  if (partition === '') throw new BadParameter('the partition name is empty');
  return { queue, partition };
}

function messageName(names: readonly string[]): MessageName {
  if (names[2] === '') throw new BadParameter('the transactionId or message ID is empty');
  return { ...partitionName(names), id: names[2] };
}

/** DELETE … */
export const deletePartition = endpoint({
  query: 'reject',
  input: ({ names, query }) => ({ ...partitionName(names), dryRun: query.flag('dryRun'), force: query.flag('force') }),
  operation: operations.deletePartition,
  respond: (deletion) => ok(deletion),
});

const rateBody = field.object(
  {
    maxPerSecond: v.nullable(v.number('maxPerSecond must be a number or null')),
  } satisfies field.Entries<PartitionRateBody>,
  {
    message: 'the body must be a JSON object with maxPerSecond',
    unknown: (name) => `a rate limit has no field ${name}`,
  },
);

/** POST …/rate */
export const setPartitionRate = endpoint({
  query: 'reject',
  body: { name: 'bad rate body', schema: rateBody },
  input: ({ names, body: { maxPerSecond } }) => {
    const read = readQueueOption('maxPerSecondPerPartition', maxPerSecond ?? 0);
    if (!read.ok) throw new BadBody(read.message.replace('PerPartition', ''));
    return { ...partitionName(names), maxPerSecond };
  },
  operation: operations.setRate,
  respond: (rate) => ok(rate),
});

/** DELETE …/messages/{id} */
export const cancelMessage = endpoint({
  query: 'reject',
  input: ({ names }) => messageName(names),
  operation: operations.cancelMessage,
  respond: (cancellation) => ok(cancellation),
});

/** GET …/messages/{id}/status */
export const messageStatus = endpoint({
  query: 'reject',
  admission: 'waiting',
  input: ({ names, query }) => ({
    ...messageName(names),
    group: query.name('group') ?? query.name('consumerGroup') ?? defaultGroup,
    waitMs: Math.min(Math.max(query.integer('waitMs') ?? 0, 0), limits.statusWaitMsMax),
  }),
  operation: operations.messageStatus,
  respond: ({ nextDeliveryUs, ...view }, { queue, partition, group }, { times }) => {
    const nextDeliveryAt = times.textOrNull(nextDeliveryUs);
    return ok({
      queue,
      partition,
      group,
      ...view,
      final: isFinal(view.state),
      nextDeliveryAt,
    } satisfies DeliveryStatus);
  },
});
