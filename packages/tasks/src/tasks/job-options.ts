/** The options of a job, which travel as its headers. The Python SDK writes the same. */
import type { MessageHeaders } from '@lanemq/client';
import { jobHeaders, jobPriorityMax, queueOptionTable } from '@lanemq/protocol';
import { isObject } from '../values/hints.ts';
import { checkOptions, wholeNumber } from '../values/options.ts';
import { type Duration, millis, timeOf, type When } from '../values/time.ts';
import { currentHeader } from './current-job.ts';
import { escapeAccount, idHeaders, separator } from './job-format.ts';

export type JobKey = string | number | bigint;

export interface Unique<Key = JobKey> {
  readonly key: Key;
  /** With `started`, a further job can wait behind one that runs. Default: `finished`. */
  readonly until?: 'finished' | 'started';
}

export interface Debounce<Key = JobKey> {
  readonly key: Key;
  /** The job starts this long after the latest call. */
  readonly period: Duration;
  /** The longest wait after the first call. Default: no limit. */
  readonly maxWait?: Duration;
}

/** What a task can declare for its jobs. */
export interface JobDefaults<Key> {
  /** While a job of this task, account, lane and key exists, `enqueue` returns it. `false` overrides the task's. */
  readonly unique?: Unique<Key> | false;
  /** Like `unique` until started, but the newest arguments win, and each call postpones the start. */
  readonly debounce?: Debounce<Key> | false;
  /**
   * From -10 to 10, highest first. Default: 0, and for a child that of its parent.
   *
   * A worker prefetches jobs, and an urgent job cannot overtake those. So once a worker has seen a priority other than
   * 0 in a queue, it prefetches only as many jobs as it can run in about 5 ms.
   */
  readonly priority?: number;
  /** A job that has not started by then, or has only thrown `RetryLater`, ends as `expired`. */
  readonly expires?: Duration;
  /** For `job.headers`. Undefined values are left out. */
  readonly headers?: Readonly<Record<string, string | undefined>>;
}

export interface JobOptions<Key = JobKey> extends Omit<JobDefaults<Key>, 'expires'> {
  /** A job that has not started by then, or has only thrown `RetryLater`, ends as `expired`. */
  readonly expires?: When;
  /** Also holds back the later jobs of the lane. */
  readonly delay?: When;
  /** In place of the task's own. */
  readonly retries?: number;
  readonly backoff?: Duration;
  readonly timeout?: Duration;
}

export interface Timing {
  readonly delayMs?: number;
  readonly dueAt?: number;
}

type AnyKey = JobKey | ((args: unknown) => JobKey);

export const defaultNames = ['unique', 'debounce', 'priority', 'expires', 'headers'];
/** Only workers read these. */
const retriesHeader = 'lanemq-retries';
const backoffHeader = 'lanemq-backoff';
const timeoutHeader = 'lanemq-timeout';

export function timingOf(name: string, time: When | undefined): Timing {
  if (time === undefined) return {};
  const found = timeOf(name, time);
  return 'ms' in found ? { delayMs: Math.ceil(found.ms) } : { dueAt: found.until };
}

export function positiveMillis(name: string, duration: Duration): number {
  const value = Math.ceil(millis(name, duration));
  if (value === 0) throw new TypeError(`${name} must be above 0`);
  return value;
}

export function keyText(subject: string, key: unknown): string {
  if ((typeof key === 'string' && key !== '') || typeof key === 'bigint' || Number.isFinite(key)) return String(key);
  throw new TypeError(`${subject} must be a number or a string that is not empty, got ${String(key)}`);
}

/** The name is escaped, so that task `sync` with key `user:7` differs from task `sync:user` with key `7`. */
export const uniqueKeyOf = (task: string, key: string): string => escapeAccount(task) + separator + key;

/** Checks the headers that an application gives. A call may pass on `job.headers`, whose reserved ones describe only that job. */
export function ownHeaders(given: unknown = {}, isOfCall = false): Record<string, string> {
  if (Object.prototype.toString.call(given) !== '[object Object]')
    throw new TypeError(`headers must be a plain object of strings, got ${String(given)}`);
  const entries = Object.entries(given as object).filter(([name, value]) => {
    if (value === undefined) return false;
    if (typeof value !== 'string') throw new TypeError(`the header ${name} must be a string`);
    if (!name.startsWith('lanemq-')) return true;
    if (isOfCall && value === currentHeader(name)) return false;
    throw new TypeError(`the header ${name} has the reserved prefix lanemq-: leave it out, and use the job's options`);
  });
  return Object.fromEntries(entries);
}

function uniqueHeaders(unique: Unique<AnyKey>): MessageHeaders {
  if (!isObject(unique as unknown)) throw new TypeError('unique must be an object such as { key }');
  checkOptions('unique', unique, ['key', 'until']);
  const { until = 'finished' } = unique;
  if (until === 'finished' || until === 'started') return { [jobHeaders.uniqueMode]: until };
  throw new TypeError(`unique.until must be 'finished' or 'started', got ${String(until)}`);
}

function debounceHeaders(debounce: Debounce<AnyKey>): MessageHeaders {
  if (!isObject(debounce as unknown)) throw new TypeError('debounce must be an object such as { key, period }');
  checkOptions('debounce', debounce, ['key', 'period', 'maxWait']);
  const periodMs = positiveMillis('debounce.period', debounce.period);
  if (debounce.maxWait === undefined) return { [jobHeaders.uniqueMode]: 'debounce' };
  const maxWaitMs = positiveMillis('debounce.maxWait', debounce.maxWait);
  if (maxWaitMs < periodMs) throw new TypeError('debounce.maxWait cannot be shorter than its period');
  return { [jobHeaders.uniqueMode]: 'debounce', [jobHeaders.maxWait]: String(maxWaitMs) };
}

function expiryHeaders(expires: When, start: Timing, isSentLater: boolean): MessageHeaders {
  const { delayMs = 0, dueAt } = timingOf('expires', expires);
  const nowMs = Date.now();
  const endMs = dueAt ?? nowMs + delayMs;
  // A deadline may come from data. If it is too early, the job simply expires.
  if (dueAt === undefined && endMs <= Math.max(nowMs, start.dueAt ?? nowMs + (start.delayMs ?? 0)))
    throw new TypeError('expires counts from the enqueue, so it must be above 0 and above the delay or period');
  return dueAt !== undefined || isSentLater
    ? { [jobHeaders.expiresAt]: String(Math.max(1, endMs)) }
    : { [jobHeaders.expiresIn]: String(delayMs) };
}

/** Either of the job's `unique` and `debounce` replaces both of the task's. */
export function keyOptions(
  task: JobDefaults<AnyKey>,
  job: JobOptions<AnyKey>,
): { unique: Unique<AnyKey> | false | undefined; debounce: Debounce<AnyKey> | false | undefined } {
  const { unique = !job.debounce && task.unique, debounce = !job.unique && task.debounce } = job;
  return { unique, debounce };
}

/** The job's options on top of the task's. */
export class EncodedOptions {
  readonly timing: Timing;
  readonly isUnique: boolean;
  readonly #headers: Record<string, string>;
  readonly key: AnyKey | undefined;
  /** True if `key` comes from the task's declaration, not from the call. */
  readonly isKeyDeclared: boolean;

  /** @param isSentLater the job waits in the outbox, which counts towards its expiry */
  constructor(task: JobDefaults<AnyKey>, job: JobOptions<AnyKey>, isSentLater = false) {
    const { priority = task.priority, expires = task.expires, retries, backoff, timeout } = job;
    const { unique, debounce } = keyOptions(task, job);
    if (unique && debounce) throw new TypeError('give unique or debounce, not both: a debounced job is unique already');
    if (debounce && job.delay !== undefined) throw new TypeError('a debounced job takes no delay: its period is one');
    const headers = task.headers === undefined ? {} : ownHeaders(task.headers);
    if (job.headers !== undefined) Object.assign(headers, ownHeaders(job.headers, true));
    if (unique !== undefined && unique !== false) Object.assign(headers, uniqueHeaders(unique));
    if (debounce !== undefined && debounce !== false) Object.assign(headers, debounceHeaders(debounce));
    this.timing = timingOf('delay', debounce ? debounce.period : job.delay);
    if (priority !== undefined) {
      if (!Number.isInteger(priority) || Math.abs(priority) > jobPriorityMax)
        throw new TypeError(`priority must be a whole number from -10 to 10, got ${String(priority)}`);
      headers[jobHeaders.priority] = String(priority);
    }
    if (expires !== undefined) Object.assign(headers, expiryHeaders(expires, this.timing, isSentLater));
    if (retries !== undefined) headers[retriesHeader] = String(retriesOf(retries));
    if (backoff !== undefined) headers[backoffHeader] = String(Math.ceil(millis('backoff', backoff)));
    if (timeout !== undefined) headers[timeoutHeader] = String(positiveMillis('timeout', timeout));
    this.#headers = headers;
    this.isUnique = Boolean(unique || debounce);
    this.key = (unique || debounce || undefined)?.key;
    this.isKeyDeclared = !(job.unique || job.debounce);
    if (this.isUnique && typeof this.key !== 'function') keyText('the key of unique or debounce', this.key);
  }

  headersFor(task: string, args: unknown): Record<string, string> {
    if (!this.isUnique) return this.#headers;
    const key = keyText('the key of unique or debounce', typeof this.key === 'function' ? this.key(args) : this.key);
    return { ...this.#headers, ...idHeaders, [jobHeaders.unique]: uniqueKeyOf(task, key) };
  }
}

export const retriesOf = (retries: number): number =>
  Math.min(wholeNumber('retries', retries, 0), queueOptionTable.retryLimit.max);

/** The task with the job's own `retries`, `backoff` and `timeout`. Throws for a bad value, which a push over HTTP can have. */
export function withRunOptions<Task extends object>(task: Task, headers: MessageHeaders | null): Task {
  const [retries, backoff, timeout] = [headers?.[retriesHeader], headers?.[backoffHeader], headers?.[timeoutHeader]];
  if (retries === undefined && backoff === undefined && timeout === undefined) return task;
  if (!/^\d+$/.test(retries ?? '0') || !/^\d+$/.test(backoff ?? '0') || !/^0*[1-9]\d*$/.test(timeout ?? '1'))
    throw new TypeError(
      `${retriesHeader} and ${backoffHeader} must be whole numbers, and ${timeoutHeader} one above 0`,
    );
  return {
    ...task,
    ...(retries && { retries: retriesOf(Number(retries)) }),
    ...(backoff && { backoffMs: Number(backoff) }),
    ...(timeout && { timeoutMs: Number(timeout) }),
  };
}
