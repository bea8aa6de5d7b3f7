/**
 * Runs the handlers for final failures. A sweep reads the dead-letter queue, so it does not matter who ended a job, and
 * pushes a reference to each new dead letter to `QUEUE.on-failure`. The Python worker shares that queue and the cursors.
 */
import type { DeadLetter, LaneClient } from '@lanemq/client';
import { taskOf } from '@lanemq/protocol';
import { accountOf, addressOf, defaultGroup, encodeId } from '../tasks/job-format.ts';
import { pushInBatches } from '../tasks/push-in-batches.ts';
import type { Queue } from '../tasks/queue.ts';
import { type Failure, type Runnable, runnableOf } from '../tasks/task.ts';
import { read } from '../values/json.ts';
import { type ExpiredJob, ExpirySweep, expiryTask } from './expired-jobs.ts';
import { cursorLagMs, FailureCursors } from './failure-cursors.ts';

const pageRows = 200;
/** Stands for the app among the tasks that have a handler. Its handler hears of every dead letter. */
const wholeApp = 'lanemq:app';

type FailureHandler = (failure: Failure) => unknown;
type StoredJob = Parameters<typeof addressOf>[0] & { readonly data: unknown };
type Reference = { readonly id: string; readonly partition: string; readonly failed_at: string };

export class FailureSweep {
  readonly queueName: string;
  readonly sourceName: string;
  /** The tasks of that queue. */
  readonly tasks: Runnable[];
  readonly #client: LaneClient;
  readonly #source: Queue;
  readonly #stored: FailureCursors;
  readonly #expiries: ExpirySweep | null;
  /** By task: every dead letter up to this `failedAt` has its job. Empty until it is read. */
  readonly #cursors = new Map<string, string>();
  /** The newest `failedAt` that a sweep has handled, waiting to become the cursor. */
  #swept: { readonly failedAt: string; readonly atMs: number } | null = null;
  /** The heartbeat's mark before the latest sweep, if that found nothing to do. */
  idleMark: string | undefined;

  constructor(client: LaneClient, source: Queue) {
    this.queueName = `${source.name}.on-failure`;
    this.sourceName = source.name;
    this.#client = client;
    this.#source = source;
    this.#stored = new FailureCursors(client, this.queueName);
    const handlers = new Map<string, FailureHandler>();
    for (const [name, { failureHandler }] of source.tasks) if (failureHandler) handlers.set(name, failureHandler);
    const { failureHandler: ofApp } = source.app;
    if (ofApp) handlers.set(wholeApp, ofApp);
    for (const name of handlers.keys()) this.#cursors.set(name, '');
    this.tasks = Array.from(handlers, ([name, handler]) =>
      runnableOf({ name: `${name}.on_failure` }, (args) => this.#handle(handler, args as Reference)),
    );
    this.#expiries = ofApp && new ExpirySweep(client, source.name, this.queueName);
    if (ofApp)
      this.tasks.push(runnableOf({ name: expiryTask }, (args) => this.#handleExpiry(ofApp, args as ExpiredJob)));
  }

  /** The hint of a heartbeat saves requests while nothing fails. */
  async sweep(hint?: { readonly deadLetterMark: string; readonly expiryMark?: string }): Promise<void> {
    await this.#sweepDeadLetters(hint?.deadLetterMark);
    await this.#expiries?.sweep(hint);
  }

  async #sweepDeadLetters(mark: string | undefined): Promise<void> {
    if (mark !== undefined && mark === this.idleMark) return;
    this.idleMark = undefined;
    const startedAtMs = performance.now();
    const [newest] = (await this.#deadLetters().limit(1).get()).messages;
    if ([...this.#cursors.values()].every((cursor) => cursor !== '' && cursor >= (newest?.failedAt ?? ''))) {
      this.idleMark = mark;
      return;
    }
    for (const task of this.#cursors.keys()) this.#cursors.set(task, await this.#stored.read(task));
    if (newest === undefined) {
      this.idleMark = mark;
      return;
    }
    for await (const rows of this.#pages(this.#deadLetters().from([...this.#cursors.values()].sort()[0]))) {
      await this.#push(rows);
    }
    const swept = this.#swept;
    if (swept !== null && startedAtMs - swept.atMs < cursorLagMs) return;
    for (const [task, cursor] of this.#cursors) {
      if (swept === null || cursor >= swept.failedAt) continue;
      await this.#stored.write(task, swept.failedAt);
      this.#cursors.set(task, swept.failedAt);
    }
    this.#swept = { failedAt: newest.failedAt, atMs: performance.now() };
  }

  #deadLetters(partition?: string) {
    const queue = this.#client.queue(this.#source.name);
    return (partition === undefined ? queue : queue.partition(partition)).dlq(defaultGroup).limit(pageRows);
  }

  /** From the newest to the oldest. Pages continue by time, since new dead letters would shift an offset. */
  async *#pages(selection: ReturnType<ReturnType<LaneClient['queue']>['dlq']>): AsyncGenerator<readonly DeadLetter[]> {
    for (let page = selection, to = '', offset = 0; ;) {
      const { messages, total } = await page.get();
      if (messages.length === 0) return;
      yield messages;
      if (offset + messages.length >= total) return;
      const { failedAt } = messages[messages.length - 1];
      offset = (failedAt === to ? offset : 0) + messages.filter((row) => row.failedAt === failedAt).length;
      to = failedAt;
      page = selection.to(to).offset(offset);
    }
  }

  /** Only references are pushed, so that encryption and erasure of the source still cover the arguments. */
  async #push(rows: readonly DeadLetter[]): Promise<void> {
    const entries = rows.flatMap(({ id, partition, failedAt, data }) => {
      const args: Reference = { id, partition, failed_at: failedAt };
      return [Object(data).task, wholeApp].flatMap((task) => {
        if (failedAt <= (this.#cursors.get(task) ?? failedAt)) return [];
        const key = task === wholeApp ? `${id}:app` : id;
        return { partition: `_:${key}`, transactionId: key, value: { task: `${task}.on_failure`, args } };
      });
    });
    await pushInBatches(entries, (batch) => this.#client.queue(this.queueName).pushMany(batch));
  }

  /** Undefined if it was redriven, purged or erased. */
  async #find({ id, partition, failed_at: failedAt }: Reference): Promise<DeadLetter | undefined> {
    const all = this.#deadLetters(partition);
    for (const selection of [all.from(failedAt).to(failedAt), all]) {
      for await (const rows of this.#pages(selection)) {
        const found = rows.find((row) => row.id === id);
        if (found !== undefined) return found;
      }
    }
    return undefined;
  }

  async #handle(handler: FailureHandler, reference: Reference): Promise<void> {
    const row = await this.#find(reference);
    if (row !== undefined) await handler(await this.#failureOf(row, row.errorMessage, row.failedAt));
  }

  /** Does nothing if the job was forgotten or erased. */
  async #handleExpiry(handler: FailureHandler, { id, partition, offset, failed_at }: ExpiredJob): Promise<void> {
    const queue = this.sourceName;
    const page = await this.#client.admin
      .peek(queue, partition, { offset, limit: 1 })
      .catch((error: unknown) => (Object(error).code === 'not_found' ? null : Promise.reject(error)));
    const record = page?.records.find((each) => each.offset === offset && each.id === id);
    if (record) await handler(await this.#failureOf({ ...record, queue, partition }, 'the job has expired', failed_at));
  }

  async #failureOf(job: StoredJob, error: string, failedAt: string): Promise<Failure> {
    const task = taskOf(job.data) ?? '';
    const { args = {}, js } = Object(job.data);
    return {
      id: encodeId(addressOf(job)),
      task,
      account: accountOf(job.partition),
      args: await read({ value: args, js }, this.#source.tasks.get(task)?.declaration.input, task).catch(() => args),
      error,
      failedAt: new Date(failedAt),
    };
  }
}
