/** Gates: functions that decide when a message may go on, and two that limit rates. */
import { badArgument, shown } from '../transport/answers.ts';

/** Second argument of the function of a gate. */
export interface GateContext<State = Record<string, unknown>> {
  /** Kept for each key. The function may change it; changes made for a message that has to wait are dropped. Empty at first. */
  readonly state: State;
  /** Milliseconds since 1970. */
  readonly streamTimeMs: number;
  /** Name and number of the message's partition. */
  readonly partition: string;
  readonly partitionId: string;
  /** What `keyBy` returned, else the name of the partition. */
  readonly key: string;
}

/** What a gate says: a message that may not go on is asked about again after `retryAfterMs`, by default 100. */
export type GateDecision = boolean | { readonly allow: boolean; readonly retryAfterMs?: number };

interface Cost<T> {
  /** What a value takes. Default 1. */
  readonly costFn?: (value: T) => number;
}

function positive(name: string, value: unknown): void {
  if (typeof value === 'number' && Number.isFinite(value) && value > 0) return;
  throw badArgument(`${name} must be a number above 0, got ${shown(value)}`);
}

/**
 * Lets a steady rate through, and bursts up to `capacity`. A value that costs more than `capacity` passes when the bucket is full.
 * `allowZeroCost` false: a value that costs nothing waits for a bucket that is not empty, too.
 *
 * @example
 * const tenCallsASecond = tokenBucketGate({ capacity: 10, refillPerSec: 10 });
 */
export function tokenBucketGate<T = unknown>({
  capacity,
  refillPerSec,
  costFn = () => 1,
  allowZeroCost = true,
}: {
  readonly capacity: number;
  readonly refillPerSec: number;
  readonly allowZeroCost?: boolean;
} & Cost<T>): (value: T, context: GateContext) => GateDecision {
  positive('capacity', capacity);
  positive('refillPerSec', refillPerSec);
  return (value, { state, streamTimeMs }) => {
    const cost = costFn(value);
    if (cost <= 0 && allowZeroCost) return true;
    const { tokens = capacity, atMs = streamTimeMs } = state as { readonly tokens?: number; readonly atMs?: number };
    const passedMs = Math.max(0, streamTimeMs - atMs);
    const filled = Math.min(capacity, tokens + (passedMs / 1000) * refillPerSec);
    const needed = Math.min(Math.max(cost, Number.MIN_VALUE), capacity);
    if (filled < needed) return { allow: false, retryAfterMs: ((needed - filled) / refillPerSec) * 1000 };
    Object.assign(state, { tokens: filled - cost, atMs: Math.max(atMs, streamTimeMs) });
    return true;
  };
}

/**
 * Lets at most `limit` through in any `windowSec` seconds.
 *
 * @example
 * const hundredAMinute = slidingWindowGate({ limit: 100, windowSec: 60 });
 */
export function slidingWindowGate<T = unknown>({
  limit,
  windowSec,
  costFn = () => 1,
}: { readonly limit: number; readonly windowSec: number } & Cost<T>): (value: T, context: GateContext) => GateDecision {
  positive('limit', limit);
  positive('windowSec', windowSec);
  return (value, { state, streamTimeMs }) => {
    const cost = costFn(value);
    const { passed = [] } = state as { readonly passed?: readonly (readonly [atMs: number, cost: number])[] };
    const recent = passed.filter(([atMs]) => atMs + windowSec * 1000 > streamTimeMs);
    let used = recent.reduce((sum, [, each]) => sum + each, 0);
    if (recent.length > 0 && used + cost > limit) {
      const next = recent.find(([, each]) => {
        used -= each;
        return used + cost <= limit;
      });
      const [atMs] = next ?? recent[recent.length - 1];
      return { allow: false, retryAfterMs: atMs + windowSec * 1000 - streamTimeMs };
    }
    Object.assign(state, { passed: [...recent, [streamTimeMs, cost]] });
    return true;
  };
}
