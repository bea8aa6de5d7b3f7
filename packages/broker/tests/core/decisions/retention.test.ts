/** Completed retention waits for an unregistered group in the partitions that it has asked for, and in no others. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { HttpMachine } from '../../simulation/links/http-machine.ts';

for (const shards of [1, 3]) {
  for (const isEmptied of [false, true]) {
    it(`a pop of ${isEmptied ? 'an empty' : 'a missing'} partition keeps its next message (shards: ${shards})`, async () => {
      const broker = await new HttpMachine(shards).start();
      await broker.configure('q', { completedRetentionSeconds: 1, partitionIdleSeconds: 86_400 });
      const pushAndConsume = async (n: number): Promise<void> => {
        for (const partition of ['asked', 'other']) {
          await broker.call('POST', 'push', { items: [{ queue: 'q', partition, payload: { n } }] });
          await broker.ack(await broker.pop('q', { consumerGroup: 'fast' }));
        }
        await broker.pass(400);
      };
      const kept = async (partition: string): Promise<number> => {
        const { entries } = await broker.call<{ entries: { highWatermark: number; logStartOffset: number }[] }>(
          'POST',
          'fetch',
          { entries: [{ queue: 'q', partition, offset: 0 }] },
        );
        return entries[0].highWatermark - entries[0].logStartOffset;
      };
      if (isEmptied) await pushAndConsume(0);
      assert.deepEqual(await broker.pop('q/partition/asked'), []);
      broker.cutPower();
      await broker.start();
      await pushAndConsume(1);
      assert.deepEqual([await kept('asked'), await kept('other')], [1, 0]);
      await broker.ack(await broker.pop('q/partition/asked'));
      await broker.pass(10);
      assert.equal(await kept('asked'), 0);
    });
  }
}

for (const shards of [1, 3]) {
  it(`a group gets the next message of each of many partitions that it has popped (shards: ${shards})`, async () => {
    const broker = await new HttpMachine(shards).start();
    await broker.configure('q', { completedRetentionSeconds: 1 });
    await broker.pop('q', { consumerGroup: 'fast' });
    const names = Array.from({ length: 50 * shards }, (_, i) => `p${i}`);
    for (const name of names) assert.deepEqual(await broker.pop(`q/partition/${name}`), []);
    // Long enough for the deletion of idle partitions.
    await broker.pass(400);
    const items = [...names, 'other'].map((partition) => ({ queue: 'q', partition, payload: { n: 1 } }));
    await broker.call('POST', 'push', { items });
    for (let left = items.length; left > 0;) {
      const messages = await broker.pop('q', { consumerGroup: 'fast', partitions: '20' });
      await broker.ack(messages);
      left -= messages.length;
    }
    broker.cutPower();
    await broker.start();
    await broker.pass(400);
    for (const name of names) assert.equal((await broker.pop(`q/partition/${name}`)).length, 1, name);
    assert.deepEqual(await broker.pop('q/partition/other'), []);
  });
}

it('a group whose first lease has expired gets its message again', async () => {
  const broker = await new HttpMachine().start();
  await broker.configure('q', { completedRetentionSeconds: 1, leaseTime: 1 });
  await broker.call('POST', 'push', { items: [{ queue: 'q', partition: 'p', payload: { n: 1 } }] });
  assert.equal((await broker.pop('q/partition/p')).length, 1);
  await broker.ack(await broker.pop('q', { consumerGroup: 'fast' }));
  await broker.pass(400);
  assert.equal((await broker.pop('q/partition/p')).length, 1);
});

const itemsFor = (names: string[], n: number) => names.map((partition) => ({ queue: 'q', partition, payload: { n } }));

/** Each leaves the group `g` without a position in these partitions, which it has popped by name. */
const withoutPosition: Record<string, (broker: HttpMachine, names: string[]) => Promise<unknown>> = {
  async 'they were deleted'(broker, names) {
    await broker.configure('q', { completedRetentionSeconds: 1 });
    await broker.call('POST', 'push', { items: itemsFor(names, 1) });
    for (const name of names) {
      await broker.ack(await broker.pop(`q/partition/${name}`));
      await broker.call('DELETE', `resources/queues/q/partitions/${name}?force=true`);
    }
  },
  async 'retention was turned on'(broker, names) {
    await broker.configure('q');
    for (const name of names) await broker.pop(`q/partition/${name}`);
    await broker.configure('q', { completedRetentionSeconds: 1 });
  },
};

for (const [cause, prepare] of Object.entries(withoutPosition)) {
  for (const length of [1, 40]) {
    it(`a group that pops ${length} partitions by name gets their next messages after ${cause}`, async () => {
      const broker = await new HttpMachine().start();
      const names = Array.from({ length }, (_, i) => `p${i}`);
      await prepare(broker, names);
      await broker.call('POST', 'push', { items: itemsFor([...names, 'other'], 2) });
      for (const _ of [...names, 'other'])
        await broker.ack(await broker.pop('q', { consumerGroup: 'fast', partitions: 1 }));
      await broker.pass(400);
      for (const name of names) assert.equal((await broker.pop(`q/partition/${name}`)).length, 1, name);
      assert.deepEqual(await broker.pop('q/partition/other'), [], 'retention does not wait elsewhere');
    });
  }
}

it('retention waits for the default group in a missing partition that it has popped', async () => {
  const broker = await new HttpMachine().start();
  await broker.configure('q');
  const pop = () => broker.send('GET', 'pop/queue/q/partition/p');
  assert.equal((await pop()).status, 204);
  await broker.configure('q', { completedRetentionSeconds: 1 });
  await broker.call('POST', 'push', { items: [{ queue: 'q', partition: 'p', payload: { n: 1 } }] });
  await broker.ack(await broker.pop('q', { consumerGroup: 'fast' }));
  await broker.pass(400);
  assert.equal((await pop()).status, 200);
});

it('the names that a group awaits outlast a snapshot, and create no partitions', async () => {
  const broker = await new HttpMachine().start();
  await broker.configure('q', { completedRetentionSeconds: 1 });
  // Enough records for a snapshot.
  for (let i = 0; i < 1000; i++) await broker.pop(`q/partition/p${i}`);
  await broker.pass(10);
  assert.equal((await broker.call<{ partitionsTotal: number }>('GET', 'resources/queues/q')).partitionsTotal, 0);
  broker.cutPower();
  await broker.start();
  await broker.call('POST', 'push', { items: itemsFor(['p0', 'other'], 1) });
  await broker.ack(await broker.pop('q', { consumerGroup: 'fast', partitions: 2 }));
  await broker.pass(400);
  assert.equal((await broker.pop('q/partition/p0')).length, 1);
  assert.deepEqual(await broker.pop('q/partition/other'), []);
});

it('the names that a group awaits go with its queue when that is spread', async () => {
  const broker = await new HttpMachine(3).start();
  const names = Array.from({ length: 40 }, (_, i) => `p${i}`);
  for (const name of names) await broker.pop(`q/partition/${name}`);
  await broker.configure('q', { completedRetentionSeconds: 1 });
  await broker.call('POST', 'push', { items: itemsFor([...names, 'other'], 1) });
  for (const _ of [...names, 'other'])
    await broker.ack(await broker.pop('q', { consumerGroup: 'fast', partitions: 1 }));
  await broker.pass(400);
  for (const name of names) assert.equal((await broker.pop(`q/partition/${name}`)).length, 1, name);
  assert.deepEqual(await broker.pop('q/partition/other'), []);
});
