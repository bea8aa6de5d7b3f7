/** A job as the code that enqueued it sees it. */

import {
  type LaneClient,
  LaneError,
  type MessageHeaders,
  type MessageName,
  type PushResult,
  type StandardSchema,
  type StatusOptions,
} from '@lanemq/client';
import { jobHeaders, type LogPage, stringifyJson } from '@lanemq/protocol';
import { isLaneError, shareClass } from '../values/classes.ts';
import { encodeMarked } from '../values/encoder.ts';
import { unmarked } from '../values/hints.ts';
import { read } from '../values/json.ts';
import { checkBooleans, checkOptions } from '../values/options.ts';
import { type Duration, millisLeft, sleep, startTimer, type When } from '../values/time.ts';
import { holdsLane, ownLaneError } from './current-job.ts';
import { JobFailed, TimeoutError } from './errors.ts';
import { accountOf, checkName, encodeId, type JobAddress, type JobStatus, messageNameOf } from './job-format.ts';
import { timingOf } from './job-options.ts';
import { statusOf } from './job-status.ts';
import type { MissingWorkers } from './missing-workers.ts';
import type { OpenCalls } from './open-calls.ts';
import { throughOutage } from './outage.ts';
import { Output, type OutputEntry, type OutputUpdate } from './output.ts';
import { pushedAddress } from './pushed-address.ts';
import type { ResultWaits } from './result-waits.ts';
import { mayCollide } from './shared-keys.ts';

interface Source {
  readonly client: LaneClient;
  readonly calls: OpenCalls;
  readonly missingWorkers?: MissingWorkers;
  readonly resultWaits?: ResultWaits;
}

const resultPollMs = 20_000;
/** After each poll, `result()` checks whether the job has a worker, so the first one is short. */
const firstPollMs = 5000;
/** The broker ends a wait for progress or a final state, but not for another change of state. */
const updatePollMs = 1000;
/** Lets the last request of `result` end; the limit applies if the broker is unreachable. */
const timeoutMarginMs = 2000;
/** A status has plain JSON, but `result()` needs the hints too. */
const markedResults = new WeakMap<JobStatus, unknown>();

/** How long `send` waits for a job that may be in the outbox. */
const outboxWaitMs = 10_000;

const untilAborted = <T>(signal: AbortSignal | undefined, request: () => Promise<T>): Promise<T> =>
  throughOutage(request, ({ retriable }) => retriable && !signal?.aborted);

/** Runs `work` with a controller that also aborts with `signal`. Rejects with the reason of an abort. */
async function withController<T>(
  signal: AbortSignal | undefined,
  work: (controller: AbortController) => Promise<T>,
): Promise<T> {
  signal?.throwIfAborted();
  const controller = new AbortController();
  const abort = (): void => controller.abort(signal?.reason);
  signal?.addEventListener('abort', abort);
  try {
    return await work(controller);
  } catch (error) {
    throw controller.signal.aborted ? controller.signal.reason : error;
  } finally {
    signal?.removeEventListener('abort', abort);
  }
}

/** Why a final job has no result; null if it succeeded. */
function failureOf({ state, succeeded, outcome, error, resultError }: JobStatus): string | null {
  if (state === 'dead') return `was dead-lettered: ${error}`;
  if (state === 'cancelled') return 'was cancelled';
  if (state === 'unknown' && (outcome ?? state) === 'unknown') return 'is unknown: it never arrived, or was forgotten';
  if (!succeeded) return `did not succeed: its outcome is ${outcome}`;
  return resultError === null ? null : `completed, but its result was not stored: ${resultError}`;
}

function inOutbox(cause: LaneError): LaneError {
  const message = 'the job may still be in the outbox: try again once it has been relayed';
  return new LaneError({ code: cause.code, status: cause.status, message, cause });
}

/** Refers to an enqueued job. Store `id`, and get the reference back with `app.job(id)` or `task.job(id)`. */
export class JobRef<Result = unknown> {
  /** The job as a message, for the client and the HTTP API. */
  readonly address: JobAddress;
  readonly #app: Source;
  readonly #output: StandardSchema | undefined;
  readonly #hasOwnKey: boolean;
  #takesMessageId: boolean;
  #isNew: boolean | null = null;
  #task: string | undefined;

  /** @internal */
  constructor(app: Source, address: JobAddress, output?: StandardSchema, hasOwnKey = false) {
    this.address = address;
    this.#app = app;
    this.#output = output;
    this.#hasOwnKey = hasOwnKey;
    this.#takesMessageId = hasOwnKey;
  }

  /** @internal A later job may have the same key, so the ID should have the message ID, unless it has been read already. */
  get takesMessageId(): boolean {
    return this.#takesMessageId;
  }

  /** @internal */
  async onPushed(task: string, pushed: PushResult, headers?: MessageHeaders): Promise<void> {
    this.#task = task;
    this.#isNew ||= !this.#hasOwnKey || pushed.status !== 'duplicate';
    if (!this.#takesMessageId && !mayCollide(this.address.key)) return;
    const address =
      headers?.[jobHeaders.unique] === undefined
        ? await pushedAddress(this.#app.client, task, this.address, pushed)
        : { ...this.address, key: pushed.message_id, messageId: pushed.message_id };
    if (this.#takesMessageId) Object.assign(this, { address });
  }

  /** False if `enqueue` returned an existing job. Null if that is unknown, as for the outbox and transactions. */
  get isNew(): boolean | null {
    return this.#isNew;
  }

  /**
   * Opaque and URL-safe, but neither secret nor signed: check `account` before you show a job to a customer.
   *
   * If `enqueue` finds a duplicate through the outbox, or without the `read` grant, the SDK cannot look up the
   * original's ID. This ID may then differ from the original's, although both lead to the same job.
   */
  get id(): string {
    this.#takesMessageId &&= this.address.messageId !== undefined;
    return encodeId(this.address);
  }

  get account(): string | null {
    return accountOf(this.address.partition);
  }

  async status(...none: []): Promise<JobStatus> {
    if (none.length > 0) throw new TypeError('status() takes no options: to wait, use result() or updates()');
    return await this.#poll({});
  }

  /**
   * Waits for the result, also through an outage of the broker.
   *
   * @throws JobFailed if there will be none, TimeoutError after `timeout`, or the reason of `signal`.
   */
  async result(options: { readonly timeout?: Duration; readonly signal?: AbortSignal } = {}): Promise<Result> {
    checkOptions('result()', options, ['timeout', 'signal']);
    const limitMs = options.timeout === undefined ? Number.POSITIVE_INFINITY : millisLeft('timeout', options.timeout);
    const endMs = performance.now() + limitMs;
    if (holdsLane(this.address)) await this.#refuseOwnLane();
    const late = (state: string, remedy: string | null = null): Error =>
      new TimeoutError(
        `the job is still ${state} after ${limitMs / 1000} s (job ${this.id})${remedy === null ? '' : `, and ${remedy}`}`,
      );
    const status = await withController(options.signal, async (controller) => {
      for (let pollMs = firstPollMs; ; pollMs = resultPollMs) {
        const leftMs = Math.max(0, endMs - performance.now());
        const timer = startTimer(() => controller.abort(late('unconfirmed')), leftMs + timeoutMarginMs);
        const polled = this.#pollThroughOutage({ wait: Math.min(pollMs, leftMs), signal: controller.signal }, endMs);
        const current = await polled.finally(() => clearTimeout(timer));
        if (current.final) return current;
        const remedy =
          current.state !== 'leased' ? await this.#app.missingWorkers?.report(this.address.queue, this.#task) : null;
        if (performance.now() >= endMs) throw late(current.state, remedy);
      }
    });
    const failure = failureOf(status);
    if (failure !== null) throw new JobFailed(`the job ${failure}`, await this.#withArgs(status), { id: this.id });
    return await this.decode(markedResults.get(status)).catch(async (cause: Error) => {
      const message = status.result === null ? cause.message.split(':')[0] : cause.message;
      throw new JobFailed(message, await this.#withArgs(status), { cause, id: this.id });
    });
  }

  /** The response to a wait has no arguments. */
  async #withArgs(status: JobStatus): Promise<JobStatus> {
    return { ...status, args: (await this.status().catch(() => status)).args };
  }

  /**
   * Yields what the job has written, from the start and until it ends, also through an outage of the broker.
   *
   * @throws JobFailed after the last update if the job did not succeed, or the reason of `signal`.
   */
  async *output<Chunk = unknown>(
    options: { readonly signal?: AbortSignal } = {},
  ): AsyncGenerator<OutputUpdate<Chunk>, void, undefined> {
    checkOptions('output()', options, ['signal']);
    const { signal } = options;
    if (holdsLane(this.address)) await this.#refuseOwnLane();
    const output = new Output();
    for (let from = 0, logId: string | null = null; ;) {
      const query = {
        kind: 'output',
        from,
        logId,
        waitMs: resultPollMs,
        waitIfUnknown: this.#mayBeInOutbox(),
        signal,
      } as const;
      const askedAtMs = performance.now();
      const page: LogPage = await untilAborted(signal, () => this.#app.client.jobs.readLog(this.#name, query)).catch(
        (error: unknown) => Promise.reject(signal?.aborted ? signal.reason : error),
      );
      const isForgotten = logId !== null && page.logId === null && page.final;
      // A seek has started the job again.
      if (page.logId !== logId && !isForgotten) output.clear();
      for (const { value } of page.entries) output.add(value as OutputEntry);
      // A reader that is behind skips the chunks that a later page voids.
      const update = page.next < page.length ? null : output.takeUpdate();
      if (update !== null) yield update as OutputUpdate<Chunk>;
      if (page.final && page.outcome === 'succeeded' && page.state !== 'unknown' && !isForgotten) return;
      if (page.final) {
        const status = await this.status();
        throw new JobFailed(`the job ${failureOf(status) ?? 'has been forgotten, with its output'}`, status, {
          id: this.id,
        });
      }
      // A broker that is stopping ends polls at once.
      if (page.next === from && performance.now() - askedAtMs < 100) await sleep(100);
      ({ next: from, logId } = page);
    }
  }

  /**
   * Sends the event that `job.waitFor(name)` receives, also before the job waits for it. False if the job will not get it:
   * it has an event of this name, its wait has timed out, or it has ended.
   *
   * @throws LaneError `not_found` if the job is unknown, or stays in the outbox for ten seconds.
   */
  send(name: string, value: unknown = null): Promise<boolean> {
    return this.#app.calls.track(() => this.#send(name, value));
  }

  async #send(name: string, value: unknown): Promise<boolean> {
    checkName(name);
    const copy = encodeMarked(value, 'input', true, `invalid event ${name}`);
    for (const endMs = performance.now() + outboxWaitMs; ; await sleep(250)) {
      try {
        return await this.#app.client.jobs.sendEvent(this.#name, name, copy);
      } catch (error) {
        if (isLaneError(error) && error.code === 'conflict') return false;
        if (!this.#isInOutbox(error)) throw error;
        if (performance.now() >= endMs) throw inOutbox(error);
      }
    }
  }

  /** Yields the current status, and then each change up to the final one. */
  async *updates(options: { readonly signal?: AbortSignal } = {}): AsyncGenerator<JobStatus, void, undefined> {
    checkOptions('updates()', options, ['signal']);
    const { signal } = options;
    let last = await withController(signal, (controller) => this.#poll({ signal: controller.signal }));
    yield last;
    while (!last.final) {
      const status = { ...(await this.#nextStatus(last, signal)), args: last.args };
      if (stringifyJson(status) !== stringifyJson(last)) yield status;
      last = status;
    }
  }

  /**
   * Cancels the job, and aborts its `signal` if it is running. False if it was already completed or cancelled.
   *
   * With `unlessStarted`, it is also false once a worker has fetched the job, and then changes nothing.
   *
   * @throws LaneError `not_found` while the job is still in the outbox.
   */
  async cancel(options: { readonly unlessStarted?: boolean } = {}): Promise<boolean> {
    checkOptions('cancel()', options, ['unlessStarted']);
    checkBooleans(options);
    return await this.#app.calls.track(() =>
      this.#change('DELETE', options.unlessStarted ? '?unlessStarted=true' : ''),
    );
  }

  /**
   * Makes the job due after a duration from now, or at a date. False once a worker has fetched it, or it has ended.
   *
   * @throws LaneError `not_found` if the job is unknown, or `bad_request` if it would expire first.
   */
  async reschedule(time: When): Promise<boolean> {
    if (time === undefined) throw new TypeError('reschedule() needs a duration or a Date');
    const timing = timingOf('the time of reschedule()', time);
    return await this.#app.calls.track(() => this.#change('POST', '/reschedule', timing));
  }

  /**
   * Runs a failed job again, with its ID and its stored steps. False if it has not failed.
   *
   * @throws LaneError `not_found` if the job is unknown.
   */
  retry(): Promise<boolean> {
    return this.#app.calls.track(() => this.#retry('failed'));
  }

  /**
   * Ends the wait of a job that is `delayed` or `retrying`. False in any other phase.
   *
   * @throws LaneError `not_found` if the job is unknown.
   */
  runNow(): Promise<boolean> {
    return this.#app.calls.track(async () => (await this.#retry('delayed')) || this.#retry('retrying'));
  }

  #retry(phase: string): Promise<boolean> {
    return this.#change('POST', `/retry?phase=${phase}`);
  }

  async #change(method: 'POST' | 'DELETE', path: string, body?: object): Promise<boolean> {
    try {
      return (await this.#app.client.jobs.change(this.#name, { method, path, body })).changed;
    } catch (cause) {
      throw this.#isInOutbox(cause) ? inOutbox(cause) : cause;
    }
  }

  #isInOutbox(error: unknown): error is LaneError {
    return isLaneError(error) && error.code === 'not_found' && this.#mayBeInOutbox();
  }

  get #name(): MessageName {
    return messageNameOf(this.address);
  }

  #lane() {
    return this.#app.client.queue(this.address.queue).partition(this.address.partition);
  }

  #mayBeInOutbox(): boolean {
    return Date.now() / 1000 < this.address.outboxUntil;
  }

  /** @param endMs when `result()` times out. Only its polls are shared */
  async #poll(options: StatusOptions, endMs?: number): Promise<JobStatus> {
    const waitIfUnknown = this.#mayBeInOutbox();
    const { wait = false, signal } = options;
    const name = this.#name;
    // After `app.close()`, a later call of `#lane` would open a new client.
    const lane = this.#lane();
    const poll = (wait: boolean | number) => lane.status(name.id, { waitIfUnknown, ...options, wait });
    const { client, resultWaits } = this.#app;
    const isShared = resultWaits && typeof wait === 'number' && wait > 0 && signal && endMs !== undefined;
    const row = await (isShared
      ? resultWaits.wait({ client, name: { waitIfUnknown, ...name }, signal, endMs }, wait, poll)
      : poll(wait));
    const status = statusOf(row);
    // The broker cannot tell a job that is still in the outbox from one that was rolled back.
    if (waitIfUnknown && row.state === 'unknown')
      return { ...status, phase: 'unknown', final: false, succeeded: false, outcome: null };
    markedResults.set(status, row.result ?? null);
    return status;
  }

  #pollThroughOutage(options: StatusOptions, endMs?: number): Promise<JobStatus> {
    return untilAborted(options.signal, () => this.#poll(options, endMs));
  }

  /** Waits for a change. The client's `status` keeps waiting after a progress report, so it is aborted on new progress. */
  #nextStatus(last: JobStatus, signal: AbortSignal | undefined): Promise<JobStatus> {
    let hasProgressed = false;
    return withController(signal, (controller) => {
      const onProgress = (progress: unknown): void => {
        if (stringifyJson(progress) === stringifyJson(last.progress)) return;
        hasProgressed = true;
        controller.abort();
      };
      return this.#pollThroughOutage({ wait: updatePollMs, onProgress, signal: controller.signal });
    }).catch((error: unknown) => {
      if (!hasProgressed) throw error;
      return withController(signal, (controller) => this.#pollThroughOutage({ signal: controller.signal }));
    });
  }

  /** @internal A stored result, with the type of the task's `output`. */
  async decode(result: unknown): Promise<Result> {
    const subject = `the job completed, but its result ${result === null ? 'was not stored or has expired' : 'has another type'}`;
    return (await read(unmarked(result), this.#output, subject)) as Result;
  }

  async #refuseOwnLane(): Promise<void> {
    if (!(await this.status()).final) throw ownLaneError(this.address);
  }
}
shareClass(JobRef, 'JobRef');
