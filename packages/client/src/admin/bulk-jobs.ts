/** Retries, runs or cancels all jobs of a selection, for the CLI and the dashboard. */
import { counted, type JobChange, type JobPage, type JobRetry, type ListedJob } from '@lanemq/protocol';
import { AdminRequests } from './admin-requests.ts';
import {
  filterOf,
  type JobAction,
  type JobAdmin,
  type JobSelection,
  jobActions,
  mapInTurns,
  messagePath,
  queuePath,
} from './job-admin.ts';
import { parentsOf } from './job-parents.ts';
import { type FailedJob, retryOrder } from './retry-order.ts';

const pageJobs = 1000;
const retriesAtOnce = 32;

interface Part {
  readonly queue: string;
  readonly changed: number;
  readonly error?: Error;
}

export class BulkJobs extends AdminRequests {
  readonly #admin: JobAdmin;
  /** By queue: the `counted` of each response to the dry run of a cancellation. */
  readonly #counted = new Map<string, (string | undefined)[]>();

  constructor(admin: JobAdmin) {
    super(AdminRequests.contextOf(admin));
    this.#admin = admin;
  }

  /** The selection without the jobs that are enqueued from now on, so that a preview of it stays true. */
  async untilNow(selection: JobSelection): Promise<JobSelection> {
    const anyTask = { ...selection, task: undefined };
    const [first] = await this.#admin.list(anyTask).next(1);
    if (first?.enqueuedAt === undefined) return { ...selection, to: selection.from ?? new Date(0).toISOString() };
    // The first job may not be the newest: a debounced job is listed by its first call, but filtered by its last.
    let to = first.enqueuedAt;
    for (const later = this.#admin.list({ ...anyTask, from: to }); !later.isDone;)
      for (const { enqueuedAt = to } of await later.next(pageJobs)) if (enqueuedAt > to) to = enqueuedAt;
    return { ...selection, to };
  }

  /** How many jobs the action would change. */
  async count(action: JobAction, selection: JobSelection): Promise<number> {
    let total = 0;
    for await (const soFar of this.change(action, selection, true)) total = soFar;
    return total;
  }

  /**
   * Yields the number of jobs so far after each request, and adds the queues that it changes to `changed`.
   * A cancellation that follows its dry run reaches only the jobs which that has counted.
   */
  async *change(
    action: JobAction,
    selection: JobSelection,
    dryRun: boolean,
    changed = new Set<string>(),
  ): AsyncGenerator<number> {
    const retriesFailed = action === 'retry' && !dryRun && (selection.phase ?? 'failed') === 'failed';
    let total = 0;
    for await (const parts of retriesFailed ? this.#retry(selection) : this.#inQueues(action, selection, dryRun)) {
      for (const part of parts) {
        if (part.changed > 0 && !dryRun) changed.add(part.queue);
        total += part.changed;
      }
      const { queue, error } = parts.find((part) => part.error) ?? {};
      if (error !== undefined) {
        if (changed.size > 0)
          error.message = `it stopped in ${queue}, after changing ${counted(total, 'job')} in ${[...changed].join(', ')}: ${error.message}`;
        throw error;
      }
      yield total;
    }
  }

  async *#inQueues(action: JobAction, selection: JobSelection, dryRun: boolean): AsyncGenerator<Part[]> {
    const route = action === 'cancel' ? action : 'retry';
    const phases = selection.phase === undefined && action === 'run' ? jobActions.run : [selection.phase];
    for (const queue of selection.queues) {
      if (action === 'cancel' && dryRun) this.#counted.set(queue, []);
      const known = action === 'cancel' ? this.#counted.get(queue) : undefined;
      const isBounded = !dryRun && known !== undefined;
      const filters = isBounded ? known.map((counted) => ({ counted })) : phases.map((phase) => ({ phase }));
      for (const filter of filters) {
        for (let after: string | null | undefined; after !== null;) {
          const body: object = { ...filterOf(selection), ...filter, dryRun, after };
          const part: JobChange = await this.send<JobChange>('POST', `${queuePath(queue)}/jobs/${route}`, body).catch(
            (error: Error) => ({ changed: 0, next: null, error }),
          );
          if (dryRun && (part.changed > 0 || part.counted !== undefined)) known?.push(part.counted);
          yield [{ queue, ...part }];
          after = part.next;
        }
      }
    }
  }

  async *#retry(selection: JobSelection): AsyncGenerator<Part[]> {
    const jobs: FailedJob[] = [];
    for (const queue of selection.queues) {
      for (let after: string | null | undefined; after !== null; yield []) {
        const query = { ...filterOf(selection), phase: 'failed', after, limit: pageJobs };
        const page: JobPage = await this.get<JobPage>(`${queuePath(queue)}/jobs`, query);
        jobs.push(...(await mapInTurns(page.jobs, (job) => this.#withParents(job))));
        after = page.next;
      }
    }
    const { first, rounds, last } = retryOrder(selection.queues, jobs);
    yield* this.#inQueues('retry', { ...selection, queues: first }, false);
    for (const round of rounds)
      for (let at = 0; at < round.length; at += retriesAtOnce)
        yield await Promise.all(round.slice(at, at + retriesAtOnce).map((job) => this.#retryOne(job)));
    yield* this.#inQueues('retry', { ...selection, queues: last }, false);
  }

  async #withParents(job: ListedJob): Promise<FailedJob> {
    const { queue, partition, id } = job;
    const parents = await parentsOf(job, (from) => this.get(`${messagePath(job)}/log`, { kind: 'event', from }));
    return { queue, partition, id, parents };
  }

  #retryOne(job: FailedJob): Promise<Part> {
    const { queue } = job;
    return this.send<JobRetry>('POST', `${messagePath(job)}/retry?phase=failed`).then(
      ({ changed }) => ({ queue, changed: Number(changed) }),
      // It may have been deleted since it was listed.
      (error: Error & { status?: number }) => ({ queue, changed: 0, ...(error.status !== 404 && { error }) }),
    );
  }
}
