/** /queue/v1 */

import type { CommittedV1, PurgedV1 } from '@lanemq/protocol';
import * as v from 'valibot';
import type { ScannedEnqueue } from '../../codec/mod.ts';
import {
  type EdgeTarget,
  type EnqueueOutcome,
  edgeQueueLimits,
  isListed,
  type QueueDepth,
  type Refusal,
  readTarget,
  type Seq,
} from '../../core/mod.ts';
import type { Reply } from '../../engine/mod.ts';
import type { Call, Handler } from '../../http/call.ts';
import { endpoint, onlyIfReady } from '../../http/endpoint.ts';
import { BadParameter } from '../../http/exchange/bad-input.ts';
import * as field from '../../http/exchange/body-schema.ts';
import { actionbaseErrors } from '../../http/exchange/error-format.ts';
import type { QueryParameters } from '../../http/exchange/query-parameters.ts';
import { admitLargeResponse, ok } from '../../http/exchange/read-route.ts';
import {
  EdgeWriteExchange,
  edgeBodyOptions,
  edgeExchangeOf,
  HeldReply,
  int32,
  limitOf,
  readingQuery,
  seqOf,
  wordOf,
} from './http-exchange.ts';
import {
  partitionsV1Json,
  queueV1Json,
  queueV1ListJson,
  type SeqWriter,
  writeBareSeq,
  writeEnqueued,
  writePageV1,
  writeQueueV1Depth,
  writeQuotedSeq,
} from './http-queue-json.ts';
import * as operations from './operations.ts';
import type { PolledPage } from './views.ts';

const whole = field.integer('{name} must be a whole number');
const newQueue = field.object({
  queue: field.string,
  storage: field.string,
  partitions: v.optional(whole, edgeQueueLimits.partitionsDefault),
  dedupWindowMs: v.optional(whole, edgeQueueLimits.dedupMsDefault),
});

/** POST …/queues */
export const createQueue = endpoint({
  errors: actionbaseErrors,
  body: { ...edgeBodyOptions, schema: newQueue },
  input: ({ names: [database], body: { dedupWindowMs: dedupMs, ...body } }) => ({ database, ...body, dedupMs }),
  operation: operations.createQueue,
  respond: (record) => ok(queueV1Json(record)),
});

/** GET …/queues/{queue} */
export const getQueue = endpoint({
  errors: actionbaseErrors,
  input: ({ names: [database, queue] }) => ({ database, queue }),
  operation: operations.getQueue,
  respond: (record) => ok(queueV1Json(record)),
});

/** GET …/queues/{queue}/partitions */
export const getPartitions = endpoint({
  errors: actionbaseErrors,
  input: ({ names: [database, queue] }) => ({ database, queue }),
  operation: operations.getQueue,
  respond: (record) => ok(partitionsV1Json(record)),
});

/** PUT …/queues/{queue}/enable and …/disable */
export function setActive(active: boolean): Handler {
  return endpoint({
    errors: actionbaseErrors,
    input: ({ names: [database, queue] }) => ({ database, queue, active }),
    operation: operations.setQueueActive,
    respond: (record) => ok(queueV1Json(record)),
  });
}

/** DELETE …/queues/{queue} */
export function deleteEdgeQueue(call: Call): void {
  const [database, queue] = call.names;
  const exchange = edgeExchangeOf(call);
  exchange.services.supervisor.handedOver(exchange);
  exchange.invoke(
    operations.deleteQueue,
    { database, queue },
    {
      caller: exchange.caller,
      encode: () => exchange.keepResponse(204, new Uint8Array(0)),
      send: (failure) => {
        if (failure === null) exchange.answerEmpty();
        else exchange.refuse(failure);
      },
    },
  );
}

/** DELETE …/queues/{queue}/messages */
export const purgeQueue = endpoint({
  errors: actionbaseErrors,
  input: ({ names: [database, queue], exchange }) => {
    if (new URLSearchParams(exchange.call.query).has('offset'))
      throw new BadParameter('nothing was deleted: this route purges the queue. To commit an offset, name a partition');
    return { database, queue };
  },
  operation: operations.purge,
  respond: ({ purged }, { database, queue }) => ok({ namespace: database, queue, purged } satisfies PurgedV1),
});

/** GET …/queues */
export const listEdgeQueues = endpoint({
  errors: actionbaseErrors,
  input: ({ names: [database] }) => database,
  operation: operations.listQueues,
  respond: (queues, _, { exchange }) =>
    ok(queueV1ListJson(queues.filter(({ record }) => isListed(exchange.caller, record.name)))),
});

/** GET …/queues/{queue}/depth */
export function getDepth(call: Call): void {
  const [database, queue] = call.names;
  const exchange = edgeExchangeOf(call);
  readingQuery(exchange, call.query, (parameters) => {
    const writeSeq = seqWriter(parameters);
    const reply = new HeldReply<QueueDepth>(exchange, (writer, found) => writeQueueV1Depth(writer, found, writeSeq));
    exchange.services.supervisor.handedOver(exchange);
    exchange.invoke(operations.queueDepth, { database, queue }, reply);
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
      const seqMayBeString = wordOf(parameters, 'longs', ['string']) !== null;
      this.services.engine.run(operations.scanEnqueue, { body, seqMayBeString }, (scanned) => this.#run(scanned));
    });
    if (this.answered) this.releaseBody();
  }

  #run(scanned: ScannedEnqueue): void {
    if (!scanned.ok) {
      this.refuseBody(scanned.isTooLarge ? 'body_too_large' : 'bad_request', scanned.message);
      return;
    }
    this.services.supervisor.handedOver(this);
    const [database, queue] = this.call.names;
    this.invoke(operations.enqueue, { database, queue, items: scanned.items }, this);
  }

  encode(outcome: EnqueueOutcome): void {
    if (this.answered) return;
    const { writer } = this.services;
    writer.reset();
    writeEnqueued(writer, outcome);
    this.#answer = this.services.takeAnswer();
    this.keepResponse(200, this.#answer);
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

/** `after=<seq>,<id>`; null when it was not sent. */
function compoundOf(parameters: QueryParameters): { readonly seq: Seq; readonly target: EdgeTarget } | null {
  const text = parameters.name('after');
  if (text === null) return null;
  if (parameters.name('offset') !== null) throw new BadParameter('after and offset exclude each other');
  const comma = text.indexOf(',');
  const [seq, id] = comma < 0 ? [text, ''] : [text.slice(0, comma), text.slice(comma + 1)];
  return { seq: seqOf(seq, 'the seq of after'), target: readTarget(id) };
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
    const { supervisor, waitMemory } = exchange.services;
    const limit = limitOf(parameters, edgeQueueLimits.pollMax, edgeQueueLimits.pollDefault);
    const compound = compoundOf(parameters);
    const offset = optionalSeq(parameters, 'offset');
    const until = parameters.name('until') === 'now' ? 'now' : optionalSeq(parameters, 'until');
    const askedMs = waitOf(parameters);
    const isWaitRefused = askedMs > 0 && waitMemory.hasTooManyConnections;
    const waitMs = isWaitRefused ? 0 : askedMs;
    const writeSeq = seqWriter(parameters);
    const [database, queue, partitionText] = call.names;
    const partition = int32(partitionText, 'partition');
    if (!admitLargeResponse(exchange)) return;
    if (!exchange.admitWait(waitMs > 0)) return;
    // A poll that waits is supervised only from its answer on.
    if (waitMs === 0) supervisor.handedOver(exchange);
    const after = compound?.seq ?? offset;
    const afterTarget = compound?.target ?? null;
    const form = { partition, offset: after, lastId: afterTarget, writeSeq };
    const reply = new HeldReply<PolledPage>(exchange, (writer, page) => writePageV1(writer, page, form));
    const cancel = exchange.invoke(
      operations.poll,
      { command: { database, queue, partition, limit, after, afterTarget, until }, waitMs },
      isWaitRefused
        ? { ...onlyIfReady(reply, ({ page }) => page.count > 0), reserve: (bytes) => reply.reserve(bytes) }
        : reply,
    );
    if (waitMs > 0 && cancel) exchange.cancelWith(cancel);
  });
}

/** DELETE …/partitions/{partition}/messages */
export const commitQueue = endpoint({
  errors: actionbaseErrors,
  input: ({ names: [database, queue, partitionText], query }) => {
    const partition = int32(partitionText, 'partition');
    const offset = optionalSeq(query, 'offset');
    if (offset === null) throw new BadParameter('offset is required');
    const mark = query.name('watermark');
    if (mark !== null && !/^\d{1,15}$/.test(mark)) throw new BadParameter('watermark must come from an earlier poll');
    const watermark = mark === null ? Number.POSITIVE_INFINITY : Number(mark);
    const id = query.name('id');
    const target = id === null ? null : readTarget(id);
    return { database, queue, partition, offset, target, watermark };
  },
  operation: operations.commit,
  respond: ({ committed }, { database, queue, partition }) =>
    ok({ namespace: database, queue, partition, committed } satisfies CommittedV1),
});
