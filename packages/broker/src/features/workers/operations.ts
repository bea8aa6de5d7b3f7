/** Operations on workers. The tenant's home shard has all of them. */
import { type HeartbeatBody, type HeartbeatResult, limits, type WorkerList } from '@lanemq/protocol';
import {
  decideExtend,
  declareTaskQueue,
  findQueue,
  idText,
  leaseStampOf,
  leasesOfWorker,
  recordsAttempts,
  retriesMax,
} from '../../core/mod.ts';
import type { Session } from '../../runtime/loop/session.ts';
import { utf8 } from '../../runtime/loop/text.ts';
import { queueId } from '../../runtime/reads/sight.ts';
import { idempotent, type Operation, perSession } from '../operation.ts';
import { Registry } from './registry.ts';
import { hintsOf, hintsOfShards } from './sweep-hints.ts';
import { RunsByTenant } from './task-stats.ts';

export { sweepHints } from './sweep-hints.ts';

interface HeartbeatRequest
  extends Required<Omit<HeartbeatBody, 'otherQueues' | 'stopping' | 'knownLeases' | 'unreadMs'>> {
  readonly stopping?: boolean | undefined;
  readonly knownLeases?: readonly string[] | undefined;
  readonly unreadMs?: number | undefined;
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

interface PollsEnd extends Pick<HeartbeatRequest, 'name' | 'ttlSeconds' | 'knownLeases' | 'unreadMs'> {
  readonly queues: readonly string[];
}

function pollsEndOf({ name, ttlSeconds, knownLeases, unreadMs, queues }: HeartbeatRequest): PollsEnd {
  return { name, ttlSeconds, ...(knownLeases && { knownLeases, unreadMs }), queues: queues.map(({ queue }) => queue) };
}

/**
 * A blocked worker has not read the responses to the polls that ended before, so it cannot renew their leases. They are extended
 * rather than released, because the worker may read them at any moment.
 * Returns their IDs, with which the worker renews them from then on, since a new leader would not know their holder.
 */
function endPolls({ context, parkedPops }: Session, request: PollsEnd): string[] {
  const { name, ttlSeconds, knownLeases, unreadMs = Infinity, queues } = request;
  for (const queue of queues) parkedPops.endOfWorker(context.tenant, queue, name);
  if (knownLeases === undefined) return [];
  const ids = knownLeases.map(utf8);
  const known = new Set(ids.map((id) => leaseStampOf(context.state.identity, id, 0, id.length)));
  const unread: string[] = [];
  for (const leaseStamp of leasesOfWorker(context, name, queues)) {
    if (known.has(leaseStamp) || leaseStamp < context.nowUs - unreadMs * 1000) continue;
    if (decideExtend(context, leaseStamp, ttlSeconds).renewed > 0)
      unread.push(idText(context.state.identity, leaseStamp, 0, 0));
  }
  return unread;
}

/** For each shard of a tenant with spread queues. A poll of such a queue lasts for as long as it waits in any shard. */
export const endWorkerPolls: Operation<PollsEnd, string[]> = {
  peer: idempotent('endWorkerPolls'),
  run: (session, request, reply) => session.decide(() => endPolls(session, request), reply),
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
