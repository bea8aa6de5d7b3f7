/** A worker reports progress and returns a result; the producer follows both. */
import { LaneClient } from 'lanemq/client';

await using client = new LaneClient(process.env['LANEMQ_URL'] ?? 'http://127.0.0.1:6632');
const jobs = client.queue<{ month: string }>('exports');
await jobs.partition('acme').push({ month: '2026-05' }, { transactionId: 'export-7' });

const worker = jobs.each().keepResults({ ttl: '1h' }).limit(1);
const [{ state, result }] = await Promise.all([
  jobs.partition('acme').status('export-7', { wait: true, onProgress: (progress) => console.log(progress) }),
  worker.consume(async ({ data }, { progress }) => {
    await progress({ percent: 50 });
    return { url: `/exports/${data.month}.csv` };
  }),
]);
console.log(state, result);
