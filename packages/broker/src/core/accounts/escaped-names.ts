/** Which queues may have the accounts of the task SDKs, whose names are escaped. */
import { escapeAccount, jobAccountOf } from '@lanemq/protocol';
import type { BrokerState } from '../state/broker-state.ts';
import { defaultGroup, type Queue } from '../state/queue.ts';

/** True if the SDKs could have written this spelling. */
export function isEscaped(account: string): boolean {
  return !account.includes(':') && escapeAccount(jobAccountOf(account) ?? undefined) === account;
}

const hasConsumer = ({ groups }: Queue): boolean => groups.some((group) => group.isConsumer);

/** True if a task worker is known to serve the queue. */
export const hasTaskWorker = ({ jobs }: BrokerState, queue: Queue): boolean =>
  queue.isAnnounced || jobs.taskQueues.has(queue);

/** True if a worker has announced the queue, or it is set up and consumed as a worker would. */
export function isTaskQueue(state: BrokerState, queue: Queue): boolean {
  if (hasTaskWorker(state, queue)) return true;
  return queue.isJobQueue && (queue.subscription(defaultGroup) !== undefined || !hasConsumer(queue));
}

/** The name that was given to `enqueue`, if it differs from the stored spelling. */
export function enqueuedName(state: BrokerState, queue: Queue, account: string): string | undefined {
  const name = account.includes('%') && isEscaped(account) && hasEscapedAccounts(state, queue) && jobAccountOf(account);
  return name || undefined;
}

/** Before its first consumer, any queue may be one of tasks. */
export function hasEscapedAccounts(state: BrokerState, queue: Queue): boolean {
  return (queue.accountSeparator || ':') === ':' && (isTaskQueue(state, queue) || !hasConsumer(queue));
}
