/** What a running job can do to survive retries and waits. */

import type { StandardSchema } from '@lanemq/client';
import type { Json } from '../values/json.ts';
import type { Duration, When } from '../values/time.ts';
import type { PreparedJob } from './task.ts';

/** How a child of `gather` has ended. */
export type ChildOutcome<Result = unknown> = {
  /**
   * The child's job ID.
   *
   * Unless the child has a `key`, it differs from the ID that `prepare` gave.
   */
  readonly id: string;
  /** As in its status, or `timed_out`. */
  readonly outcome: string;
} & (
  | { readonly succeeded: true; readonly result: Result; readonly error: null }
  | { readonly succeeded: false; readonly result: null; readonly error: string }
);

export type Child<Result = unknown> = PreparedJob<Result> | PromiseLike<PreparedJob<Result>>;
type ResultOf<Job> = Job extends Child<infer Result> ? Result : never;

export interface WaitOptions {
  /** Withdraws the wait, which then throws the signal's reason. The children of a `gather` go on. */
  readonly signal?: AbortSignal;
}

export interface GatherOptions extends WaitOptions {
  /**
   * Unfinished children are then cancelled. Default: 30 days.
   *
   * If you redrive a parent whose `gather` has timed out, the timeout starts again, and the cancelled children are
   * enqueued again as new jobs.
   */
  readonly timeout?: Duration;
}

/**
 * After a retry or a wait, the handler runs again from its start, and finished calls return their stored values. Each call
 * needs a name that is unique in the job. A wait that suspends the job never settles, so neither `catch` nor `finally` runs.
 */
export interface Steps {
  /**
   * Runs `work` unless its value is stored, and stores it as JSON. `schema` checks and converts the stored value.
   *
   * Some getters cannot be stored, such as a lazy relation of an ORM or one that returns an API client. Reading those
   * throws.
   */
  step<Returned, Value>(
    name: string,
    work: () => NoInfer<Returned> | PromiseLike<NoInfer<Returned>>,
    options: { readonly schema: StandardSchema<Returned, Value> },
  ): Promise<Value>;
  step<Returned>(name: string, work: () => Returned | PromiseLike<Returned>): Promise<Json<Returned>>;
  /** An idempotency key for an outside API, which is the same in every run of this job. */
  stepKey(name: string): string;
  /** Waits without a worker. The end is fixed on the first run. */
  sleep(name: string, until: When, options?: WaitOptions): Promise<void>;
  /** Waits without a worker for the value of `ref.send(name, value)`. Throws `EventTimeout`. */
  waitFor<Value = unknown>(
    name: string,
    options: WaitOptions & { readonly timeout: Duration; readonly schema?: StandardSchema<unknown, Value> },
  ): Promise<Value>;
  /**
   * Enqueues the jobs once, and waits without a worker until all have ended. Throws `ChildrenFailed`.
   *
   * With more than 25,000 children, or a nearly full log, some children cannot report to their parent's log, so the
   * parent's worker looks up their status. If the parent's workers are all down for longer than `forgetAfter`, those
   * children are deleted, and count as failed with the outcome `unknown`.
   *
   * A child goes on after a timeout if no worker has the `manage` grant. If its parent is cancelled while the key-value
   * store is full or off, it finishes its current run, and starts no other. If the parent's queue is rewound, the
   * parent enqueues new children, and the old ones are cancelled unless they have a `key`.
   */
  gather<const Jobs extends readonly Child[]>(
    name: string,
    jobs: Jobs,
    options?: GatherOptions & { readonly returnOutcomes?: false },
  ): Promise<{ -readonly [Index in keyof Jobs]: ResultOf<Jobs[Index]> }>;
  gather<const Jobs extends readonly Child[]>(
    name: string,
    jobs: Jobs,
    options: GatherOptions & { readonly returnOutcomes: true },
  ): Promise<{ -readonly [Index in keyof Jobs]: ChildOutcome<ResultOf<Jobs[Index]>> }>;
  /** Adds a JSON value to the output that `ref.output()` follows. It never blocks, and throws if 16 MiB are unsent. */
  readonly write: (chunk: unknown) => void;
}
