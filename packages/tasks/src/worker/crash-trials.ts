/**
 * Finds out whether a job crashes its worker. A crash expires every lease of the process, so a count of lost leases
 * cannot tell. A job's last run before `maxCrashes` is therefore a trial: the worker lets its other jobs end, starts no
 * new ones, and stores a key for as long as the job is alone. Only a crash that leaves this key dead-letters the job.
 *
 * Other jobs wait for a limited time, and a job's further trials get a limited share of the worker's time.
 */
import type { LaneClient, Message } from '@lanemq/client';
import { sleep } from '../values/time.ts';

const namespace = 'lanemq-crashes';
/** How long a trial waits for the running jobs, and then for how long it keeps others waiting. */
const holdMs = 10_000;
const pollMs = 20;
/** Over time, trials hold the worker for at most one part in so many. They may be ahead of that share by `burstMs`. */
const shareParts = 10;
const burstMs = 60_000;

interface Trial {
  readonly message: Message;
  readonly beganMs: number;
  untilMs: number;
  stored?: Promise<unknown>;
  ended?: Promise<void>;
}

/** Names one run, so that a key which could not be deleted says nothing about a later one. */
const runName = (attempt: number, crashes: number): string => `${attempt}:${crashes}`;
/** Without the key, a job counts as healthy. The broker has a limit of its own. */
const ignore = (): undefined => undefined;

export class CrashTrials {
  readonly #client: LaneClient;
  readonly #stopping: AbortSignal;
  #admitted = 0;
  /** The IDs of the jobs that were on trial since the trials were last within their share. */
  readonly #tried = new Set<string>();
  #trial: Trial | null = null;
  /** When the past trials are within their share again. */
  #withinShareAtMs = 0;

  constructor(client: LaneClient, stopping: AbortSignal) {
    this.#client = client;
    this.#stopping = stopping;
  }

  /** Resolves once the job may start, or with false if it must not run again. After true, call `leave` once. */
  async admit(message: Message, crashes: number, maxCrashes: number): Promise<boolean> {
    // With a limit of 1, no earlier crash has told the worker to hold a trial.
    if (crashes >= maxCrashes && (maxCrashes === 1 || (await this.#hasCrashedAlone(message, crashes)))) return false;
    while (this.#trial !== null) await (this.#holds(this.#trial) ? sleep(pollMs) : this.#end(this.#trial));
    this.#admitted += 1;
    const isLastRun = crashes > 0 && crashes >= maxCrashes - 1;
    if (isLastRun && this.#mayTry(message)) await this.#begin(message, crashes);
    return true;
  }

  leave(message: Message): void {
    this.#admitted -= 1;
    if (this.#trial?.message === message) void this.#end(this.#trial);
  }

  /** A job's first trial is never skipped: it could crash the worker again, and with it the jobs that wait for theirs. */
  #mayTry({ id }: Message): boolean {
    const aheadMs = this.#withinShareAtMs - performance.now();
    if (aheadMs <= 0) this.#tried.clear();
    return aheadMs < burstMs || !this.#tried.has(id);
  }

  async #hasCrashedAlone(message: Message, crashes: number): Promise<boolean> {
    const entry = await this.#keysOf(message).get(namespace, message.id).catch(ignore);
    return entry?.value === runName(message.deliveryAttempt - 1, crashes - 1);
  }

  async #begin(message: Message, crashes: number): Promise<void> {
    const beganMs = performance.now();
    const trial: Trial = { message, beganMs, untilMs: beganMs + holdMs };
    this.#trial = trial;
    this.#tried.add(message.id);
    while (this.#admitted > 1 && this.#holds(trial)) await sleep(pollMs);
    if (!this.#holds(trial)) return;
    trial.untilMs = performance.now() + holdMs;
    const name = runName(message.deliveryAttempt, crashes);
    trial.stored = this.#keysOf(message).put(namespace, message.id, name, { ttl: '7d' }).catch(ignore);
    await trial.stored;
  }

  #holds({ untilMs, ended }: Trial): boolean {
    return ended === undefined && performance.now() < untilMs && !this.#stopping.aborted;
  }

  #end(trial: Trial): Promise<void> {
    const { message, stored, beganMs, untilMs } = trial;
    trial.ended ??= Promise.resolve(stored?.then(() => this.#keysOf(message).delete(namespace, message.id)))
      .catch(ignore)
      .then(() => {
        const heldMs = Math.min(performance.now(), untilMs) - beganMs;
        this.#withinShareAtMs = Math.max(this.#withinShareAtMs, beganMs) + shareParts * heldMs;
        this.#trial = null;
      });
    return trial.ended;
  }

  #keysOf({ queue, partition }: Message) {
    return this.#client.kv.of({ queue, partition });
  }
}
