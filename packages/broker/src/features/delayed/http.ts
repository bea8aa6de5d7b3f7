/** Routes about messages that wait for their due time: list, move, cancel. */

import { type DueBody, type DueMessage, limits } from '@lanemq/protocol';
import * as v from 'valibot';
import { parseIsoTime, type Times } from '../../answers/mod.ts';
import { namesOf } from '../../codec/mod.ts';
import { type EndpointRequest, endpoint } from '../../http/endpoint.ts';
import { BadBody, BadParameter } from '../../http/exchange/bad-input.ts';
import * as field from '../../http/exchange/body-schema.ts';
import { readPartitionRef } from '../../http/exchange/partition-ref.ts';
import type { QueryParameters } from '../../http/exchange/query-parameters.ts';
import { clamped, ok } from '../../http/exchange/read-route.ts';
import { dueChangeJson, duePageJson } from './http-json.ts';
import * as operations from './operations.ts';
import type { DueChangeRequest, DueFilter, DuePlace } from './views.ts';

const usPerMs = 1000;
const placeForm = /^(\d{1,16})-(\d{1,16})-(\d{1,16})$/;

function readPlace(text: string | null): DuePlace | null {
  if (text === null) return null;
  const parts = placeForm.exec(text);
  if (parts === null) throw new BadParameter('after must be the next value of an earlier page');
  return { dueUs: Number(parts[1]), pid: Number(parts[2]), offset: Number(parts[3]) };
}

/** A time in the query, ISO-8601 or milliseconds since 1970, converted to the first stamp at or after it. */
function readTime(parameters: QueryParameters, times: Times, name: string, missing: number): number {
  const text = parameters.name(name);
  if (text === null) return missing;
  const us = /^\d{1,15}$/.test(text) ? Number(text) * usPerMs : parseIsoTime(text);
  if (us === undefined) throw new BadParameter(`${name} must be an ISO-8601 time or milliseconds since 1970`);
  return times.stampFrom(us);
}

function readFilter(parameters: QueryParameters, times: Times): DueFilter {
  const queue = parameters.name('queue');
  const partition = parameters.name('partition');
  if (partition !== null && queue === null) throw new BadParameter('partition needs queue');
  return {
    queue,
    partition,
    fromUs: readTime(parameters, times, 'from', 0),
    untilUs: readTime(parameters, times, 'until', Number.POSITIVE_INFINITY),
    limit: clamped(parameters.integer('limit'), limits.duePageDefault, limits.duePageMax),
    after: readPlace(parameters.name('after')),
  };
}

/** GET /api/v1/due */
export const listDue = endpoint({
  query: 'reject',
  admission: 'search',
  input: ({ query, times }) => readFilter(query, times),
  operation: operations.listDue,
  respond: (page, _, { times }) => ok(duePageJson(page, times)),
});

const badDueAt = 'dueAt must be an ISO-8601 time or milliseconds since 1970';
const milliseconds = (message: string) => v.pipe(field.integer(message), v.minValue(0, message));
const toDueUs = field.convert(
  (at: number | string) => (typeof at === 'number' ? at * usPerMs : parseIsoTime(at)),
  badDueAt,
);
/** A row of the list may be sent back with another `dueAt`. The path names the message. */
const listedFields = namesOf<DueMessage>({
  id: true,
  transactionId: true,
  queue: true,
  partition: true,
  partitionId: true,
  offset: true,
  createdAt: true,
  dueAt: true,
});
export const dueBody = field.object(
  {
    dueAt: v.optional(v.pipe(v.union([milliseconds(badDueAt), v.string()], badDueAt), toDueUs)),
    delayMs: v.optional(milliseconds('delayMs must be a non-negative whole number of milliseconds')),
  } satisfies field.Entries<DueBody>,
  { message: 'the body must be a JSON object with dueAt or delayMs', extras: listedFields },
);

/** The message that a path names: by its id; by partition id and id; or by queue, partition and id. */
function named({ exchange, names, query }: EndpointRequest<unknown>): Omit<DueChangeRequest, 'due'> {
  const name = names.at(-1) ?? '';
  if (name === '') throw new BadParameter('the path ends with the transactionId or the message id');
  if (names.length === 1) return { partition: null, queue: query.name('queue'), name };
  if (names.length === 3) return { partition: { queue: names[0], partition: names[1] || 'Default' }, name };
  const partition = readPartitionRef(exchange.services.engine.identity, names[0]);
  if (partition === null)
    throw new BadParameter('the partition id is neither a decimal number nor a UUID of a partition');
  return { partition, name };
}

export function dueOf({ dueAt, delayMs }: v.InferOutput<typeof dueBody>): number {
  if (dueAt !== undefined && delayMs !== undefined)
    throw new BadBody('the body has both dueAt and delayMs: send one of them');
  if (delayMs !== undefined) return -1 - delayMs * usPerMs;
  if (dueAt !== undefined) return Math.max(dueAt, 0);
  throw new BadBody('the body must have dueAt or delayMs');
}

/** POST /api/v1/due/… */
export const moveDue = endpoint({
  body: { name: 'bad due body', schema: dueBody },
  input: (request) => ({ due: dueOf(request.body), ...named(request) }),
  operation: operations.changeDue,
  respond: (changed, _, { times }) => ok(dueChangeJson(changed, false, times)),
});

/** DELETE /api/v1/due/… */
export const cancelDue = endpoint({
  input: (request) => ({ due: null, ...named(request) }),
  operation: operations.changeDue,
  respond: (changed, _, { times }) => ok(dueChangeJson(changed, true, times)),
});
