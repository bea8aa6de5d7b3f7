/** Which queues may have the accounts of the task SDKs, whose names are escaped. */
import { escapeAccount, jobAccountOf } from '@lanemq/protocol';
import type { BrokerState } from '../state/broker-state.ts';
import { defaultGroup, type Queue } from '../state/queue.ts';

/** True if the SDKs could have written this spelling. */
export function isEscaped(account: string): boolean {
  return !account.includes(':') && escapeAccount(jobAccountOf(account) ?? undefined) === account;
}

const hasConsumer = ({ groups }: Queue): boolean => groups.some((group) => group.isConsumer);

/** True if a worker has announced the queue, or it is set up and consumed as a worker would. */
export function isTaskQueue({ jobs }: BrokerState, queue: Queue): boolean {
  if (jobs.taskQueues.has(queue)) return true;
  return queue.isJobQueue && (queue.subscription(defaultGroup) !== undefined || !hasConsumer(queue));
}

/** Before its first consumer, any queue may be one of tasks. */
export function hasEscapedAccounts(state: BrokerState, queue: Queue): boolean {
  return (queue.accountSeparator || ':') === ':' && (isTaskQueue(state, queue) || !hasConsumer(queue));
}
