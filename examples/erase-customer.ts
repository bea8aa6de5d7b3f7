/** Erases one customer, with all of its partitions, from a queue and its reader. */
import { LaneClient } from 'lanemq/client';

await using client = new LaneClient(process.env['LANEMQ_URL'] ?? 'http://127.0.0.1:6632');
const bills = client.queue<{ cents: number }>('bills');
const large = client.queue<{ cents: number }>('large-bills');
await bills.configure({ accountSeparator: ':' });
await large.readFrom(bills.where('data.cents', '>', 1000));
await large.configure({ accountSeparator: ':' });

for (const name of ['anna:phone', 'anna:power', 'ben:phone']) {
  const partition = bills.partition(name);
  await partition.pushMany([{ value: { cents: 500 } }, { value: { cents: 9000 } }]);
  await client.timers.schedule(partition, `renewal-${name}`, { cents: 700 }, { delay: '30d' });
  await client.kv.of({ queue: 'bills', partition: name }).put('contract', 'city', 'Oslo', { forever: true });
}

const { messages, timers, keys, readers } = await bills.account('anna').delete({ dryRun: true });
console.log(`anna: ${messages} messages, ${timers} timers, ${keys} keys, read by ${readers.map(({ queue }) => queue)}`);

// Sources first, then their readers, whose partitions have the customer's name too.
for (const queue of [bills, large]) await queue.account('anna').delete({ force: true });

for (const queue of [bills, large]) {
  const { accounts } = await queue.accounts();
  console.log(`${queue.name}: ${accounts.map(({ account }) => account)}`);
}
