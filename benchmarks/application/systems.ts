/** One interface over the public clients of LaneMQ, BullMQ and GroupMQ, each with its default settings. */
import { randomUUID } from 'node:crypto';
import { resolve } from 'node:path';
import { expectStatus, RawConnection, requestHead } from '../support/raw-connection.ts';
import { bullApplication, graphileApplication, laneApplication, unloggedApplication } from './ten-queues.ts';

export interface Payload {
  readonly sentAtMs: number;
  readonly text: string;
}

type Stop = () => Promise<void>;
type StartWorker = (concurrency: number, handler: (payload: Payload) => Promise<void> | void) => Stop;

export interface BenchQueue {
  push(partition: string, payload: Payload): Promise<unknown>;
  readonly consume: StartWorker;
  /** Like `consume`, and pushes each message to a second queue first. Atomic with the ack only in LaneMQ. */
  readonly forward: StartWorker;
  close(): Promise<void>;
}

const host = '127.0.0.1';

function laneQueue({ LaneClient }: typeof import('@lanemq/client'), port: number, name: string): BenchQueue {
  const client = new LaneClient(`http://${host}:${port}`);
  const [queue, next] = [name, `${name}-next`].map((each) => client.queue<Payload>(each));
  const worker =
    (forwards: boolean): StartWorker =>
    (concurrency, handler) => {
      const stop = new AbortController();
      const workers = queue.group('workers').subscriptionMode('all').concurrency(concurrency).each();
      const running = Promise.resolve(
        workers.consume(
          async (message) => {
            if (forwards) {
              await client
                .transaction()
                .ack(message)
                .push(next.partition(message.partition), message.data, {
                  transactionId: `of-${message.transactionId}`,
                })
                .commit({ onDuplicate: 'ack' });
            }
            await handler(message.data);
          },
          { signal: stop.signal },
        ),
      );
      return async () => {
        stop.abort();
        await running;
      };
    };
  return {
    push: async (partition, payload) => await queue.partition(partition).push(payload),
    consume: worker(false),
    forward: worker(true),
    close: () => client.close(),
  };
}

/** Each client is imported on use, so that a process holds only one of them. */
export const systems = {
  LaneMQ: async (port: number, name: string): Promise<BenchQueue> =>
    laneQueue(await import('@lanemq/client'), port, name),

  /** Each job has a lane of its own, as by default, and the task has no schema. */
  async tasks(port: number, name: string): Promise<BenchQueue> {
    const [{ App, typed }, { Worker }] = await Promise.all([import('lanemq/tasks'), import('lanemq/tasks/worker')]);
    const app = new App({ url: `http://${host}:${port}`, logger: { ...console, info: () => {} } });
    const task = app.queue(name).declare({ name: 'work', input: typed<Payload>() });
    return {
      push: (_, payload) => task.enqueue(payload),
      consume(concurrency, handler) {
        task.handler(handler);
        const worker = new Worker(app, { concurrency });
        void worker.start();
        return () => worker.stop();
      },
      forward() {
        throw new Error('tasks are not measured in transactions');
      },
      close: () => app.close(),
    };
  },

  laneApplication,
  unloggedApplication,
  bullApplication,
  graphileApplication,
  baselineApplication: (port: number, name: string): Promise<BenchQueue> =>
    laneApplication(port, name, process.argv[2]),

  /** The SDK of the checkout that the process got as its argument. */
  baseline: async (port: number, name: string): Promise<BenchQueue> =>
    laneQueue(await import(resolve(process.argv[2], 'packages/broker/client/index.js')), port, name),

  /** Writes the SDK's request to a socket, one at a time, and reads only the status of the response. */
  async socket(port: number, queue: string): Promise<BenchQueue> {
    const connection = await RawConnection.open(port);
    const consume = (): never => {
      throw new Error('the bare socket only pushes');
    };
    return {
      async push(partition, payload) {
        const body = JSON.stringify({ items: [{ queue, partition, transactionId: randomUUID(), payload }] });
        const request = Buffer.from(requestHead('POST', '/api/v1/push', body.length) + body, 'latin1');
        expectStatus(await connection.request(request), 201);
      },
      consume,
      forward: consume,
      close: async () => connection.close(),
    };
  },

  /** Open-source BullMQ has no partitions, so it keeps no order. */
  async BullMQ(port: number, name: string): Promise<BenchQueue> {
    const { Queue, Worker } = await import('bullmq');
    const connection = { host, port };
    const [queue, next] = [name, `${name}-next`].map((each) => new Queue<Payload>(each, { connection }));
    await queue.waitUntilReady();
    const worker =
      (forwards: boolean): StartWorker =>
      (concurrency, handler) => {
        const running = new Worker<Payload>(
          name,
          async (job) => {
            if (forwards) await next.add(job.name, job.data, { jobId: `of-${job.id}` });
            await handler(job.data);
          },
          { connection, concurrency },
        );
        return () => running.close();
      };
    return {
      push: (partition, payload) => queue.add(partition, payload),
      consume: worker(false),
      forward: worker(true),
      close: () => queue.close().then(() => next.close()),
    };
  },

  async GroupMQ(port: number, name: string): Promise<BenchQueue> {
    const { Queue, Worker } = await import('groupmq');
    const { Redis } = await import('ioredis');
    const redis = new Redis(port, host);
    const [queue, next] = [name, `${name}-next`].map((namespace) => new Queue<Payload>({ redis, namespace }));
    await redis.ping();
    const worker =
      (forwards: boolean): StartWorker =>
      (concurrency, handler) => {
        const running = new Worker<Payload>({
          queue,
          concurrency,
          handler: async ({ id, groupId, data }) => {
            if (forwards) await next.add({ groupId, data, jobId: `of-${id}` });
            await handler(data);
          },
        });
        void running.run();
        return () => running.close();
      };
    return {
      push: (groupId, data) => queue.add({ groupId, data }),
      consume: worker(false),
      forward: worker(true),
      close: () => queue.close(),
    };
  },
};

export type SystemName = keyof typeof systems;
