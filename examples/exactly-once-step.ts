/** Deduplication turns two deliveries into one output message. */
import { LaneClient, type Message } from 'lanemq/client';

await using client = new LaneClient(process.env['LANEMQ_URL'] ?? 'http://127.0.0.1:6632');
const orders = client.queue<{ order: string }>('paid-orders');
const invoices = client.queue('invoices');

async function invoice({ partition, data, deliveryAttempt }: Message<{ order: string }>): Promise<void> {
  const { status } = await invoices.partition(partition).push(data, { transactionId: `invoice-of-${data.order}` });
  console.log(`attempt ${deliveryAttempt}: ${status}`);
}

await orders.partition('customer-42').push({ order: '9137' });

// The first worker crashes before its ack. When its lease expires, a second worker gets the order.
const [unacked] = await orders.leaseSeconds(1).pop();
await invoice(unacked);
await orders.each().limit(1).consume(invoice);
