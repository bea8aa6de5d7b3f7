/** Retention does not wait for a group in partitions that it has never popped, so its first pop there says what it may have missed. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { BrokerProcess } from '../support/broker-process.ts';
import { eventually } from '../support/clock.ts';
import { ManualClock } from '../support/manual-clock.ts';

it('the first pop of a partition is told that retention has not waited there', async (t) => {
  const clock = new ManualClock();
  const broker = await BrokerProcess.start({ clock, env: { LANEMQ_SHARDS: '1' } });
  t.after(() => broker.dispose());
  const { client } = broker;
  const warningOf = async (group: string, place: string): Promise<string> => {
    const target = `/api/v1/pop/queue/${place}?consumerGroup=${group}&subscriptionMode=all`;
    const { status, headers } = await client.request('GET', target);
    assert.ok(status < 300);
    return String(headers['lanemq-warning'] ?? '');
  };
  await client.configure('q', { completedRetentionSeconds: 1, partitionIdleSeconds: 86_400 });
  for (const group of ['early', 'widening']) assert.equal(await warningOf(group, 'q/partition/asked'), '');
  await client.push([{ queue: 'q', partition: 'other', payload: 1 }]);
  const popped = await client.request('GET', '/api/v1/pop/queue/q?autoAck=true');
  assert.equal(popped.status, 200);
  const isDeleted = async (): Promise<boolean> => {
    await clock.advance(60_000);
    const json = { entries: [{ queue: 'q', partition: 'other', offset: 1 }] };
    return (await client.request('POST', '/api/v1/fetch', { json })).body.entries[0].logStartOffset === 1;
  };
  await eventually(isDeleted, 60_000, 'retention deletes the message');

  assert.match(await warningOf('early', 'q/partition/other'), /may have missed messages .* partition "other"/);
  assert.equal(await warningOf('early', 'q/partition/other'), '');
  assert.match(await warningOf('widening', 'q'), /may have missed messages/);
  assert.equal(await warningOf('widening', 'q'), '');
  await warningOf('late', 'q/partition/asked');
  await clock.advance(60_000);
  assert.equal(await warningOf('late', 'q/partition/other'), '', 'the message is older than the group');
});
