/** Does any feature cost more than its work? Compares the CPU of each workload at two sizes, within one run. */
import { mkdtempSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import { clientWorkloads } from '../growth/client.ts';
import { commandWorkloads } from '../growth/commands.ts';
import { offlineWorkloads } from '../growth/offline.ts';
import { pythonWorkloads } from '../growth/python.ts';
import { growthOf, routeSize, routeSteps, sendAll } from '../growth/routes.ts';
import { taskWorkloads } from '../growth/tasks.ts';
import { Fixtures, type Growth, inTurn, range, type Workload } from '../growth/workload.ts';
import type { BenchOptions } from '../options.ts';
import { BenchBroker } from '../support/bench-broker.ts';
import { threadUsage } from '../support/process-usage.ts';
import { installPython } from '../support/python-environment.ts';
import type { BenchCase } from './case.ts';

const factor = 10;
/** At the usual size and the larger. The compiler, garbage collection and background work only add CPU, so the least counts. */
const rounds = { workloads: [4, 2], routes: [4, 4] } as const;
/** A ratio may be this many times that of the work. */
const tolerance = 2;
/** A smaller excess is noise. */
const excessUsMin = 1000;

function rowOf(through: string, workload: string, size: number, growth: Growth, [usual, larger]: readonly number[]) {
  const work = growth === 'linear' ? factor : 1;
  const verdict = larger > usual * work * tolerance + excessUsMin ? 'yes' : '';
  return {
    workload,
    through,
    n: size,
    'CPU ms': usual / 1000,
    'at 10n': larger / 1000,
    ratio: larger / usual,
    work,
    outgrows: verdict,
  };
}

type Row = ReturnType<typeof rowOf>;

const brokerCpuUs = ({ pid }: BenchBroker): number => [...threadUsage(pid).values()].reduce((sum, us) => sum + us);

function ownCpuUs(): number {
  const { user, system } = process.cpuUsage();
  return user + system;
}

/**
 * The least CPU of each step in all rounds, at both sizes. Each size has a broker of its own, so that the usual one is not measured
 * beside the larger one's data. The larger goes first, and warms up this process.
 */
async function atBothSizes(
  options: BenchOptions,
  size: number,
  [usualRounds, largerRounds]: readonly number[],
  measure: (data: Fixtures, broker: BenchBroker) => Promise<number[]>,
): Promise<[usual: number, larger: number][]> {
  const leastAt = async (n: number, count: number): Promise<number[]> => {
    const broker = await BenchBroker.start(options);
    const results: number[][] = [];
    await inTurn(range(count), async (round) => {
      const data = new Fixtures(broker.url, `round${round}`, n);
      results.push(await measure(data, broker).finally(() => data.close()));
    }).finally(() => broker.end());
    return results[0].map((_, step) => Math.min(...results.map((cpuUs) => cpuUs[step])));
  };
  const larger = await leastAt(size * factor, largerRounds);
  return (await leastAt(size, usualRounds)).map((usual, step) => [usual, larger[step]]);
}

const scaled = (size: number, { scale }: BenchOptions): number => Math.ceil((size * scale) / 10) * 10;

async function measureWorkload(options: BenchOptions, through: string, workload: Workload): Promise<Row> {
  const { calls, what, growth } = workload;
  const size = scaled(workload.size, options);
  const [cpuUs] = await atBothSizes(options, size, rounds.workloads, async (data, broker) => {
    const run = await workload.prepare(data);
    const before = ownCpuUs() + brokerCpuUs(broker);
    await run();
    return [ownCpuUs() + brokerCpuUs(broker) + data.otherCpuUs - before];
  });
  return rowOf(through, through === 'CLI' ? what : `${calls}: ${what}`, size, growth, cpuUs);
}

/** Only the broker's CPU counts. */
async function measureRoutes(options: BenchOptions): Promise<Row[]> {
  const size = scaled(routeSize, options);
  const cpuUs = await atBothSizes(options, size, rounds.routes, (data, broker) =>
    sendAll(data, async (send) => {
      const before = brokerCpuUs(broker);
      await send();
      // The kernel adds to a thread's time only when it sleeps. What a request leaves to the background counts too.
      let [earlier, after] = [-1, brokerCpuUs(broker)];
      for (let waits = 0; after !== earlier && waits < 100; waits++) {
        await setTimeout(3);
        [earlier, after] = [after, brokerCpuUs(broker)];
      }
      return after - before;
    }),
  );
  const steps = await routeSteps();
  return steps.map(({ line }, at) => rowOf('HTTP', `${at}. ${line.slice(0, 100)}`, size, growthOf(line), cpuUs[at]));
}

export const growth: BenchCase = {
  id: 'growth',
  async run(options) {
    const interfaces = ['TypeScript', 'Python', 'HTTP', 'CLI'];
    const named = interfaces.filter((name) => options.only.includes(name));
    const words = options.only.filter((word) => !interfaces.includes(word));
    const includes = (through: string): boolean => named.length === 0 || named.includes(through);
    const rows = includes('HTTP') && words.length === 0 ? await measureRoutes(options) : [];
    const measureAll = async (through: string, workloads: readonly Workload[]): Promise<void> => {
      for (const workload of includes(through) ? workloads : []) {
        const text = `${workload.calls}: ${workload.what}`;
        if (words.length > 0 && !words.some((word) => text.includes(word))) continue;
        const row = await measureWorkload(options, through, workload);
        process.stderr.write(`${through} ${row.workload}: ${row.ratio.toFixed(1)} ${row.outgrows}\n`);
        rows.push(row);
      }
    };
    await measureAll('TypeScript', [...taskWorkloads, ...clientWorkloads]);
    await measureAll('CLI', [...commandWorkloads, ...offlineWorkloads]);
    if (includes('Python')) {
      const folder = mkdtempSync(join(options.folder, 'python-'));
      const { workloads, end } = await pythonWorkloads(installPython(folder, null));
      await measureAll('Python', workloads).finally(end);
      rmSync(folder, { recursive: true });
    }
    return {
      name: 'growth',
      question: 'does any feature cost more than its work?',
      shape: { factor, tolerance },
      phases: [],
      facts: { 'workloads that outgrow their work': rows.filter(({ outgrows }) => outgrows !== '').length },
      table: rows.sort((a, b) => b.ratio / b.work - a.ratio / a.work),
    };
  },
};
