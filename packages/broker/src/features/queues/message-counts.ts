/**
 * Sums over the messages of queues. A queue may have its partitions in several shards: what is counted there is added up group by group, and only then
 * is the group chosen by which the messages of the queue are counted.
 */
import type { MessageCounts, QueueSummary, ReaderCounts } from './views.ts';

/** The group of the highest rank that has the most messages to settle; undefined = nobody consumes the queue. */
function furthestBehind(readers: readonly ReaderCounts[]): ReaderCounts | undefined {
  let worst: ReaderCounts | undefined;
  for (const reader of readers) {
    const more = worst === undefined ? 1 : reader.rank - worst.rank;
    if (more > 0 || (more === 0 && reader.pending > (worst?.pending ?? 0))) worst = reader;
  }
  return worst;
}

/** @param consumed messages that the group settled; messages before the start of the group do not count as completed */
export function countsOf(
  total: number,
  unsettled: number,
  processing: number,
  consumed: number,
  deadLetter: number,
): MessageCounts {
  return {
    total,
    pending: Math.max(0, unsettled - processing),
    processing,
    completed: Math.max(0, Math.min(total - unsettled, consumed)),
    deadLetter,
  };
}

/**
 * Messages of a queue, counted for the group that is furthest behind.
 *
 * @param kept those that are pending if no group consumes the queue
 */
export function countMessages(
  total: number,
  kept: number,
  deadLetter: number,
  readers: readonly ReaderCounts[],
): MessageCounts {
  const counted = furthestBehind(readers);
  if (counted === undefined) return countsOf(total, kept, 0, 0, deadLetter);
  const { pending, elsewhere, processing, consumed } = counted;
  return countsOf(total, pending + elsewhere, processing, consumed, deadLetter);
}

/** Who gets the messages of a queue. */
export type Audience = 'groups' | 'queues' | 'nobody';

export function audienceOf(hasGroups: boolean, isSource: boolean): Audience {
  return hasGroups ? 'groups' : isSource ? 'queues' : 'nobody';
}

/**
 * The counts of Queen MQ's lists. A message that only reading queues get is their backlog, and not that of its source. All
 * that is neither unacked nor a dead letter is completed.
 */
export function queenCounts(counts: MessageCounts, audience: Audience): Required<MessageCounts> {
  const { total, processing, deadLetter } = counts;
  const pending = audience === 'queues' ? 0 : counts.pending;
  const completed = Math.max(0, total - pending - processing - deadLetter);
  return { total, pending, processing, completed, deadLetter, unread: audience === 'nobody' ? pending : 0 };
}

export function summaryAudience({ readers, route }: QueueSummary): Audience {
  return audienceOf(readers.length > 0, (route?.readers.length ?? 0) > 0);
}
