/**
 * The last line of the memory gate. Decisions ask `MemoryGate.admit` for what they add, and one that forgets to would pass the limit.
 * So once the budget and its reserve are used up, every route that changes state is refused, unless it is a DELETE or listed here.
 */
import type { Call, Route } from '../http/call.ts';
import { exchangeByPath } from '../http/exchange/exchange.ts';
import { changesState } from '../http/route-facts.ts';

const under = (prefix: string, ...paths: string[]): string[] => paths.map((path) => `${prefix}/${path}`);

const queue = 'POST /api/v1/resources/queues/*';
const group = 'POST /api/v1/consumer-groups/*';

/** By the reason why they are served without memory. */
export const ungatedRoutes: Readonly<Record<string, readonly string[]>> = {
  'It drains the broker, or lets consumers do so': [
    ...under('GET /api/v1', 'pop', 'pop/queue/*', 'pop/queue/*/partition/*', 'pop/queues'),
    ...under('POST /api/v1', 'ack', 'ack/batch', 'pops/*/cancel', 'lease/*/extend', 'dlq/redrive'),
    ...under(queue, 'resume', 'partitions/*/resume', 'accounts/*/resume', 'partitions/*/truncate'),
    ...under(queue, 'jobs/retry', 'jobs/cancel', 'partitions/*/messages/*/retry'),
    ...under(group, 'subscription', 'queues/*/seek', 'queues/*/resume', 'queues/*/try-now'),
    ...under(`${group}/queues/*/partitions/*`, 'seek', 'give-up', 'try-now'),
    'POST /streams/v1/claim',
  ],
  'Some of its requests add nothing, and its decision admits the others': [
    ...under('POST /api/v1', 'push', 'transaction', 'transaction/batch', 'configure', 'kv', 'locks', 'timers', 'log'),
    ...under('POST /api/v1', 'lease/*/progress', 'workers/heartbeat', 'dlq/*/replay', 'messages/*/*/retry'),
    ...under(queue, 'partitions/*/rate', 'accounts/*/configure', 'accounts/*/pause'),
    ...under('POST /streams/v1', 'queries', 'cycle'),
    'POST /api/v1/ephemeral/configure',
    'PUT /api/v1/kv/*/**',
  ],
  'It replaces a row, or its state has a fixed bound': [
    ...under(queue, 'pause', 'consumers/pause', 'partitions/*/pause', 'partitions/*/messages/*/reschedule'),
    ...under('POST /api/v1/due', '*', '*/*', 'queues/*/partitions/*/*'),
    ...under(
      'POST /api/v1',
      'resources/quota',
      'system/quota',
      'system/kv-timers',
      'system/ephemeral',
      'raft/hand-over',
      'raft/rebalance',
    ),
    ...under('PUT /queue/v1/namespaces/*/queues/*', 'enable', 'disable'),
    ...under('PUT /graph/v3/databases', '*', '*/tables/*'),
    `${group}/queues/*/pause`,
    'POST /system/quotas',
  ],
  'It has the budget of --ephemeral-bytes': [
    ...under('POST /api/v1/ephemeral', 'push', 'ack', 'reset'),
    'GET /api/v1/ephemeral/pop',
  ],
};

const ungated = new Set(Object.values(ungatedRoutes).flat());

export function behindMemoryGate(route: Route): Route {
  const { method, path, handler } = route;
  if (!changesState(route) || method === 'DELETE' || ungated.has(`${method} ${path}`)) return route;
  const gated = (call: Call): void => {
    const refusal = call.services.engine.memoryRefusal;
    if (refusal === null) handler(call);
    else exchangeByPath(call).ignoreBody().refuse(refusal);
  };
  return { ...route, handler: gated };
}
