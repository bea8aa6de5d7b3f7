/** What the CLI and the dashboard do with the jobs of tasks. Applications use `lanemq/tasks`. */
import {
  type Account,
  type AccountList,
  counted,
  type DeadLetter,
  type DeliveryStatus,
  decodeJobId,
  encodeJobId,
  escapeAccount,
  type JobCounts,
  type JobPage,
  type JobPhase,
  type JobRetry,
  jobAccountOf,
  jobAddressOf,
  jobLaneOf,
  type ListedJob,
  limits,
  type MessageHeaders,
  messageNameOf,
  type QueueConfiguration,
  type QueueRow,
  type Redrive,
  type Statuses,
  type StatusesBody,
  type TimerPage,
  taskOf,
  type WorkerList,
} from '@lanemq/protocol';
import { LaneError } from '../errors.ts';
import { objectIn } from '../transport/answers.ts';
import { jsonOf } from '../transport/snapshot.ts';
import type { Admin } from './admin.ts';
import { AdminRequests, type ListParameters } from './admin-requests.ts';

export interface JobSelection {
  readonly queues: readonly string[];
  readonly account?: string | undefined;
  readonly task?: string | undefined;
  /** A filter, such as `data.args.doc = 7`. */
  readonly where?: string | undefined;
  readonly phase?: string | undefined;
  /** ISO times between which the jobs were enqueued. */
  readonly from?: string | undefined;
  readonly to?: string | undefined;
}

export interface ShownJob extends Omit<DeliveryStatus, 'data' | 'headers'> {
  /** The same as in the SDKs. */
  readonly id: string;
  readonly task: string | null;
  readonly account: string | null;
  readonly lane: string;
  readonly args: unknown;
  readonly headers: MessageHeaders;
  /** From `withFirstStarts`, for a job with steps: the ISO time at which the first began. Null if the token may not see them. */
  readonly firstStartedAt?: string | null;
}

export interface PausedCustomer extends Pick<Account, 'pausedAt' | 'until' | 'by' | 'reason'> {
  /** As it was given to `enqueue`. Null stands for the jobs without a customer. */
  readonly customer: string | null;
  readonly queues: readonly string[];
}

/** The broker counts jobs only by queue, customer and phase. */
export const isCountable = ({ task, where, from, to }: JobSelection): boolean =>
  (task ?? where ?? from ?? to) === undefined;

/** The phases of the jobs that each action changes. */
export const jobActions = {
  retry: ['failed'],
  run: ['delayed', 'retrying'],
  cancel: ['queued', 'delayed', 'running', 'retrying', 'waiting'],
} as const satisfies Record<string, readonly JobPhase[]>;

/** Unfinished and failed jobs stay. */
export const mayBeForgotten = ({ phase }: JobSelection): boolean =>
  ![...jobActions.cancel, 'failed'].some((each) => each === phase);

export type JobAction = keyof typeof jobActions;

/** A tenant may run only a few lists at once. */
const requestsAtOnce = 4;
const sampledLanes = 200;

export const queuePath = (queue: string): string => `/api/v1/resources/queues/${encodeURIComponent(queue)}`;

export function messagePath({ queue, partition, id }: Pick<ListedJob, 'queue' | 'partition' | 'id'>): string {
  return `${queuePath(queue)}/partitions/${encodeURIComponent(partition)}/messages/${encodeURIComponent(id)}`;
}

export const jobPath = (jobId: string): string => messagePath(messageNameOf(decodeJobId(jobId)));

export function filterOf({ account, task, where, phase, from, to }: Omit<JobSelection, 'queues'>): ListParameters {
  return { account: account === undefined ? undefined : escapeAccount(account), task, where, phase, from, to };
}

/** A suspension resets the count, but the job has run. */
const attemptsOf = ({ startedAt, attempts }: DeliveryStatus): number | null =>
  startedAt && attempts === 0 ? 1 : attempts;

function shownJob(row: ListedJob): ShownJob {
  const { id: _id, data, headers, ...status } = row;
  const names = { id: encodeJobId(jobAddressOf(row)), task: taskOf(data), account: jobAccountOf(row.partition) };
  return {
    ...names,
    lane: jobLaneOf(row.partition),
    args: names.task === null ? data : (Object(data).args ?? {}),
    ...status,
    attempts: attemptsOf(status),
    headers: headers ?? {},
  };
}

/** Without reading queues: they have only links to jobs, which the broker does not list. */
export const taskQueuesOf = (queues: readonly QueueRow[]): string[] =>
  queues.flatMap(({ name, isTaskQueue, route }) => (isTaskQueue && !route?.from.length ? name : [])).sort();

export async function mapInTurns<Item, Result>(
  items: readonly Item[],
  call: (item: Item) => Promise<Result>,
): Promise<Result[]> {
  const results: Result[] = [];
  while (results.length < items.length)
    results.push(...(await Promise.all(items.slice(results.length, results.length + requestsAtOnce).map(call))));
  return results;
}

/** 0 if finished jobs stay. */
function keptSeconds({ options }: Pick<QueueConfiguration, 'options'>): number {
  const { forgetAfterSeconds = 0, retentionEnabled, completedRetentionSeconds, retentionSeconds } = options;
  const periods = [forgetAfterSeconds, ...(retentionEnabled ? [completedRetentionSeconds, retentionSeconds] : [])];
  return periods.filter((seconds) => seconds > 0).sort((a, b) => a - b)[0] ?? 0;
}

/** In the largest unit that is exact. */
function periodText(seconds: number): string {
  const units = Object.entries({ day: 86_400, hour: 3600, minute: 60 });
  const [unit, length] = units.find(([, each]) => seconds % each === 0) ?? ['second', 1];
  return counted(seconds / length, unit);
}

/** The jobs of several queues, newest first. */
export class JobPages {
  readonly #read: (queue: string, after: string | undefined, limit: number) => Promise<JobPage>;
  readonly #sources: { readonly queue: string; jobs: ListedJob[]; after?: string | null }[];

  constructor(
    queues: readonly string[],
    read: (queue: string, after: string | undefined, limit: number) => Promise<JobPage>,
  ) {
    this.#sources = queues.map((queue) => ({ queue, jobs: [] }));
    this.#read = read;
  }

  get isDone(): boolean {
    return this.#sources.every(({ jobs, after }) => jobs.length === 0 && after === null);
  }

  /** A filter by task scans. After `roundsMax` requests to a queue, the page is returned without its older matches. */
  async next(limit: number, roundsMax = Number.POSITIVE_INFINITY): Promise<ShownJob[]> {
    await mapInTurns(this.#sources, async (source) => {
      for (let round = 0; round < roundsMax && source.after !== null && source.jobs.length < limit; round++) {
        const after: string | undefined = source.after;
        const { jobs, next } = await this.#read(source.queue, after, limit - source.jobs.length);
        // An earlier call that failed on another queue may have read the same jobs meanwhile.
        if (source.after !== after) continue;
        source.jobs.push(...jobs);
        source.after = next;
      }
    });
    const timeOf = ({ enqueuedAt = '' }: ListedJob): number => Date.parse(enqueuedAt);
    const all = this.#sources.flatMap(({ jobs }) => jobs).sort((a, b) => timeOf(b) - timeOf(a));
    const page = new Set(all.slice(0, limit));
    for (const source of this.#sources) source.jobs = source.jobs.filter((job) => !page.has(job));
    return Array.from(page, shownJob);
  }
}

export class JobAdmin extends AdminRequests {
  /** The calls that know nothing of jobs. */
  readonly broker: Admin;

  constructor(admin: Admin) {
    super(AdminRequests.contextOf(admin));
    this.broker = admin;
  }

  requireWorkers(): Promise<WorkerList> {
    return this.get('/api/v1/workers');
  }

  /** Empty if the token may not see workers. */
  workers(): Promise<WorkerList> {
    return this.requireWorkers().catch((error: LaneError) =>
      error.status === 403 ? { workers: [], tasks: [] } : Promise.reject(error),
    );
  }

  /** Those that the token may read. */
  async taskQueues(): Promise<string[]> {
    return taskQueuesOf(await this.allQueues());
  }

  async allQueues(): Promise<readonly QueueRow[]> {
    const { queues, queuesTruncated } = await this.broker.listQueues();
    if (queuesTruncated)
      throw new LaneError({
        code: 'bad_argument',
        message: 'there are too many queues to search: name one with --queue',
      });
    return queues;
  }

  /** How long these queues keep finished jobs, to explain a search that has found none. Empty if the token may not tell. */
  async retentionText(queues: readonly string[]): Promise<string> {
    const periods = await mapInTurns(queues, (queue) =>
      this.broker.getQueue(queue, { partitionsLimit: 1 }).then(keptSeconds, () => 0),
    );
    const parts = [...new Set(periods)]
      .filter((seconds) => seconds > 0)
      .map((seconds) => `${periodText(seconds)} in ${queues.filter((_, at) => periods[at] === seconds).join(', ')}`);
    if (parts.length === 0) return '';
    return `Finished jobs are kept for ${parts.join('; ')} (forgetAfter). Older ones are only in the workers' logs.`;
  }

  /** A customer has one entry for all queues in which its pause has the same terms. */
  async pausedCustomers(queues: readonly string[]): Promise<PausedCustomer[]> {
    const pauses = new Map<string, PausedCustomer>();
    const accounts = await mapInTurns(queues, (queue) => this.#pausedAccounts(queue));
    for (const { queue, account, pausedAt, until, by, reason } of accounts.flat()) {
      const [customer, key] = [jobAccountOf(account), JSON.stringify([account, until, by, reason])];
      // The SDKs write no other spelling, so its pause holds no job.
      if (customer === '' || escapeAccount(customer ?? undefined) !== account) continue;
      pauses.set(key, { customer, pausedAt, until, by, reason, queues: [...(pauses.get(key)?.queues ?? []), queue] });
    }
    return [...pauses.values()];
  }

  /** Empty if the queue has no accounts, or the token may not list them. */
  async #pausedAccounts(queue: string): Promise<Account[]> {
    const [found, limit] = [[] as Account[], limits.accountsPageMax];
    try {
      for (;;) {
        const query = { onlyPaused: true, sort: 'name', limit, after: found.at(-1)?.account };
        const { accounts } = await this.get<AccountList>(`${queuePath(queue)}/accounts`, query);
        found.push(...accounts);
        if (accounts.length < limit) return found;
      }
    } catch (error) {
      if ([403, 404, 409].includes((error as LaneError).status)) return [];
      throw error;
    }
  }

  async counts({ queues, account }: JobSelection): Promise<Partial<Record<JobPhase, number>>> {
    const total: Record<string, number> = {};
    await mapInTurns(queues, async (queue) => {
      const { counts } = await this.get<JobCounts>(`${queuePath(queue)}/jobs/counts`, filterOf({ account }));
      for (const [phase, count] of Object.entries(counts)) if (count > 0) total[phase] = (total[phase] ?? 0) + count;
    });
    return total;
  }

  /** The age of the oldest message in a queue without groups. In one with many lanes, it is that of a sample. */
  async unreadWait(queue: string): Promise<{ readonly seconds: number; readonly isExact: boolean }> {
    const { partitions, truncated } = await this.broker.getPartitions({ queue, limit: sampledLanes });
    return { seconds: Math.max(0, ...partitions.map(({ lagSeconds }) => lagSeconds ?? 0)), isExact: !truncated };
  }

  list(selection: JobSelection): JobPages {
    return new JobPages(selection.queues, (queue, after, limit) =>
      this.get(`${queuePath(queue)}/jobs`, { ...filterOf(selection), after, limit }),
    );
  }

  /** In the order of `entries`. A response with large results ends early. */
  async statuses(entries: StatusesBody['entries']): Promise<readonly DeliveryStatus[]> {
    if (entries.length === 0) return [];
    const call = { method: 'POST', path: '/api/v1/messages/status', body: { entries }, hasKey: false } as const;
    return objectIn<Statuses>(await this.context.transport.send(call)).statuses;
  }

  /** The jobs with their current statuses. One that was erased or forgotten has the phase `unknown`. */
  async refresh(jobs: readonly ShownJob[]): Promise<ShownJob[]> {
    const statuses = await this.statuses(jobs.map(({ id }) => messageNameOf(decodeJobId(id))));
    return jobs.map((job, at) => {
      const { id, task, account, lane, args, headers } = job;
      const status = statuses[at];
      return status === undefined
        ? job
        : { id, task, account, lane, args, ...status, headers, attempts: attemptsOf(status) };
    });
  }

  async show(id: string): Promise<ShownJob> {
    const status = await this.get<DeliveryStatus>(`${jobPath(id)}/status`);
    const { queue, partition, offset } = status;
    if (offset === null && status.state === 'unknown') {
      const missing = `queue ${queue} has no such job: it was forgotten after its end, or is still in the outbox`;
      const retention = await this.retentionText([queue]);
      throw new LaneError({ code: 'not_found', status: 404, message: missing + (retention && `. ${retention}`) });
    }
    const isIt = (message: { readonly offset?: number }): boolean => message.offset === offset;
    const records =
      offset === null ? [] : (await this.broker.peekTexts(queue, partition, { offset, limit: 1 })).records;
    // A failed job outlives the other messages of its lane.
    const failedAt = status.phase === 'failed' ? status.finishedAt : undefined;
    const message =
      records.find(isIt) ??
      (await this.deadLettersAt(offset, { queue, partition, from: failedAt, to: failedAt })).at(0);
    const stored = { id: '', transactionId: '', data: null, ...message };
    const job = shownJob({
      ...status,
      id: stored.id,
      transactionId: stored.transactionId,
      data: stored.data,
      headers: message?.headers ?? null,
    });
    return { ...job, id };
  }

  /** A job's status as JSON, for `textAt`. Parsing would round numbers, and turn `1.0` into `1`. */
  async statusText(id: string): Promise<string> {
    return (await this.context.transport.send({ method: 'GET', path: `${jobPath(id)}/status` })).text;
  }

  /** The dead letters of one message, among those of its lane that `filter` selects. */
  async deadLettersAt(offset: number | null, filter: ListParameters): Promise<DeadLetter[]> {
    const found: DeadLetter[] = [];
    for (let read = 0, isDone = offset === null; !isDone;) {
      const { messages, total } = await this.broker.listDeadLetters({ ...filter, offset: read, limit: 1000 });
      found.push(...messages.filter((letter) => letter.offset === offset));
      read += messages.length;
      isDone = messages.length === 0 || read >= total;
    }
    return found;
  }

  /** Newest first. */
  async redrives(): Promise<readonly Redrive[]> {
    return (await this.get<{ redrives: Redrive[] }>('/api/v1/dlq/redrive')).redrives;
  }

  /** False if the job is not in a phase that the action changes. */
  async change(action: JobAction, id: string): Promise<boolean> {
    if (action === 'cancel') return (await this.send<JobRetry>('DELETE', jobPath(id))).changed;
    for (const phase of jobActions[action])
      if ((await this.send<JobRetry>('POST', `${jobPath(id)}/retry?phase=${phase}`)).changed) return true;
    return false;
  }

  /** False if the job has an event of this name already. */
  async sendEvent(
    id: string,
    name: string,
    value: unknown,
    stringify = (body: object): string => jsonOf(body) as string,
  ): Promise<boolean> {
    const bodyText = stringify({ entries: [{ name, value }] });
    const call = { method: 'POST', path: `${jobPath(id)}/log`, bodyText, repeatable: true } as const;
    return objectIn<{ stored: readonly boolean[] }>(await this.context.transport.send(call)).stored[0];
  }

  timers(queue: string, parameters: ListParameters): Promise<TimerPage> {
    return this.get(`/api/v1/timers/${encodeURIComponent(queue)}`, parameters);
  }
}
