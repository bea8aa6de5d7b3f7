/** The billing: start as many of these as you like. A customer's events are with one of them at a time, in order. */
import { LaneClient } from 'lanemq/client';

interface OrderEvent {
  readonly order: string;
  readonly event: 'created' | 'paid' | 'shipped';
}

const { LANEMQ_URL = 'http://127.0.0.1:6632' } = process.env;
const client = new LaneClient(LANEMQ_URL);

/** Stands for a payment service that charges an order once, however often it is asked to. */
async function charge(order: string, signal: AbortSignal): Promise<void> {
  signal.throwIfAborted();
  process.stdout.write(`charging ${order}\n`);
}

await client
  .queue<OrderEvent>('shop-orders')
  .group('billing')
  .subscriptionMode('all') // Where a new group begins: with the oldest event, not only with what comes next.
  .concurrency(10) // Ten customers side by side.
  .each()
  .consume(async ({ partition, data }, { signal }) => {
    if (data.event === 'paid') await charge(data.order, signal);
    process.stdout.write(`${partition}: ${data.order} ${data.event}, done\n`);
  });
