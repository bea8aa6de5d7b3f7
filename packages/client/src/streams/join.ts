/** Joins: messages of two queues with the same key, stored within some time of each other. */
import { badArgument, shown } from '../transport/answers.ts';
import type { KeyState } from './key-state.ts';
import type { KeyedEvent, KeyedOperator, Result } from './keyed-operator.ts';

export interface JoinOptions {
  /** Seconds between two messages that belong together, whichever of them came first. */
  readonly within: number;
  /** Milliseconds between two looks at messages that wait for their counterpart. Default 1000. */
  readonly idleFlushMs?: number;
}

/** Which messages give a result without a counterpart. */
export type Unmatched = 'none' | 'left' | 'both';

/** A message that waits for others: when it was stored, its value, and 1 when it had a counterpart. */
type Waiting = [storedMs: number, value: unknown, isMatched: 0 | 1];

export class JoinOperator implements KeyedOperator {
  /** The broker's time: all messages that could match have come when the group has settled everything up to then. */
  readonly clock = { isEventTime: false, latenessMs: 0 };
  readonly eventTime = null;
  readonly idleFlushMs: number;
  readonly shape: string;
  readonly #withinMs: number;
  readonly #unmatched: Unmatched;

  constructor({ within, idleFlushMs = 1000 }: JoinOptions, unmatched: Unmatched) {
    if (typeof within !== 'number' || !Number.isFinite(within) || within < 0) {
      throw badArgument(`within must be a number of seconds, got ${shown(within)}`);
    }
    if (typeof idleFlushMs !== 'number' || !(idleFlushMs > 0)) {
      throw badArgument(`idleFlushMs must be above 0, got ${shown(idleFlushMs)}`);
    }
    this.#withinMs = within * 1000;
    this.#unmatched = unmatched;
    this.idleFlushMs = idleFlushMs;
    this.shape = `join ${this.#withinMs} ms ${unmatched}`;
  }

  add(state: KeyState, { value, timeMs, side }: KeyedEvent, clockMs: number, into: Result[]): boolean {
    this.close(state, clockMs, into);
    const sides = sidesOf(state);
    const own: Waiting = [timeMs, value, 0];
    for (const other of sides[1 - side]) {
      if (Math.abs(other[0] - timeMs) > this.#withinMs) continue;
      own[2] = 1;
      other[2] = 1;
      into.push(this.#pair(side === 0 ? own : other, side === 0 ? other : own));
    }
    sides[side].push(own);
    state.w = sides;
    return true;
  }

  #pair(left: Waiting | null, right: Waiting | null): Result {
    const times = [left, right].flatMap((each) => (each === null ? [] : [each[0]]));
    const value = [left?.[1] ?? null, right?.[1] ?? null];
    return { value, startMs: Math.min(...times), endMs: Math.max(...times) };
  }

  close(state: KeyState, clockMs: number, into: Result[]): void {
    if (state.w === undefined) return;
    const sides = sidesOf(state);
    const isOver = ([storedMs]: Waiting) => storedMs + this.#withinMs < clockMs;
    for (const [side, waiting] of sides.entries()) {
      for (const message of waiting.filter(isOver)) {
        if (message[2] === 1 || this.#unmatched === 'none' || (side === 1 && this.#unmatched === 'left')) continue;
        into.push(side === 0 ? this.#pair(message, null) : this.#pair(null, message));
      }
    }
    const left = sides.map((waiting) => waiting.filter((message) => !isOver(message)));
    if (left.some((waiting) => waiting.length > 0)) state.w = left;
    else delete state.w;
  }

  dueMs(state: KeyState): number | null {
    const times = sidesOf(state).flatMap((waiting) => waiting.map(([storedMs]) => storedMs));
    return times.length === 0 ? null : Math.min(...times) + this.#withinMs + 1;
  }
}

function sidesOf(state: KeyState): Waiting[][] {
  return (state.w ?? [[], []]) as Waiting[][];
}
