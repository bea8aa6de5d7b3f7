/** Dead letters: read, replay and delete them. */

import type {
  DeadLetter,
  DeadLetterCount,
  DeadLetterPage,
  Redrive,
  RedriveBody,
  ReplayBody,
  ReplayResult,
  ShownRedrive,
} from '@lanemq/protocol';
import { checkMethods } from '../arguments/check-methods.ts';
import * as signatures from '../arguments/signatures.ts';
import type { ClientContext } from '../context.ts';
import type { Conventions } from '../conventions.ts';
import { errorText } from '../log.ts';
import { checkGroupFilter, checkScope, refuseWidening } from '../queues/builder-scope.ts';
import type { QueueSettings } from '../queues/queue-calls.ts';
import { type StandardSchema, validated } from '../queues/schema.ts';
import { arrayIn, badArgument, objectIn, pathSegment, queryOf } from '../transport/answers.ts';
import { snapshot } from '../transport/snapshot.ts';

/** Destination of a replayed message; queue and partition default to its own. */
export interface ReplayTarget {
  /** Name of the queue. */
  readonly queue?: string;
  /** Name of the partition. */
  readonly partition?: string;
  /**
   * True: push the message anew, for every group of the destination, also for groups that had consumed it. False: only
   * the group that gave it up gets it again, under its own transactionId. Default: true when another queue is named,
   * else false. Another partition needs true. (`Queen`: `replay` and `retryMessage` have the default true.)
   */
  readonly toAllGroups?: boolean;
}

/** Body of a replay. The default of `toAllGroups` is sent too, unless the contract decides it. */
export function replayBody(conventions: Conventions, target: ReplayTarget, isElsewhere: boolean): ReplayBody {
  return conventions.replaysToItsGroup ? { ...target, toAllGroups: target.toAllGroups ?? isElsewhere } : target;
}

/** Selection, destination and pace of a redrive. */
export interface RedriveOptions {
  /** Part of the error text. */
  readonly error?: string;
  /** Failed at this time or later, ISO-8601. */
  readonly from?: string;
  /** Failed at this time or earlier, ISO-8601. */
  readonly to?: string;
  /** Most messages to move, from 1 to `Infinity`. */
  readonly max?: number;
  /** Messages per second, from 0.001 to `Infinity`. Default: as fast as it goes. */
  readonly perSecond?: number;
  /** Default: each message's own queue and partition. */
  readonly destination?: Pick<ReplayTarget, 'queue' | 'partition'>;
  /** As in {@link ReplayTarget}. */
  readonly toAllGroups?: boolean;
}

/** A page of dead letters of a queue that may have a schema. */
export interface CheckedDeadLetterPage<T = unknown> extends DeadLetterPage<T> {
  /** With `schemaError`, `data` is the stored payload, which is not a `T`. */
  readonly messages: readonly (DeadLetter<T> & { readonly schemaError?: string })[];
}

interface PageSettings {
  /** null: not set. */
  readonly limit: number | null;
  readonly offset: number;
  readonly error: string | null;
  readonly cause?: string;
  readonly from: string | null;
  readonly to: string | null;
  /** The setting that got null or undefined. */
  readonly missing?: string | undefined;
}

type Selection = Pick<PageSettings, 'error' | 'cause' | 'from' | 'to'> & {
  readonly queue: string;
  readonly consumerGroup: string | null;
  readonly partition: string | null;
};

/**
 * The dead letters of a queue, or of one group on it. Made by `queue(name).dlq(group?)`.
 *
 * @example
 * const { messages, total } = await client.queue('orders').dlq('billing').limit(10).get();
 * for (const { data, errorMessage } of messages) console.log(total, data, errorMessage);
 */
export class DeadLetterQueue<T = unknown> {
  readonly #context: ClientContext;
  readonly #queue: string;
  readonly #settings: QueueSettings;
  readonly #schema: StandardSchema | null;
  #page: PageSettings;

  /** @internal */
  constructor(
    context: ClientContext,
    queue: string,
    settings: QueueSettings,
    schema: StandardSchema | null,
    page: PageSettings = { limit: null, offset: 0, error: null, from: null, to: null },
  ) {
    this.#context = context;
    this.#queue = queue;
    this.#settings = settings;
    this.#schema = schema;
    this.#page = page;
  }

  /**
   * Size of the page, 1 to 1,000. Default 100.
   *
   * @example
   * const { messages } = await client.queue('orders').dlq('billing').limit(50).get();
   */
  limit(count: number): DeadLetterQueue<T> {
    return this.#with({ limit: count });
  }

  /**
   * Rows to skip. Default 0.
   *
   * @example
   * const { messages } = await client.queue('orders').dlq('billing').offset(50).get();
   */
  offset(count: number): DeadLetterQueue<T> {
    return this.#with({ offset: count });
  }

  /**
   * Only dead letters whose error text has this part.
   *
   * @example
   * const { total } = await client.queue('orders').dlq('billing').error('timeout').get();
   */
  error(text: string): DeadLetterQueue<T> {
    return this.#with({ error: text });
  }

  /**
   * Only dead letters with exactly this cause, as `lanemq dead --causes` lists it.
   *
   * @example
   * const { total } = await client.queue('orders').dlq('billing').cause('order <n> failed').get();
   */
  cause(text: string): DeadLetterQueue<T> {
    return this.#with({ cause: text });
  }

  /**
   * Failed at this time or later, ISO-8601.
   *
   * @example
   * const { messages } = await client.queue('orders').dlq('billing').from('2026-01-31T12:00:00Z').get();
   */
  from(time: string): DeadLetterQueue<T> {
    return this.#with({ from: time });
  }

  /**
   * Failed at this time or earlier, ISO-8601.
   *
   * @example
   * const { messages } = await client.queue('orders').dlq('billing').to('2026-01-31T12:00:00Z').get();
   */
  to(time: string): DeadLetterQueue<T> {
    return this.#with({ to: time });
  }

  /**
   * A page, newest failure first; `total` counts all that match. A payload that does not pass the queue's schema is
   * returned as stored, with the reason in `schemaError`.
   *
   * @example
   * const { messages, total } = await client.queue<Order>('orders').dlq('billing').get();
   */
  async get(): Promise<CheckedDeadLetterPage<T>> {
    const { limit, offset } = this.#page;
    const rule = { call: 'dlq().get()', ignores: ['limit'], effect: 'call it after dlq()' } as const;
    if (limit === null) checkScope(this.#context, this.#settings, rule);
    const query = queryOf({ ...(await this.#selection('dlq().get()', false)), limit: limit ?? 100, offset });
    const answer = await this.#context.transport.send({ method: 'GET', path: `/api/v1/dlq${query}` });
    const page = objectIn<DeadLetterPage<T>>(answer);
    const messages: CheckedDeadLetterPage<T>['messages'][number][] = [];
    for (const row of arrayIn<DeadLetter<T>>(answer, page.messages)) {
      try {
        messages.push(this.#schema === null ? row : { ...row, data: (await validated(this.#schema, row.data)) as T });
      } catch (error) {
        messages.push({ ...row, schemaError: errorText(error) });
      }
    }
    return { messages, total: page.total };
  }

  /**
   * Gives a dead letter back to the group that gave it up and removes the dead letter, in one step. Another queue gets
   * the message pushed for every group there; another partition needs `toAllGroups: true`. For several dead letters use
   * {@link redrive}, which keeps their order. When the outcome is unknown, look whether the dead letter is
   * still there. `id` is the one of a row of `get()`.
   *
   * @throws LaneError with status 404 when there is no such dead letter in the builder's queue, partition and group,
   * 409 when its group is gone or the push was refused.
   *
   * @example
   * await client.ack(message, 'dlq');
   * const letters = client.queue('orders').dlq('examples');
   * const { messages } = await letters.get();
   * await letters.replay(messages[0].id);
   */
  async replay(id: string, target: ReplayTarget = {}): Promise<ReplayResult> {
    const { partition, group } = this.#settings;
    if (group === '') refuseWidening('replay() got an empty group, which would match all');
    const scope = { queue: this.#queue || null, partition, consumerGroup: group || null };
    const path = `/api/v1/dlq/${pathSegment(id)}/replay${queryOf(scope)}`;
    const isElsewhere = (target.queue ?? this.#queue) !== this.#queue;
    const body = replayBody(this.#context.conventions, target, isElsewhere);
    return objectIn(await this.#context.transport.send({ method: 'POST', path, body, repeatable: false }));
  }

  /**
   * Deletes all dead letters that match, and resolves with their number.
   *
   * @throws LaneError `bad_argument` after `limit()` or `offset()`, which it cannot honour.
   *
   * @example
   * const purged = await client.queue('orders').dlq('billing').error('timeout').purge();
   */
  async purge(): Promise<number> {
    return (await this.#context.transport.calls.run(() => this.#purge<{ deleted: number }>(false))).deleted;
  }

  /**
   * Counts the dead letters that {@link purge} would delete; changes nothing.
   *
   * @example
   * const count = await client.queue('orders').dlq('billing').countPurge();
   */
  async countPurge(): Promise<number> {
    return (await this.#purge<DeadLetterCount>(true)).matched;
  }

  async #purge<Answer>(dryRun: boolean): Promise<Answer> {
    this.#refusePage('purge()', 'it deletes all that match');
    const query = queryOf({ ...(await this.#selection('purge()', true)), ...(dryRun ? { dryRun } : {}) });
    return objectIn<Answer>(await this.#context.transport.send({ method: 'DELETE', path: `/api/v1/dlq${query}` }));
  }

  /**
   * Counts the dead letters that {@link redrive} would replay; changes nothing.
   *
   * @example
   * const count = await client.queue('orders').dlq('billing').countRedrive();
   */
  async countRedrive(options: RedriveOptions = {}): Promise<number> {
    return (await this.#redrive<DeadLetterCount>(options, true)).matched;
  }

  /**
   * Makes the broker replay many dead letters, each to the group that gave it up, oldest failure first. Resolves when
   * the redrive has begun; `client.admin.getRedrive` tells its progress.
   *
   * @throws LaneError `retry` when too many redrives run already, `bad_argument` after `limit()` or `offset()` unless
   * `max` is given.
   *
   * @example
   * const { id } = await client.queue('orders').dlq('billing').redrive({ max: 100 });
   */
  async redrive(options: RedriveOptions = {}): Promise<Redrive> {
    return (await this.#context.transport.calls.run(() => this.#redrive<ShownRedrive>(options, false))).redrive;
  }

  async #redrive<Answer>(options: RedriveOptions, dryRun: boolean): Promise<Answer> {
    if (!dryRun) refuseMissingFilter(options);
    if ((options.max ?? null) === null)
      this.#refusePage('redrive()', 'it replays all that match, up to its option max');
    const given = Object.fromEntries(Object.entries(snapshot(options)).filter(([, value]) => value !== null));
    const body: RedriveBody = { ...(await this.#selection('redrive()', true)), ...given, dryRun };
    const call = { method: 'POST', path: '/api/v1/dlq/redrive', body, repeatable: dryRun } as const;
    return objectIn<Answer>(await this.#context.transport.send(call));
  }

  #refusePage(call: string, effect: string): void {
    if ((this.#page.limit ?? this.#settings.limit) === null && this.#page.offset === 0) return;
    refuseWidening(`${call} cannot honour limit() and offset(): ${effect}`);
  }

  async #selection(call: string, isDestructive: boolean): Promise<Selection> {
    const { error, cause, from, to, missing } = this.#page;
    const { group, partition, namespace, task } = this.#settings;
    const queue = this.#queue;
    if (queue === '' && (namespace ?? task) !== null)
      throw badArgument(`${call} needs the name of a queue, not a label`);
    if (isDestructive && missing) refuseWidening(`${call} got no value in ${missing}(), which would match everything`);
    if (isDestructive && group === '') refuseWidening(`${call} got an empty group, which would match all`);
    const effect = 'it applies to dead letters whether they match or not';
    await checkGroupFilter(this.#context, queue, this.#settings, { call, effect, isDestructive });
    return { queue, consumerGroup: group || null, partition, error, ...(cause != null && { cause }), from, to };
  }

  #with(changes: Partial<PageSettings>): DeadLetterQueue<T> {
    const [[name, value]] = Object.entries(changes);
    const page = { ...this.#page, ...changes, ...(value == null && { missing: name }) };
    if (this.#context.conventions.isOutspoken)
      return new DeadLetterQueue<T>(this.#context, this.#queue, this.#settings, this.#schema, page);
    // The builders of `Queen` change in place.
    this.#page = page;
    return this;
  }
}
/** A null filter would match everything. Options with all three were copied from a `Redrive`, where null says so. */
function refuseMissingFilter({ error, from, to }: RedriveOptions): void {
  const filters = Object.entries({ error, from, to });
  const [name] = filters.find(([, value]) => value === null) ?? [];
  if (name === undefined || filters.every(([, value]) => value !== undefined)) return;
  refuseWidening(`redrive() got null for ${name}: give it a value, or omit it`);
}

checkMethods(DeadLetterQueue, signatures.DeadLetterQueue);
