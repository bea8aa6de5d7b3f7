/** The errors of tasks. */
import type { JobStatus } from './job-format.ts';
import { shareClass } from './values.ts';

/** Throw it to dead-letter the job at once, without retries. */
export class DeadLetter extends Error {
  override readonly name: string = 'DeadLetter';
}
shareClass(DeadLetter, 'DeadLetter');

/** A run exceeded its task's `timeout`, or `result()` exceeded its own. */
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

  constructor(message: string, status: JobStatus, options?: ErrorOptions) {
    super(message, options);
    this.status = status;
  }
}
shareClass(JobFailed, 'JobFailed');
