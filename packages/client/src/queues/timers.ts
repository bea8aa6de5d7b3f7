/** Timers: messages that the broker pushes later, unless they are cancelled before. */

import type {
  MessageHeaders,
  TimerAgenda,
  TimerCount,
  TimerMissedRuns,
  TimerOperationBody,
  TimerPage,
  TimerPeek,
  TimerResult,
  TimerRow,
} from '@lanemq/protocol';
import { checkMethods } from '../arguments/check-methods.ts';
import * as signatures from '../arguments/signatures.ts';
import { durationMillis } from '../duration.ts';
import { type OutgoingItem, validateOutgoing } from '../producer/push.ts';
import { arrayIn, badArgument, checkName, objectIn, pathSegment, queryOf, shown } from '../transport/answers.ts';
import { snapshot } from '../transport/snapshot.ts';
import type { Transport } from '../transport/transport.ts';
import type { QueueBuilder } from './queue-builder.ts';
import type { Mode } from './queue-calls.ts';
import type { StandardSchema } from './schema.ts';

/**
 * When a timer fires: after a length of time such as `'3d'`, or in milliseconds; at a time (a `Date`, ISO-8601, or milliseconds
 * since 1970); again and again, with a length of time between two runs; or at the times of a cron expression.
 */
export type TimerTime =
  | { readonly delay: string }
  | { readonly delayMs: number }
  | { readonly dueAt: Date | number | string }
  | ({
      readonly every: string;
      /** The first run. Default: one length of time from now. */
      readonly dueAt?: Date | number | string;
    } & TimerRuns)
  | ({
      /** Five fields, or six with seconds first. */
      readonly cron: string;
      /** Such as `Europe/Rome`. Default: `UTC`. */
      readonly timeZone?: string;
    } & TimerRuns);

/** For timers that run again and again. */
export interface TimerRuns {
  /**
   * What becomes of the runs that the broker could not fire in time, because it was down: `skip` leaves out those that are more
   * than a minute late; `once`, the default, makes one message of all; `all` makes a message of each.
   */
  readonly missed?: TimerMissedRuns;
}

/** Options of a new timer beside its time. */
export interface TimerOptions {
  /**
   * transactionId of the message. If it is known to the partition when the timer fires, no second message is stored. Of a timer
   * that runs again, each message has it with `@` and the time of its run, in milliseconds since 1970. Default: a new UUID of version 7.
   */
  readonly transactionId?: string;
  /** Headers of the message, as in a push. */
  readonly headers?: MessageHeaders;
}

/** A timer that was scheduled. */
export interface ScheduledTimer {
  /** `rescheduled`: it took the place of another with the same queue and key. */
  readonly status: 'scheduled' | 'rescheduled';
  /** As the message will have it. */
  readonly transactionId: string;
  /** Id of the message that the timer will push, the first one if it runs again. */
  readonly messageId: string;
  /** ISO time before which it does not fire. */
  readonly deliverAt: string;
}

/** Result of cancelling a timer. */
export interface CancelledTimer {
  /** True: the timer will not fire. False: there is none; it may have fired before. */
  readonly cancelled: boolean;
  /** Of the message that will not come; missing when there was no timer. */
  readonly transactionId?: string;
}

/** A timer that has not fired yet, with its value. */
export interface PendingTimer<T = unknown> extends TimerRow {
  /** Missing when the queue is encrypted. */
  readonly value?: T;
}

/** Any queue of the client: timers take its name and partition. */
type AnyQueue<In> = QueueBuilder<In, unknown, Mode> | QueueBuilder<In, unknown>;

function partitionOf<In>(queue: AnyQueue<In>): string | null {
  const { partition } = queue.source().target;
  return partition === '' ? 'Default' : partition;
}

function cancelledIn<In>(queue: AnyQueue<In>): string | null {
  const effect = 'a timer pushes for every group';
  queue.checkScope({ call: 'timers.cancel()', ignores: ['group', 'where'], effect, isDestructive: true });
  return partitionOf(queue);
}

function timeFields(time: TimerTime): Partial<TimerOperationBody> {
  const given = ['delay', 'delayMs', 'every', 'cron'].filter((name) => Object.hasOwn(time ?? {}, name));
  const hasDate = Object.hasOwn(time ?? {}, 'dueAt');
  if (given.length > 1 || (given.length === 0 && !hasDate) || (hasDate && given.length === 1 && given[0] !== 'every')) {
    throw badArgument('a timer takes one of delay, delayMs, dueAt, every and cron, which says when it fires');
  }
  if (!('cron' in time) && Reflect.get(time, 'timeZone') !== undefined)
    throw badArgument('timeZone applies only to cron: remove it, and give dueAt an offset such as +01:00');
  if (!('cron' in time || 'every' in time) && Reflect.get(time, 'missed') !== undefined)
    throw badArgument('missed applies only to a timer with every or cron: remove it');
  if ('cron' in time) {
    const { cron, timeZone, missed } = time;
    return { cron, ...(timeZone === undefined ? {} : { timeZone }), ...(missed === undefined ? {} : { missed }) };
  }
  if ('delay' in time) return { delayMs: durationMillis('delay', time.delay) };
  if ('delayMs' in time) return { delayMs: time.delayMs };
  const dueAt = time.dueAt === undefined ? {} : { dueAt: dateField(time.dueAt) };
  if (!('every' in time)) return dueAt;
  const { every, missed } = time;
  return { everyMs: durationMillis('every', every), ...dueAt, ...(missed === undefined ? {} : { missed }) };
}

function dateField(date: Date | number | string): number | string {
  if (!(date instanceof Date)) return date;
  if (!Number.isNaN(date.getTime())) return date.getTime();
  throw badArgument(`dueAt must be a time, got ${shown(date)}`);
}

/** Base64 of bytes, or of a text in UTF-8. */
export function base64Of(payload: Uint8Array | string): string {
  return (typeof payload === 'string' ? new TextEncoder().encode(payload) : payload).toBase64();
}

/** A timer to schedule, as calls of their own and transactions send it. */
export interface NewTimer {
  readonly body: TimerOperationBody;
  readonly outgoing: OutgoingItem;
  readonly schema: StandardSchema | null;
}

export function newTimer<In>(
  queue: AnyQueue<In>,
  key: string,
  value: In,
  { transactionId, headers, ...time }: TimerTime & TimerOptions,
): NewTimer {
  checkKey(key);
  const options = transactionId === undefined ? {} : { transactionId };
  const { outgoing, schema } = (queue as QueueBuilder<In>).entry(value, options);
  const { item, payloadText } = outgoing;
  const body: TimerOperationBody = {
    op: 'schedule',
    queue: item.queue,
    timerKey: key,
    partition: item.partition,
    txn: item.transactionId,
    payload: base64Of(payloadText),
    ...(headers === undefined ? {} : { headers: snapshot(headers) }),
    ...timeFields(time as TimerTime),
  };
  return { body, outgoing, schema };
}

export function checkKey(key: string): void {
  checkName('the key of a timer', key);
  if (key === '') throw badArgument('a timer needs a key, which names it within its queue');
}

/** The path of one timer. A key may have slashes, which stay as they are. */
export function timerPath(queue: string, key: string): string {
  checkKey(key);
  return `/api/v1/timers/${pathSegment(queue)}/${encodeURIComponent(key)}`;
}

/** Sends operations on timers. `repeatable`: as in {@link Call}. */
export async function sendTimers(
  transport: Transport,
  operations: readonly TimerOperationBody[],
  repeatable: boolean,
): Promise<TimerResult[]> {
  const answer = await transport.send({
    method: 'POST',
    path: '/api/v1/timers',
    body: { operations },
    repeatable,
  });
  return arrayIn<TimerResult>(answer, objectIn<{ readonly results?: unknown }>(answer).results, operations.length);
}

/** Cancels a timer on its own path, which no switch and no limit blocks. */
export async function cancelTimer(
  transport: Transport,
  queue: string,
  key: string,
  txn: string | null,
  partition: string | null,
): Promise<TimerResult> {
  // After a second try nobody could tell a timer that was cancelled from one that had fired.
  const call = {
    method: 'DELETE',
    path: `${timerPath(queue, key)}${queryOf({ txn, partition })}`,
    repeatable: false,
  } as const;
  return objectIn<TimerResult>(await transport.send(call));
}

export async function peekTimer(
  transport: Transport,
  queue: string,
  key: string,
  partition: string | null,
): Promise<TimerPeek> {
  return objectIn<TimerPeek>(
    await transport.send({ method: 'GET', path: timerPath(queue, key) + queryOf({ partition }) }),
  );
}

export async function listTimers(
  transport: Transport,
  queue: string,
  page: { readonly after?: string | null; readonly limit?: number },
): Promise<TimerPage> {
  const path = `/api/v1/timers/${pathSegment(queue)}${queryOf({ ...page })}`;
  const answer = await transport.send({ method: 'GET', path });
  const found = objectIn<TimerPage>(answer);
  return { ...found, rows: arrayIn(answer, found.rows) };
}

/**
 * Timers: messages that are pushed later; made by `client.timers`. A timer is named by its queue and a key of your choice, and
 * can be scheduled anew or cancelled under that name until it fires. It outlives restarts of the broker.
 * With `queue.partition(…)`, `cancel` and `get` find only a timer of that partition. On a spread queue they need it.
 */
export class Timers {
  readonly #transport: Transport;

  /** @internal */
  constructor(transport: Transport) {
    this.#transport = transport;
  }

  /**
   * Schedules a message for the queue and partition that are named, in place of that partition's timer with the same key.
   * A repeating timer whose schedule is unchanged keeps its next run.
   * Resolves once the timer is on disk.
   *
   * @throws LaneError `bad_payload` when the schema of the queue does not take the value, `timer_horizon_exceeded` when the time
   * is more than 90 days ahead, `conflict` when another partition has a timer with the key, `timers_bad_request`,
   * `payload_too_large`, `timers_quota_exceeded`, `storage_full`, …
   *
   * @example
   * const orders = client.queue<Order>('reminders').partition('customer-42');
   * await client.timers.schedule(orders, 'order-9137', { orderId: 9137 }, { delay: '3d' });
   * await client.timers.schedule(orders, 'report', { orderId: 0 }, { cron: '0 8 * * 1', timeZone: 'Europe/Rome' });
   */
  async schedule<In>(
    queue: AnyQueue<In>,
    key: string,
    value: In,
    options: TimerTime & TimerOptions,
  ): Promise<ScheduledTimer> {
    const { body, outgoing, schema } = newTimer(queue, key, value, options);
    const send = () => sendTimers(this.#transport, [body], true);
    const sent = schema === null ? send() : validateOutgoing(this.#transport, schema, outgoing).then(send);
    const [result] = await this.#transport.calls.add(sent);
    const { status, txn = '', messageId = '', deliverAt = '' } = result;
    return { status: status as ScheduledTimer['status'], transactionId: txn, messageId, deliverAt };
  }

  /**
   * Cancels a timer. One that said `cancelled: true` never fires. After an error with
   * `outcomeUnknown`, a second call tells whether there is still something to cancel.
   *
   * @example
   * const { cancelled } = await client.timers.cancel(client.queue('reminders'), 'order-9137');
   */
  async cancel<In>(queue: AnyQueue<In>, key: string): Promise<CancelledTimer> {
    const { ok, txn } = await cancelTimer(this.#transport, queue.name, key, null, cancelledIn(queue));
    return { cancelled: ok, ...(ok && txn !== undefined ? { transactionId: txn } : {}) };
  }

  /**
   * A timer that has not fired yet, with its value; null when there is none.
   *
   * @example
   * const timer = await client.timers.get(client.queue<Order>('reminders'), 'order-9137');
   * console.log(timer?.deliverAt, timer?.value?.orderId);
   */
  async get<In>(queue: AnyQueue<In>, key: string): Promise<PendingTimer<In> | null> {
    const answer = await peekTimer(this.#transport, queue.name, key, partitionOf(queue));
    if (!answer.found) return null;
    const { found: _, payload, ...row } = answer;
    if (row.encrypted) return row;
    const bytes = Uint8Array.fromBase64(payload);
    return { ...row, value: this.#transport.parse(new TextDecoder().decode(bytes)) as In };
  }

  /**
   * All timers of a queue, or of its named partition, that have not fired yet, in the order of their keys, page by page.
   *
   * @example
   * for await (const { timerKey, deliverAt } of client.timers.list(client.queue('reminders'))) console.log(timerKey, deliverAt);
   */
  async *list<In>(queue: AnyQueue<In>): AsyncGenerator<TimerRow, void, undefined> {
    const partition = partitionOf(queue);
    let after: string | null = null;
    do {
      const page: TimerPage = await listTimers(this.#transport, queue.name, { after });
      yield* page.rows.filter((row) => partition === null || row.partition === partition);
      after = page.nextAfter;
    } while (after !== null);
  }

  /**
   * Number of timers of a queue, or of those whose keys begin with a prefix of up to 128 bytes.
   *
   * @example
   * const reminders = await client.timers.count(client.queue('reminders'), 'order-');
   */
  async count<In>(queue: AnyQueue<In>, prefix = ''): Promise<number> {
    queue.checkScope({ call: 'timers.count()', ignores: ['partition'], effect: 'it counts the whole queue' });
    const query = queryOf({ mode: 'count', prefix: prefix || null });
    const path = `/api/v1/timers/${pathSegment(queue.name)}${query}`;
    return objectIn<TimerCount>(await this.#transport.send({ method: 'GET', path })).count;
  }

  /**
   * A page of the timers of all queues, those that fire first in front. `after`: `next` of the page before.
   *
   * @example
   * const { rows } = await client.timers.upcoming({ limit: 10 });
   */
  async upcoming(page: { readonly limit?: number; readonly after?: string | null } = {}): Promise<TimerAgenda> {
    const answer = await this.#transport.send({ method: 'GET', path: `/api/v1/timers${queryOf({ ...page })}` });
    const found = objectIn<TimerAgenda>(answer);
    return { ...found, rows: arrayIn(answer, found.rows) };
  }
}
checkMethods(Timers, signatures.Timers);

/** Adds operations on timers to a transaction. Each method returns the transaction. Their results follow those of keys. */
export class TransactionTimers<Owner> {
  readonly #add: (timer: NewTimer | TimerOperationBody) => Owner;

  /** @internal */
  constructor(add: (timer: NewTimer | TimerOperationBody) => Owner) {
    this.#add = add;
  }

  /**
   * Schedules a timer, as `schedule` of `client.timers`.
   *
   * @example
   * const reminders = client.queue<Order>('reminders');
   * await client.transaction().ack(message).timers.schedule(reminders, 'order-1', { orderId: 1 }, { delay: '3d' }).commit();
   */
  schedule<In>(queue: AnyQueue<In>, key: string, value: In, options: TimerTime & TimerOptions): Owner {
    return this.#add(newTimer(queue, key, value, options));
  }

  /**
   * Cancels a timer. One that does not exist does not refuse the transaction: its result has the status `absent`.
   *
   * @example
   * await client.transaction().ack(message).timers.cancel(client.queue('reminders'), 'order-1').commit();
   */
  cancel<In>(queue: AnyQueue<In>, key: string): Owner {
    checkKey(key);
    const partition = cancelledIn(queue);
    return this.#add({ op: 'cancel', queue: queue.name, timerKey: key, ...(partition === null ? {} : { partition }) });
  }
}
checkMethods(TransactionTimers, signatures.TransactionTimers);
