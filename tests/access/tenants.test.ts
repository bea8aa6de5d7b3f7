/** Tenants on a real broker: names, quotas, deletion, and the audit log. */
import assert from 'node:assert/strict';
import { after, before, describe, it } from 'node:test';
import type { AuditEntry, AuditPage, TenantPage, TenantRow } from '@lanemq/protocol';
import type { Answer } from '../support/broker-client.ts';
import { BrokerProcess } from '../support/broker-process.ts';
import { until } from '../support/clock.ts';
import { clock } from '../support/manual-clock.ts';
import '../support/documented-responses.ts';

let given = 0;

function newTenant(): string {
  return `7e7a2700-0000-4000-8000-${String(++given).padStart(12, '0')}`;
}

describe('tenants', () => {
  let broker: BrokerProcess;
  before(async () => {
    broker = await BrokerProcess.pooled({
      clock,
      args: ['--trust-tenant-header', 'true', '--tenant-queues', '5000', '--audit-lines', 'on'],
    });
  });
  after(() => broker.dispose());

  // biome-ignore lint/suspicious/noExplicitAny: the tests look at fields of many answers
  function send<Body = any>(tenant: string | null, method: string, path: string, json?: object): Promise<Answer<Body>> {
    const headers: Record<string, string> = tenant === null ? {} : { 'x-queen-tenant': tenant };
    return broker.client.request<Body>(method, path, json === undefined ? { headers } : { headers, json });
  }

  const push = (tenant: string | null, queue: string, count = 1, payload = 'x') => {
    const item = (i: number) => ({ queue, partition: `p${i % 10}`, transactionId: `t${i}`, payload });
    return send(tenant, 'POST', '/api/v1/push', { items: Array.from({ length: count }, (_, i) => item(i)) });
  };
  const quota = async (tenant: string, quotas: object): Promise<TenantRow> => {
    const { status, body } = await send<TenantRow>(null, 'POST', '/api/v1/resources/quota', { tenant, ...quotas });
    assert.equal(status, 200);
    return body;
  };
  const own = async (tenant: string | null): Promise<TenantRow> =>
    (await send<TenantRow>(tenant, 'GET', '/api/v1/resources/tenant')).body;
  const names = async (): Promise<string[]> =>
    (await send<TenantPage>(null, 'GET', '/api/v1/resources/tenants?limit=1000')).body.tenants.map(
      ({ tenant }) => tenant,
    );
  const audit = async (tenant: string | null, query = ''): Promise<readonly AuditEntry[]> =>
    (await send<AuditPage>(tenant, 'GET', `/api/v1/audit${query}`)).body.entries;

  it('are named by the header, in any case; the default tenant by its id or by none', async () => {
    const tenant = newTenant();
    assert.equal((await push(tenant.toUpperCase(), 'orders')).status, 201);
    assert.deepEqual((await own(tenant)).use.queues, 1);
    assert.equal((await quota(tenant.toUpperCase(), { maxQueues: 7 })).use.queues, 1);
    const deleted = await send(null, 'DELETE', `/api/v1/resources/tenant?tenant=${tenant.toUpperCase()}`);
    assert.deepEqual(deleted.body, { deleted: true, existed: true, tenant });
    assert.equal((await own(tenant)).use, undefined);
    assert.equal((await push('00000000-0000-0000-0000-000000000001', 'mine')).status, 201);
    assert.ok(await broker.client.queueExists('mine'));
    assert.ok(!(await broker.client.queueExists('orders')));
    const malformed = await send('team-a', 'GET', '/api/v1/resources/queues');
    assert.deepEqual([malformed.status, malformed.body.error], [400, 'invalid x-queen-tenant header (must be a UUID)']);
    const nobody = await push('00000000-0000-0000-0000-000000000000', 'orders');
    assert.deepEqual([nobody.status, nobody.body.code], [403, 'reserved_tenant']);
    const edges = await send('team-a', 'GET', '/queue/v1/namespaces/ns/queues');
    assert.deepEqual([edges.status, edges.body.message], [400, 'invalid x-queen-tenant header (must be a UUID)']);
  });

  it('begin with their first change, however many requests make it at once', async () => {
    const tenant = newTenant();
    assert.deepEqual((await send(tenant, 'GET', '/api/v1/resources/queues')).body.queues, []);
    assert.ok(!(await names()).includes(tenant));
    const pushes = await Promise.all(Array.from({ length: 50 }, (_, i) => push(tenant, `q${i}`)));
    assert.ok(pushes.every(({ status }) => status === 201));
    await broker.killAndRestart();
    assert.equal((await own(tenant)).use.queues, 50);
    assert.equal((await names()).filter((name) => name === tenant).length, 1);
  });

  it('store no more messages per second than their quota, and hear when to come again', async () => {
    const tenant = newTenant();
    await quota(tenant, { maxMessagesPerSecond: 100 });
    assert.equal((await push(tenant, 'orders', 400)).status, 201);
    const refused = await push(tenant, 'orders');
    assert.deepEqual([refused.status, refused.body.code], [429, 'rate_limited']);
    const retryAfter = Number(refused.headers['retry-after']);
    assert.ok(retryAfter >= 1 && retryAfter <= 3, `Retry-After ${retryAfter}`);
    const transaction = { operations: [{ type: 'push', items: [{ queue: 'orders', payload: 1 }] }] };
    assert.equal((await send(tenant, 'POST', '/api/v1/transaction', transaction)).status, 429);
    assert.equal((await push(newTenant(), 'orders')).status, 201);
    await clock.advance(retryAfter * 1000 + 100);
    assert.equal((await push(tenant, 'orders')).status, 201);
  });

  it('have no more waiting requests, bytes and key memory than their quota', async () => {
    const tenant = newTenant();
    await quota(tenant, { maxParkedPolls: 1, maxBytes: 1000, maxKeyBytes: 1000 });
    const first = send(tenant, 'GET', '/api/v1/pop/queue/empty?wait=true&timeout=60000');
    await until(async () => (await own(tenant)).use.parkedPolls === 1, 'the pop waits');
    for (const [method, path, body] of [
      ['GET', '/api/v1/pop/queue/empty?wait=true&timeout=60000'],
      ['POST', '/api/v1/kv/watch', { ns: 'a', prefix: 'b', after: 0, waitMs: 60_000 }],
      ['POST', '/api/v1/fetch', { entries: [{ queue: 'empty', partition: 'p' }], maxWaitMs: 30_000 }],
    ] as const) {
      const second = await send(tenant, method, path, body);
      assert.deepEqual([second.status, second.headers['retry-after']], [429, '5'], path);
    }
    assert.equal((await push(tenant, 'empty')).status, 201);
    assert.equal((await first).status, 200);
    assert.equal((await own(tenant)).use.parkedPolls, 0);

    assert.equal((await push(tenant, 'orders', 1, 'x'.repeat(1000))).status, 201);
    const full = await push(tenant, 'empty', 100);
    assert.deepEqual([full.status, full.body.code], [403, 'storage_quota_exceeded']);
    assert.equal((await send(tenant, 'DELETE', '/api/v1/resources/queues/orders')).status, 200);
    assert.equal((await push(tenant, 'empty', 100)).status, 201);

    const value = { value: 'x'.repeat(2000), forever: true };
    const tooLarge = await send(tenant, 'PUT', '/api/v1/kv/a/b', value);
    assert.deepEqual([tooLarge.status, tooLarge.body.code], [403, 'kv_quota_exceeded']);
    assert.equal((await send(newTenant(), 'PUT', '/api/v1/kv/a/b', value)).status, 200);
  });

  it('have no more partitions than their quota, whatever makes them', async () => {
    const tenant = newTenant();
    await push(tenant, 'orders', 10);
    await quota(tenant, { maxPartitions: 11 });
    const move = (...partitions: readonly string[]) => {
      const position = { queue: 'orders', consumerGroup: 'g', offset: 0, metadata: 'mine' };
      const positions = partitions.map((partition) => ({ ...position, partition }));
      return send(tenant, 'POST', '/api/v1/transaction', { operations: [], positions });
    };
    const refused = await move('new', 'newer');
    assert.deepEqual([refused.status, refused.body.code], [403, 'quota_exceeded']);
    assert.equal((await move('p1', 'new')).body.success, true);
    assert.equal((await own(tenant)).use.partitions, 11);

    const both = (pushed: string, moved: string, consumerGroup = 'g') => {
      const operations = [{ type: 'push', items: [{ queue: 'orders', partition: pushed, payload: 1 }] }];
      const positions = ['g', consumerGroup].map((group) => {
        return { queue: 'orders', consumerGroup: group, partition: moved, offset: 0, metadata: 'mine' };
      });
      return send(tenant, 'POST', '/api/v1/transaction', { operations, positions });
    };
    await quota(tenant, { maxPartitions: 12 });
    assert.deepEqual((await both('newest', 'another')).body.code, 'quota_exceeded');
    assert.equal((await both('newest', 'newest', 'h')).body.success, true);
    assert.equal((await own(tenant)).use.partitions, 12);
  });

  it('have no more groups and positions than their quota, whatever makes them', async () => {
    const tenant = newTenant();
    await push(tenant, 'orders', 10);
    const counts = async (): Promise<readonly number[]> => {
      const { use } = await own(tenant);
      return [use.groups, use.positions];
    };
    const pop = (where: string, group: string) =>
      send(tenant, 'GET', `/api/v1/pop${where}subscriptionMode=all&consumerGroup=${group}`);
    const seek = (group: string, partition = '') => {
      const path = `/api/v1/consumer-groups/${group}/queues/orders${partition}/seek`;
      return send(tenant, 'POST', path, { toEnd: true });
    };
    const move = (...groups: readonly string[]) => {
      const position = { queue: 'orders', partition: 'p1', offset: 1 };
      const positions = groups.map((consumerGroup) => ({ ...position, consumerGroup }));
      return send(tenant, 'POST', '/api/v1/transaction', { operations: [], positions });
    };
    const refuses = async (...requests: readonly Promise<Answer<{ code?: string; error?: string }>>[]) => {
      for (const { status, body } of await Promise.all(requests)) {
        assert.deepEqual([status, body.code], [403, 'quota_exceeded']);
        assert.match(body.error ?? '', /its quota \(max(Groups|Positions)\) is \d+: .*consumer-groups/);
      }
    };

    await quota(tenant, { maxGroups: 2 });
    assert.equal((await pop('/queue/orders?', 'a')).status, 200);
    await refuses(move('b', 'c'));
    assert.equal((await move('a', 'b', 'b')).status, 200);
    assert.deepEqual(await counts(), [2, 11]);
    await refuses(pop('/queue/orders?', 'c'), pop('/queue/orders/partition/p1?', 'c'), seek('c'), move('c'));
    assert.equal((await seek('a')).status, 200);

    await quota(tenant, { maxGroups: null, maxPositions: 12 });
    await refuses(pop('/queue/orders?', 'b'), seek('b'), seek('c'));
    assert.equal((await seek('b', '/partitions/p2')).status, 200);
    await refuses(seek('b', '/partitions/p3'), move('c'));
    assert.equal((await move('b')).status, 200);
    await broker.killAndRestart();
    assert.deepEqual(await counts(), [2, 12]);

    assert.equal((await send(tenant, 'DELETE', '/api/v1/consumer-groups/a')).status, 200);
    assert.deepEqual(await counts(), [1, 2]);
    assert.equal((await pop('/queue/orders?', 'b')).status, 200);
    assert.deepEqual(await counts(), [1, 10]);
  });

  it('get messages of a namespace from all queues that their groups fit on, and hear of the others', async () => {
    const tenant = newTenant();
    await quota(tenant, { maxGroups: 1 });
    await push(tenant, 'shop.orders');
    const pop = (group: string) =>
      send(tenant, 'GET', `/api/v1/pop?namespace=shop&consumerGroup=${group}&subscriptionMode=all&autoAck=true`);
    assert.equal((await pop('a')).body.messages.length, 1);
    await push(tenant, 'shop.invoices');
    await push(tenant, 'shop.orders', 2);
    const answer = await pop('a');
    assert.equal(answer.body.messages.length, 1);
    assert.match(JSON.stringify(answer.headers), /nothing of queue .*shop.invoices.* is delivered.*maxGroups/);
    assert.equal((await pop('b')).body.code, 'quota_exceeded');
  });

  it('have no more timers than their quota, and can still replace and cancel them', async () => {
    const tenant = newTenant();
    await quota(tenant, { maxTimers: 2 });
    const schedule = (...keys: string[]) => {
      const timers = keys.map((timerKey) => {
        return { op: 'schedule', queue: 'q', timerKey, delayMs: 3_600_000, txn: timerKey, payload: 'MQ==' };
      });
      return send(tenant, 'POST', '/api/v1/timers', timers);
    };
    assert.equal((await schedule('a', 'b')).status, 200);
    for (const keys of [['c'], ['a', 'c']]) {
      const refused = await schedule(...keys);
      assert.deepEqual([refused.status, refused.body.code], [403, 'timers_quota_exceeded']);
    }
    assert.equal((await schedule('a', 'b')).status, 200);
    await broker.killAndRestart();
    assert.equal((await own(tenant)).use.timers, 2);
    assert.equal((await schedule('c')).status, 403);
    assert.equal((await send(tenant, 'DELETE', '/api/v1/timers/q/a')).status, 200);
    assert.equal((await schedule('c')).status, 200);
  });

  it('have timers that wait for room in the quotas, in order, and show nothing of those of others', async () => {
    const [tenant, other] = [newTenant(), newTenant()];
    const timer = (timerKey: string, delayMs: number): object => {
      const payload = Buffer.from(`"${timerKey}"`).toString('base64');
      return { op: 'schedule', queue: 'reminders', timerKey, delayMs, payload };
    };
    const schedule = (whose: string, ...timers: readonly object[]) => send(whose, 'POST', '/api/v1/timers', timers);
    const fired = async (): Promise<unknown[]> => {
      const found: unknown[] = [];
      await until(async () => {
        await clock.advance(1000);
        const path = '/api/v1/pop/queue/reminders?autoAck=true&consumerGroup=g&subscriptionMode=all';
        const { body } = await send(tenant, 'GET', path);
        found.push(...(body?.messages ?? []).map(({ data }: { data: unknown }) => data));
        return found.length >= 2;
      }, 'two timers fire');
      return found;
    };
    await quota(tenant, { maxBytes: 10 });
    assert.equal((await push(tenant, 'orders', 1, 'x'.repeat(20))).status, 201);
    assert.equal((await schedule(tenant, timer('second', 300), timer('first', 200))).status, 200);
    await clock.advance(1000);
    assert.equal((await send(tenant, 'GET', '/api/v1/timers/reminders?mode=count')).body.count, 2);
    await quota(tenant, { maxBytes: null });
    assert.deepEqual(await fired(), ['first', 'second']);

    await quota(tenant, { maxMessagesPerSecond: 1 });
    await push(tenant, 'orders', 5);
    await schedule(tenant, timer('fourth', 20), timer('third', 10));
    await clock.advance(500);
    assert.equal((await send(tenant, 'GET', '/api/v1/timers/reminders?mode=count')).body.count, 2);
    assert.deepEqual(await fired(), ['third', 'fourth']);

    await schedule(tenant, timer('a', 3_600_000), timer('c', 3_800_000));
    const before = (await send(tenant, 'GET', '/api/v1/timers?limit=1')).body.next;
    await schedule(other, timer('b', 3_700_000));
    assert.deepEqual((await send(tenant, 'GET', '/api/v1/timers?limit=1')).body.next, before);
  });

  it('keep their exceptions over restarts, and get the default of the broker back with null', async () => {
    const tenant = newTenant();
    const row = await quota(tenant, { max_queues: 1, maxBytes: 7 });
    assert.deepEqual([row.quota.maxQueues, row.quota.maxBytes, row.exceptions], [1, 7, ['maxQueues', 'maxBytes']]);
    await broker.killAndRestart();
    assert.deepEqual((await own(tenant)).quota, row.quota);
    assert.deepEqual((await quota(tenant, { maxQueues: null })).quota.maxQueues, 5000);
    assert.equal((await quota(tenant, { kind: 'kv', maxBytes: 9 })).quota.maxKeyBytes, 9);
    for (const [body, error] of [
      [{ tenant, maxQueue: 1 }, /maxQueue \(did you mean maxQueues\?\)|maxQueue.*maxQueues/],
      [{ tenant, maxQueues: -1 }, /whole number/],
      [{ tenant }, /at least one quota/],
      [{ maxQueues: 1 }, /tenant is required/],
      [{ tenant, kind: 'streams', maxQueries: 1 }, /no other quotas/],
    ] as const) {
      const refused = await send(null, 'POST', '/api/v1/system/quota', body);
      assert.equal(refused.status, 400);
      assert.match(refused.body.error, error);
    }
  });

  it('are deleted as a whole, also when the broker is killed meanwhile, and their name begins anew', async () => {
    const tenant = newTenant();
    const items = Array.from({ length: 4000 }, (_, i) => ({ queue: `q${i}`, payload: i }));
    assert.equal((await send(tenant, 'POST', '/api/v1/push', { items })).status, 201);
    await send(tenant, 'PUT', '/api/v1/kv/a/b', { value: 1, forever: true });
    await send(tenant, 'POST', '/graph/v3/databases', { database: 'ns' });
    await send(tenant, 'POST', '/queue/v1/namespaces/ns/queues', { queue: 'q', storage: 'datastore://ns/q' });
    const deletion = send(null, 'DELETE', '/api/v1/resources/tenant', { tenant }).catch(() => null);
    await until(async () => !(await names()).includes(tenant), 'the deletion has begun');
    await broker.kill();
    await deletion;
    await broker.launch();
    assert.ok(!(await names()).includes(tenant));
    assert.equal((await push(tenant, 'q1')).status, 201);
    assert.equal((await own(tenant)).use.queues, 1);
    assert.deepEqual((await send(tenant, 'GET', '/graph/v3/databases')).body, []);
    await until(async () => Number((await broker.client.metrics())['queues']) < 100, 'the rest goes');
    const again = await send(null, 'DELETE', `/api/v1/resources/tenant?tenantId=${tenant}`);
    assert.deepEqual(again.body, { deleted: true, existed: true, tenant });
    const twice = await send(null, 'DELETE', `/api/v1/resources/tenant?tenantId=${tenant}`);
    assert.deepEqual(twice.body, { deleted: true, existed: false, tenant });
    const reserved = await send(null, 'DELETE', '/api/v1/resources/tenant', {
      tenant: '00000000-0000-0000-0000-000000000001',
    });
    assert.deepEqual([reserved.status, reserved.body.code], [403, 'reserved_tenant']);
  });

  it('are deleted with their waiting requests, which hear of it at once', async () => {
    const tenant = newTenant();
    await push(tenant, 'orders', 1);
    await send(tenant, 'POST', '/graph/v3/databases', { database: 'ns' });
    await send(tenant, 'POST', '/queue/v1/namespaces/ns/queues', {
      queue: 'q',
      storage: 'datastore://ns/q',
      partitions: 1,
    });
    const acquire = (owner: string, waitMs = 0) => {
      return { operations: [{ op: 'acquire', name: 'a', owner, ttlSeconds: 600, waitMs }] };
    };
    assert.equal((await send(tenant, 'POST', '/api/v1/locks', acquire('first'))).status, 200);
    const { next } = (await send(tenant, 'POST', '/api/v1/kv/watch', { ns: 'a', prefix: 'b', waitMs: 0 })).body;
    const waiting = [
      ['GET', '/api/v1/pop/queue/orders?wait=true&timeout=60000&consumerGroup=g'],
      ['GET', '/api/v1/pop/queue/orders/partition/none?wait=true&timeout=60000&consumerGroup=g'],
      ['GET', '/api/v1/pop/queue/none/partition/none?wait=true&timeout=60000&consumerGroup=g'],
      ['POST', '/api/v1/fetch', { entries: [{ queue: 'orders', partition: 'p0', offset: 1 }], maxWaitMs: 30_000 }],
      ['POST', '/api/v1/kv/watch', { ns: 'a', prefix: 'b', after: next, waitMs: 60_000 }],
      ['POST', '/api/v1/locks', acquire('second', 60_000)],
      ['GET', '/queue/v1/namespaces/ns/queues/q/partitions/0/poll?waitMs=30000'],
    ] as const;
    const answers = waiting.map(([method, path, body]) => send(tenant, method, path, body));
    await until(async () => (await own(tenant)).use.parkedPolls === waiting.length, 'all wait');
    assert.equal((await send(null, 'DELETE', '/api/v1/resources/tenant', { tenant })).status, 200);
    for (const [i, { status, body }] of (await Promise.all(answers)).entries()) {
      assert.equal(status, 404, `${waiting[i][1]}: ${JSON.stringify(body)}`);
      assert.match(JSON.stringify(body), /the tenant was deleted/);
    }
  });

  it('have an audit log of what was changed or destroyed, which survives a kill', async () => {
    const tenant = newTenant();
    await push(tenant, 'orders', 20);
    await send(tenant, 'POST', '/api/v1/configure', { queue: 'orders', options: { leaseTime: 9 } });
    await send(tenant, 'POST', '/api/v1/consumer-groups/billing/queues/orders/seek', { toBeginning: true });
    await send(tenant, 'POST', '/api/v1/consumer-groups/billing/queues/eyJhbGci.eyJzdWIi.c2lnbmF0dXJl/seek', {
      toBeginning: true,
    });
    await send(tenant, 'DELETE', '/api/v1/resources/queues/orders');
    await broker.killAndRestart();
    const entries = await audit(tenant);
    assert.deepEqual(
      entries.map(({ action }) => action),
      ['queue.delete', 'group.seek', 'group.seek', 'queue.configure'],
    );
    const [deleted, mistaken, seek, configured] = entries;
    assert.deepEqual([deleted.effects['messages'], deleted.effects['partitions']], [-20, -10]);
    assert.deepEqual([deleted.outcome, deleted.method, deleted.address], ['done', 'DELETE', '127.0.0.1']);
    assert.equal(mistaken.path, '/api/v1/consumer-groups/billing/queues/[token]/seek');
    assert.ok(seek.effects['records'] >= 10);
    assert.equal(configured.request, '{"queue":"orders","options":{"leaseTime":9}}');
    assert.ok(Math.abs(Date.parse(deleted.at) - clock.nowMs()) < 60_000);

    assert.equal((await audit(tenant, '?action=group')).length, 2);
    assert.equal((await audit(tenant, `?from=${deleted.at}`)).length, 1);
    const page = (await send<AuditPage>(tenant, 'GET', '/api/v1/audit?limit=3')).body;
    assert.deepEqual(
      (await audit(tenant, `?before=${page.nextBefore}`)).map(({ id }) => id),
      [configured.id],
    );
    assert.ok((await audit(null, '?limit=1000')).every(({ path }) => !path.includes('orders')));

    const lines = broker.output.split('\n').filter((line) => line.includes(' info audit ') && line.includes(tenant));
    const told = lines.map((line) => JSON.parse(line.slice(line.indexOf('{'))));
    assert.deepEqual(
      told.map(({ action }) => action).reverse(),
      entries.map(({ action }) => action),
    );
  });
});

describe('a broker that trusts no header', () => {
  it('serves everybody as the default tenant', async () => {
    const broker = await BrokerProcess.pooled({ clock });
    try {
      const headers = { 'x-queen-tenant': 'whoever' };
      const json = { items: [{ queue: 'orders', payload: 1 }] };
      assert.equal((await broker.client.request('POST', '/api/v1/push', { headers, json })).status, 201);
      assert.ok(await broker.client.queueExists('orders'));
    } finally {
      await broker.dispose();
    }
  });
});
