/**
 * Cycles of a stream: the messages of some partitions go through the steps, and one call commits what came of them, the changed state,
 * the pushed messages and the acks. Whatever is killed, a message has taken effect once, or will.
 *
 * - When a function throws, the messages before it are committed, and its own fails as in a consumer: it comes again later, in the
 *   end it becomes a dead letter, and other partitions go on. The same happens to a message whose result the broker cannot take.
 * - When another program has changed the same keys, the cycle is computed again on their new state.
 * - A message that a gate holds back stays with this program, together with those behind it.
 */

import type { AckItem, StreamCycleReason, WireMessage } from '@lanemq/protocol';
import { parseDate, unixSecondsMistake } from '@lanemq/protocol';
import { refuseMistake } from '../arguments/mistakes.ts';
import { withFittingErrors } from '../consumer/ack-errors.ts';
import { Message } from '../consumer/message.ts';
import { readMessage } from '../consumer/pop.ts';
import { type DelayNack, isRetryLater, type RetryLater } from '../consumer/retry-later.ts';
import { isLaneError, LaneError } from '../errors.ts';
import { errorText, type Log } from '../log.ts';
import { isAccountFull } from '../producer/full-accounts.ts';
import { freshContexts } from '../transport/async-context.ts';
import { pause } from '../transport/transport.ts';
import type { Closer } from './closer.ts';
import { concurrencyOf, forEachConcurrently, type KeyLocks } from './concurrency.ts';
import { advance, type ClockRules, type KeyState, skewMsMax } from './key-state.ts';
import type { KeyedEvent, Result } from './keyed-operator.ts';
import { Outputs } from './outputs.ts';
import { isShared, type Plan } from './plan.ts';
import type { StreamErrorContext, StreamMetrics } from './run-options.ts';
import type { Lane } from './source-reader.ts';
import type { CycleState, StateStore } from './state-store.ts';
import { type Item, isPromise, runSteps } from './steps.ts';

/** Messages that one cycle pushes; what is left over goes into the next one. */
const pushedMax = 5000;
const conflictPauseMillisMax = 50;
const failedCyclePauseMillis = 500;
const fullAccountPauseMillis = 1000;
const gatePauseMillis = 100;
const lateText =
  "the event came after its window had closed: raise allowedLateness, or set onLate to 'include' or 'drop'";

/** Refusals that stay whatever is sent: the query has other steps now, or the program may not do this. */
const finalCodes: readonly string[] = [
  'conflict',
  'not_found',
  'auth_required',
  'forbidden',
  'scope_denied',
  'other_shard',
];

/** True for errors that end a stream. All others pass, or concern some messages. */
export function isFinal(error: unknown): boolean {
  return !(error instanceof LaneError) || finalCodes.includes(error.code);
}

/** Refusals because of a single message. */
const badResults: readonly StreamCycleReason[] = ['too_large', 'duplicate', 'bad_request'];
const badStatuses: readonly number[] = [400, 413];

/** A message with the values that the first steps have made of it. */
interface Work {
  readonly lane: Lane;
  readonly index: number;
  readonly storedMs: number;
  readonly items: readonly Item[];
}

/** What becomes of the messages of a partition in a cycle. */
interface Standing {
  /** Number of messages that are done. */
  done: number;
  /** Why the next one failed; null = it did not. */
  failure: { readonly error: unknown } | null;
  /** Time (`performance.now()`) at which the next one is tried again; null = it is not held back. */
  againAtMs: number | null;
  /** Indexes of the messages that become dead letters because they are late. */
  readonly late: Set<number>;
}

/** A partition whose next message waits. */
export interface Held {
  readonly lane: Lane;
  /** `performance.now()` from which on it is tried again. */
  readonly againAtMs: number;
}

/** What cycles need of the stream to which they belong. */
export interface CycleHost {
  readonly group: string;
  readonly log: Log;
  readonly metrics: StreamMetrics;
  readonly signal: AbortSignal;
  readonly locks: KeyLocks;
  report(error: unknown, phase: StreamErrorContext['phase'], partition?: string): void;
  /** For a `RetryLater`: begins its pause, and resolves with the fields of the nack. */
  beginDelay(lane: Lane, message: WireMessage, error: RetryLater): Promise<DelayNack>;
  /** Returns messages to the broker. */
  giveBack(lanes: readonly Lane[]): Promise<void>;
}

export class Cycles {
  /** Time up to which the group has settled everything. */
  throughMs = 0;
  readonly #plan: Plan;
  readonly #rules: ClockRules | null;
  readonly #store: StateStore;
  readonly #closer: Closer | null;
  readonly #host: CycleHost;
  readonly #fresh = freshContexts();

  constructor(plan: Plan, store: StateStore, closer: Closer | null, host: CycleHost) {
    this.#plan = plan;
    this.#rules = plan.operator === null ? null : { ...plan.operator.clock, isShared: isShared(plan) };
    this.#store = store;
    this.#closer = closer;
    this.#host = host;
  }

  /**
   * Takes messages through the steps and commits what came of them. Returns the partitions of which some are left.
   *
   * @param most messages of each partition that this cycle may take
   * @param refused why the first message of each partition fails without being tried; null = it is tried
   */
  async run(
    lanes: readonly Lane[],
    most = Number.POSITIVE_INFINITY,
    refused: Standing['failure'] = null,
  ): Promise<readonly Held[]> {
    const standings = new Map<Lane, Standing>(
      lanes.map((lane) => {
        const done = Math.min(most, lane.messages.length);
        return [
          lane,
          {
            done,
            failure: refused,
            againAtMs: refused === null && done < lane.messages.length ? 0 : null,
            late: new Set<number>(),
          },
        ];
      }),
    );
    const work = await this.#prepare(lanes, standings);
    const names = new Set<string>();
    if (this.#keepsState) for (const { items } of work) for (const { context } of items) names.add(context.key);
    const outcome = await this.#host.locks.holding(names, () => this.#complete(work, names, standings));
    if (outcome === 'done') return settled(standings);
    if (outcome !== 'failed') return await this.#separate(lanes, most, outcome);
    await this.#host.giveBack(lanes);
    return [];
  }

  get #keepsState(): boolean {
    return this.#plan.operator !== null || this.#plan.gate !== null;
  }

  /** Applies the work to the state of its keys, and commits it. */
  async #complete(
    work: readonly Work[],
    names: ReadonlySet<string>,
    standings: ReadonlyMap<Lane, Standing>,
  ): Promise<'done' | 'failed' | Error> {
    for (let tries = 0; ; tries++) {
      const outputs = new Outputs(this.#plan);
      const cycle = await this.#apply(work, names, standings, outputs);
      if (cycle === null) continue;
      const acks = withFittingErrors(await acksOf(standings, this.#host));
      const { pushed } = outputs;
      if (acks.length === 0) return 'done';
      const outcome = await this.#commit(cycle, pushed, acks);
      if (outcome === 'state_changed') {
        this.#host.metrics.conflictsTotal++;
        this.#store.forget([...cycle.states].map(([name]) => name));
        // Programs that share keys take turns.
        await this.#pause(Math.random() * Math.min(conflictPauseMillisMax, 2 ** tries));
        continue;
      }
      if (outcome === 'done') this.#count(standings, pushed.length, cycle.lateEvents);
      return outcome;
    }
  }

  #pause(millis: number): Promise<void> {
    return pause(millis, this.#host.signal).catch(() => {});
  }

  #count(standings: ReadonlyMap<Lane, Standing>, pushed: number, lateEvents: number): void {
    const { metrics } = this.#host;
    metrics.cyclesTotal++;
    metrics.lateEventsTotal += lateEvents;
    metrics.pushItemsTotal += pushed;
    metrics.lastCycleAt = new Date().toISOString();
    for (const { done } of standings.values()) metrics.messagesTotal += done;
  }

  /** Commits a cycle. An error means that one of its messages cannot be taken. */
  async #commit(
    cycle: CycleState,
    pushed: readonly string[],
    items: readonly AckItem[],
  ): Promise<'done' | 'state_changed' | 'failed' | Error> {
    const { group, metrics, report } = this.#host;
    try {
      const { result, changes } = await this.#store.commit(cycle, pushed, { group, items });
      if (result === 'done') metrics.stateOpsTotal += changes;
      if (result === 'done' || result === 'state_changed') return result;
      const refusal = new Error(`the broker refused a cycle: ${result}`);
      if (badResults.includes(result)) return refusal;
      // The lease is over: other programs have the messages, or will.
      report(refusal, 'commit');
    } catch (error) {
      if (isLaneError(error, 'closed')) return 'failed';
      if (isFinal(error)) throw error;
      if (error instanceof LaneError && (badStatuses.includes(error.status) || isAccountFull(error))) return error;
      report(error, 'commit');
      await this.#pause(failedCyclePauseMillis);
    }
    return 'failed';
  }

  /** Looks for the message that the broker does not take, and lets it fail, or wait for its account in the sink. All others are committed. */
  async #separate(lanes: readonly Lane[], most: number, error: Error): Promise<readonly Held[]> {
    if (lanes.length > 1) {
      const half = Math.ceil(lanes.length / 2);
      return [...(await this.run(lanes.slice(0, half), most)), ...(await this.run(lanes.slice(half), most))];
    }
    const [lane] = lanes;
    const tried = Math.min(most, lane.messages.length);
    if (tried > 1) return await this.run(lanes, Math.ceil(tried / 2));
    this.#host.report(error, 'commit', lane.partition);
    if (isAccountFull(error)) return [{ lane, againAtMs: performance.now() + fullAccountPauseMillis }];
    return await this.run(lanes, 0, { error });
  }

  /** Runs the steps that keep no state. */
  async #prepare(lanes: readonly Lane[], standings: ReadonlyMap<Lane, Standing>): Promise<readonly Work[]> {
    const byLane = new Map<Lane, Work[]>(lanes.map((lane) => [lane, []]));
    await forEachConcurrently(byLane, concurrencyOf(this.#plan), async ([lane, work]) => {
      const { source, steps } = this.#plan.branches[lane.side];
      const { done } = standings.get(lane) as Standing;
      for (const [index, wire] of lane.messages.slice(0, done).entries()) {
        const items: Item[] = [];
        try {
          const message =
            source.schema === null
              ? new Message(source.context, wire, wire.data, source.target.queue)
              : await readMessage(source.context, source.schema, wire, source.target.queue);
          const { partition, partitionId } = wire;
          const item = { value: message, context: { message, partition, partitionId, key: partition } };
          const running = this.#fresh.runInAsyncScope(() => runSteps(steps, item, items));
          if (running !== null) await running;
        } catch (error) {
          this.#failed(standings.get(lane) as Standing, index, error, lane);
          break;
        }
        work.push({ lane, index, storedMs: Date.parse(wire.createdAt), items });
      }
    });
    const work = [...byLane.values()].flat();
    // Messages of several partitions with the same key are folded in the order in which they were stored.
    if (this.#rules?.isShared === true) work.sort((a, b) => a.storedMs - b.storedMs);
    return work;
  }

  #failed(standing: Standing, index: number, error: unknown, lane: Lane): void {
    standing.done = index;
    standing.failure = { error };
    standing.againAtMs = null;
    if (!isRetryLater(error)) this.#host.report(error, 'function', lane.partition);
  }

  /** Runs the steps that keep state, and those behind them. Null = a message failed, and what it began to change must be left out. */
  async #apply(
    work: readonly Work[],
    names: ReadonlySet<string>,
    standings: ReadonlyMap<Lane, Standing>,
    outputs: Outputs,
  ): Promise<CycleState | null> {
    const { operator, gate } = this.#plan;
    const isPerPartition = this.#keepsState && !isShared(this.#plan);
    const owners = isPerPartition
      ? new Map([...standings.keys()].map((lane) => [lane.partition, lane.partitionId]))
      : undefined;
    const cycle = await this.#store.open(names, owners);
    for (const { late } of standings.values()) late.clear();
    for (const { lane, index, storedMs, items } of work) {
      const standing = standings.get(lane) as Standing;
      if (index >= standing.done) continue;
      if (outputs.pushed.length >= pushedMax) {
        // The next cycle goes on here.
        standing.done = index;
        standing.failure = null;
        standing.againAtMs = 0;
        continue;
      }
      const before = outputs.pushed.length;
      try {
        const waitMillis = gate === null ? null : await this.#fresh.runInAsyncScope(() => this.#ask(items, cycle));
        if (waitMillis !== null) {
          standing.done = index;
          standing.failure = null;
          standing.againAtMs = performance.now() + waitMillis;
          continue;
        }
        for (const item of items) {
          if (operator === null) await outputs.add(item);
          else {
            const folded = this.#fresh.runInAsyncScope(() => this.#fold(cycle, outputs, item, lane, storedMs));
            const isTaken = isPromise(folded) ? await folded : folded;
            if (!isTaken) cycle.lateEvents++;
            if (!isTaken && operator.deadLettersLate) standing.late.add(index);
          }
        }
      } catch (error) {
        this.#failed(standing, index, error, lane);
        if (this.#keepsState) return null;
        outputs.pushed.length = before;
      }
    }
    this.#closer?.arm(cycle);
    return cycle;
  }

  /** Adds a value to the state of its key. Returns false when it came too late. */
  #fold(cycle: CycleState, outputs: Outputs, item: Item, lane: Lane, storedMs: number): boolean | Promise<boolean> {
    const { operator } = this.#plan;
    if (operator === null || operator.eventTime === null)
      return this.#foldAt(cycle, outputs, item, lane, storedMs, storedMs);
    const time = operator.eventTime(item.value, item.context);
    if (!isPromise(time)) return this.#foldAt(cycle, outputs, item, lane, storedMs, timeOf(time, this.#host.log));
    return time.then((settled) => this.#foldAt(cycle, outputs, item, lane, storedMs, timeOf(settled, this.#host.log)));
  }

  #foldAt(
    cycle: CycleState,
    outputs: Outputs,
    { value, context }: Item,
    lane: Lane,
    storedMs: number,
    timeMs: number,
  ): boolean | Promise<boolean> {
    const { operator } = this.#plan;
    const rules = this.#rules;
    if (operator === null || rules === null) return true;
    const state = cycle.of(context.key);
    if (rules.isEventTime) this.#warnOfFutureTime(timeMs, storedMs);
    const clockMs = advance(state, rules, timeMs, storedMs, this.throughMs);
    if (!rules.isShared) state.i = lane.partitionId;
    const results: Result[] = [];
    const event: KeyedEvent = {
      value: this.#plan.branches.length > 1 ? payloadOf(value) : value,
      context,
      timeMs,
      side: lane.side,
    };
    const added = operator.add(state, event, clockMs, results);
    if (results.length === 0) return added;
    const give = async (): Promise<boolean> => {
      const isTaken = await added;
      for (const result of results) await outputs.addResult(result, context.key, state);
      return isTaken;
    };
    return give();
  }

  #warnOfFutureTime(timeMs: number, storedMs: number): void {
    const { log, metrics } = this.#host;
    if (timeMs <= storedMs + skewMsMax) return;
    log.warnOnce(
      'stream.future',
      `stream ${metrics.queryId} has events dated over an hour ahead: their windows may stay open until then`,
    );
  }

  /** Asks the gate about all values of a message. Returns null when all may go on, else the milliseconds until it is asked again. */
  async #ask(items: readonly Item[], cycle: CycleState): Promise<number | null> {
    const { gate } = this.#plan;
    const drafts = new Map<KeyState, object>();
    for (const { value, context } of items) {
      const { partition, partitionId, key } = context;
      const kept = cycle.of(key);
      const state = drafts.get(kept) ?? structuredClone(kept.g ?? {});
      drafts.set(kept, state);
      const said = await gate?.(value, {
        state: state as Record<string, unknown>,
        streamTimeMs: Date.now(),
        partition,
        partitionId,
        key,
      });
      const { allow, retryAfterMs = gatePauseMillis } = typeof said === 'object' ? said : { allow: said };
      if (typeof allow !== 'boolean')
        throw new TypeError('the function of a gate must return true, false or { allow }');
      if (!allow) {
        this.#host.metrics.gateDenialsTotal++;
        return retryAfterMs;
      }
    }
    this.#host.metrics.gateAllowsTotal += items.length;
    for (const [kept, state] of drafts) if (Object.keys(state).length > 0) kept.g = state;
    return null;
  }
}

/** Finishes the partitions of a cycle. Returns those of which some messages are left. */
function settled(standings: ReadonlyMap<Lane, Standing>): readonly Held[] {
  const held: Held[] = [];
  for (const [lane, { done, againAtMs, late }] of standings) {
    // A dead letter ends the lease, so the remaining messages are delivered again.
    if (againAtMs === null || late.size > 0) lane.delivery.finish(lane.partitionId);
    else held.push({ lane: { ...lane, messages: lane.messages.slice(done) }, againAtMs });
  }
  return held;
}

/** The acks of a cycle: the last message that is done in each partition, or all if some are late, and the one that failed. */
async function acksOf(standings: ReadonlyMap<Lane, Standing>, host: CycleHost): Promise<AckItem[]> {
  const items: AckItem[] = [];
  const ack = ({ transactionId, partitionId, leaseId, offset }: WireMessage) => ({
    transactionId,
    partitionId,
    leaseId,
    offset,
  });
  for (const [lane, { done, failure, late }] of standings) {
    const { messages } = lane;
    for (let index = late.size > 0 ? 0 : Math.max(0, done - 1); index < done; index++) {
      if (late.has(index)) items.push({ ...ack(messages[index]), status: 'dlq', error: lateText });
      else items.push({ ...ack(messages[index]), status: 'completed' });
    }
    if (failure === null) continue;
    const { error } = failure;
    if (!isRetryLater(error)) items.push({ ...ack(messages[done]), status: 'failed', error: errorText(error) });
    else
      items.push({ ...ack(messages[done]), status: 'retry', ...(await host.beginDelay(lane, messages[done], error)) });
  }
  return items;
}

function payloadOf(value: unknown): unknown {
  return value instanceof Message ? value.data : value;
}

function guessedTime(text: string, log: Log): number {
  refuseMistake(log, `eventTime returned the ambiguous or impossible date ${text}: return an ISO time or a Date`);
  return Date.parse(text);
}

function timeOf(time: unknown, log: Log): number {
  refuseMistake(log, unixSecondsMistake('eventTime', time));
  const ms =
    time instanceof Date
      ? time.getTime()
      : typeof time === 'string'
        ? (parseDate(time) ?? guessedTime(time, log))
        : time;
  if (typeof ms === 'number' && Number.isFinite(ms)) return ms;
  throw new TypeError('eventTime must return a Date, milliseconds since 1970, or an ISO time');
}
