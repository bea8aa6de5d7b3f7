/** The entry point of a worker thread that runs shards. It exits when all of them have ended. */
import { type MessagePort, parentPort, workerData } from 'node:worker_threads';
import { collectBuffersEarly } from '../../platform/system/system-memory.ts';
import { SystemScheduler } from '../../platform/system/system-scheduler.ts';
import { BackgroundWorkers } from '../background-workers.ts';
import { runShard, type ShardCommand, type ThreadOrder } from './shard-thread.ts';

const { shards, ...common } = workerData as ThreadOrder;
const control = parentPort as MessagePort;
const shared = { scheduler: new SystemScheduler(), workers: new BackgroundWorkers() };
const running = new Map<number, (command: ShardCommand) => void>();

collectBuffersEarly();
for (const order of shards) {
  const { shard } = order;
  const obey = runShard(
    { ...common, ...order, identity: { ...common.identity, shard } },
    {
      ...shared,
      tell: (news) => control.postMessage([shard, news]),
      ended: () => {
        running.delete(shard);
        if (running.size === 0) process.exit(0);
      },
    },
  );
  running.set(shard, obey);
}
control.on('message', ([shard, command]: [number, ShardCommand]) => running.get(shard)?.(command));
