/** A message is retried, dead-lettered and redriven. */
import { LaneClient } from 'lanemq/client';

await using client = new LaneClient(process.env['LANEMQ_URL'] ?? 'http://127.0.0.1:6632');
const payments = client.queue<{ cents: number; currency: string }>('payments');

await payments.configure({ retryLimit: 2, retryDelay: 100 }); // Retry after 100 and 200 ms.
const customer = payments.partition('customer-42');
await customer.push({ cents: 700, currency: 'DKK' });
await customer.push({ cents: 900, currency: 'EUR' });

const currencies = new Set(['EUR']);
const worker = payments.group('settlement').subscriptionMode('all').each();
const work = (deliveries: number) =>
  worker.limit(deliveries).consume(({ data, deliveryAttempt }) => {
    console.log(`${data.cents} ${data.currency}, attempt ${deliveryAttempt}`);
    if (!currencies.has(data.currency)) throw new Error(`unknown currency ${data.currency}`);
  });
await work(4);

const dlq = payments.dlq('settlement');
for (const { errorMessage } of (await dlq.get()).messages) console.log(`dead: ${errorMessage}`);

// Fix the cause, then redrive.
currencies.add('DKK');
await dlq.redrive({ error: 'unknown currency' });
await work(1);
console.log(`${(await dlq.get()).total} dead letters`);
