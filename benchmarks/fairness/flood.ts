/** One customer floods a queue, and others push one job each. Their wait runs from the push call to the handler. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { LaneClient } from '@lanemq/client';
import { broker, redis } from '../application/servers.ts';
import { systems } from '../application/systems.ts';
import type { BenchOptions } from '../options.ts';
import { hasRedis } from '../support/redis-server.ts';
import { median, type Part, row, scaled, skipped, slots, withAccounts } from './target.ts';

const customers = 50;
const handlerMs = 10;
const pushesInFlight = 200;

interface Contender {
  readonly name: string;
  readonly system: 'LaneMQ' | 'BullMQ' | 'GroupMQ';
  readonly hasAccounts?: true;
}

const contenders: readonly Contender[] = [
  { name: 'LaneMQ with accounts', system: 'LaneMQ', hasAccounts: true },
  { name: 'LaneMQ without', system: 'LaneMQ' },
  { name: 'BullMQ', system: 'BullMQ' },
  { name: 'GroupMQ', system: 'GroupMQ' },
];

async function medianWaitMs(options: BenchOptions, { system, hasAccounts }: Contender, jobs: number): Promise<number> {
  const folder = mkdtempSync(join(options.folder, 'flood-'));
  const server = await (system === 'LaneMQ' ? broker : redis)({ ...options, folder });
  if (hasAccounts) {
    const client = new LaneClient(`http://127.0.0.1:${server.port}`);
    await client.queue('jobs').configure(withAccounts);
    await client.close();
  }
  const queue = await systems[system](server.port, 'jobs');
  let next = 0;
  const pushFlood = async (): Promise<void> => {
    while (next < jobs) await queue.push(`flood:${next++}`, { sentAtMs: 0, text: 'flood' });
  };
  await Promise.all(Array.from({ length: pushesInFlight }, pushFlood));
  const waits: number[] = [];
  let begun = 0;
  const stop = queue.consume(slots, async ({ sentAtMs, text }) => {
    begun++;
    if (text !== 'flood') waits.push(performance.now() - sentAtMs);
    await sleep(handlerMs);
  });
  // By then the worker is warm, and prefetches as much as it will.
  while (begun < jobs / 20) await sleep(10);
  for (let i = 0; i < customers; i++) {
    await Promise.all([queue.push(`customer-${i}:0`, { sentAtMs: performance.now(), text: '' }), sleep(handlerMs)]);
  }
  while (waits.length < customers) await sleep(10);
  await stop();
  await queue.close();
  await server.end();
  rmSync(folder, { recursive: true });
  return median(waits);
}

function chartOf(waits: ReadonlyMap<string, number>, jobs: number): string {
  const pixelsPerMs = 460 / Math.max(...waits.values());
  const bars = [...waits].map(([name, ms], i) => {
    const [y, width] = [58 + 24 * i, Math.max(2, Math.round(ms * pixelsPerMs))];
    return `<text x="12" y="${y + 13}">${name}</text>
<rect x="170" y="${y}" width="${width}" height="16" fill="${i === 0 ? '#1f6feb' : '#9aa4af'}"/>
<text x="${176 + width}" y="${y + 13}">${ms.toLocaleString('en', { maximumSignificantDigits: 2 })} ms</text>`;
  });
  const title = `Median wait of ${customers} other customers during a flood (less is better)`;
  return `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 740 ${64 + 24 * waits.size}" font-family="sans-serif" font-size="13">
<title>${title}</title>
<rect width="100%" height="100%" fill="#fff"/>
<text x="12" y="24" font-weight="bold">${title}</text>
<text x="12" y="42">One customer has pushed ${jobs.toLocaleString('en')} independent jobs of ${handlerMs} ms; concurrency ${slots}</text>
${bars.join('\n')}
</svg>
`;
}

export const flood: Part = async (options) => {
  const jobs = scaled(options, 20_000);
  const waits = new Map<string, number>();
  for (const each of contenders) {
    if (hasRedis || each.system === 'LaneMQ') waits.set(each.name, await medianWaitMs(options, each, jobs));
  }
  if (options.chartFile !== null) writeFileSync(options.chartFile, chartOf(waits, jobs));
  const [fair, plain] = waits.values();
  return [
    ...[...waits].map(([name, ms]) => row(`median wait of the others, ms: ${name}`, ms)),
    ...(hasRedis ? [] : [skipped('BullMQ and GroupMQ', 'redis-server')]),
    row('wait without accounts / with', plain / fair, { min: 100 }),
  ];
};
