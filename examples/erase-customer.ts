/** Erases one customer from every queue that is partitioned by customer. */
import { LaneClient } from 'lanemq/client';

await using client = new LaneClient(process.env['LANEMQ_URL'] ?? 'http://127.0.0.1:6632');
const bills = client.queue<{ cents: number }>('bills');
const large = client.queue<{ cents: number }>('large-bills');
await bills.create();
await large.readFrom(bills.where('data.cents', '>', 1000));

for (const customer of ['anna', 'ben']) {
  const partition = bills.partition(customer);
  await partition.pushMany([{ value: { cents: 500 } }, { value: { cents: 9000 } }]);
  await client.timers.schedule(partition, `renewal-${customer}`, { cents: 700 }, { delay: '30d' });
  await client.kv.of({ queue: 'bills', partition: customer }).put('profile', 'city', 'Oslo', { forever: true });
}

const { messages, timers, keys, readers } = await bills.partition('anna').delete({ dryRun: true });
console.log(`anna: ${messages} messages, ${timers} timer, ${keys} key, read by ${readers.map(({ queue }) => queue)}`);

// Sources first, then their readers, whose partitions have the customer's name too.
for (const queue of [bills, large]) await queue.partition('anna').delete({ force: true });

for (const queue of [bills, large]) {
  for (const [customer, { records }] of await queue.fetch(['anna', 'ben'])) {
    console.log(`${queue.name}: ${records.length} of ${customer}`);
  }
}
