/** Requests about one partition: delete, truncate, rate limit, cancel and status. Each follows the client's earlier pushes to it. */
import {
  type DeliveryStatus,
  limits,
  type MessageCancellation,
  type PartitionDeletion,
  type PartitionRate,
  type PartitionRateBody,
  type PartitionTruncation,
  type PartitionTruncationBody,
} from '@lanemq/protocol';
import type { ClientContext } from '../context.ts';
import { badArgument, checkName, objectIn, pathSegment, queryOf, shown } from '../transport/answers.ts';
import { endOrAbort } from '../transport/end-or-abort.ts';
import { waitInQuery } from '../transport/long-poll.ts';
import { type Call, pause } from '../transport/transport.ts';

/** Options of `partition(p).delete()` and `account(a).delete()`. */
export interface PartitionDeleteOptions {
  /** Counts what would be deleted, and changes nothing. */
  readonly dryRun?: boolean;
  /** Deletes even if other queues read this one or link to it. */
  readonly force?: boolean;
}

/** Options of `status`. */
export interface StatusOptions {
  /** Waits for a final state: true or `Infinity` without a limit, or at most so many milliseconds. Default false. */
  readonly wait?: boolean | number;
  /**
   * The wait goes on while the state is `unknown`, for a message that is still on its way, as from an outbox. Give `wait` a
   * limit: a message that retention has removed stays `unknown`.
   */
  readonly waitIfUnknown?: boolean;
  /** Called with each progress report that the call sees. While it waits, it sees them as they arrive. */
  readonly onProgress?: (progress: unknown) => void;
  /** Ends the call. */
  readonly signal?: AbortSignal;
}

/** Time that a response may take beyond its wait. */
const graceMillis = 10_000;
/** Between polls that a broker ends early, as it does while it stops. */
const pollPauseMillis = 100;
/** The broker does not wait for an unknown message, so polls for one back off to this interval. */
const unknownPauseMillisMax = 2000;

export class PartitionCalls {
  readonly #context: ClientContext;
  readonly #queue: string;
  readonly #partition: string;
  readonly #path: string;

  constructor(context: ClientContext, queue: string, partition: string) {
    this.#context = context;
    this.#queue = queue;
    this.#partition = partition;
    this.#path = `/api/v1/resources/queues/${pathSegment(queue)}/partitions/${pathSegment(partition)}`;
  }

  delete(options: PartitionDeleteOptions): Promise<PartitionDeletion> {
    const query = queryOf({ dryRun: options.dryRun || null, force: options.force || null });
    return this.#change({ method: 'DELETE', path: this.#path + query });
  }

  truncate({ before, force = false, create }: PartitionTruncationBody): Promise<PartitionTruncation> {
    return this.#change({ method: 'POST', path: `${this.#path}/truncate`, body: { before, force, create } });
  }

  cancel(id: string): Promise<MessageCancellation> {
    return this.changeMessage(id, { method: 'DELETE', path: '' });
  }

  /** @param call its path continues that of the message */
  changeMessage<Result>(id: string, call: Call): Promise<Result> {
    return this.#change({ ...call, path: this.#messagePath(id) + call.path });
  }

  rateLimit(maxPerSecond: number | null): Promise<PartitionRate> {
    // JSON would turn NaN and Infinity into null, which removes the limit.
    if (maxPerSecond !== null && !Number.isFinite(maxPerSecond)) {
      throw badArgument(`rateLimit() needs messages per second, 0 for no limit, or null, got ${shown(maxPerSecond)}`);
    }
    const body: PartitionRateBody = { maxPerSecond };
    return this.#change({ method: 'POST', path: `${this.#path}/rate`, body });
  }

  async status(id: string, group: string | null, options: StatusOptions): Promise<DeliveryStatus> {
    const { wait = false, waitIfUnknown = false, signal, onProgress } = options;
    if (typeof wait !== 'boolean' && !(typeof wait === 'number' && wait >= 0)) {
      throw badArgument(`wait must be true, false or milliseconds, got ${shown(wait)}`);
    }
    if (waitIfUnknown && options.wait === undefined) throw badArgument('waitIfUnknown needs the option wait');
    const place = `${this.#messagePath(id)}/status`;
    const untilMs = performance.now() + (wait === true ? Number.POSITIVE_INFINITY : Number(wait));
    await endOrAbort(this.#context.lanes.earlier(this.#queue, this.#partition), signal);
    for (let seen = 0, pauseMillis = pollPauseMillis; ;) {
      const askedAtMs = performance.now();
      const waitMillis = Math.min(limits.statusWaitMsMax, Math.max(0, Math.ceil(untilMs - askedAtMs)));
      const path = place + queryOf({ group, waitMs: waitMillis || null, progressAfter: onProgress ? seen : null });
      const call = { method: 'GET', path, signal, ...longPollOptions(path, waitMillis) } as const;
      const status = objectIn<DeliveryStatus>(await this.#context.transport.send(call));
      if (Number(status.progressVersion) > seen) {
        seen = Number(status.progressVersion);
        onProgress?.(status.progress);
      }
      const nowMs = performance.now();
      const isToCome = waitIfUnknown && status.state === 'unknown';
      if ((status.final && !isToCome) || nowMs >= untilMs) return status;
      if (!isToCome) pauseMillis = pollPauseMillis;
      if (nowMs - askedAtMs < pauseMillis) {
        await pause(Math.min(pauseMillis, untilMs - nowMs), signal ?? new AbortController().signal);
      }
      pauseMillis = Math.min(2 * pauseMillis, unknownPauseMillisMax);
    }
  }

  #messagePath(id: string): string {
    checkName('a transactionId or message ID', id);
    return `${this.#path}/messages/${pathSegment(id)}`;
  }

  async #change<Result>(call: Call): Promise<Result> {
    const changed = this.#context.lanes.run(this.#queue, this.#partition, async () =>
      objectIn<Result>(await this.#context.transport.send(call)),
    );
    return await this.#context.transport.calls.add(changed);
  }
}

/** For a request whose `path` has `waitMs`. Without a wait, it needs no options. */
export function longPollOptions(path: string, waitMillis: number): Partial<Call> {
  const longPoll = { waitMillis, shortened: waitInQuery(path, 'waitMs') };
  return waitMillis > 0 ? { waiting: true, longPoll, timeoutMillis: waitMillis + graceMillis } : {};
}
