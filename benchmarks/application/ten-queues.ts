/** The case `application`: tasks on ten queues, for 100 accounts, each with a result of 1 KB. */
import { readFileSync } from 'node:fs';
import { resolve } from 'node:path';
import type { BenchQueue, Payload } from './systems.ts';

export const applicationShape = { queues: 10, accounts: 100, resultBytes: 1024 } as const;

const host = '127.0.0.1';
const result = { text: 'r'.repeat(applicationShape.resultBytes - '{"text":""}'.length) };

function queueNames(prefix: string): string[] {
  return Array.from({ length: applicationShape.queues }, (_, index) => `${prefix}-${index}`);
}

/** Consecutive jobs differ in queue and in account, and every account uses every queue. */
function rotating(enqueue: (queue: number, account: string, payload: Payload) => Promise<unknown>): BenchQueue['push'] {
  const { queues, accounts } = applicationShape;
  let count = 0;
  return (_, payload) => {
    const job = count++;
    return enqueue(job % queues, `account-${(job + Math.floor(job / accounts)) % accounts}`, payload);
  };
}

function forward(): never {
  throw new Error('tasks are not measured in transactions');
}

export function specifier(subpath: string, checkout: string | undefined): string {
  if (checkout === undefined) return `lanemq/${subpath}`;
  const { exports } = JSON.parse(readFileSync(resolve(checkout, 'package.json'), 'utf8'));
  const entry = exports[`./${subpath}`].import;
  return resolve(checkout, entry.default ?? entry);
}

/** Shows what the log line of each job costs. */
export const unloggedApplication = (port: number, prefix: string): Promise<BenchQueue> =>
  laneApplication(port, prefix, undefined, { logger: null });

/** @param checkout another built checkout, whose SDK is used */
export async function laneApplication(
  port: number,
  prefix: string,
  checkout?: string,
  options: { readonly logger?: null } = {},
): Promise<BenchQueue> {
  const { App, typed }: typeof import('lanemq/tasks') = await import(specifier('tasks', checkout));
  const { Worker }: typeof import('lanemq/tasks/worker') = await import(specifier('tasks/worker', checkout));
  const app = new App({ url: `http://${host}:${port}`, ...options });
  let handle: (payload: Payload) => unknown = () => {};
  const tasks = queueNames(prefix).map((name) =>
    app.queue(name, { perAccount: {} }).task({ name: 'work', input: typed<Payload>() }, async (payload) => {
      await handle(payload);
      return result;
    }),
  );
  // In a deployed application, a worker has configured the queues and created their groups.
  const earlier = new Worker(app);
  await earlier.start();
  await earlier.stop();
  return {
    push: rotating((queue, account, payload) => tasks[queue].enqueue(payload, { account })),
    consume(concurrency, handler) {
      handle = handler;
      const worker = new Worker(app, { concurrency });
      void worker.start();
      return () => worker.stop();
    },
    forward,
    close: () => app.close(),
  };
}

/** Open-source BullMQ has no accounts, so the account only names the job. Its workers serve one queue each, and divide the slots. */
export async function bullApplication(port: number, prefix: string): Promise<BenchQueue> {
  const { Queue, Worker } = await import('bullmq');
  const connection = { host, port };
  const queues = queueNames(prefix).map((name) => new Queue<Payload>(name, { connection }));
  const closeAll = async (all: readonly { close(): Promise<void> }[]): Promise<void> => {
    await Promise.all(all.map((each) => each.close()));
  };
  await Promise.all(queues.map((queue) => queue.waitUntilReady()));
  return {
    push: rotating((queue, account, payload) => queues[queue].add(account, payload)),
    consume(slots, handler) {
      const run = async ({ data }: { data: Payload }): Promise<object> => {
        await handler(data);
        return result;
      };
      const options = { connection, concurrency: slots / queues.length };
      const workers = queues.map(({ name }) => new Worker<Payload>(name, run, options));
      return () => closeAll(workers);
    },
    forward,
    close: () => closeAll(queues),
  };
}

/** graphile-worker keeps no results, and a named queue would run one job at a time. So it gets ten tasks, with batching on. */
export async function graphileApplication(port: number, prefix: string): Promise<BenchQueue> {
  const { Logger, makeWorkerUtils, run } = await import('graphile-worker');
  const { databasePassword } = await import('../../scripts/lib/postgres.ts');
  const options = {
    connectionString: `postgres://app:${databasePassword}@${host}:${port}/app`,
    schema: prefix.replace('-', '_'),
    logger: new Logger(() => () => {}),
    preset: { worker: { localQueue: { size: 500 }, completeJobBatchDelay: 0, failJobBatchDelay: 0 } },
  };
  const names = queueNames(prefix);
  const utils = await makeWorkerUtils(options);
  return {
    push: rotating((queue, _, payload) => utils.addJob(names[queue], payload)),
    consume(concurrency, handler) {
      const taskList = Object.fromEntries(names.map((name) => [name, (data: unknown) => handler(data as Payload)]));
      const runner = run({ ...options, concurrency, taskList, noHandleSignals: true, crontab: '' });
      return async () => (await runner).stop();
    },
    forward,
    close: async () => await utils.release(),
  };
}
