/** Finds the queues in which a customer is paused or erased. */
import { escapeAccount, type QueueRow } from '@lanemq/protocol';
import { LaneError } from '../errors.ts';
import type { Admin } from './admin.ts';
import { JobAdmin, mapInTurns, taskQueuesOf } from './job-admin.ts';

export interface CustomerQueues {
  readonly queues: readonly string[];
  /** The queues that have lanes or timers of the customer, but are not task queues. */
  readonly skipped: readonly string[];
  /** Where the failure handlers of `queues` run. They need not exist. */
  readonly handlerQueues: readonly string[];
  /** The token's grants hide some queues, which may have jobs of the customer too. */
  readonly isPartial?: boolean;
}

export const handlerQueueOf = (source: string): string => `${source}.on-failure`;

/** The jobs of failure handlers have no account. */
export const customerQueues = (queues: readonly string[]): string[] =>
  queues.filter((queue) => !queues.some((source) => queue === handlerQueueOf(source)));

/** @param only a queue that the operator has named */
export async function findCustomerQueues(admin: Admin, customer: string, only?: string): Promise<CustomerQueues> {
  if (only !== undefined) {
    // Not from the list of queues, which omits those that the token may not read.
    const handlerQueues = [only.endsWith(handlerQueueOf('')) ? only : handlerQueueOf(only)];
    if (taskQueuesOf(await rowsNamed(admin, only)).length > 0) return { queues: [only], handlerQueues, skipped: [] };
    const message = `${only} is not a queue of tasks: nothing was changed. For other queues, use lanemq account`;
    throw new LaneError({ code: 'not_found', status: 404, message });
  }
  const jobs = new JobAdmin(admin);
  const rows = await jobs.allQueues();
  const prefix = `${escapeAccount(customer)}:`;
  const hasLanes = async (queue: string): Promise<boolean> =>
    (await admin.rankLanes(queue, { prefix, limit: 1 })).lanes.length > 0;
  const hasTimers = async (queue: string): Promise<boolean> =>
    (await jobs.timers(queue, { partitionPrefix: prefix, limit: 1 })).rows.length > 0;
  const isUsedBy = async (queue: string): Promise<boolean> => (await hasLanes(queue)) || (await hasTimers(queue));
  const all = taskQueuesOf(rows);
  const queues = customerQueues(all);
  // An application may also declare tasks of its own in a queue of failure handlers.
  for (const queue of all) if (!queues.includes(queue) && (await isUsedBy(queue))) queues.push(queue);
  const others = rows.map(({ name }) => name).filter((name) => !all.includes(name));
  const isUsed = await mapInTurns(others, isUsedBy);
  const { grants = ['read:*'] } = await admin.whoAmI();
  const isPartial = !grants.some((grant) => /^(read|consume|manage):\*$/.test(grant));
  // Those of a deleted queue still name its customers.
  const handlerQueues = all.filter((queue) => queue.endsWith(handlerQueueOf('')));
  return { queues: queues.sort(), handlerQueues, skipped: others.filter((_, at) => isUsed[at]).sort(), isPartial };
}

async function rowsNamed(admin: Admin, name: string): Promise<QueueRow[]> {
  for (let offset = 0; ;) {
    const { queues, queuesTruncated } = await admin.listQueues({ offset });
    const rows = queues.filter((queue) => queue.name === name);
    if (rows.length > 0 || !queuesTruncated) return rows;
    offset += queues.length;
  }
}
