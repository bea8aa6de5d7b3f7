/** An application's test against a real broker that runs in the test process. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { startBroker } from 'lanemq';
import { LaneClient } from 'lanemq/client';

/** The code under test. */
async function placeOrder(client: LaneClient, customer: string, order: number): Promise<void> {
  await client
    .queue('orders')
    .partition(customer)
    .push({ order }, { transactionId: `order-${order}` });
}

test('an order that is placed twice is delivered once', async (t) => {
  const broker = await startBroker(); // A free port and a temporary directory.
  const client = new LaneClient(broker.url);
  t.after(async () => {
    await client.close();
    await broker.stop();
  });

  await placeOrder(client, 'customer-42', 9137);
  await placeOrder(client, 'customer-42', 9137);

  const messages = await client.queue('orders').batch(10).pop();
  const payloads = messages.map(({ data }) => data);
  assert.deepEqual(payloads, [{ order: 9137 }]);
});
