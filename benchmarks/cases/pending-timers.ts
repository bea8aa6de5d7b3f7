/**
 * Case n: the cost of timers. 1,000,000 are scheduled for the next day; the broker's memory is compared with what it was before,
 * and its CPU time while they wait is measured, also after a restart. Then others become due all at once, and fire.
 */
import { setTimeout as delay } from 'node:timers/promises';
import type { BenchOptions } from '../options.ts';
import { BenchBroker } from '../support/bench-broker.ts';
import { askJson } from '../support/json-request.ts';
import { processUsage } from '../support/process-usage.ts';
import type { CaseFigures } from '../support/report.ts';
import type { BenchCase } from './case.ts';

const queue = 'bench-n';
const timersPerRequest = 256;
const lanes = 1000;
const dayMs = 86_400_000;
const restMs = 10_000;
/**
 * Timers that fire before anything is measured. They compile the code, make the partitions, and fill the memory that a broker
 * keeps for the newest part of its log, whatever is in it (`--tail-bytes`).
 */
const warmTimers = 80_000;
/** How much longer than expected it may take to schedule those that fire, before they are due. */
const headStart = 2;

export const pendingTimers: BenchCase = {
  id: 'n',
  async run(options: BenchOptions): Promise<CaseFigures> {
    const count = options.messages ?? 1_000_000;
    const firing = Math.ceil(count / 5);
    const connections = options.connections ?? 4;
    const payload = Buffer.from(JSON.stringify('x'.repeat(options.payloadBytes - 2))).toString('base64');
    const broker = await BenchBroker.start({
      ...options,
      brokerArgs: ['--tail-bytes', '32MiB', ...options.brokerArgs],
    });
    const schedule = async (name: string, timers: number, dueAt: number): Promise<void> => {
      let next = 0;
      const sender = async (): Promise<void> => {
        while (next < timers) {
          const from = next;
          next += timersPerRequest;
          const operations = Array.from({ length: Math.min(timersPerRequest, timers - from) }, (_, i) => ({
            op: 'schedule',
            queue,
            timerKey: `${name}/${from + i}`,
            partition: `lane-${(from + i) % lanes}`,
            txn: `${name}-${from + i}`,
            payload,
            dueAt,
          }));
          await askJson(broker.url, 'POST', '/api/v1/timers', { operations });
        }
      };
      await Promise.all(Array.from({ length: connections }, sender));
    };

    await schedule('warm', warmTimers, Date.now());
    await fired(broker, warmTimers);
    const before = await atRest(broker, options);
    const scheduled = await broker.phase('schedule', async () => {
      await schedule('day', count, Date.now() + dayMs);
      return { messages: count, requests: Math.ceil(count / timersPerRequest) };
    });
    const waiting = await atRest(broker, options);
    const restartMs = await broker.restart('kill');
    const restarted = await atRest(broker, options);

    const expectedMs = (1000 * firing) / scheduled.messagesPerSecond;
    const dueAt = Math.ceil(Date.now() + restMs + headStart * expectedMs);
    await schedule('soon', firing, dueAt);
    const leftMs = dueAt - Date.now();
    if (leftMs < 0) throw new Error(`scheduling took ${-leftMs} ms more than there was time`);
    await delay(leftMs);
    const burst = await broker.phase('fire', async () => {
      await fired(broker, firing);
      return { messages: firing, requests: 0 };
    });
    await broker.end();
    return {
      name: 'n',
      question: 'what timers cost while they wait, and how fast they fire',
      shape: { timers: count, firing, payloadBytes: options.payloadBytes, lanes, timersPerRequest, connections },
      phases: [scheduled, burst],
      facts: {
        'RSS without timers, MB': before.rssMb,
        'RSS with timers, MB': waiting.rssMb,
        'RSS with timers, after a restart, MB': restarted.rssMb,
        'RSS per timer, bytes': ((waiting.rssMb - before.rssMb) * 1024 ** 2) / count,
        'CPU of a second without timers, ms': before.cpuMsPerSecond,
        'CPU of a second with timers, ms': waiting.cpuMsPerSecond,
        'healthy again after SIGKILL, ms': restartMs,
      },
    };
  },
};

/** Resolves when the broker has fired `count` timers since it started. */
async function fired(broker: BenchBroker, count: number): Promise<void> {
  while (((await broker.metrics()).get('firedTimers') ?? 0) < count) await delay(10);
}

async function atRest(broker: BenchBroker, options: BenchOptions): Promise<{ rssMb: number; cpuMsPerSecond: number }> {
  await delay(restMs);
  const before = processUsage(broker.pid);
  await delay(options.seconds * 1000);
  const { cpuUs, rssBytes } = processUsage(broker.pid);
  return { rssMb: rssBytes / 1024 ** 2, cpuMsPerSecond: (cpuUs - before.cpuUs) / 1000 / options.seconds };
}
