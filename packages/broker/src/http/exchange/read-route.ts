/** Shared code of the routes that read: parameters, memory for the answer, and the answer. */

import { type ErrorBody, errorTable, limits, parseIsoTime } from '@lanemq/protocol';
import { pauseMissingJson } from '../../answers/mod.ts';
import type { ByteWriter } from '../../codec/mod.ts';
import type { PartitionPage, Reply } from '../../engine/mod.ts';
import { BadParameter } from './bad-input.ts';
import type { Exchange } from './exchange.ts';
import { QueryParameters } from './query-parameters.ts';
import { failUnexpectedly } from './unexpected-error.ts';

export interface Answer {
  readonly status: number;
  readonly body: Uint8Array;
}

export const noContent: Answer = { status: 204, body: new Uint8Array(0) };

/**
 * A reply whose answer is built from the outcome by a function, for routes that are called rarely. `answer` runs while
 * the outcome is valid, and returns status and body.
 */
export function replyWith<Outcome>(exchange: Exchange, answer: (outcome: Outcome) => Answer): Reply<Outcome> {
  let made: Answer | null = null;
  return {
    caller: exchange.caller,
    encode(outcome) {
      made = answer(outcome);
      exchange.keepResponse(made.status, made.body);
    },
    send(failure) {
      if (failure !== null) exchange.refuse(failure);
      else if (made === noContent) exchange.answerEmpty();
      else if (made !== null) exchange.answerJson(made.status, made.body);
      else exchange.fail('internal', 'the engine did not respond');
    },
  };
}

/** False when there is no memory for a large response; the request is then refused. */
export function admitLargeResponse(exchange: Exchange): boolean {
  if (exchange.services.supervisor.hasRoomForAnswer()) return true;
  exchange.failWithoutRoom();
  return false;
}

/** Calls `start` once the large read may run, or refuses the request. */
export function beginRead(exchange: Exchange, start: () => void): void {
  if (!admitLargeResponse(exchange)) return;
  const { services, request, response } = exchange;
  const { largeReads, supervisor } = services;
  const resume = (): void => {
    try {
      if (exchange.answered || response.destroyed) exchange.answerEmpty();
      else if (admitLargeResponse(exchange)) exchange.rejectingInvalid(start);
    } catch (error) {
      failUnexpectedly(services, request, response, error);
    }
  };
  exchange.isLargeRead = true;
  supervisor.handedOver(exchange);
  if (largeReads.tryStart(exchange)) start();
  // The parsed body of a waiting request would take memory that nothing limits.
  else if (request.method !== 'GET' || !largeReads.tryWait(exchange, resume))
    exchange.fail('retry', 'too many large reads are running for this tenant');
}

/** Status and body of a JSON answer. */
export function jsonAnswer(status: number, value: object): Answer {
  return { status, body: Buffer.from(JSON.stringify(value)) };
}

/** A 200 with this JSON value, or this JSON text. */
export function ok(value: object | string): Answer {
  return typeof value === 'string' ? { status: 200, body: Buffer.from(value) } : jsonAnswer(200, value);
}

/** The answer of an error body, with the status of its code. */
export function errorAnswer(error: ErrorBody): Answer {
  return jsonAnswer(errorTable[error.code].status, error);
}

/** The 404 for a change whose queue, partition or group does not exist; undefined if nothing is missing. */
export function missingAnswer({
  missing,
}: {
  readonly missing: 'queue' | 'partition' | 'group' | null;
}): Answer | undefined {
  return missing === null ? undefined : errorAnswer(pauseMissingJson(missing));
}

/** Status and body of a 200 that `write` writes. */
export function writtenAnswer(exchange: Exchange, write: (writer: ByteWriter) => void): Answer {
  const { writer } = exchange.services;
  writer.reset();
  write(writer);
  return { status: 200, body: writer.take() };
}

/** Reads the parameters of a request. Null when one is invalid; the request is then refused. */
export function readParameters<Read>(
  exchange: Exchange,
  query: string,
  read: (parameters: QueryParameters) => Read,
): Read | null {
  try {
    const parameters = new QueryParameters(query);
    const found = read(parameters);
    exchange.warnings = parameters.warnings();
    return found;
  } catch (error) {
    if (!(error instanceof BadParameter)) throw error;
    exchange.fail(error.facts.code ?? exchange.errors.invalidCode, error.message);
    return null;
  }
}

/**
 * Like `readParameters`, for routes that are not in the contract: an unknown parameter is refused, because without a misspelt filter
 * the answer would be about something else.
 */
export function readKnownParameters<Read>(
  exchange: Exchange,
  query: string,
  read: (parameters: QueryParameters) => Read,
): Read | null {
  const found = readParameters(exchange, query, read);
  if (found === null || exchange.warnings.length === 0) return found;
  exchange.fail('bad_request', exchange.warnings.join('; '));
  return null;
}

/** Moves a whole number into the bounds; `fallback` replaces null. */
export function clamped(value: number | null, fallback: number, max: number, min = 1): number {
  return Math.min(Math.max(value ?? fallback, min), max);
}

/** Reads `limit` and `offset`. */
export function readPage(
  parameters: QueryParameters,
  fallback: number,
  max: number,
): { limit: number; offset: number } {
  return {
    limit: clamped(parameters.integer('limit'), fallback, max),
    offset: clamped(parameters.integer('offset'), 0, Number.MAX_SAFE_INTEGER, 0),
  };
}

/** Cursor of a queue in several shards: the last partition of each of them on the previous page. */
const afterEachForm = /^\d{1,16}(\.\d{1,16}){1,255}$/;

/** Reads `partitionsLimit` and `partitionsAfter`, the number of the last partition on the previous page. */
export function readPartitionPage(parameters: QueryParameters): PartitionPage {
  const limit = clamped(parameters.integer('partitionsLimit'), limits.partitionsPageDefault, limits.partitionsPageMax);
  const text = parameters.text('partitionsAfter') ?? '';
  if (afterEachForm.test(text)) return { limit, after: 0, afterEach: text.split('.').map(Number) };
  return { limit, after: clamped(parameters.integer('partitionsAfter'), 0, Number.MAX_SAFE_INTEGER, 0) };
}

/** A time parameter; null when it was not sent. */
export function timeOf(parameters: QueryParameters, name: string): number | null {
  const text = parameters.name(name);
  if (text === null) return null;
  const us = parseIsoTime(text);
  if (us === undefined)
    throw new BadParameter(`${name} must be an ISO-8601 time, got ${JSON.stringify(text.slice(0, 64))}`);
  return us;
}
