/** How a job is named as a message, and its ID. The Python SDK writes the same bytes. */
import type { DeliveryStatus, MessageHeaders, MessageName } from '@lanemq/client';

export const defaultGroup = '__QUEUE_MODE__';
export const separator = ':';
export const outboxHeader = 'lanemq-outbox-until';
/** The only key of the result that stands for an unusable one. */
export const resultErrorKey = 'lanemq-result-error';
export const forgetSecondsDefault = 3600;

const noAccount = '_';
const keyInPartitionMax = 64;

export interface JobAddress {
  readonly queue: string;
  readonly partition: string;
  /** The message's `transactionId`. */
  readonly key: string;
  /** Until this Unix time the job cannot have been forgotten, so if the broker lacks it, it is still in the outbox. */
  readonly outboxUntil: number;
}

export interface JobStatus {
  readonly state: DeliveryStatus['state'];
  readonly final: boolean;
  /** A handler has completed it. `state` is also `completed` if it expired or was skipped, for example. */
  readonly succeeded: boolean;
  /** How it has ended. Null until it is final, and always null if the broker is older than 0.7. */
  readonly outcome: NonNullable<DeliveryStatus['outcome']> | null;
  readonly attempts: number;
  /** The error of the last failure. */
  readonly error: string | null;
  readonly progress: unknown;
  /** As JSON, without the task's `output` schema. */
  readonly result: unknown;
  /** Why the worker could not store the result. */
  readonly resultError: string | null;
}

/** Jobs without an account share one, or each of their partitions would get a customer's share of the workers. */
export function escapeAccount(account: string | undefined): string {
  if (account === undefined) return noAccount;
  if (account === '') throw new TypeError('an account cannot be empty');
  return account === noAccount ? '%5F' : account.replaceAll('%', '%25').replaceAll(separator, '%3A');
}

export function accountOf(partition: string): string | null {
  const [account] = partition.split(separator, 1);
  return account === noAccount ? null : account.replace(/%(25|3A|5F)/gi, decodeURIComponent);
}

/** The lane of a job that names none. A long key is hashed, because the name of a partition is limited. */
export async function laneOfKey(key: string): Promise<string> {
  if ([...key].length <= keyInPartitionMax) return key;
  const hash = await crypto.subtle.digest('SHA-256', new TextEncoder().encode(key));
  return Array.from(new Uint8Array(hash), (byte) => byte.toString(16).padStart(2, '0')).join('');
}

/** Checks the name of a step, wait or event. */
export function checkName(name: string): void {
  const isShort = typeof name === 'string' && (name.length <= 50 || new TextEncoder().encode(name).length <= 200);
  if (isShort && name !== '' && !name.startsWith('lanemq:') && !/\p{Cs}/u.test(name)) return;
  throw new TypeError(
    `a name must be text of 1 to 200 bytes that does not start with lanemq:, got ${String(name).slice(0, 100)}`,
  );
}

export function addressOf(message: {
  readonly queue: string;
  readonly partition: string;
  readonly transactionId: string;
  readonly headers?: MessageHeaders | null;
}): JobAddress {
  const { queue, partition, transactionId: key, headers } = message;
  const until = headers?.[outboxHeader] ?? '';
  return { queue, partition, key, outboxUntil: /^\d{1,15}$/.test(until) ? Number(until) : 0 };
}

export const messageNameOf = ({ queue, partition, key }: JobAddress): MessageName => ({ queue, partition, id: key });

export function encodeId({ queue, partition, key, outboxUntil }: JobAddress): string {
  const ascii = JSON.stringify([queue, partition, key, outboxUntil]).replace(
    /[^ -~]/g,
    (character) => `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`,
  );
  return btoa(ascii).replaceAll('+', '-').replaceAll('/', '_').replaceAll('=', '');
}

export function decodeId(id: string): JobAddress {
  try {
    const [queue, partition, key, outboxUntil] = JSON.parse(atob(id.replaceAll('-', '+').replaceAll('_', '/')));
    const hasNames = [queue, partition, key].every((name) => typeof name === 'string' && name !== '');
    if (hasNames && Number.isInteger(outboxUntil)) return { queue, partition, key, outboxUntil };
  } catch {
    // Reported below, like any other malformed ID.
  }
  throw new TypeError(`${JSON.stringify(String(id).slice(0, 100))} is not a job ID`);
}
