/** What steps need from the run of a job. */
import type { RetryLater } from '@lanemq/client';
import type { RunningIn } from '../tasks/current-job.ts';
import type { Job } from '../tasks/task.ts';

export type Pause = Pick<RetryLater, 'delayMs' | 'message' | 'pause'>;

export interface JobRun extends RunningIn {
  readonly message: Job['message'];
  /** Null until the job is told to stop. */
  readonly interruption: object | null;
  /** Null until the handler starts. */
  readonly onSuspend: unknown;
  readonly caughtErrors: string | undefined;
  /** Shortly before the run times out, by `performance.now`. */
  readonly deadlineMs: number;
  readonly isInHooks: boolean;
  readonly hasRunInChild: boolean;
  readonly mayHaveStopped: boolean;
  /** By the local clock. */
  readonly leaseLeftMs: number;
  watchLease(): void;
  notePause(pause: Pause): void;
  interrupt(reason: unknown): void;
  throwIfInterrupted(): void;
  suspend(reason: Error): void;
}
