/** Finds the expired jobs of a queue for `app.onFailure`. They leave no dead letter, so a sweep reads the list of jobs. */
import type { LaneClient } from '@lanemq/client';
import type { JobPage } from '@lanemq/protocol';
import { askQueue } from '../tasks/job-lists.ts';
import { pushInBatches } from '../tasks/push-in-batches.ts';
import { cursorAt, cursorLagMs, FailureCursors } from './failure-cursors.ts';

/** The task that calls the handler, and the name of its cursor. */
export const expiryTask = 'lanemq:app.on_expiry';
const pageJobs = 500;

export type ExpiredJob = { id: string; partition: string; offset: number; failed_at: string };

export class ExpirySweep {
  readonly #client: LaneClient;
  readonly #source: string;
  readonly #target: string;
  readonly #cursors: FailureCursors;
  #idleMark: string | undefined;

  /** `target` is the queue of the handlers' jobs. */
  constructor(client: LaneClient, source: string, target: string) {
    this.#client = client;
    this.#source = source;
    this.#target = target;
    this.#cursors = new FailureCursors(client, target);
  }

  /** Without a hint, it always reads the list. */
  async sweep(hint?: { readonly expiryMark?: string }): Promise<void> {
    if (hint && (hint.expiryMark ?? this.#idleMark) === this.#idleMark) return;
    const cursorMs = Date.parse(await this.#cursors.read(expiryTask));
    const safeMs = (await this.#cursors.brokerTimeMs()) - cursorLagMs;
    let newestMs = 0;
    for await (const jobs of this.#pages(cursorAt(cursorMs))) {
      const entries = jobs.flatMap(({ id, partition, offset, enqueuedAt = '', finishedAt = enqueuedAt }) => {
        if (!(Date.parse(finishedAt) > cursorMs)) return [];
        newestMs = Math.max(newestMs, Date.parse(finishedAt));
        const args = { id, partition, offset, failed_at: finishedAt };
        return { partition: `_:${id}`, transactionId: id, value: { task: expiryTask, args } };
      });
      await pushInBatches(entries, (batch) => this.#client.queue(this.#target).pushMany(batch));
    }
    if (safeMs > cursorMs) await this.#cursors.write(expiryTask, cursorAt(safeMs));
    // The cursor must pass a job while its key still deduplicates, or a much later sweep would report it again.
    if (newestMs <= safeMs) this.#idleMark = hint?.expiryMark;
  }

  async *#pages(expiredFrom: string): AsyncGenerator<JobPage['jobs']> {
    const queue = { name: this.#source, app: { client: this.#client } };
    const filter = { phase: 'expired', expiredFrom, limit: pageJobs };
    for (let after = {}; ;) {
      const { jobs, next } = await askQueue<JobPage>(queue, 'GET', ['jobs'], { ...filter, ...after });
      yield jobs;
      if (next === null) return;
      after = { after: next };
    }
  }
}
