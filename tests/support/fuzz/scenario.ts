/** Valid requests for every route, in an order in which they succeed. A new route needs a step here. */
import { binary } from './broker-modules.ts';

/** Values for the `$name` placeholders of targets and JSON bodies. */
export type Variables = Record<string, string>;

export interface Step {
  /** Method and target. */
  readonly line: string;
  readonly body: object | ((variables: Variables) => Buffer) | undefined;
  /** Variables to set from the response, each with the name of the first member that has its value. */
  readonly binds?: Variables;
  /** Status of a request that a single broker always refuses. */
  readonly status?: number;
  /** Tells the step from others with the same line, in comparisons with a release. */
  readonly label?: string;
}

export function fill(text: string, variables: Variables): string {
  return text.replace(/"#(\w+)"|\$(\w+)/g, (_, number, name) => variables[number ?? name] ?? '1');
}

/** In a JSON body, the string `#name` stands for a variable as a number. */
export function bodyOf({ body }: Step, variables: Variables): Buffer | undefined {
  if (body === undefined) return undefined;
  return typeof body === 'function' ? body(variables) : Buffer.from(fill(JSON.stringify(body), variables));
}

/** A target without a leading slash is below /api/v1. */
function step(line: string, body?: Step['body'], rest: Partial<Step> = {}): Step {
  return { line: line.replace(/ (?!\/)/, ' /api/v1/'), body, ...rest };
}

const reads = (targets: string): Step[] =>
  targets
    .trim()
    .split(/\s+/)
    .map((target) => step(`GET ${target}`));

const lane = { queue: '$queue', partition: 'p' };
const queue = 'resources/queues/$queue';
const group = 'consumer-groups/$group/queues/$queue';
const range = 'from=$past&to=$future';
const page = 'limit=5&offset=0';
const message = { ...lane, payload: { n: [1.5, 'é\n', null] }, headers: { a: 'b' }, traceId: '$uuid' };
const ack = {
  transactionId: '$id',
  partitionId: '$pid',
  leaseId: '$lease',
  status: 'completed',
  consumerGroup: '$group',
};
const put = { op: 'put', ns: '$plain', key: 'k', value: { a: 1 }, ttlSeconds: 600 };
const timer = { op: 'schedule', queue: '$plain', partition: 'p', timerKey: 't', txn: 't', payload: 'e30=' };
const lock = { name: '$plain', owner: 'me' };

/** Leases a new message. */
const lease = [
  step('POST push', { items: [message] }),
  step(`POST ${group}/partitions/p/try-now`),
  step('GET pop/queue/$queue/partition/p?consumerGroup=$group&batch=1&leaseSeconds=600', undefined, {
    binds: { id: 'transactionId', pid: 'partitionId', lease: 'leaseId', offset: 'offset' },
  }),
];
const deadLetter = [...lease, step('POST ack', { ...ack, status: 'dlq', error: 'failed' })];

const binaryGroups = ({ queue = 'q' }: Variables) => [
  {
    queue,
    partition: 'p',
    items: [
      { id: 'b1', payload: { a: 1 } },
      { id: 'b2', payload: 2 },
    ],
  },
];

function binaryAck({ group = '', lease = '', pid = '1', offset = '0' }: Variables): Buffer {
  const texts = [group, lease].flatMap((text) => [binary.u16(text.length), Buffer.from(text)]);
  return Buffer.concat([
    Buffer.from('LAB1'),
    ...texts,
    Buffer.from(BigUint64Array.of(BigInt(pid), BigInt(offset)).buffer),
  ]);
}

const messages = [
  step('POST configure', { queue: '$queue', namespace: '$queue', task: 't', options: { spread: '#spread' } }),
  step('POST configure', {
    queue: '$plain',
    mode: 'merge',
    options: {
      leaseTime: 600,
      retryLimit: 3,
      retryDelay: 0,
      maxSize: 0,
      ttl: 3600,
      priority: 1,
      delayedProcessing: 0,
      windowBuffer: 0,
      retentionEnabled: true,
      retentionSeconds: 3600,
      dedupWindowSeconds: 60,
      maxPerSecond: 0,
      maxDeliveries: 9,
      maxLeaseSeconds: 0,
    },
  }),
  // One by one first: shards would store the parts of a batch in any order, and listings show that order.
  ...[...'pabcd', 'pabcd'].map((partitions) =>
    step('POST push', {
      items: [...partitions].map((partition) => ({ ...message, partition, transactionId: partition })),
    }),
  ),
  ...[0, 4, 5, 6, 8].map((flags) =>
    step('POST push', (variables) => binary.binaryPush(binaryGroups(variables), flags)),
  ),
  ...reads(`
    pop/queue/$queue?consumerGroup=$group&subscriptionMode=all&batch=2&partitions=2&consumer=c&retryPolicy=backoff
    pop/queue/$queue?consumerGroup=b&subscriptionFrom=$past&wait=true&timeout=1&autoAck=true&autopilot=true
    pop/queue/$queue?consumerGroup=c&subscriptionMode=all&conflation=true&frames=true&tellLease=true&continues=1
    pop?namespace=$queue&task=t&batch=1`),
  ...[...'pabcd'].map((name) =>
    step(`GET pop/queue/$queue/partition/${name}?consumerGroup=e&subscriptionMode=all`, undefined, {
      binds: { [`pid_${name}`]: 'partitionId' },
    }),
  ),
  step('POST ack/batch', {
    consumerGroup: 'e',
    acknowledgments: [...'pabcd'].map((name) => ({
      transactionId: name,
      partitionId: `$pid_${name}`,
      status: 'completed',
    })),
  }),
  ...lease,
  step('POST lease/$lease/extend', { seconds: 600 }),
  step('POST pops/the-id-of-some-pop.1/cancel'),
  step('POST ack', ack),
  // In a group that never seeks: a seek deletes results, which changes the versions of all later keys.
  step('GET pop/queue/$queue/partition/p?consumerGroup=r&subscriptionMode=all&batch=1&leaseSeconds=600', undefined, {
    binds: { id: 'transactionId', pid: 'partitionId', lease: 'leaseId', offset: 'offset' },
  }),
  step('POST lease/$lease/progress', {
    partitionId: '$pid',
    offset: '#offset',
    progress: { percent: 5 },
    ttlSeconds: 60,
  }),
  step('POST log', {
    appends: [
      {
        leaseId: '$lease',
        partitionId: '$pid',
        offset: '#offset',
        entries: [{ name: 'step', kind: 'checkpoint', value: { n: 1 } }],
      },
    ],
  }),
  step(`POST ${queue}/partitions/p/messages/$id/log?group=r`, { entries: [{ name: 'approved', value: true }] }),
  step(`GET ${queue}/partitions/p/messages/$id/log?group=r&from=1&kind=checkpoint,event&waitMs=1`),
  step(`GET ${queue}/partitions/p/messages/$id/log/events?group=r&kind=output`),
  step('POST messages/status', { entries: [{ queue: '$queue', partition: 'p', id: '$id', group: 'r' }] }),
  step('POST ack', { ...ack, consumerGroup: 'r', result: { url: 'é' }, resultTtlSeconds: 60 }),
  ...lease,
  step(`GET ${queue}/partitions/p/messages/$id/status?group=$group&progressAfter=0`),
  step('POST ack/batch', {
    consumerGroup: '$group',
    acknowledgments: [{ ...ack, consumerGroup: undefined, status: 'failed', error: 'e' }],
  }),
  ...lease,
  step('POST ack/batch', binaryAck),
  ...lease,
  step('POST transaction', {
    operations: [
      { type: 'ack', ...ack },
      { type: 'push', items: [message] },
    ],
    requiredLeases: ['$lease'],
    positions: [{ ...lane, consumerGroup: 'd', offset: 1, metadata: 'm' }],
  }),
  ...lease,
  step('POST transaction', { operations: [{ type: 'ack', ...ack }] }),
  step('POST transaction', {
    operations: [{ type: 'push', items: [{ ...message, queue: '$plain' }] }],
    kv: [put],
    timers: [{ ...timer, dueAt: '$soon' }],
  }),
  step('POST transaction', (variables) =>
    binary.binaryTransaction({ operations: [] }, [{ ...binaryGroups(variables)[0], partition: 't' }]),
  ),
  step('POST transaction/batch', {
    transactions: [
      { operations: [{ type: 'push', items: [{ ...message, partition: 'batched' }] }] },
      { kv: [{ op: 'getMany', ns: '$plain', keys: ['k'] }] },
    ],
  }),
  step('POST traces', {
    transactionId: '$id',
    partitionId: '$pid',
    traceNames: ['n'],
    eventType: 'e',
    data: {},
    worker: 'w',
  }),
  step('POST fetch', { entries: [{ ...lane, offset: 0, maxBytes: 1000 }], maxWaitMs: 0, minBytes: 1, maxBytes: 9000 }),
  step('POST fetch/offsets', {
    entries: [
      { ...lane, timestamp: '$past' },
      { ...lane, timestamp: 1 },
    ],
  }),
  step(
    'POST partitions/changed',
    { entries: [{ queue: '$queue', since: '$past', limit: 2 }] },
    { binds: { next: 'next' } },
  ),
  step('POST feed', { from: 'earliest', queues: ['$queue'], maxRecords: 2 }, { binds: { cursor: 'cursor' } }),
  step('POST feed', {
    from: '$cursor',
    since: '$past',
    partitions: ['p'],
    where: 'data.n exists',
    shard: { count: 2, index: 1, queues: ['*'] },
    maxBytes: 1000,
  }),
  step('POST partitions/changed', { entries: [{ queue: '$queue', after: '$next' }] }),
  ...['$due', '$pid/$dueId', 'queues/$queue/partitions/p/$dueId'].flatMap((path) => [
    step(
      'POST push',
      { items: [{ ...message, delayMs: 600_000 }] },
      { binds: { due: 'message_id', dueId: 'transaction_id' } },
    ),
    step(`POST due/${path}`, path === '$due' ? { delayMs: 700_000 } : { dueAt: '$future' }),
    step('GET due?queue=$queue&partition=p&limit=1'),
    step(`DELETE due/${path}`),
  ]),
];

const deadLetters = [
  ...deadLetter,
  step('POST messages/$pid/$id/retry', { toAllGroups: false }),
  ...deadLetter,
  step(`GET dlq?queue=$queue&consumerGroup=$group&partition=p&error=failed&${range}&${page}`, undefined, {
    binds: { letter: 'id' },
  }),
  step('POST dlq/$letter/replay', lane),
  ...deadLetter,
  step('DELETE messages/$pid/$id'),
  ...deadLetter,
  step('GET dlq?queue=$queue', undefined, { binds: { letter: 'id' } }),
  step('DELETE dlq/$letter'),
  ...lease,
  step(`POST ${group}/partitions/p/give-up`, { offset: '#offset', reason: 'r' }),
  step('GET analytics/dlq-signatures?queue=$queue&limit=5'),
  step(
    'POST dlq/redrive',
    {
      ...lane,
      from: '$past',
      to: '$future',
      max: 5,
      perSecond: 100,
      destination: lane,
      toAllGroups: true,
      dryRun: false,
    },
    { binds: { redrive: 'id' } },
  ),
  ...reads('dlq/redrive dlq/redrive/$redrive'),
  step('DELETE dlq/redrive/$redrive'),
  ...[true, false].map((dryRun) => step(`DELETE dlq?queue=$queue&dryRun=${dryRun}`)),
];

const source = { queue: '$queue-source', partition: 'p' };
const link = { type: 'link', queue: '$queue-target', partition: 'p', headers: { c: 'd' } };
const origin = { offset: '#linkOffset', transactionId: '$linkId' };

const links = [
  step('GET pop/queue/$queue-target?consumerGroup=early'),
  step('GET pop/queues?anyOf=%5B%22$queue-target%22%5D&consumerGroup=early&timeout=1'),
  ...[source, link].map(({ queue }) => step('POST configure', { queue, options: { spread: '#spread' } })),
  step('GET pop/queue/$queue-source?consumerGroup=f&subscriptionMode=all&where=data.n.0%3E1'),
  step('POST push', { items: [{ ...message, ...source }] }),
  step('GET pop/queue/$queue-source/partition/p?consumerGroup=f&where=data.n.0%3E1', undefined, {
    binds: { linkId: 'transactionId', linkPid: 'partitionId', linkOffset: 'offset' },
  }),
  step('POST transaction', { operations: [{ ...link, from: { ...origin, partitionId: '$linkPid' } }] }),
  step('POST transaction', { operations: [{ ...link, from: { ...origin, ...source, consumerGroup: 'f' } }] }),
  step('POST consumer-groups/f/subscription', { queue: source.queue, where: "headers.a in ('b', 'c')" }),
  step('POST configure', {
    queue: '$queue-reader',
    options: {
      spread: '#spread',
      from: [link.queue, { queue: source.queue, where: [{ field: 'headers.a', op: 'prefix', value: 'b' }] }],
      where: 'data.n exists',
      start: 'all',
    },
  }),
  step('POST configure', {
    queue: '$plain-reader',
    options: { from: '$plain', partitionBy: 'headers.a', start: 'all' },
  }),
  ...reads('pop/queue/$queue-reader pop/queue/$plain-reader pop/queue/$queue-target resources/queues/$queue-source'),
  step('POST configure', { queue: '$plain-reader', options: { from: null } }),
  step('DELETE resources/queues/$queue-source?force=true'),
];

const scope = { name: 'totals', ...lane };

const scopedKeys = [
  step('POST kv', {
    operations: [
      { ...put, ns: scope },
      { op: 'getPrefix', ns: scope, prefix: 'k', limit: 5 },
    ],
  }),
  step('POST transaction', { operations: [{ type: 'push', items: [message] }], kv: [{ ...put, ns: scope }] }),
  step('POST kv/watch', { ns: scope, prefix: 'k', after: 1, waitMs: 1 }),
  step('POST resources/kv/list', { namespace: scope, limit: 5 }),
];

const monitoring = reads(`
  resources/queues?stats=lanes&${page} ${queue}?partitionsLimit=2&partitionsAfter=1 ${queue}/depth?group=$group ${queue}/sizes
  ${queue}/partitions/p/peek?${page}&group=$group ${queue}/partitions/p/events?from=0
  consumer-groups?${page} consumer-groups/lagging?minLagSeconds=0 consumer-groups/$group?${page} ${group}/progress
  why?queue=$queue&partition=p&group=$group lanes?queue=$queue&group=$group&prefix=p&limit=5
  consumers?queue=$queue&group=$group&limit=5 find?text=$id activity?queue=$queue&after=0 series?queue=$queue&stepSeconds=60
  analytics/partition-liveness?limit=5 analytics/queue-lag?${range} analytics/queue-ops?queue=$queue&${range}
  analytics/queue-parked-replicas?${range} analytics/retention?${range} analytics/system-metrics?${range}
  analytics/worker-metrics?${range}&workerId=0 analytics/workload?${range}&groupBy=queue
  messages?queue=$queue&partition=p&status=pending&${range}&${page} messages/$pid/p
  traces/names?${page} traces/by-name/n?${page} traces/$pid/$id
  resources/partitions?queue=$queue&limit=5
  resources/overview resources/namespaces resources/tasks resources/tenant resources/tenants?limit=5
  status?${range} status/analytics?${range} status/queues?${page} status/queues/$queue audit?${range}&limit=5
  raft/status raft/members raft/liveness whoami /auth/me /health /metrics /metrics/prometheus /openapi.json
  system/maintenance system/maintenance/pop system/kv-timers system/ephemeral`);

const groups = [
  step('POST tokens', { grants: ['read:orders'], partition: 'p*', ttlSeconds: 60 }),
  ...[queue, `${queue}/partitions/p`, group].flatMap((path) => [
    step(`POST ${path}/pause`, { until: '$future', by: 'me', reason: 'r' }),
    step('GET why?queue=$queue&partition=p'),
    step(`POST ${path}/resume`),
  ]),
  step('POST consumer-groups/$group/subscription', { subscriptionTimestamp: '$past' }),
  step(`POST ${group}/seek`, { timestamp: '$past', until: '$future', afterwards: 'resume', dryRun: false }),
  step(`POST ${group}/partitions/p/seek`, { offset: 1 }),
  step(`POST ${group}/try-now`),
  step('POST consumer-groups/positions', { consumerGroup: '$group', entries: [lane] }),
];

const ephemeral = [
  step('POST ephemeral/configure', {
    queue: '$plain',
    options: { maxBytes: 9000, maxLength: 9, ttlSeconds: 600, leaseSeconds: 600, retryLimit: 1 },
  }),
  step('POST ephemeral/push', { queue: '$plain', partition: 'p', messages: [{ payload: 1 }, { payload: {} }] }),
  step('GET ephemeral/pop?queue=$plain&partition=p&group=g&batch=1', undefined, { binds: { ephemeral: 'id' } }),
  step('POST ephemeral/ack', {
    queue: '$plain',
    group: 'g',
    acks: [{ id: '$ephemeral', status: 'failed', error: 'e' }],
  }),
  ...reads('ephemeral/queues ephemeral/queues/$plain/depth?group=g ephemeral/queues/$plain/events?partition=p'),
  step('POST ephemeral/reset', { queue: '$plain' }),
  step('DELETE ephemeral/queue/$plain'),
];

const keysAndTimers = [
  step('POST kv', {
    operations: [
      put,
      { op: 'incr', ns: '$plain', key: 'n', delta: 1, min: 0, max: 9, ttlSeconds: 600 },
      { op: 'getMany', ns: '$plain', keys: ['k'] },
      { op: 'getPrefix', ns: '$plain', prefix: 'k', after: 'a', limit: 5 },
    ],
  }),
  step('PUT kv/$plain/a/b', { value: 1, forever: true, expect: 0 }),
  step('POST kv/watch', { ns: '$plain', prefix: 'k', after: 1, waitMs: 1 }),
  step('POST resources/kv/list', { namespace: '$plain', prefix: 'k', limit: 5, keysOnly: false, includeExpired: true }),
  step(
    'POST locks',
    { operations: [{ op: 'acquire', ...lock, ttlSeconds: 600, limit: 2 }] },
    { binds: { token: 'token', slot: 'slot' } },
  ),
  step('POST locks', { operations: [{ op: 'renew', ...lock, ttlSeconds: 600, token: '#token', slot: '#slot' }] }),
  step('POST timers', {
    operations: [
      { ...timer, dueAt: '$future' },
      { ...timer, timerKey: 'e', everyMs: 600_000, dueAt: '$soon' },
      { ...timer, timerKey: 'c', cron: '0 0 1 1 *', timeZone: 'UTC' },
    ],
  }),
  ...reads(
    'kv/$plain/k resources/kv/namespaces resources/locks?prefix=p&after=a&limit=5 timers?limit=5 timers/$plain?after=a&limit=5 timers/$plain/t',
  ),
  step('POST timers', { operations: [{ ...timer, ...lane, delayMs: 3_600_000 }] }),
  ...reads('timers/$queue?limit=5 timers/$queue?mode=count&prefix=t'),
  step('DELETE kv/$plain/k', { expect: 1 }),
  step('DELETE timers/$plain/t?txn=t'),
];

const streams = [
  step(
    'POST /streams/v1/queries',
    { name: '$plain', source_queue: '$plain', sink_queue: 'sink', consumer_group: 's', config_hash: 'h', reset: true },
    { binds: { query: 'query_id' } },
  ),
  step('GET pop/queue/$plain?consumerGroup=s&subscriptionMode=all', undefined, {
    binds: { id: 'transactionId', pid: 'partitionId', lease: 'leaseId' },
  }),
  step('POST /streams/v1/cycle', {
    query_id: '$query',
    partition_id: '$pid',
    consumer_group: 's',
    state_ops: [{ type: 'upsert', key: 'k', value: {}, expect: 0, ttlSeconds: 600 }],
    push_items: [{ queue: 'sink', partition: 'p', payload: 1 }],
    ack: { transactionId: '$id', leaseId: '$lease', status: 'completed', count: 1 },
    release_lease: true,
  }),
  step('POST /streams/v1/state/get', {
    query_id: '$query',
    partition_id: '$pid',
    key_prefix: 'k',
    ripe_at_or_before: 1,
    limit: 5,
  }),
  step('POST /streams/v1/state/partitions', { query_id: '$query', untouched_for_ms: 0, after: '0', limit: 5 }),
  step('POST /streams/v1/claim', {
    query_id: '$query',
    partition_ids: ['$pid'],
    consumer_group: 's',
    lease_seconds: 1,
  }),
  step('GET /streams/v1/queries?after=a&limit=5'),
  step('DELETE /streams/v1/queries/$plain'),
];

const database = '/graph/v3/databases/$plain';
const table = `${database}/tables/log`;
const scan = `${table}/edges/scan/by?start=1&direction=OUT&limit=5&ranges=seq:gte:1`;
const queuesV1 = '/queue/v1/namespaces/$plain/queues';
const schema = {
  type: 'IMMUTABLE_EDGE',
  source: { type: 'LONG', comment: '' },
  target: { type: 'STRING', comment: '' },
  properties: [{ name: 'seq', type: 'LONG', comment: '', nullable: false }],
  direction: 'OUT',
  indexes: [{ index: 'by', fields: [{ field: 'seq', order: 'ASC' }] }],
  groups: [],
};

const edges = [
  step('POST /graph/v3/databases', { database: '$plain', comment: 'c' }),
  step(`POST ${database}/tables`, { table: 'log', schema, storage: 'datastore://$plain/log' }),
  ...['edges', 'edges/sync'].map((path) =>
    step(`POST ${table}/${path}`, {
      mutations: [{ type: 'INSERT', edge: { version: 1, source: 1, target: path, properties: { seq: 1 } } }],
    }),
  ),
  step(`POST ${queuesV1}`, { queue: 'q', storage: 'datastore://$plain/q', partitions: 1, dedupWindowMs: 60_000 }),
  step(`POST ${queuesV1}/q/messages`, { messages: [{ key: 'k', seq: 1, value: { n: 1 }, dedupId: 'd' }] }),
  ...reads(`/graph/v3/databases ${database} ${database}/tables ${table} ${scan}&filters=seq:lt:9 ${queuesV1} ${queuesV1}/q
    ${queuesV1}/q/partitions ${queuesV1}/q/depth ${queuesV1}/q/partitions/0/poll?${page}&until=9`),
  ...[`POST ${table}/edges/get`, `GET ${table}/edges/get`, `GET ${table}/edges/count`].map((line) =>
    step(line, undefined, { status: 400 }),
  ),
  step(`DELETE ${scan}`),
  step(`DELETE ${queuesV1}/q/partitions/0/messages?offset=1&watermark=1`),
  step(`PUT ${queuesV1}/q/enable`),
  step(`DELETE ${queuesV1}/q/messages`),
  step(`PUT ${queuesV1}/q/disable`),
  step(`DELETE ${queuesV1}/q`),
  ...[table, database].flatMap((path) => [
    step(`PUT ${path}`, { active: false, comment: 'c' }),
    step(`DELETE ${path}`),
  ]),
];

const controlled = 'resources/queues/$queue/partitions/controlled';

const appended = (expectedOffset: number) => ({ ...message, partition: 'controlled', expectedOffset });

/** Comparisons with the latest release skip the routes that it lacks, so no later step may depend on their effect. */
const partitionControls = [
  step('POST push', { items: [{ ...message, partition: 'controlled', transactionId: 't' }] }),
  step(`POST ${controlled}/rate`, { maxPerSecond: 1000.5 }),
  step(`GET ${controlled}/messages/t/status?group=$group&waitMs=1`),
  step(`DELETE ${controlled}/messages/t`),
  step('POST push', { appends: [appended(1)] }, { label: 'conditional' }),
  step('POST transaction', { operations: [{ type: 'append', items: [appended(2)] }] }, { label: 'conditional' }),
  step('POST fetch', { entries: [{ ...lane, partition: 'controlled', last: 1 }] }, { label: 'last' }),
  step(`POST ${controlled}/truncate`, { before: 1, force: true }),
  ...['dryRun=true', 'force=true'].map((query) => step(`DELETE ${controlled}?${query}`)),
];

const accountsPath = 'resources/queues/$queue-accounts/accounts';

const accounts = [
  step('POST configure', { queue: '$queue-accounts', options: { accountSeparator: ':', maxSizePerAccount: 9 } }),
  step('POST push', { items: [{ ...message, queue: '$queue-accounts', partition: 'acme:1' }] }),
  step(`POST ${accountsPath}/acme/configure`, {
    maxLeasedPartitions: 2,
    maxPerSecond: 0.5,
    maxSize: null,
    weight: 3,
    priority: -1,
  }),
  step(`POST ${accountsPath}/acme/pause`, { by: 'me', reason: 'unpaid' }),
  step(`GET ${accountsPath}?group=$group&sort=name&after=a&limit=5&overridden=true`),
  step(`GET ${accountsPath}/acme?group=$group`),
  step(`POST ${accountsPath}/acme/resume`),
  step('POST workers/heartbeat', {
    id: 'w',
    name: 'host:1',
    slots: 2,
    ttlSeconds: 60,
    queues: [{ queue: '$queue-accounts', tasks: ['a'], running: 1 }],
  }),
  step('GET workers'),
  step('GET resources/queues/$queue-accounts/jobs/counts?account=acme'),
  step('GET resources/queues/$queue-accounts/jobs?account=acme&task=t&phase=queued&limit=5&after=e30'),
  step('GET resources/queues/$queue-accounts/jobs'),
  step('POST push', { items: [{ ...message, queue: '$queue-accounts', partition: 'acme:1', transactionId: 'job' }] }),
  step('POST resources/queues/$queue-accounts/partitions/acme:1/messages/job/retry'),
  ...[{ delayMs: 0 }, { dueAt: 0 }].map((body) =>
    step('POST resources/queues/$queue-accounts/partitions/acme:1/messages/job/reschedule', body, {
      label: Object.keys(body)[0],
    }),
  ),
  step('POST resources/queues/$queue-accounts/consumers/pause', { delayMs: 1, partition: 'acme:1', reason: '429' }),
  ...['retry', 'cancel'].map((action) =>
    step(`POST resources/queues/$queue-accounts/jobs/${action}`, {
      account: 'acme',
      task: 't',
      phase: 'failed',
      dryRun: false,
      after: 'e30',
    }),
  ),
  ...['dryRun=true', 'force=true'].map((query) => step(`DELETE ${accountsPath}/acme?${query}`)),
  step('DELETE resources/queues/$queue-accounts'),
];

const administration = [
  step('POST stats/refresh'),
  ...['maintenance', 'maintenance/pop'].map((path) => step(`POST system/${path}`, { enabled: false })),
  step('POST system/kv-timers', { kv: true, timersSchedule: true, timersFire: true }),
  step('POST system/ephemeral', { enabled: true }),
  ...['resources/quota', 'system/quota', '/system/quotas'].map((path) =>
    step(`POST ${path}`, { tenant: '$uuid', maxQueues: 5, maxBytes: 9000 }),
  ),
  step('DELETE resources/tenant', { tenant: '$uuid' }),
  step('POST raft/hand-over', { to: 'b', shard: 0 }, { status: 409 }),
  step('POST raft/rebalance', { dryRun: true, without: 'b' }, { status: 409 }),
  step('DELETE raft/members/b', undefined, { status: 409 }),
  step(`DELETE ${group}?deleteMetadata=false`),
  step('DELETE consumer-groups/$group?dryRun=false'),
  ...[true, false].map((dryRun) => step(`DELETE ${queue}?dryRun=${dryRun}`)),
];

export const scenario: readonly Step[] = [
  messages,
  deadLetters,
  groups,
  links,
  scopedKeys,
  monitoring,
  ephemeral,
  keysAndTimers,
  streams,
  edges,
  partitionControls,
  accounts,
  administration,
].flat();
