import { LaneClient } from 'lanemq/client';

const client = new LaneClient(process.env['LANEMQ_URL'] ?? 'http://127.0.0.1:6632');
await client
  .queue<{ order: string; event: string }>('shop-orders')
  .concurrency(10) // Ten customers in parallel, each in order.
  .each()
  .consume(async ({ partition, data }) => {
    // Return to ack. Throw to retry with backoff; only this customer waits.
    if (data.event === 'paid') console.log(`charging ${data.order}`);
    console.log(`${partition}: ${data.order} ${data.event}, done`);
  });
