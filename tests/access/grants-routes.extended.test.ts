/** Sends every route of the table a token for other queues. A new route needs an example in tenant-requests.ts. */
import assert from 'node:assert/strict';
import { after, before, describe, it } from 'node:test';
import type * as table from '../../packages/broker/src/app/routes.ts';
import type * as tokens from '../../packages/broker/src/http/tokens/issued-tokens.ts';
import { brokerModule } from '../support/broker-module.ts';
import { BrokerProcess } from '../support/broker-process.ts';

const { routes } = await brokerModule<typeof table>('app/routes.js');
const { createToken } = await brokerModule<typeof tokens>('http/tokens/issued-tokens.js');
const { TenantClient } = await brokerModule('../tests/http/access/tenant-data.js');
const { exampleOf } = await brokerModule('../tests/http/access/tenant-requests.js');

const on = (pattern: string, actions = 'push consume manage keys') =>
  actions.split(' ').map((action) => `${action}:${pattern}`);
const foreignNames = ['secret-', 'orders', 'cursors', 'jobs', 'settings', 'customer', 'billing', 'old-count', 'vault'];
const keyOf = ({ method, path }) => `${method} ${path}`;

/** Routes about the whole broker or tenant. Every other route must declare its grant. */
const undeclared = new RegExp(
  '^/(graph|metrics|system|auth)\\b|^/api/v1/(system|raft|stats)/|' +
    '^/api/v1/(analytics/(retention|system-metrics|worker-metrics)|status|status/analytics|resources/(tenants?|quota)|audit|whoami|tokens)$',
);

it('has a grant for each route about queues or keys', () => {
  const missing = routes.filter(({ access, grant, path }) => access !== 'public' && !grant && !undeclared.test(path));
  assert.deepEqual(missing.map(keyOf), []);
});

const own = { queue: 'mine', payload: 1 };
const lane = { queue: 'orders', partition: 'customer' };
const push = (...items) => ({ type: 'push', items });
const link = (from) => ({
  operations: [{ type: 'link', queue: 'mine', from: { offset: 2, transactionId: 'open', ...from } }],
});
const timer = { queue: 'orders', timerKey: 'a/b', delayMs: 9, payload: 'MQ==' };
const keys = [
  { op: 'get', ns: 'settings', key: 'a/b' },
  { op: 'put', ns: { name: 'mine', ...lane }, key: 'k', value: 1, forever: true },
  { op: 'get', ns: { name: 'mine', ...lane }, key: 'k' },
  { op: 'getMany', ns: 'queen-locks', keys: ['mine#0', 'vault#0'] },
  { op: 'delete', ns: 'queen-locks', key: 'vault#0' },
  { op: 'get', ns: 'queen-streams', key: 'count' },
];
const stream = { name: 'new', source_queue: 'mine', config_hash: 'steps' };

/** Further ways to name a foreign resource, each beside one of the token's own: bodies, or paths. All get 403. */
const namedWays = (mine) => ({
  'POST /api/v1/push': [
    { items: [own, { ...own, queue: 'orders' }] },
    {
      items: [
        { ...own, queue: 'mine-spread' },
        { ...own, queue: 'vault' },
      ],
    },
  ],
  'POST /api/v1/transaction': [
    { operations: [push(own), push({ ...own, queue: 'vault' })] },
    link(lane),
    { operations: [{ type: 'link', queue: 'orders', from: { partitionId: mine.pid, offset: 0, transactionId: 'x' } }] },
    { positions: [{ ...lane, consumerGroup: 'billing', offset: 0 }] },
    ...['schedule', 'cancel'].map((op) => ({
      timers: [op === 'cancel' ? { op, queue: 'orders', timerKey: 'a/b' } : { op, ...timer }],
    })),
    ...keys.map((operation) => ({ operations: [push(own)], kv: [operation] })),
  ],
  'POST /api/v1/configure': [
    { queue: 'orders' },
    { queue: 'orders-new', options: { spread: true } },
    { queue: 'mine-reader', options: { from: 'orders' } },
    { queue: 'mine-reader', from: ['mine', { queue: 'orders' }] },
    { queue: 'mine-view', options: { where: null } },
  ],
  'POST /api/v1/consumer-groups/*/subscription': [{ queue: 'orders', where: 'data.a = 1' }],
  'POST /api/v1/fetch': [{ entries: ['mine', 'orders'].map((queue) => ({ queue, partition: 'customer', offset: 0 })) }],
  'POST /api/v1/fetch/offsets': [
    { entries: ['mine', 'orders'].map((queue) => ({ queue, partition: 'customer', timestamp: 0 })) },
  ],
  'POST /api/v1/workers/heartbeat': [
    { id: 'w', name: 'w', slots: 1, queues: ['mine', 'orders'].map((queue) => ({ queue, tasks: [], running: 0 })) },
  ],
  'POST /api/v1/messages/status': [
    { entries: ['mine', 'orders'].map((queue) => ({ queue, partition: 'customer', id: 'leased' })) },
  ],
  'POST /api/v1/feed': [{ from: 'earliest', queues: ['mine', 'orders'] }],
  'POST /api/v1/partitions/changed': [{ entries: [{ queue: 'mine' }, { queue: 'orders' }] }],
  'POST /api/v1/dlq/redrive': [{ queue: 'mine', destination: { queue: ' orders' } }],
  'POST /api/v1/dlq/*/replay': [{ queue: 'orders' }],
  'POST /api/v1/messages/*/*/retry': [{ queue: 'orders' }],
  'POST /api/v1/timers': [{ operations: [{ op: 'cancel', queue: 'orders', timerKey: 'a/b' }] }],
  'POST /api/v1/kv': [...keys, { op: 'getPrefix', ns: 'queen-locks', prefix: 'm' }].map((each) => ({
    operations: [each],
  })),
  'POST /api/v1/kv/watch': [
    { ns: 'queen-locks', prefix: 'm' },
    { ns: { name: 'mine', ...lane }, key: 'k' },
  ],
  'POST /api/v1/resources/kv/list': [{ namespace: 'queen-locks' }, { namespace: { name: 'mine', ...lane } }],
  'GET /api/v1/pop/queues': ['orders', 'vault'].map(
    (queue) => `/api/v1/pop/queues?anyOf=%5B%22mine%22,%22${queue}%22%5D`,
  ),
  'GET /api/v1/kv/*/**': ['/api/v1/kv/queen-locks/vault%230'],
  'POST /api/v1/traces': [{ transactionId: 'leased' }],
  'POST /streams/v1/queries': [
    { ...stream, sink_queue: 'orders' },
    { ...stream, joined_queue: 'orders' },
    { ...stream, name: 'count', reset: true },
  ],
  'POST /streams/v1/cycle': [
    { query_id: mine.stream, partition_id: mine.pid, push_items: [{ ...own, queue: 'orders' }] },
  ],
});

/** Further ways that name no foreign queue. They find nothing. */
const unnamedWays = (ids, mine) => ({
  'POST /api/v1/ack/batch': [
    {
      consumerGroup: 'billing',
      acknowledgments: [ids.pid, ...ids.spread].map((partitionId) => ({
        partitionId,
        transactionId: 'leased',
        status: 'dlq',
      })),
    },
  ],
  'POST /api/v1/transaction': [
    link({ partitionId: ids.pid }),
    { operations: [push(own)], requiredLeases: [ids.lease] },
    {
      operations: [
        { type: 'ack', consumerGroup: 'billing', transactionId: 'leased', partitionId: ids.pid, status: 'completed' },
      ],
    },
  ],
  'POST /api/v1/consumer-groups/positions': [{ consumerGroup: 'billing' }],
  'GET /api/v1/find': ['/api/v1/find?text=er', `/api/v1/find?text=${ids.message}`],
  'GET /api/v1/dlq': ['/api/v1/dlq'],
  'GET /api/v1/resources/queues/*': ['/api/v1/resources/queues/mine', '/api/v1/resources/queues/mine-view'],
  'DELETE /api/v1/resources/queues/*': ['/api/v1/resources/queues/mine?dryRun=true', '/api/v1/resources/queues/mine'],
  'POST /streams/v1/claim': [{ query_id: mine.stream, partition_ids: [ids.pid], consumer_group: 'billing' }],
  'POST /streams/v1/cycle': [{ query_id: mine.stream, partition_id: ids.pid }],
});

for (const shards of [1, 3]) {
  describe(`a scoped token with --shards ${shards}`, () => {
    let broker: BrokerProcess;
    let admin: InstanceType<typeof TenantClient>;
    let ids: Record<string, unknown>;
    let mine: object;

    async function clientWith(role, tenant = 'acme') {
      const { token } = await createToken(broker.dataFolder, { role, name: null, tenant, days: 1 });
      return new TenantClient(broker.client.port, 1, token);
    }

    async function fillOwn(client) {
      await client.json('POST', '/api/v1/configure', { queue: 'mine-spread', options: { spread: true } });
      await client.json('POST', '/api/v1/push', { items: [own] });
      const [{ partitionId: pid }] = (await client.json('GET', '/api/v1/pop/queue/mine?leaseSeconds=3600')).messages;
      const { query_id } = await client.json('POST', '/streams/v1/queries', { ...stream, name: 'mine' });
      return { pid, stream: query_id };
    }

    before(async () => {
      broker = await BrokerProcess.pooled({
        args: ['--auth', 'tokens', '--shards', String(shards), '--public-paths', '/health'],
      });
      admin = await clientWith('admin');
      await admin.json('GET', '/api/v1/activity');
      ids = await admin.fill();
      mine = await fillOwn(admin);
      const post = (path: string, body: object) => admin.json('POST', `/api/v1/${path}`, body);
      await post('configure', { queue: 'vault', options: { spread: true } });
      await post('push', {
        items: [...'abcdef'].map((partition) => ({
          queue: 'vault',
          partition,
          transactionId: 'leased',
          payload: admin.word,
        })),
      });
      ids.spread = (await admin.json('GET', '/api/v1/resources/queues/vault')).partitions.map(({ id }) => id);
      for (const partition of 'abcdef')
        await admin.json(
          'GET',
          `/api/v1/pop/queue/vault/partition/${partition}?consumerGroup=billing&subscriptionMode=all`,
        );
      await post('configure', { queue: 'mine-view', options: { from: 'orders', where: 'data.a = 1' } });
      await post('configure', { queue: 'vault-reader', options: { from: 'mine' } });
      await post('locks', { operations: ['mine', 'vault'].map((name) => ({ op: 'acquire', name, ttlSeconds: 3600 })) });
    });
    after(() => broker.dispose());

    async function state() {
      const more = await admin.json(
        'GET',
        '/api/v1/resources/queues/orders/partitions/customer/messages/leased/status?group=billing',
      );
      const lists = (await admin.possessions()).filter((text: string) => !text.startsWith('{"entries"'));
      return [...lists, JSON.stringify(more)].map((text) => text.replace(/"(audit\w*|\w*Seconds)":[\d.]+/g, ''));
    }

    it('learns nothing of other queues on any route, and changes nothing', async () => {
      const client = await clientWith([...on('mine*'), 'keys:queen*']);
      const before = await state();
      const [named, unnamed] = [namedWays(mine), unnamedWays(ids, mine)];
      const known = routes.map(keyOf);
      assert.deepEqual(
        Object.keys({ ...named, ...unnamed }).filter((key) => !known.includes(key)),
        [],
      );
      const findings: string[] = [];
      for (const route of routes.filter(({ access }) => access !== 'public')) {
        const example = exampleOf(route, ids);
        const variant = (way) => (typeof way === 'string' ? { ...example, path: way } : { ...example, body: way });
        const isList =
          route.grant?.text.includes('filtered') && !route.takesBody && !/kv|locks|queue=|v1\/pop/.test(example.path);
        const withQueue = `${example.path}${example.path.includes('?') ? '&' : '?'}queue=orders`;
        const denied = [...(named[keyOf(route)] ?? []), ...(isList && route.method === 'GET' ? [withQueue] : [])].map(
          variant,
        );
        // The example names a foreign queue, unless the route finds its resources by a list or an ID.
        const isLookup = /filtered|by ID|each transaction/.test(route.grant?.text ?? '');
        if (!isLookup && !/whoami|auth\/me/.test(route.path)) denied.push(example);
        for (const request of new Set([example, ...denied, ...(unnamed[keyOf(route)] ?? []).map(variant)])) {
          const sent = `${route.method} ${request.path} ${JSON.stringify(request.body)}`;
          const { status, body } = await client.call(route.method, request.path, request.body);
          const leaked = foreignNames.filter((name) => body.includes(name) && !sent.includes(name));
          const isDenied = status === 403 && (body.includes('scope_denied') || /^\/(queue|graph)/.test(route.path));
          const isWrong = denied.includes(request) ? !isDenied : status >= 500 || status === 400;
          if (isWrong || leaked.length > 0) findings.push(`${sent}: ${status} ${leaked} ${body.slice(0, 300)}`);
        }
      }
      // A parameter that is missing must not widen a request.
      for (const route of routes) {
        const { path, body } = exampleOf(route, ids);
        if (!path.includes('?queue=')) continue;
        const answer = await client.call(route.method, path.split('?')[0], body);
        if (foreignNames.some((name) => answer.body.includes(name))) findings.push(`${keyOf(route)}: ${answer.body}`);
      }
      assert.deepEqual(findings, []);
      assert.deepEqual(await state(), before);
      const { entries } = await admin.json('GET', '/api/v1/audit?limit=500');
      assert.ok(entries.some(({ outcome, reason }) => outcome === 'scope_denied' && reason.endsWith('consume:orders')));
    });

    it('pops only its own queues of a namespace', async () => {
      for (const queue of ['team.a', 'team.b']) {
        await admin.json('POST', '/api/v1/configure', { queue, namespace: 'team', options: { spread: true } });
        await admin.json('POST', '/api/v1/push', {
          items: [...'abcdef'].map((partition) => ({ queue, partition, payload: queue })),
        });
      }
      const client = await clientWith(['consume:team.b', 'read:team.a']);
      const seen: string[] = [];
      for (let i = 0; i < 13; i++) {
        const { body } = await client.call('GET', '/api/v1/pop?namespace=team&leaseSeconds=3600', null);
        seen.push(...JSON.parse(body || '{"messages":[]}').messages.map(({ data }) => data));
      }
      assert.deepEqual(seen, Array(6).fill('team.b'));
    });

    it('gets the same response whether or not the other queues exist', async () => {
      await fillOwn(await clientWith('admin', 'bare'));
      const clients = [await clientWith(on('mine*')), await clientWith(on('mine*'), 'bare')];
      for (const route of routes.filter(({ grant }) => grant && !grant.text.includes('filtered'))) {
        const { path, body } = exampleOf(route, ids);
        const answers = await Promise.all(clients.map((client) => client.call(route.method, path, body)));
        const [full, bare] = answers.map(
          (answer) => `${answer.status} ${answer.body.replace(/"timestamp":\d+|[\da-f-]{36}/g, '')}`,
        );
        assert.equal(full, bare, keyOf(route));
      }
    });

    it('is admitted to every route that declares a grant, once it has the grant', async () => {
      const client = await clientWith(
        ['orders', 'cursors', 'jobs', 'old-jobs', 'new', 'settings', 'lock'].flatMap((name) => on(name)),
      );
      const declared = routes.filter(({ grant, isEndless }) => grant && !isEndless);
      const isRead = ({ access }) => access === 'read-only';
      for (const route of [...declared.filter(isRead), ...declared.filter((each) => !isRead(each))]) {
        const { path, body } = exampleOf(route, ids);
        const answer = await client.call(route.method, path, body);
        assert.ok(
          isRead(route) ? answer.status === 200 : answer.status !== 403,
          `${keyOf(route)}: ${answer.status} ${answer.body}`,
        );
      }
    });
  });
}
