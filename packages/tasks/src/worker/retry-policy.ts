/** Decides the retry of a failed job. The job's options come first, then the task's, then the queue's, then the defaults. */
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
  readonly lostLeases?: number;
  readonly retryLimit?: number | null;
  readonly nextRetryDelayMs?: number | null;
}

interface SharedState {
  readonly state: Promise<RetryState>;
  readonly untilMs: number;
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
  /** As of the latest heartbeat. */
  queueLimit: number = limits.backoffRetriesMax;
  /** What was read before a run also serves its failure, if that follows soon. */
  readonly #recent = new WeakMap<object, SharedState>();
  readonly #client: LaneClient;
  /** Workers before 0.8 raise the queue's limit to the highest of its tasks, which is not meant for the other tasks. */
  readonly #raisedLimit: number | null;
  #first: SharedState | null = null;

  constructor(client: LaneClient, tasks: readonly Runnable[], hasDeclaredLimit: boolean) {
    this.#client = client;
    const most = Math.max(limits.backoffRetriesMax, ...tasks.map(({ retries }) => retries ?? 0));
    this.#raisedLimit = hasDeclaredLimit ? null : most;
  }

  /** For a message that has been delivered before. */
  async failuresOf(task: Runnable, message: Job['message']): Promise<number> {
    return (await this.#stateOrGuess(task, message)).retryCount;
  }

  /** The earlier runs whose lease has expired. 0 while they cannot matter, and in doubt: the broker has a limit of its own. */
  async crashesOf({ maxCrashes }: Runnable, message: Job['message']): Promise<number> {
    if (message.deliveryAttempt < maxCrashes) return 0;
    return (await this.#stateOf(message).catch(() => null))?.lostLeases ?? 0;
  }

  limitOf(task: Runnable, queueLimit = this.queueLimit): number {
    return task.retries ?? (queueLimit === this.#raisedLimit ? limits.backoffRetriesMax : queueLimit);
  }

  async retryOf(task: Runnable, message: Job['message']): Promise<Retry> {
    const state = await this.#stateOrGuess(task, message);
    const retryLimit = state.retryLimit == null ? task.retries : this.limitOf(task, state.retryLimit);
    const isExhausted = retryLimit !== undefined && state.retryCount >= retryLimit;
    // A delay would hold the lane even after the job's last failure.
    return { isExhausted, retryLimit, delayMs: isExhausted ? 0 : delayOf(task, state) };
  }

  async #stateOrGuess(task: Runnable, message: Job['message']): Promise<RetryState> {
    // In doubt the job is retried, and the broker enforces the limit.
    const retryCount = Math.max(0, Math.min(message.deliveryAttempt, task.retries ?? Number.POSITIVE_INFINITY) - 1);
    return task.retries === 0 ? { retryCount } : await this.#stateOf(message).catch(() => ({ retryCount }));
  }

  /** `deliveryAttempt` also counts deliveries that use no retry, so the broker is asked. */
  #stateOf(message: Job['message']): Promise<RetryState> {
    const { queue, partition, deliveryAttempt } = message;
    const read = async (): Promise<RetryState> => {
      const [state] = (await this.#client.admin.peek(queue, partition, { limit: 1, group: defaultGroup })).groups;
      if (state.retryCount >= deliveryAttempt) throw new Error('another worker has taken over the lane');
      return state;
    };
    const nowMs = performance.now();
    const known = deliveryAttempt > 1 ? this.#recent.get(message) : this.#first;
    if (known && nowMs <= known.untilMs) return known.state;
    const shared = { state: inTurn(read), untilMs: nowMs + sharedMs };
    if (deliveryAttempt > 1) this.#recent.set(message, shared);
    else this.#first = shared;
    return shared.state;
  }
}
