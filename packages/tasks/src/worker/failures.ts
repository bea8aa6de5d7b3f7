/**
 * Runs the handlers for final failures. A sweep reads the dead-letter queue, so it does not matter who ended a job, and
 * pushes a reference to each new dead letter to `QUEUE.on-failure`. The Python worker shares that queue and the cursors.
 */
import type { DeadLetter, KvEntry, LaneClient } from '@lanemq/client';
import { accountOf, addressOf, defaultGroup, encodeId } from '../tasks/job-format.ts';
import { pushInBatches } from '../tasks/push-in-batches.ts';
import type { Queue } from '../tasks/queue.ts';
import { type Runnable, runnableOf, type Task } from '../tasks/task.ts';
import { read } from '../values/json.ts';

const namespace = 'lanemq-on-failure';
const clockKey = 'lanemq:clock';
const pageRows = 200;
/** A new handler does not run for months of old dead letters. */
const firstLookBackMs = 86_400_000;
/** Cursors lag by this time, because the shards of a spread queue can commit out of order. */
const cursorLagMs = 5000;

type Reference = { readonly id: string; readonly partition: string; readonly failed_at: string };

export class FailureSweep {
  readonly queueName: string;
  readonly sourceName: string;
  /** The tasks of that queue. */
  readonly tasks: Runnable[];
  readonly #client: LaneClient;
  readonly #source: Queue;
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
    const tasks = [...source.tasks.values()].filter(({ failureHandler }) => failureHandler !== null);
    for (const { name } of tasks) this.#cursors.set(name, '');
    this.tasks = tasks.map((task) =>
      runnableOf({ name: `${task.name}.on_failure` }, (args) => this.#handle(task, args as Reference)),
    );
  }

  async sweep(mark?: string): Promise<void> {
    if (mark !== undefined && mark === this.idleMark) return;
    this.idleMark = undefined;
    const startedAtMs = performance.now();
    const [newest] = (await this.#deadLetters().limit(1).get()).messages;
    if ([...this.#cursors.values()].every((cursor) => cursor !== '' && cursor >= (newest?.failedAt ?? ''))) {
      this.idleMark = mark;
      return;
    }
    const keys = this.#client.kv.of({ queue: this.queueName, partition: '_:cursors' });
    for (const task of this.#cursors.keys()) {
      let { value } = await keys.get<string>(namespace, task);
      if (value === undefined) {
        // This machine's clock may be wrong, or faked by a test, so the broker's is read from a key.
        await keys.put(namespace, clockKey, 0, { ttl: '1h' });
        const { updatedAt } = (await keys.get(namespace, clockKey)) as KvEntry;
        value = new Date(Date.parse(updatedAt) - firstLookBackMs).toISOString().replace('Z', '000Z');
        await keys.putIfAbsent(namespace, task, value, { forever: true });
      }
      this.#cursors.set(task, value);
    }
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
      await keys.put(namespace, task, swept.failedAt, { forever: true });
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
      const { task } = Object(data);
      if (failedAt <= (this.#cursors.get(task) ?? failedAt)) return [];
      const args: Reference = { id, partition, failed_at: failedAt };
      return { partition: `_:${id}`, transactionId: id, value: { task: `${task}.on_failure`, args } };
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

  async #handle({ name, declaration: { input }, failureHandler }: Task, reference: Reference): Promise<void> {
    const row = await this.#find(reference);
    if (row === undefined) return;
    const { args = {}, js } = Object(row.data);
    await failureHandler?.({
      id: encodeId(addressOf(row)),
      task: name,
      account: accountOf(row.partition),
      args: await read({ value: args, js }, input, name).catch(() => args),
      error: row.errorMessage,
      failedAt: new Date(row.failedAt),
    });
  }
}
