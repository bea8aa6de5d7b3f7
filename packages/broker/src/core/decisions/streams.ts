/**
 * Stream queries. A query is a program of a client that folds messages into a state, and the broker keeps what the program
 * needs to go on after a crash: its name, the shape of its steps, and its state. All of it are keys with values, and a cycle
 * of the program is a transaction (core/transaction.ts).
 */

import { limits } from '@lanemq/protocol';
import { isKnown, isListed, isReachable } from '../grants.ts';
import { type KvEntry, kvPlace, namesOfPlace } from '../state/kv-table.ts';
import { isSealed, opened, unreadableValue } from '../state/sealing.ts';
import {
  isStreamName,
  stateNamespace,
  stateScope,
  streamGroupKey,
  streamNamespace,
  streamNumberKey,
} from '../state/stream-keys.ts';
import type { DecisionContext } from './decision.ts';
import { emitKv, type KvOperation, kvOffRefusal, PlannedKeys, quotaRefusal, rowBytes } from './kv.ts';
import type { Refusal } from './outcomes.ts';

/** What a program says of its query. */
export interface StreamDescription {
  readonly name: string;
  readonly source: string;
  /** Null = the query pushes to no queue, or to several. */
  readonly sink: string | null;
  /** Its consumer group. Missing for a query that was registered before groups were stored. */
  readonly group?: string | undefined;
  /** Hash of the steps. Empty while the state of the query is being deleted. */
  readonly shape: string;
}

export interface StreamQuery extends StreamDescription {
  /** Stamp of its registration. No other query ever has the same. */
  readonly number: number;
  /** Stamp of its last reset in the home shard. It orders the copies that other shards receive. */
  readonly generation?: number | undefined;
}

export interface ListedStream extends StreamQuery {
  readonly lateEvents: number;
}

/** In the state's namespace, so that a reset clears it, but outside the scopes that clients read. */
const lateEventsKey = 'late';

export function countLateEvents(query: number, delta: number): KvOperation {
  const place = { namespace: stateNamespace(query), key: lateEventsKey };
  return { op: 'incr', ...place, delta, min: 0, max: Number.MAX_SAFE_INTEGER, ttlSeconds: 0, isRequired: false };
}

type Scope = Pick<DecisionContext, 'state' | 'tenant' | 'scope' | 'nowUs'>;

function textAt({ state, tenant, nowUs }: Scope, key: string): string | null {
  return state.kv.find(kvPlace(tenant, streamNamespace, key), nowUs)?.value ?? null;
}

/** Null for a value that is not a query: clients can change these keys through the key-value API. */
function parseQuery(key: string, text: string): StreamQuery | null {
  const query: Partial<StreamQuery> = JSON.parse(text) ?? {};
  const { name, number = 0, source, sink, group = '', shape } = query;
  const hasStrings = [source, sink ?? '', group, shape].every((each) => typeof each === 'string');
  return name === key && hasStrings && Number.isSafeInteger(number) && number > 0 ? (query as StreamQuery) : null;
}

function parseName(text: string | null): string | null {
  return text?.startsWith('"') ? (JSON.parse(text) as string) : null;
}

export function streamNamed(context: Scope, name: string): StreamQuery | null {
  const text = textAt(context, name);
  return text === null ? null : parseQuery(name, text);
}

/** The query with this number; null = the tenant has none. */
export function streamNumbered(context: Scope, number: number): StreamQuery | null {
  const name = parseName(textAt(context, streamNumberKey(number)));
  const query = name === null ? null : streamNamed(context, name);
  return query !== null && isStreamReachable(context, query) ? query : null;
}

/** A stream follows the grants on its source queue. */
export function isStreamReachable(context: Scope, { source }: StreamQuery): boolean {
  return isReachable(context, { tenant: context.tenant, name: source });
}

/**
 * Refuses to move the consumer group of a stream; null = no stream has this group. The state already counts the messages that the
 * group would get again, and windows that were closed do not open once more.
 */
export function streamGroupRefusal({ state, tenant, nowUs }: Scope, group: string): Refusal | null {
  const start = kvPlace(tenant, streamNamespace, streamGroupKey(group, ''));
  let name: string | null = null;
  state.kv.forEachFrom(start, nowUs, (place, entry) => {
    if (entry !== null && place.startsWith(start)) name = parseName(entry.value);
    return false;
  });
  if (name === null) return null;
  const message =
    `group ${group} belongs to the stream ${name}, whose results would be wrong after a seek: run the stream under ` +
    'another queryId to compute it again, or delete the stream before you seek its group';
  return { ok: false, code: 'conflict', message };
}

/** Queries in the order of their names, behind `after`. */
export function listStreams(context: Scope, after: string, limit: number): readonly ListedStream[] {
  const { state, tenant, nowUs } = context;
  const found: StreamQuery[] = [];
  const start = kvPlace(tenant, streamNamespace, '');
  const afterPlace = kvPlace(tenant, streamNamespace, after);
  state.kv.forEachFrom(afterPlace, nowUs, (place, entry) => {
    if (!place.startsWith(start) || found.length === limit) return false;
    const { key } = namesOfPlace(place);
    const query = entry !== null && place !== afterPlace && isStreamName(key) ? parseQuery(key, entry.value) : null;
    if (query !== null && isListed(context, query.source)) found.push(query);
    return true;
  });
  return found.map((query) => {
    const counter = state.kv.find(kvPlace(tenant, stateNamespace(query.number), lateEventsKey), nowUs);
    const sink = query.sink !== null && isKnown(context, query.sink) ? query.sink : null;
    return { ...query, sink, lateEvents: Number(counter && opened(state, counter).value) || 0 };
  });
}

/** Stores a query in place of `known`; null = it is new. A copy brings its own number. */
export function writeStream(
  context: DecisionContext,
  { name, source, sink, group, shape, number, generation }: StreamDescription & Partial<StreamQuery>,
  known: StreamQuery | null,
): StreamQuery | Refusal {
  const query: StreamQuery = {
    name,
    number: number ?? known?.number ?? context.nowUs,
    source,
    sink,
    group,
    shape,
    generation: generation ?? known?.generation,
  };
  const planned = new PlannedKeys();
  const write = (key: string, value: string | null): void => {
    if (value === null && textAt(context, key) === null) return;
    const place = kvPlace(context.tenant, streamNamespace, key);
    planned.write(context, { namespace: streamNamespace, key }, place, value, 0);
  };
  write(name, JSON.stringify(query));
  if (known === null) write(streamNumberKey(query.number), JSON.stringify(name));
  if (group !== known?.group) {
    if (known?.group !== undefined) write(streamGroupKey(known.group, name), null);
    if (group !== undefined) write(streamGroupKey(group, name), JSON.stringify(name));
  }
  const refusal = kvOffRefusal(context) ?? quotaRefusal(context, planned);
  if (refusal !== null) return refusal;
  emitKv(context, planned);
  return query;
}

function deleteKey({ state, journal, tenant, nowUs }: DecisionContext, namespace: string, key: string): void {
  if (state.kv.find(kvPlace(tenant, namespace, key), nowUs) === null) return;
  const version = state.kv.nextVersion;
  journal.kvWritten({ tenant, namespace, key, version, stampUs: nowUs, value: null, expiresUs: 0 });
}

/** Deletes up to `max` rows of the state. Returns true when none is left. */
export function clearStreamState(context: DecisionContext, { number }: StreamQuery, max: number): boolean {
  const { state, tenant, nowUs } = context;
  const namespace = stateNamespace(number);
  const start = kvPlace(tenant, namespace, '');
  const keys: string[] = [];
  state.kv.forEachFrom(start, nowUs, (place, entry) => {
    if (!place.startsWith(start)) return false;
    if (entry !== null) keys.push(namesOfPlace(place).key);
    return keys.length < max;
  });
  for (const key of keys) deleteKey(context, namespace, key);
  return keys.length < max;
}

/** Forgets a query whose state was deleted. */
export function deleteStream(context: DecisionContext, { name, number, group }: StreamQuery): void {
  deleteKey(context, streamNamespace, name);
  if (group !== undefined) deleteKey(context, streamNamespace, streamGroupKey(group, name));
  deleteKey(context, streamNamespace, streamNumberKey(number));
}

/** Which rows of the state are read. All conditions must hold. */
export interface StateSelection {
  /** Null = the rows of the whole query. */
  readonly pid: number | null;
  /** Null = all. */
  readonly keys: readonly string[] | null;
  /** Beginning of the keys; empty = any. */
  readonly prefix: string;
  /** Greatest key, in the order of their bytes; null = any. */
  readonly through: string | null;
  /** Rows whose value has a number up to this one as `windowEnd`; null = any. */
  readonly ripeMs: number | null;
  readonly limit: number;
}

export interface StateRow extends KvEntry {
  readonly key: string;
}

/** Reads rows of the state in the order of their keys, a part of them per call. */
export class StateReader {
  readonly rows: StateRow[] = [];
  readonly #selection: StateSelection;
  readonly #namespace: string;
  readonly #scope: string;
  readonly #keys: readonly string[] | null;
  #bytes = 0;
  #isUnreadable = false;
  /** Number of keys that were looked up. */
  #at = 0;
  /** Key behind which the next part begins; null = nothing was read. */
  #after: string | null = null;

  constructor({ number }: StreamQuery, selection: StateSelection) {
    this.#selection = selection;
    this.#namespace = stateNamespace(number);
    this.#scope = stateScope(selection.pid);
    this.#keys = selection.keys === null ? null : [...new Set(selection.keys)].sort();
  }

  /** Looks at up to `max` rows. Returns true when all were read. */
  read(context: Scope, max: number): boolean | Refusal {
    const isDone = this.#keys === null ? this.#scan(context, max) : this.#find(context, this.#keys, max);
    if (this.#isUnreadable) return unreadableValue;
    if (this.#bytes <= limits.streamStateReadBytesMax) return isDone;
    return {
      ok: false,
      code: 'bad_request',
      message: `the rows take more than ${limits.streamStateReadBytesMax} bytes together: ask for fewer, by keys, key_prefix or limit`,
    };
  }

  #find({ state, tenant, nowUs }: Scope, keys: readonly string[], max: number): boolean {
    for (let left = max; left > 0 && this.#at < keys.length; left--) {
      const key = keys[this.#at++];
      const entry = state.kv.find(kvPlace(tenant, this.#namespace, this.#scope + key), nowUs);
      if (entry !== null && key.startsWith(this.#selection.prefix) && !this.#take(key, opened(state, entry)))
        return true;
    }
    return this.#at >= keys.length;
  }

  #scan({ state, tenant, nowUs }: Scope, max: number): boolean {
    const { prefix, through } = this.#selection;
    const place = (key: string): string => kvPlace(tenant, this.#namespace, this.#scope + key);
    const start = place(prefix);
    const last = through === null ? null : place(through);
    const afterPlace = this.#after === null ? '' : place(this.#after);
    let left = max;
    let isDone = true;
    state.kv.forEachFrom(this.#after === null ? start : afterPlace, nowUs, (at, entry) => {
      if (at === afterPlace) return true;
      if (!at.startsWith(start) || (last !== null && at > last)) return false;
      if (left-- === 0) {
        isDone = false;
        return false;
      }
      const key = namesOfPlace(at).key.slice(this.#scope.length);
      this.#after = key;
      return entry === null || this.#take(key, opened(state, entry));
    });
    return isDone;
  }

  /** Adds a row that meets the other conditions. Returns false when no more are wanted. */
  #take(key: string, entry: KvEntry): boolean {
    const { ripeMs, limit } = this.#selection;
    this.#isUnreadable = isSealed(entry.value);
    if (this.#isUnreadable) return false;
    if (ripeMs !== null && !isRipe(entry.value, ripeMs)) return true;
    this.rows.push({ key, ...entry });
    this.#bytes += rowBytes(key, entry);
    return this.rows.length < limit && this.#bytes <= limits.streamStateReadBytesMax;
  }
}

function isRipe(value: string, ripeMs: number): boolean {
  const parsed = JSON.parse(value) as { readonly windowEnd?: unknown } | null;
  return typeof parsed?.windowEnd === 'number' && parsed.windowEnd <= ripeMs;
}
