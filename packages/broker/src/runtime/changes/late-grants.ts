/**
 * A lock or a conditional key counts from its decision, but its response waits for the commit. If that takes longer than the
 * TTL, somebody else may hold it already, so the response must not say that it was granted.
 */
import { expiredGrant, type Refusal } from '../../core/mod.ts';
import type { Caller } from '../../engine/mod.ts';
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
