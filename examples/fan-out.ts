/** Three consumer groups that each receive every event. */
import { LaneClient } from 'lanemq/client';

await using client = new LaneClient(process.env['LANEMQ_URL'] ?? 'http://127.0.0.1:6632');
const placed = client.queue<{ order: string }>('orders-placed');

await placed.partition('customer-42').pushMany([{ value: { order: '9137' } }, { value: { order: '9138' } }]);

for (const group of ['billing', 'mail', 'search']) {
  const consumer = placed.group(group).subscriptionMode('all').limit(2).each();
  await consumer.consume(({ data }) => console.log(`${group} got ${data.order}`));
}

for (const { name, queueName, totalLag } of await client.admin.listConsumerGroups()) {
  if (queueName === placed.name) console.log(`${name} lag: ${totalLag}`);
}
