/**
 * A recorded response may show data that was erased since: values of a partition's keys, or the ID of a timer or dead letter.
 * Dropping all responses at each erasure would fail the retries of other partitions. But a retry repeats its request, which says
 * where that data was, so each such operation tells `Idempotency` how to check for it.
 */
import { findQueue, type KvOperation, kvPlace, storedOperation, type TimerOperation } from '../../core/mod.ts';
import type { Caller } from '../../engine/mod.ts';
import type { Session } from '../loop/session.ts';
import { slotOfName } from './names.ts';

/** @param partition undefined = any of the queue */
function isDeletedSince(session: Session, name: string, partition: string | undefined, sinceUs: number): boolean {
  const { context, state } = session;
  const queue = findQueue(context, name);
  if (queue === undefined || queue.createdAtUs > sinceUs)
    return (state.resets.tenants.get(context.tenant) ?? 0) > sinceUs;
  if ((state.resets.queues.get(queue.number) ?? 0) <= sinceUs) return false;
  const slot = partition === undefined ? -1 : slotOfName(session, queue, partition);
  return slot < 0 || state.partitions.createdAtUs[slot] > sinceUs;
}

/** A key that has not changed since the stamp shows that its partition was not deleted, even if that has no messages. */
function isUnchangedSince({ context, state }: Session, operation: KvOperation, sinceUs: number): boolean {
  const stored = storedOperation(context, operation);
  if (!('key' in stored)) return false;
  const entry = state.kv.find(kvPlace(context.tenant, stored.namespace, stored.key), context.nowUs);
  return entry !== null && entry.updatedUs <= sinceUs;
}

function showsDeletedKeys(session: Session, operation: KvOperation, sinceUs: number): boolean {
  const { scope } = operation;
  if (scope === undefined || !isDeletedSince(session, scope.queue, scope.partition, sinceUs)) return false;
  return !isUnchangedSince(session, operation, sinceUs);
}

/** For a call on keys or timers. A cancellation shows the `txn` of its timer. */
export function withholdIfDeleted(
  session: Session,
  { request }: Caller,
  keys: readonly KvOperation[],
  timers: readonly Pick<TimerOperation, 'op' | 'queue' | 'partition'>[],
): void {
  if (request === undefined || keys.length + timers.length === 0) return;
  request.isErasedSince = (sinceUs) =>
    keys.some((operation) => showsDeletedKeys(session, operation, sinceUs)) ||
    timers.some(({ op, queue, partition }) => op === 'cancel' && isDeletedSince(session, queue, partition, sinceUs));
}

/** For a call that shows a message of the partition in `slotOf()`. A truncation has no stamp, so any counts. */
export function withholdIfErased({ state }: Session, { request }: Caller, slotOf: () => number): void {
  if (request === undefined) return;
  request.isErasedSince = () => {
    const slot = slotOf();
    return slot < 0 || state.truncatedBefore.has(state.partitions.pid[slot]);
  };
}
