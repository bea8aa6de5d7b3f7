/** What the records of jobs cost: many large results in little memory, and counts and lists among a million jobs. */
import { randomBytes } from 'node:crypto';
import { setTimeout as delay } from 'node:timers/promises';
import type { BenchOptions } from '../options.ts';
import { BenchBroker } from '../support/bench-broker.ts';
import { ack, call, pop } from '../support/job-requests.ts';
import { Latency } from '../support/latency.ts';
import { openConnections, type RawConnection } from '../support/raw-connection.ts';
import type { CaseFigures, PhaseFigures } from '../support/report.ts';
import type { BenchCase } from './case.ts';
import { underMemoryLimit } from './memory-limit.ts';

type Figures = { phases: PhaseFigures[]; facts: Record<string, number> };

const queue = 'jobs';
const keptResults = 100_000;
const batchJobs = 50;
const reads = 50;

const nameOf = (n: number): { queue: string; partition: string } => ({ queue, partition: `a${n % 100}:${n}` });

async function fill(connection: RawConnection, jobs: number): Promise<void> {
  await call(connection, 'POST', 'configure', { queue, options: { forgetAfterSeconds: 3600, accountSeparator: ':' } });
  const payload = { task: 'work', args: { text: 'x'.repeat(200) } };
  for (let first = 0; first < jobs; first += 1000) {
    const items = Array.from({ length: 1000 }, (_, i) => ({ ...nameOf(first + i), transactionId: 'job', payload }));
    await call(connection, 'POST', 'push', { items });
  }
}

async function finish(connection: RawConnection, count: number, fields: object): Promise<void> {
  for (let left = count; left > 0;) {
    const jobs = await pop(connection, queue, Math.min(left, batchJobs));
    await ack(connection, jobs, fields);
    left -= jobs.length;
  }
}

/** Fails unless every result is read whole after `kill -9`. */
async function results(options: BenchOptions, bytes: number, { phases, facts }: Figures): Promise<void> {
  const brokerArgs = ['--memory-limit-bytes', '512MiB', ...options.brokerArgs];
  const broker = await BenchBroker.start({ ...options, brokerArgs });
  const result = randomBytes(bytes).toString('base64').slice(0, bytes);
  const work = { messages: keptResults, requests: keptResults / batchJobs };
  const [worker] = await openConnections(broker.port, 1);
  await fill(worker, keptResults);
  const store = (): Promise<void> => finish(worker, keptResults, { status: 'completed', result });
  phases.push(await broker.phase(`store ${bytes} B`, () => store().then(() => work)));
  facts[`RSS with results of ${bytes} B, MB`] = broker.rssBytes() / 1024 ** 2;
  await broker.restart('kill');
  const [reader] = await openConnections(broker.port, 1);
  const read = await broker.phase(`read ${bytes} B after a kill`, async () => {
    for (let first = 0; first < keptResults; first += batchJobs) {
      const entries = Array.from({ length: batchJobs }, (_, i) => ({ ...nameOf(first + i), id: 'job' }));
      const { statuses } = await call<{ statuses: { result: string }[] }>(reader, 'POST', 'messages/status', {
        entries,
      });
      if (statuses.filter((each) => each.result === result).length < batchJobs) throw new Error('a result is missing');
    }
    return work;
  });
  phases.push(read);
  await broker.restart('stop');
  facts[`RSS after a restart with results of ${bytes} B, MB`] = broker.rssBytes() / 1024 ** 2;
  await broker.end();
}

async function timed(latency: Latency, request: () => Promise<unknown>): Promise<void> {
  const startedMs = performance.now();
  await request();
  latency.record(1000 * (performance.now() - startedMs));
}

async function lists(options: BenchOptions, { phases, facts }: Figures): Promise<void> {
  const broker = await BenchBroker.start(options);
  const [reader] = await openConnections(broker.port, 1);
  await fill(reader, options.messages ?? 1_000_000);
  await finish(reader, 200, { status: 'dlq', error: 'no' });
  await finish(reader, 20_000, { status: 'completed', result: 1 });
  await delay(4000);
  const jobsPath = `resources/queues/${queue}/jobs`;
  const [producer] = await openConnections(broker.port, 1);
  let isReading = true;
  const pushes = broker.phase('pushes meanwhile', async () => {
    const latency = new Latency();
    let count = 0;
    for (; isReading; count++)
      await timed(latency, () => call(producer, 'POST', 'push', { items: [{ ...nameOf(0), payload: 1 }] }));
    return { messages: count, requests: count, latency };
  });
  for (const query of [
    '/counts',
    '/counts?account=aN',
    '?phase=queued',
    '?phase=failed',
    '?phase=waiting',
    '?account=aN',
  ]) {
    const phase = await broker.phase(`jobs${query}`, async () => {
      const latency = new Latency();
      for (let n = 0; n < reads; n++)
        await timed(latency, () => call(reader, 'GET', jobsPath + query.replace('N', String(n))));
      return { messages: reads, requests: reads, latency };
    });
    phases.push(phase);
  }
  isReading = false;
  phases.push(await pushes);
  await broker.restart('kill');
  const startedMs = performance.now();
  await call((await openConnections(broker.port, 1))[0], 'GET', `${jobsPath}/counts`);
  facts['counts right after a restart, ms'] = performance.now() - startedMs;
  await broker.end();
}

export const jobRecords: BenchCase = {
  id: 'job-records',
  async run(options: BenchOptions): Promise<CaseFigures> {
    const isWanted = (part: string): boolean => options.only.length === 0 || options.only.includes(part);
    const figures: Figures = { phases: [], facts: {} };
    for (const bytes of isWanted('results') ? [40, 40_000] : []) await results(options, bytes, figures);
    if (isWanted('lists')) await lists(options, figures);
    if (isWanted('limit')) figures.phases.push(...(await underMemoryLimit(options)));
    const shape = { keptResults, listedJobs: options.messages ?? 1_000_000 };
    return { name: 'job-records', question: 'what results, counts and lists cost', shape, ...figures };
  },
};
