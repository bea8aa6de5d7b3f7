/** Routes for traces, the notes that consumers record about messages. */

import { limits, parseJson, type RecordedTrace, stringifyJson } from '@lanemq/protocol';
import * as v from 'valibot';
import { partitionMissing } from '../../answers/mod.ts';
import type { TraceOutcome } from '../../core/mod.ts';
import { endpoint } from '../../http/endpoint.ts';
import * as field from '../../http/exchange/body-schema.ts';
import type { ErrorFormat } from '../../http/exchange/error-format.ts';
import { generalErrors } from '../../http/exchange/error-format.ts';
import { withBody } from '../../http/exchange/json-exchange.ts';
import { readPartitionRef } from '../../http/exchange/partition-ref.ts';
import { errorAnswer, jsonAnswer, ok, readPage, replyWith } from '../../http/exchange/read-route.ts';
import { traceNamesJson, tracePageText } from './http-trace-json.ts';
import * as operations from './operations.ts';

function withinBytes(name: string, max: number = limits.traceTextBytesMax, unit = 'bytes') {
  return v.maxBytes(max, ({ input }) => `${name} has ${Buffer.byteLength(input)} ${unit}, at most ${max} are allowed`);
}

const text = v.nullish(
  v.pipe(
    field.string,
    withinBytes('{name}'),
    v.transform((value) => value || null),
  ),
  null,
);
const traceName = v.pipe(field.nonEmpty('traceNames must be a list of non-empty strings'), withinBytes('a trace name'));
const tooManyNames = (count: number) => `traceNames has ${count} names, at most ${limits.traceNamesMax} are allowed`;

const traceBody = field.object(
  {
    transactionId: v.pipe(field.requiredString('transactionId is required'), withinBytes('{name}')),
    partitionId: text,
    consumerGroup: text,
    eventType: text,
    type: text,
    traceNames: v.nullish(field.list(traceName, limits.traceNamesMax, tooManyNames), []),
    data: v.optional(
      v.pipe(
        v.unknown(),
        v.transform((data) => stringifyJson(data) as string),
        withinBytes('data', limits.traceDataBytesMax, 'bytes as JSON'),
      ),
      null,
    ),
    worker: text,
    traceId: text,
    messageId: text,
  },
  {
    extras: ['names'],
    normalize: (sent) => ({
      ...sent,
      type: sent['eventType'] ? null : sent['type'],
      traceNames: [sent['traceNames'] ?? sent['names'] ?? []].flat(),
    }),
  },
);

/** This route always responds with 400, whatever status the error code has elsewhere. */
const traceErrors: ErrorFormat = {
  ...generalErrors,
  invalidBody: (error, issue) => ({
    error,
    code: issue?.type === 'max_bytes' && v.getDotPath(issue) !== 'data' ? 'name_too_long' : 'bad_request',
  }),
};

const traceOptions = { name: 'bad trace body', errors: traceErrors, parse: parseJson };
const noPartition = { success: false, ...partitionMissing } as const;

/** POST /api/v1/traces */
export const recordTrace = withBody(traceBody, traceOptions, (exchange, body) => {
  const { partitionId, consumerGroup: group, eventType, type, traceNames: names, ...facts } = body;
  const { engine, supervisor } = exchange.services;
  const ref = partitionId === null ? { pid: 0, createdAtUs: 0 } : readPartitionRef(engine.identity, partitionId);
  if (ref === null) {
    exchange.answerValue(404, noPartition);
    return;
  }
  const partition = { pid: ref.pid, partitionCreatedAtUs: ref.createdAtUs };
  supervisor.handedOver(exchange);
  exchange.invoke(
    operations.recordTrace,
    { ...partition, ...facts, group, eventType: eventType ?? type ?? 'event', names: [...new Set(names)] },
    replyWith<TraceOutcome>(exchange, ({ id, stampUs }) =>
      stampUs === 0
        ? errorAnswer(noPartition)
        : jsonAnswer(201, { success: true, traceId: facts.traceId ?? id } satisfies RecordedTrace),
    ),
  );
});

/** GET /api/v1/traces/{partition}/{transactionId} */
export const tracesOfMessage = endpoint({
  query: 'warn',
  admission: 'search',
  input: ({ names: [id, name], query, exchange }) => ({
    name,
    page: readPage(query, limits.tracesPageDefault, limits.tracesPageMax),
    partition: readPartitionRef(exchange.services.engine.identity, id),
  }),
  operation: operations.tracesOf,
  respond: (traces, { page }, { times }) => ok(tracePageText(traces, page, times)),
});

/** GET /api/v1/traces/by-name/{name} */
export const tracesByName = endpoint({
  query: 'warn',
  admission: 'search',
  input: ({ names: [name], query }) => ({
    name,
    page: readPage(query, limits.tracesPageDefault, limits.tracesPageMax),
  }),
  operation: operations.tracesNamed,
  respond: (traces, { page }, { times }) => ok(tracePageText(traces, page, times)),
});

/** GET /api/v1/traces/names */
export const traceNames = endpoint({
  query: 'warn',
  admission: 'search',
  input: ({ query }) => readPage(query, limits.traceNamesPageDefault, limits.tracesPageMax),
  operation: operations.traceNames,
  respond: (names, page, { times }) => ok(traceNamesJson(names, page, times)),
});
