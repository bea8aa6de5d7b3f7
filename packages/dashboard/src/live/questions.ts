/** Questions that several views ask. */
import type { Figures } from '@lanemq/client/operator';
import type { ClusterMembers, DeadLetter, GroupRow, LaneRanking, QueueDetail, QueueRow } from '@lanemq/protocol';
import { type Live, useLive } from './poller.ts';
import { useUnscoped } from './rights.tsx';

const queuesMax = 1000;
/** Queues whose lanes are ranked for the first view, those with the oldest messages first. */
const rankedQueuesMax = 8;
const rankedLanesMax = 6;
const rankingMillis = 4000;
const newestDeadMillis = 10_000;

export function useQueues(): Live<readonly QueueRow[]> {
  return useLive('queues', async ({ admin }) => (await admin.listQueues({ limit: queuesMax })).queues);
}

export function useGroups(): Live<readonly GroupRow[]> {
  return useLive('groups', ({ admin }) => admin.listConsumerGroups());
}

/** Figures of the broker with the time of the reading, as `performance.now()` has it. */
export function useMetrics(): Live<{ readonly figures: Figures; readonly at: number } | undefined> {
  return useUnscoped('metrics', async ({ admin }) => ({ figures: await admin.metrics(), at: performance.now() }));
}

export function useCluster(): ClusterMembers | undefined {
  return useUnscoped('members', ({ admin }) => admin.getClusterMembers()).value.value;
}

/** A queue without its partitions. */
export function useQueue(queue: string): Live<QueueDetail> {
  return useLive(JSON.stringify(['queue', queue]), ({ admin }) => admin.getQueue(queue, { partitionsLimit: 1 }));
}

/** The lanes that have stood still for longest, of the queues that are furthest behind. */
export function useStuckLanes(): Live<readonly LaneRanking[]> {
  return useLive(
    'stuck',
    async ({ admin }) => {
      const groups = [...(await admin.listConsumerGroups())].sort((a, b) => b.maxTimeLag - a.maxTimeLag);
      const behind = new Set(groups.filter(({ totalLag }) => totalLag > 0).map(({ queueName }) => queueName));
      const queues = [...behind].slice(0, rankedQueuesMax);
      return Promise.all(queues.map((queue) => admin.rankLanes(queue, { sort: 'stuck', limit: rankedLanesMax })));
    },
    rankingMillis,
  );
}

/** The newest dead letter of each queue that has any, of the queues with the most. */
export function useNewestDeadLetters(queues: readonly QueueRow[]): Live<readonly DeadLetter[]> {
  const names = queues
    .filter(({ messages }) => messages.deadLetter > 0)
    .toSorted((a, b) => b.messages.deadLetter - a.messages.deadLetter)
    .slice(0, rankedQueuesMax)
    .map(({ name }) => name);
  return useLive(
    JSON.stringify(['newest dead', ...names.toSorted()]),
    async ({ admin }) => {
      const pages = await Promise.all(names.map((queue) => admin.listDeadLetters({ queue, limit: 1 })));
      return pages.flatMap(({ messages }) => messages);
    },
    newestDeadMillis,
  );
}
