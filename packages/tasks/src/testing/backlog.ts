/** What `drain` asks the broker about the jobs of one queue. */
import type { LaneClient } from '@lanemq/client';
import { BulkJobs, JobAdmin } from '@lanemq/client/operator';
import { type Account, accountOf, limits } from '@lanemq/protocol';
import { defaultGroup } from '../tasks/job-format.ts';
import { isLaneError } from '../values/classes.ts';

/** Ends the delays of one page of jobs. False if there are none. */
export async function endDelays(client: LaneClient, queue: string): Promise<boolean> {
  const { messages } = await client.queue(queue).due();
  for (const { partition, transactionId } of messages) {
    try {
      await client.queue(queue).partition(partition).moveDue(transactionId, { delayMs: 0 });
    } catch (error) {
      // Since it was listed, the job has become due, or was cancelled or erased.
      if (!(isLaneError(error) && ['not_waiting', 'not_found'].includes(error.code))) throw error;
    }
  }
  return messages.length > 0;
}

/** Ends the backoff that an earlier worker has left. */
export async function endBackoff(client: LaneClient, queue: string): Promise<void> {
  try {
    const { pending, processing, ready } = await client.admin.getQueueDepth(queue, defaultGroup);
    if (pending <= processing + ready) return;
    // This keeps the jobs' attempts. `tryAllNow` would reset them, so it is left only with jobs that have none.
    const pages = new BulkJobs(new JobAdmin(client.admin)).change('run', { queues: [queue], phase: 'retrying' }, false);
    while (!(await pages.next()).done);
    await client.admin.tryAllNow(defaultGroup, queue);
  } catch (error) {
    // The queue or its group does not exist yet, or a job has deleted it.
    if (!(isLaneError(error) && error.status === 404)) throw error;
  }
}

/** Whether a job is running or could start. */
export async function hasRunnableJobs(client: LaneClient, queue: string): Promise<boolean> {
  try {
    return await findRunnableJob(client, queue);
  } catch (error) {
    // A job has deleted the queue (404), and a pop may have created it again without accounts (409).
    if (isLaneError(error) && [404, 409].includes(error.status)) return false;
    throw error;
  }
}

/** The broker counts the jobs of paused lanes and accounts as ready too. */
async function findRunnableJob(client: LaneClient, queue: string): Promise<boolean> {
  let depth = await client.admin.getQueueDepth(queue, defaultGroup);
  if (depth.processing > 0) return true;
  if (depth.ready === 0 || depth.blockedBy?.some((reason) => reason.endsWith('_paused'))) return false;
  const { accountSeparator = '' } = (await client.admin.getQueue(queue, { partitionsLimit: 1 })).options;
  const accounts = accountSeparator ? await overriddenAccounts(client, queue) : [];
  const held = new Set(accounts.filter(({ paused }) => paused).map(({ account }) => account));
  for (;;) {
    for (const { partition, processing, ready, paused } of depth.partitions)
      if (processing > 0 || (ready > 0 && !paused && !held.has(accountOf(partition, accountSeparator)))) return true;
    if (!depth.partitionsNext) return false;
    depth = await client.admin.getQueueDepth(queue, defaultGroup, { partitionsAfter: depth.partitionsNext });
  }
}

/** Those with settings or a pause. */
export async function overriddenAccounts(client: LaneClient, queue: string): Promise<Account[]> {
  const all: Account[] = [];
  const query = { overridden: true, sort: 'name', limit: limits.accountsPageMax } as const;
  let { accounts } = await client.queue(queue).accounts(query);
  while (accounts.length > 0) {
    all.push(...accounts);
    ({ accounts } = await client.queue(queue).accounts({ ...query, after: accounts[accounts.length - 1].account }));
  }
  return all;
}
