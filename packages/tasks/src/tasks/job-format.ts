/** How a job is named as a message, and its ID. The Python SDK writes the same bytes. */
import type { DeliveryStatus, JobPhase, MessageHeaders } from '@lanemq/client';
import { jobIdHeader } from '@lanemq/protocol';

export {
  decodeJobId as decodeId,
  defaultGroupName as defaultGroup,
  encodeJobId as encodeId,
  escapeAccount,
  type JobAddress,
  jobAccountOf as accountOf,
  jobAddressOf as addressOf,
  jobLaneOf as laneOf,
  messageNameOf,
  outboxHeader,
} from '@lanemq/protocol';

export const separator = ':';
export const idHeaders: MessageHeaders = { [jobIdHeader]: 'message' };
/** The only key of the result that stands for an unusable one. */
export const resultErrorKey = 'lanemq-result-error';
export const forgetSecondsDefault = 3600;

const keyInPartitionMax = 64;

export type { JobPhase };

export interface JobWait {
  readonly kind: 'sleep' | 'event' | 'children';
  readonly name: string;
  /** The ISO time of its end or timeout. */
  readonly until?: string;
}

export interface FailedAttempt {
  readonly attempt: number;
  readonly error: string;
  readonly at: Date;
}

export interface JobPause {
  readonly scope: NonNullable<DeliveryStatus['pause']>['scope'];
  /** Null if it lasts until it is resumed. */
  readonly until: Date | null;
  /** An operator's name, or `RetryLater`. */
  readonly by: string | null;
  readonly reason: string | null;
}

export interface JobStatus {
  /** As JSON, without the task's `input` schema. Null if the broker does not have the job. */
  readonly args: unknown;
  /** A job without a lane has one of its own, with a generated name. */
  readonly lane: string;
  /** The pause that keeps it from starting. */
  readonly pause: JobPause | null;
  /** Where the job is, and after its end the `outcome`. */
  readonly phase: JobPhase;
  /** What a `waiting` job waits for; otherwise null. */
  readonly waitsFor: readonly JobWait[] | null;
  /** The times and the worker are null until they are known. */
  readonly enqueuedAt: Date | null;
  /** Of the latest attempt. */
  readonly startedAt: Date | null;
  readonly finishedAt: Date | null;
  readonly worker: string | null;
  /** The recent ones, oldest first. */
  readonly errors: readonly FailedAttempt[];
  readonly state: DeliveryStatus['state'];
  readonly final: boolean;
  /** A handler has completed it. `state` is also `completed` if it expired or was skipped, for example. */
  readonly succeeded: boolean;
  /** How it has ended. Null until it is final. */
  readonly outcome: NonNullable<DeliveryStatus['outcome']> | null;
  readonly attempts: number;
  /** A unique job has the highest of its calls. Null if the broker does not have the job. */
  readonly priority: number | null;
  /** The error of the last failure. */
  readonly error: string | null;
  readonly progress: unknown;
  /** As JSON, without the task's `output` schema. */
  readonly result: unknown;
  /** Why the result is missing: it could not be stored, or has expired. */
  readonly resultError: string | null;
}

/** The lane of a job that names none. A long key is hashed, because the name of a partition is limited. */
export function laneOfKey(key: string): string | Promise<string> {
  if (key.length <= keyInPartitionMax || [...key].length <= keyInPartitionMax) return key;
  return crypto.subtle
    .digest('SHA-256', new TextEncoder().encode(key))
    .then((hash) => Array.from(new Uint8Array(hash), (byte) => byte.toString(16).padStart(2, '0')).join(''));
}

/** Checks the name of a step, wait or event. */
export function checkName(name: string): void {
  const isShort = typeof name === 'string' && (name.length <= 50 || new TextEncoder().encode(name).length <= 200);
  if (isShort && name !== '' && !name.startsWith('lanemq:') && !/\p{Cs}/u.test(name)) return;
  throw new TypeError(
    `a name must be text of 1 to 200 bytes that does not start with lanemq:, got ${String(name).slice(0, 100)}`,
  );
}
