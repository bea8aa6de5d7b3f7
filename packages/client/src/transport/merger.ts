/**
 * Merges concurrent calls into shared requests.
 *
 * - Calls are sent at the end of the event-loop turn in which they were made. There is no linger timer.
 * - A call is sent once its ticket is first in its lanes, or together with the calls before it. So a lane is never in two
 *   requests at once, and a retry cannot reorder it.
 * - A request that is refused for its content is halved until the offending call is alone. Only `sendAlone` splits a call.
 * - The size and number of requests in flight are bounded; further calls wait, which slows callers that await them.
 * - A call that is refused for lack of capacity retries outside that bound, so it holds up only the calls in its lanes.
 * - A lone call is sent in its caller's async context, and a shared request in that of no caller.
 * - A call that has waited through all the retries of another request does not get a retry budget of its own.
 */

import { type Ticket, type TicketPlace, Tickets } from '@lanemq/protocol';
import { discard } from '../discard.ts';
import { afterLostAnswer, LaneError } from '../errors.ts';
import { afterTurn } from '../host.ts';
import { type AsyncContext, currentContext, sharedContext } from './async-context.ts';
import { abortedError, type Call } from './transport.ts';

export interface MergedCall<Item, Result = unknown> {
  readonly items: readonly Item[];
  /** Approximate length on the wire, in UTF-16 code units. */
  readonly size: number;
  /** Of a push, whose turn it is. The merger ends it, unless the call's signal has fired already. */
  readonly ticket?: Ticket;
  /** For any other call that has an order: its lanes, in which the merger takes a ticket for it. */
  readonly keys?: readonly string[];
  /** Calls with a common id do not share a request. */
  readonly ids?: readonly string[];
  /** Calls for different shards share neither requests, nor the bound on them, nor failures. */
  readonly shard?: number | undefined;
  /** As in {@link Call}. `mayFollow` must keep calls that differ in this apart. */
  readonly repeatable?: boolean;
  readonly signal?: AbortSignal | undefined;
  /** Sends the call if it shares no request. It may make several requests, and later calls in its lanes wait for them all. */
  readonly sendAlone?: (options: RequestOptions, facts: BatchFacts) => Promise<Result[]>;
}

/** Options that the merger sets on a request. */
export type RequestOptions = Pick<Call, 'signal' | 'retriesRefusal' | 'repeatable'>;

/** The sums of the calls in a request, and their shard. */
export interface BatchFacts {
  readonly calls: number;
  readonly size: number;
  readonly shard: number | undefined;
}

/** A route that takes a list. */
export interface MergedRoute<Item, Result> {
  readonly itemsMax: number;
  /** Requests in flight per channel, for each shard that it has calls for. */
  readonly requestsMax: number;
  /** Sends a burst as two requests, so that the broker works on one while the application prepares the other. */
  readonly isPipelined?: boolean;
  /** Resolves with one result per item. */
  readonly send: (items: readonly Item[], options: RequestOptions, facts: BatchFacts) => Promise<Result[]>;
  /** False if the refusal names a cause that the call has no part in. Such calls are sent again together. */
  readonly mayHaveCaused?: (error: unknown, call: MergedCall<Item>) => boolean;
  /** False if a call may not share a request with the previous call in one of its lanes. */
  readonly mayFollow?: (call: MergedCall<Item>, previous: MergedCall<Item>) => boolean;
  /** True for a result that another call in the same lane may have caused: its call is sent again alone. */
  readonly isRefusal?: (result: Result) => boolean;
  /** The result of an item that took effect although its request failed. */
  readonly knownResult?: (item: Item) => Result | undefined;
}

interface Pending<Item, Result> {
  readonly call: MergedCall<Item, Result>;
  /** Its holder is this object. */
  readonly ticket: Ticket | null;
  /** The calls of its request, while that is being filled or sent. */
  batch: readonly Pending<Item, Result>[] | null;
  readonly sequence: number;
  readonly context: AsyncContext;
  readonly resolve: (results: Result[]) => void;
  readonly reject: (error: unknown) => void;
  /** Most calls in a request with this one. */
  callsMax: number;
  /** An earlier request with this call may have taken effect. */
  outcomeUnknown: boolean;
  /** It was refused alone for lack of capacity. */
  isRefused: boolean;
  /** A refusal has singled it out. It shares a request only with others like it. */
  isSuspect: boolean;
  isDone: boolean;
  /** Set while the call is in flight. */
  onAbort: (() => void) | null;
}

/** At most 768 KiB as UTF-8, below nginx's default body limit of 1 MiB. */
export const mergedSizeMax = 256 * 1024;
/** Fewer calls do not pay for a request of their own. */
export const pipelinedCallsMin = 32;
/** Bounds the search for calls that can overtake blocked ones. */
const skippedMax = 2048;
/** Codes of retriable refusals that a part of the request might not get. */
const capacityCodes: readonly string[] = ['queue_full', 'too_many_due', 'memory_pressure', 'tier_unavailable'];
/** A closure in its place would keep a request's items alive until a full collection. */
const ignore = (): void => {};
const none: readonly never[] = [];

export class Merger<Item, Result extends object> {
  readonly #route: MergedRoute<Item, Result>;
  readonly #channels = new Map<string, Channel<Item, Result>>();
  readonly #flushes: (() => void)[] = [];
  readonly #tickets = new Tickets();

  constructor(route: MergedRoute<Item, Result>) {
    this.#route = route;
  }

  /** Only calls of the same channel share requests. A result's `index` counts from the first item of its own call. */
  send(channelName: string, call: MergedCall<Item, Result>): Promise<Result[]> {
    if (call.signal?.aborted) return Promise.reject(abortedError());
    let channel = this.#channels.get(channelName);
    if (channel === undefined) {
      channel = new Channel(
        this.#route,
        (flush) => this.#afterTurn(flush),
        () => this.#channels.delete(channelName),
      );
      this.#channels.set(channelName, channel);
    }
    return channel.add(call, call.ticket ?? this.#ticketOf(channelName, call));
  }

  #ticketOf(channelName: string, { keys = none }: MergedCall<Item, Result>): Ticket | null {
    if (keys.length === 0) return null;
    const ticket = this.#tickets.open('alone');
    for (const key of keys) this.#tickets.place(ticket, channelName, key);
    return ticket;
  }

  /** All channels send in one callback, so that a route can combine their requests. */
  #afterTurn(flush: () => void): void {
    this.#flushes.push(flush);
    if (this.#flushes.length > 1) return;
    afterTurn(() => {
      for (const each of this.#flushes.splice(0)) each();
    });
  }
}

class Channel<Item, Result extends object> {
  readonly #route: MergedRoute<Item, Result>;
  readonly #defer: (flush: () => void) => void;
  readonly #onIdle: () => void;
  #waiting: Pending<Item, Result>[] = [];
  /** One listener per signal, however many calls share it. */
  readonly #bySignal = new Map<AbortSignal, { calls: Set<Pending<Item, Result>>; listener: () => void }>();
  /** `#requests` by shard, for each shard that has had a call. */
  readonly #shards = new Map<number | undefined, number>();
  #requests = 0;
  /** Requests of refused calls, which mostly wait for their next attempt. They are not among `#requests`. */
  #refusedRequests = 0;
  #callsInFlight = 0;
  #sequence = 0;
  /** Calls with a lower sequence number have waited through a full series of refusals. */
  #overdueBefore = 0;
  #isScheduled = false;

  constructor(route: MergedRoute<Item, Result>, defer: (flush: () => void) => void, onIdle: () => void) {
    this.#route = route;
    this.#defer = defer;
    this.#onIdle = onIdle;
  }

  add(call: MergedCall<Item, Result>, ticket: Ticket | null): Promise<Result[]> {
    return new Promise((resolve, reject) => {
      const pending: Pending<Item, Result> = {
        call,
        ticket,
        batch: null,
        sequence: this.#sequence++,
        context: currentContext(),
        resolve,
        reject,
        callsMax: this.#route.itemsMax,
        outcomeUnknown: false,
        isRefused: false,
        isSuspect: false,
        isDone: false,
        onAbort: null,
      };
      if (ticket !== null) ticket.holder = pending;
      this.#schedule();
      if (call.signal) this.#watch(call.signal, pending);
      this.#countRequests(call.shard, 0);
      this.#waiting.push(pending);
    });
  }

  #countRequests(shard: number | undefined, change: number): void {
    this.#requests += change;
    this.#shards.set(shard, (this.#shards.get(shard) ?? 0) + change);
  }

  #watch(signal: AbortSignal, pending: Pending<Item, Result>): void {
    if (this.#bySignal.get(signal)?.calls.add(pending)) return;
    const calls = new Set([pending]);
    const listener = () => {
      for (const aborted of calls) {
        if (aborted.onAbort === null) this.#fail(aborted, abortedError());
        else aborted.onAbort();
      }
      this.#schedule();
    };
    signal.addEventListener('abort', listener);
    this.#bySignal.set(signal, { calls, listener });
  }

  #finish(pending: Pending<Item, Result>): void {
    pending.isDone = true;
    if (pending.batch === null) leaveLanes(pending);
    const { signal } = pending.call;
    if (!signal) return;
    const watched = this.#bySignal.get(signal);
    if (!watched?.calls.delete(pending) || watched.calls.size > 0) return;
    signal.removeEventListener('abort', watched.listener);
    this.#bySignal.delete(signal);
  }

  #fail(pending: Pending<Item, Result>, error: unknown): void {
    this.#finish(pending);
    pending.reject(pending.outcomeUnknown && error instanceof LaneError ? afterLostAnswer(error) : error);
  }

  #schedule(): void {
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    this.#defer(() => {
      this.#isScheduled = false;
      while (this.#waiting.length > 0 && this.#requests < this.#route.requestsMax * this.#shards.size) {
        const batch = this.#takeBatch();
        if (batch.length === 0) break;
        void (batch.length === 1 ? batch[0].context : sharedContext).runInAsyncScope(() => this.#send(batch));
      }
      if (this.#requests + this.#refusedRequests === 0 && !this.#isScheduled) this.#onIdle();
    });
  }

  #takeBatch(): Pending<Item, Result>[] {
    const batch: Pending<Item, Result>[] = [];
    const skipped: Pending<Item, Result>[] = [];
    const takenIds = new Set<string>();
    const isTaken = (id: string) => takenIds.has(id);
    const { itemsMax, requestsMax, isPipelined } = this.#route;
    const half = Math.ceil((this.#waiting.length + this.#callsInFlight) / 2);
    const splitAt = isPipelined && half >= pipelinedCallsMin ? half : -1;
    let callsMax = itemsMax;
    let items = 0;
    let size = 0;
    let at = 0;
    for (; at < this.#waiting.length && skipped.length < skippedMax; at++) {
      const pending = this.#waiting[at];
      if (pending.isDone) continue;
      const { ids = none, shard } = pending.call;
      const lacksSlot = pending.isRefused && this.#refusedRequests >= requestsMax;
      const fits =
        batch.length > 0
          ? shard === batch[0].call.shard && pending.isSuspect === batch[0].isSuspect
          : this.#shards.get(shard) !== requestsMax;
      if (lacksSlot || !fits || !this.#isNext(pending, batch) || ids.some(isTaken)) {
        skipped.push(pending);
        continue;
      }
      items += pending.call.items.length;
      size += pending.call.size;
      callsMax = Math.min(callsMax, pending.callsMax);
      if (batch.length > 0 && (items > itemsMax || size > mergedSizeMax || batch.length >= callsMax)) break;
      // With a common lane, the second request would have to wait for the first.
      if (batch.length === splitAt && !sharesLane(pending, batch)) break;
      for (const id of ids) takenIds.add(id);
      pending.batch = batch;
      batch.push(pending);
    }
    this.#waiting.splice(0, at, ...skipped);
    return batch;
  }

  /** True if, in each of its lanes, the call is first or may follow a call of the batch. */
  #isNext({ call, ticket }: Pending<Item, Result>, batch: readonly Pending<Item, Result>[]): boolean {
    for (const { previous } of ticket?.places ?? none) {
      if (previous === null) continue;
      const before = previous.ticket.holder as Pending<Item, Result> | null;
      if (before?.batch !== batch || this.#route.mayFollow?.(call, before.call) === false) return false;
    }
    return true;
  }

  async #send(batch: readonly Pending<Item, Result>[]): Promise<void> {
    const items: Item[] = [];
    let size = 0;
    for (const { call } of batch) {
      size += call.size;
      for (let i = 0; i < call.items.length; i++) items.push(call.items[i]);
    }
    const sentBefore = this.#sequence;
    const isOverdue = batch[batch.length - 1].sequence < this.#overdueBefore;
    const { repeatable = true, shard } = batch[0].call;
    let isRefused = false;
    let isDeferred = false;
    const retriesRefusal = (error: LaneError): boolean => {
      if (isOverdue || !isAboutContent(error)) return !isOverdue;
      if (batch.length > 1 || isRefused) return isRefused;
      isDeferred = this.#refusedRequests >= this.#route.requestsMax;
      if (isDeferred) return false;
      isRefused = true;
      this.#countRequests(shard, -1);
      this.#refusedRequests += 1;
      this.#schedule();
      return true;
    };
    this.#countRequests(shard, 1);
    this.#callsInFlight += batch.length;
    try {
      const options = { signal: this.#signalOf(batch), retriesRefusal, repeatable };
      const facts = { calls: batch.length, size, shard };
      const sendAlone = batch.length === 1 ? batch[0].call.sendAlone : undefined;
      this.#deliver(batch, await (sendAlone?.(options, facts) ?? this.#route.send(items, options, facts)));
      discard(items);
    } catch (error) {
      const isSentAgain = isDeferred || (batch.length > 1 && isAboutContent(error));
      const suspects = new Set(batch.filter(({ call }) => this.#route.mayHaveCaused?.(error, call)));
      const isNarrowed = !batch[0].isSuspect && suspects.size > 0 && suspects.size < batch.length;
      for (const pending of batch) {
        if (this.#resolveIfKnown(pending)) continue;
        pending.outcomeUnknown ||= error instanceof LaneError && error.outcomeUnknown;
        pending.isRefused = isDeferred;
        if (!isSentAgain) this.#fail(pending, error);
        else if (isNarrowed) pending.isSuspect = suspects.has(pending);
        else pending.callsMax = Math.ceil(batch.length / 2);
      }
      const ranOut = error instanceof LaneError && error.retriable && (repeatable || !error.outcomeUnknown);
      if (!isSentAgain && ranOut && !(isOverdue && lacksCapacity(error))) this.#expire(shard, sentBefore, error);
    }
    if (isRefused) this.#refusedRequests -= 1;
    else this.#countRequests(shard, -1);
    this.#callsInFlight -= batch.length;
    for (const pending of batch) {
      pending.onAbort = null;
      pending.batch = null;
      if (pending.isDone) leaveLanes(pending);
    }
    const again = batch.filter(({ isDone }) => !isDone);
    if (again.length > 0) this.#waiting = again.concat(this.#waiting);
    this.#schedule();
  }

  #resolveIfKnown(pending: Pending<Item, Result>): boolean {
    const { items } = pending.call;
    const known = items.map((item) => this.#route.knownResult?.(item)).filter((result) => result !== undefined);
    pending.outcomeUnknown ||= known.length > 0;
    if (known.length < items.length) return false;
    this.#finish(pending);
    pending.resolve(known.map((result, index) => ({ ...result, index })));
    return true;
  }

  /** A shared request is aborted only when all of its calls are. */
  #signalOf(batch: readonly Pending<Item, Result>[]): AbortSignal | undefined {
    if (batch.length === 1) {
      // The transport knows whether the request has left, and rejects accordingly.
      batch[0].onAbort = ignore;
      return batch[0].call.signal;
    }
    const abortable = batch.filter(({ call }) => call.signal);
    if (abortable.length === 0) return undefined;
    const controller = new AbortController();
    let left = batch.length;
    for (const pending of abortable) {
      pending.onAbort = () => {
        this.#fail(pending, abortedError(true));
        if (--left === 0) controller.abort();
      };
    }
    return controller.signal;
  }

  #deliver(batch: readonly Pending<Item, Result>[], results: readonly Result[]): void {
    const { isRefusal } = this.#route;
    let at = 0;
    for (const pending of batch) {
      const own = results.slice(at, at + pending.call.items.length);
      if (at > 0) for (const [index, result] of own.entries()) if ('index' in result) result.index = index;
      at += own.length;
      const { call } = pending;
      const isRefused = isRefusal !== undefined && own.some(isRefusal);
      if (isRefused && (call.sendAlone !== undefined || sharesLane(pending, batch))) {
        pending.callsMax = 1;
        continue;
      }
      this.#finish(pending);
      pending.resolve(own);
    }
  }

  /** A request has run out of retries. Calls that waited all that time fail too; after a refusal they get one attempt. */
  #expire(shard: number | undefined, before: number, cause: LaneError): void {
    if (lacksCapacity(cause)) {
      this.#overdueBefore = Math.max(this.#overdueBefore, before);
      return;
    }
    const error = notSentBecauseOf(cause);
    for (const pending of this.#waiting)
      if (pending.sequence < before && pending.call.shard === shard) this.#fail(pending, error);
  }
}

type InLanes = Pick<Pending<unknown, unknown>, 'ticket'>;

/** A call that is aborted in flight keeps its places until its request has ended. */
function leaveLanes({ ticket }: InLanes): void {
  if (ticket === null) return;
  ticket.holder = null;
  ticket.issuer.end(ticket);
}

function sharesLane({ ticket }: InLanes, batch: readonly object[]): boolean {
  const isInBatch = (place: TicketPlace | null): boolean => Object(place?.ticket.holder).batch === batch;
  return ticket?.places.some(({ previous, next }) => isInBatch(previous) || isInBatch(next)) === true;
}

/** The error of a call that was waiting for a request which has run out of retries. */
export function notSentBecauseOf(cause: LaneError): LaneError {
  const { code, message, status, retryAfterSeconds } = cause;
  return new LaneError({ code, message, status, retryAfterSeconds, outcomeUnknown: false, cause });
}

export function lacksCapacity({ status, code }: LaneError): boolean {
  return status === 429 || capacityCodes.includes(code);
}

/** True when a single call, or the size of the request, may have caused the error. */
export function isAboutContent(error: unknown): boolean {
  if (!(error instanceof LaneError)) return true;
  return [400, 403, 404, 409, 413, 422].includes(error.status) || capacityCodes.includes(error.code);
}
