/** The errors of tasks. */
import { RetryLater } from '@lanemq/client';
import { shareClass } from '../values/classes.ts';
import type { When } from '../values/time.ts';
import type { JobStatus } from './job-format.ts';
import type { ChildOutcome } from './steps.ts';

/** Throw it to dead-letter the job at once, without retries. */
export class DeadLetter extends Error {
  override readonly name: string = 'DeadLetter';
}
shareClass(DeadLetter, 'DeadLetter');

/** Throw it to fail with a delay of your choice. Unlike `RetryLater`, it uses a retry. `retryOn` does not apply to it. */
export class Retry extends Error {
  override readonly name = 'Retry';
  readonly delayMs: number;

  constructor(delay: When, reason = 'the task asked for a retry', options?: ErrorOptions) {
    super(reason, options);
    this.delayMs = new RetryLater(delay).delayMs;
  }
}
shareClass(Retry, 'Retry');

/** A run exceeded its task's `timeout`, `result()` exceeded its own, or an `input` schema held up later jobs. */
export class TimeoutError extends Error {
  override readonly name = 'TimeoutError';
}
shareClass(TimeoutError, 'TimeoutError');

/** The child process of a job ended before the job did. */
export class ChildProcessError extends Error {
  override readonly name = 'ChildProcessError';
}
shareClass(ChildProcessError, 'ChildProcessError');

/** A job has no result: it was dead-lettered, cancelled or forgotten, or its result could not be stored. */
export class JobFailed extends Error {
  override readonly name = 'JobFailed';
  readonly status: JobStatus;

  constructor(message: string, status: JobStatus, options?: ErrorOptions & { readonly id?: string }) {
    super(options?.id === undefined ? message : `${message}\nJob ID: ${options.id}`, options);
    this.status = status;
  }
}
shareClass(JobFailed, 'JobFailed');

/** No event came before the timeout of `waitFor`. A retry would find the same, so uncaught it dead-letters the job. */
export class EventTimeout extends DeadLetter {
  override readonly name = 'EventTimeout';
}
shareClass(EventTimeout, 'EventTimeout');

/** All children of `gather` have ended, and some without a result. Uncaught, it dead-letters the job. */
export class ChildrenFailed extends DeadLetter {
  override readonly name = 'ChildrenFailed';
  /** Of every child, in order. */
  readonly outcomes: readonly ChildOutcome[];

  constructor(message: string, outcomes: readonly ChildOutcome[]) {
    super(message);
    this.outcomes = outcomes;
  }
}
shareClass(ChildrenFailed, 'ChildrenFailed');

/** What a hook gets from `next()` when the job is suspended. It is no failure. */
export class Suspended extends RetryLater {}
shareClass(Suspended, 'Suspended');
