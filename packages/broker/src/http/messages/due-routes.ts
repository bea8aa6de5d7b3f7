/** Routes about messages that wait for their due time: list, move, cancel. */

import { type DueBody, limits } from '@lanemq/protocol';
import * as v from 'valibot';
import { dueChangeJson, duePageJson, parseIsoTime, type Times } from '../../answers/mod.ts';
import type { BrokerIdentity } from '../../core/mod.ts';
import type { ChangedDue, DueChangeRequest, DueFilter, DuePage, DuePlace } from '../../engine/mod.ts';
import type { Call } from '../call.ts';
import { BadBody, BadParameter } from '../exchange/bad-input.ts';
import * as field from '../exchange/body-schema.ts';
import { type Exchange, exchangeOf } from '../exchange/exchange.ts';
import { withBody } from '../exchange/json-exchange.ts';
import { readPartitionRef } from '../exchange/partition-ref.ts';
import { type QueryParameters } from '../exchange/query-parameters.ts';
import { beginRead, clamped, jsonAnswer, readKnownParameters, replyWith } from '../exchange/read-route.ts';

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
export function listDue(call: Call): void {
  const exchange = exchangeOf(call);
  const { times } = exchange.services;
  const filter = readKnownParameters(exchange, call.query, (parameters) => readFilter(parameters, times));
  if (filter === null || !beginRead(exchange)) return;
  exchange.queues.due.list(
    filter,
    replyWith<DuePage>(exchange, (page) => jsonAnswer(200, duePageJson(page, times))),
  );
}

const badDueAt = 'dueAt must be an ISO-8601 time or milliseconds since 1970';
const milliseconds = (message: string) => v.pipe(field.integer(message), v.minValue(0, message));
const toDueUs = field.convert(
  (at: number | string) => (typeof at === 'number' ? at * usPerMs : parseIsoTime(at)),
  badDueAt,
);
const dueBody = field.object(
  {
    dueAt: v.optional(v.pipe(v.union([milliseconds(badDueAt), v.string()], badDueAt), toDueUs)),
    delayMs: v.optional(milliseconds('delayMs must be a non-negative whole number of milliseconds')),
  } satisfies field.Entries<DueBody>,
  { message: 'the body must be a JSON object with dueAt or delayMs' },
);

/** The message that a path names: by its id; by partition id and id; or by queue, partition and id. */
function named(identity: BrokerIdentity, names: readonly string[]): Omit<DueChangeRequest, 'due'> | string {
  const name = names.at(-1) ?? '';
  if (name === '') return 'the path ends with the transactionId or the message id';
  if (names.length === 1) return { partition: null, name };
  if (names.length === 3) return { partition: { queue: names[0], partition: names[1] || 'Default' }, name };
  const partition = readPartitionRef(identity, names[0]);
  return partition === null
    ? 'the partition id is neither a decimal number nor a UUID of a partition'
    : { partition, name };
}

function change(exchange: Exchange, due: number | null): void {
  const message = named(exchange.services.engine.identity, exchange.call.names);
  if (typeof message === 'string') {
    exchange.fail('bad_request', message);
    return;
  }
  const { engine, supervisor, times } = exchange.services;
  supervisor.handedOver(exchange);
  engine.due.change(
    { ...message, due },
    replyWith<ChangedDue>(exchange, (changed) => jsonAnswer(200, dueChangeJson(changed, due === null, times))),
  );
}

/** POST /api/v1/due/… */
export const moveDue = withBody(dueBody, { name: 'bad due body' }, (exchange, { dueAt, delayMs }) => {
  if (dueAt !== undefined && delayMs !== undefined)
    throw new BadBody('the body has both dueAt and delayMs: send one of them');
  if (delayMs !== undefined) change(exchange, -1 - delayMs * usPerMs);
  else if (dueAt !== undefined) change(exchange, Math.max(dueAt, 0));
  else throw new BadBody('the body must have dueAt or delayMs');
});

/** DELETE /api/v1/due/… */
export function cancelDue(call: Call): void {
  change(exchangeOf(call), null);
}
