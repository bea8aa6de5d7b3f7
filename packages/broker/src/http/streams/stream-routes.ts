/** The routes of streams: queries, their state, and cycles. */

import { limits, type StreamBody, type StreamDeletion, type StreamPage, type StreamStateBody } from '@lanemq/protocol';
import * as v from 'valibot';
import {
  cycleRefusedJson,
  cycleRepeatedJson,
  statePartitionsJson,
  stateText,
  streamChangedJson,
  streamClaimsJson,
  streamRegisteredJson,
  streamRowJson,
  writeCycleDone,
} from '../../answers/mod.ts';
import { type ScannedCycle, type StreamCycle, scanCycleBody } from '../../codec/mod.ts';
import {
  firstNumber,
  type IdParts,
  parseId,
  type Refusal,
  type StateRow,
  shardOf,
  streamIdIndex,
} from '../../core/mod.ts';
import type { CycleOutcome, PartitionRef, Reply, StateRequest, StreamRegistered } from '../../engine/mod.ts';
import { stamp } from '../access/identity.ts';
import type { Call } from '../call.ts';
import { BadBody } from '../exchange/bad-input.ts';
import type { BodyBudget } from '../exchange/body-budget.ts';
import { BodyExchange } from '../exchange/body-exchange.ts';
import * as field from '../exchange/body-schema.ts';
import type { ErrorFormat } from '../exchange/error-format.ts';
import { generalErrors } from '../exchange/error-format.ts';
import { type Exchange, exchangeOf } from '../exchange/exchange.ts';
import { withBody } from '../exchange/json-exchange.ts';
import { largeBodyBytes } from '../exchange/large-bodies.ts';
import { readPartitionRef } from '../exchange/partition-ref.ts';
import { clamped, jsonAnswer, readParameters, replyWith, writtenAnswer } from '../exchange/read-route.ts';

const parts: IdParts = { stampUs: 0, number: 0, index: 0 };

/** Number of the query with this id; null = no query of this broker has it. */
export function queryNumber({ services }: Exchange, text: string): number | null {
  const { identity } = services.engine;
  const bytes = Buffer.from(text.toLowerCase());
  if (!parseId(identity, bytes, 0, bytes.length, parts)) return null;
  return parts.index === streamIdIndex && parts.number === firstNumber(shardOf(parts.number)) ? parts.stampUs : null;
}

const required = field.requiredString('{name} is missing or empty');
const flag = v.nullish(field.boolean, false);
const number = v.pipe(v.number('{name} must be a number'), v.finite('{name} must be a number'));
const strings = v.array(v.string('{name} must be an array of strings'), '{name} must be an array of strings');

function atLeast(min: number) {
  const message = `{name} must be an integer of at least ${min}`;
  return v.pipe(number, v.integer(message), v.minValue(min, message));
}

/** Adds `success: false` where trying again does not help. */
const streamErrors: ErrorFormat = {
  ...generalErrors,
  body: (code, error) =>
    ['bad_request', 'not_found', 'conflict'].includes(code) ? { success: false, error, code } : { error, code },
};

const bodyOptions = { name: 'bad stream body', bytesMax: Number.POSITIVE_INFINITY, errors: streamErrors };

const badName = `name must have at most ${limits.streamNameBytesMax} bytes, and no control characters`;
const isPrintable = (name: string) => !/[\p{Cc}\p{Surrogate}]/u.test(name);
const streamBody = field.object({
  name: v.pipe(required, v.maxBytes(limits.streamNameBytesMax, badName), v.check(isPrintable, badName)),
  source_queue: required,
  sink_queue: field.optionalString,
  consumer_group: field.optionalString,
  config_hash: required,
  crosses_partitions: flag,
  joined_queue: field.optionalString,
  reset: flag,
} satisfies field.Entries<StreamBody>);

/** POST /streams/v1/queries */
export const registerStream = withBody(streamBody, bodyOptions, (exchange, body) => {
  const registration = {
    name: body.name,
    source: body.source_queue,
    sink: body.sink_queue,
    group: body.consumer_group ?? `streams.${body.name}`,
    shape: body.config_hash,
    crossesPartitions: body.crosses_partitions,
    ...(body.joined_queue !== null && { joined: body.joined_queue }),
    reset: body.reset,
  };
  if (Buffer.byteLength(JSON.stringify(registration)) > limits.streamQueryBytesMax) {
    throw new BadBody(`the fields of a query must not exceed ${limits.streamQueryBytesMax} bytes together`);
  }
  const { engine, supervisor } = exchange.services;
  supervisor.handedOver(exchange);
  engine.streams.register(
    registration,
    replyWith<StreamRegistered>(exchange, (registered) =>
      registered.outcome === 'changed'
        ? jsonAnswer(409, streamChangedJson(engine.identity, registered.query))
        : jsonAnswer(200, streamRegisteredJson(engine.identity, registered)),
    ),
  );
});

/** GET /streams/v1/queries */
export function listStreams(call: Call): void {
  const exchange = exchangeOf(call);
  const page = readParameters(exchange, call.query, (parameters) => ({
    after: parameters.text('after') ?? '',
    limit: clamped(parameters.integer('limit'), limits.streamsPageDefault, limits.streamsPageMax),
  }));
  if (page === null) return;
  const { engine, supervisor, times } = exchange.services;
  supervisor.handedOver(exchange);
  exchange.queues.streams.list(
    { ...page, limit: page.limit + 1 },
    replyWith(exchange, (found) => {
      const queries = found.slice(0, page.limit).map((query) => streamRowJson(engine.identity, query, times));
      const next = found.length > page.limit ? queries[queries.length - 1].name : null;
      return jsonAnswer(200, { queries, next } satisfies StreamPage);
    }),
  );
}

/** DELETE /streams/v1/queries/{name} */
export function deleteStream(call: Call): void {
  const [name] = call.names;
  const exchange = exchangeOf(call);
  const { engine, supervisor } = exchange.services;
  supervisor.handedOver(exchange);
  engine.streams.remove(
    name,
    replyWith<{ readonly existed: boolean }>(exchange, ({ existed }) =>
      jsonAnswer(200, { success: true, name, deleted: existed } satisfies StreamDeletion),
    ),
  );
}

function partitionOf({ services }: Exchange, text: string): PartitionRef | null {
  return readPartitionRef(services.engine.identity, text);
}

const stateBody = field.object({
  query_id: required,
  partition_id: field.optionalString,
  shard: v.nullish(atLeast(0), null),
  keys: v.nullish(strings, []),
  key_prefix: v.nullish(field.string, ''),
  key_through: field.optionalString,
  ripe_at_or_before: v.nullish(number, null),
  limit: v.nullish(v.pipe(number, v.minValue(1, 'limit must be at least 1'))),
} satisfies field.Entries<StreamStateBody>);

/** POST /streams/v1/state/get */
export const readStreamState = withBody(stateBody, bodyOptions, (exchange, { partition_id: partitionId, ...body }) => {
  const query = queryNumber(exchange, body.query_id);
  const partition = partitionId === null ? null : partitionOf(exchange, partitionId);
  const selection = {
    shard: body.shard,
    keys: body.keys.length === 0 ? null : body.keys,
    prefix: body.key_prefix,
    through: body.key_through,
    ripeMs: body.ripe_at_or_before,
    limit: body.limit ?? Number.POSITIVE_INFINITY,
  };
  if (query === null || (partitionId !== null && partition === null)) {
    exchange.answerValue(404, stateMissing);
    return;
  }
  const { engine, supervisor, times } = exchange.services;
  if (!supervisor.hasRoomForAnswer()) {
    exchange.failWithoutRoom();
    return;
  }
  supervisor.handedOver(exchange);
  const reply = replyWith<readonly StateRow[]>(exchange, (rows) => ({
    status: 200,
    body: Buffer.from(stateText(rows, times)),
  }));
  engine.streams.readState({ query, partition, ...selection } satisfies StateRequest, {
    ...reply,
    send: (failure) => {
      if (failure?.code === 'not_found') exchange.answerValue(404, stateMissing);
      else reply.send(failure);
    },
  });
});

const stateMissing = { error: 'not found', code: 'not_found' } as const;

const partitionsBody = field.object({
  query_id: required,
  untouched_for_ms: v.nullish(atLeast(0), 0),
  limit: v.nullish(atLeast(1), limits.streamPartitionsMax),
  after: v.nullish(v.pipe(field.string, v.regex(/^\d{0,16}$/, 'after must be the next of the previous page'))),
});

/** POST /streams/v1/state/partitions */
export const listStatePartitions = withBody(partitionsBody, bodyOptions, (exchange, body) => {
  const query = queryNumber(exchange, body.query_id);
  const limit = Math.min(body.limit, limits.streamPartitionsMax);
  if (query === null) {
    exchange.fail('not_found', 'query or partition not found');
    return;
  }
  const { engine, supervisor, times } = exchange.services;
  supervisor.handedOver(exchange);
  engine.streams.statePartitions(
    { query, untouchedUs: body.untouched_for_ms * 1000, after: body.after || null, limit: limit + 1 },
    replyWith(exchange, (found) => jsonAnswer(200, statePartitionsJson(found, limit, times))),
  );
});

const badCount = `partition_ids must list 1 to ${limits.streamPartitionsMax} partitions`;
const claimBody = field.object({
  query_id: required,
  partition_ids: v.pipe(strings, v.minLength(1, badCount), v.maxLength(limits.streamPartitionsMax, badCount)),
  consumer_group: field.optionalString,
  lease_seconds: v.nullish(atLeast(1), limits.streamClaimSecondsDefault),
});

/** POST /streams/v1/claim */
export const claimStreamPartitions = withBody(claimBody, bodyOptions, (exchange, body) => {
  const { partition_ids: ids, consumer_group: group, lease_seconds: seconds } = body;
  const query = queryNumber(exchange, body.query_id);
  if (query === null) {
    exchange.fail('not_found', 'query or partition not found');
    return;
  }
  const { engine, supervisor, times } = exchange.services;
  const partitions = ids.map((id) => partitionOf(exchange, id));
  supervisor.handedOver(exchange);
  engine.streams.claim(
    { query, partitions, group, leaseSeconds: Math.min(seconds, limits.streamClaimSecondsMax) },
    replyWith(exchange, (claims) => jsonAnswer(200, streamClaimsJson(engine.identity, ids, claims, times))),
  );
});

/** POST /streams/v1/cycle */
export function runStreamCycle(call: Call): void {
  new CycleExchange(call).start();
}

class CycleExchange extends BodyExchange implements Reply<CycleOutcome> {
  protected readonly bodyName = 'bad cycle';
  protected readonly badBodyCode = 'bad_request';
  #cycle: StreamCycle | null = null;
  #answer: Uint8Array = new Uint8Array(0);

  protected get budget(): BodyBudget {
    return this.isSmall ? this.services.smallPushBudget : this.services.pushBudget;
  }

  protected received(body: Uint8Array): void {
    const { engine, largeBodies } = this.services;
    if (body.length < largeBodyBytes) {
      this.#run(scanCycleBody(body, engine.identity));
      return;
    }
    this.afterScan(largeBodies.scan('cycle', body, engine.identity), (scanned) => {
      if (scanned.ok && scanned.items.push !== null) this.keepMemory(scanned.items.push.bytes);
      this.#run(scanned);
    });
  }

  #run(scanned: ScannedCycle): void {
    if (!scanned.ok) {
      this.failBody(scanned.message);
      return;
    }
    const { queryId, partitionId, shard, shape, state, push, ack, lateEvents } = scanned.items;
    const query = queryNumber(this, queryId);
    const partition = partitionId === null ? null : partitionOf(this, partitionId);
    if (query === null || (partitionId !== null && partition === null)) {
      this.releaseBody();
      this.fail('not_found', 'query or partition not found');
      return;
    }
    const { engine, supervisor } = this.services;
    this.#cycle = scanned.items;
    supervisor.handedOver(this);
    if (push !== null) stamp(push, this.call.identity);
    engine.streams.cycle({ query, partition, shard, shape, state, push, ack, lateEvents }, this);
  }

  encode({ outcome, queue }: CycleOutcome): void {
    if (this.#cycle === null || this.answered) return;
    const names = { ...this.#cycle, queue };
    const { body } = outcome.isCommitted
      ? writtenAnswer(this, (writer) => writeCycleDone(writer, this.services.engine.identity, names, outcome))
      : jsonAnswer(200, outcome.wasDone ? cycleRepeatedJson(names) : cycleRefusedJson(outcome));
    this.#answer = body;
    this.#cycle = null;
  }

  send(failure: Refusal | null): void {
    this.#cycle = null;
    this.releaseBody();
    if (failure === null) this.answerJson(200, this.#answer);
    else this.refuse(failure);
  }

  override errors = streamErrors;
}
