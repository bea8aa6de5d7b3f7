/** `@lanemq/tasks`: declares tasks, enqueues jobs and follows them. It uses nothing of Node, and has no worker. */
export { RetryLater, type StandardSchema } from '@lanemq/client';
export { type Json, type JsonValue, typed } from '../values/json.ts';
export type { Duration, When } from '../values/time.ts';
export { App, type AppOptions, type EnqueueHook, type Hook, type WorkerInfo } from './app.ts';
export { currentJob } from './current-job.ts';
export {
  ChildProcessError,
  ChildrenFailed,
  DeadLetter,
  EventTimeout,
  JobFailed,
  Retry,
  Suspended,
  TimeoutError,
} from './errors.ts';
export type { FailedAttempt, JobPause, JobPhase, JobStatus, JobWait } from './job-format.ts';
export type { BulkOptions, JobFilter, JobList, JobPage, ListedJob } from './job-lists.ts';
export type { Debounce, Unique } from './job-options.ts';
export { JobRef } from './job-ref.ts';
export type { OutboxConnection } from './outbox.ts';
export type { OutputUpdate } from './output.ts';
export { type CronOptions, type Limits, Queue, type QueueOptions } from './queue.ts';
export type { Schedule, ScheduleOptions } from './schedules.ts';
export type { ChildOutcome, GatherOptions, Steps, WaitOptions } from './steps.ts';
export {
  type EnqueueOptions,
  type Failure,
  type Handler,
  type Job,
  type PreparedJob,
  type RunOptions,
  Task,
  type TaskOptions,
} from './task.ts';
