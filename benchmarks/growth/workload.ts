/** A workload of the case `growth`, and the data that workloads share. */
import { LaneClient, type QueueBuilder } from '@lanemq/client';
import { App, type JobRef, type Task } from 'lanemq/tasks';
import { Worker, type WorkerOptions } from 'lanemq/tasks/worker';

/** How the work depends on the size. A constant workload does the same amount beside more data. */
export type Growth = 'constant' | 'linear';

export interface Workload {
  /** The calls or commands that it covers, separated by spaces. */
  readonly calls: string;
  readonly what: string;
  readonly size: number;
  readonly growth: Growth;
  /** Sets up the data, and returns the part that is measured. */
  prepare(data: Fixtures): Promise<() => Promise<unknown>>;
}

export type Echo = Task<{ n: number }, number>;

const workload =
  (growth: Growth) =>
  (calls: string, what: string, size: number, prepare: Workload['prepare']): Workload => ({
    calls,
    what,
    size,
    growth,
    prepare,
  });

export const [constant, linear] = [workload('constant'), workload('linear')];

export const range = (length: number): number[] => Array.from({ length }, (_, n) => n);

export async function inTurn<Item>(items: readonly Item[], work: (item: Item) => unknown): Promise<void> {
  for (const item of items) await work(item);
}

export function atOnce<Item, Result>(
  items: readonly Item[],
  work: (item: Item) => PromiseLike<Result>,
): Promise<Result[]> {
  return Promise.all(items.map(work));
}

/** Reads exactly `count` items, or to the end. */
export async function read(items: AsyncIterable<unknown>, count?: number): Promise<void> {
  let seen = 0;
  for await (const _ of items) if (++seen === count) return;
  if (count !== undefined || seen === 0) throw new Error(`only ${seen} items came`);
}

export async function until(isDone: () => boolean | Promise<boolean>): Promise<void> {
  while (!(await isDone())) await new Promise((resolve) => setTimeout(resolve, 20));
}

/** Data of size `n`, under a name of its own. */
export class Fixtures {
  readonly url: string;
  readonly name: string;
  readonly n: number;
  readonly all: readonly number[];
  readonly client: LaneClient;
  readonly app: App;
  readonly queue: QueueBuilder;
  /** Fires once the measurement has ended. */
  readonly signal: AbortSignal;
  /** CPU that other processes than this one and the broker have used. */
  otherCpuUs = 0;
  cleanUp: (() => Promise<unknown>) | undefined;
  readonly #end = new AbortController();
  readonly #workers: Worker[] = [];

  constructor(url: string, name: string, n: number) {
    [this.url, this.name, this.n, this.all] = [url, name, n, range(n)];
    this.client = new LaneClient({ urls: [url], logger: null });
    this.app = new App({ url, logger: null });
    this.queue = this.client.queue(name);
    this.signal = this.#end.signal;
  }

  /** A task that returns its argument, and fails for a negative one. */
  task(queue = this.name): Echo {
    return this.app.queue(queue).task({ name: 'echo', retries: 0 }, ({ n }: { n: number }) => {
      if (n < 0) throw new Error('negative');
      return n;
    });
  }

  jobs(task: Echo, options: (n: number) => object = () => ({}), value = 1): Promise<JobRef<number>[]> {
    return this.app.enqueueMany(this.all.map((n) => task.prepare({ n: value }, options(n))));
  }

  /** Every other one is cancelled. */
  async laneOfJobs(): Promise<JobRef<number>[]> {
    const jobs = await this.jobs(this.task(), () => ({ lane: 'p' }));
    for (let at = 0; at < this.n; at += 100) {
      await atOnce(
        jobs.slice(at, at + 100).filter((_, n) => n % 2 === 1),
        (job) => job.cancel(),
      );
    }
    return jobs.filter((_, n) => n % 2 === 0);
  }

  async work(options: WorkerOptions = {}): Promise<Worker> {
    const worker = new Worker(this.app, options);
    this.#workers.push(worker);
    await worker.start();
    return worker;
  }

  /** In the partition `p`, or one in each of `n` partitions. Their keys are `m0`, `m1` and so on. */
  async messages(shape: 'deep' | 'wide', fields: object = {}, queue = this.queue): Promise<void> {
    const partitionOf = (n: number): string => (shape === 'deep' ? 'p' : `a${n % (this.n / 10)}:${n}`);
    await queue.pushMany(
      this.all.map((n) => ({ value: { n }, partition: partitionOf(n), transactionId: `m${n}`, ...fields })),
    );
  }

  /** One in each of `n` partitions. */
  async deadLetters(): Promise<void> {
    await this.messages('wide');
    for (let left = this.n; left > 0;) {
      const messages = await this.queue.batch(64).partitions(64).pop();
      await this.client.ack(messages, 'dlq', { error: 'failed' });
      left -= messages.length;
    }
  }

  async keys(namespace = this.name): Promise<void> {
    await atOnce(this.all, (n) => this.client.kv.put(namespace, `k${n}`, n, { ttl: '1h' }));
  }

  async timers(queue = this.queue): Promise<void> {
    await atOnce(this.all, (n) => this.client.timers.schedule(queue, `t${n}`, n, { delay: '1h' }));
  }

  async locks(): Promise<void> {
    await atOnce(range(this.n / 10), (n) => this.client.locks.acquire(`${this.name}-${n}`, { ttl: '1h', owner: 'me' }));
  }

  /** A tenth of `n`, each with a message and a group. */
  async queues(): Promise<void> {
    await atOnce(range(this.n / 10), async (n) => {
      const queue = this.client.queue(`${this.name}-${n}`);
      await queue.push(n);
      await queue.group(`g${n}`).subscriptionMode('all').pop();
    });
  }

  async close(): Promise<void> {
    this.#end.abort();
    await this.cleanUp?.();
    await atOnce(this.#workers, (worker) => worker.stop());
    await Promise.all([this.app.close(), this.client.close()]);
  }
}
