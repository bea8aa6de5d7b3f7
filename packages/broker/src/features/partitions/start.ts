/** Creates a partition as a truncation has left it elsewhere, so that an import can keep its offsets. */
import type { PartitionTruncation } from '@lanemq/protocol';
import {
  ensureQueue,
  findQueue,
  nameRefusal,
  partitionElsewhere,
  type Refusal,
  raiseFormat,
  readingQueueRefusal,
  refusal,
  tooManyRefusal,
} from '../../core/mod.ts';
import { slotOfName } from '../../runtime/changes/names.ts';
import type { Session } from '../../runtime/loop/session.ts';
import { utf8, utf8Length } from '../../runtime/loop/text.ts';
import type { TruncationRequest } from './views.ts';

/** A partition that exists stays as it is. */
export function decideStart(session: Session, request: TruncationRequest): PartitionTruncation | Refusal {
  const { context, state, hasher } = session;
  const { queue: name, partition, before } = request;
  const result = { queue: name, partition, logStartOffset: before, messages: 0, deadLetters: 0 };
  const queue = findQueue(context, name);
  const slot = queue === undefined ? -1 : slotOfName(session, queue, partition);
  if (slot >= 0) return { ...result, logStartOffset: state.partitions.logStart[slot] };
  if (before === 0) return result;
  if (queue?.route) return readingQueueRefusal(queue);
  const bytes = utf8(partition);
  const added = { queues: queue === undefined ? 1 : 0, partitions: 1, positions: queue?.registrations ?? 0 };
  const refused =
    nameRefusal(utf8Length(name), bytes.length, 'partition') ??
    (queue && partitionElsewhere(state, queue, bytes, 0, bytes.length)) ??
    tooManyRefusal(state.tenants, context.tenant, added);
  if (refused !== null) return refused;
  if (!raiseFormat(context))
    return refusal('retry', 'a partition can start after offset 0 once all brokers are upgraded');
  const { number } = ensureQueue(context, name);
  const pid = state.nextPid;
  hasher.hash(bytes, 0, bytes.length);
  context.journal.partition(pid, number, context.nowUs, hasher.low, bytes, 0, bytes.length);
  context.journal.truncated({ pid, before });
  return result;
}
