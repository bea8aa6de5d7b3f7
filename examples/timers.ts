/** Send a payment reminder in three days, unless the order is paid first. */
import { LaneClient } from 'lanemq/client';

await using client = new LaneClient(process.env['LANEMQ_URL'] ?? 'http://127.0.0.1:6632');
const reminders = client.queue<{ order: string }>('payment-reminders');

async function remind(order: string, delay: string): Promise<void> {
  await client.timers.schedule(reminders.partition('customer-42'), order, { order }, { delay });
}

async function markPaid(order: string): Promise<void> {
  await client.kv.put('paid', order, true, { ttl: '30d' });
  const { cancelled } = await client.timers.cancel(reminders, order);
  console.log(`${order}: ${cancelled ? 'cancelled' : 'already fired'}`);
}

await remind('9137', '3d');
await remind('9138', '3d');
await markPaid('9138');
await remind('9137', '500ms'); // The same key replaces the timer.

const mailer = reminders.limit(1).each();
await mailer.consume(async ({ data: { order } }) => {
  // The order may have been paid after the timer fired.
  const { value: isPaid } = await client.kv.get<boolean>('paid', order);
  if (!isPaid) console.log(`${order}: reminder sent`);
});
await markPaid('9137');
