import { LaneClient } from 'lanemq/client';

const client = new LaneClient(process.env['LANEMQ_URL'] ?? 'http://127.0.0.1:6632');
const orders = client.queue('shop-orders');
const [customer = 'customer-42', order = '9137'] = process.argv.slice(2);

for (const event of ['created', 'paid', 'shipped']) {
  // Resolves once the event is on disk. transactionId is a deduplication key, so retrying is safe.
  const { status } = await orders.partition(customer).push({ order, event }, { transactionId: `${order}-${event}` });
  console.log(`${customer}: ${order} ${event}, ${status}`);
}
