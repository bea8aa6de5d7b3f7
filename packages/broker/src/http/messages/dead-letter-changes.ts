/**
 * Routes that change dead letters:
 *
 *   POST   /api/v1/dlq/{id}/replay                         replay one
 *   POST   /api/v1/messages/{partitionId}/{transactionId}/retry   replay one, by the message's address
 *   DELETE /api/v1/messages/{partitionId}/{transactionId}  delete all dead letters of an address
 *   DELETE /api/v1/dlq?queue=[&consumerGroup=&partition=&error=&from=&to=]   delete the dead letters that match; `dryRun` counts them
 *   POST   /api/v1/dlq/redrive                             start a redrive, which replays many; `dryRun` only counts them
 *   GET    /api/v1/dlq/redrive, /api/v1/dlq/redrive/{id}   show redrives
 *   DELETE /api/v1/dlq/redrive/{id}                        cancel a redrive
 */

import type { DeadLetterCount, DeletedDeadLetters, RedriveBody, ReplayBody, ShownRedrive } from '@lanemq/protocol';
import * as v from 'valibot';
import { noDeadLetterJson, parseIsoTime, redriveJson, replayJson, replayRefusalJson } from '../../answers/mod.ts';
import type { BrokerIdentity } from '../../core/mod.ts';
import {
  type DeadLetterAddress,
  noRedrive,
  type RedriveView,
  type ReplayOutcome,
  type ReplayTarget,
  toItsGroup,
} from '../../engine/mod.ts';
import type { Call } from '../call.ts';
import { BadBody } from '../exchange/bad-input.ts';
import * as field from '../exchange/body-schema.ts';
import type { ErrorFormat } from '../exchange/error-format.ts';
import { resultErrors } from '../exchange/error-format.ts';
import { type Exchange, exchangeOf } from '../exchange/exchange.ts';
import { withBody } from '../exchange/json-exchange.ts';
import { readPartitionRef } from '../exchange/partition-ref.ts';
import { errorAnswer, jsonAnswer, readParameters, replyWith } from '../exchange/read-route.ts';
import { readLetterFilter } from './dead-letter-route.ts';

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
function addressOf(identity: BrokerIdentity, [partitionId, transactionId]: readonly string[]): DeadLetterAddress {
  return { partition: readPartitionRef(identity, partitionId), transactionId };
}

function replayAnswer(outcome: ReplayOutcome): { status: number; body: Uint8Array } {
  switch (outcome.result) {
    case 'gone':
      return errorAnswer(replayRefusalJson(outcome));
    case 'refused':
      return jsonAnswer(409, replayRefusalJson(outcome));
    default:
      return jsonAnswer(200, replayJson(outcome));
  }
}

const changeErrors: ErrorFormat = { ...resultErrors, coversUnreadable: true };

const replayOptions = { name: 'bad replay body', errors: changeErrors };
const replayBody = field.object(
  { toAllGroups: v.nullish(field.boolean, null), ...place } satisfies field.Entries<ReplayBody>,
  // A misspelt toAllGroups would have the opposite effect.
  { message: notAnObject, unknown: (name) => `a replay has no field ${name}` },
);

/** POST /api/v1/dlq/{id}/replay, and /api/v1/messages/{partitionId}/{transactionId}/retry */
export const replay = withBody(v.optional(replayBody, {}), replayOptions, (exchange, body) => {
  const target: ReplayTarget =
    body.toAllGroups === null ? { ...body, toAllGroups: true, isDefault: true } : targetOf(body, body.toAllGroups);
  const { engine, supervisor } = exchange.services;
  supervisor.handedOver(exchange);
  const { names } = exchange.call;
  const reply = replyWith(exchange, replayAnswer);
  if (names.length === 1) engine.deadLetterChanges.replay(names[0], target, reply);
  else engine.deadLetterChanges.replayAt(addressOf(engine.identity, names), target, reply);
});

export function deleteAddress(call: Call): void {
  const exchange = exchangeOf(call);
  const { engine, supervisor } = exchange.services;
  supervisor.handedOver(exchange);
  const [partitionId, transactionId] = call.names;
  const facts = { partitionId, transactionId };
  engine.deadLetterChanges.deleteAt(
    addressOf(engine.identity, call.names),
    replyWith<{ deleted: number }>(exchange, ({ deleted }) =>
      deleted > 0
        ? jsonAnswer(200, { success: true, ...facts, deleted } satisfies DeletedDeadLetters)
        : errorAnswer(noDeadLetterJson(facts)),
    ),
  );
}

export function purgeDeadLetters(call: Call): void {
  const exchange = exchangeOf(call);
  const { supervisor, times } = exchange.services;
  const read = readParameters(exchange, call.query, (parameters) => ({
    filter: readLetterFilter(parameters, times),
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
  // A misspelt filter would delete more than was meant.
  if (exchange.warnings.length > 0) {
    exchange.fail('bad_request', `nothing was deleted: ${exchange.warnings.join('; ')}`);
    return;
  }
  supervisor.handedOver(exchange);
  if (dryRun) {
    exchange.queues.deadLetterChanges.count(
      { ...filter, queue },
      replyWith<{ matched: number }>(exchange, ({ matched }) => countAnswer(matched)),
    );
    return;
  }
  const facts = { queue, consumerGroup: group };
  exchange.queues.deadLetterChanges.purge(
    { ...filter, queue },
    replyWith<{ deleted: number }>(exchange, ({ deleted }) =>
      jsonAnswer(200, { success: true, ...facts, deleted } satisfies DeletedDeadLetters),
    ),
  );
}

function countAnswer(matched: number): { status: number; body: Uint8Array } {
  return jsonAnswer(200, { success: true, dryRun: true, matched } satisfies DeadLetterCount);
}

const toTime = field.convert(
  (text: string) => (text === '' ? null : parseIsoTime(text)),
  '{name} must be a time such as 2026-01-31T12:00:00Z',
);
const optionalTime = v.nullish(v.pipe(field.string, toTime), null);
const optionalCount = v.nullish(field.range('{name} must be a whole number of at least 1', 1), null);

const redriveOptions = { name: 'bad redrive body', errors: changeErrors };
const redriveBody = field.object(
  {
    dryRun: v.optional(field.boolean, false),
    queue: field.requiredString('queue is required'),
    destination: v.nullish(field.object(place, { message: 'destination must be an object' }), {}),
    partition: field.optionalString,
    consumerGroup: field.optionalString,
    error: field.optionalString,
    from: optionalTime,
    to: optionalTime,
    max: optionalCount,
    perSecond: optionalCount,
    toAllGroups: v.nullish(field.boolean),
  } satisfies field.Entries<RedriveBody>,
  // A misspelt filter would move more messages than intended.
  { message: 'the body must be a JSON object: queue is required', unknown: (name) => `a redrive has no field ${name}` },
);

export const redrive = withBody(redriveBody, redriveOptions, (exchange, body) => {
  const { dryRun, destination, toAllGroups, consumerGroup: group, from, to, ...rest } = body;
  const { supervisor, times } = exchange.services;
  const [fromUs, toUs] = [from, to].map((us) => (us === null ? null : times.stampFrom(us)));
  // By default all groups of another queue get the messages, but in the same queue only the group that gave them up.
  const isElsewhere = (destination.queue ?? body.queue) !== body.queue;
  const request = { ...rest, group, fromUs, toUs, target: targetOf(destination, toAllGroups ?? isElsewhere) };
  const reply = replyWith<RedriveView | { matched: number }>(exchange, (outcome) =>
    'matched' in outcome ? countAnswer(outcome.matched) : { ...redriveAnswer(exchange, outcome), status: 202 },
  );
  supervisor.handedOver(exchange);
  if (dryRun) exchange.queues.deadLetterChanges.count(request, reply);
  else exchange.queues.deadLetterChanges.startRedrive(request, reply);
});

/** Passes the redrives of the caller's tenant on, newest first. */
function withRedrives(exchange: Exchange, answer: (redrives: readonly RedriveView[]) => void): void {
  Promise.resolve(exchange.queues.deadLetterChanges.redrives(exchange.caller)).then(answer, (error: Error) =>
    exchange.fail('retry', error.message),
  );
}

export function listRedrives(call: Call): void {
  const exchange = exchangeOf(call);
  const { times } = exchange.services;
  withRedrives(exchange, (views) =>
    exchange.answerValue(200, { redrives: views.map((view) => redriveJson(view, times)) }),
  );
}

function redriveAnswer({ services }: Exchange, view: RedriveView): { status: number; body: Uint8Array } {
  return jsonAnswer(200, { success: true, redrive: redriveJson(view, services.times) } satisfies ShownRedrive);
}

export function showRedrive(call: Call): void {
  const exchange = exchangeOf(call);
  withRedrives(exchange, (views) => {
    const view = views.find(({ id }) => id === call.names[0]);
    if (view === undefined) exchange.refuse(noRedrive);
    else {
      const { status, body } = redriveAnswer(exchange, view);
      exchange.answerJson(status, body);
    }
  });
}

export function cancelRedrive(call: Call): void {
  const exchange = exchangeOf(call);
  const { supervisor } = exchange.services;
  supervisor.handedOver(exchange);
  exchange.queues.deadLetterChanges.cancelRedrive(
    call.names[0],
    replyWith<RedriveView>(exchange, (view) => redriveAnswer(exchange, view)),
  );
}
