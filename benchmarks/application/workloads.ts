/** What an application does in one round. Each message has its own partition unless the workload says otherwise. */
import { setTimeout as sleep } from 'node:timers/promises';
import { Latency } from '../support/latency.ts';
import type { BenchQueue, Payload } from './systems.ts';

export interface Work {
  readonly messages: number;
  readonly latency?: Latency;
  /** Stops the worker, after the measurement. */
  readonly stop?: () => Promise<void>;
}

export interface Load {
  readonly queue: BenchQueue;
  readonly messages: number;
  readonly payload: () => Payload;
}

/** Prepares a round and returns its measured part. */
type Workload = (load: Load) => Promise<() => Promise<Work>>;

const concurrency = 100;
const pacedSeconds = 5;

async function push({ queue, messages, payload }: Load, inFlight: number, partitions = messages): Promise<Work> {
  let next = 0;
  const producer = async (): Promise<void> => {
    while (next < messages) await queue.push(`p${next++ % partitions}`, payload());
  };
  await Promise.all(Array.from({ length: inFlight }, producer));
  return { messages };
}

/** Resolves when the handler has returned for each message. */
function handle(
  start: BenchQueue['consume'],
  messages: number,
  handler?: (payload: Payload) => unknown,
): Promise<Work> {
  return new Promise((resolve) => {
    let handled = 0;
    const stop = start(concurrency, async (payload) => {
      await handler?.(payload);
      if (++handled === messages) resolve({ messages, stop });
    });
  });
}

function backlog(how: 'consume' | 'forward', handler?: () => unknown, partitions?: number): Workload {
  return async (load) => {
    await push(load, concurrency, partitions);
    return () => handle(load.queue[how], load.messages, handler);
  };
}

/** Open loop: no push waits for an earlier one. Latency runs from the call of `push` to the handler. */
function paced(perSecond: number): Workload {
  return async ({ queue, payload }) => {
    const messages = perSecond * pacedSeconds;
    const latency = new Latency();
    const handled = handle(queue.consume, messages, ({ sentAtMs }) =>
      latency.record((performance.now() - sentAtMs) * 1000),
    );
    // Lets the worker connect.
    await sleep(200);
    return async () => {
      const pushes: Promise<unknown>[] = [];
      const startedAtMs = performance.now();
      for (let i = 0; i < messages; i++) {
        const earlyMs = startedAtMs + (i * 1000) / perSecond - performance.now();
        if (earlyMs > 0) await sleep(earlyMs);
        pushes.push(queue.push(`p${i}`, payload()));
      }
      await Promise.all(pushes);
      return { ...(await handled), latency };
    };
  };
}

export const workloads: Readonly<Record<string, Workload>> = {
  'push, 100 in flight': async (load) => () => push(load, concurrency),
  'push, 1,000 in flight': async (load) => () => push(load, 1000),
  'push, one at a time': async (load) => () => push(load, 1),
  'consume, empty handler': backlog('consume'),
  'consume, 10 ms handler': backlog('consume', () => sleep(10)),
  'consume, 200 partitions': backlog('consume', undefined, 200),
  'transaction: ack and push': backlog('forward'),
  'latency at 100/s': paced(100),
  'latency at 2,000/s': paced(2000),
};

export const applicationWorkloads = {
  enqueue: workloads['push, 100 in flight'],
  /** The time includes the worker's stop, which waits until the last results are stored. */
  async run(load) {
    const drain = await backlog('consume')(load);
    return async () => {
      const { messages, stop } = await drain();
      await stop?.();
      return { messages };
    };
  },
} satisfies Record<string, Workload>;
