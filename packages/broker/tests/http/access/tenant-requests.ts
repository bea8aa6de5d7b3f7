/** A request to each route that finds what it asks for in the data of tenant-data.ts. */
import type { Route } from '../../../src/http/call.ts';
import type { Ids } from './tenant-data.ts';

export interface Example {
  readonly path: string;
  readonly body: object | null;
}

const group = { consumerGroup: 'billing' };
const item = { queue: 'orders', partition: 'customer', transactionId: 'new', payload: 1 };
const entry = { queue: 'orders', partition: 'customer' };
const timer = { op: 'schedule', queue: 'orders', delayMs: 3_600_000 };
const storage = 'datastore://ns/all';
const edge = { version: 1, source: 'k', target: 'new', properties: { seq: 2 } };
const schema = {
  type: 'IMMUTABLE_EDGE',
  source: { type: 'LONG' },
  target: { type: 'STRING' },
  properties: [{ name: 'seq', type: 'LONG', nullable: false }],
  direction: 'OUT',
  indexes: [],
  groups: [],
};

const ackOf = ({ pid, lease }: Ids) => ({ transactionId: 'leased', partitionId: pid, leaseId: lease });

/** Bodies by method and path of the route. */
const bodies: Readonly<Record<string, (ids: Ids) => object>> = {
  'POST /api/v1/push': () => ({ items: [item] }),
  'POST /api/v1/ack': (ids) => ({ ...group, ...ackOf(ids), status: 'completed' }),
  'POST /api/v1/ack/batch': (ids) => ({ ...group, acknowledgments: [{ ...ackOf(ids), status: 'completed' }] }),
  'POST /api/v1/lease/*/extend': () => ({ seconds: 9 }),
  'POST /api/v1/lease/*/progress': ({ pid }) => ({ partitionId: pid, offset: 1, progress: 1 }),
  'POST /api/v1/log': ({ pid, lease }) => ({
    appends: [{ leaseId: lease, partitionId: pid, offset: 1, entries: [{ name: 'x' }] }],
  }),
  'POST /api/v1/resources/queues/*/partitions/*/messages/*/log': () => ({ entries: [{ name: 'x' }] }),
  'POST /api/v1/workers/heartbeat': () => ({
    id: 'w',
    name: 'w',
    slots: 1,
    queues: [{ queue: entry.queue, tasks: [], running: 0 }],
  }),
  'POST /api/v1/messages/status': () => ({ entries: [{ ...entry, id: 'leased' }] }),
  'POST /api/v1/transaction': (ids) => ({
    operations: [
      { type: 'ack', ...group, ...ackOf(ids), status: 'completed' },
      { type: 'push', items: [item] },
    ],
    requiredLeases: [ids.lease],
    kv: [{ op: 'get', ns: 'settings', key: 'a/b' }],
  }),
  'POST /api/v1/transaction/batch': (ids) => ({
    transactions: [
      { operations: [{ type: 'ack', ...group, ...ackOf(ids), status: 'completed' }], requiredLeases: [ids.lease] },
      { kv: [{ op: 'get', ns: 'settings', key: 'a/b' }] },
    ],
  }),
  'POST /api/v1/tokens': () => ({ grants: ['read:orders'] }),
  'POST /api/v1/raft/hand-over': () => ({}),
  'POST /api/v1/raft/rebalance': () => ({}),
  'POST /api/v1/configure': () => ({ queue: 'orders', options: { leaseTime: 7 } }),
  'POST /api/v1/consumer-groups/positions': () => ({ ...group, entries: [entry] }),
  'POST /api/v1/consumer-groups/*/subscription': () => ({ subscriptionTimestamp: '2020-01-01T00:00:00Z' }),
  'POST /api/v1/consumer-groups/*/queues/*/seek': () => ({ toBeginning: true }),
  'POST /api/v1/consumer-groups/*/queues/*/partitions/*/seek': () => ({ toBeginning: true }),
  'POST /api/v1/resources/queues/*/pause': () => ({}),
  'POST /api/v1/resources/queues/*/partitions/*/pause': () => ({}),
  'POST /api/v1/resources/queues/*/partitions/*/rate': () => ({ maxPerSecond: 9 }),
  'POST /api/v1/resources/queues/*/partitions/*/truncate': () => ({ before: 1, force: true }),
  'POST /api/v1/resources/queues/*/accounts/*/configure': () => ({ weight: 2 }),
  'POST /api/v1/resources/queues/*/accounts/*/pause': () => ({}),
  'POST /api/v1/resources/queues/*/consumers/pause': () => ({ delayMs: 60_000 }),
  'POST /api/v1/resources/queues/*/partitions/*/messages/*/reschedule': () => ({ delayMs: 60_000 }),
  'POST /api/v1/resources/queues/*/jobs/retry': () => ({}),
  'POST /api/v1/resources/queues/*/jobs/cancel': () => ({}),
  'POST /api/v1/consumer-groups/*/queues/*/pause': () => ({}),
  'POST /api/v1/consumer-groups/*/queues/*/partitions/*/give-up': () => ({ offset: 1, reason: 'no' }),
  'POST /api/v1/timers': () => ({ operations: [{ ...timer, timerKey: 'new', payload: 'MQ==' }] }),
  'POST /api/v1/system/kv-timers': () => ({ timersFire: true }),
  'POST /api/v1/feed': () => ({ from: 'earliest', queues: ['orders'] }),
  'POST /api/v1/fetch': () => ({ entries: [{ ...entry, offset: 0 }] }),
  'POST /api/v1/fetch/offsets': () => ({ entries: [{ ...entry, timestamp: 0 }] }),
  'POST /api/v1/partitions/changed': () => ({ entries: [{ queue: 'orders' }] }),
  'POST /api/v1/messages/*/*/retry': () => ({}),
  'POST /api/v1/dlq/*/replay': () => ({}),
  'POST /api/v1/dlq/redrive': () => ({ queue: 'orders', dryRun: true }),
  'POST /api/v1/due/*': () => ({ delayMs: 7_200_000 }),
  'POST /api/v1/due/*/*': () => ({ delayMs: 7_200_000 }),
  'POST /api/v1/due/queues/*/partitions/*/*': () => ({ delayMs: 7_200_000 }),
  'POST /api/v1/ephemeral/push': () => ({ queue: 'cursors', messages: [{ payload: 1 }] }),
  'POST /api/v1/ephemeral/ack': ({ ephemeral }) => ({ queue: 'cursors', group: 'ui', acks: [{ id: ephemeral }] }),
  'POST /api/v1/ephemeral/configure': () => ({ queue: 'cursors', options: { maxLength: 9 } }),
  'POST /api/v1/ephemeral/reset': () => ({ queue: 'cursors' }),
  'POST /api/v1/system/ephemeral': () => ({ enabled: true }),
  'POST /api/v1/kv': () => ({ operations: [{ op: 'getPrefix', ns: 'settings', prefix: 'a' }] }),
  'POST /api/v1/kv/watch': () => ({ ns: 'settings', prefix: 'a', after: 0, waitMs: 0 }),
  'PUT /api/v1/kv/*/**': () => ({ value: 2, forever: true }),
  'DELETE /api/v1/kv/*/**': () => ({}),
  'POST /api/v1/resources/kv/list': () => ({ namespace: 'settings', includeExpired: true }),
  'POST /api/v1/locks': () => ({ operations: [{ op: 'acquire', name: 'lock', ttlSeconds: 9 }] }),
  'POST /streams/v1/queries': () => ({ name: 'new', source_queue: 'orders', config_hash: 'steps' }),
  'POST /streams/v1/state/get': (ids) => ({ query_id: ids.stream, partition_id: ids.pid }),
  'POST /streams/v1/state/partitions': (ids) => ({ query_id: ids.stream }),
  'POST /streams/v1/claim': (ids) => ({ query_id: ids.stream, partition_ids: [ids.pid] }),
  'POST /streams/v1/cycle': (ids) => ({
    query_id: ids.stream,
    partition_id: ids.pid,
    state_ops: [{ type: 'upsert', key: 'row', value: 1 }],
    push_items: [item],
  }),
  'POST /api/v1/traces': ({ pid }) => ({ transactionId: 'leased', partitionId: pid, data: 1 }),
  'POST /api/v1/system/maintenance': () => ({ enabled: false }),
  'POST /api/v1/system/maintenance/pop': () => ({ enabled: false }),
  'DELETE /api/v1/resources/tenant': () => ({ tenant: 'x' }),
  'POST /api/v1/resources/quota': () => ({ tenant: 'x', maxQueues: 1 }),
  'POST /api/v1/system/quota': () => ({ tenant: 'x', maxQueues: 1 }),
  'POST /system/quotas': () => ({ tenant: 'x', maxQueues: 1 }),
  'POST /queue/v1/namespaces/*/queues': () => ({ queue: 'new', storage }),
  'POST /queue/v1/namespaces/*/queues/*/messages': () => ({ messages: [{ key: 'k', seq: 2 }] }),
  'POST /graph/v3/databases': () => ({ database: 'new' }),
  'PUT /graph/v3/databases/*': () => ({ comment: 'changed' }),
  'POST /graph/v3/databases/*/tables': () => ({ table: 'new', schema, storage }),
  'PUT /graph/v3/databases/*/tables/*': () => ({ comment: 'changed' }),
  'POST /graph/v3/databases/*/tables/*/edges': () => ({ mutations: [{ type: 'INSERT', edge }] }),
  'POST /graph/v3/databases/*/tables/*/edges/sync': () => ({ mutations: [{ type: 'INSERT', edge }] }),
};

/** Paths of routes whose names are not those in `namesAfter`. */
const paths: Readonly<Record<string, (ids: Ids) => string>> = {
  'GET /api/v1/pop': () => '/api/v1/pop?namespace=shop&subscriptionMode=all',
  'GET /api/v1/pop/queues': () => '/api/v1/pop/queues?anyOf=%5B%22orders%22%5D&subscriptionMode=all&timeout=1',
  'GET /api/v1/pop/queue/*': () => '/api/v1/pop/queue/orders?subscriptionMode=all',
  'GET /api/v1/pop/queue/*/partition/*': () => '/api/v1/pop/queue/orders/partition/free?subscriptionMode=all',
  'GET /api/v1/ephemeral/pop': () => '/api/v1/ephemeral/pop?queue=cursors&group=ui',
  'DELETE /api/v1/ephemeral/queue/*': () => '/api/v1/ephemeral/queue/cursors',
  'GET /api/v1/ephemeral/queues/*/depth': () => '/api/v1/ephemeral/queues/cursors/depth',
  'GET /api/v1/ephemeral/queues/*/events': () => '/api/v1/ephemeral/queues/cursors/events?from=all',
  'GET /api/v1/why': () => '/api/v1/why?queue=orders&partition=customer',
  'GET /api/v1/lanes': () => '/api/v1/lanes?queue=orders',
  'GET /api/v1/find': () => '/api/v1/find?text=orders',
  'GET /api/v1/series': () => '/api/v1/series?queue=orders',
  'GET /api/v1/analytics/dlq-signatures': () => '/api/v1/analytics/dlq-signatures?queue=orders',
  'GET /api/v1/dlq': () => '/api/v1/dlq?queue=orders',
  'DELETE /api/v1/dlq': () => '/api/v1/dlq?queue=orders',
  'DELETE /api/v1/messages/*/*': ({ pid }) => `/api/v1/messages/${pid}/dead`,
  'POST /api/v1/messages/*/*/retry': ({ pid }) => `/api/v1/messages/${pid}/dead/retry`,
  'GET /api/v1/audit': ({ audit }) => `/api/v1/audit?before=${audit}`,
  ...Object.fromEntries(
    ['POST', 'DELETE'].flatMap((method) => [
      [`${method} /api/v1/due/*`, ({ dueMessage }: Ids) => `/api/v1/due/${dueMessage}`],
      [`${method} /api/v1/due/*/*`, ({ laterPid }: Ids) => `/api/v1/due/${laterPid}/due`],
      [`${method} /api/v1/due/queues/*/partitions/*/*`, () => '/api/v1/due/queues/orders/partitions/later/due'],
    ]),
  ),
  'DELETE /streams/v1/queries/*': () => '/streams/v1/queries/old-count',
  'DELETE /graph/v3/databases/*': () => '/graph/v3/databases/empty',
  'DELETE /graph/v3/databases/*/tables/*': () => '/graph/v3/databases/base/tables/old-log',
  'DELETE /queue/v1/namespaces/*/queues/*': () => '/queue/v1/namespaces/base/queues/old-jobs',
  'GET /graph/v3/databases/*/tables/*/edges/scan/*': () =>
    '/graph/v3/databases/base/tables/log/edges/scan/by-seq?start=k&direction=OUT',
  'DELETE /graph/v3/databases/*/tables/*/edges/scan/*': () =>
    '/graph/v3/databases/base/tables/log/edges/scan/by-seq?start=k&direction=OUT&ranges=seq:lte:9&limit=9',
  'DELETE /queue/v1/namespaces/*/queues/*/partitions/*/messages': () =>
    '/queue/v1/namespaces/base/queues/jobs/partitions/0/messages?offset=9',
};

/** The name behind a segment of a path. */
function nameAfter(segment: string, path: string, ids: Ids): string {
  const isEdge = path.startsWith('/queue/');
  const names: Readonly<Record<string, string>> = {
    queues: isEdge ? 'jobs' : 'orders',
    partitions: isEdge ? '0' : 'customer',
    accounts: 'customer',
    'consumer-groups': 'billing',
    lease: ids.lease,
    pops: 'the-id-of-some-pop',
    dlq: ids.deadLetter,
    redrive: ids.redrive,
    messages: path.includes('/partitions/') ? 'leased' : ids.pid,
    traces: ids.pid,
    kv: 'settings',
    timers: 'orders',
    'by-name': 'note',
    namespaces: 'base',
    databases: 'base',
    tables: 'log',
  };
  return names[segment] ?? 'leased';
}

export function exampleOf({ method, path, takesBody }: Route, ids: Ids): Example {
  const key = `${method} ${path}`;
  const body = bodies[key];
  if (takesBody && body === undefined) throw new Error(`${key} needs a body in tenant-requests.ts`);
  const segments = path.replace('**', 'a/b').split('/');
  const plain = segments.map((segment, i) => (segment === '*' ? nameAfter(segments[i - 1], path, ids) : segment));
  return { path: paths[key]?.(ids) ?? plain.join('/'), body: takesBody ? (body?.(ids) ?? null) : null };
}
