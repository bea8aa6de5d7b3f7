/** A transaction acks an order and pushes its invoice atomically. */
import { LaneClient, type Message } from 'lanemq/client';

await using client = new LaneClient(process.env['LANEMQ_URL'] ?? 'http://127.0.0.1:6632');
const orders = client.queue<{ order: string }>('orders-to-charge');
const invoices = client.queue<{ order: string }>('invoices-to-send');

async function bill(message: Message<{ order: string }>): Promise<void> {
  const { order } = message.data;
  // Charge the card here, with the order number as the payment service's idempotency key.
  const { status } = await client
    .transaction()
    .ack(message)
    .push(invoices.partition(message.partition), { order }, { transactionId: `invoice-of-${order}` })
    .commit({ onDuplicate: 'ack' });
  console.log(`${order}: invoice ${status === 'duplicate' ? 'exists' : 'written'}`);
}

await orders.partition('customer-42').push({ order: '9137' });
const billing = orders.group('billing').subscriptionMode('all');
const worker = billing.each().limit(1);

// One worker stalls past its lease, another bills the order, and then the first one resumes.
const [stalled] = await billing.leaseSeconds(1).pop();
await worker.consume(bill);
await bill(stalled);

// A replay writes no second invoice either.
await billing.seek({ toBeginning: true });
await worker.consume(bill);
console.log(`${(await invoices.fetch('customer-42')).get('customer-42')?.records.length} invoice`);
