/**
 * A lock or a conditional key counts from its decision, but its response waits for the commit. If that takes longer than the
 * TTL, somebody else may hold it already, so the response must not say that it was granted.
 */
import { committedGrantExpired, expiredGrant, type KvOperation, type KvResult, type Refusal } from '../../core/mod.ts';
import type { Caller, GrantLifetimes, Reply } from '../../engine/mod.ts';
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

/** The operations on keys or locks that have taken effect, according to the recorded response to their call. */
export function appliedIn<Sent>(response: string, operations: readonly Sent[]): Sent[] {
  const body = JSON.parse(response);
  if (body.success === false || body.ok === false) return [];
  const results: Record<string, unknown>[] = body.results ?? [body];
  const own = results.filter(({ type = 'kv' }) => type === 'kv');
  return operations.filter((_, i) => (own[i]?.['applied'] ?? own[i]?.['acquired'] ?? own[i]?.['renewed']) !== false);
}

/** Each lifetime is that of a grant, or Infinity for another write. */
export function grantLifetimes(lifetimesUs: readonly number[]): GrantLifetimes {
  const firstUs = Math.min(...lifetimesUs);
  return { firstUs, lastUs: Math.max(firstUs, ...lifetimesUs) };
}

/** A claim is a conditional put with a TTL. */
function isClaim(operation: KvOperation): operation is KvOperation & { readonly ttlSeconds: number } {
  return 'value' in operation && operation.expect !== null && operation.ttlSeconds > 0;
}

/** Only a claim can be repeated after it has expired. A plain put would undo a later write, even if it has a TTL. */
function lifetimesOf(operations: readonly KvOperation[], hasOtherWrites: boolean): GrantLifetimes {
  const lifetimesUs = operations
    .filter(({ op }) => op !== 'check' && !op.startsWith('get'))
    .map((write) => (isClaim(write) ? write.ttlSeconds * 1_000_000 : Number.POSITIVE_INFINITY));
  return grantLifetimes(hasOtherWrites ? [...lifetimesUs, Number.POSITIVE_INFINITY] : lifetimesUs);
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
  if (caller.request !== undefined)
    caller.request.grantsIn = (response) => lifetimesOf(appliedIn(response, operations), hasOtherWrites);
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
