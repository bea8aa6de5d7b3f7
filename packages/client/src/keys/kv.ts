/** Keys with values. */

import {
  type KvChanges,
  type KvOperationBody,
  type KvPreconditionLost,
  type KvReason,
  type KvResult,
  limits,
  parseDate,
} from '@lanemq/protocol';
import { checkMethods } from '../arguments/check-methods.ts';
import * as signatures from '../arguments/signatures.ts';
import type { ClientContext } from '../context.ts';
import { durationSeconds } from '../duration.ts';
import { isLaneError } from '../errors.ts';
import type { Log } from '../log.ts';
import { arrayIn, badArgument, checkName, objectIn, shown } from '../transport/answers.ts';
import { jsonOf } from '../transport/snapshot.ts';
import type { Transport } from '../transport/transport.ts';
import type { KvSender } from './kv-sender.ts';

/**
 * How long a key stays, in one of four ways: seconds; a length of time such as `'90s'`, `'15m'`, `'24h'`, `'30d'`; a time
 * (ISO-8601, a `Date`, or milliseconds since 1970), by this machine's clock; or until it is deleted.
 */
export type KvExpiry =
  | { readonly ttlSeconds: number }
  | { readonly ttl: string }
  | { readonly until: Date | number | string }
  | { readonly forever: true };

/** The partition that keys belong to: a message, or the names of a queue and a partition. */
export interface KvScope {
  readonly queue: string;
  readonly partition: string;
}

/** Gives a namespace its scope. */
type Scoping = (ns: KvOperationBody['ns']) => KvOperationBody['ns'];

export function scopingOf(scope: KvScope): Scoping {
  const { queue, partition } = scope ?? {};
  if (![queue, partition].every((name) => typeof name === 'string' && name !== '')) {
    throw badArgument('kv.of takes { queue, partition }, or a message that was popped by the name of its queue');
  }
  return (ns) => (typeof ns === 'string' ? { name: ns, queue, partition } : ns);
}

/** Conditions of a write. */
export interface KvCondition {
  /** The version that the key must have; 0 = it must not exist. */
  readonly expect?: number;
}

/** Bounds of a count. */
export interface KvBounds {
  /** The least value that the sum may have. */
  readonly min?: number;
  /** The greatest value that the sum may have. */
  readonly max?: number;
}

/** A key with its value. */
export interface KvEntry<T = unknown> {
  readonly key: string;
  readonly value: T;
  /** Greater than that of every earlier write. */
  readonly version: number;
  /** ISO time at which the key is gone; null = it stays. */
  readonly expiresAt: string | null;
  /** ISO time of its last write. */
  readonly updatedAt: string;
}

/** Result of `get`. */
export type KvFound<T = unknown> = ({ readonly found: true } & KvEntry<T>) | KvMissing;

/** The key does not exist, or has expired. */
export interface KvMissing {
  readonly found: false;
  readonly key: string;
  readonly value?: undefined;
  readonly version?: undefined;
}

/** Result of a write. */
export interface KvWritten<T = unknown> {
  /** False: nothing was written. */
  readonly applied: boolean;
  readonly key: string;
  /** Reason why the write did not apply: `exists`, `absent`, `version`, `limit` or `type`. */
  readonly reason?: KvReason;
  /** Value of the key now; when the write did not apply, the value that won. */
  readonly value?: T;
  /** Version of that value. */
  readonly version?: number;
}

/** Which keys to watch: one, or those that begin with a prefix. */
export type KvWatched = { readonly key: string } | { readonly prefix: string };

/** Present value of a watched key. */
export type KvChange<T = unknown> =
  | ({ readonly deleted: false } & KvEntry<T>)
  | { readonly deleted: true; readonly key: string; readonly value?: undefined };

/** A page of keys. */
export interface KvPage<T = unknown> {
  /** In the order of the keys' bytes. */
  readonly rows: readonly KvEntry<T>[];
  /** `after` of the next page; null on the last one. */
  readonly nextAfter: string | null;
}

/** How long the broker waits for a change before it answers that there is none, and for how long its answer may take. */
const watchWaitMillis = 30_000;
const answerMillis = 10_000;

export function secondsUntil(until: Date | number | string): number {
  const ms = typeof until === 'string' ? parseDate(until) : new Date(until).getTime();
  if (ms === undefined)
    throw badArgument(`until must be a valid ISO time such as '2027-03-04T09:00Z', got ${shown(until)}`);
  const seconds = Math.ceil((ms - Date.now()) / 1000);
  if (seconds > 0) return seconds;
  throw badArgument(`until must be in the future, got ${shown(until)}`);
}

/** The fields of an operation that say how long the key stays. */
function expiryFields(expiry: KvExpiry): Pick<KvOperationBody, 'ttlSeconds' | 'forever'> {
  const given = ['ttlSeconds', 'ttl', 'until', 'forever'].filter((name) => Object.hasOwn(expiry ?? {}, name));
  if (given.length !== 1) {
    throw badArgument('a write takes one of ttlSeconds, ttl, until and forever to set its expiry');
  }
  if ('ttlSeconds' in expiry) return { ttlSeconds: expiry.ttlSeconds };
  if ('ttl' in expiry) return { ttlSeconds: durationSeconds('ttl', expiry.ttl) };
  if ('forever' in expiry && expiry.forever !== true) throw badArgument('forever must be true: else give ttl or until');
  return 'until' in expiry ? { ttlSeconds: secondsUntil(expiry.until) } : { forever: true };
}

function conditionFields({ expect }: KvCondition): Pick<KvOperationBody, 'expect'> {
  if (expect === undefined) return {};
  if (Number.isSafeInteger(expect) && expect >= 0) return { expect };
  throw badArgument(`expect must be a version, or 0 for a key that must not exist, got ${shown(expect)}`);
}

function checkAmount(name: string, value: number | undefined): void {
  if (value === undefined || (Number.isFinite(value) && Math.abs(value) <= Number.MAX_SAFE_INTEGER)) return;
  throw badArgument(`${name} must be a number between -2^53 and 2^53, got ${shown(value)}`);
}

function checkValue(value: unknown): void {
  if (jsonOf(value) === undefined) throw badArgument('a put needs a JSON-serializable value, which may be null');
}

/** The bodies of operations, which calls of their own and transactions send alike. */
export const kvOperation = {
  get: (ns: string, key: string): KvOperationBody => ({ op: 'get', ns, key }),
  getMany: (ns: string, keys: readonly string[]): KvOperationBody => ({ op: 'getMany', ns, keys }),
  put(ns: string, key: string, value: unknown, options: KvExpiry & KvCondition): KvOperationBody {
    checkValue(value);
    return { op: 'put', ns, key, value, ...expiryFields(options), ...conditionFields(options) };
  },
  putIfAbsent(ns: string, key: string, value: unknown, options: KvExpiry): KvOperationBody {
    checkValue(value);
    return { op: 'putIfAbsent', ns, key, value, ...expiryFields(options) };
  },
  delete: (ns: string, key: string, options: KvCondition = {}): KvOperationBody => ({
    op: 'delete',
    ns,
    key,
    ...conditionFields(options),
  }),
  incr(ns: string, key: string, delta: number, options: KvExpiry & KvBounds): KvOperationBody {
    const { min, max } = options;
    checkAmount('delta', delta);
    checkAmount('min', min);
    checkAmount('max', max);
    const bounds = { ...(min === undefined ? {} : { min }), ...(max === undefined ? {} : { max }) };
    return { op: 'incr', ns, key, delta, ...expiryFields(options), ...bounds };
  },
  check(ns: string, key: string, expect: number): KvOperationBody {
    if (expect === undefined) throw badArgument('a check needs the version that the key must have');
    return { op: 'check', ns, key, ...conditionFields({ expect }) };
  },
} as const;

/**
 * Keys with values, in namespaces; made by `client.kv`. A key has a version, greater with each write, and a time after which
 * it is gone. A call is retried after a lost response, and takes effect at most once.
 * One client's calls on a key take effect in call
 * order, except that consecutive `incr` calls run in parallel.
 */
export class KeyValue {
  readonly #transport: Transport;
  readonly #sender: KvSender;
  readonly #track: ClientContext['track'] | undefined;
  /** Null for tenant-wide keys. */
  #scoping: Scoping | null = null;

  /** @internal */
  constructor(transport: Transport, sender: KvSender, track?: ClientContext['track']) {
    this.#track = track;
    this.#transport = transport;
    this.#sender = sender;
  }

  /** @internal For `checkMethods`. */
  get log(): Log {
    return this.#transport.log;
  }

  /**
   * The keys of one partition. They are separate from tenant-wide keys, can join transactions on a spread queue, and are
   * deleted with the partition or its queue, which must exist.
   *
   * @example
   * const { value } = await client.kv.of(message).get<number>('totals', 'orders');
   */
  of(scope: KvScope): KeyValue {
    const scoped = new KeyValue(this.#transport, this.#sender, this.#track);
    scoped.#scoping = scopingOf(scope);
    return scoped;
  }

  #scoped(operation: KvOperationBody): KvOperationBody {
    const { ns } = operation;
    checkName('the namespace', typeof ns === 'object' ? ns?.name : ns);
    return this.#scoping === null ? operation : { ...operation, ns: this.#scoping(ns) };
  }

  /**
   * The value of a key.
   *
   * @example
   * const { found, value, version } = await client.kv.get<Order>('orders', 'last');
   */
  async get<T = unknown>(ns: string, key: string): Promise<KvFound<T>> {
    return (await this.#one(kvOperation.get(ns, key))) as KvFound<T>;
  }

  /**
   * The values of several keys, at one moment. Those of `missing` do not exist. When `truncated` is true the answer became too
   * large: keys in neither list have to be asked for again.
   *
   * @example
   * const { rows, missing } = await client.kv.getMany('rates', ['eur', 'usd']);
   */
  async getMany<T = unknown>(
    ns: string,
    keys: readonly string[],
  ): Promise<{
    readonly rows: readonly KvEntry<T>[];
    readonly missing: readonly string[];
    readonly truncated: boolean;
  }> {
    const result = await this.#one(kvOperation.getMany(ns, keys));
    return result as unknown as { rows: KvEntry<T>[]; missing: string[]; truncated: boolean };
  }

  /**
   * A page of the keys that begin with a prefix. A page may have fewer rows than `limit` (default 100, at most 1,000) and not
   * be the last: `nextAfter` tells.
   *
   * @example
   * const { rows, nextAfter } = await client.kv.getPrefix('rates', 'eu', { limit: 10 });
   */
  async getPrefix<T = unknown>(
    ns: string,
    prefix: string,
    options: { readonly limit?: number; readonly after?: string | null } = {},
  ): Promise<KvPage<T>> {
    if (prefix === '') throw badArgument('getPrefix needs a prefix with at least one character');
    return (await this.#one({ op: 'getPrefix', ns, prefix, ...options })) as unknown as KvPage<T>;
  }

  /**
   * All keys that begin with a prefix, page by page.
   *
   * @example
   * for await (const { key, value } of client.kv.list('rates', 'eu')) console.log(key, value);
   */
  async *list<T = unknown>(ns: string, prefix: string): AsyncGenerator<KvEntry<T>, void, undefined> {
    let after: string | null = null;
    do {
      const page: KvPage<T> = await this.getPrefix<T>(ns, prefix, { limit: limits.kvPageMax, after });
      yield* page.rows;
      after = page.nextAfter;
    } while (after !== null);
  }

  /**
   * Stores a value, with `expect` only when the key has that version.
   *
   * @example
   * await client.kv.put('rates', 'eur', 1.08, { ttl: '1h' });
   */
  put<T>(ns: string, key: string, value: T, options: KvExpiry & KvCondition): Promise<KvWritten<T>> {
    return this.#write(() => kvOperation.put(ns, key, value, options));
  }

  /**
   * Stores a value when the key does not exist. Of many who try one wins; the others get the winner's value.
   *
   * @example
   * const { value: region } = await client.kv.putIfAbsent('regions', 'customer-42', 'eu', { forever: true });
   */
  putIfAbsent<T>(ns: string, key: string, value: T, options: KvExpiry): Promise<KvWritten<T>> {
    return this.#write(() => kvOperation.putIfAbsent(ns, key, value, options));
  }

  /**
   * Resolves with true for the first caller with this key, and with false for all others until the key expires. Work that
   * depends on it runs at most once: if the process crashes after the call, nobody does it. For work that must not be lost,
   * push a message with the key as its `transactionId`. That deduplicates within one partition and the queue's dedup window.
   *
   * @example
   * if (await client.kv.once('warnings', 'low-stock-tea', { ttl: '1h' })) console.log('tea is running low');
   */
  async once(ns: string, key: string, options: KvExpiry): Promise<boolean> {
    return (await this.putIfAbsent(ns, key, true, options)).applied;
  }

  /**
   * Deletes a key, with `expect` only when it has that version.
   *
   * @example
   * const { applied } = await client.kv.delete('rates', 'eur');
   */
  delete<T = unknown>(ns: string, key: string, options: KvCondition = {}): Promise<KvWritten<T>> {
    return this.#write(() => kvOperation.delete(ns, key, options));
  }

  /**
   * Adds a number; a key that does not exist counts as 0. The expiry in `options` applies only to a new key: a key that
   * exists keeps its own. With `min` or `max` a sum beyond them is refused with the reason `limit`.
   *
   * @example
   * const { applied } = await client.kv.incr('calls', 'customer-42', 1, { ttl: '1m', max: 100 });
   */
  incr(ns: string, key: string, delta: number, options: KvExpiry & KvBounds): Promise<KvWritten<number>> {
    return this.#write(() => kvOperation.incr(ns, key, delta, options));
  }

  /**
   * Yields the present value of each key, then each change, until the signal fires or the client closes.
   * No change is missed, even when the broker
   * restarts; of several quick changes of a key only the last may come. Expiry is no change: `expiresAt` tells it in advance.
   *
   * @throws LaneError as other calls, when the broker does not answer for half a minute.
   *
   * @example
   * for await (const { key, value } of client.kv.watch('rates', { prefix: 'eu' }, { signal: AbortSignal.timeout(100) })) {
   *   console.log(key, value);
   * }
   */
  async *watch<T = unknown>(
    ns: string,
    watched: KvWatched,
    options: { readonly signal?: AbortSignal } = {},
  ): AsyncGenerator<KvChange<T>, void, undefined> {
    const { signal } = options;
    /** Versions of the keys that exist, as the program knows them. */
    const known = new Map<string, number>();
    let after: number | null = null;
    // Nothing is left to finish, so `close` does not wait for the loop, whose body may be what called it.
    const untrack = this.#track?.(() => queueMicrotask(() => untrack?.()));
    try {
      for (;;) {
        const found: KvChanges | null = await this.#changes(this.#scoping?.(ns) ?? ns, watched, after, signal);
        if (found === null) {
          after = null;
          continue;
        }
        const { changes, next } = found;
        if (after === null) {
          const gone = new Set(known.keys());
          for await (const row of this.#present<T>(ns, watched)) {
            gone.delete(row.key);
            if (known.get(row.key) === row.version) continue;
            known.set(row.key, row.version);
            yield { deleted: false, ...row };
          }
          for (const key of gone) {
            known.delete(key);
            yield { deleted: true, key };
          }
        }
        for (const change of changes) {
          const { key, version } = change;
          const isKnown = known.has(key);
          if ('deleted' in change) {
            known.delete(key);
            if (isKnown) yield { deleted: true, key };
          } else if (known.get(key) !== version) {
            known.set(key, version);
            yield { deleted: false, ...(change as KvEntry<T>) };
          }
        }
        after = next;
      }
    } catch (error) {
      if (!isLaneError(error, 'aborted') && !isLaneError(error, 'closed')) throw error;
    } finally {
      untrack?.();
    }
  }

  /** Changes since a version, without one only the present version; null = they are not all known any more. */
  async #changes(
    ns: KvOperationBody['ns'],
    watched: KvWatched,
    after: number | null,
    signal: AbortSignal | undefined,
  ): Promise<KvChanges | null> {
    const call = {
      method: 'POST',
      path: '/api/v1/kv/watch',
      body: { ns, ...watched, after, waitMs: watchWaitMillis },
      timeoutMillis: watchWaitMillis + answerMillis,
      waiting: true,
      consumes: true,
      longPoll: {
        waitMillis: watchWaitMillis,
        shortened: (waitMs: number) => ({ body: { ns, ...watched, after, waitMs } }),
      },
      signal,
    } as const;
    try {
      const answer = await this.#transport.send(call);
      const page = objectIn<KvChanges>(answer);
      return { ...page, changes: arrayIn(answer, page.changes) };
    } catch (error) {
      if (isLaneError(error, 'kv_history_gone')) return null;
      throw error;
    }
  }

  async *#present<T>(ns: string, watched: KvWatched): AsyncGenerator<KvEntry<T>, void, undefined> {
    if ('prefix' in watched) {
      yield* this.list<T>(ns, watched.prefix);
      return;
    }
    const { rows } = await this.getMany<T>(ns, [watched.key]);
    yield* rows;
  }

  /**
   * Several operations at one moment, as the API has them. When the condition of one fails, nothing is done, and
   * the answer says which it was. An operation with `required: false` lets the others apply.
   *
   * @throws LaneError `kv_bad_request` when an operation is none, `payload_too_large`, `kv_quota_exceeded`.
   *
   * @example
   * const outcome = await client.kv.run([
   *   { op: 'incr', ns: 'stock', key: 'tea', delta: -1, min: 0, forever: true },
   *   { op: 'put', ns: 'baskets', key: 'customer-42', value: ['tea'], ttlSeconds: 3600 },
   * ]);
   * if ('results' in outcome) console.log('reserved');
   */
  async run(
    operations: readonly KvOperationBody[],
  ): Promise<{ readonly results: readonly KvResult[] } | KvPreconditionLost> {
    return await this.#sender.all(operations.map((operation) => this.#scoped(operation)));
  }

  #one(operation: KvOperationBody): Promise<KvResult> {
    return this.#sender.one(this.#scoped(operation));
  }

  async #write<T>(operation: () => KvOperationBody): Promise<KvWritten<T>> {
    return (await this.#one(operation())) as KvWritten<T>;
  }
}
checkMethods(KeyValue, signatures.KeyValue);
