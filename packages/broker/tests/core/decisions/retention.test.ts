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
