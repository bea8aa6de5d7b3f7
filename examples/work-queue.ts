/** Independent jobs, processed in parallel. */
import { LaneClient } from 'lanemq/client';

await using client = new LaneClient(process.env['LANEMQ_URL'] ?? 'http://127.0.0.1:6632');
const jobs = client.queue<{ image: string; width: number }>('thumbnails');
await jobs.configure({ accountSeparator: ':', forgetAfterSeconds: 3600 });

for (const image of ['beach.jpg', 'forest.jpg', 'city.jpg']) {
  await jobs.partition(`acme:${image}`).push({ image, width: 320 });
}

await jobs
  .concurrency(10)
  .limit(3) // Ends the example. A real worker has no limit.
  .each()
  .consume(({ data }) => console.log(`${data.image} at ${data.width}`));
