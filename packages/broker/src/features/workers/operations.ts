/** Operations on workers. The tenant's home shard has all of them. */
import { type HeartbeatBody, type HeartbeatResult, limits, type WorkerList } from '@lanemq/protocol';
import { declareTaskQueue, findQueue, type Refusal, recordsAttempts, retriesMax } from '../../core/mod.ts';
import type { Session } from '../../runtime/loop/session.ts';
import { queueId } from '../../runtime/reads/sight.ts';
import { idempotent, type Operation, perSession } from '../operation.ts';
import { isOlder, Registry } from './registry.ts';
import { hintsOf, hintsOfShards } from './sweep-hints.ts';
import { RunsByTenant } from './task-stats.ts';

export { sweepHints } from './sweep-hints.ts';

interface HeartbeatRequest extends Required<Omit<HeartbeatBody, 'otherQueues' | 'stopping'>> {
  readonly stopping?: boolean | undefined;
  /** The queues that need hints. */
  readonly swept?: readonly string[] | undefined;
}

const runsOf = perSession(() => new RunsByTenant());
const registryOf = perSession(() => new Registry());

const full: Refusal = { ok: false, code: 'quota_exceeded', message: "the tenant's list of workers is full" };

function addTaskQueue({ context }: Session, name: string): null {
  // The worker's own calls create the queue, and it watches for its deletion.
  if (findQueue(context, name) !== undefined) declareTaskQueue(context, name);
  return null;
}

/** Tells a shard of a spread queue that the queue has task workers. */
export const noteTaskQueue: Operation<string, null> = {
  peer: idempotent('noteTaskQueue'),
  run: (session, name, reply) => session.decide(() => addTaskQueue(session, name), reply),
};

/** Ends a worker's long polls in a shard of a spread queue. Such a poll lasts for as long as it waits in any shard. */
export const endWorkerPolls: Operation<{ readonly queue: string; readonly worker: string }, null> = {
  peer: idempotent('endWorkerPolls'),
  run: (session, { queue, worker }, reply) =>
    session.decide(() => {
      session.parkedPops.endOfWorker(session.context.tenant, queue, worker);
      return null;
    }, reply),
};

export const heartbeat: Operation<HeartbeatRequest, HeartbeatResult> = {
  peer: idempotent('workerHeartbeat'),
  async merge(shards, { swept, ...body }) {
    const result = await shards.ask(shards.home, heartbeat, body);
    // A shard that is down hears of it from a later heartbeat, or from the worker's pop.
    for (const { queue } of body.queues.filter(({ queue }) => shards.isSpread(queue))) {
      void Promise.allSettled([
        shards.askAll(shards.of(queue), noteTaskQueue, queue),
        body.stopping && shards.askAll(shards.of(queue), endWorkerPolls, { queue, worker: body.name }),
      ]);
    }
    return swept ? { ...result, sweeps: await hintsOfShards(shards, swept) } : result;
  },
  run: (session, { runs, runsSequence, swept, stopping, ...body }, reply) =>
    session.decide(() => {
      const { context } = session;
      if (stopping)
        for (const { queue } of body.queues) session.parkedPops.endOfWorker(context.tenant, queue, body.name);
      if (!registryOf(session).put(context.tenant, body, context.nowUs)) return full;
      for (const { queue } of body.queues) addTaskQueue(session, queue);
      const hour = runsOf(session).of(context.tenant, context.nowUs);
      const allowed = runs.filter(({ queue }) => context.scope?.grants.allows('consume', queue) ?? true);
      hour.report(body.id, runsSequence, allowed);
      const queues = body.queues.map(({ queue }) => findQueue(context, queue));
      const older = isOlder(body.id) ? undefined : registryOf(session).olderTasks(context.tenant);
      const shared = body.queues.map(({ queue, tasks }) => tasks.filter((task) => older?.get(queue)?.has(task)));
      return {
        queues: queues.map((queue, at) => ({
          queueId: queue === undefined ? null : queueId(context.state, queue),
          resultBytesMax:
            queue?.hasJobRetention && recordsAttempts(context, queue) ? limits.logValueBytesMax : limits.resultBytesMax,
          retryLimit: queue === undefined ? limits.backoffRetriesMax : retriesMax(queue, true),
          ...(shared[at].length > 0 && { tasksOfOlderWorkers: shared[at] }),
        })),
        ...(swept && { sweeps: hintsOf(context, swept) }),
      };
    }, reply),
};

export const list: Operation<null, WorkerList> = {
  run: (session, _, reply) =>
    session.decide(() => {
      const { tenant, nowUs, scope } = session.context;
      const workers = registryOf(session)
        .list(tenant, nowUs)
        .map((row) => ({
          ...row,
          queues: row.queues.filter(({ queue }) => scope?.grants.allows('read', queue) ?? true),
        }))
        .filter(({ queues }) => queues.length > 0);
      const tasks = runsOf(session)
        .of(tenant, nowUs)
        .list()
        .filter(({ queue }) => findQueue(session.context, queue) && (scope?.grants.allows('read', queue) ?? true));
      return { tasks, workers: workers.sort((a, b) => Number(a.name > b.name) - Number(a.name < b.name)) };
    }, reply),
};
