/** Counts, lists and changes the jobs of a queue that match a filter. */
import type { LaneClient, MessageHeaders } from '@lanemq/client';
import { type JobChange, type ListedJob as Row, type JobPage as Rows, taskOf } from '@lanemq/protocol';
import { checkOptions, wholeNumber } from '../values/options.ts';
import { accountOf, addressOf, encodeId, escapeAccount, type JobPhase, type JobStatus } from './job-format.ts';
import { statusOf } from './job-status.ts';

/** Leave a filter out to match all jobs. One that is undefined, null or empty is an error. */
export interface JobFilter {
  readonly account?: string | number | bigint;
  /** The name of a task. */
  readonly task?: string;
  readonly phase?: JobPhase;
}

export interface BulkOptions extends JobFilter {
  /** Only counts the jobs that would change. */
  readonly dryRun?: boolean;
}

/** A job in a list. `app.job(id)` gives its result. */
export interface ListedJob extends Omit<JobStatus, 'result' | 'resultError'> {
  readonly id: string;
  /** Null if the message is not a job. */
  readonly task: string | null;
  readonly account: string | null;
  readonly headers: MessageHeaders;
}

export interface JobPage {
  readonly jobs: ListedJob[];
  /** The `after` of the next page; null at the end. */
  readonly next: string | null;
}

interface Source {
  readonly name: string;
  readonly app: { readonly client: LaneClient };
}

type Fields = Record<string, string | number | boolean>;

const pageJobs = 100;

/** Checks all arguments of a call, since a mistake must never select more jobs. @internal */
export function filterOf(call: string, given: readonly unknown[], known: readonly (keyof BulkOptions)[]): Fields {
  const [filter] = given.length === 0 ? [{}] : given;
  if (given.length > 1 || Object.prototype.toString.call(filter) !== '[object Object]' || !isPlain(filter as object)) {
    throw new TypeError(`${call} takes one plain object with any of ${known.join(', ')}, or no argument`);
  }
  checkOptions(call, filter as object, known);
  const entries = Object.getOwnPropertyNames(filter).map((name) => {
    const value = Reflect.get(filter as object, name);
    const isName =
      (typeof value === 'string' && value !== '') ||
      (name === 'account' && (typeof value === 'bigint' || Number.isFinite(value)));
    if (name === 'dryRun' ? typeof value === 'boolean' : isName)
      return [name, name === 'account' ? escapeAccount(String(value)) : value];
    const wanted = name === 'dryRun' ? 'true or false' : 'a string that is not empty';
    throw new TypeError(`${call}: ${name} must be ${wanted}, or be left out`);
  });
  return Object.fromEntries(entries);
}

/** A getter or an inherited property would be overlooked. It also works for the objects of another realm. */
const isPlain = (value: object): boolean => Object.getPrototypeOf(Object.getPrototypeOf(value) ?? value) === null;

/** Calls a route below the queue's own. @internal */
export function askQueue<Result>(
  { app, name }: Source,
  method: 'GET' | 'POST',
  route: readonly string[],
  fields: Fields,
  body?: object,
): Promise<Result> {
  const path = `/api/v1/resources/queues/${[name, ...route].map(encodeURIComponent).join('/')}`;
  const query = Object.entries(fields).map(([field, value]) => `${field}=${encodeURIComponent(value)}`);
  const call = { path: query.length === 0 ? path : `${path}?${query.join('&')}`, body };
  return app.client.jobs.request({ method, ...call });
}

/** @internal */
export async function changeJobs(
  queue: Source,
  action: 'retry' | 'cancel',
  given: readonly unknown[],
): Promise<number> {
  const fields = filterOf(`${action}()`, given, ['account', 'task', 'phase', 'dryRun']);
  for (let total = 0; ;) {
    const { changed, next } = await askQueue<JobChange>(queue, 'POST', ['jobs', action], {}, fields);
    total += changed;
    if (next === null) return total;
    fields['after'] = next;
  }
}

function listedJob(row: Row): ListedJob {
  const { result: _result, resultError: _resultError, ...status } = statusOf(row);
  return {
    id: encodeId(addressOf(row)),
    task: taskOf(row.data),
    account: accountOf(row.partition),
    headers: row.headers ?? {},
    ...status,
  };
}

/** The jobs that match a filter, newest first. Use it with `for await`, or call `page`. */
export class JobList implements AsyncIterable<ListedJob> {
  readonly #queue: Source;
  readonly #filter: Fields;

  /** @internal */
  constructor(queue: Source, given: readonly unknown[]) {
    this.#queue = queue;
    this.#filter = filterOf('jobs()', given, ['account', 'task', 'phase']);
  }

  /** Up to `limit` jobs, by default 100. To continue, also in another process, pass its `next` as `after`. */
  async page(
    options: { readonly limit?: number | undefined; readonly after?: string | null | undefined } = {},
  ): Promise<JobPage> {
    checkOptions('page()', options, ['limit', 'after']);
    const limit = wholeNumber('limit', options.limit ?? pageJobs, 1);
    const jobs: ListedJob[] = [];
    let next = options.after || null;
    // The broker bounds its work per request, so its pages may be short.
    do {
      const part = await this.#read(Math.min(limit - jobs.length, pageJobs), next);
      jobs.push(...part.jobs);
      next = part.next;
    } while (next !== null && jobs.length < limit);
    return { jobs, next };
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<ListedJob, void, undefined> {
    let next: string | null = null;
    do {
      const part = await this.#read(pageJobs, next);
      yield* part.jobs;
      next = part.next;
    } while (next !== null);
  }

  async #read(limit: number, after: string | null): Promise<JobPage> {
    const fields = { ...this.#filter, limit, ...(after !== null && { after }) };
    const { jobs, next } = await askQueue<Rows>(this.#queue, 'GET', ['jobs'], fields);
    return { jobs: jobs.map(listedJob), next };
  }
}
