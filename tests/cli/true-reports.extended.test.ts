/** What commands, lists and metrics tell an operator is true. */
import assert from 'node:assert/strict';
import { readdirSync } from 'node:fs';
import { Readable } from 'node:stream';
import { after, before, describe, it } from 'node:test';
import { LaneClient } from '@lanemq/client';
import { limits } from '@lanemq/protocol';
import type { Tools } from '../../packages/broker/src/cli/command.ts';
import type * as cli from '../../packages/broker/src/cli/run.ts';
import { BackgroundWork } from '../support/background-work.ts';
import type { Message } from '../support/broker-client.ts';
import { brokerModule } from '../support/broker-module.ts';
import { BrokerProcess } from '../support/broker-process.ts';
import { EdgeClient } from '../support/edge-client.ts';
import { clock } from '../support/manual-clock.ts';

const { run } = await brokerModule<typeof cli>('cli/run.js');
const minute = 60_000;

describe('reports', () => {
  let broker: BrokerProcess;
  let client: LaneClient;
  before(async () => {
    broker = await BrokerProcess.pooled({ clock });
    client = new LaneClient(broker.url);
  });
  after(async () => {
    await client.close();
    await broker.dispose();
  });

  /** What a person sees. */
  async function lanemq(...args: string[]): Promise<string> {
    const lines: string[] = [];
    const print = (line: string) => void lines.push(line);
    const terminal = { out: print, err: print, columns: 200, ask: null, lines: Readable.from([]) };
    await run(args, { LANEMQ_URL: broker.url }, terminal, { version: '0.0.0' } as Tools);
    return lines.join('\n');
  }

  it('jobs cancel spares the jobs that are enqueued or fail during its question', async () => {
    const queue = client.queue('asked');
    await queue.configure({ forgetAfterSeconds: 3600 });
    const lease = async (lane: string) => {
      await queue.partition(lane).push({ task: 'index' });
      return queue.partition(lane).pop();
    };
    const older = await lease('a');
    await client.ack(await lease('b'), 'dlq');
    const lines: string[] = [];
    const print = (line: string) => void lines.push(line);
    const ask = async (): Promise<string> => {
      for (const job of [older, await lease('c')]) await client.ack(job, 'dlq');
      return 'yes';
    };
    const args = ['jobs', 'cancel', '--queue', 'asked', '--phase', 'failed'];
    const terminal = { out: print, err: print, columns: 200, ask, lines: null };
    await run(args, { LANEMQ_URL: broker.url }, terminal, { version: '0.0.0' } as Tools);
    assert.deepEqual(lines, ['1 job would be cancelled in asked', '1 job cancelled in asked']);
    assert.equal((await queue.partition('b').dlq().get()).total, 0);
    await queue.delete();
  });

  async function metric(start: string): Promise<number> {
    const lines = String((await broker.client.request('GET', '/metrics/prometheus')).bytes).split('\n');
    return Number(lines.find((line) => line.startsWith(start))?.split(' ')[1]);
  }

  it('queue/v1 lags from the due time on, in its depth, its metrics and the status', async () => {
    const edges = new EdgeClient(broker);
    const [jobs, ledger] = [await edges.newQueue(1), await edges.newQueue(1)];
    await edges.enqueue(jobs, [{ key: '', seq: clock.nowMs() + 60 * minute }]);
    await edges.enqueue(ledger, [{ key: '', seq: '9007199254740993' }], '?longs=string');
    const lagOf = async (queue: string) => Math.round((await edges.get(`${queue}/depth`)).lagMs / minute);
    await clock.jump(30 * minute);
    assert.deepEqual([await lagOf(jobs), await lagOf(ledger)], [0, 30]);
    await edges.send('PUT', `${ledger}/disable`);
    assert.match(await lanemq('status'), /no alerts/);

    await clock.jump(40 * minute);
    assert.equal(await lagOf(jobs), 10);
    const database = jobs.split('/')[4];
    assert.match(await lanemq('status'), new RegExp(`1 alert[^]*${database}/q lags by (9|10)`));
    assert.equal(await metric(`lanemq_sorted_queue_messages{database="${database}"`), 1);
    assert.equal(Math.round((await metric(`lanemq_sorted_queue_lag_seconds{database="${database}"`)) / 60), 10);
  });

  it('cancelled messages are no lag', async () => {
    const { admin } = client;
    await broker.client.configure('cancels', { accountSeparator: ':' });
    await broker.client.configure('unread', {});
    await broker.client.pop('cancels', { group: 'g', mode: 'all' });
    for (const queue of ['cancels', 'unread']) {
      const lane = client.queue(queue).partition('acme:1');
      await lane.push(0, { transactionId: 'old' });
      await clock.jump(10 * minute);
      for (const id of ['kept', 'late']) await lane.push(0, { transactionId: id });
      for (const id of ['old', 'late']) await lane.cancel(id);
      if (queue === 'unread') continue;
      const group = (await admin.listConsumerGroups()).find(({ name }) => name === 'g');
      assert.deepEqual([group?.totalLag, group?.maxTimeLag], [1, 0]);
    }
    for (const queue of ['cancels', 'unread']) {
      assert.equal((await broker.client.queueRow(queue))?.messages.pending, 1, queue);
      assert.equal((await admin.getQueueDepth(queue, 'g')).pending, 1, queue);
      assert.equal(await metric(`lanemq_group_pending{queue="${queue}"`), 1, queue);
    }
    assert.equal((await admin.why('cancels', 'acme:1', 'g')).groups[0].behind, 0);
    assert.equal((await client.queue('cancels').account('acme').get()).groups[0].lag, 1);
    assert.match(await lanemq('status'), /no active consumers in group g on cancels: 1 message,/);
    await client.queue('cancels').partition('acme:1').cancel('kept');
    assert.doesNotMatch(await lanemq('status'), /cancels/);
  });

  it('why names the failure at which a message is dead-lettered', async () => {
    for (const [queue, options, expected] of [
      ['retries', { retryLimit: 2 }, 7],
      ['deliveries', { retryLimit: 9, maxDeliveries: 6 }, 6],
    ] as const) {
      await broker.client.configure(queue, options);
      await broker.client.pushAll(queue, 'a', [1]);
      const pop = async (): Promise<readonly Message[]> => {
        let messages: readonly Message[] = [];
        const isDelivered = async (): Promise<boolean> => {
          messages = await broker.client.pop(queue, { retryPolicy: 'backoff', leaseSeconds: 60 });
          return messages.length > 0;
        };
        await clock.advanceUntil(2 * minute, isDelivered, 'the message comes again');
        return messages;
      };
      for (let expired = 0; expired < 4; expired++) await pop();
      await broker.client.ack(await pop(), 'failed');
      assert.match(await lanemq('why', queue, 'a'), new RegExp(`failed 5 times.* reaches ${expected} failures`));
      for (let failures = 5; failures < expected; failures++) await broker.client.ack(await pop(), 'failed');
      assert.equal((await broker.client.deadLetters({ queue })).total, 1);
    }
  });

  it('find says when it has not searched every message', async () => {
    assert.equal(await lanemq('find', 'order-1'), 'no matches');
    await client.queue('orders').partition('a').push(0, { transactionId: 'order-1' });
    await broker.client.pushAll('orders', 'b', Array(limits.messagesScannedMax + 1).fill(0));
    assert.match(
      await lanemq('find', 'order-1'),
      /no matches so far\nonly the newest .*\n.*lanemq message QUEUE LANE order-1/,
    );
    assert.match(await lanemq('find', 'order-1', '-o', 'json'), /only the newest/);
    assert.match(await lanemq('message', 'orders', 'a', 'order-1'), /order-1/);
  });

  it('status warns before the key-value store refuses writes', async () => {
    const value = 'x'.repeat(limits.kvValueBytesMax - 2);
    const keys = Math.ceil((0.9 * limits.kvBytesMax) / limits.kvValueBytesMax);
    for (let from = 0; from < keys; from += 100) {
      const operations = Array.from({ length: 100 }, (_, n) => ({
        op: 'put',
        ns: 'n',
        key: `k${from + n}`,
        value,
        ttlSeconds: 60,
      }));
      assert.equal((await broker.client.request('POST', '/api/v1/kv', { json: { operations } })).status, 200);
    }
    assert.match(await lanemq('status'), /keys and values use 9\d% of their limit/);
    await clock.advanceUntil(
      minute,
      async () => !(await lanemq('status')).includes('keys and values'),
      'the keys expire',
    );
  });
});

it('a lane that has failed for long is still reported after a restart from a snapshot', async (t) => {
  using background = new BackgroundWork();
  const broker = await BrokerProcess.start({
    clock,
    nodeArgs: background.nodeArgs,
    env: { LANEMQ_SEGMENT_BYTES: '4MiB' },
  });
  let client = new LaneClient(broker.url);
  t.after(() => client.close().then(() => broker.dispose()));
  const failing = async () => (await client.admin.listConsumerGroups()).find(({ failing }) => failing)?.failing?.lanes;
  const fail = async () => {
    const [message] = await client.queue('q').pop();
    await client.ack(message, 'failed', { delayMs: 2 * minute });
  };
  await client.queue('q').push(1);
  await fail();
  // The index of a sealed segment is on disk.
  for (let n = 0; n < 10; n++) await client.queue('filler').push('x'.repeat(1_000_000));
  await clock.jump(minute + 1000);
  assert.equal(await failing(), 1);
  background.triggerSnapshot();
  const files = () => readdirSync(broker.dataFolder, { recursive: true, encoding: 'utf8' });
  await clock.advanceUntil(200, async () => files().some((name) => name.endsWith('.snap')), 'a snapshot is taken');
  await client.close();
  await broker.restart();
  client = new LaneClient(broker.url);
  assert.equal(await failing(), 1);
  await clock.jump(minute);
  await fail();
  assert.equal(await failing(), 1);
});
