/** /queue/v1 */

import type { CommittedV1, PurgedV1 } from '@lanemq/protocol';
import * as v from 'valibot';
import {
  partitionsV1Json,
  queueV1Json,
  queueV1ListJson,
  readUlid,
  type SeqWriter,
  writeBareSeq,
  writeEnqueued,
  writePageV1,
  writeQueueV1Depth,
  writeQuotedSeq,
} from '../../answers/mod.ts';
import { type EnqueueOutcome, edgeQueueLimits, type QueueDepth, type Refusal, type Seq } from '../../core/mod.ts';
import type { PolledPage, Reply } from '../../engine/mod.ts';
import type { Call, Handler } from '../call.ts';
import { BadParameter } from '../exchange/bad-input.ts';
import * as field from '../exchange/body-schema.ts';
import { withBody } from '../exchange/json-exchange.ts';
import { type QueryParameters } from '../exchange/query-parameters.ts';
import {
  EdgeWriteExchange,
  edgeBodyOptions,
  edgeExchangeOf,
  HeldReply,
  int32,
  jsonReply,
  limitOf,
  readingQuery,
  seqOf,
  wordOf,
} from './edge-exchange.ts';

const whole = field.integer('{name} must be a whole number');
const newQueue = field.object({
  queue: field.string,
  storage: field.string,
  partitions: v.optional(whole, edgeQueueLimits.partitionsDefault),
  dedupWindowMs: v.optional(whole, edgeQueueLimits.dedupMsDefault),
});

/** POST …/queues */
export const createQueue = withBody(newQueue, edgeBodyOptions, (exchange, { dedupWindowMs: dedupMs, ...body }) => {
  const [database] = exchange.call.names;
  exchange.services.engine.edgeQueues.create({ database, ...body, dedupMs }, jsonReply(exchange, queueV1Json));
});

/** GET …/queues/{queue} */
export function getQueue(call: Call): void {
  const [database, queue] = call.names;
  const exchange = edgeExchangeOf(call);
  exchange.services.engine.edgeQueues.get(database, queue, jsonReply(exchange, queueV1Json));
}

/** GET …/queues/{queue}/partitions */
export function getPartitions(call: Call): void {
  const [database, queue] = call.names;
  const exchange = edgeExchangeOf(call);
  exchange.services.engine.edgeQueues.get(database, queue, jsonReply(exchange, partitionsV1Json));
}

/** PUT …/queues/{queue}/enable and …/disable */
export function setActive(active: boolean): Handler {
  return (call) => {
    const [database, queue] = call.names;
    const exchange = edgeExchangeOf(call);
    exchange.services.engine.edgeQueues.setActive(database, queue, active, jsonReply(exchange, queueV1Json));
  };
}

/** DELETE …/queues/{queue} */
export function deleteEdgeQueue(call: Call): void {
  const [database, queue] = call.names;
  const exchange = edgeExchangeOf(call);
  exchange.services.supervisor.handedOver(exchange);
  exchange.services.engine.edgeQueues.delete(database, queue, {
    caller: exchange.caller,
    encode: () => undefined,
    send: (failure) => {
      if (failure === null) exchange.answerEmpty();
      else exchange.refuse(failure);
    },
  });
}

/** DELETE …/queues/{queue}/messages */
export function purgeQueue(call: Call): void {
  const [namespace, queue] = call.names;
  const exchange = edgeExchangeOf(call);
  const toJson = ({ purged }: { readonly purged: number }): PurgedV1 => ({ namespace, queue, purged });
  exchange.services.engine.edgeQueues.purge(namespace, queue, jsonReply(exchange, toJson));
}

/** GET …/queues */
export function listEdgeQueues(call: Call): void {
  const [database] = call.names;
  const exchange = edgeExchangeOf(call);
  exchange.services.engine.edgeQueues.list(database, jsonReply(exchange, queueV1ListJson));
}

/** GET …/queues/{queue}/depth */
export function getDepth(call: Call): void {
  const [database, queue] = call.names;
  const exchange = edgeExchangeOf(call);
  readingQuery(exchange, call.query, (parameters) => {
    const writeSeq = seqWriter(parameters);
    const reply = new HeldReply<QueueDepth>(exchange, (writer, found) => writeQueueV1Depth(writer, found, writeSeq));
    exchange.services.supervisor.handedOver(exchange);
    exchange.services.engine.edgeQueues.depth(database, queue, reply);
  });
}

/** With `longs=string`, 64-bit numbers are answered as strings, for clients whose numbers are doubles. */
function seqWriter(parameters: QueryParameters): SeqWriter {
  return wordOf(parameters, 'longs', ['string']) === null ? writeBareSeq : writeQuotedSeq;
}

/** POST …/queues/{queue}/messages */
export function enqueue(call: Call): void {
  new EnqueueExchange(call).start();
}

class EnqueueExchange extends EdgeWriteExchange implements Reply<EnqueueOutcome> {
  #answer: Uint8Array | null = null;

  protected override bodyBytesMax(): number {
    return Math.min(edgeQueueLimits.bodyBytesMax, this.services.options.maxBodyBytes);
  }

  protected take(body: Uint8Array): void {
    readingQuery(this, this.call.query, (parameters) => {
      const { edgeQueues } = this.services.engine;
      const scanned = edgeQueues.scan(body, wordOf(parameters, 'longs', ['string']) !== null);
      if (!scanned.ok) {
        this.refuseBody(scanned.isTooLarge ? 'body_too_large' : 'bad_request', scanned.message);
        return;
      }
      this.services.supervisor.handedOver(this);
      const [database, queue] = this.call.names;
      edgeQueues.enqueue(database, queue, scanned.items, this);
    });
    if (this.answered) this.releaseBody();
  }

  encode(outcome: EnqueueOutcome): void {
    if (this.answered) return;
    const { writer } = this.services;
    writer.reset();
    writeEnqueued(writer, outcome);
    this.#answer = this.services.takeAnswer();
  }

  send(failure: Refusal | null): void {
    this.releaseBody();
    if (failure !== null) this.refuse(failure);
    else if (this.#answer !== null) this.answerJson(200, this.#answer);
  }
}

function optionalSeq(parameters: QueryParameters, name: string): Seq | null {
  const text = parameters.name(name);
  return text === null ? null : seqOf(text, name);
}

function ulidOf(text: string, name: string): Uint32Array {
  const target = readUlid(text);
  if (target === null) throw new BadParameter(`${name} must be the id of a message`);
  return target;
}

/** `after=<seq>,<id>`; null when it was not sent. */
function compoundOf(parameters: QueryParameters): { readonly seq: Seq; readonly target: Uint32Array } | null {
  const text = parameters.name('after');
  if (text === null) return null;
  if (parameters.name('offset') !== null) throw new BadParameter('after and offset exclude each other');
  const comma = text.indexOf(',');
  const [seq, id] = comma < 0 ? [text, ''] : [text.slice(0, comma), text.slice(comma + 1)];
  return { seq: seqOf(seq, 'the seq of after'), target: ulidOf(id, 'the id of after') };
}

function waitOf(parameters: QueryParameters): number {
  const text = parameters.name('waitMs');
  const waitMs = text === null ? 0 : int32(text, 'waitMs');
  const { pollWaitMsMax } = edgeQueueLimits;
  if (waitMs >= 0 && waitMs <= pollWaitMsMax) return waitMs;
  throw new BadParameter(`waitMs must be in 0..${pollWaitMsMax}, got ${waitMs}`);
}

/** GET …/partitions/{partition}/poll */
export function pollQueue(call: Call): void {
  const exchange = edgeExchangeOf(call);
  readingQuery(exchange, call.query, (parameters) => {
    const { engine, supervisor } = exchange.services;
    const limit = limitOf(parameters, edgeQueueLimits.pollMax, edgeQueueLimits.pollDefault);
    const compound = compoundOf(parameters);
    const offset = optionalSeq(parameters, 'offset');
    const until = parameters.name('until') === 'now' ? 'now' : optionalSeq(parameters, 'until');
    const waitMs = waitOf(parameters);
    const writeSeq = seqWriter(parameters);
    const [database, queue, partitionText] = call.names;
    const partition = int32(partitionText, 'partition');
    if (!supervisor.hasRoomForAnswer()) {
      exchange.failWithoutRoom();
      return;
    }
    // A poll that waits is supervised only from its answer on.
    if (waitMs === 0) supervisor.handedOver(exchange);
    const after = compound?.seq ?? offset;
    const afterTarget = compound?.target ?? null;
    const form = { partition, offset: after, lastId: afterTarget, writeSeq };
    const cancel = engine.edgeQueues.poll(
      { database, queue, partition, limit, after, afterTarget, until },
      waitMs,
      new HeldReply<PolledPage>(exchange, (writer, page) => writePageV1(writer, page, form)),
    );
    if (waitMs > 0) exchange.cancelWith(cancel);
  });
}

/** DELETE …/partitions/{partition}/messages */
export function commitQueue(call: Call): void {
  const exchange = edgeExchangeOf(call);
  readingQuery(exchange, call.query, (parameters) => {
    const [database, queue, partitionText] = call.names;
    const partition = int32(partitionText, 'partition');
    const offset = optionalSeq(parameters, 'offset');
    if (offset === null) throw new BadParameter('offset is required');
    const mark = parameters.name('watermark');
    if (mark !== null && !/^\d{1,15}$/.test(mark)) throw new BadParameter('watermark must come from an earlier poll');
    const watermark = mark === null ? Number.POSITIVE_INFINITY : Number(mark);
    const id = parameters.name('id');
    const target = id === null ? null : ulidOf(id, 'id');
    exchange.services.engine.edgeQueues.commit(
      { database, queue, partition, offset, target, watermark },
      jsonReply(exchange, ({ committed }): CommittedV1 => ({ namespace: database, queue, partition, committed })),
    );
  });
}
