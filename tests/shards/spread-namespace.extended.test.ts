/** A worker of a namespace whose queues are spread over shards. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { LaneClient } from '@lanemq/client';
import { BrokerProcess } from '../support/broker-process.ts';
import { until } from '../support/clock.ts';

test('a group gets every message of later queues, spread or not, while it waits and after a stop', async () => {
  const broker = await BrokerProcess.pooled({ args: ['--shards', '3'] });
  const client = new LaneClient({ url: broker.url, logger: null });
  const create = async (name: string, spread: boolean) => {
    await client.queue(name).namespace('shop').configure({ spread });
    await client.queue(name).pushMany([...'123456'].map((partition) => ({ partition, value: 0 })));
  };
  try {
    const seen: string[] = [];
    const pool = client.queue().namespace('shop').group('g').concurrency(4).each();
    await pool.wait(false).pop();
    await create('a', true);
    const consuming = Promise.resolve(pool.limit(18).consume(({ queue }) => seen.push(queue)));
    const waits = async () => (await client.admin.listConsumers({ queue: 'a' })).consumers.some((row) => row.waiting);
    for (const name of 'bc') {
      await until(async () => seen.length === (name === 'b' ? 6 : 12) && (await waits()), 'the worker waits');
      await create(name, name === 'c');
    }
    await consuming;
    assert.equal(seen.join(''), 'aaaaaabbbbbbcccccc');
    await create('d', true);
    const rows = await client.admin.listConsumerGroups();
    assert.equal(rows.find(({ queueName }) => queueName === 'd')?.totalLag, 6);
    await assert.rejects(client.queue('d').configure({ retentionEnabled: true }), /removes nothing by itself/);
  } finally {
    await client.close();
    await broker.dispose();
  }
});
