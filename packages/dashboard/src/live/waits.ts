/** How long the messages of queues have waited, also in those that no group reads yet. */
import { mapInTurns } from '@lanemq/client/operator';
import type { QueueRow } from '@lanemq/protocol';
import { jobAdmin } from '../jobs/questions.ts';
import { duration } from '../parts/words.ts';
import { useLive } from './poller.ts';
import { useGroups, useQueues } from './questions.ts';

/** The queues without a group that are examined, largest first. Each takes a walk over its lanes. */
const unreadQueuesMax = 50;
const unreadMillis = 20_000;

export interface QueueWait {
  /** Of the group that is furthest behind, or else all that wait for a first group. */
  readonly messages: number;
  /** The age of the oldest. Undefined if it is not known. */
  readonly seconds: number | undefined;
  /** False if that is the age of a sample. */
  readonly isExact: boolean;
  readonly hasGroup: boolean;
}

export const waitText = ({ messages, seconds, isExact }: QueueWait): string =>
  messages === 0 ? '–' : seconds === undefined ? 'unknown' : `${isExact ? '' : '≥ '}${duration(seconds)}`;

/** A history, and the source of a reading queue, need no group. */
const unreadIn = ({ messages, options, route }: QueueRow): number =>
  options.kind === 'history' || route?.readers.length ? 0 : messages.pending;

/** By the queue's name; undefined until it is read. Without `names`, for all queues. */
export function useWaits(names?: readonly string[]): ReadonlyMap<string, QueueWait> | undefined {
  const queues = useQueues().value.value?.filter(({ name }) => names?.includes(name) ?? true);
  const groups = useGroups().value.value;
  const byQueue = Map.groupBy(groups ?? [], ({ queueName }) => queueName);
  const unread = ((groups && queues) ?? [])
    .filter((queue) => !byQueue.has(queue.name) && unreadIn(queue) > 0)
    .sort((a, b) => unreadIn(b) - unreadIn(a))
    .slice(0, unreadQueuesMax)
    .map(({ name }) => name)
    .sort();
  const ages = useLive(
    JSON.stringify(['unread waits', unread]),
    () => mapInTurns(unread, (queue) => jobAdmin.value.unreadWait(queue)),
    unreadMillis,
  ).value.value;
  const waitOf = (queue: QueueRow): QueueWait => {
    const readers = byQueue.get(queue.name);
    if (readers === undefined) {
      const { seconds, isExact = true } = ages?.[unread.indexOf(queue.name)] ?? {};
      return { messages: unreadIn(queue), seconds, isExact, hasGroup: false };
    }
    const most = (field: 'totalLag' | 'maxTimeLag'): number => Math.max(...readers.map((row) => row[field]));
    return { messages: most('totalLag'), seconds: most('maxTimeLag'), isExact: true, hasGroup: true };
  };
  return groups && queues && new Map(queues.map((queue) => [queue.name, waitOf(queue)]));
}
