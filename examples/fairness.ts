/** Customers on a free and a paid plan share ten workers. */
import { setTimeout as sleep } from 'node:timers/promises';
import { LaneClient, LaneError } from 'lanemq/client';

await using client = new LaneClient(process.env['LANEMQ_URL'] ?? 'http://127.0.0.1:6632');
const jobs = client.queue<{ customer: string }>('documents');

// The queue's limits are the free plan. A paid plan overrides them, and 0 means no limit.
await jobs.configure({ accountSeparator: ':', maxLeasedPartitionsPerAccount: 2, maxSizePerAccount: 20 });
await jobs.account('acme').configure({ weight: 3, maxLeasedPartitions: 8, maxSize: 0 });

async function upload(customer: string, documents: number): Promise<void> {
  const partitions = Array.from({ length: documents }, (_, i) => `${customer}:doc-${i}`);
  try {
    await jobs.pushMany(partitions.map((partition) => ({ partition, value: { customer } })));
  } catch (error) {
    if (!(error instanceof LaneError) || error.code !== 'queue_full') throw error;
    console.log(`${customer}: ${documents} documents exceed the plan`);
  }
}

await upload('acme', 200); // A flood, ahead of everyone else.
await upload('hobby', 50);
await upload('hobby', 10);
await upload('solo', 1);

const started: string[] = [];
await jobs
  .concurrency(10)
  .limit(211) // Ends the example. A real worker has no limit.
  .each()
  .consume(async ({ data }) => {
    started.push(data.customer);
    await sleep(10);
  });

console.log(`among the first 20 jobs: ${[...new Set(started.slice(0, 20))].sort().join(', ')}`);
