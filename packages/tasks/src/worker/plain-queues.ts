/** Keeps a worker off a queue of plain messages, which it would dead-letter, and have deleted by `forgetAfterSeconds`. */
import { type LaneClient, LaneError } from '@lanemq/client';
import { taskOf } from '@lanemq/protocol';

/** The newest messages stand for all. */
const sampleSize = 20;

/** An event may have a field `task` too, but then it has others, and no `args`. */
function isJob(data: unknown): boolean {
  return taskOf(data) !== null && ('args' in Object(data) || Object.keys(Object(data)).length === 1);
}

/** Call it before anything changes the queue. */
export async function refusePlainQueue(client: LaneClient, name: string): Promise<void> {
  const queue = await client.admin.getQueue(name, { partitionsLimit: 1 }).catch((error: LaneError) => {
    // An error with a `request` is the page of a proxy.
    if (![403, 404].includes(error.status) || error.request !== null) throw error;
    return null;
  });
  if (queue === null || queue.partitions.length === 0) return;
  const { isTaskQueue = false, options } = queue;
  if (isTaskQueue && (options.forgetAfterSeconds || options.accountSeparator)) return;
  const { messages } = await client.admin.listMessages({
    queue: name,
    from: '1970-01-01T00:00:00Z',
    limit: sampleSize,
  });
  const plain = messages.filter(({ data, payloadAvailable }) => payloadAvailable !== false && !isJob(data));
  // One enqueue makes a task queue, also of the wrong queue. One malformed job must not stop its first worker, though.
  if (plain.length <= (isTaskQueue ? messages.length / 2 : 0)) return;
  const message =
    `queue ${name} holds messages that are not jobs, such as ${plain[0].transactionId} in partition ${plain[0].partition}, ` +
    'which a worker would dead-letter and delete. Give the tasks a queue of their own, or delete those messages';
  throw new LaneError({ code: 'conflict', status: 409, message });
}
