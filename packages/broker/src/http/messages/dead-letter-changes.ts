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

import {
  type DeadLetterCount,
  type DeletedDeadLetters,
  errorTable,
  type RedriveBody,
  type ReplayBody,
  type ShownRedrive,
} from '@lanemq/protocol';
import {
  noDeadLetterJson,
  parseIsoTime,
  redriveJson,
  replayJson,
  replayRefusalJson,
  type Times,
} from '../../answers/mod.ts';
import type { BrokerIdentity, Refusal } from '../../core/mod.ts';
import {
  type DeadLetterAddress,
  noRedrive,
  type RedriveRequest,
  type RedriveView,
  type ReplayOutcome,
  type ReplayTarget,
  type Reply,
  toItsGroup,
} from '../../engine/mod.ts';
import type { Call } from '../call.ts';
import { type Exchange, exchangeOf } from '../exchange/exchange.ts';
import { readPartitionRef } from '../exchange/partition-ref.ts';
import { errorAnswer, jsonAnswer, readParameters, replyWith } from '../exchange/read-route.ts';
import { isObject, type JsonObject, parseJson, SmallBodyExchange, type Unread } from '../exchange/small-body.ts';
import { unknownName } from '../exchange/unknown-names.ts';
import { readLetterFilter } from './dead-letter-route.ts';

/** The body does not have the shape that its route expects. */
class BadBody extends Error {}

/** Reads an optional body. A body that is sent must be a JSON object. */
function objectOf(body: Uint8Array): JsonObject {
  if (body.length === 0) return {};
  const value = parseJson(body);
  if (value === undefined || !isObject(value)) throw new BadBody('the body must be a JSON object, or be left out');
  return value;
}

function refuseUnknown(source: JsonObject, known: readonly string[], what: string): void {
  const unknown = unknownName(Object.keys(source), known);
  if (unknown !== null) throw new BadBody(`a ${what} has no field ${unknown}`);
}

/** A name without surrounding space; null when the field is missing. */
function optionalName(source: JsonObject, name: string): string | null {
  const value = source[name];
  if (value === undefined || value === null) return null;
  if (typeof value !== 'string') throw new BadBody(`${name} must be a string`);
  const trimmed = value.trim();
  if (trimmed === '') throw new BadBody(`${name} must not be empty: leave it out to keep the message's own`);
  return trimmed;
}

/** The field `toAllGroups` of a body; null = missing. */
function toAllGroupsOf(source: JsonObject): boolean | null {
  const { toAllGroups = null } = source as Unread<ReplayBody>;
  if (toAllGroups !== null && typeof toAllGroups !== 'boolean') throw new BadBody('toAllGroups must be true or false');
  return toAllGroups;
}

function targetOf(place: JsonObject, toAllGroups: boolean): ReplayTarget {
  const queue = optionalName(place, 'queue');
  const partition = optionalName(place, 'partition');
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

abstract class ChangeExchange<Outcome> extends SmallBodyExchange implements Reply<Outcome> {
  #answer: { status: number; body: Uint8Array } | null = null;

  protected abstract answerOf(outcome: Outcome): { status: number; body: Uint8Array };

  /** Runs a function that reads the body. A BadBody that it throws is answered with 400. */
  protected reading(read: () => void): void {
    try {
      read();
    } catch (error) {
      if (!(error instanceof BadBody)) throw error;
      this.refuseBody(error.message);
    }
  }

  protected refuseBody(message: string): void {
    const body = { success: false, error: message, code: 'bad_request' };
    this.failWith(errorTable.bad_request.status, Buffer.from(JSON.stringify(body)));
  }

  protected override badBody(reason: string): void {
    this.refuseBody(`${this.bodyName}: ${reason}`);
  }

  encode(outcome: Outcome): void {
    this.#answer = this.answerOf(outcome);
  }

  send(failure: Refusal | null): void {
    if (failure !== null) this.refuse(failure);
    else if (this.#answer !== null) this.answerJson(this.#answer.status, this.#answer.body);
    else this.fail('internal', 'the engine did not respond');
  }
}

/** POST /api/v1/dlq/{id}/replay, and /api/v1/messages/{partitionId}/{transactionId}/retry */
export function replay(call: Call): void {
  new ReplayExchange(call).start();
}

class ReplayExchange extends ChangeExchange<ReplayOutcome> {
  protected readonly bodyName = 'bad replay body';

  protected received(body: Uint8Array): void {
    this.reading(() => {
      const source = objectOf(body);
      // A misspelt toAllGroups would have the opposite effect.
      refuseUnknown(source, replayFields, 'replay');
      // By contract a replay goes to all groups unless the body says otherwise.
      const target = targetOf(source, toAllGroupsOf(source) ?? true);
      const { engine, supervisor } = this.services;
      supervisor.handedOver(this);
      const { names } = this.call;
      if (names.length === 1) engine.deadLetterChanges.replay(names[0], target, this);
      else engine.deadLetterChanges.replayAt(addressOf(engine.identity, names), target, this);
    });
  }

  protected answerOf(outcome: ReplayOutcome): { status: number; body: Uint8Array } {
    return replayAnswer(outcome);
  }
}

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

function optionalText(source: JsonObject, name: string): string | null {
  const value = source[name];
  if (value === undefined || value === null || value === '') return null;
  if (typeof value !== 'string') throw new BadBody(`${name} must be a string`);
  return value;
}

/** A time, converted to the first stamp at or after it. */
function optionalTime(source: JsonObject, name: string, times: Times): number | null {
  const text = optionalText(source, name);
  if (text === null) return null;
  const us = parseIsoTime(text);
  if (us === undefined) throw new BadBody(`${name} must be a time such as 2026-01-31T12:00:00Z`);
  return times.stampFrom(us);
}

function optionalCount(source: JsonObject, name: string): number | null {
  const value = source[name];
  if (value === undefined || value === null) return null;
  if (typeof value !== 'number' || !Number.isSafeInteger(value) || value < 1) {
    throw new BadBody(`${name} must be a whole number of at least 1`);
  }
  return value;
}

const replayFields: readonly (keyof ReplayBody)[] = ['queue', 'partition', 'toAllGroups'];

const redriveFields: readonly (keyof RedriveBody)[] = [
  'queue',
  'partition',
  'consumerGroup',
  'error',
  'from',
  'to',
  'max',
  'perSecond',
  'destination',
  'toAllGroups',
  'dryRun',
];

function redriveRequestOf(source: JsonObject, times: Times): RedriveRequest & { dryRun: boolean } {
  // A misspelt filter would move more messages than intended.
  refuseUnknown(source, redriveFields, 'redrive');
  const { destination = null, dryRun = false }: Unread<RedriveBody> = source;
  if (typeof dryRun !== 'boolean') throw new BadBody('dryRun must be true or false');
  if (destination !== null && !isObject(destination)) throw new BadBody('destination must be an object');
  const queue = optionalText(source, 'queue');
  if (queue === null) throw new BadBody('queue is required');
  const place = destination ?? {};
  // By default all groups of another queue get the messages, but in the same queue only the group that gave them up.
  const isElsewhere = (optionalName(place, 'queue') ?? queue) !== queue;
  return {
    queue,
    partition: optionalText(source, 'partition'),
    group: optionalText(source, 'consumerGroup'),
    error: optionalText(source, 'error'),
    fromUs: optionalTime(source, 'from', times),
    toUs: optionalTime(source, 'to', times),
    max: optionalCount(source, 'max'),
    perSecond: optionalCount(source, 'perSecond'),
    target: targetOf(place, toAllGroupsOf(source) ?? isElsewhere),
    dryRun,
  };
}

export function redrive(call: Call): void {
  new RedriveExchange(call).start();
}

class RedriveExchange extends ChangeExchange<RedriveView | { matched: number }> {
  protected readonly bodyName = 'bad redrive body';

  protected received(body: Uint8Array): void {
    this.reading(() => {
      const { dryRun, ...request } = redriveRequestOf(objectOf(body), this.services.times);
      const { supervisor } = this.services;
      supervisor.handedOver(this);
      if (dryRun) this.queues.deadLetterChanges.count(request, this);
      else this.queues.deadLetterChanges.startRedrive(request, this);
    });
  }

  protected answerOf(outcome: RedriveView | { matched: number }): { status: number; body: Uint8Array } {
    return 'matched' in outcome
      ? countAnswer(outcome.matched)
      : jsonAnswer(202, { success: true, redrive: redriveJson(outcome, this.services.times) } satisfies ShownRedrive);
  }
}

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
