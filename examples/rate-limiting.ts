/** Rate limits for a whole consumer group, and for each partition. */
import { LaneClient, Stream, tokenBucketGate } from 'lanemq/client';

await using client = new LaneClient(process.env['LANEMQ_URL'] ?? 'http://127.0.0.1:6632');
const batch = Array.from({ length: 15 }, (_, value) => ({ partition: 'customer-42', value }));

// Per group: ten messages a second, however many workers run.
const emails = client.queue<number>('emails');
await emails.configure({ maxPerSecond: 10 });
await emails.pushMany(batch);
let start = Date.now();
const mailer = emails.limit(15).each();
await mailer.consume(({ data }) => console.log(`email ${data} after ${Date.now() - start} ms`));

// Per partition: each customer gets a burst of five, then ten a second.
const calls = client.queue<number>('calls').subscriptionMode('all');
await calls.pushMany(batch);
start = Date.now();
await new Promise<void>((resolve, reject) => {
  Stream.from(calls)
    .gate(tokenBucketGate({ capacity: 5, refillPerSec: 10 }))
    .foreach(({ data }) => {
      console.log(`call ${data} after ${Date.now() - start} ms`);
      if (data === 14) resolve();
    })
    .run({ queryId: 'calls-per-second' })
    .catch(reject);
});
