/** Decides the retry of a failed job. The task's options come first, then the queue's, then the defaults. */
import type { LaneClient } from '@lanemq/client';
import { limits } from '@lanemq/protocol';
import { defaultGroup } from '../tasks/job-format.ts';
import type { Job, Runnable } from '../tasks/task.ts';
import { within } from '../values/time.ts';

const backoffMsDefault = 1000;
const maxBackoffMsDefault = 60_000;
/** The first failures of all jobs of a queue share one request for this long. */
const sharedMs = 1000;
/** How long a failed job waits for its retry state. It holds its slot meanwhile. */
const readMsMax = 10_000;
/** The broker refuses reads beyond its limit, also those of other clients. So they run in a few chains; these are their ends. */
const chains: Promise<unknown>[] = Array(limits.readsAtOnceMax / 2).fill(Promise.resolve());

async function inTurn<T>(read: () => Promise<T>): Promise<T> {
  const result = within(readMsMax, chains.shift() as Promise<unknown>).then((isTurn) =>
    isTurn ? read() : Promise.reject(new Error('the reads before it take too long')),
  );
  chains.push(result.catch(() => {}));
  if (!(await within(readMsMax, result))) throw new Error('the read takes too long');
  return await result;
}

/** A job's earlier failures, and what its queue would do after the next. What could not be read is undefined. */
interface RetryState {
  readonly retryCount: number;
  readonly retryLimit?: number | null;
  readonly nextRetryDelayMs?: number | null;
}

export interface Retry {
  readonly isExhausted: boolean;
  /** What is undefined here is left to the broker. */
  readonly retryLimit: number | undefined;
  readonly delayMs: number | undefined;
}

function delayOf(
  { backoffMs, maxBackoffMs }: Runnable,
  { retryCount, nextRetryDelayMs }: RetryState,
): number | undefined {
  if (backoffMs === undefined) {
    if (typeof nextRetryDelayMs === 'number') return Math.min(nextRetryDelayMs, maxBackoffMs ?? nextRetryDelayMs);
    if (nextRetryDelayMs === undefined && maxBackoffMs === undefined) return undefined;
  }
  const firstMs = backoffMs ?? backoffMsDefault;
  const longestMs = maxBackoffMs ?? Math.max(maxBackoffMsDefault, firstMs);
  return Math.min(longestMs, firstMs * 2 ** Math.min(retryCount, 64)) * (1 - Math.random() / 4);
}

export class RetryPolicy {
  readonly #client: LaneClient;
  /** Workers before 0.8 raise the queue's limit to the highest of its tasks, which is not meant for the other tasks. */
  readonly #raisedLimit: number | null;
  #first: { readonly state: Promise<RetryState>; readonly untilMs: number } | null = null;

  constructor(client: LaneClient, tasks: readonly Runnable[], hasDeclaredLimit: boolean) {
    this.#client = client;
    const most = Math.max(limits.backoffRetriesMax, ...tasks.map(({ retries }) => retries ?? 0));
    this.#raisedLimit = hasDeclaredLimit ? null : most;
  }

  async retryOf(task: Runnable, message: Job['message']): Promise<Retry> {
    // In doubt the job is retried, and the broker enforces the limit.
    const retryCount = Math.max(0, Math.min(message.deliveryAttempt, task.retries ?? Number.POSITIVE_INFINITY) - 1);
    const assumed: RetryState = { retryCount };
    const state = task.retries === 0 ? assumed : await this.#stateOf(message).catch(() => assumed);
    const queueLimit = state.retryLimit ?? undefined;
    const retryLimit = task.retries ?? (queueLimit === this.#raisedLimit ? limits.backoffRetriesMax : queueLimit);
    const isExhausted = retryLimit !== undefined && state.retryCount >= retryLimit;
    // A delay would hold the lane even after the job's last failure.
    return { isExhausted, retryLimit, delayMs: isExhausted ? 0 : delayOf(task, state) };
  }

  /** `deliveryAttempt` also counts deliveries that use no retry, so the broker is asked. */
  #stateOf({ queue, partition, deliveryAttempt }: Job['message']): Promise<RetryState> {
    const read = async (): Promise<RetryState> => {
      const [state] = (await this.#client.admin.peek(queue, partition, { limit: 1, group: defaultGroup })).groups;
      if (state.retryCount >= deliveryAttempt) throw new Error('another worker has taken over the lane');
      return state;
    };
    if (deliveryAttempt > 1) return inTurn(read);
    const nowMs = performance.now();
    if (this.#first === null || nowMs > this.#first.untilMs)
      this.#first = { state: inTurn(read), untilMs: nowMs + sharedMs };
    return this.#first.state;
  }
}
