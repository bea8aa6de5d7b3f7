/** Operations on workers. The tenant's home shard has all of them, so nothing is merged. */
import { type HeartbeatBody, type HeartbeatResult, limits, type WorkerList } from '@lanemq/protocol';
import { findQueue, type Refusal, recordsAttempts } from '../../core/mod.ts';
import { queueId } from '../../runtime/reads/sight.ts';
import { type Operation, perSession } from '../operation.ts';
import { Registry } from './registry.ts';

const registryOf = perSession(() => new Registry());

const full: Refusal = { ok: false, code: 'quota_exceeded', message: "the tenant's list of workers is full" };

export const heartbeat: Operation<Required<HeartbeatBody>, HeartbeatResult> = {
  run: (session, body, reply) =>
    session.decide(() => {
      const { context } = session;
      if (!registryOf(session).put(context.tenant, body, context.nowUs)) return full;
      const queues = body.queues.map(({ queue }) => findQueue(context, queue));
      return {
        queues: queues.map((queue) => ({
          queueId: queue === undefined ? null : queueId(context.state, queue),
          resultBytesMax: queue && recordsAttempts(context, queue) ? limits.logValueBytesMax : limits.resultBytesMax,
        })),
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
      return { workers: workers.sort((a, b) => Number(a.name > b.name) - Number(a.name < b.name)) };
    }, reply),
};
