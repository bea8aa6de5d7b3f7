/**
 * Time to ready and idle memory with some retained messages, and with ten times as many in the same partitions. The broker's
 * clock is moved 13 hours ahead first: deduplication keys have expired then, and an erasure pass has packed the whole log.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { pathToFileURL } from 'node:url';
import { LaneClient } from '@lanemq/client';
import { brokerEntry } from '../../scripts/lib/broker-child.ts';
import type { BenchOptions } from '../options.ts';
import { BenchBroker } from '../support/bench-broker.ts';
import { orderEvent } from '../support/order-events.ts';
import type { BenchCase } from './case.ts';

const itemsPerPush = 1000;
const starts = 5;
const idleMs = 1000;
const aheadUs = 13 * 3600 * 1_000_000;

const moveClock = `data:text/javascript,${encodeURIComponent(`
  import { hostSources } from '${new URL('./system-clock.js', pathToFileURL(brokerEntry))}';
  for (const name of ['wallUs', 'uptimeUs']) {
    const read = hostSources[name];
    hostSources[name] = () => read() + ${aheadUs};
  }
`)}`;

export const longHistory: BenchCase = {
  id: 'history',
  async run(options) {
    const messages = options.messages ?? 4_000_000;
    const partitions = options.partitions ?? 20_000;
    const short = await measure(options, Math.ceil(messages / 10), partitions);
    const long = await measure(options, messages, partitions);
    return {
      name: 'history',
      question: 'start-up at ten times the retained messages, median of the starts',
      shape: { partitions, starts },
      phases: [],
      table: [short, long],
      facts: { readyRatio: long.readyMs / short.readyMs, idleMemoryRatio: long.idleRssMb / short.idleRssMb },
    };
  },
};

async function measure(options: BenchOptions, messages: number, partitions: number) {
  const nodeArgs = [...options.nodeArgs];
  const broker = await BenchBroker.start({ ...options, nodeArgs });
  const client = new LaneClient(broker.url);
  for (let from = 0; from < messages; from += itemsPerPush) {
    const items = Array.from({ length: Math.min(itemsPerPush, messages - from) }, (_, i) => ({
      partition: `customer-${(from + i) % partitions}`,
      value: orderEvent(from + i),
    }));
    await client.queue('orders').pushMany(items);
  }
  await client.close();
  nodeArgs.push('--import', moveClock);
  await broker.restart('stop');
  const ageUs = async (): Promise<number> => ((await broker.metrics()).get('erasureAgeSeconds') ?? 0) * 1_000_000;
  do await sleep(idleMs);
  while ((await ageUs()) > aheadUs / 2);
  const readyMs: number[] = [];
  const rssMb: number[] = [];
  for (let start = 0; start < starts; start++) {
    readyMs.push(await broker.restart('stop'));
    await sleep(idleMs);
    rssMb.push(broker.rssBytes() / 1024 ** 2);
  }
  await broker.end();
  const median = (values: number[]): number => values.sort((a, b) => a - b)[values.length >> 1];
  return { messages, readyMs: median(readyMs), idleRssMb: median(rssMb) };
}
