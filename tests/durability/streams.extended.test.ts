/**
 * Streams while their workers and the broker are killed again and again. Their results must equal those of a plain loop over the
 * stored messages: windows of the broker's time and of the events' own, keys that are spread over partitions, and a join.
 *
 *   LANEMQ_TEST_SLOW=1    kills for a minute (5 seconds by default)
 *   LANEMQ_TEST_CRASH_SEED     the seed of a run that failed
 */
import assert from 'node:assert/strict';
import { type ChildProcess, fork } from 'node:child_process';
import { join } from 'node:path';
import { it } from 'node:test';
import { LaneClient, LaneError, type PushEntry, type QueueBuilder } from '@lanemq/client';
import { repositoryRoot, sized } from '../support/broker-process.ts';
import { passed } from '../support/clock.ts';
import { Relay } from '../support/relay.ts';
import { chooseSeed, SeededRandom } from '../support/seeded-random.ts';
import { serving } from '../support/serving.ts';
import {
  expectedByDevice,
  expectedByKind,
  expectedJoin,
  expectedRevenue,
  makeReadings,
  type Order,
  type Payment,
  type Reading,
  type StoredEvent,
  texts,
} from './stream-events.ts';
import type { StreamTask } from './stream-worker.ts';

const seconds = sized(5, 60);
const seed = chooseSeed('LANEMQ_TEST_CRASH_SEED');
const repeat = `LANEMQ_TEST_CRASH_SEED=${seed} node --test dist/tests/durability/streams.extended.test.js`;
const workerMain = join(repositoryRoot, 'dist/tests/durability/stream-worker.js');
/** On a slow machine a restart may take most of the time. */
const killsMin = 5;
/** Time that streams have to come to an end after the last kill. */
const patienceMs = 180_000;

class Workers {
  readonly #url: string;
  readonly #running: ChildProcess[] = [];
  /** What workers said that ended by themselves. */
  readonly lastWords: string[] = [];

  constructor(url: string, count: number) {
    this.#url = url;
    for (let worker = 0; worker < count; worker++) this.#running.push(this.#start());
  }

  #start(): ChildProcess {
    const task: StreamTask = { url: this.#url };
    const worker = fork(workerMain, [JSON.stringify(task)], {
      execArgv: [],
      stdio: ['ignore', 'ignore', 'pipe', 'ipc'],
    });
    let said = '';
    worker.stderr?.on('data', (chunk: Buffer) => {
      said += chunk.toString();
    });
    worker.once('exit', (code) => {
      if (code !== null) this.lastWords.push(`a worker ended with ${code}: ${said.slice(-2000)}`);
    });
    return worker;
  }

  killOne(random: SeededRandom): void {
    const worker = random.integer(this.#running.length);
    this.#running[worker].kill('SIGKILL');
    this.#running[worker] = this.#start();
  }

  end(): void {
    for (const worker of this.#running) worker.kill('SIGKILL');
  }
}

/** All messages of a queue, as they are stored. */
async function stored<T>(client: LaneClient, queue: string): Promise<StoredEvent<T>[]> {
  const events: StoredEvent<T>[] = [];
  for (;;) {
    const reader = client.queue<T>(queue).group('audit').subscriptionMode('all');
    const messages = await reader.batch(10_000).partitions(64).wait(false).pop();
    if (messages.length === 0) return events;
    await client.ack(messages);
    for (const { partition, createdAt, data } of messages) {
      events.push({ partition, storedMs: Date.parse(createdAt), data });
    }
  }
}

/** Pushes until the broker has answered. The transactionIds make it harmless. */
async function pushed<T>(queue: QueueBuilder<T>, entries: readonly PushEntry<T>[]): Promise<void> {
  for (;;) {
    try {
      await queue.pushMany(entries);
      return;
    } catch (error) {
      if (!(error instanceof LaneError) || !error.retriable) throw error;
    }
  }
}

/** Pushes orders and payments until the time is over, whatever is killed meanwhile. */
async function trade(client: LaneClient, random: SeededRandom, isOver: () => boolean): Promise<void> {
  const orders = client.queue<Order>('orders');
  const payments = client.queue<Payment>('payments');
  for (let number = 0; !isOver();) {
    const placed = Array.from({ length: random.between(1, 20) }, () => {
      const order = ++number;
      const value = { order, shop: `shop-${random.integer(7)}`, cents: random.integer(1000) };
      return { partition: `customer-${random.integer(40)}`, value, transactionId: `order-${order}` };
    });
    const paid = placed
      .filter(() => random.chance(70))
      .map(({ value: { order } }) => {
        return {
          partition: `bank-${order % 5}`,
          value: { order, payment: order * 2 },
          transactionId: `payment-${order}`,
        };
      });
    // A payment may come before its order.
    const isPaidFirst = random.chance(30) && paid.length > 0;
    if (isPaidFirst) await pushed(payments, paid);
    await pushed(orders, placed);
    await passed(random.integer(40));
    if (!isPaidFirst && paid.length > 0) await pushed(payments, paid);
  }
}

it('streams give the results of a plain loop, whatever is killed', { timeout: 600_000 }, async (context) => {
  const random = new SeededRandom(seed);
  context.diagnostic(`repeat with: ${repeat}`);
  await serving(
    { args: ['--segment-bytes', '1MiB', '--snapshot-log-bytes', '512KiB'] },
    async (broker) => {
      const relay = await Relay.start(() => broker.client.port);
      const client = new LaneClient({ urls: [relay.url], retryDelayMillis: 50, logger: null });
      for (const step of makeReadings(random, seconds * 10)) await client.queue<Reading>('readings').pushMany(step);
      const workers = new Workers(relay.url, 2);
      try {
        const endsAtMs = performance.now() + seconds * 1000;
        let kills = 0;
        const isOver = () => performance.now() > endsAtMs && kills >= killsMin;
        const trading = trade(client, new SeededRandom(seed + 1), isOver);
        for (; !isOver(); kills++) {
          await passed(random.between(200, 1500));
          if (random.chance(50)) workers.killOne(random);
          else await broker.killAndRestart();
        }
        await trading;
        const [orders, payments, readings] = [
          await stored<Order>(client, 'orders'),
          await stored<Payment>(client, 'payments'),
          await stored<Reading>(client, 'readings'),
        ];
        const expected = {
          revenue: expectedRevenue(orders),
          'by-device': expectedByDevice(readings),
          'by-kind': expectedByKind(readings),
          joined: expectedJoin(orders, payments),
        };
        const lastAtMs = performance.now() + patienceMs;
        for (const [queue, results] of Object.entries(expected)) {
          const seen: StoredEvent<unknown>[] = [];
          while (seen.length < results.length && performance.now() < lastAtMs) {
            assert.deepEqual(workers.lastWords, []);
            seen.push(...(await stored(client, queue)));
            await passed(100);
          }
          // Nothing may follow.
          await passed(500);
          seen.push(...(await stored(client, queue)));
          assert.deepEqual(texts(seen.map(({ data }) => data)), texts(results), queue);
        }
        const counts = Object.entries(expected).map(([queue, results]) => `${results.length} of ${queue}`);
        context.diagnostic(`${kills} kills, ${orders.length} orders; results: ${counts.join(', ')}`);
      } finally {
        workers.end();
        await client.close();
        await relay.close();
      }
    },
    `repeat with: ${repeat}`,
  );
});
