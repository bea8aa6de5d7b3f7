/** Acks and lease renewals. */
import {
  type AckItem,
  type AckResult,
  type AckStatus,
  type ExtendBody,
  type ExtendResult,
  staleAckText,
} from '@lanemq/protocol';
import { refuseMistake } from '../arguments/mistakes.ts';
import type { ClientContext } from '../context.ts';
import { LaneError } from '../errors.ts';
import { errorText, type Log } from '../log.ts';
import { badArgument, objectIn, pathSegment } from '../transport/answers.ts';
import type { Call, Transport } from '../transport/transport.ts';
import { checkResults, logDropped, type OutgoingAck, resultSettings, withResult } from './results.ts';
import { wholeDelay } from './retry-later.ts';

/** The message of a job has a function under this key, which converts a result as its task does. */
const resultEncoderKey = Symbol.for('lanemq.resultEncoder');
type ResultEncoder = (value: unknown) => Promise<{ readonly result: string; readonly resultError?: string }>;
/** Each resolves once its ack has the result. A task's validator may be asynchronous. */
const pendingResults = new WeakMap<AckItem, Promise<void>>();

/** Fields by which an ack names its message; every delivered message has them. */
export interface Ackable {
  /** Number of the partition, as text. */
  readonly partitionId: string;
  /** Required unless `id` is given. */
  readonly transactionId?: string;
  /** A UUID of version 7. */
  readonly id?: string;
  /** Lease of the delivery. Absent: the ack counts whoever holds the lease. */
  readonly leaseId?: string;
  /** The group; null: queue mode. */
  readonly consumerGroup?: string | null;
  /** Position in the partition. It tells apart messages with the same `transactionId`. */
  readonly offset?: number;
  /** Overrides the status of the call. */
  readonly _status?: AckStatus | boolean;
  /** Overrides the error of the call. */
  readonly _error?: string | Error;
  /** Overrides the result of the call. */
  readonly _result?: unknown;
}

/** Group of an ack and, for other statuses than `completed`, its reason. */
export interface AckContext {
  /** Default: the group in which the message was delivered. */
  readonly group?: string | null;
  /** Kept with the message if it becomes a dead letter. */
  readonly error?: string | Error;
  /** With `failed` or `retry`: the partition waits this long for its next delivery, instead of the queue's backoff. */
  readonly delayMs?: number | undefined;
  /** With `failed`: the number of retries that this message may have, in place of the queue's `retryLimit`. */
  readonly retryLimit?: number | undefined;
  /** With `retry`: the delivery is not counted, because no handler has worked on the message. */
  readonly unhandled?: boolean;
  /** @internal With `retry`: the handler has put off its work, so the job can still expire. */
  readonly deferred?: boolean;
  /** With `retry`: suspends the message for `delayMs`, or until its log has `untilEvents` events. */
  readonly suspend?: boolean;
  /** With `suspend`: a number of entries from outside, counting those that the log has already. */
  readonly untilEvents?: number | undefined;
  /** With `suspend`: JSON of at most 4 KiB, which `status()` shows during the wait. */
  readonly waitsFor?: unknown;
  /** With `completed`: JSON of at most 64 KiB, or 1 MiB with `forgetAfterSeconds`, which `status()` shows. If it cannot be stored, that is logged. */
  readonly result?: unknown;
  /** How long the result is kept, such as `'10m'`. Default `'1h'`. */
  readonly resultTtl?: string;
}

/** Result of the ack of one message. */
export interface SingleAckOutcome extends Omit<AckResult, 'error'> {
  /** Why the ack was refused; absent on success. */
  readonly error?: string;
}

/** Result of the ack of several messages. */
export interface AckOutcome {
  /** True when every message was settled as asked. */
  readonly success: boolean;
  /** Number of messages in the call. */
  readonly processed: number;
  /** One result per message, in input order. */
  readonly results: readonly AckResult[];
  /** The first refusal's text; absent on success. */
  readonly error?: string;
}

/** Result of a renewal. */
export interface RenewOutcome {
  /** Id of the lease; empty when the message had none. */
  readonly leaseId: string;
  /** False: no live lease has this id, or the broker could not be asked. */
  readonly success: boolean;
  /** The earliest new end of the lease as an ISO time; null when nothing was extended. */
  readonly newExpiresAt: string | null;
  /** Partitions whose lease was extended. */
  readonly renewed: number;
  /** Why there was no renewal; absent on success. */
  readonly error?: string;
}

export async function ackMessages(
  client: ClientContext,
  messages: readonly Ackable[],
  status: AckStatus | boolean,
  context: AckContext,
  isLogged = true,
): Promise<AckOutcome> {
  if (messages.length === 0) return { success: true, processed: 0, results: [] };
  const items = ackItems(client.log, messages, status, context);
  const group = context.group === undefined ? commonGroup(messages) : context.group;
  const batchAcks = client.leases.find(items[0].leaseId)?.batchAcks;
  const held = batchAcks?.hold(items);
  if (held) return { success: true, processed: items.length, results: held };
  if (batchAcks) items.push(...batchAcks.releasedBy(items));
  const send = () => sendAcks(client, group, items, { messages });
  const answered = client.transport.calls.add(ownAcks(client, items)?.then(send) ?? send());
  for (const item of items) client.leases.find(item.leaseId)?.ackedByProgram(item, answered);
  const outcome = await answered;
  if (client.conventions.isOutspoken) refuseLateNack(items, outcome.results);
  if (isLogged) warnOfRefused(client, group, items, outcome.results);
  // A caller that sets the limit expects the dead letter.
  const dead = items.filter(
    (item, index) => item.status === 'failed' && item.retryLimit === undefined && outcome.results[index].dlq,
  );
  for (const { transactionId, partitionId, error = 'no reason was given' } of isLogged ? dead : []) {
    const text = `message ${transactionId} of group ${group} has no retries left and is a dead letter now: ${error}`;
    client.log.error('message.dead', text, { group, transactionId, partitionId, error });
  }
  if (items.length === messages.length) return outcome;
  return { ...outcome, processed: messages.length, results: outcome.results.slice(0, messages.length) };
}

/**
 * Resolves when consumers have sent what they had to settle in the same partitions. An ack with `failed` gives back all from the first
 * message on that is not settled yet: it must not overtake those that are. Nor may an ack overtake a progress report.
 * It also waits for the items' results. Undefined: there is nothing to wait for.
 */
export function ownAcks(client: ClientContext, items: readonly AckItem[]): Promise<unknown> | undefined {
  const pending = items.flatMap(({ leaseId, partitionId }) => {
    const lease = client.leases.find(leaseId);
    return lease?.flushProgress(partitionId).concat(lease.ownAcks(partitionId) ?? []) ?? [];
  });
  for (const item of items) {
    const result = pendingResults.get(item);
    if (result !== undefined) pending.push(result);
  }
  return pending.length === 0 ? undefined : Promise.all(pending);
}

/** Any other refused nack is harmless, because its message comes again. This one does not. @throws LaneError `conflict` */
function refuseLateNack(items: readonly AckItem[], results: readonly AckResult[]): void {
  const late = items.find(({ status }, index) => status !== 'completed' && results[index].error === staleAckText);
  if (late === undefined) return;
  const message =
    `the ack '${late.status}' of message ${late.transactionId} has no effect: the message is already completed, or was not delivered. ` +
    'An ack also completes the earlier messages of its partition, so ack them in order, or in one call';
  throw new LaneError({ code: 'conflict', status: 200, message, body: { results } });
}

/** Logs refused acks: programs need not look at the outcome, and refused messages are delivered again. */
function warnOfRefused(
  client: ClientContext,
  group: string | null,
  items: readonly AckItem[],
  results: readonly AckResult[],
): void {
  const refused = results.filter(({ success }) => !success);
  if (refused.length === 0) return;
  const [{ index, transactionId, error }] = refused;
  const { partitionId, status } = items[index];
  const who = group === null ? '' : ` of group ${group}`;
  const more = refused.length === 1 ? '' : ` and ${refused.length - 1} more`;
  const text =
    `the ack '${status}' of message ${transactionId}${who}${more} was refused: ${error}. A lease ends ` +
    "with a nack or 'dlq' ack in its partition, a seek or a deletion, or it expires: client.renew(message) extends the lease";
  client.log.warn('ack.refused', text, { group, transactionId, partitionId, error });
}

/** How acks are sent. */
export interface SendingAcks {
  /** As in {@link Call}. */
  readonly callerRepeats?: boolean;
  /** For the span, if the messages do not name it. */
  readonly queue?: string;
  /** The items' messages, for their trace contexts. */
  readonly messages?: readonly Ackable[];
}

function operationOf(items: readonly AckItem[]): 'ack' | 'nack' {
  return items.every(({ status }) => status === 'completed') ? 'ack' : 'nack';
}

/** Sends the acks of one group. An answer of an unknown shape counts as a refusal of all of them. */
export async function sendAcks(
  client: ClientContext,
  group: string | null,
  items: readonly AckItem[],
  { callerRepeats = false, messages = items, queue }: SendingAcks = {},
): Promise<AckOutcome> {
  const leases = items.map(({ leaseId }) => client.leases.find(leaseId));
  for (const [index, lease] of leases.entries()) lease?.ackSent(items[index].partitionId);
  let results: AckResult[] = [];
  try {
    const send = () => client.acks.send(group, items, callerRepeats);
    results = await (client.tracing?.settle(operationOf(items), { queue, group }, messages, send) ?? send());
    checkResults(client.log, items, results);
  } finally {
    for (const [index, lease] of leases.entries()) {
      lease?.ackAnswered(items[index].partitionId, results[index]?.leaseReleased === true);
    }
  }
  const refusal = results.find((result) => !result.success);
  const outcome = { success: refusal === undefined, processed: items.length, results };
  return refusal?.error == null ? outcome : { ...outcome, error: refusal.error };
}

/** The items of an ack that the application makes. */
export function ackItems(
  log: Log,
  messages: readonly Ackable[],
  status: AckStatus | boolean,
  { error, delayMs, retryLimit, unhandled, deferred, suspend, untilEvents, waitsFor, result, resultTtl }: AckContext,
): OutgoingAck[] {
  const settings = resultSettings(resultTtl === undefined ? {} : { ttl: resultTtl });
  const items = messages.map((message) => {
    const item = ackItem(
      message,
      statusWord(message._status ?? status),
      (message._error ?? error) as string | undefined,
    );
    if (suspend && item.status === 'retry')
      return {
        ...item,
        suspend,
        ...(untilEvents !== undefined && { untilEvents }),
        ...(waitsFor !== undefined && { waitsFor }),
      };
    if (retryLimit !== undefined && item.status === 'failed') return { ...item, retryLimit };
    if (unhandled && item.status === 'retry') return { ...item, unhandled };
    if (deferred && item.status === 'retry') return { ...item, deferred };
    if (item.status !== 'completed') return item;
    const value = message._result ?? result;
    const encode: ResultEncoder | undefined = value == null ? undefined : Reflect.get(message, resultEncoderKey);
    if (encode === undefined) return withResult(log, item, value, settings);
    const adding = encode(value).then(({ result: text, resultError }) => {
      if (resultError !== undefined) logDropped(log, item, resultError);
      Object.assign(item, withResult(log, item, text, { ...settings, asText: true }));
    });
    pendingResults.set(item, adding);
    return item;
  });
  if ((suspend || untilEvents !== undefined) && !items.some((item) => 'suspend' in item))
    refuseMistake(log, `${suspend ? 'suspend needs' : 'untilEvents needs suspend and'} the status 'retry'`);
  // With a boolean, or 'dlq' for the last attempt, the same call also makes the nack that these options are for.
  const isNeverFailed =
    typeof status === 'string' && status !== 'dlq' && items.every((item) => item.status !== 'failed');
  if (retryLimit !== undefined && isNeverFailed) refuseMistake(log, "retryLimit needs the status 'failed'");
  if (delayMs === undefined) return items;
  const delay = { delayMs: wholeDelay(delayMs) };
  const isReturned = (item: AckItem): boolean => item.status === 'failed' || item.status === 'retry';
  if (status === 'completed' && items.every((item) => item.status === 'completed'))
    refuseMistake(log, "a completed message does not come again after delayMs: use the status 'retry' or 'failed'");
  return items.map((item) => (isReturned(item) ? { ...item, ...delay } : item));
}

/** @throws LaneError `bad_argument` when the message lacks its partitionId, or both transactionId and id. */
export function ackItem(message: Ackable, status: AckStatus, error?: string): AckItem {
  const { transactionId = message.id, partitionId, leaseId, offset } = message;
  if (transactionId === undefined || partitionId === undefined) {
    throw badArgument('a message needs a partitionId and a transactionId (or id) to be acked');
  }
  return {
    transactionId,
    partitionId,
    status,
    ...(leaseId === undefined ? {} : { leaseId }),
    ...(offset === undefined ? {} : { offset }),
    ...(error === undefined ? {} : { error }),
  };
}

/** Extends a lease to end at least `seconds` from now. */
export async function extendLease(
  transport: Transport,
  leaseId: string,
  seconds: number,
  how: Pick<Call, 'signal' | 'attempts' | 'timeoutMillis' | 'headers'> = {},
): Promise<ExtendResult> {
  const path = `/api/v1/lease/${pathSegment(leaseId)}/extend`;
  const body: ExtendBody = { seconds };
  return objectIn(await transport.send({ method: 'POST', path, body, hasKey: false, ...how }));
}

/** As {@link extendLease}, but never throws: a failure is in the outcome. */
export async function renewLease(transport: Transport, leaseId: string, seconds: number): Promise<RenewOutcome> {
  const none = { leaseId, success: false, newExpiresAt: null, renewed: 0 };
  try {
    const result: Partial<ExtendResult> = await extendLease(transport, leaseId, seconds);
    if (result.success !== true) return { ...none, error: result.error ?? 'no live lease has this id' };
    return { leaseId, success: true, newExpiresAt: result.newExpiresAt ?? null, renewed: result.renewed ?? 0 };
  } catch (error) {
    return { ...none, error: errorText(error) };
  }
}

function statusWord(status: AckStatus | boolean): AckStatus {
  return typeof status === 'string' ? status : status ? 'completed' : 'failed';
}

export function commonGroup(messages: readonly Ackable[]): string | null {
  const group = messages[0].consumerGroup ?? null;
  if (messages.every((message) => (message.consumerGroup ?? null) === group)) return group;
  throw badArgument('messages of two groups cannot be acked in one call');
}
