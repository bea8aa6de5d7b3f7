/** Routes under /api/v1/resources/queues/{queue}/partitions/{partition}, and progress reports. */
import {
  type DeliveryStatus,
  limits,
  type PartitionRateBody,
  type PartitionTruncationBody,
  type ProgressBody,
  parseJson,
  readQueueOption,
  type StatusesBody,
  stringifyJson,
} from '@lanemq/protocol';
import * as v from 'valibot';
import { defaultGroup, leaseStampOf } from '../../core/mod.ts';
import { type EndpointRequest, endpoint } from '../../http/endpoint.ts';
import { BadBody, BadParameter } from '../../http/exchange/bad-input.ts';
import * as field from '../../http/exchange/body-schema.ts';
import type { QueryParameters } from '../../http/exchange/query-parameters.ts';
import { ok } from '../../http/exchange/read-route.ts';
import * as operations from './operations.ts';
import type { GroupMessageName, MessageName, PartitionName, StatusView } from './views.ts';

/** An empty name is refused rather than taken for `Default`: it is usually a variable that was not set. */
function partitionName([queue, partition]: readonly string[]): PartitionName {
  if (partition === '') throw new BadParameter('the partition name is empty');
  return { queue, partition };
}

export function messageName(names: readonly string[]): MessageName {
  if (names[2] === '') throw new BadParameter('the transactionId or message ID is empty');
  return { id: names[2], ...partitionName(names) };
}

export function groupMessageName(names: readonly string[], query: QueryParameters): GroupMessageName {
  return { group: query.name('group') ?? query.name('consumerGroup') ?? defaultGroup, ...messageName(names) };
}

export function waitOf(query: QueryParameters): number {
  return Math.min(Math.max(query.integer('waitMs') ?? 0, 0), limits.statusWaitMsMax);
}

/** DELETE … */
export const deletePartition = endpoint({
  query: 'reject',
  input: ({ names, query }) => ({ ...partitionName(names), dryRun: query.flag('dryRun'), force: query.flag('force') }),
  operation: operations.deletePartition,
  respond: (deletion) => ok(deletion),
});

const truncationBody = field.object(
  {
    before: field.range('{name} must be an offset: a whole number from 0', 0),
    force: v.optional(field.boolean, false),
    create: v.optional(field.boolean, false),
  } satisfies field.Entries<PartitionTruncationBody>,
  { message: 'the body must be a JSON object with before', unknown: (name) => `a truncation has no field ${name}` },
);

/** POST …/truncate */
export const truncatePartition = endpoint({
  query: 'reject',
  body: { name: 'bad truncation body', schema: truncationBody },
  input: ({ names, body }) => ({ ...partitionName(names), ...body }),
  operation: operations.truncatePartition,
  respond: (truncation) => ok(truncation),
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
  input: ({ names, query }) => ({ unlessStarted: query.flag('unlessStarted'), ...messageName(names) }),
  operation: operations.cancelMessage,
  respond: (cancellation) => ok(cancellation),
});

const hasEnded = ({ final, state }: StatusView, name: { readonly waitIfUnknown?: boolean }): boolean =>
  final && !(state === 'unknown' && name.waitIfUnknown);

/** GET …/messages/{id}/status */
export const messageStatus = endpoint({
  query: 'reject',
  admission: 'waiting',
  input: ({ names, query }) => ({
    waitMs: waitOf(query),
    ...groupMessageName(names, query),
    progressAfter: query.integer('progressAfter'),
    waitIfUnknown: query.flag('waitIfUnknown'),
  }),
  operation: operations.messageStatus,
  endsWait: (view, name) =>
    hasEnded(view, name) || (name.progressAfter !== null && (view.progressVersion ?? 0) > name.progressAfter),
  respond: (view, name, request) => ok(statusJson(view, name, request)),
});

export function statusJson(
  {
    nextDeliveryUs,
    enqueuedUs,
    startedUs,
    finishedUs,
    errors,
    progress,
    result,
    waitsFor,
    data,
    pause,
    ...view
  }: StatusView,
  { queue, partition, group }: GroupMessageName,
  { times, exchange }: EndpointRequest<unknown>,
): string {
  const { grants } = exchange.call.identity;
  const hidesErrors = grants?.plain.hidesErrors === true;
  // The reason of a pause may be the error of another account's job.
  const hidesTerms = hidesErrors || Boolean(grants?.partitions);
  const known = JSON.stringify({
    queue,
    partition,
    group,
    ...view,
    ...(hidesErrors && { lastError: null }),
    nextDeliveryAt: times.textOrNull(nextDeliveryUs),
    ...(pause && {
      pause: {
        scope: pause.scope,
        until: times.textOrNull(pause.untilUs),
        by: hidesTerms ? null : pause.by,
        reason: hidesTerms ? null : pause.reason,
      },
    }),
    ...(enqueuedUs && { enqueuedAt: times.text(enqueuedUs) }),
    ...(startedUs && { startedAt: times.text(startedUs) }),
    ...(finishedUs && { finishedAt: times.text(finishedUs) }),
    ...(errors &&
      !hidesErrors && { errors: errors.map(({ attempt, error, atUs }) => ({ attempt, error, at: times.text(atUs) })) }),
  } satisfies DeliveryStatus);
  const texts = Object.entries({ progress, result, waitsFor, data })
    .map(([name, text]) => (text ? `,"${name}":${text}` : ''))
    .join('');
  return `${known.slice(0, -1)}${texts}}`;
}

const statusesBody = field.object(
  {
    entries: field.list(
      field.object(
        {
          queue: field.requiredString('{path} is required'),
          partition: field.requiredString('{path} is required'),
          id: field.requiredString('{path} is required'),
          group: field.optionalString,
          waitIfUnknown: v.optional(field.boolean, false),
        } satisfies field.Entries<StatusesBody['entries'][number]>,
        { message: '{path} must be a JSON object', unknown: (name) => `an entry has no field ${name}` },
      ),
      limits.readEntriesMax,
      (length) => `there are ${length} entries, and the limit is ${limits.readEntriesMax}`,
    ),
    waitMs: v.optional(field.range('{name} must be a whole number from 0', 0), 0),
  } satisfies field.Entries<StatusesBody>,
  { message: 'the body must be a JSON object with entries', unknown: (name) => `the body has no field ${name}` },
);

/** POST /api/v1/messages/status */
export const messageStatuses = endpoint({
  query: 'reject',
  admission: 'waiting',
  body: { name: 'bad status body', schema: statusesBody },
  input: ({ body: { entries, waitMs } }) => {
    const waits = waitMs > 0 && entries.length > 0;
    return {
      entries: entries.map(({ group, ...entry }) => ({ group: group ?? defaultGroup, ...entry })),
      waitMs: waits ? Math.min(waitMs, limits.statusWaitMsMax) : 0,
    };
  },
  operation: operations.awaitedStatuses,
  endsWait: (views, { entries }) => views.some((view, i) => hasEnded(view, entries[i])),
  respond: (views, { entries }, request) =>
    ok(`{"statuses":[${views.map((view, i) => statusJson(view, entries[i], request)).join()}]}`),
});

const badPartitionId = 'partitionId must be that of a delivered message';
const badOffset = 'offset must be that of a delivered message';
const badTtl = `ttlSeconds must be a number from 1 to ${limits.kvTtlSecondsMax}`;

const progressBody = field.object(
  {
    partitionId: v.pipe(v.string(badPartitionId), v.regex(/^\d{1,16}$/, badPartitionId)),
    offset: v.pipe(v.number(badOffset), v.safeInteger(badOffset)),
    progress: v.nonNullish(v.unknown(), 'progress must be a JSON value other than null'),
    ttlSeconds: v.nullish(v.pipe(v.number(badTtl), v.minValue(1, badTtl), v.maxValue(limits.kvTtlSecondsMax, badTtl))),
  } satisfies field.Entries<ProgressBody>,
  {
    message: 'the body must be a JSON object with partitionId, offset and progress',
    unknown: (name) => `a progress report has no field ${name}`,
  },
);

/** POST /api/v1/lease/{leaseId}/progress */
export const reportProgress = endpoint({
  query: 'reject',
  body: { name: 'bad progress body', schema: progressBody, parse: parseJson },
  input: ({ names, body, exchange }) => {
    const text = stringifyJson(body.progress) as string;
    if (Buffer.byteLength(text) > limits.progressBytesMax) {
      throw new BadBody(`progress has more than ${limits.progressBytesMax} bytes`);
    }
    const leaseId = Buffer.from(names[0]);
    return {
      leaseStamp: leaseStampOf(exchange.services.engine.identity, leaseId, 0, leaseId.length),
      pid: Number(body.partitionId),
      offset: body.offset,
      text,
      ttlSeconds: Math.ceil(body.ttlSeconds ?? limits.resultTtlSecondsDefault),
    };
  },
  operation: operations.reportProgress,
  respond: (result) => ok(result),
});
