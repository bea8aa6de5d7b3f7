/** The SDK with the narrowest grants, and short-lived tokens. tests/access/grants-routes.extended.test.ts covers each route. */
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { createHmac } from 'node:crypto';
import { after, before, it } from 'node:test';
import { promisify } from 'node:util';
import { LaneClient, Stream } from '@lanemq/client';
import type * as tokens from '../../packages/broker/src/http/tokens/issued-tokens.ts';
import { brokerModule } from '../support/broker-module.ts';
import { BrokerProcess, brokerMain } from '../support/broker-process.ts';
import { until } from '../support/clock.ts';

const { createToken, revokeTokens } = await brokerModule<typeof tokens>('http/tokens/issued-tokens.js');
const secret = 's'.repeat(32);
const origin = 'https://app.example';
const denied = { code: 'scope_denied', status: 403 };
const clients: LaneClient[] = [];
let broker: BrokerProcess;
let admin: LaneClient;

function clientFor(bearerToken: string): LaneClient {
  clients.push(new LaneClient({ url: broker.url, bearerToken, logger: null }));
  return clients[clients.length - 1];
}

async function tokenWith(role, name: string | null = null): Promise<string> {
  return (await createToken(broker.dataFolder, { role, name, tenant: null, days: 1 })).token;
}

const clientWith = async (...grants: string[]) => clientFor(await tokenWith(grants));
const lanemq = (words: string[], token = '') =>
  promisify(execFile)(process.execPath, [brokerMain, ...words], {
    env: { ...process.env, LANEMQ_URL: broker.url, LANEMQ_TOKEN: token },
  });
const refusals = async () =>
  (await admin.admin.getAuditLog()).entries.filter(({ outcome }) => outcome === 'scope_denied');

function jwt(claims: object): string {
  const parts = [{ alg: 'HS256' }, { exp: Math.floor(Date.now() / 1000) + 600, ...claims }];
  const signed = parts.map((part) => Buffer.from(JSON.stringify(part)).toString('base64url')).join('.');
  return `${signed}.${createHmac('sha256', secret).update(signed).digest('base64url')}`;
}

before(async () => {
  broker = await BrokerProcess.pooled({
    args: ['--auth', 'tokens', '--jwt-grants-claim', 'scope', '--allowed-origins', origin],
    env: { LANEMQ_JWT_SECRET: secret },
  });
  admin = clientFor(await tokenWith('admin'));
});
after(async () => {
  await Promise.all(clients.map((client) => client.close()));
  await broker.dispose();
});

it('lists workers with the queues that a token may read, until their heartbeats expire', async () => {
  const beat = (client: LaneClient, names: string[], ttlSeconds = 60) => {
    const queues = names.map((queue) => ({ queue, tasks: ['a'], running: 0 }));
    const body = { id: 'secret', name: 'host:1', slots: 2, queues, ttlSeconds };
    return client.jobs.request({ method: 'POST', path: '/api/v1/workers/heartbeat', body });
  };
  const list = async (client: LaneClient) =>
    (await client.jobs.request({ method: 'GET', path: '/api/v1/workers' })).workers;
  const worker = await clientWith('consume:one', 'consume:two');
  await beat(worker, ['one', 'two']);
  assert.deepEqual(await list(await clientWith('read:two')), [
    { name: 'host:1', slots: 2, queues: [{ queue: 'two', tasks: ['a'], running: 0 }] },
  ]);
  assert.deepEqual(await list(await clientWith('read:other')), []);
  await beat(worker, ['one'], 1);
  await until(async () => (await list(admin)).length === 0, 'the worker is gone');
});

it('pushes, consumes, filters, locks and streams without a single refusal', async () => {
  const producer = await clientWith('push:in');
  const worker = await clientWith('consume:in', 'consume:later', 'push:out', 'keys:job');
  await worker.queue('later').group('g').where('data.n = 1').wait(false).pop();
  await producer
    .queue('in')
    .partition('a')
    .pushMany([{ value: { n: 1 } }, { value: { n: 2 } }]);
  const lock = worker.lock('job', { ttl: '1m' });
  await lock.acquire();
  const [first] = await worker.queue('in').group('tx').subscriptionMode('all').pop();
  await worker.renew(first);
  await worker.transaction().guard(lock).ack(first).push(worker.queue('out'), 1).commit();
  await lock.release();
  const seen: unknown[] = [];
  await worker
    .queue('in')
    .group('plain')
    .subscriptionMode('all')
    .limit(2)
    .each()
    .consume(async (message) => {
      await message.trace({ data: {} });
      seen.push(message.data);
    });
  assert.deepEqual(seen, [{ n: 1 }, { n: 2 }]);
  const running = await Stream.from(worker.queue('in'))
    .map(({ data }) => data)
    .to(worker.queue('out'))
    .run({ queryId: 'copy', subscriptionMode: 'all' });
  await until(async () => (await admin.admin.getQueue('out')).totals.total === 3);
  await running.stop();
  assert.deepEqual(await refusals(), []);
});

it('serves each other call with the grant that the manual names', async () => {
  const [push, read, consume, manage, keys] = await Promise.all(
    ['push', 'read', 'consume', 'manage', 'keys'].map((action) => clientWith(`${action}:each*`)),
  );
  const device = clientFor((await read.issueToken({ grants: ['read:each'], partition: 'p' })).token);
  const at = (client: LaneClient) => client.queue('each').partition('p');
  const firstOf = async (items) => {
    for await (const item of items) return item;
  };
  await manage.queue('each').configure({ retryLimit: 0 });
  for (const id of ['done', 'dead']) await at(push).push(id, { transactionId: id });
  await at(push).push(1, { transactionId: 'later', delayMs: 3_600_000 });
  await push.timers.schedule(at(push), 'timer', 1, { delay: '1h' });
  await push.ephemeral.push('each', 1, { partition: 'p' });
  await consume.kv.of({ queue: 'each', partition: 'p' }).put('state', 'k', 1, { forever: true });
  const [done, dead] = await at(consume).batch(2).pop();
  await consume.ack(done);
  await consume.ack(dead, 'dlq');
  for (const client of [read, device]) {
    assert.equal((await at(client).status('done', { wait: true })).state, 'completed');
    assert.equal((await firstOf(client.queue('each').follow('p', { from: 'all' }))).payload, 'done');
    assert.equal((await firstOf(client.ephemeral.follow('each', { partition: 'p', from: 'all' }))).payload, 1);
    assert.equal((await client.kv.of({ queue: 'each', partition: 'p' }).get('state', 'k')).value, 1);
    await client.queue('each').fetch('p');
  }
  assert.equal(await read.timers.count(read.queue('each')), 1);
  await push.timers.cancel(at(push), 'timer');
  await consume.ephemeral.ack('each', (await consume.ephemeral.pop('each', { partition: 'p' })).messages);
  await keys.kv.put('each', 'k', 1, { forever: true });
  await firstOf(keys.kv.list('each', 'k'));
  await keys.semaphore('each', 2, { ttl: '1m' }).acquire();
  await manage.queue('each').dlq().redrive();
  await at(manage).cancel('later');
  await manage.queue('each-view').readFrom(manage.queue('each'));
  await consume.queue('each').group('g').subscriptionMode('new').where('data.n = 1').wait(false).pop();
  await manage.queue('each').group('g').where('data.n = 1').seek({ toBeginning: true });
  await manage.queue('each').pause();
  await at(manage).delete({ dryRun: true });
  await manage.queue('each').delete({ force: true });
  assert.deepEqual(await refusals(), []);
});

it('fails only the refused one of merged calls', async () => {
  const client = await clientWith('push:merged', 'keys:a');
  const results = await Promise.allSettled([
    ...['merged', 'payroll', 'merged'].map((queue) => client.queue(queue).push(1)),
    ...['merged', 'payroll'].map((queue) => client.transaction().push(client.queue(queue), 1).commit()),
    ...['a', 'b'].map((namespace) => client.kv.put(namespace, 'k', 1, { forever: true })),
  ]);
  assert.deepEqual(
    results.map((result) => (result.status === 'rejected' ? result.reason.code : 'ok')),
    ['ok', 'scope_denied', 'ok', 'ok', 'scope_denied', 'ok', 'scope_denied'],
  );
  assert.equal((await admin.admin.getQueue('merged')).totals.total, 3);
});

it('wakes the namespace worker that may consume the queue', async () => {
  const queues = ['ns.a', 'ns.b'];
  const pops = [];
  for (const queue of queues) {
    await admin.queue(queue).namespace('ns').create();
    pops.push(
      (await clientWith(`consume:${queue}`)).queue().namespace('ns').group('g').wait(true).timeoutMillis(120_000).pop(),
    );
    await until(async () => (await admin.admin.listConsumers({ queue })).consumers.length > 0);
  }
  for (const index of [1, 0]) {
    await admin.queue(queues[index]).push(index);
    assert.deepEqual(
      (await pops[index]).map(({ data }) => data),
      [index],
    );
  }
});

it('pages through its own locks only', async () => {
  for (const name of ['l.a', 'l.b1', 'l.b2', 'l.c', 'l.d']) await admin.lock(name, { ttl: '1h' }).acquire();
  const client = await clientWith('keys:l.d', 'keys:l.b*', 'keys:l.b1');
  const names: string[] = [];
  for (let after: string | null | undefined; after !== null;) {
    const page = await client.admin.listLocks({ limit: 1, after });
    names.push(...page.locks.map(({ name }) => name));
    after = page.nextAfter;
  }
  assert.deepEqual(names, ['l.b1', 'l.b2', 'l.d']);
});

it('reads grants from OAuth scopes, and rejects a JWT that also has a role', async () => {
  const client = clientFor(jwt({ scope: 'openid push:jwt.*' }));
  assert.deepEqual((await client.admin.whoAmI()).grants, ['push:jwt.*']);
  await client.queue('jwt.a').push(1);
  await assert.rejects(async () => client.queue('jwt.a').pop(), denied);
  await assert.rejects(clientFor(jwt({ scope: ['push:a'], role: 'admin' })).admin.whoAmI(), /both grants and the role/);
  await assert.rejects(
    clientFor(jwt({ scp: 'push:a' }))
      .queue('a')
      .push(1),
    /no grant .*--jwt-grants-claim/,
  );
  const { expiresAt } = await client.issueToken({ grants: ['push:jwt.a'], ttlSeconds: 3600 });
  assert.equal(expiresAt, (await client.admin.whoAmI()).expiresAt);
});

it('issues only a subset of its rights, limited to partitions', async () => {
  const issuer = await clientWith('push:chat.*', 'consume:chat.a');
  for (const grant of ['push:chat*', 'read:chat.*'])
    await assert.rejects(issuer.issueToken({ grants: [grant] }), denied);
  for (const body of [
    { grants: ['consume:chat.a'] },
    { grants: [] },
    { grants: ['read:chat.a'], ttlSeconds: 3601 },
    { grants: ['read:chat.a'], partition: 'a*b' },
  ]) {
    await assert.rejects(issuer.issueToken(body), { status: 400 });
  }
  for (const partition of [null, undefined]) {
    await assert.rejects(async () => issuer.issueToken({ grants: ['read:chat.a'], partition }), /partition/);
  }
  await assert.rejects(clientFor(await tokenWith('read-only')).issueToken({ grants: ['push:a'] }), denied);
  const device = clientFor(
    (await issuer.issueToken({ grants: ['push:chat.a', 'read:chat.a'], partition: 'acme:*' })).token,
  );
  const queue = device.queue('chat.a');
  await queue.partition('acme:1').push(1);
  assert.equal((await device.admin.peek('chat.a', 'acme:1')).records.length, 1);
  for (const call of [
    () =>
      queue.pushMany([
        { value: 1, partition: 'acme:1' },
        { value: 1, partition: 'other' },
      ]),
    () => device.admin.peek('chat.a', 'other'),
    () => device.admin.getQueue('chat.a'),
    () => device.admin.listMessages({ queue: 'chat.a', partition: 'acme:1' }),
    () => device.issueToken({ grants: ['read:chat.a'], partition: 'acme:1' }),
  ]) {
    await assert.rejects(async () => call(), denied);
  }
});

it('keeps the idempotency keys of short-lived tokens apart, unless they have the same grants', async () => {
  const issuer = clientFor(await tokenWith(['push:keyed'], 'backend'));
  const responses: string[] = [];
  for (const partition of ['ann', 'bob', 'ann']) {
    const { token } = await issuer.issueToken({ grants: ['push:keyed'], partition });
    const { status, headers } = await broker.client.request('POST', '/api/v1/push', {
      json: { items: [{ queue: 'keyed', partition, payload: 1 }] },
      headers: { authorization: `Bearer ${token}`, 'idempotency-key': 'first' },
    });
    responses.push(`${status} ${headers['idempotent-replayed']}`);
  }
  assert.deepEqual(responses, ['201 undefined', '201 undefined', '201 true']);
});

it('gives a stored response only to the caller of its request, who may have rotated its token', async () => {
  const [first, rotated] = [await tokenWith('admin', 'ann'), await tokenWith('admin', 'ann')];
  const others = [await tokenWith('admin', 'bob'), await tokenWith('read-write', 'ann')];
  const pusher = await tokenWith(['push:replayed'], 'ann');
  const requests = {
    'PUT /api/v1/kv/replayed/k': { value: 'secret', forever: true },
    'POST /api/v1/ephemeral/push': { queue: 'replayed', messages: [{ payload: 1 }] },
    'POST /api/v1/push': { items: [{ queue: 'replayed', payload: 1 }] },
  };
  for (const [index, [line, json]] of Object.entries(requests).entries()) {
    const session = `session-of-ann-${index};seq=1;at=${Date.now()}`;
    const send = async (token: string, key: string, [method, path] = line.split(' '), body: object = json) => {
      const headers = { authorization: `Bearer ${token}`, 'idempotency-key': key };
      const { status, bytes } = await broker.client.request(method, path, { json: body, headers });
      return status < 300 ? `${bytes}` : status;
    };
    for (const key of [session, `plain-${index}`]) {
      const response = await send(first, key);
      assert.equal(typeof response, 'string');
      for (const other of others) assert.equal(await send(other, key), 409, `${line} ${key}`);
      assert.equal(await send(rotated, key), response);
    }
    // Ephemeral queues have keys of their own.
    if (line.includes('ephemeral')) continue;
    assert.equal(await send(pusher, session, ['POST', '/api/v1/push'], requests['POST /api/v1/push']), 409);
  }
});

it('streams events to another origin with the token in the URL, until the issuer is revoked', async () => {
  const issuer = await tokenWith(['read:feed'], 'site');
  await admin.queue('feed').partition('p').push('hello');
  const { token } = await clientFor(issuer).issueToken({ grants: ['read:feed'], partition: 'p' });
  const open = (partition: string, sent: string) =>
    fetch(`${broker.url}/api/v1/resources/queues/feed/partitions/${partition}/events?access_token=${sent}&from=all`, {
      headers: { origin, accept: 'text/event-stream' },
    });
  const [stream, other, longLived] = [await open('p', token), await open('q', token), await open('p', issuer)];
  assert.deepEqual([stream.status, other.status, longLived.status], [200, 403, 400]);
  assert.equal(stream.headers.get('access-control-allow-origin'), origin);
  await revokeTokens(broker.dataFolder, { token: 'site' });
  assert.match(await stream.text(), /hello/);
  assert.equal((await open('p', token)).status, 401);
  assert.doesNotMatch(JSON.stringify(await admin.admin.getAuditLog()) + broker.output, /eyJ/);
});

it('creates a token with the most grants from the command line, and shows only its queues', async () => {
  const create = (count: number) =>
    lanemq([
      'token',
      'create',
      '--data',
      broker.dataFolder,
      ...Array.from({ length: count }, (_, i) => `--grant=read:${String(i).padEnd(57, '-')}`).slice(1),
      '--grant',
      'read:feed',
    ]);
  await assert.rejects(create(129), /1 to 128 grants/);
  const joined = lanemq(['token', 'create', '--data', broker.dataFolder, '--grant', 'push:a,read:b']);
  await assert.rejects(joined, /repeat --grant for several/);
  const token = (await create(128)).stdout.trim();
  assert.match((await lanemq(['whoami', '--output', 'table'], token)).stdout, /read:feed/);
  assert.equal(JSON.parse((await lanemq(['status', '--output', 'json'], token)).stdout).queues, 1);
  const listed = JSON.parse((await lanemq(['token', 'list', '--data', broker.dataFolder, '--json'])).stdout).at(-1);
  assert.deepEqual([listed.role, listed.grants.length], [null, 128]);
});

it('a token for one partition follows its progress and result, and cannot write them', async () => {
  const jobs = (await clientWith('push:exports', 'consume:exports')).queue('exports');
  await jobs.partition('acme:1').push(1, { transactionId: 't' });
  const { token } = await admin.issueToken({ grants: ['read:exports'], partition: 'acme:*', ttlSeconds: 600 });
  const browser = clientFor(token).queue('exports');
  const seen = [];
  const waited = browser.partition('acme:1').status('t', { wait: true, onProgress: (value) => seen.push(value) });
  let refusal = 0;
  await jobs
    .each()
    .keepResults()
    .limit(1)
    .consume(async ({ leaseId, partitionId, offset }, { progress }) => {
      await progress(50);
      const request = { headers: { authorization: `Bearer ${token}` }, json: { partitionId, offset, progress: 99 } };
      refusal = (await broker.client.request('POST', `/api/v1/lease/${leaseId}/progress`, request)).status;
      return 'done';
    });
  assert.deepEqual([(await waited).result, seen, refusal], ['done', [50], 403]);
  await assert.rejects(browser.partition('rival:1').status('t'), denied);
});

it('shows a short-lived token that a job has failed, but not its error', async () => {
  const queue = admin.queue('failing');
  await queue.configure({ forgetAfterSeconds: 3600 });
  await queue.partition('p').push(1, { transactionId: 'job' });
  await admin.ack(await queue.pop(), 'dlq', { error: 'password=hunter2' });
  const { token } = await admin.issueToken({ grants: ['read:failing'], partition: 'p' });
  const status = await clientFor(token).queue('failing').partition('p').status('job');
  assert.deepEqual([status.outcome, status.lastError, status.errors], ['failed', null, undefined]);
  const backend = await clientWith('read:failing');
  assert.equal((await backend.queue('failing').partition('p').status('job')).lastError, 'password=hunter2');
});

it('registers a pool only on the later queues that its token may consume', async () => {
  await admin.queue('pooled.mine-1').push(1);
  const worker = await clientWith('consume:pooled.mine-*');
  await worker.queue().namespace('pooled').group('scoped-pool').subscriptionMode('all').wait(false).pop();
  for (const name of ['pooled.mine-2', 'pooled.other']) await admin.queue(name).push(1);
  const rows = (await admin.admin.listConsumerGroups()).filter(({ name }) => name === 'scoped-pool');
  assert.deepEqual(rows.map(({ queueName }) => queueName).sort(), ['pooled.mine-1', 'pooled.mine-2']);
});

it("lets no scoped token end another's pop, and lets a rotated token repeat and cancel its own", async () => {
  const tokenFor = (queue: string, jti: string) => jwt({ sub: 'worker', jti, scope: `consume:${queue}` });
  const [own, rotated, other] = [tokenFor('pop-own', 'a'), tokenFor('pop-own', 'b'), tokenFor('pop-other', 'c')];
  const key = 'k'.repeat(16);
  async function send(token: string, method: string, path: string, sequence = 2) {
    const headers = { authorization: `Bearer ${token}`, 'lanemq-pop-id': `${key}.${sequence}` };
    const response = await fetch(`${broker.url}/api/v1/${path}`, { method, headers });
    assert.ok(response.ok, path);
    return response.status === 204 ? undefined : (await response.json()).messages?.[0];
  }
  for (const queue of ['pop-own', 'pop-other']) await admin.queue(queue).push([1]);
  const first = await send(own, 'GET', 'pop/queue/pop-own');
  assert.ok(await send(other, 'GET', 'pop/queue/pop-other'));
  for (const sequence of [2, 9]) await send(other, 'POST', `pops/${key}.${sequence}/cancel`);
  assert.equal((await send(rotated, 'GET', 'pop/queue/pop-own'))?.leaseId, first.leaseId);
  await send(rotated, 'POST', `pops/${key}.2/cancel`);
  assert.equal((await send(own, 'GET', 'pop/queue/pop-own', 3))?.deliveryAttempt, 1);
});
