/** How backlogged accounts divide the handler time of one SDK consumer. */
import { spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { type AccountChanges, LaneClient, LaneError } from '@lanemq/client';
import type { BenchOptions } from '../options.ts';
import { BenchBroker } from '../support/bench-broker.ts';
import { BenchCluster } from '../support/bench-cluster.ts';
import { type Part, type Row, row, scaled, skipped, slots, withAccounts } from './target.ts';

const backlog = 4000;
const refillMs = 250;

interface Customer {
  readonly jobMs: number;
  readonly settings?: AccountChanges;
}

interface Usage {
  handlerMs: number;
  /** Most handlers, or leases in a sample, at one time. */
  peak: number;
  leaseSeconds: number;
}

interface Load {
  readonly customers: readonly Customer[];
  readonly slots: number;
  readonly ms: number;
  /** Called after half of the time. */
  readonly fault?: () => Promise<unknown>;
}

async function work(urls: string[], { customers, slots, ms, fault }: Load): Promise<Usage[]> {
  const client = new LaneClient({ urls, logger: null, retryAttempts: 10 });
  const queue = client.queue<number>('jobs');
  const all = customers.map(() => ({ handlerMs: 0, peak: 0, leaseSeconds: 0, running: 0, begun: 0, pushed: 0 }));
  // A new cluster refuses accounts until all members have reported their release.
  while (!(await queue.configure(withAccounts).catch(ignoreRetriable))) await sleep(200);
  for (const [i, { settings = {} }] of customers.entries()) await queue.account(`${i}`).configure(settings);
  const refill = async (): Promise<void> => {
    for (const [value, each] of all.entries()) {
      const length = each.begun + backlog - each.pushed;
      if (length === 0) continue;
      await queue.pushMany(Array.from({ length }, () => ({ partition: `${value}:${each.pushed++}`, value })));
    }
    for (const { account, groups } of (await queue.accounts()).accounts) {
      const each = all[Number(account)];
      each.peak = Math.max(each.peak, groups[0]?.leasedPartitions ?? 0);
      each.leaseSeconds = groups[0]?.workerSeconds ?? 0;
    }
  };
  await refill();
  const endMs = performance.now() + ms;
  const handle = async ({ data }: { readonly data: number }): Promise<void> => {
    const [each, beganMs] = [all[data], performance.now()];
    each.begun++;
    each.peak = Math.max(each.peak, ++each.running);
    await sleep(Math.max(0, Math.min(customers[data].jobMs, endMs - beganMs)));
    each.running--;
    each.handlerMs += Math.max(0, Math.min(endMs, performance.now()) - beganMs);
  };
  const keepFull = async (): Promise<void> => {
    for (; performance.now() < endMs; await sleep(refillMs)) await refill().catch(ignoreRetriable);
  };
  await Promise.all([
    queue
      .concurrency(slots)
      .each()
      .consume(handle, { signal: AbortSignal.timeout(ms) }),
    keepFull(),
    fault && sleep(ms / 2).then(fault),
  ]);
  await client.close();
  return all;
}

function ignoreRetriable(error: unknown): void {
  if (!(error instanceof LaneError && error.retriable)) throw error;
}

async function onBroker(options: BenchOptions, load: Load): Promise<Usage[]> {
  const broker = await BenchBroker.start(options);
  const usage = await work([broker.url], load);
  await broker.end();
  return usage;
}

export const lengths: Part = async (options) => {
  const [longMs, ms] = [scaled(options, 60_000), scaled(options, 600_000)];
  const rows: Row[] = [];
  for (const jobMs of [50, 10]) {
    const [short, long] = await onBroker(options, { customers: [{ jobMs }, { jobMs: longMs }], slots, ms });
    const percent = (of: keyof Usage): number => (100 * short[of]) / (short[of] + long[of]);
    const jobs = `${jobMs} ms against ${longMs / 1000} s jobs`;
    rows.push(
      row(`${jobs}: % of handler time`, percent('handlerMs'), { min: 40, max: 60 }),
      row(`${jobs}: % of lease time`, percent('leaseSeconds')),
    );
  }
  return rows;
};

export const weights: Part = async (options) => {
  const customers = [1, 3].map((weight) => ({ jobMs: 50, settings: { weight } }));
  const rows: Row[] = [];
  for (const concurrency of [1, slots]) {
    const [one, three] = await onBroker(options, { customers, slots: concurrency, ms: scaled(options, 60_000) });
    const ratio = three.handlerMs / one.handlerMs;
    rows.push(row(`handler time of weight 3 / weight 1, concurrency ${concurrency}`, ratio, { min: 2.7, max: 3.3 }));
  }
  return rows;
};

const limit = 5;
const urgentAndOthers: readonly Customer[] = [
  { jobMs: 50, settings: { priority: 1, maxLeasedPartitions: limit } },
  { jobMs: 50 },
  { jobMs: 50 },
];

export const priority: Part = async (options) => {
  const ms = scaled(options, 60_000);
  const [urgent, a, b] = await onBroker(options, { customers: urgentAndOthers, slots, ms });
  return [
    row('most leases of a higher priority', urgent.peak, { max: limit }),
    row("the others' use of the remaining slots", (a.handlerMs + b.handlerMs) / ms / (slots - limit), { min: 0.9 }),
  ];
};

export const failover: Part = async (options) => {
  const measure = 'most leases of a higher priority, leader killed';
  if (spawnSync(process.env['NATS_SERVER'] ?? 'nats-server', ['-v']).status !== 0) {
    return [skipped(measure, 'nats-server')];
  }
  const folder = mkdtempSync(join(options.folder, 'fairness-'));
  const { owner, followers, nats } = await BenchCluster.start(options, folder);
  // The leases of a response that the fault loses last a minute, so the full run outlasts them.
  const load = { customers: urgentAndOthers, slots, ms: scaled(options, 150_000), fault: () => owner.kill() };
  const [urgent] = await work(
    followers.map(({ url }) => url),
    load,
  );
  for (const follower of followers) await follower.stop();
  await nats.end();
  rmSync(folder, { recursive: true });
  return [row(measure, urgent.peak, { max: limit })];
};
