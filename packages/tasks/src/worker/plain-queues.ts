/** Keeps a worker off a queue of plain messages, which it would dead-letter, and have deleted by `forgetAfterSeconds`. */
import { type LaneClient, LaneError, type QueueConfiguration } from '@lanemq/client';
import { limits, taskOf } from '@lanemq/protocol';

/** A task queue with more plain messages than this has not got them by accident. */
const straysMax = 10;
/** Of the oldest partitions, and of the first messages in each. */
const oldestCount = 2 * straysMax;

/** An event may have a field `task` too, but then it has others, and no `args`. */
function isJob(data: unknown): boolean {
  return taskOf(data) !== null && ('args' in Object(data) || Object.keys(Object(data)).length === 1);
}

/**
 * Call it before anything changes the queue. It reads the newest messages, and the oldest: a queue that was a plain one before
 * its first job begins with plain messages.
 *
 * @param hasDefaults true if the queue has what each worker leaves behind
 */
export async function refusePlainQueue(
  client: LaneClient,
  name: string,
  hasDefaults: (queue: Pick<QueueConfiguration, 'options' | 'setOptions'>) => boolean,
): Promise<void> {
  const queue = await client.admin.getQueue(name, { partitionsLimit: oldestCount }).catch((error: LaneError) => {
    // An error with a `request` is the page of a proxy.
    if (![403, 404].includes(error.status) || error.request !== null) throw error;
    return null;
  });
  if (queue === null || queue.partitions.length === 0) return;
  const { isTaskQueue = false, options } = queue;
  // No stray message may keep the workers from a queue that they have served.
  if (isTaskQueue && (options.forgetAfterSeconds || hasDefaults(queue))) return;
  const { messages: newest } = await client.admin.listMessages({
    queue: name,
    from: '1970-01-01T00:00:00Z',
    limit: limits.messagesPageMax,
  });
  const starts = newest.length < limits.messagesPageMax ? [] : queue.partitions;
  const oldest = await Promise.all(
    starts.map(async ({ name: partition }) => {
      const { records } = await client.admin.peek(name, partition, { offset: 0, limit: oldestCount });
      return records.map((record) => ({ ...record, partition }));
    }),
  );
  const messages = [...new Map([...newest, ...oldest.flat()].map((message) => [message.id, message])).values()];
  const plain = messages.filter(({ data, payloadAvailable }) => payloadAvailable !== false && !isJob(data));
  // One enqueue makes a task queue, also of the wrong queue. One malformed job must not stop its first worker, though.
  if (plain.length <= (isTaskQueue ? Math.min(straysMax, messages.length / 2) : 0)) return;
  const message =
    `queue ${name} holds messages that are not jobs, such as ${plain[0].transactionId} in partition ${plain[0].partition}, ` +
    'which a worker would dead-letter and delete. Give the tasks a queue of their own, or delete those messages';
  throw new LaneError({ code: 'conflict', status: 409, message });
}
