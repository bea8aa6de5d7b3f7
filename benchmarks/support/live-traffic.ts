/** Steady pushes and a consumer of them, on a thread of their own, so that other load of this process does not delay them. */
import { once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import { isMainThread, type MessagePort, parentPort, Worker, workerData } from 'node:worker_threads';
import { LaneClient } from '@lanemq/client';
import { atFixedRate } from './fixed-rate.ts';
import { Latency, type LatencyFigures } from './latency.ts';

export const livePerSecond = 200;
const partitions = 100;
const concurrency = 4;

export class LiveTraffic {
  readonly #worker: Worker;

  constructor(url: string) {
    this.#worker = new Worker(new URL(import.meta.url), { workerData: url });
  }

  /** From the scheduled time of a push to its handler, for the messages handled during `work`. */
  async latencyDuring(work: () => Promise<unknown>): Promise<LatencyFigures | null> {
    await this.#take();
    await work();
    return this.#take();
  }

  async #take(): Promise<LatencyFigures | null> {
    this.#worker.postMessage('take');
    return (await once(this.#worker, 'message'))[0];
  }

  async end(): Promise<void> {
    await this.#worker.terminate();
  }
}

async function run(port: MessagePort, url: string): Promise<void> {
  const queue = new LaneClient({ url, handleSignals: false, logger: null }).queue<number>('live');
  let latency = new Latency();
  const workers = queue.group('live').subscriptionMode('all').concurrency(concurrency).each();
  const running = Promise.all([
    workers.consume(({ data }) => latency.record((performance.now() - data) * 1000)),
    atFixedRate(livePerSecond, Number.POSITIVE_INFINITY, (i, dueMs) =>
      queue.partition(`p${i % partitions}`).push(dueMs),
    ),
  ]);
  // Warms up before the first measurement.
  await Promise.race([running, sleep(1000)]);
  port.on('message', () => {
    port.postMessage(latency.figures());
    latency = new Latency();
  });
  await running;
}

if (!isMainThread && parentPort !== null) await run(parentPort, workerData);
