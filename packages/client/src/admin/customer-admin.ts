/** Pauses, resumes and erases a customer in several queues of tasks, for the CLI and the dashboard. */
import { type Account, type AccountDeletion, counted, escapeAccount, type QueueDetail } from '@lanemq/protocol';
import { LaneError } from '../errors.ts';
import { pathSegment } from '../transport/answers.ts';
import type { Admin } from './admin.ts';
import { AdminRequests } from './admin-requests.ts';
import { type CustomerQueues, handlerQueueOf } from './customer-queues.ts';
import type { PauseTerms } from './groups.ts';
import { JobAdmin, mapInTurns, queuePath } from './job-admin.ts';
import { readSchedules } from './task-lists.ts';

/** Every queue is tried, whether or not another has failed. */
export interface CustomerChange extends Pick<CustomerQueues, 'skipped'> {
  readonly changed: readonly string[];
  /** The queues in which there was nothing to do. */
  readonly unchanged: readonly string[];
  readonly failed: readonly { readonly queue: string; readonly error: LaneError }[];
}

export interface ErasurePlan extends CustomerChange {
  readonly jobs: number;
  readonly schedules: number;
  /** The jobs of failure handlers that were enqueued for the customer's jobs. */
  readonly handlerJobs: number;
}

const pageJobs = 1000;

const lanePath = (queue: string, lane: string): string => `${queuePath(queue)}/partitions/${pathSegment(lane)}`;

const conflict = (message: string): LaneError => new LaneError({ code: 'conflict', status: 409, message });

export class CustomerAdmin extends AdminRequests {
  readonly #admin: Admin;
  readonly #customer: string;
  readonly #stored: string;
  readonly #found: CustomerQueues;

  /** @param customer the name that is given to `enqueue` */
  constructor(admin: Admin, customer: string, found: CustomerQueues) {
    super(AdminRequests.contextOf(admin));
    this.#admin = admin;
    this.#customer = customer;
    this.#stored = escapeAccount(customer);
    this.#found = found;
  }

  /** Also in queues without a job of the customer, since one may come. */
  async pause(terms: PauseTerms): Promise<CustomerChange> {
    await this.#refuseStraySpace();
    return this.#inEachQueue(async (queue) => {
      if (!(await this.#hasAccounts(queue)))
        await this.send('POST', '/api/v1/configure', { queue, options: { accountSeparator: ':' } });
      await this.send('POST', `${(await this.#find(queue)).path}/pause`, terms);
      return true;
    });
  }

  resume(): Promise<CustomerChange> {
    return this.#inEachQueue(async (queue) => {
      if ((await this.#read(queue)).options.accountSeparator !== ':') return false;
      const { path, paused } = await this.#find(queue);
      if (paused) await this.send('POST', `${path}/resume`);
      return paused;
    });
  }

  /** What `erase` would do. */
  async planErasure(): Promise<ErasurePlan> {
    const total = { jobs: 0, schedules: 0, handlerJobs: 0 };
    const change = await this.#inEachQueue(async (queue) => {
      const existed = await this.#isErasable(queue);
      const { jobs, schedules } = await this.#count(queue);
      total.jobs += jobs;
      total.schedules += schedules;
      return existed;
    });
    const all = await this.#withHandlerJobs(change, async (paths) => {
      await this.send('DELETE', `${paths[0]}?dryRun=true`);
      total.handlerJobs += paths.length;
    });
    return { ...all, ...total };
  }

  async erase(): Promise<CustomerChange> {
    const change = await this.#inEachQueue(
      async (queue) => (await this.#isErasable(queue)) && this.#delete(queue, false),
    );
    return this.#withHandlerJobs(change, (paths) => mapInTurns(paths, (path) => this.send('DELETE', path)));
  }

  /**
   * Extends an erasure to the jobs of failure handlers. Each has a lane of its own, without an account, and names the lane of
   * the failed job. They come last, because workers enqueue them for as long as the failed jobs exist.
   */
  async #withHandlerJobs(
    change: CustomerChange,
    erase: (lanePaths: readonly string[]) => Promise<unknown>,
  ): Promise<CustomerChange> {
    const [changed, failed] = [new Set(change.changed), [...change.failed]];
    for (const queue of this.#found.handlerQueues) {
      if (failed.some((each) => queue === each.queue || queue === handlerQueueOf(each.queue))) continue;
      try {
        const paths = await this.#handlerLanes(queue).catch((error: LaneError) =>
          error.status === 404 ? [] : Promise.reject(error),
        );
        if (paths.length === 0) continue;
        await erase(paths);
        changed.add(queue);
      } catch (error) {
        failed.push({ queue, error: error as LaneError });
      }
    }
    const unchanged = change.unchanged.filter((queue) => !changed.has(queue));
    return { ...change, changed: [...changed].sort(), unchanged, failed };
  }

  async #handlerLanes(queue: string): Promise<string[]> {
    const where = JSON.stringify([{ field: 'data.args.partition', op: 'prefix', value: `${this.#stored}:` }]);
    const lanes = new Set<string>();
    for (const pages = new JobAdmin(this.#admin).list({ queues: [queue], where }); !pages.isDone;)
      for (const { partition, account, task } of await pages.next(pageJobs))
        if (account === null && /\.on_(failure|expiry)$/.test(task ?? '')) lanes.add(partition);
    return Array.from(lanes, (lane) => lanePath(queue, lane));
  }

  describe(done: 'paused' | 'resumed' | 'erased', change: CustomerChange): string {
    return this.#outcomeText(done, change) + skippedText('skipped', change.skipped);
  }

  #outcomeText(done: string, { changed, unchanged, failed }: CustomerChange): string {
    const success = `The customer ${this.#customer} is ${done} ${failed.length > 0 ? 'only ' : ''}in ${changed.join(', ')}.`;
    if (failed.length > 0) return `${changed.length > 0 ? `${success} ` : ''}It failed ${failuresText(failed)}`;
    if (changed.length > 0) return success;
    const state = done === 'erased' ? 'has nothing' : 'is not paused';
    return `Nothing was changed: the customer ${this.#customer} ${state} in ${unchanged.join(', ')}.`;
  }

  describePlan({ jobs, schedules, handlerJobs, ...change }: ErasurePlan): string {
    const { changed, failed } = change;
    if (changed.length === 0) return this.describe('erased', change);
    const ofHandlers = handlerJobs === 0 ? '' : `${counted(handlerJobs, 'job')} of failure handlers, `;
    const loss = `${counted(jobs, 'job')}, ${ofHandlers}${counted(schedules, 'schedule')} and the customer's results, settings and pause`;
    const warning = failed.length > 0 ? ` It would fail ${failuresText(failed)}` : '';
    return `Erasing ${this.#customer} permanently deletes ${loss} in ${changed.join(', ')}.${warning}${skippedText('would skip', change.skipped)}`;
  }

  async #inEachQueue(change: (queue: string) => Promise<boolean>): Promise<CustomerChange> {
    const { queues, skipped, isPartial } = this.#found;
    if (queues.length === 0)
      throw new LaneError({
        code: 'not_found',
        status: 404,
        message: `no queue of tasks was found: nothing was changed.${skippedText('skipped', skipped)}`,
      });
    const results = await mapInTurns(queues, (queue) =>
      change(queue).catch((error: LaneError) => ({
        queue,
        error,
      })),
    );
    if (isPartial)
      results.push({
        queue: 'any other queue',
        error: new LaneError({ code: 'forbidden', status: 403, message: 'this token cannot read all queues' }),
      });
    return {
      changed: queues.filter((_, at) => results[at] === true),
      unchanged: queues.filter((_, at) => results[at] === false),
      failed: results.filter((result) => typeof result === 'object'),
      skipped,
    };
  }

  /** A name may begin or end with a space, but without a job of that name it was copied with one. */
  async #refuseStraySpace(): Promise<void> {
    const account = this.#customer;
    if (account === account.trim()) return;
    const counts = await new JobAdmin(this.#admin).counts({ queues: this.#found.queues, account });
    if (Object.keys(counts).length > 0) return;
    const message = `nothing was changed: no job has the customer ${JSON.stringify(account)}. Remove the space around the name`;
    throw new LaneError({ code: 'not_found', status: 404, message });
  }

  #read(queue: string): Promise<QueueDetail> {
    return this.#admin.getQueue(queue, { partitionsLimit: 1 });
  }

  /** False until the queue's first worker starts. */
  async #hasAccounts(queue: string): Promise<boolean> {
    const { options, setOptions } = await this.#read(queue);
    if (options.accountSeparator === ':') return true;
    if (options.accountSeparator || setOptions?.includes('accountSeparator'))
      throw conflict("its accountSeparator is not ':', so it does not tell customers apart");
    return false;
  }

  /** The broker takes two spellings of a name, and either can be that of another customer. A read shows which it means. */
  async #find(queue: string): Promise<{ readonly path: string; readonly paused: boolean }> {
    for (const name of [this.#stored, this.#customer]) {
      const path = `${queuePath(queue)}/accounts/${pathSegment(name)}`;
      const { account, paused } = await this.get<Account>(path);
      if (account === this.#stored) return { path, paused };
    }
    throw conflict('the broker takes this name for that of another customer');
  }

  async #count(queue: string): Promise<Pick<ErasurePlan, 'jobs' | 'schedules'>> {
    const [admin, selection] = [new JobAdmin(this.#admin), { queues: [queue], account: this.#customer }];
    const jobs = Object.values(await admin.counts(selection)).reduce((sum, count) => sum + count, 0);
    return { jobs, schedules: (await readSchedules(admin, selection, Number.POSITIVE_INFINITY)).rows.length };
  }

  /** False if the customer has nothing in the queue. Throws if the erasure would reach others' data. */
  async #isErasable(queue: string): Promise<boolean> {
    await this.#hasAccounts(queue);
    return this.#delete(queue, true);
  }

  /** Only `force` makes the broker take the stored spelling literally. It also skips the check for readers, so the dry run does that. */
  async #delete(queue: string, dryRun: boolean): Promise<boolean> {
    const path = `${queuePath(queue)}/accounts/${pathSegment(this.#stored)}?force=true&dryRun=${dryRun}`;
    const { existed, readers } = await this.send<AccountDeletion>('DELETE', path);
    if (!dryRun || readers.length === 0) return existed;
    const names = readers.map((reader) => reader.queue).join(', ');
    throw conflict(`its jobs would also disappear from ${names}: delete the account in this queue with force`);
  }
}

function skippedText(verb: string, queues: readonly string[]): string {
  return queues.length === 0
    ? ''
    : ` It ${verb} ${queues.join(', ')}, where the customer has lanes or timers, but no producer or worker has declared tasks.`;
}

function failuresText(failed: CustomerChange['failed']): string {
  const texts = failed.map(
    ({ queue, error }) =>
      `in ${queue} (${error.message}${error.outcomeUnknown ? '; it may still have been applied' : ''})`,
  );
  return `${texts.join(', and ')}.`;
}
