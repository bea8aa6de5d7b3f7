/**
 * Event-sourced entities: each is a partition, and its state is the fold of its records.
 *
 * A cached state is only a guess. The broker checks it with the append, by the partition's bounds and the time of its last
 * record. Where nothing is appended, a fetch checks the same. The application gets only copies of cached states.
 */
import type { FeedPosition, FetchedEntry, PushResult } from '@lanemq/protocol';
import { checkMethods } from '../arguments/check-methods.ts';
import * as signatures from '../arguments/signatures.ts';
import type { ClientContext } from '../context.ts';
import { isLaneError, LaneError } from '../errors.ts';
import {
  checkMessageOptions,
  type OutgoingItem,
  outgoingItem,
  type SentItem,
  validateOutgoing,
} from '../producer/push.ts';
import { isPromise } from '../streams/steps.ts';
import { badArgument, checkName, shown } from '../transport/answers.ts';
import { endOrAbort } from '../transport/end-or-abort.ts';
import { fetchBytesDefault } from './fetch-sender.ts';
import { plainCopy } from './plain-copy.ts';
import type { CallOptions } from './queue-calls.ts';
import type { StandardSchema } from './schema.ts';

/** How the events of an entity make its state. */
export interface EntitiesOptions<State, Event> {
  /** The state of an entity without events. For an instance of a class, pass a function that creates it. */
  readonly initial: State | (() => State);
  /** Returns the state after an event. It must depend only on its arguments, and may change the state that it gets. */
  readonly evolve: (state: State, event: Event) => State;
  /** How many states are kept in memory; 0 = none. A state with a function or an instance of a class never is. Default 10,000. */
  readonly cacheSize?: number;
}

/** Options of `execute`. */
export interface ExecuteOptions extends CallOptions {
  /** Identifies the command in its entity. Within the queue's dedup window, a repeat stores nothing, and is a `duplicate`. */
  readonly transactionId?: string;
}

/** An entity as it is stored. */
export interface LoadedEntity<State> {
  /** The caller's own copy. */
  readonly state: State;
  /** The offset of its next event, which is its version. */
  readonly nextOffset: number;
}

/** An entity after a command. It has a position if the command has appended events. */
export interface ExecutedCommand<State> extends LoadedEntity<State>, Partial<FeedPosition> {
  /** True if a command with this `transactionId` had been stored before. */
  readonly duplicate: boolean;
}

/** Returns the events of a command, or throws to refuse it. */
export type Decide<State, Event> = (
  state: State,
) => readonly Event[] | undefined | Promise<readonly Event[] | undefined>;

/** A state, and the records that it was made of. */
interface Version<State> extends LoadedEntity<State> {
  readonly logStartOffset: number;
  /** Of the last record; null = there is none. */
  readonly ts: string | null;
}

interface EntityQueue {
  readonly name: string;
  readonly schema: StandardSchema | null;
  push(items: readonly OutgoingItem[], signal: AbortSignal | undefined): Promise<PushResult[]>;
  has(id: string, transactionId: string, signal: AbortSignal | undefined): Promise<boolean>;
}

type Writable<T> = { -readonly [Name in keyof T]: T[Name] };

/** The entry has the partition's bounds all the same. */
const boundsErrors: readonly unknown[] = [undefined, 'OFFSET_OUT_OF_RANGE', 'UNKNOWN_TOPIC_OR_PARTITION'];

/**
 * Made by `client.queue(name).entities()`. Keep it, because it holds the cache.
 *
 * @example
 * const counters = client.queue<number>('counters').entities({ initial: 0, evolve: (sum, n) => sum + n });
 * await counters.execute('visits', () => [1]);
 */
export class Entities<State, Event> {
  readonly #context: ClientContext;
  readonly #queue: EntityQueue;
  readonly #initial: () => State;
  readonly #evolve: (state: State, event: Event) => State;
  readonly #cacheSize: number;
  /** The least recently used comes first. */
  readonly #cache = new Map<string, Version<State>>();
  /** By entity, the end of its commands so far. They take turns, because all but one would get a conflict. */
  readonly #commands = new Map<string, Promise<unknown>>();

  /** @internal */
  constructor(context: ClientContext, queue: EntityQueue, options: EntitiesOptions<State, Event>) {
    const { initial, evolve, cacheSize = 10_000 } = options;
    if (typeof evolve !== 'function') throw badArgument('entities() needs the function evolve');
    if (!Number.isSafeInteger(cacheSize) || cacheSize < 0)
      throw badArgument(`cacheSize must be a non-negative integer, got ${shown(cacheSize)}`);
    const first = typeof initial === 'function' ? undefined : plainCopy(initial);
    if (first === null) throw badArgument('initial is not plain data, so pass a function that creates it');
    this.#context = context;
    this.#queue = queue;
    this.#initial =
      first === undefined
        ? () => unlessPromise('initial', (initial as () => State)())
        : () => plainCopy(first.value)?.value as State;
    this.#evolve = (state, event) => unlessPromise('evolve', evolve(state, event));
    this.#cacheSize = cacheSize;
  }

  /**
   * The current state of an entity. It fetches only the events that the cache lacks.
   *
   * @throws LaneError `messages_missed` if a repair has lost one of those events.
   *
   * @example
   * const counters = client.queue<number>('counters').entities({ initial: 0, evolve: (sum, n) => sum + n });
   * const { state, nextOffset } = await counters.load('visits');
   */
  async load(id: string | number, { signal }: CallOptions = {}): Promise<LoadedEntity<State>> {
    const { state, nextOffset } = await this.#read(nameOf(id), signal);
    return { state, nextOffset };
  }

  /**
   * Appends the events that `decide` returns for the entity's state, all or none. If the entity has changed meanwhile, it
   * decides again, so `decide` must have no side effects. The commands of one entity run in the order of their calls.
   *
   * @throws what `decide` or `evolve` throws for the current state, and the errors of a push. After one with `outcomeUnknown`,
   * repeat the command only with the same `transactionId`.
   *
   * @example
   * const counters = client.queue<number>('counters').entities({ initial: 0, evolve: (sum, n) => sum + n });
   * const { state } = await counters.execute('seats', (taken) => (taken < 10 ? [1] : []), { transactionId: 'booking-7' });
   */
  async execute(
    id: string | number,
    decide: Decide<State, Event>,
    options: ExecuteOptions = {},
  ): Promise<ExecutedCommand<State>> {
    const name = nameOf(id);
    checkMessageOptions(options);
    const earlier = this.#commands.get(name);
    const result = this.#context.transport.calls.add(this.#execute(name, decide, options, earlier));
    const forget = (): boolean => this.#commands.get(name) === end && this.#commands.delete(name);
    // A command that is aborted may end before the earlier one.
    const end: Promise<unknown> = (earlier?.then(() => result) ?? result).then(forget, forget);
    this.#commands.set(name, end);
    return await result;
  }

  async #execute(
    id: string,
    decide: Decide<State, Event>,
    { transactionId, signal }: ExecuteOptions,
    earlier: Promise<unknown> | undefined,
  ): Promise<ExecutedCommand<State>> {
    if (earlier !== undefined) await endOrAbort(earlier, signal);
    let written: PushResult | undefined;
    for (let cached = this.#cached(id); ; cached = undefined) {
      const version = cached ?? (await this.#read(id, signal));
      const { items, state, failure } = await this.#decide(id, version, decide, transactionId);
      if (items.length > 0) {
        const results = await this.#queue.push(items, signal).catch((error: unknown) => {
          if (!isLaneError(error, 'offset_conflict')) throw error;
        });
        if (results === undefined) continue;
        written = results[0];
        const { status, ts } = written;
        if (status === 'duplicate') break;
        const nextOffset = version.nextOffset + results.length;
        if (ts !== undefined) this.#remember(id, { state, nextOffset, logStartOffset: version.logStartOffset, ts });
        return executed(state, nextOffset, false, written);
      }
      if (cached !== undefined) continue;
      // A repeated command decides on a state that has its own events, and may be refused for that.
      if (transactionId && (await this.#queue.has(id, transactionId, signal))) break;
      if (failure !== undefined) throw failure.error;
      return executed(state, version.nextOffset, false, undefined);
    }
    const { state, nextOffset } = await this.#read(id, signal);
    return executed(state, nextOffset, true, written);
  }

  /** The append of a command, and the state after it. An event that `evolve` refuses is not stored, since nobody could load it. */
  async #decide(
    id: string,
    { state: before, nextOffset, logStartOffset, ts }: Version<State>,
    decide: Decide<State, Event>,
    transactionId: string | undefined,
  ): Promise<{ items: OutgoingItem[]; state: State; failure?: { readonly error: unknown } }> {
    const { name, schema } = this.#queue;
    const { transport } = this.#context;
    try {
      const events = (await decide((plainCopy(before) ?? { value: before }).value)) ?? [];
      if (!Array.isArray(events)) throw badArgument(`decide must return an array of events, got ${shown(events)}`);
      const items: OutgoingItem[] = [];
      for (const event of events)
        items.push(outgoingItem(name, id, event, items.length === 0 && transactionId ? { transactionId } : {}));
      if (schema !== null) await Promise.all(items.map((item) => validateOutgoing(transport, schema, item)));
      const first: Writable<SentItem> | undefined = items[0]?.item;
      if (first !== undefined) {
        first.expectedOffset = nextOffset;
        first.expectedLogStartOffset = logStartOffset;
        first.expectedTs = ts;
      }
      let state = before;
      // As a later load will read them: a Date is a string by then.
      for (const { payloadText } of items) state = this.#evolve(state, transport.parse(payloadText) as Event);
      return { items, state };
    } catch (error) {
      return { items: [], state: before, failure: { error } };
    }
  }

  /** Each page begins with the last record that is known. If that is still there, so is everything before it. */
  async #read(id: string, signal: AbortSignal | undefined): Promise<Version<State>> {
    const start = (offset: number): Version<State> => {
      return { state: this.#initial(), nextOffset: offset, logStartOffset: offset, ts: null };
    };
    let version = this.#cached(id) ?? start(0);
    for (let end = Number.POSITIVE_INFINITY, isChecked = false; version.nextOffset < end;) {
      const overlaps: boolean = version.ts !== null && !isChecked;
      const { records, highWatermark, logStartOffset } = await this.#page(id, version.nextOffset - +overlaps, signal);
      const isReplaced = overlaps && records.length > 0 && records[0].ts !== version.ts;
      if (isReplaced || logStartOffset !== version.logStartOffset || highWatermark < version.nextOffset) {
        [version, end, isChecked] = [start(logStartOffset), highWatermark, false];
        continue;
      }
      // The reads of other entities have filled the response.
      if (overlaps && records.length === 0) continue;
      end = Math.min(end, highWatermark);
      const fresh = records.slice(+overlaps);
      // The known record may be so large that no other fits beside it.
      isChecked = fresh.length === 0;
      const last = fresh.at(-1);
      if (last === undefined) continue;
      // A repair leaves a cancelled 0 in place of a lost event. Only a state that was cached before it is still right.
      const lost = fresh.find(({ cancelled, payload }) => cancelled && payload === 0);
      if (lost !== undefined) {
        const message = `${this.#queue.name}/${id} has lost its event at offset ${lost.offset}: push a snapshot of the entity, and truncate before it`;
        throw new LaneError({ code: 'messages_missed', message });
      }
      const state = fresh.reduce((each, { payload }) => this.#evolve(each, payload), version.state);
      version = { state, nextOffset: last.offset + 1, logStartOffset, ts: last.ts };
    }
    this.#remember(id, version);
    return version;
  }

  async #page(partition: string, offset: number, signal: AbortSignal | undefined): Promise<FetchedEntry<Event>> {
    const queue = this.#queue.name;
    const asked = { queue, partition, offset, maxBytes: fetchBytesDefault };
    const [{ entry, hasProgress }] = await this.#context.fetches.merged([asked], signal);
    const isStuck = entry.error === undefined && !hasProgress && offset < entry.highWatermark;
    if (boundsErrors.includes(entry.error) && !isStuck) return entry as FetchedEntry<Event>;
    const message = `${queue}/${partition} cannot be read at offset ${offset}: ${entry.error ?? 'no record came'}`;
    throw new LaneError({ code: 'bad_answer', status: 200, message });
  }

  #cached(id: string): Version<State> | undefined {
    const version = this.#cache.get(id);
    return version && copied(version);
  }

  #remember(id: string, version: Version<State>): void {
    const cache = this.#cache;
    cache.delete(id);
    const copy = this.#cacheSize > 0 && copied(version);
    if (copy) cache.set(id, copy);
    if (cache.size > this.#cacheSize) cache.delete(cache.keys().next().value as string);
  }
}
checkMethods(Entities, signatures.Entities);

/** Undefined if the state is not plain data. */
function copied<State>({ state, nextOffset, logStartOffset, ts }: Version<State>): Version<State> | undefined {
  const copy = plainCopy(state);
  return copy === null ? undefined : { state: copy.value, nextOffset, logStartOffset, ts };
}

function executed<State>(
  state: State,
  nextOffset: number,
  duplicate: boolean,
  written: PushResult | undefined,
): ExecutedCommand<State> {
  const command: Writable<ExecutedCommand<State>> = { state, nextOffset, duplicate };
  if (written?.position) command.position = written.position;
  if (written?.shard) command.shard = written.shard;
  return command;
}

/** `decide` would take a promise for a state whose fields are all undefined. */
function unlessPromise<State>(source: string, state: State): State {
  if (!isPromise(state)) return state;
  state.then(undefined, () => undefined);
  throw badArgument(`${source} must return the state, so it cannot be async`);
}

function nameOf(id: string | number): string {
  if (typeof id === 'number') return String(id);
  checkName('the ID of an entity', id);
  if (id === '') throw badArgument('the ID of an entity must not be empty');
  return id;
}
