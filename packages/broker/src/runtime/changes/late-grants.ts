/**
 * A lock or a conditional key counts from its decision, but its response waits for the commit. If that takes longer than the
 * TTL, somebody else may hold it already, so the response must not say that it was granted.
 */
import { committedGrantExpired, expiredGrant, type KvOperation, type KvResult, type Refusal } from '../../core/mod.ts';
import type { Caller, Reply } from '../../engine/mod.ts';
import { SimpleOperation } from '../loop/operations.ts';
import type { Session } from '../loop/session.ts';

/**
 * Sends the refusal that replaces the response. A retry with the same idempotency key is decided anew.
 *
 * @param giveBack runs in the decision that withdraws the recorded response
 */
export function refuseLateGrant(
  session: Session,
  caller: Caller,
  send: (refusal: Refusal) => void,
  giveBack?: () => void,
): void {
  const decide = (): null => {
    if (session.idempotency.undo(caller)) giveBack?.();
    // The refusal is not what the key has recorded.
    caller.request?.ignore();
    return null;
  };
  const reply = { caller: { ...caller, request: undefined }, encode: () => undefined, send: () => send(expiredGrant) };
  session.submit(new SimpleOperation(decide, reply));
}

/** How long a call's claims last, in microseconds from its decision. A claim is a conditional put with a TTL. */
interface Lifetimes {
  /** Until the first claim expires. */
  readonly firstUs: number;
  /** Until nothing is left of the call. Infinity if a write lasts. */
  readonly lastUs: number;
}

function isClaim(operation: KvOperation): boolean {
  return 'value' in operation && operation.expect !== null && operation.ttlSeconds > 0;
}

function lifetimeUs(operation: KvOperation): number {
  if (operation.op === 'check' || operation.op.startsWith('get')) return 0;
  return ('value' in operation && operation.ttlSeconds * 1_000_000) || Number.POSITIVE_INFINITY;
}

function lifetimesOf(operations: readonly KvOperation[], hasOtherWrites: boolean): Lifetimes {
  const firstUs = Math.min(...operations.filter(isClaim).map(lifetimeUs));
  return {
    firstUs,
    lastUs: hasOtherWrites ? Number.POSITIVE_INFINITY : Math.max(firstUs, ...operations.map(lifetimeUs)),
  };
}

/**
 * The reply for a call with operations on keys. Once a claim has expired, it sends a refusal instead of the response.
 *
 * @param hasOtherWrites the call also acks, pushes or sets something that is no key
 * @param resultsOf one for each operation; none if the call was undone
 */
export function withoutLateClaims<Outcome>(
  session: Session,
  operations: readonly KvOperation[],
  hasOtherWrites: boolean,
  reply: Reply<Outcome>,
  resultsOf: (outcome: Outcome) => readonly KvResult[],
): Reply<Outcome> {
  if (!operations.some(isClaim)) return reply;
  const { caller } = reply;
  if (caller.request !== undefined) {
    const { firstUs, lastUs } = lifetimesOf(operations, hasOtherWrites);
    caller.request.firstGrantUs = firstUs;
    caller.request.grantUs = lastUs;
  }
  let decidedUs = 0;
  let applied: readonly KvOperation[] = [];
  return {
    caller,
    encode(outcome) {
      decidedUs = session.context.nowUs;
      applied = resultsOf(outcome).flatMap((result, i) =>
        'reason' in result && result.reason === null ? [operations[i]] : [],
      );
      reply.encode(outcome);
    },
    send(failure) {
      const ageUs = session.host.clock.nowUs() - decidedUs;
      const { firstUs, lastUs } = lifetimesOf(applied, hasOtherWrites);
      if (failure !== null || ageUs < firstUs) reply.send(failure);
      else if (ageUs < lastUs) reply.send(committedGrantExpired);
      else refuseLateGrant(session, caller, (refusal) => reply.send(refusal));
    },
  };
}
