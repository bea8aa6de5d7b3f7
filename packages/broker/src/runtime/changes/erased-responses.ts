/**
 * A recorded response may show data that was erased since: values of a partition's keys, or the ID of a timer or dead letter.
 * Dropping all responses at each erasure would fail the retries of other partitions. But a retry repeats its request, which says
 * where that data was, so each such operation tells `Idempotency` how to check for it.
 */
import { findQueue, type KvOperation, type TimerOperation } from '../../core/mod.ts';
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

/** For a call on keys or timers. A cancellation shows the `txn` of its timer. */
export function withholdIfDeleted(
  session: Session,
  { request }: Caller,
  keys: readonly KvOperation[],
  timers: readonly Pick<TimerOperation, 'op' | 'queue' | 'partition'>[],
): void {
  if (request === undefined || keys.length + timers.length === 0) return;
  request.isErasedSince = (sinceUs) =>
    keys.some(({ scope }) => scope !== undefined && isDeletedSince(session, scope.queue, scope.partition, sinceUs)) ||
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
