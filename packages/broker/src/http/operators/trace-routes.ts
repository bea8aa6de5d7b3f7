/** Routes for traces, the notes that consumers record about messages. */

import { limits, type RecordedTrace } from '@lanemq/protocol';
import * as v from 'valibot';
import { partitionMissing, traceNamesJson, tracePageText } from '../../answers/mod.ts';
import type { TraceOutcome } from '../../core/mod.ts';
import type { PageOf, Reply, TraceNamePage, TracePage } from '../../engine/mod.ts';
import type { Call } from '../call.ts';
import * as field from '../exchange/body-schema.ts';
import type { ErrorFormat } from '../exchange/error-format.ts';
import { generalErrors } from '../exchange/error-format.ts';
import { type Exchange, exchangeOf } from '../exchange/exchange.ts';
import { withBody } from '../exchange/json-exchange.ts';
import { readPartitionRef } from '../exchange/partition-ref.ts';
import { beginRead, errorAnswer, jsonAnswer, readPage, readParameters, replyWith } from '../exchange/read-route.ts';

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
      v.pipe(v.unknown(), v.stringifyJson(), withinBytes('data', limits.traceDataBytesMax, 'bytes as JSON')),
      null,
    ),
    worker: text,
    traceId: text,
    messageId: text,
  },
  {
    aliases: ['names'],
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

const traceOptions = { name: 'bad trace body', errors: traceErrors };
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
  exchange.queues.views.recordTrace(
    { ...partition, ...facts, group, eventType: eventType ?? type ?? 'event', names: [...new Set(names)] },
    replyWith<TraceOutcome>(exchange, ({ id, stampUs }) =>
      stampUs === 0
        ? errorAnswer(noPartition)
        : jsonAnswer(201, { success: true, traceId: facts.traceId ?? id } satisfies RecordedTrace),
    ),
  );
});

function readTracePage(exchange: Exchange, query: string, fallback: number): PageOf | null {
  return readParameters(exchange, query, (parameters) => readPage(parameters, fallback, limits.tracesPageMax));
}

function tracePageReply(exchange: Exchange, page: PageOf): Reply<TracePage> {
  return replyWith<TracePage>(exchange, (found) => ({
    status: 200,
    body: Buffer.from(tracePageText(found, page, exchange.services.times)),
  }));
}

/** GET /api/v1/traces/{partition}/{transactionId} */
export function tracesOfMessage(call: Call): void {
  const [partition, transactionId] = call.names;
  const exchange = exchangeOf(call);
  const page = readTracePage(exchange, call.query, limits.tracesPageDefault);
  if (page === null || !beginRead(exchange)) return;
  const { engine } = exchange.services;
  engine.views.tracesOf(
    readPartitionRef(engine.identity, partition),
    transactionId,
    page,
    tracePageReply(exchange, page),
  );
}

/** GET /api/v1/traces/by-name/{name} */
export function tracesByName(call: Call): void {
  const [name] = call.names;
  const exchange = exchangeOf(call);
  const page = readTracePage(exchange, call.query, limits.tracesPageDefault);
  if (page === null || !beginRead(exchange)) return;
  exchange.queues.views.tracesNamed(name, page, tracePageReply(exchange, page));
}

/** GET /api/v1/traces/names */
export function traceNames(call: Call): void {
  const exchange = exchangeOf(call);
  const page = readTracePage(exchange, call.query, limits.traceNamesPageDefault);
  if (page === null || !beginRead(exchange)) return;
  const { times } = exchange.services;
  const reply = replyWith<TraceNamePage>(exchange, (found) => jsonAnswer(200, traceNamesJson(found, page, times)));
  exchange.queues.views.traceNames(page, reply);
}
