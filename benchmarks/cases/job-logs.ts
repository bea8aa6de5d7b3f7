/** What logs and suspension cost: an append beside a push, a million suspended jobs, and the time from an event to its job. */
import { randomBytes } from 'node:crypto';
import { setTimeout as delay } from 'node:timers/promises';
import type { BenchOptions } from '../options.ts';
import { BenchBroker } from '../support/bench-broker.ts';
import { ack, call, type Delivery, pop } from '../support/job-requests.ts';
import { Latency } from '../support/latency.ts';
import { processUsage } from '../support/process-usage.ts';
import { openConnections, type RawConnection } from '../support/raw-connection.ts';
import { type CaseFigures, type PhaseFigures, sumOf } from '../support/report.ts';
import type { BenchCase } from './case.ts';

const runningJobs = 100;
const rounds = 4;
const jobsPerRequest = 500;
const restMs = 10_000;
const wakeUps = 1000;

/** Pushes a job to each of `count` new partitions, and leases as many. */
async function startJobs(connection: RawConnection, queue: string, first: number, count: number): Promise<Delivery[]> {
  const items = Array.from({ length: count }, (_, i) => ({
    queue,
    partition: `p${first + i}`,
    transactionId: 'job',
    payload: {},
  }));
  await call(connection, 'POST', 'push', { items });
  const jobs: Delivery[] = [];
  while (jobs.length < count) jobs.push(...(await pop(connection, queue, count - jobs.length)));
  return jobs;
}

function append(connection: RawConnection, jobs: readonly Delivery[], name: string, value: string): Promise<unknown> {
  const appends = jobs.map(({ leaseId, partitionId, offset }) => ({
    leaseId,
    partitionId,
    offset,
    entries: [{ name, value }],
  }));
  return call(connection, 'POST', 'log', { appends });
}

const untilEvents = (count: number): object => ({ status: 'retry', suspend: true, untilEvents: count });

/** Each of 100 connections sends one request at a time. Pushes and appends take turns. */
async function appendCost(options: BenchOptions): Promise<PhaseFigures[]> {
  const broker = await BenchBroker.start(options);
  const connections = await openConnections(broker.port, runningJobs);
  const jobs = await startJobs(connections[0], 'running', 0, runningJobs);
  const value = 'x'.repeat(198);
  let sent = 0;
  const senders = {
    push: (connection: RawConnection, index: number) =>
      call(connection, 'POST', 'push', {
        items: [{ queue: 'plain', partition: `p${index}`, transactionId: `t${sent++}`, payload: value }],
      }),
    append: (connection: RawConnection, index: number) => append(connection, [jobs[index]], `t${sent++}`, value),
  };
  const phases: PhaseFigures[] = [];
  for (let round = 0; round <= rounds; round++) {
    for (const [name, send] of Object.entries(senders)) {
      const phase = await broker.phase(name, async () => {
        const [before, endsAtMs] = [sent, performance.now() + (options.seconds * 1000) / rounds];
        await Promise.all(
          connections.map(async (connection, index) => {
            while (performance.now() < endsAtMs) await send(connection, index);
          }),
        );
        return { messages: sent - before, requests: sent - before };
      });
      if (round > 0) phases.push(phase);
    }
  }
  await broker.end();
  return Object.keys(senders).map((name) =>
    sumOf(
      name,
      phases.filter(({ phase }) => phase === name),
    ),
  );
}

async function cpuMsPerSecond({ pid }: BenchBroker): Promise<number> {
  const before = processUsage(pid).cpuUs;
  await delay(restMs);
  return (processUsage(pid).cpuUs - before) / restMs;
}

/** Measures once the broker has compacted what was written, or after five minutes. */
async function atRest(broker: BenchBroker): Promise<{ rssMb: number; cpuMsPerSecond: number; settledMs: number }> {
  let settledMs = 0;
  while ((await cpuMsPerSecond(broker)) > 30 && settledMs < 300_000) settledMs += restMs;
  return { cpuMsPerSecond: await cpuMsPerSecond(broker), rssMb: broker.rssBytes() / 1024 ** 2, settledMs };
}

/** One job at a time is pushed, popped and acked in the queue that has the suspended ones. Only the pop is timed. */
async function otherJobs(broker: BenchBroker, name: string): Promise<PhaseFigures> {
  const [connection] = await openConnections(broker.port, 1);
  const latency = new Latency();
  return await broker.phase(name, async () => {
    for (let n = 0; n < 2000; n++) {
      await call(connection, 'POST', 'push', { items: [{ queue: 'jobs', partition: 'other', payload: n }] });
      const startedMs = performance.now();
      const jobs = await pop(connection, 'jobs', 1);
      latency.record(1000 * (performance.now() - startedMs));
      await ack(connection, jobs, { status: 'completed' });
    }
    return { messages: 2000, requests: 6000, latency };
  });
}

async function suspendedJobs(options: BenchOptions): Promise<Pick<CaseFigures, 'phases' | 'facts'>> {
  const count = options.messages ?? 1_000_000;
  const broker = await BenchBroker.start(options);
  await otherJobs(broker, 'warm-up');
  const alone = await otherJobs(broker, 'pop alone');
  const before = await atRest(broker);
  const value = randomBytes(7500).toString('base64');
  let next = 0;
  const filled = await broker.phase('suspend', async () => {
    await Promise.all(
      (await openConnections(broker.port, 2)).map(async (connection) => {
        while (next < count) {
          next += jobsPerRequest;
          const jobs = await startJobs(connection, 'jobs', next, jobsPerRequest);
          await append(connection, jobs, 'state', value);
          await ack(connection, jobs, untilEvents(1));
        }
      }),
    );
    return { messages: next, requests: (4 * next) / jobsPerRequest };
  });
  const waiting = await atRest(broker);
  const beside = await otherJobs(broker, 'pop beside the suspended');
  await broker.end();
  const facts = {
    'RSS without suspended jobs, MB': before.rssMb,
    'RSS with suspended jobs, MB': waiting.rssMb,
    'background work after the last suspension, s': waiting.settledMs / 1000,
    'CPU of a second without suspended jobs, ms': before.cpuMsPerSecond,
    'CPU of a second with suspended jobs, ms': waiting.cpuMsPerSecond,
  };
  return { phases: [filled, alone, beside], facts };
}

/** From sending an event to the delivery of its job to a long poll. */
async function wakeUp(options: BenchOptions): Promise<PhaseFigures> {
  const broker = await BenchBroker.start(options);
  const [worker, sender] = await openConnections(broker.port, 2);
  const latency = new Latency();
  const phase = await broker.phase('event to delivery', async () => {
    await ack(worker, await startJobs(worker, 'waiting', 0, wakeUps), untilEvents(1));
    for (let n = 0; n < wakeUps; n++) {
      const delivery = pop(worker, 'waiting', 1);
      await delay(5);
      const startedMs = performance.now();
      const sent = call(sender, 'POST', `resources/queues/waiting/partitions/p${n}/messages/job/log`, {
        entries: [{ name: 'go' }],
      });
      const jobs = await delivery;
      latency.record(1000 * (performance.now() - startedMs));
      await Promise.all([sent, ack(worker, jobs, { status: 'completed' })]);
    }
    return { messages: wakeUps, requests: 3 * wakeUps, latency };
  });
  await broker.end();
  return phase;
}

export const jobLogs: BenchCase = {
  id: 'job-logs',
  async run(options: BenchOptions): Promise<CaseFigures> {
    const isWanted = (part: string): boolean => options.only.length === 0 || options.only.includes(part);
    const appends = isWanted('append') ? await appendCost(options) : [];
    const wakeUps = isWanted('wake-up') ? [await wakeUp(options)] : [];
    const { phases, facts } = isWanted('suspended') ? await suspendedJobs(options) : { phases: [], facts: {} };
    return {
      name: 'job-logs',
      question: 'what logs and suspension cost',
      shape: { runningJobs, suspendedJobs: options.messages ?? 1_000_000 },
      phases: [...appends, ...wakeUps, ...phases],
      facts,
    };
  },
};
