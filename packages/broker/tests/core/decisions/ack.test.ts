import assert from 'node:assert/strict';
import { it } from 'node:test';
import type * as Json from '@lanemq/protocol';
import { type Delivery, HttpMachine } from '../../simulation/links/http-machine.ts';

/** Each passes the messages that the group has yet to ack. */
const passes: Record<string, (broker: HttpMachine) => Promise<unknown>> = {
  'a seek': (broker) => broker.call('POST', 'consumer-groups/g/queues/q/seek', { toEnd: true }),
  async 'an expiry'(broker) {
    await broker.configure('q', { ttl: 1 });
    await broker.pass(2);
    assert.deepEqual(await broker.pop('q'), []);
  },
};

for (const [name, pass] of Object.entries(passes)) {
  it(`the ack of an ended lease is no repeat for a message that ${name} has passed`, async (t) => {
    const broker = await new HttpMachine().start();
    t.after(() => broker.cutPower());
    const ack = async ({ transactionId, partitionId, leaseId }: Delivery, status = 'completed'): Promise<boolean> => {
      const item = { transactionId, partitionId, leaseId, consumerGroup: 'g', status };
      return (await broker.call<Json.AckResult[]>('POST', 'ack', item))[0].success;
    };
    await broker.call('POST', 'push', { items: [1, 2, 3].map((payload) => ({ queue: 'q', payload })) });
    const [completed, failed, passed] = await broker.pop('q');
    assert.deepEqual([await ack(completed), await ack(failed, 'dlq')], [true, true]);
    await pass(broker);
    assert.deepEqual([await ack(completed), await ack(passed)], [true, false]);
  });
}
