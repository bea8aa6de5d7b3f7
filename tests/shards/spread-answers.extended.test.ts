/**
 * A queue that is spread over the shards of a broker answers like one that is not: the same traffic, then each route of the table. A new route has
 * to be added here, and, if it is about several partitions, needs the target `all`.
 */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { after, before, describe, it } from 'node:test';
import { pathToFileURL } from 'node:url';
import type { Answer, PopBody } from '../support/broker-client.ts';
import { BrokerProcess, repositoryRoot } from '../support/broker-process.ts';
import { until } from '../support/clock.ts';
import { clock } from '../support/manual-clock.ts';

/** Tenants of the broker with three shards: the first is in the first shard, the second in the last, the third in the middle. */
const tenants = [null, '7e7a2700-0000-4000-8000-000000000001', '7e7a2700-0000-4000-8000-000000000002'];

const lanes = Array.from({ length: 9 }, (_, i) => `lane-${i}`);
const hours = 3_600_000;

/** What requests name, which differs from broker to broker. */
interface Ids {
  /** Numbers of the partitions by name. */
  readonly pids: Readonly<Record<string, string>>;
  readonly redrive: string;
}

/** A tenant of one of the brokers. */
class World {
  readonly #broker: BrokerProcess;
  readonly #headers: Readonly<Record<string, string>>;
  readonly #gone = new AbortController();
  ids: Ids = { pids: {}, redrive: '' };

  constructor(broker: BrokerProcess, tenant: string | null) {
    this.#broker = broker;
    this.#headers = tenant === null ? {} : { 'x-queen-tenant': tenant };
  }

  // biome-ignore lint/suspicious/noExplicitAny: the tests look at fields of many answers
  send<Body = any>(method: string, path: string, json?: object, signal?: AbortSignal): Promise<Answer<Body>> {
    const settings = { headers: this.#headers, ...(signal === undefined ? {} : { signal, keepAlive: false }) };
    // Shards order their events by time, so each request gets a time of its own.
    return clock
      .advance(2)
      .then(() =>
        this.#broker.client.request<Body>(method, path, json === undefined ? settings : { ...settings, json }),
      );
  }

  async #done(method: string, path: string, json?: object) {
    const { status, body } = await this.send(method, path, json);
    assert.ok(status < 300, `${method} ${path}: ${status} ${JSON.stringify(body)}`);
    return body;
  }

  push(queue: string, partition: string, ids: readonly string[], more: object = {}) {
    const items = ids.map((id) => ({
      queue,
      partition,
      transactionId: `${partition}-${id}`,
      payload: 1.5e300,
      ...more,
    }));
    return this.#done('POST', '/api/v1/push', { items });
  }

  /** Takes one message of a lane, and settles it in this way; null = it stays under its lease. */
  async #take(partition: string, consumerGroup: string, status: string | null, error = ''): Promise<void> {
    const path = `/api/v1/pop/queue/orders/partition/${partition}?consumerGroup=${consumerGroup}&batch=1&subscriptionMode=all`;
    const { messages } = (await this.#done('GET', path)) as PopBody;
    const [{ transactionId, partitionId, leaseId }] = messages;
    const ack = { transactionId, partitionId, leaseId, status, error };
    if (status !== null) await this.#done('POST', '/api/v1/ack/batch', { consumerGroup, acknowledgments: [ack] });
  }

  async fill(options: object): Promise<void> {
    for (const [queue, more] of Object.entries({ first: {}, orders: options, last: {} })) {
      const set = { leaseTime: 3600, retryLimit: 5, retryDelay: 3_600_000, deadLetterQueue: true, ...more };
      await this.#done('POST', '/api/v1/configure', { queue, namespace: `of-${queue}`, task: 'work', options: set });
    }
    for (const group of ['billing', 'audit']) {
      await this.#done('GET', `/api/v1/pop/queue/orders?consumerGroup=${group}&subscriptionMode=all`);
    }
    await this.push('first', 'lane-1', ['a', 'b']);
    for (const lane of lanes) await this.push('orders', lane, ['a', 'b', 'c']);
    await this.push('orders', 'lane-7', ['later'], { delayMs: hours });
    await this.push('orders', 'lane-8', ['later'], { delayMs: 2 * hours });
    await this.#take('lane-0', 'billing', 'completed');
    await this.#take('lane-1', 'billing', 'dlq', 'order 17 is bad');
    await this.#take('lane-2', 'billing', 'dlq', 'order 23 is bad');
    await this.#take('lane-3', 'audit', 'dlq', 'no address');
    await this.#take('lane-3', 'billing', null);
    await this.#take('lane-4', 'billing', null);
    await this.#take('lane-5', 'billing', 'failed', 'try later');
    await this.#take('lane-6', 'pinned', 'completed');
    await this.#done('POST', '/api/v1/resources/queues/orders/partitions/lane-2/pause', { by: 'me' });
    const { partitions } = await this.#done('GET', '/api/v1/resources/queues/orders');
    const detail = partitions as { name: string }[];
    assert.equal(detail.length, lanes.length);
    const pids: Record<string, string> = {};
    for (const partition of lanes) {
      const peek = await this.#done('GET', `/api/v1/resources/queues/orders/partitions/${partition}/peek`);
      pids[partition] = peek.partitionId;
      const note = { partitionId: peek.partitionId, transactionId: `${partition}-a`, data: 1, traceId: partition };
      await this.#done('POST', '/api/v1/traces', { ...note, traceNames: ['all', partition] });
    }
    const { redrive } = await this.#done('POST', '/api/v1/dlq/redrive', { queue: 'orders', error: 'nothing' });
    this.ids = { pids, redrive: redrive.id };
    await this.finishRedrives();
    const wait = '/api/v1/pop/queue/orders?consumerGroup=waiting&subscriptionMode=new&wait=true&timeout=60000';
    this.send('GET', wait, undefined, this.#gone.signal).catch(() => undefined);
    await until(async () => (await this.#done('GET', '/api/v1/consumers?group=waiting')).total === 1, 'a pop waits');
  }

  finishRedrives(): Promise<void> {
    const areDone = async () =>
      (await this.#done('GET', '/api/v1/dlq/redrive')).redrives.every(
        ({ state }: { state: string }) => state !== 'running',
      );
    return until(areDone, 'the redrives are done');
  }

  leave(): void {
    this.#gone.abort();
  }
}

interface Asked {
  readonly path: string;
  readonly json?: object;
}
type Request = string | ((ids: Ids) => Asked);

const queue = '/api/v1/resources/queues/orders';
const entries = ['lane-4', 'lane-2', 'lane-0', 'nowhere'].map((partition) => ({ queue: 'orders', partition }));
const first = { queue: 'first', partition: 'lane-1' };

/** Requests that change nothing, by route. */
const reads: Readonly<Record<string, readonly Request[]>> = {
  'GET /api/v1/resources/queues': ['', '?stats=lanes', '?limit=1&offset=1'],
  'GET /api/v1/resources/queues/*': [
    queue,
    `${queue}?partitionsLimit=4`,
    '/api/v1/resources/queues/first',
    '/api/v1/resources/queues/none',
  ],
  'GET /api/v1/resources/queues/*/depth': [
    `${queue}/depth?group=billing`,
    `${queue}/depth`,
    `${queue}/depth?group=audit&partitionsLimit=2`,
  ],
  'GET /api/v1/resources/queues/*/sizes': [`${queue}/sizes`, `${queue}/sizes?partitionsLimit=3`],
  'GET /api/v1/resources/queues/*/partitions/*/messages/*/status': [0, 1, 3, 5, 7, 99].map(
    (n) => `${queue}/partitions/lane-${n}/messages/lane-${n}-a/status?group=billing`,
  ),
  'GET /api/v1/resources/queues/*/partitions/*/peek': [`${queue}/partitions/lane-3/peek`],
  'GET /api/v1/consumer-groups': ['', '?limit=2', '?limit=2&offset=2', '?offset=4'],
  'GET /api/v1/consumer-groups/lagging': ['?minLagSeconds=0', '?minLagSeconds=0&limit=5'],
  'POST /api/v1/consumer-groups/positions': [
    () => ({ path: '', json: { consumerGroup: 'billing' } }),
    () => ({ path: '', json: { consumerGroup: 'billing', entries: [...entries, { queue: 'orders' }, first] } }),
  ],
  'GET /api/v1/consumer-groups/*': [
    '/api/v1/consumer-groups/billing',
    '/api/v1/consumer-groups/billing?limit=3&offset=2',
    '/api/v1/consumer-groups/billing?limit=3&offset=7',
    '/api/v1/consumer-groups/pinned',
    '/api/v1/consumer-groups/none',
  ],
  'GET /api/v1/consumer-groups/*/queues/*/progress': ['/api/v1/consumer-groups/billing/queues/orders/progress'],
  'GET /api/v1/why': ['?queue=orders&partition=lane-3&group=billing'],
  'GET /api/v1/lanes': [
    '?queue=orders',
    '?queue=orders&sort=leased',
    '?queue=orders&sort=name&group=billing',
    '?queue=orders&prefix=lane&limit=4&group=billing',
  ],
  'GET /api/v1/consumers': ['', '?queue=orders&group=billing'],
  'GET /api/v1/find': ['?text=lane-1', '?text=bill', '?text=r'],
  'GET /api/v1/activity': ['', '?queue=orders'],
  'GET /api/v1/series': ['?queue=orders', '?stepSeconds=900'],
  'GET /api/v1/analytics/dlq-signatures': ['?queue=orders', '?queue=orders&limit=2'],
  'GET /api/v1/analytics/partition-liveness': ['', '?limit=1'],
  'GET /api/v1/analytics/queue-lag': [''],
  'GET /api/v1/analytics/queue-ops': ['', '?queue=orders'],
  'GET /api/v1/analytics/queue-parked-replicas': [''],
  'GET /api/v1/analytics/retention': [''],
  'GET /api/v1/analytics/worker-metrics': [''],
  'GET /api/v1/analytics/workload': ['', '?groupBy=queue', '?groupBy=task'],
  'POST /api/v1/fetch': [
    () => ({ path: '', json: { entries: [...entries, first] } }),
    () => ({ path: '', json: { entries: entries.slice(0, 3), maxBytes: 9 } }),
    () => ({
      path: '',
      json: { entries: entries.slice(0, 3).map((entry) => ({ ...entry, offset: 3 })), maxWaitMs: 50 },
    }),
  ],
  'POST /api/v1/fetch/offsets': [
    () => ({ path: '', json: { entries: [...entries, first].map((entry) => ({ ...entry, timestamp: 0 })) } }),
  ],
  'POST /api/v1/messages/status': [
    () => ({
      path: '',
      json: {
        entries: [0, 1, 3, 5, 7, 99].map((n) => ({
          queue: 'orders',
          partition: `lane-${n}`,
          id: `lane-${n}-a`,
          group: 'billing',
        })),
      },
    }),
  ],
  'POST /api/v1/partitions/changed': [
    () => ({ path: '', json: { entries: [{ queue: 'orders' }, { queue: 'first' }, { queue: 'none' }] } }),
    () => ({ path: '', json: { entries: [{ queue: 'orders', limit: 4 }] } }),
  ],
  'GET /api/v1/messages': [
    '',
    '?queue=orders&limit=4',
    '?queue=orders&limit=4&offset=7',
    '?status=dead_letter',
    '?queue=orders&partition=lane-3',
  ],
  'GET /api/v1/messages/*/*': [({ pids }) => ({ path: `/api/v1/messages/${pids['lane-4']}/lane-4-a` })],
  'GET /api/v1/dlq': [
    '',
    '?queue=orders&limit=1',
    '?queue=orders&limit=1&offset=1',
    '?offset=2',
    '?consumerGroup=audit',
  ],
  'GET /api/v1/dlq/redrive': [''],
  'GET /api/v1/dlq/redrive/*': [
    ({ redrive }) => ({ path: `/api/v1/dlq/redrive/${redrive}` }),
    '/api/v1/dlq/redrive/none',
  ],
  'GET /api/v1/due': ['', '?limit=1', '?queue=orders&partition=lane-8'],
  'GET /api/v1/traces/names': ['', '?limit=3&offset=2'],
  'GET /api/v1/traces/by-name/*': ['/api/v1/traces/by-name/all', '/api/v1/traces/by-name/all?limit=3&offset=4'],
  'GET /api/v1/traces/*/*': [({ pids }) => ({ path: `/api/v1/traces/${pids['lane-4']}/lane-4-a` })],
  'GET /api/v1/resources/partitions': ['', '?queue=orders&limit=3'],
  'GET /api/v1/resources/overview': [''],
  'GET /api/v1/resources/namespaces': ['', '?limit=1&offset=1'],
  'GET /api/v1/resources/tasks': [''],
  'GET /api/v1/status': ['', '?queue=orders'],
  'GET /api/v1/status/analytics': [''],
  'GET /api/v1/status/queues': ['', '?limit=1&offset=1'],
  'GET /api/v1/status/queues/*': ['/api/v1/status/queues/orders'],
  'GET /api/v1/resources/tenant': [''],
  'GET /api/v1/audit': [''],
};

const group = '/api/v1/consumer-groups/billing/queues/orders';

/** Requests that change something, by route, in this order. */
const changes: Readonly<Record<string, readonly Request[]>> = {
  'POST /api/v1/consumer-groups/*/queues/*/partitions/*/try-now': [`${group}/partitions/lane-5/try-now`],
  'POST /api/v1/consumer-groups/*/queues/*/partitions/*/give-up': [
    () => ({ path: `${group}/partitions/lane-5/give-up`, json: { offset: 0, reason: 'order 29 is bad' } }),
  ],
  'POST /api/v1/consumer-groups/*/queues/*/try-now': [`${group}/try-now`],
  'POST /api/v1/consumer-groups/*/queues/*/pause': [
    () => ({ path: `${group}/pause`, json: { by: 'me' } }),
    '/api/v1/consumer-groups/pinned/queues/orders/pause',
    '/api/v1/consumer-groups/none/queues/orders/pause',
  ],
  'POST /api/v1/consumer-groups/*/queues/*/resume': [`${group}/resume`, `${group}/resume`],
  'POST /api/v1/resources/queues/*/consumers/pause': [{ partition: 'lane-1' }, {}].map((json) => () => ({
    path: `${queue}/consumers/pause`,
    json: { delayMs: hours, ...json },
  })),
  'POST /api/v1/resources/queues/*/pause': [() => ({ path: `${queue}/pause`, json: { reason: 'night' } })],
  'POST /api/v1/resources/queues/*/resume': [`${queue}/resume`],
  'POST /api/v1/resources/queues/*/partitions/*/pause': [`${queue}/partitions/lane-1/pause`],
  'POST /api/v1/resources/queues/*/partitions/*/resume': [`${queue}/partitions/lane-1/resume`],
  'POST /api/v1/consumer-groups/*/queues/*/seek': [
    () => ({ path: `${group}/seek`, json: { toBeginning: true, dryRun: true } }),
    () => ({ path: `${group}/seek`, json: { toBeginning: true } }),
    '/api/v1/consumer-groups/billing/queues/none/seek',
  ],
  'POST /api/v1/consumer-groups/*/queues/*/partitions/*/seek': [
    () => ({ path: `${group}/partitions/lane-1/seek`, json: { offset: 2 } }),
  ],
  'POST /api/v1/consumer-groups/*/subscription': [
    () => ({
      path: '/api/v1/consumer-groups/billing/subscription',
      json: { subscriptionTimestamp: '2020-01-01T00:00:00Z' },
    }),
  ],
  'POST /api/v1/messages/*/*/retry': [
    ({ pids }) => ({ path: `/api/v1/messages/${pids['lane-1']}/lane-1-a/retry`, json: { toAllGroups: false } }),
  ],
  'POST /api/v1/resources/queues/*/partitions/*/messages/*/retry': [
    `${queue}/partitions/lane-2/messages/lane-2-a/retry`,
  ],
  'POST /api/v1/resources/queues/*/partitions/*/messages/*/reschedule': [
    () => ({ path: `${queue}/partitions/lane-7/messages/lane-7-later/reschedule`, json: { delayMs: 2 * hours } }),
  ],
  'DELETE /api/v1/messages/*/*': [({ pids }) => ({ path: `/api/v1/messages/${pids['lane-2']}/lane-2-a` })],
  'POST /api/v1/due/*/*': [
    ({ pids }) => ({ path: `/api/v1/due/${pids['lane-7']}/lane-7-later`, json: { delayMs: 3 * hours } }),
  ],
  'DELETE /api/v1/due/queues/*/partitions/*/*': ['/api/v1/due/queues/orders/partitions/lane-8/lane-8-later'],
  'POST /api/v1/resources/queues/*/partitions/*/rate': ['lane-6', 'none'].map((name) => () => ({
    path: `${queue}/partitions/${name}/rate`,
    json: { maxPerSecond: 0.5 },
  })),
  'DELETE /api/v1/resources/queues/*/partitions/*/messages/*': ['lane-4-b', 'lane-4-b', 'none'].map(
    (id) => `${queue}/partitions/lane-4/messages/${id}`,
  ),
  'POST /api/v1/resources/queues/*/partitions/*/truncate': [
    ...[{ before: 99 }, { before: 2 }, { before: 2, force: true }, { before: 1 }].map((json) => () => ({
      path: `${queue}/partitions/lane-0/truncate`,
      json,
    })),
    () => ({ path: `${queue}/partitions/none/truncate`, json: { before: 0 } }),
  ],
  'DELETE /api/v1/resources/queues/*/partitions/*': ['lane-0?dryRun=true', 'lane-0', 'lane-0'].map(
    (target) => `${queue}/partitions/${target}`,
  ),
  'POST /api/v1/dlq/redrive': [
    () => ({ path: '', json: { queue: 'orders', dryRun: true } }),
    () => ({ path: '', json: { queue: 'orders', max: 1, perSecond: 1000 } }),
  ],
  'DELETE /api/v1/dlq/redrive/*': [
    ({ redrive }) => ({ path: `/api/v1/dlq/redrive/${redrive}` }),
    '/api/v1/dlq/redrive/none',
  ],
  'DELETE /api/v1/dlq': ['?queue=orders&dryRun=true', '?queue=orders'],
  'DELETE /api/v1/consumer-groups/*/queues/*': [
    '/api/v1/consumer-groups/audit/queues/orders?dryRun=true',
    '/api/v1/consumer-groups/audit/queues/orders',
  ],
  'DELETE /api/v1/consumer-groups/*': ['/api/v1/consumer-groups/pinned'],
  'POST /api/v1/configure': [() => ({ path: '', json: { queue: 'orders', options: { leaseTime: 7 } } })],
  'DELETE /api/v1/resources/queues/*': [`${queue}?dryRun=true`],
};

/** Routes that are about the work of producers and consumers, which other tests compare, or that are not about queues with partitions. */
const elsewhere =
  /\/(accounts|jobs|workers|push|pops?|ack|lease|log|feed|transaction|ephemeral|kv|locks|timers|raft|metrics|health|openapi\.json|whoami|auth|tokens|tenants|quotas?|kv-timers|maintenance|events|graph|streams|system-metrics)(\/|$)|^(POST|DELETE) \/api\/v1\/(due\/\*$|due\/\*\/\*$|due\/queues|dlq\/\*$|dlq\/\*\/replay|traces$|stats|resources\/tenant)|\/queue\/v1\//;

/** Fields that differ although the queue is the same: ids, cursors, durations, and figures of the process or of whole logs. */
const ownFields =
  /^(id|.*[iI]ds?|.*_id|spread|segments?|next|nextBefore|partitionsNext|safeTime|sequence|.*[aA]ge(Seconds|Us)?|.*[lL]agMs|.*time_lag.*|timeLagSeconds|lagSeconds|lag_hours|maxTimeLag|lastSeen|address|records|txnHash|requests|batchEfficiency|bytes|messagesProcessed|.*PerSecond|lagMs|lanesBefore|ephemeralBytes)$/;
/** Figures by minute: the brokers may get the same messages in different ones. Sums over all minutes are compared. */
const byMinute =
  /^(points|pointCount|isKept|throughput|timeSeries|series|buckets|window|queuesTouched|queuesActive|popCount|total(Push|Pop|Ack|Dlq)\w*|totalDlq)$/;
const isMinute = (row: unknown): boolean =>
  typeof row === 'object' && row !== null && ('bucketTime' in row || 'ingested' in row);

/** Times, and the places of lanes in line: the shards are asked in turn. */
const varying =
  /\b(\d{4}-\d\d-\d\d )?\d\d:\d\d:\d\d UTC|\d{4}-\d\d-\d\d[T ]\d\d:\d\d:\d\d(\.\d+)?Z?|at most \d+ other lanes?/g;

/** Lists of counted texts, of which some have the same count here. */
const tied = /^(signatures|topErrors)$/;
const sorted = (rows: unknown): string[] => (rows as object[]).map((row) => JSON.stringify(row)).sort();

function comparable(value: unknown): unknown {
  if (typeof value === 'string') return value.replace(varying, '…').replace(',"spread":true', '');
  if (Array.isArray(value)) return value.filter((each) => each !== 'spread' && !isMinute(each)).map(comparable);
  if (typeof value !== 'object' || value === null) return value;
  // A search that ends early has counted more or less until then.
  const isLoose = (value as { totalIsExact?: boolean }).totalIsExact === false;
  return Object.fromEntries(
    Object.entries(value)
      .filter(([name]) => !ownFields.test(name) && !byMinute.test(name) && !(isLoose && name === 'total'))
      .map(([name, each]) => [name, tied.test(name) ? sorted(each) : comparable(each)]),
  );
}

describe('a queue that is spread over three shards answers like one that is not', () => {
  let one: BrokerProcess;
  let three: BrokerProcess;

  before(async () => {
    const args = ['--trust-tenant-header', 'true'];
    [one, three] = await Promise.all([
      BrokerProcess.pooled({ clock, args }),
      BrokerProcess.pooled({ clock, args: [...args, '--shards', '3'] }),
    ]);
  });
  after(() => Promise.all([one.dispose(), three.dispose()]));

  it('to each route of the table', async () => {
    const file = join(repositoryRoot, 'packages/broker/dist/src/app/routes.js');
    const { routes } = (await import(pathToFileURL(file).href)) as { routes: { method: string; path: string }[] };
    const keys = routes.map(({ method, path }) => `${method} ${path}`);
    const asked = new Set([...Object.keys(reads), ...Object.keys(changes)]);
    assert.deepEqual(
      keys.filter((key) => !asked.has(key) && !elsewhere.test(key)),
      [],
      'a route is not compared',
    );
    assert.deepEqual(
      [...asked].filter((key) => !keys.includes(key)),
      [],
      'there is no such route',
    );
  });

  for (const [home, tenant] of tenants.entries()) {
    describe(`to tenant ${home}`, () => {
      let plain: World;
      let spread: World;

      before(async () => {
        // Both get their traffic within one minute of the time series.
        await clock.advance(61_000 - (clock.nowMs() % 60_000));
        [plain, spread] = [new World(one, tenant), new World(three, tenant)];
        await plain.fill({});
        await spread.fill({ spread: true });
      });
      after(() => {
        for (const world of [plain, spread]) world.leave();
      });

      async function compare(key: string, requests: readonly Request[]): Promise<void> {
        const [method, path] = key.split(' ');
        for (const request of requests) {
          const asking = Promise.all(
            [plain, spread].map(async (world) => {
              const asked = typeof request === 'string' ? { path: request } : request(world.ids);
              const target = asked.path.startsWith('/') ? asked.path : `${path}${asked.path}`;
              const { status, body } = await world.send(method, target, asked.json);
              return { target, status, body };
            }),
          );
          const answers = await (key === 'POST /api/v1/fetch' ? clock.advanceDuring(10, asking) : asking);
          if (key === 'POST /api/v1/dlq/redrive') for (const world of [plain, spread]) await world.finishRedrives();
          const [expected, actual] = answers.map(({ status, body }) => ({ status, body: comparable(body) }));
          assert.deepEqual(actual, expected, `${method} ${answers[0].target}`);
        }
      }

      for (const [key, requests] of Object.entries(reads)) it(key, () => compare(key, requests));
      for (const [key, requests] of Object.entries(changes)) it(key, () => compare(key, requests));
      it('and has the same state afterwards', async () => {
        for (const key of [
          'GET /api/v1/resources/queues/*',
          'GET /api/v1/consumer-groups',
          'GET /api/v1/messages',
          'GET /api/v1/dlq',
        ]) {
          await compare(key, reads[key]);
        }
      });
    });
  }
});
