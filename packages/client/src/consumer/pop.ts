/** Pops: requests for messages, and their answers. */
import { binaryForms, type Delivery, type FilterCondition, shardHints, type WireMessage } from '@lanemq/protocol';
import { refuseMistake } from '../arguments/mistakes.ts';
import type { ClientContext } from '../context.ts';
import type { RetryPolicy } from '../conventions.ts';
import { isLaneError, LaneError } from '../errors.ts';
import { isProcess } from '../host.ts';
import { filterParameter } from '../queues/filters.ts';
import { type StandardSchema, validated } from '../queues/schema.ts';
import { arrayIn, badArgument, objectIn, pathSegment } from '../transport/answers.ts';
import { textsIn } from '../transport/json-text.ts';
import { hasNoMessages, waitInQuery } from '../transport/long-poll.ts';
import { strictHeaders } from '../transport/strict.ts';
import type { Answer, BinaryForm, Call } from '../transport/transport.ts';
import { zstd } from '../transport/zstd.ts';
import { sendAcks } from './ack.ts';
import { readPopped } from './binary-pop.ts';
import { consumerName } from './consumer-name.ts';
import type { LeaseKeeper } from './lease.ts';
import { Message } from './message.ts';
import type { PopId } from './pop-ids.ts';
import { type PopStop, popUntil } from './pop-stop.ts';
import { defaultStartMistake } from './start-check.ts';
import { confirmHeaders } from './start-window.ts';
import { admitSuspect } from './suspects.ts';

const firstShardName = shardHints.firstShard.toLowerCase();

/** Where a pop looks for messages. */
export interface PopTarget {
  /** Empty: by `namespace` and `task`. */
  readonly queue: string;
  /** null: any partition of the queue. */
  readonly partition: string | null;
  /** null: the queue's default group. */
  readonly group: string | null;
  readonly namespace: string | null;
  readonly task: string | null;
}

/** Options of a pop. */
export interface PopSettings {
  /** For a task worker, which has its lease confirmed before a late start. */
  readonly confirms?: boolean;
  /** With it, the caller has to call `take` of a response with messages. */
  readonly keeper?: LeaseKeeper | undefined;
  /** The queues that share this long poll. It is not retried. */
  readonly anyOf?: readonly string[];
  /** 0: the broker chooses. */
  readonly batch: number;
  readonly partitions: number | null;
  readonly autopilot: boolean;
  readonly wait: boolean;
  readonly timeoutMillis: number;
  readonly leaseSeconds: number | null;
  readonly subscriptionMode: string | null;
  readonly subscriptionFrom: string | null;
  readonly commitOnDelivery: boolean;
  readonly conflation: boolean;
  readonly where: readonly FilterCondition[] | null;
  /** null: the broker's default. */
  readonly retryPolicy: RetryPolicy | null;
  /**
   * Name of the last poll that came back empty; `0` at the first poll, absent for a single pop. A new group also gets
   * the messages pushed between the two polls.
   */
  readonly continues?: string;
  /** Each partition is handled by itself, so retried messages need no pop of their own. */
  readonly sharesRetries?: boolean;
  /** Most messages from one partition; null: as many as `batch`. */
  readonly perPartition?: number | null;
  /** Messages get a `payloadText`. */
  readonly keepsPayloadText?: boolean;
}

/** A queue that a stream reads. `T` is the type of its payloads. */
export interface SourceQueue<T = unknown> {
  readonly context: ClientContext;
  readonly target: PopTarget;
  readonly pop: PopSettings;
  readonly concurrency: number;
  readonly schema: StandardSchema<unknown, T> | null;
}

/** Values that the broker chose, where the pop left them open. */
export interface AutopilotChoice {
  /** Partitions per pop. */
  readonly partitions?: number;
  /** Messages per pop. */
  readonly batch?: number;
  /** Pause after an empty poll, in milliseconds. */
  readonly waitMillis?: number;
}

export interface PopAnswer {
  readonly queue?: string | undefined;
  /** With `confirms`: how long the pop has waited at the broker, as far as that says. */
  readonly waitedMillis?: number;
  readonly messages: readonly WireMessage[];
  /** null: the answer does not say. */
  readonly autopilot: AutopilotChoice | null;
  /** How long the lease lasts; null: the answer does not say. */
  readonly leaseMillis: number | null;
  /** Name of this poll, for `continues` of the next one; null: none. */
  readonly name: string | null;
  readonly isRateLimited?: boolean;
  /** Null: the queue has no accounts. */
  readonly accountSeparator?: string | null;
  /** Returns false if the keeper has cancelled the pop, whose messages must then be ignored. */
  readonly take?: (() => boolean) | undefined;
}

const popGraceMillis = 5000;
const readPoppedWithTexts: BinaryForm['read'] = (bytes, parse) => readPopped(bytes, parse, true);

function poppedForm(keepsTexts = false): BinaryForm {
  const parameters = zstd() === null ? '' : binaryForms.poppedFrames;
  return { type: binaryForms.popped, parameters, read: keepsTexts ? readPoppedWithTexts : readPopped };
}

export function affinityKeyOf(target: PopTarget): string {
  const group = target.group ?? '__QUEUE_MODE__';
  if (target.queue === '') return `${target.namespace ?? ''}:${target.task ?? ''}:${group}`;
  return `${target.queue}:${target.partition ?? '*'}:${group}`;
}

/**
 * `isConsumer`: the answer tells the length of the lease, and the caller repeats failed polls by itself.
 *
 * @throws LaneError; `conflation_unsupported` when conflation was asked for and is not in force.
 */
export async function popMessages(
  context: ClientContext,
  target: PopTarget,
  settings: PopSettings,
  stop: PopStop,
  isConsumer = false,
): Promise<PopAnswer> {
  // What is acked on delivery can neither be delivered again nor returned.
  const ids = settings.commitOnDelivery ? null : context.popIds;
  for (;;) {
    const id = ids?.begin(settings.keeper);
    let answer: PopAnswer | null;
    try {
      answer = await popOnce(context, target, settings, stop, isConsumer, id);
    } catch (error) {
      const mayHaveLease = error instanceof LaneError && (error.outcomeUnknown || error.code === 'bad_answer');
      const cancelled = id && (mayHaveLease ? ids?.cancel(id) : ids?.end(id));
      // After a stop, the process may end. A single pop rejects at once, and only `close` waits.
      if (cancelled instanceof Promise && stop.signal.aborted) {
        const awaited = context.transport.calls.add(cancelled);
        if (isConsumer) await awaited;
      }
      throw error;
    }
    const leaseId = answer?.messages[0]?.leaseId;
    if (ids && id?.take && answer?.messages.length) return { ...answer, take: () => ids.end(id, leaseId) };
    if (id) ids?.end(id, leaseId);
    if (answer !== null) return answer;
  }
}

/** Resolves null if it has returned a message that this process must not handle now. */
async function popOnce(
  context: ClientContext,
  target: PopTarget,
  settings: PopSettings,
  { signal, cut }: PopStop,
  isConsumer: boolean,
  popId: PopId | undefined,
): Promise<PopAnswer | null> {
  const { wait, timeoutMillis, anyOf } = settings;
  const mistake = context.conventions.isOutspoken ? defaultStartMistake(target.group, settings) : undefined;
  if (mistake !== undefined) throw badArgument(mistake);
  const route = anyOf ? '/api/v1/pop/queues' : popPath(target);
  const path = `${route}?${popQuery(target, settings, isConsumer, context.conventions.namesItself)}`;
  const longPoll = {
    waitMillis: timeoutMillis,
    shortened: waitInQuery(path, 'timeout'),
    isEmpty: (body: unknown) => !isConsumer && hasNoMessages(body),
  };
  const { queue, group, partition } = target;
  const { shards } = context.transport;
  const [firstShard, shard = shards.ofPartition(queue, partition ?? '')] =
    partition === null ? shards.takeTurn(queue, group) : [];
  // A task worker pops as the default group, which has no start to choose.
  const own = settings.confirms ? confirmHeaders : strictHeaders(context.log);
  const headers = firstShard === undefined ? own : { ...own, [firstShardName]: String(firstShard) };
  const call: Call = {
    method: 'GET',
    path,
    signal,
    cut: popId === undefined ? cut : undefined,
    popId,
    waiting: wait,
    consumes: true,
    callerRepeats: isConsumer,
    affinityKey: affinityKeyOf(target),
    shard,
    headers,
    ...(anyOf && { handlesError: () => true }),
    ...(context.conventions.usesBinaryForms ? { accepts: poppedForm(settings.keepsPayloadText) } : {}),
    ...(wait ? { timeoutMillis: timeoutMillis + popGraceMillis, longPoll } : {}),
  };
  let answer: Answer;
  try {
    answer = await (settings.where === null ? context.transport.send(call) : sendFiltered(context, target, call));
  } catch (error) {
    throw isLaneError(error, 'start_required') ? badArgument(String(error.body['error'])) : error;
  }
  const name = answer.headers.get('lanemq-pop');
  if (anyOf === undefined) shards.learn(queue, answer);
  if (answer.body === null) return { messages: [], autopilot: null, leaseMillis: null, name };
  const body = objectIn<Partial<Delivery>>(answer);
  const messages = arrayIn<WireMessage>(answer, body.messages);
  if (messages.length > 0) shards.delivered(queue, group, messages[0].partition, messages[0].leaseId, firstShard);
  // A binary response has no text, and its reader has set them.
  if (settings.keepsPayloadText && answer.text !== '') {
    for (const [index, payloadText] of textsIn(answer.text, ['messages'], 'data').entries()) {
      Object.assign(messages[index], { payloadText });
    }
  }
  if (settings.conflation && body.conflation !== true) {
    if (context.conventions.isOutspoken) await release(context, target, messages);
    refuseUnconflated(context, target, body, answer.status);
  }
  if (body.suspect === true && !admitSuspect(messages[0].leaseId)) {
    await release(context, target, messages);
    return null;
  }
  if (body.suspect === true) Object.assign(messages[0], { isSuspect: true });
  const leaseMillis = typeof body.leaseMs === 'number' ? body.leaseMs : null;
  return {
    messages,
    queue: body.queue,
    autopilot: autopilotOf(body.autopilot),
    leaseMillis,
    name,
    waitedMillis: Number(answer.headers.get('lanemq-waited')) || 0,
    isRateLimited: body.rateLimited === true,
    accountSeparator: answer.headers.get('lanemq-account-separator'),
  };
}

/** Has the broker register the group, or refuse it as new, and keeps no message. */
export async function registerGroup(
  context: ClientContext,
  target: PopTarget,
  settings: PopSettings,
  signal: AbortSignal | undefined,
): Promise<void> {
  const probe = { ...settings, batch: 1, partitions: 1, wait: false, commitOnDelivery: false };
  const { messages } = await popUntil(signal, false, (stop) => popMessages(context, target, probe, stop, true));
  if (messages.length > 0) await release(context, target, messages);
}

async function sendFiltered(context: ClientContext, target: PopTarget, call: Call) {
  const { queue, group } = target;
  if (queue === '' || !group)
    throw badArgument('a filter needs a queue and a group: client.queue(…).group(…).where(…)');
  const shared = {
    signal: call.signal,
    affinityKey: affinityKeyOf(target),
    callerRepeats: call.callerRepeats === true,
  };
  try {
    return await context.transport.send(call);
  } catch (error) {
    if (error instanceof LaneError && (error.status === 414 || error.status === 431)) {
      const { code, status, outcomeUnknown } = error;
      const advice = 'raise that limit, or shorten the filter';
      const message = `a proxy refused the pop's URL of ${call.path.length} bytes: ${advice}`;
      throw new LaneError({ code, status, message, outcomeUnknown, cause: error });
    }
    if (!isLaneError(error, 'queue_not_found')) throw error;
    // Other pops create their queue, so that a consumer can start before its producer.
    await context.transport.send({ ...shared, method: 'POST', path: '/api/v1/configure', body: { queue } });
    return await context.transport.send(call);
  }
}

/** Returns messages without counting their delivery. If that fails, they come again when the lease expires. */
async function release(context: ClientContext, { group }: PopTarget, messages: readonly WireMessage[]): Promise<void> {
  const heads = messages.filter(({ partitionId }, i) => partitionId !== messages[i - 1]?.partitionId);
  const items = heads.map(
    ({ transactionId, partitionId, leaseId }) =>
      ({ transactionId, partitionId, leaseId, status: 'retry', unhandled: true }) as const,
  );
  await sendAcks(context, group, items, { callerRepeats: true }).catch(() => {});
}

/** A delivered message for handlers, with its payload checked. @throws LaneError `bad_payload`. */
export async function readMessage<T>(
  context: ClientContext,
  schema: StandardSchema | null,
  wire: WireMessage,
  queue: string,
): Promise<Message<T>> {
  const data = schema === null ? wire.data : await validated(schema, wire.data);
  return new Message<T>(context, wire, data as T, queue);
}

/**
 * The messages whose payload passes the schema. Under a lease, a partition's messages end before its first invalid one,
 * which an ack of a later message would complete.
 */
export async function readValid<T>(
  context: ClientContext,
  schema: StandardSchema | null,
  delivered: readonly WireMessage[],
  queue: string,
) {
  const valid: WireMessage[] = [];
  const messages: Message<T>[] = [];
  const refused: { wire: WireMessage; error: unknown }[] = [];
  if (schema === null) {
    const all = delivered.map((wire) => new Message<T>(context, wire, wire.data as T, queue));
    return { valid: delivered, messages: all, refused };
  }
  for (const wire of delivered) {
    if (wire.leaseId !== '' && refused.some((earlier) => earlier.wire.partitionId === wire.partitionId)) continue;
    try {
      messages.push(await readMessage<T>(context, schema, wire, queue));
      valid.push(wire);
    } catch (error) {
      refused.push({ wire, error });
    }
  }
  return { valid, messages, refused };
}

function refuseUnconflated(context: ClientContext, target: PopTarget, body: Partial<Delivery>, status: number): void {
  if (body.conflationConflict !== true) {
    const message = 'conflation was requested, but the broker did not confirm it';
    throw new LaneError({ code: 'conflation_unsupported', status, message });
  }
  const { queue, group } = target;
  const advice = 'remove conflation(), or use a new group';
  refuseMistake(context.log, `group ${group} of queue ${queue} was created without conflation: ${advice}`);
}

function autopilotOf(value: unknown): AutopilotChoice | null {
  if (typeof value !== 'object' || value === null) return null;
  const { partitions, batch, waitMs } = value as Record<'partitions' | 'batch' | 'waitMs', unknown>;
  return {
    ...(typeof partitions === 'number' ? { partitions } : {}),
    ...(typeof batch === 'number' ? { batch } : {}),
    ...(typeof waitMs === 'number' ? { waitMillis: waitMs } : {}),
  };
}

function popPath(target: PopTarget): string {
  if (target.queue !== '') {
    const pinned = target.partition === null ? '' : `/partition/${pathSegment(target.partition || 'Default')}`;
    return `/api/v1/pop/queue/${pathSegment(target.queue)}${pinned}`;
  }
  if (target.partition !== null) throw badArgument('a pop of one partition needs the name of its queue');
  if (target.namespace !== null || target.task !== null) return '/api/v1/pop';
  throw badArgument('a pop needs the name of a queue, or a namespace or task');
}

function popQuery(
  target: PopTarget,
  settings: PopSettings,
  tellsLease: boolean,
  namesItself: boolean,
): URLSearchParams {
  const query = new URLSearchParams();
  const { autopilot, batch, partitions } = settings;
  if (batch > 0) query.set('batch', String(batch));
  else if (!autopilot) query.set('batch', '1');
  query.set('wait', String(settings.wait));
  query.set('timeout', String(settings.timeoutMillis));
  if (target.group !== null) query.set('consumerGroup', target.group);
  if (namesItself && isProcess) query.set('consumer', consumerName());
  const bothSet = batch > 0 && partitions !== null;
  // A consumer states a width of 1 too: for a conflating group, the broker's default is the batch size.
  if (partitions !== null && (partitions > 1 || (autopilot && (tellsLease || !bothSet))))
    query.set('partitions', String(partitions));
  if (target.queue === '') {
    if (target.namespace !== null) query.set('namespace', target.namespace);
    if (target.task !== null) query.set('task', target.task);
  }
  if (settings.leaseSeconds !== null) query.set('leaseSeconds', String(settings.leaseSeconds));
  if (settings.subscriptionMode !== null) query.set('subscriptionMode', settings.subscriptionMode);
  if (settings.subscriptionFrom !== null) query.set('subscriptionFrom', settings.subscriptionFrom);
  if (settings.commitOnDelivery) query.set('autoAck', 'true');
  else if (settings.retryPolicy !== null) query.set('retryPolicy', settings.retryPolicy);
  if (tellsLease) query.set('tellLease', 'true');
  if (settings.sharesRetries === true) query.set('each', 'true');
  if (settings.perPartition) query.set('perPartition', String(settings.perPartition));
  if (settings.continues !== undefined) query.set('continues', settings.continues);
  if (settings.where !== null) query.set('where', filterParameter(settings.where));
  if (settings.anyOf) query.set('anyOf', JSON.stringify(settings.anyOf));
  if (settings.conflation) query.set('conflation', 'true');
  if (autopilot && !bothSet) query.set('autopilot', 'true');
  return query;
}
