/** The entry point of a worker thread that runs shards. It exits when all of them have ended. */
import { type MessagePort, parentPort, workerData } from 'node:worker_threads';
import { LargeBodies, LoopLag } from '../../http/mod.ts';
import { collectBuffersEarly, shareHeapAmong } from '../../platform/system/system-memory.ts';
import { SystemScheduler } from '../../platform/system/system-scheduler.ts';
import { onTicks } from '../../platform/system/ticker.ts';
import { BackgroundWorkers } from '../background-workers.ts';
import type { ShardParts } from './shard-parts.ts';
import { runShard, type ShardCommand, type ThreadOrder } from './shard-thread.ts';

const { shards, ...common } = workerData as ThreadOrder;
const control = parentPort as MessagePort;
const parts: ShardParts[] = [];
const shared = {
  parts,
  scheduler: new SystemScheduler(),
  workers: new BackgroundWorkers(),
  http: { loopLag: new LoopLag(onTicks), largeBodies: new LargeBodies() },
};
const running = new Map<number, (command: ShardCommand) => void>();

collectBuffersEarly();
shareHeapAmong(() => parts.filter(({ isHeld }) => isHeld).length);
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
