/** Operations on workers. The tenant's home shard has all of them. */
import { type HeartbeatBody, type HeartbeatResult, limits, type WorkerList } from '@lanemq/protocol';
import { declareTaskQueue, findQueue, recordsAttempts, retriesMax } from '../../core/mod.ts';
import type { Session } from '../../runtime/loop/session.ts';
import { queueId } from '../../runtime/reads/sight.ts';
import { idempotent, type Operation, perSession } from '../operation.ts';
import { endPolls, endWorkerPolls, type PollFields, pollsEndOf } from './polls-without-ids.ts';
import { Registry } from './registry.ts';
import { hintsOf, hintsOfShards } from './sweep-hints.ts';
import { RunsByTenant } from './task-stats.ts';

export { endWorkerPolls } from './polls-without-ids.ts';
export { sweepHints } from './sweep-hints.ts';

interface HeartbeatRequest extends Required<Omit<HeartbeatBody, 'otherQueues' | keyof PollFields>>, PollFields {
  /** The queues that need hints. */
  readonly swept?: readonly string[] | undefined;
}

const runsOf = perSession(() => new RunsByTenant());
const registryOf = perSession(() => new Registry());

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

export const heartbeat: Operation<HeartbeatRequest, HeartbeatResult> = {
  peer: idempotent('workerHeartbeat'),
  async merge(shards, request) {
    const { swept, stopping, knownLeases, unreadMs: _, ...body } = request;
    const ending = (stopping ? shards.of(null) : []).map((shard) =>
      shards.ask(shard, endWorkerPolls, pollsEndOf(request)).catch(() => []),
    );
    const result = {
      ...(await shards.ask(shards.home, heartbeat, body)),
      ...(knownLeases && { unreadLeases: (await Promise.all(ending)).flat() }),
    };
    // A shard that is down hears of it from a later heartbeat, or from the worker's pop.
    for (const { queue } of body.queues.filter(({ queue }) => shards.isSpread(queue)))
      void shards.askAll(shards.of(queue), noteTaskQueue, queue).catch(() => {});
    return swept ? { ...result, sweeps: await hintsOfShards(shards, swept) } : result;
  },
  run: (session, request, reply) =>
    session.decide(() => {
      const { runs, runsSequence, swept, stopping, knownLeases, unreadMs: _, ...body } = request;
      const { context } = session;
      const unreadLeases = stopping ? endPolls(session, pollsEndOf(request)) : [];
      const refused = registryOf(session).put(context.tenant, body, context.nowUs, context.state.tenants.memory);
      if (refused !== null) return refused;
      for (const { queue } of body.queues) addTaskQueue(session, queue);
      const hour = runsOf(session).of(context.tenant, context.nowUs);
      const allowed = runs.filter(({ queue }) => context.scope?.grants.allows('consume', queue) ?? true);
      hour.report(body.id, runsSequence, allowed);
      const queues = body.queues.map(({ queue }) => findQueue(context, queue));
      return {
        queues: queues.map((queue) => ({
          queueId: queue === undefined ? null : queueId(context.state, queue),
          resultBytesMax:
            queue?.hasJobRetention && recordsAttempts(context, queue) ? limits.logValueBytesMax : limits.resultBytesMax,
          retryLimit: queue === undefined ? limits.backoffRetriesMax : retriesMax(queue, true),
        })),
        ...(swept && { sweeps: hintsOf(context, swept) }),
        ...(knownLeases && { unreadLeases }),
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
