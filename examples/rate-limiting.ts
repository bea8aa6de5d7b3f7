/** Rate limits for a whole consumer group, and for each partition. */
import { LaneClient } from 'lanemq/client';

await using client = new LaneClient(process.env['LANEMQ_URL'] ?? 'http://127.0.0.1:6632');
const batch = Array.from({ length: 15 }, (_, value) => ({ partition: 'customer-42', value }));

// Per group: ten messages a second, however many workers run.
const emails = client.queue<number>('emails');
await emails.configure({ maxPerSecond: 10 });
await emails.pushMany(batch);
let start = Date.now();
const mailer = emails.limit(15).each();
await mailer.consume(({ data }) => console.log(`email ${data} after ${Date.now() - start} ms`));

// Per partition: one message every two seconds, but ten a second for this customer.
const calls = client.queue<number>('calls');
await calls.configure({ maxPerSecondPerPartition: 0.5 });
await calls.partition('customer-42').rateLimit(10);
await calls.pushMany(batch);
start = Date.now();
const caller = calls.limit(15).each();
await caller.consume(({ data }) => console.log(`call ${data} after ${Date.now() - start} ms`));
