/** Many workers on many queues, idle and at a light load. The CPU is that of the workers and the server together. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { baselineBroker, broker, redis } from '../application/servers.ts';
import { type BenchOptions, chosen } from '../options.ts';
import { Latency } from '../support/latency.ts';
import { threadUsage } from '../support/process-usage.ts';
import { installPython } from '../support/python-environment.ts';
import type { BenchCase } from './case.ts';

const root = fileURLToPath(new URL('../../../', import.meta.url));
const host = '127.0.0.1';
/** Jobs of the warm-up that are enqueued at once, for each worker. */
const burstPerWorker = 10;

/** A phase lasts as long as the longest poll. */
const shapeOf = ({ scale, rate }: BenchOptions) => ({
  workers: Math.ceil(20 * scale),
  queues: Math.ceil(30 * scale),
  perSecond: rate ?? 50,
  warmUpJobs: Math.ceil(20_000 * scale),
  settleSeconds: 10 * scale,
  seconds: 30 * scale,
});

function startWorker(
  system: string,
  port: number,
  queues: readonly string[],
  { baseline }: BenchOptions,
  python: string | null,
) {
  const target = [String(port), queues.join()];
  const program = fileURLToPath(new URL('../application/fleet-worker.js', import.meta.url));
  const [command, ...args] =
    python !== null
      ? [python, join(root, 'benchmarks/python/fleet_worker.py'), ...target]
      : [process.execPath, program, system, ...target, ...(system === 'baseline' ? [baseline ?? ''] : [])];
  const child = spawn(command, args, { stdio: ['pipe', 'pipe', 'inherit'] });
  const lines = createInterface(child.stdout)[Symbol.asyncIterator]();
  return {
    pid: child.pid ?? 0,
    async takeLatencies(): Promise<number[]> {
      child.stdin.write('\n');
      const { done, value } = await lines.next();
      if (done) throw new Error(`a worker of ${system} has exited`);
      return JSON.parse(value);
    },
    async end(): Promise<void> {
      child.stdin.end();
      await once(child, 'exit');
    },
  };
}

interface Producer {
  enqueue(queue: number, args: { sent: number }): Promise<unknown>;
  close(): Promise<unknown>;
}

async function startProducer(system: string, port: number, names: readonly string[]): Promise<Producer> {
  if (system === 'BullMQ') {
    const { Queue } = await import('bullmq');
    const queues = names.map((name) => new Queue(name, { connection: { host, port } }));
    return {
      enqueue: (queue, args) => queues[queue].add('work', args),
      close: () => Promise.all(queues.map((queue) => queue.close())),
    };
  }
  const { App, typed } = await import('lanemq/tasks');
  const app = new App({ url: `http://${host}:${port}` });
  const tasks = names.map((name) => app.queue(name).declare({ name: 'work', input: typed<{ sent: number }>() }));
  return { enqueue: (queue, args) => tasks[queue].enqueue(args), close: () => app.close() };
}

/** The percent of one core that each group of processes uses during `work`. */
async function cpuDuring(groups: readonly (readonly number[])[], work: () => Promise<unknown>): Promise<number[]> {
  const read = () => groups.map((pids) => new Map(pids.flatMap((pid) => [...threadUsage(pid)])));
  const [before, startedAtMs] = [read(), performance.now()];
  await work();
  const usPerPercent = (performance.now() - startedAtMs) * 10;
  return read().map(
    (threads, at) => [...threads].reduce((sum, [id, us]) => sum + us - (before[at].get(id) ?? 0), 0) / usPerPercent,
  );
}

async function measure(system: string, options: BenchOptions) {
  const { perSecond, warmUpJobs, settleSeconds, seconds, ...size } = shapeOf(options);
  const folder = mkdtempSync(join(options.folder, 'fleet-'));
  const python = system === 'Python' ? installPython(folder, null) : null;
  const server = await ({ BullMQ: redis, baseline: baselineBroker }[system] ?? broker)({ ...options, folder });
  const queues = Array.from({ length: size.queues }, (_, index) => `queue-${index}`);
  const workers = Array.from({ length: size.workers }, () => startWorker(system, server.port, queues, options, python));
  const take = async () => (await Promise.all(workers.map((worker) => worker.takeLatencies()))).flat();
  await take();
  const producer = await startProducer(system, server.port, queues);
  const enqueue = (queue: number) => producer.enqueue(queue, { sent: Number(process.hrtime.bigint() / 1000n) });
  /** Open loop: no job waits for an earlier one. */
  const load = async (latency: Latency): Promise<void> => {
    const jobs: Promise<unknown>[] = [];
    for (const startedAtMs = performance.now(); jobs.length < seconds * perSecond;) {
      await sleep(Math.max(0, startedAtMs + (jobs.length * 1000) / perSecond - performance.now()));
      jobs.push(enqueue(Math.floor(Math.random() * queues.length)));
    }
    for (let left = (await Promise.all(jobs)).length; left > 0;) {
      const latencies = await sleep(50).then(take);
      left -= latencies.length;
      for (const us of latencies) latency.record(us);
    }
  };
  /** Resolves with the number of jobs that each worker ran. Without a backlog, no worker can take most of them in large batches. */
  const warmUp = async (): Promise<number[]> => {
    const ran = workers.map(() => 0);
    for (let sent = 0; sent < warmUpJobs;) {
      const length = Math.min(burstPerWorker * workers.length, warmUpJobs - sent);
      await Promise.all(Array.from({ length }, () => enqueue(sent++ % queues.length)));
      while (ran.reduce((sum, count) => sum + count) < sent) {
        await sleep(10);
        const taken = await Promise.all(workers.map((worker) => worker.takeLatencies()));
        for (const [at, latencies] of taken.entries()) ran[at] += latencies.length;
      }
    }
    return ran;
  };
  const groups = [workers.map(({ pid }) => pid), server.pids];
  const latency = new Latency();
  const warmedUp = await warmUp();
  await sleep(settleSeconds * 1000);
  const idle = await cpuDuring(groups, () => sleep(seconds * 1000));
  const loaded = await cpuDuring(groups, () => load(latency));
  await Promise.all([producer.close(), ...workers.map((worker) => worker.end())]);
  await server.end();
  rmSync(folder, { recursive: true });
  return {
    system,
    'idle CPU %': idle[0] + idle[1],
    'idle, server': idle[1],
    'loaded CPU %': loaded[0] + loaded[1],
    'loaded, server': loaded[1],
    'p50 ms': latency.figures()?.p50Ms ?? '',
    'p99 ms': latency.figures()?.p99Ms ?? '',
    'warm-up jobs per worker': `${Math.min(...warmedUp)} to ${Math.max(...warmedUp)}`,
  };
}

export const fleet: BenchCase = {
  id: 'fleet',
  async run(options) {
    const systems = ['TypeScript', 'Python', ...(options.baseline === null ? [] : ['baseline']), 'BullMQ'];
    const table = [];
    for (const system of chosen(systems, options.only)) table.push(await measure(system, options));
    const question = 'percent of one core, and the time from enqueue to start';
    return { name: 'fleet', question, shape: shapeOf(options), phases: [], table, facts: {} };
  },
};
