/** The retry rules, without I/O. `retry.py` has the same, and both must pass `tests/client/retry-cases.json`. */
import type { LaneError } from '../errors.ts';

/** Pauses double from `firstMs` to `capMs`. It ends after `triesMax`, or after `triesMin` once `forMs` have passed. */
export type Backoff = Readonly<Record<'firstMs' | 'capMs' | 'triesMin' | 'triesMax' | 'forMs', number>>;

export interface RetryPolicy {
  /** Counts rounds over all addresses. */
  readonly outage: Backoff;
  /** Counts 429 responses. */
  readonly throttle: Backoff;
  readonly leaderlessCapMs: number;
  /** Ends the retries once every connection has been refused for this long. In a failover, some member accepts them. */
  readonly refusedForMs?: number;
}

export interface Failure {
  readonly error: Pick<LaneError, 'code' | 'status' | 'retriable' | 'retryAfterSeconds'>;
  readonly atMs: number;
  /** The request may have taken effect, and a retry could apply it twice. */
  readonly isUnsafe: boolean;
  /** No connection was made. */
  readonly isRefused: boolean;
  /** A long poll had been waiting at the broker. */
  readonly wasParked: boolean;
  /** The token that got a 401, if its source can give another. */
  readonly refusedToken: string | null;
  /** After `request_expired`: the request can safely get a new timestamp. */
  readonly canRedate: boolean;
  readonly canFailOver: boolean;
  readonly hasNextAddress: boolean;
  /** After a response that is not a broker's: no broker has ever responded, or one does at this address now. */
  readonly suspect: 'url' | 'request' | null;
  /** The caller handles this error itself. */
  readonly isForCaller: boolean;
}

/** What to do next, and what the rules need to know about the attempts so far. */
export const firstStep = {
  action: 'send' as 'send' | 'confirm' | 'renew_token' | 'next_address' | 'throttle' | 'back_off' | 'fail',
  pauseMs: 0,
  isAddressDown: false,
  rounds: 0,
  throttles: 0,
  redates: 0,
  hasStayed: false,
  isLeaderless: false,
  refusedToken: null as string | null,
  firstPauseAtMs: null as number | null,
  refusedSinceMs: null as number | null,
};
export type Step = Readonly<typeof firstStep>;

/** @param jitter a random factor for pauses, so that clients do not return together. */
export function nextStep(policy: RetryPolicy, last: Step, failure: Failure, jitter: number): Step {
  const { refusedToken, wasParked, atMs } = failure;
  const { code, status, retriable, retryAfterSeconds } = failure.error;
  const isLeaderless = last.isLeaderless || code === 'no_leader';
  const refusedSinceMs = failure.isRefused ? (last.refusedSinceMs ?? atMs) : null;
  const step: Step = {
    ...last,
    action: 'fail',
    pauseMs: 0,
    isAddressDown: false,
    refusedToken,
    isLeaderless,
    refusedSinceMs,
  };
  const pause = (next: Step, tries: number, { firstMs, capMs, triesMin, triesMax, forMs }: Backoff): Step => {
    const isToldWhen = status === 429 && retryAfterSeconds !== null;
    const ownMs = isToldWhen ? 0 : Math.min(capMs, firstMs * 2 ** Math.min(tries - 1, 30) * jitter);
    const pauseMs = Math.max(ownMs, (retryAfterSeconds ?? 0) * 1000 * jitter);
    const firstPauseAtMs = wasParked && last.rounds === 0 ? atMs : (last.firstPauseAtMs ?? atMs);
    const isOver = tries >= triesMax || (tries >= triesMin && atMs + pauseMs >= firstPauseAtMs + forMs);
    return isOver ? { ...next, action: 'fail' } : { ...next, pauseMs, firstPauseAtMs };
  };

  // A new token can expire too, while a long poll waits.
  const mayRenew = last.action !== 'renew_token' || (wasParked && refusedToken !== last.refusedToken);
  if (refusedToken !== null && mayRenew) return { ...step, action: 'renew_token' };
  if (failure.canRedate && last.redates < 3) return { ...step, action: 'send', redates: last.redates + 1 };
  if (failure.suspect === 'url' && failure.canFailOver && failure.hasNextAddress && !failure.isUnsafe)
    return { ...step, action: 'next_address', isAddressDown: true };
  // The proxy's route may have returned only after this attempt.
  if (failure.suspect === 'request' && last.action !== 'confirm' && !failure.isUnsafe)
    return { ...step, action: 'confirm' };
  if (!retriable || failure.isForCaller) return step;
  const throttles = last.throttles + 1;
  if (status === 429) return pause({ ...step, action: 'throttle', throttles }, throttles, policy.throttle);
  // Usually this broker is healthy and has lost another member, which may be the next address.
  if (code === 'outcome_unknown' && failure.canFailOver && !last.hasStayed && !failure.isUnsafe)
    return { ...step, action: 'send', hasStayed: true };
  const isAddressDown = failure.canFailOver && code !== 'no_token' && code !== 'tier_unavailable';
  if (failure.isUnsafe) return { ...step, isAddressDown };
  if (isAddressDown && failure.hasNextAddress) return { ...step, action: 'next_address', isAddressDown };
  const rounds = last.rounds + 1;
  const capMs = isLeaderless ? policy.leaderlessCapMs : policy.outage.capMs;
  const leftMs = refusedSinceMs === null ? Infinity : refusedSinceMs + (policy.refusedForMs ?? Infinity) - atMs;
  if (leftMs <= 0) return { ...step, isAddressDown };
  const backoff = { ...policy.outage, capMs: Math.min(capMs, leftMs) };
  return pause({ ...step, action: 'back_off', isAddressDown, rounds }, rounds, backoff);
}
