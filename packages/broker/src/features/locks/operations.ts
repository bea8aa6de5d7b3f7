/** Locks and semaphores. */
import type { LockListRequest, LockOperation, LockOutcome, LockPage } from '../../core/mod.ts';
import { kvOffRefusal, listLocks, lockKeysOf } from '../../core/mod.ts';
import { LockCall } from '../../runtime/locks/lock-call.ts';
import type { Operation } from '../operation.ts';

/**
 * Does all operations at the same moment. A call that only acquires one lock waits up to `waitMs` for a slot; those who wait
 * get slots in the order in which they came. When it is cancelled, it does not wait any more, and what it acquired and was not
 * told of is released.
 */
export const runLocks: Operation<
  { readonly operations: readonly LockOperation[]; readonly namespace?: string; readonly waitMs: number },
  LockOutcome
> = {
  run(session, { operations, namespace, waitMs }, reply) {
    if (operations.every(({ op }) => op === 'get')) reply.caller.request?.ignore();
    const call = new LockCall(session, lockKeysOf(namespace), operations, waitMs, reply);
    session.submit(call);
    return () => call.cancel();
  },
};

/** A page of the slots that are held. */
export const heldLocks: Operation<LockListRequest, LockPage> = {
  run: (session, request, reply) =>
    session.decide(() => kvOffRefusal(session.context) ?? listLocks(session.context, request), reply),
};
