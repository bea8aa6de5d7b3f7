/** The IDs and accounts of jobs, and the keys of schedules. The Python SDK writes the same bytes. */
import { datedKey, jobIdHeader, parseDatedKey, preparedMsOf } from './job-task.ts';

declare function atob(text: string): string;
declare function btoa(text: string): string;

export const defaultGroupName = '__QUEUE_MODE__';
export const outboxHeader = 'lanemq-outbox-until';
const separator = ':';
const noAccount = '_';

export interface JobAddress {
  readonly queue: string;
  readonly partition: string;
  /** The message's `transactionId`. In a reference from a job's ID, it may be the message ID, which all routes take too. */
  readonly key: string;
  /** Present if the job's ID has it in place of `key`. */
  readonly messageId?: string;
  /** If the ID was made before the push: its Unix time in milliseconds, which tells the job from others with its `key`. */
  readonly preparedMs?: number;
  /** Until this Unix time the job cannot have been forgotten, so if the broker lacks it, it is still in the outbox. */
  readonly outboxUntil: number;
}

/** Jobs without an account share one, or each of their partitions would get a customer's share of the workers. */
export function escapeAccount(account: string | undefined): string {
  if (account === undefined) return noAccount;
  if (account === '') throw new TypeError('an account cannot be empty');
  return account === noAccount ? '%5F' : account.replaceAll('%', '%25').replaceAll(separator, '%3A');
}

export function jobAccountOf(partition: string): string | null {
  const end = partition.indexOf(separator);
  const account = end < 0 ? partition : partition.slice(0, end);
  if (account === noAccount) return null;
  return account.includes('%') ? account.replace(/%(25|3A|5F)/gi, decodeURIComponent) : account;
}

export const jobLaneOf = (partition: string): string => partition.slice(partition.indexOf(separator) + 1);

export function jobAddressOf(message: {
  readonly queue: string;
  readonly partition: string;
  readonly transactionId: string;
  readonly id?: string | undefined;
  /** In a dead letter, whose `id` is its own. */
  readonly messageId?: string | null;
  /** In a list: a later job has the same key. */
  readonly superseded?: boolean;
  readonly headers?: Readonly<Record<string, string>> | null;
}): JobAddress {
  const { queue, partition, transactionId: key, headers, messageId = message.id } = message;
  const preparedMs = preparedMsOf(headers);
  if (preparedMs === undefined && messageId && (message.superseded || headers?.[jobIdHeader] !== undefined))
    return { queue, partition, key, messageId, outboxUntil: 0 };
  const until = headers?.[outboxHeader] ?? '';
  const outboxUntil = /^\d{1,15}$/.test(until) ? Number(until) : 0;
  return { queue, partition, key, outboxUntil, ...(preparedMs !== undefined && { preparedMs }) };
}

export const messageNameOf = ({
  queue,
  partition,
  key,
  messageId,
  preparedMs,
}: JobAddress): Record<'queue' | 'partition' | 'id', string> => ({
  queue,
  partition,
  id: messageId ?? (preparedMs === undefined ? key : datedKey(key, preparedMs)),
});

export function encodeJobId(address: JobAddress): string {
  const { queue, partition, id } = messageNameOf(address);
  const ascii = JSON.stringify([queue, partition, id, address.outboxUntil]).replace(
    /[^ -~]/g,
    (character) => `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`,
  );
  return btoa(ascii).replaceAll('+', '-').replaceAll('/', '_').replaceAll('=', '');
}

export function decodeJobId(id: string): JobAddress {
  try {
    const [queue, partition, key, outboxUntil] = JSON.parse(atob(id.replaceAll('-', '+').replaceAll('_', '/')));
    const hasNames = [queue, partition, key].every((name) => typeof name === 'string' && name !== '');
    if (hasNames && Number.isInteger(outboxUntil)) return { queue, partition, ...parseDatedKey(key), outboxUntil };
  } catch {
    // Reported below, like any other malformed ID.
  }
  throw new TypeError(`${JSON.stringify(String(id).slice(0, 100))} is not a job ID`);
}

/** Null unless the key of a timer is `schedule:TASK:ID`. The task is escaped like an account. */
export function parseScheduleKey(timerKey: string): { readonly task: string; readonly id: string } | null {
  const [prefix, task, ...id] = timerKey.split(separator);
  return prefix === 'schedule' && id.length > 0 ? { task: String(jobAccountOf(task)), id: id.join(separator) } : null;
}

/** The task SDKs write their schedules in this form. */
export function isScheduleTimer({
  timerKey,
  txn,
  repeat,
}: {
  readonly timerKey: string;
  readonly txn: string | null;
  readonly repeat: object | null;
}): boolean {
  return repeat !== null && txn === timerKey && parseScheduleKey(timerKey) !== null;
}

/** Why the schedule of one partition cannot be replaced by that of another. Undefined unless they are of two accounts. */
export function scheduleConflict(timerKey: string, stored: string, given: string): string | undefined {
  const names = parseScheduleKey(timerKey);
  const [owner, other] = [stored, given].map((partition) => partition.includes(separator) && jobAccountOf(partition));
  if (names === null || !owner || !other || owner === other) return undefined;
  return `the schedule ${names.id} of task ${names.task} belongs to another account: put the account into its ID, or unschedule it first`;
}
