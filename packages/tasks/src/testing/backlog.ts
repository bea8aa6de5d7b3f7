/** What `drain` asks the broker about the jobs of one queue. */
import type { LaneClient } from '@lanemq/client';
import { accountOf } from '@lanemq/protocol';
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

/** Whether a job is running or could start. The broker counts the jobs of paused lanes and accounts as ready too. */
export async function hasRunnableJobs(client: LaneClient, queue: string): Promise<boolean> {
  const pausedAccounts = new Set<string>();
  let partitionsAfter: string | undefined;
  do {
    const depth = await client.admin.getQueueDepth(queue, defaultGroup, { partitionsAfter });
    if (depth.processing > 0) return true;
    if (depth.ready === 0 || depth.blockedBy?.some((reason) => reason.endsWith('_paused'))) return false;
    const { accountSeparator } = (await client.admin.getQueue(queue, { partitionsLimit: 1 })).options;
    for (const { partition, ready, paused } of depth.partitions) {
      if (ready === 0 || paused) continue;
      if (!accountSeparator) return true;
      const account = accountOf(partition, accountSeparator);
      if (!pausedAccounts.has(account) && !(await client.queue(queue).account(account).get()).paused) return true;
      pausedAccounts.add(account);
    }
    partitionsAfter = depth.partitionsNext ?? undefined;
  } while (partitionsAfter !== undefined);
  return false;
}
