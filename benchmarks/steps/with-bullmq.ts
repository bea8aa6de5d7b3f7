/** A BullMQ flow with one parent, which reads the results of its children. */
import { FlowProducer, QueueEvents, Worker } from 'bullmq';
import { callers, measureChildren, url } from './load.ts';

const { hostname: host, port } = new URL(url);
const connection = { host, port: Number(port) };
const flows = new FlowProducer({ connection });
// The children have a queue of their own, so that the caller does not receive their events.
const events = new QueueEvents('parents', { connection });
const workers = [
  new Worker<{ index: number }>('children', async ({ data }) => data.index, { connection, concurrency: callers }),
  new Worker(
    'parents',
    async (job) => Object.values(await job.getChildrenValues<number>()).reduce((sum, index) => sum + index, 0),
    { connection },
  ),
];
await events.waitUntilReady();

await measureChildren(async (length) => {
  const children = Array.from({ length }, (_, index) => ({ name: 'child', queueName: 'children', data: { index } }));
  const { job } = await flows.add({ name: 'parent', queueName: 'parents', children });
  return job.waitUntilFinished(events);
});
await Promise.all([flows, events, ...workers].map((each) => each.close()));
