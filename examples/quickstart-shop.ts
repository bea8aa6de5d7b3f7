/** The shop: tells what happens to an order, in the lane of its customer. */
import { LaneClient } from 'lanemq/client';

interface OrderEvent {
  readonly order: string;
  readonly event: 'created' | 'paid' | 'shipped';
}

const { LANEMQ_URL = 'http://127.0.0.1:6632' } = process.env;
const client = new LaneClient(LANEMQ_URL);
const orders = client.queue<OrderEvent>('shop-orders');

const [customer = 'customer-42', order = '9137'] = process.argv.slice(2);
for (const event of ['created', 'paid', 'shipped'] as const) {
  // Resolves when the event is on disk. Its transactionId names it: pushed again within an hour, it is not stored again.
  // When it throws, this program ends and the later events are not pushed: run it again, and it goes on where it was.
  const { status } = await orders.partition(customer).push({ order, event }, { transactionId: `${order}-${event}` });
  process.stdout.write(`${customer}: ${order} ${event}, ${status}\n`);
}
