/**
 * Routes that change dead letters:
 *
 *   POST   /api/v1/dlq/{id}/replay                         replay one
 *   POST   /api/v1/messages/{partitionId}/{transactionId}/retry   replay one, by the message's address
 *   DELETE /api/v1/dlq/{id}                                delete one
 *   DELETE /api/v1/messages/{partitionId}/{transactionId}  delete all dead letters of an address
 *   DELETE /api/v1/dlq?queue=[&consumerGroup=&partition=&error=&cause=&from=&to=]   delete the dead letters that match; `dryRun` counts them
 *   POST   /api/v1/dlq/redrive                             start a redrive, which replays many; `dryRun` only counts them
 *   GET    /api/v1/dlq/redrive, /api/v1/dlq/redrive/{id}   show redrives
 *   DELETE /api/v1/dlq/redrive/{id}                        cancel a redrive
 */

import type { DeadLetterCount, DeletedDeadLetters, RedriveBody, ReplayBody, ShownRedrive } from '@lanemq/protocol';
import * as v from 'valibot';
import { parseIsoTime, type Times } from '../../answers/mod.ts';
import { type RedriveView, type ReplayOutcome, type ReplayTarget, toItsGroup } from '../../engine/mod.ts';
import type { Call } from '../../http/call.ts';
import { type EndpointRequest, endpoint } from '../../http/endpoint.ts';
import { BadBody } from '../../http/exchange/bad-input.ts';
import * as field from '../../http/exchange/body-schema.ts';
import type { ErrorFormat } from '../../http/exchange/error-format.ts';
import { resultErrors } from '../../http/exchange/error-format.ts';
import { exchangeOf } from '../../http/exchange/exchange.ts';
import { withBody } from '../../http/exchange/json-exchange.ts';
import { readPartitionRef } from '../../http/exchange/partition-ref.ts';
import type { Answer } from '../../http/exchange/read-route.ts';
import { errorAnswer, jsonAnswer, ok, readParameters, replyWith } from '../../http/exchange/read-route.ts';
import { readLetterFilter } from './http.ts';
import { noDeadLetterJson, redriveJson, replayJson, replayRefusalJson } from './http-json.ts';
import * as operations from './operations.ts';
import { noRedrive } from './redrive-operations.ts';
import type { DeadLetterAddress } from './views.ts';

const notAnObject = 'the body must be a JSON object, or be left out';
const emptyName = "{name} must not be empty: leave it out to keep the message's own";
const optionalName = v.nullish(v.pipe(field.string, v.trim(), v.nonEmpty(emptyName)), null);
const place = { queue: optionalName, partition: optionalName };

function targetOf({ queue, partition }: Record<keyof typeof place, string | null>, toAllGroups: boolean): ReplayTarget {
  if (toAllGroups) return { toAllGroups, queue, partition };
  if (queue === null && partition === null) return toItsGroup;
  throw new BadBody(
    'a message replayed to another destination reaches every group: send "toAllGroups": true, or omit the ' +
      'destination to redeliver it only to the group that dead-lettered it',
  );
}

/** The address in a path, which names the partition by number or by UUID. */
function addressOf({ exchange, names: [partitionId, transactionId] }: EndpointRequest<unknown>): DeadLetterAddress {
  return { partition: readPartitionRef(exchange.services.engine.identity, partitionId), transactionId };
}

function replayAnswer(outcome: ReplayOutcome): Answer {
  switch (outcome.result) {
    case 'gone':
      return errorAnswer(replayRefusalJson(outcome));
    case 'refused':
      return jsonAnswer(409, replayRefusalJson(outcome));
    default:
      return ok(replayJson(outcome));
  }
}

const changeErrors: ErrorFormat = { ...resultErrors, coversUnreadable: true };

const replayFields = field.object(
  { toAllGroups: v.nullish(field.boolean, null), ...place } satisfies field.Entries<ReplayBody>,
  // A misspelt toAllGroups would have the opposite effect.
  { message: notAnObject, unknown: (name) => `a replay has no field ${name}` },
);

const replayBody = { name: 'bad replay body', schema: v.optional(field.orEmptyList(replayFields), {}) };

function replayTarget(body: v.InferOutput<typeof replayFields>): ReplayTarget {
  return body.toAllGroups === null ? { ...body, toAllGroups: true, isDefault: true } : targetOf(body, body.toAllGroups);
}

export const replay = endpoint({
  errors: changeErrors,
  body: replayBody,
  input: ({ names: [id], query, body }) => ({
    id,
    scope: { queue: query.name('queue'), partition: query.name('partition'), group: query.name('consumerGroup') },
    target: replayTarget(body),
  }),
  operation: operations.replay,
  respond: replayAnswer,
});

export const replayAddress = endpoint({
  errors: changeErrors,
  body: replayBody,
  input: (request) => ({ address: addressOf(request), target: replayTarget(request.body) }),
  operation: operations.replayAt,
  respond: replayAnswer,
});

export const deleteOne = endpoint({
  input: ({ names: [id] }) => ({ id }),
  operation: operations.deleteOne,
  respond: ({ deleted }) => ok({ success: true, deleted } satisfies DeletedDeadLetters),
});

export const deleteAddress = endpoint({
  input: addressOf,
  operation: operations.deleteAt,
  respond: ({ deleted }, _, { names: [partitionId, transactionId] }) =>
    deleted > 0
      ? ok({ success: true, partitionId, transactionId, deleted } satisfies DeletedDeadLetters)
      : errorAnswer(noDeadLetterJson({ partitionId, transactionId })),
});

export function purgeDeadLetters(call: Call): void {
  const exchange = exchangeOf(call);
  const { supervisor } = exchange.services;
  const read = readParameters(exchange, call.query, (parameters) => ({
    filter: readLetterFilter(parameters, exchange.services),
    dryRun: parameters.flag('dryRun'),
  }));
  if (read === null) return;
  const { filter, dryRun } = read;
  const { queue, group } = filter;
  if (queue === null) {
    const message = 'name the queue whose dead letters are to be deleted: ?queue=…';
    exchange.answerValue(400, { success: false, error: 'queue is required', message, code: 'bad_request' });
    return;
  }
  supervisor.handedOver(exchange);
  const reply = replyWith<{ matched: number } | { deleted: number }>(exchange, (outcome) =>
    'matched' in outcome
      ? countAnswer(outcome.matched)
      : ok({ success: true, queue, consumerGroup: group, deleted: outcome.deleted } satisfies DeletedDeadLetters),
  );
  if (dryRun) exchange.invoke(operations.countLetters, { ...filter, queue }, reply);
  else exchange.invoke(operations.purge, { ...filter, queue }, reply);
}

function countAnswer(matched: number): Answer {
  return ok({ success: true, dryRun: true, matched } satisfies DeadLetterCount);
}

const toTime = field.convert(parseIsoTime, '{name} must be a time such as 2026-01-31T12:00:00Z');
const optionalTime = v.nullish(v.pipe(field.string, toTime), null);
const optionalCount = v.nullish(field.range('{name} must be a whole number of at least 1', 1), null);
const notARate = '{name} must be a number of at least 0.001';

const redriveOptions = { name: 'bad redrive body', errors: changeErrors };
const redriveBody = field.object(
  {
    dryRun: v.optional(field.boolean, false),
    queue: field.requiredString('queue is required'),
    destination: v.nullish(field.object(place, { message: 'destination must be an object' }), {}),
    partition: field.filter,
    consumerGroup: field.filter,
    error: field.filter,
    cause: field.filter,
    from: optionalTime,
    to: optionalTime,
    max: optionalCount,
    perSecond: v.nullish(
      v.pipe(v.number(notARate), v.minValue(0.001, notARate), v.maxValue(Number.MAX_SAFE_INTEGER, notARate)),
      null,
    ),
    toAllGroups: v.nullish(field.boolean),
  } satisfies field.Entries<RedriveBody>,
  // A misspelt filter would move more messages than intended.
  { message: 'the body must be a JSON object: queue is required', unknown: (name) => `a redrive has no field ${name}` },
);

export const redrive = withBody(redriveBody, redriveOptions, (exchange, body) => {
  const { dryRun, destination, toAllGroups, consumerGroup: group, cause, from, to, ...rest } = body;
  const { supervisor, times } = exchange.services;
  const [fromUs, toUs] = [from, to].map((us) => (us === null ? null : times.stampFrom(us)));
  // By default all groups of another queue get the messages, but in the same queue only the group that gave them up.
  const isElsewhere = (destination.queue ?? body.queue) !== body.queue;
  const target = targetOf(destination, toAllGroups ?? isElsewhere);
  const request = { ...rest, ...(cause !== null && { cause }), group, fromUs, toUs, target };
  const reply = replyWith<RedriveView | { matched: number }>(exchange, (outcome) =>
    'matched' in outcome ? countAnswer(outcome.matched) : { ...redriveAnswer(outcome, times), status: 202 },
  );
  supervisor.handedOver(exchange);
  if (dryRun) exchange.invoke(operations.countLetters, request, reply);
  else exchange.invoke(operations.startRedrive, { request }, reply);
});

function redriveAnswer(view: RedriveView, times: Times): Answer {
  return ok({ success: true, redrive: redriveJson(view, times) } satisfies ShownRedrive);
}

export const listRedrives = endpoint({
  input: () => null,
  operation: operations.listRedrives,
  respond: (views, _, { times }) => ok({ redrives: views.map((view) => redriveJson(view, times)) }),
});

export const showRedrive = endpoint({
  input: () => null,
  operation: operations.listRedrives,
  respond: (views, _, { names, times }) => {
    const view = views.find(({ id }) => id === names[0]);
    return view === undefined
      ? errorAnswer({ error: noRedrive.message, code: noRedrive.code })
      : redriveAnswer(view, times);
  },
});

export const cancelRedrive = endpoint({
  input: ({ names: [id] }) => id,
  operation: operations.cancelRedrive,
  respond: (view, _, { times }) => redriveAnswer(view, times),
});
