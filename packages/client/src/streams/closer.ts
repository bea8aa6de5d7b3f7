/**
 * Closes windows to which nothing comes any more, and ends the wait of messages without a counterpart.
 *
 * Every key with something open has an alarm: a row of the state that names some keys and a time. Alarms lie in the order of their
 * times, so looking for the next ones costs nothing, however many keys there are; and they belong to the stream, so any of its
 * programs takes care of keys that another one has left behind.
 */
import { LaneError } from '../errors.ts';
import { isAccountFull } from '../producer/full-accounts.ts';
import { newTransactionId } from '../producer/transaction-id.ts';
import { concurrencyOf, forEachConcurrently, type KeyLocks } from './concurrency.ts';
import { type ClockRules, type KeyState, quietClock, skewMsMax } from './key-state.ts';
import type { KeyedOperator, Result } from './keyed-operator.ts';
import { Outputs } from './outputs.ts';
import { isShared, type Plan } from './plan.ts';
import type { Alarm, CycleState, StateStore } from './state-store.ts';

/** How far the stream has come. Milliseconds since 1970. */
export interface Frontier {
  /** Everything that was stored before this time is settled, except in the partitions of `behind`. */
  readonly throughMs: number;
  /** When the next message of a partition was stored, by the partition's name. */
  readonly behind: ReadonlyMap<string, number>;
}

export interface Flushed {
  readonly cycles: number;
  readonly pushed: number;
}

/** Alarms are set for whole steps of time, so that one names many keys. */
const alarmStepMs = 1000;
const alarmNamesMax = 1000;
const alarmsAtOnce = 20;
const triesMax = 5;
/** Time after which a key is tried again whose result could not be made or stored. */
const failedPauseMs = 60_000;
/** Refusals because of what was sent. */
const badStatuses: readonly number[] = [400, 413];

export class Closer {
  readonly #operator: KeyedOperator;
  readonly #rules: ClockRules;
  readonly #store: StateStore;
  readonly #plan: Plan;
  readonly #locks: KeyLocks;
  readonly #onError: (error: unknown) => void;

  /** `onError` hears of keys whose result has to wait. */
  constructor(
    plan: Plan,
    operator: KeyedOperator,
    store: StateStore,
    locks: KeyLocks,
    onError: (error: unknown) => void,
  ) {
    this.#operator = operator;
    this.#rules = { ...operator.clock, isShared: isShared(plan) };
    this.#onError = onError;
    this.#store = store;
    this.#plan = plan;
    this.#locks = locks;
  }

  /** Gives an alarm to the keys of a cycle that have something open and none yet. */
  arm(cycle: CycleState): void {
    this.#arm(cycle, 0, ({ a }) => a !== 1);
  }

  #arm(cycle: CycleState, earliestMs: number, needsAlarm: (state: KeyState) => boolean): void {
    const names = new Map<number, string[]>();
    for (const [name, state] of cycle.states) {
      if (!needsAlarm(state)) continue;
      const dueMs = this.#alarmMs(state);
      if (dueMs === null) {
        delete state.a;
        tidy(state);
        continue;
      }
      const atMs = Math.max(Math.ceil(dueMs / alarmStepMs) * alarmStepMs, earliestMs);
      if (this.#rules.isEventTime && atMs > Math.max(state.n ?? 0, earliestMs) + skewMsMax) {
        delete state.a;
        if (state.z !== undefined && state.z <= atMs) continue;
        state.z = atMs;
      } else state.a = 1;
      const others = names.get(atMs);
      if (others === undefined) names.set(atMs, [name]);
      else others.push(name);
    }
    for (const [atMs, all] of names) {
      for (let from = 0; from < all.length; from += alarmNamesMax) {
        cycle.alarm(atMs, newTransactionId(), all.slice(from, from + alarmNamesMax));
      }
    }
  }

  /** When a quiet key is looked at; null = nothing is open. */
  #alarmMs(state: KeyState): number | null {
    const dueMs = this.#operator.dueMs(state);
    if (dueMs === null || !this.#rules.isEventTime) return dueMs;
    const quietMs = Math.max(this.#operator.idleFlushMs, this.#rules.latenessMs);
    return Math.max(dueMs + this.#rules.latenessMs, (state.n ?? 0) + quietMs);
  }

  /** Closes what is due. */
  async close(frontier: Frontier, signal: AbortSignal): Promise<Flushed> {
    let cycles = 0;
    let pushed = 0;
    for (;;) {
      const alarms = await this.#store.alarms(frontier.throughMs, alarmsAtOnce);
      const before = cycles;
      for (const alarm of alarms) {
        if (signal.aborted) return { cycles, pushed };
        // A key that a running cycle has must not delay the others.
        const free = new Set(alarm.names.filter((name) => !this.#locks.isLocked(name)));
        if (free.size === 0 && alarms.length < alarmsAtOnce) continue;
        const answered = await this.#locks.holding(free, () => this.#answer(alarm, free, frontier));
        if (answered === null) continue;
        pushed += answered;
        cycles++;
      }
      // Alarms that other programs keep from being answered wait for the next time.
      if (alarms.length < alarmsAtOnce || cycles === before) return { cycles, pushed };
    }
  }

  /**
   * Answers an alarm. While other programs change the same keys, fewer of them are done at a time, and the others get an alarm of
   * their own. A key whose result cannot be made or stored is tried again later, so that it holds up nobody. Returns the number of
   * pushed messages; null = the alarm was not answered here.
   */
  async #answer(alarm: Alarm, held: ReadonlySet<string>, frontier: Frontier): Promise<number | null> {
    const free = [...held];
    const busy = alarm.names.filter((name) => !held.has(name));
    let count = free.length;
    const failed = new Set<string>();
    for (let tries = 0; tries < triesMax;) {
      const names = new Set(free.slice(0, count));
      const cycle = await this.#store.open(names);
      const outputs = new Outputs(this.#plan);
      const errors = await this.#closeAll(cycle, outputs, names, failed, frontier);
      for (const error of errors) this.#onError(error);
      if (errors.length > 0) continue;
      this.#arm(cycle, frontier.throughMs + this.#operator.idleFlushMs, () => true);
      const later = [...failed].filter((name) => names.has(name));
      if (later.length > 0) cycle.alarm(frontier.throughMs + failedPauseMs, newTransactionId(), later);
      if (count < free.length) cycle.alarm(alarm.atMs, newTransactionId(), free.slice(count));
      if (busy.length > 0) cycle.alarm(frontier.throughMs + 1, newTransactionId(), busy);
      cycle.endAlarm(alarm);
      const { pushed } = outputs;
      const refusal = await this.#commit(cycle, pushed);
      if (refusal === null) return pushed.length;
      this.#store.forget(names);
      if (!(await this.#store.hasAlarm(alarm))) return null;
      if (refusal instanceof Error && count === 1) {
        this.#onError(refusal);
        failed.add(free[0]);
      }
      if (!(refusal instanceof Error)) tries++;
      count = Math.ceil(count / 8);
    }
    return null;
  }

  /** Closes what is due of these keys. Stops at a result that cannot be made: returns the errors, whose keys are then in `failed`. */
  async #closeAll(
    cycle: CycleState,
    outputs: Outputs,
    names: ReadonlySet<string>,
    failed: Set<string>,
    { throughMs, behind }: Frontier,
  ): Promise<readonly unknown[]> {
    const errors: unknown[] = [];
    await forEachConcurrently(names, concurrencyOf(this.#plan), async (name) => {
      if (failed.has(name) || errors.length > 0) return;
      try {
        const state = cycle.of(name);
        if (state.z !== undefined && state.z <= throughMs) delete state.z;
        const results: Result[] = [];
        const settledMs = this.#rules.isShared ? throughMs : (behind.get(name) ?? throughMs);
        const clockMs = quietClock(state, this.#rules, settledMs, this.#operator.idleFlushMs);
        await this.#operator.close(state, clockMs, results);
        for (const result of results) await outputs.addResult(result, name, state);
      } catch (error) {
        failed.add(name);
        errors.push(error ?? new Error('a function threw nothing'));
      }
    });
    return errors;
  }

  /** Returns null when it is done, an error when the broker cannot take it, and `changed` when another program was first. */
  async #commit(cycle: CycleState, pushed: readonly string[]): Promise<null | 'changed' | Error> {
    try {
      const { result } = await this.#store.commit(cycle, pushed, null);
      if (result === 'done') return null;
      return result === 'state_changed' ? 'changed' : new Error(`the broker refused the results: ${result}`);
    } catch (error) {
      if (error instanceof LaneError && (badStatuses.includes(error.status) || error.code === 'other_shard'))
        return error;
      if (isAccountFull(error)) return error as Error;
      throw error;
    }
  }
}

/** Forgets what only open windows need. */
function tidy(state: KeyState): void {
  if (state.w !== undefined || state.g !== undefined || state.t !== undefined || state.s !== undefined) return;
  delete state.i;
  delete state.n;
}
