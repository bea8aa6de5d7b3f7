/** Routes about consumer groups: list, detail, lagging partitions, positions, delete, seek. */

import type { GroupFilterSet } from '@lanemq/protocol';
import { type GroupStartBody, limits, type PositionsBody, type SeekBody } from '@lanemq/protocol';
import * as v from 'valibot';
import { groupMissing, isoTime } from '../../answers/mod.ts';
import type { SeekTarget } from '../../core/mod.ts';
import { readConditions } from '../../core/mod.ts';
import type { SeekRequest } from '../../engine/mod.ts';
import { endpoint } from '../../http/endpoint.ts';
import { BadBody } from '../../http/exchange/bad-input.ts';
import * as field from '../../http/exchange/body-schema.ts';
import { resultErrors } from '../../http/exchange/error-format.ts';
import type { Exchange } from '../../http/exchange/exchange.ts';
import { withBody } from '../../http/exchange/json-exchange.ts';
import { clamped, errorAnswer, ok, readPage, replyWith } from '../../http/exchange/read-route.ts';
import { isObject } from '../../http/exchange/small-body.ts';
import { parseWithFilters } from '../../http/exchange/where-parameter.ts';
import { filterRefusal } from '../../http/operators/reading-options.ts';
import {
  groupDeletionCountJson,
  groupDeletionJson,
  groupDetailJson,
  groupJson,
  groupProgressJson,
  groupStartJson,
  laggingJson,
  positionJson,
  presenceFor,
  seekCountJson,
  seekJson,
  seekMissingJson,
} from './http-json.ts';
import * as operations from './operations.ts';

const lagSecondsDefault = 60;
const groupOptions = { name: 'bad consumer group body' };

/** GET /api/v1/consumer-groups */
export const listGroups = endpoint({
  query: 'warn',
  admission: 'search',
  input: ({ query }) => readPage(query, limits.groupPartitionsMax, limits.groupPartitionsMax),
  operation: operations.listGroups,
  row: (row, { exchange, times }) => JSON.stringify({ ...groupJson(row, times), ...presenceFor(exchange.call) }),
  respond: (_, __, { rows }) => ok(`[${rows.join(',')}]`),
});

/** GET /api/v1/consumer-groups/{group} */
export const describeGroup = endpoint({
  query: 'warn',
  admission: 'search',
  input: ({ names: [group], query }) => ({
    group,
    ...readPage(query, limits.groupPartitionsDefault, limits.groupPartitionsMax),
  }),
  operation: operations.describeGroup,
  respond: (found, _, { exchange, times }) =>
    found === null
      ? errorAnswer(groupMissing)
      : ok(groupDetailJson(found.queues, exchange.services.engine.identity, times, presenceFor(exchange.call))),
});

/** GET /api/v1/consumer-groups/lagging */
export const listLagging = endpoint({
  query: 'warn',
  admission: 'search',
  input: ({ query }) => ({
    ...readPage(query, limits.groupPartitionsDefault, limits.groupPartitionsMax),
    ageUs: clamped(query.integer('minLagSeconds'), lagSecondsDefault, 1e9, 0) * 1_000_000,
  }),
  operation: operations.lagging,
  row: (row, { exchange, times }) => JSON.stringify(laggingJson(row, exchange.services.engine.identity, times)),
  respond: (_, __, { rows }) => ok(`[${rows.join(',')}]`),
});

/** GET /api/v1/consumer-groups/{group}/queues/{queue}/progress */
export const showProgress = endpoint({
  admission: 'search',
  input: ({ names: [group, queue] }) => ({ group, queue }),
  operation: operations.progress,
  respond: (progress, { group, queue }, { times }) =>
    progress === null ? errorAnswer(groupMissing) : ok(groupProgressJson(group, queue, progress, times)),
});

const positionEntry = field.object(
  {
    queue: field.nonEmpty('{path} must be the name of a queue'),
    partition: v.nullish(
      v.pipe(
        v.string('{path} must be a string'),
        v.transform((name) => name || 'Default'),
      ),
      null,
    ),
  },
  { message: '{path}.queue must be the name of a queue' },
);
const tooManyEntries = (count: number) =>
  `entries has ${count} elements; at most ${limits.positionsMax} are read at a time`;
const positionsBody = field.object(
  {
    consumerGroup: field.nonEmpty('consumerGroup must be the name of a group'),
    entries: v.nullish(field.list(positionEntry, limits.positionsMax, tooManyEntries), null),
  } satisfies field.Entries<PositionsBody>,
  { message: 'consumerGroup must be the name of a group' },
);

/** POST /api/v1/consumer-groups/positions */
export const readPositions = endpoint({
  body: { ...groupOptions, bytesMax: 16 * 1024 * 1024, schema: positionsBody },
  admission: 'search',
  input: ({ body }) => ({ group: body.consumerGroup, entries: body.entries }),
  operation: operations.positions,
  row: (row) => JSON.stringify(positionJson(row)),
  respond: ({ truncated }, { group }, { rows }) =>
    ok(`{"consumerGroup":${JSON.stringify(group)},"entries":[${rows.join(',')}],"truncated":${truncated}}`),
});

/** DELETE /api/v1/consumer-groups/{group}, and …/queues/{queue} */
export const deleteGroup = endpoint({
  query: 'warn',
  input: ({ names: [group, queue = null], query }) => ({
    group,
    queue,
    keepRegistration: query.text('deleteMetadata') !== null && !query.flag('deleteMetadata'),
    dryRun: query.flag('dryRun'),
  }),
  operation: operations.deleteGroup,
  respond: (outcome, request) => ok((request.dryRun ? groupDeletionCountJson : groupDeletionJson)(request, outcome)),
});

const badFilterBody = 'where needs a queue, and cannot be combined with subscriptionTimestamp';
const filterBody = field.object({
  queue: field.nonEmpty(badFilterBody),
  where: v.unknown(),
  subscriptionTimestamp: v.optional(v.never(badFilterBody)),
});

const startBody = field.object({ subscriptionTimestamp: field.isoTime } satisfies field.Entries<GroupStartBody>, {
  message: 'the body must be a JSON object with subscriptionTimestamp',
  // The handler refuses these with a remedy.
  extras: ['queue', 'partition'],
});
const subscriptionOptions = { ...groupOptions, parse: parseWithFilters };
const subscriptionBody = v.pipe(
  v.unknown(),
  v.lazy((sent) => (isObject(sent) && 'where' in sent ? filterBody : startBody)),
);

/** POST /api/v1/consumer-groups/{group}/subscription: with `where` it replaces the group's filter, else its start. */
export const startGroupFrom = withBody(subscriptionBody, subscriptionOptions, (exchange, body, sent) => {
  const [group] = exchange.call.names;
  if ('where' in body) {
    replaceFilter(exchange, group, body);
    return;
  }
  if (sent['queue'] != null || sent['partition'] != null) {
    throw new BadBody(
      'subscriptionTimestamp applies to all queues of the group: use a seek for one queue or partition',
    );
  }
  exchange.services.supervisor.handedOver(exchange);
  const sinceUs = exchange.services.times.stampFrom(Math.max(0, body.subscriptionTimestamp));
  const reply = replyWith<{ readonly changed: number }>(exchange, ({ changed }) =>
    ok(groupStartJson(group, String(sent['subscriptionTimestamp']), changed)),
  );
  exchange.invoke(operations.startFrom, { group, sinceUs }, reply);
});

function replaceFilter(exchange: Exchange, group: string, { queue, where }: v.InferOutput<typeof filterBody>): void {
  try {
    const filter = { queue, group, where: readConditions(where) };
    const done: GroupFilterSet = { success: true, consumerGroup: group, queueName: queue, where: 'set' };
    const reply = replyWith<object>(exchange, () => ok(done));
    exchange.services.supervisor.handedOver(exchange);
    exchange.invoke(operations.replaceFilter, filter, reply);
  } catch (error) {
    exchange.refuse(filterRefusal(error));
  }
}

const seekFields = field.object(
  {
    dryRun: v.optional(field.boolean, false),
    toEnd: v.nullish(field.boolean),
    toBeginning: v.nullish(field.boolean),
    timestamp: v.nullish(field.isoTime, null),
    offset: v.nullish(field.range('offset must be a whole number of 0 or more: the next message to read', 0), null),
    until: v.nullish(field.isoTime, null),
    afterwards: v.nullish(v.picklist(['resume', 'end'], 'afterwards must be "resume" or "end"')),
  } satisfies field.Entries<SeekBody>,
  // With a misspelt `until`, a replay would be a lasting move.
  { message: 'the body is not a JSON object', unknown: (name) => `a seek has no field ${name}` },
);

/** A client's clock may be this far ahead of the broker's. */
const clockSkewUs = 5_000_000;

function seekOf(body: v.InferOutput<typeof seekFields>, exchange: Exchange): Pick<SeekRequest, 'target' | 'until'> {
  const { toEnd, toBeginning, timestamp, offset, until, afterwards } = body;
  const { times, options } = exchange.services;
  // A position cannot lie beyond the last message, so later pushes would be delivered. Queen MQ seeks to the end.
  if (timestamp !== null && timestamp > times.now() + clockSkewUs && options.isQueenMode !== true) {
    const advice = 'seek with toEnd, or pause the group until then';
    throw new BadBody(`timestamp is in the future (the broker's time is ${isoTime(times.now())}): ${advice}`);
  }
  const stampOf = (us: number) => times.stampFrom(Math.max(0, us));
  const targets: SeekTarget[] = [];
  if (toEnd) targets.push({ kind: 'end' });
  if (toBeginning) targets.push({ kind: 'beginning' });
  if (timestamp !== null) targets.push({ kind: 'time', stampUs: stampOf(Math.floor(timestamp / 1000) * 1000) });
  if (offset !== null) targets.push({ kind: 'offset', offset });
  if (targets.length === 0) throw new BadBody('Must specify toEnd=true or a timestamp');
  if (targets.length > 1) throw new BadBody('name one of toEnd, toBeginning, timestamp and offset, not several');
  const [target] = targets;
  if (until === null && afterwards) throw new BadBody('afterwards requires until');
  if (until === null) return { target, until };
  if (target.kind === 'end') throw new BadBody('until needs a beginning: timestamp, offset or toBeginning');
  const stampUs = stampOf(until);
  if (target.kind === 'time' && stampUs <= target.stampUs) throw new BadBody('until must be later than timestamp');
  return { target, until: { stampUs, after: afterwards ?? 'resume' } };
}

/** POST /api/v1/consumer-groups/{group}/queues/{queue}/seek, and …/partitions/{partition}/seek */
export const seekGroup = endpoint({
  errors: resultErrors,
  body: { ...groupOptions, schema: v.optional(seekFields, { toEnd: true }) },
  input: ({ names: [group, queue, name = null], body, exchange }) => ({
    group,
    queue,
    partition: name === '' ? 'Default' : name,
    ...seekOf(body, exchange),
    dryRun: body.dryRun,
  }),
  operation: operations.seek,
  respond: (outcome, request, { times }) =>
    outcome.missing === null
      ? ok(request.dryRun ? seekCountJson(request, outcome) : seekJson(request, outcome, times))
      : errorAnswer(seekMissingJson(request, outcome.missing)),
});
