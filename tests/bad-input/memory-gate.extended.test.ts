/** Nothing that a client can grow passes the memory gate. The cases come from the table of routes and the OpenAPI document. */

import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { readFile } from 'node:fs/promises';
import { connect, type Socket } from 'node:net';
import { join } from 'node:path';
import { it, type TestContext } from 'node:test';
import { BrokerClient } from '../support/broker-client.ts';
import { brokerModule } from '../support/broker-module.ts';
import { BrokerProcess, brokerMain, repositoryRoot } from '../support/broker-process.ts';
import { eventually } from '../support/clock.ts';
import { variablesOf } from '../support/fuzz/route-fuzzer.ts';
import { bodyOf, fill, scenario } from '../support/fuzz/scenario.ts';

interface Row {
  readonly method: string;
  readonly path: string;
  readonly audit: string;
  readonly isEndless?: boolean;
}

const { routes } = await brokerModule<{ routes: readonly Row[] }>('app/routes.js');
const many = <Item>(length: number, item: (i: number) => Item) => Array.from({ length }, (_, i) => item(i));

async function start(t: TestContext, limit: string, shards = 1) {
  const env = { LANEMQ_SHARDS: `${shards}` };
  const broker = await BrokerProcess.start({ args: ['--memory-limit-bytes', limit], env });
  const client = new BrokerClient({});
  t.after(() => {
    client.close();
    return broker.dispose();
  });
  client.connectTo(broker.client.port);
  const metric = async (name: string): Promise<number> => {
    const text = (await client.request('GET', '/metrics/prometheus')).bytes.toString();
    return Number(new RegExp(`^lanemq_${name}\\S* (\\S+)`, 'm').exec(text)?.[1]);
  };
  return { broker, client, metric };
}

/** The routes that may hold their request open, with each variable segment as `*`. */
async function waitingRoutes(): Promise<string[]> {
  const document = JSON.parse(await readFile(join(repositoryRoot, 'packages/broker/openapi.json'), 'utf8'));
  const resolve = (ref: string) => ref.split('/').reduce((node, name) => (name === '#' ? node : node[name]), document);
  const expand = (node: unknown, depth = 3): string =>
    JSON.stringify(node ?? null).replace(/"\$ref":"([^"]+)"/g, (_, ref) =>
      depth > 0 ? expand(resolve(ref), depth - 1) : '',
    );
  const found = routes.filter(({ isEndless }) => isEndless).map(({ method, path }) => `${method} ${path}`);
  for (const [path, methods] of Object.entries<Record<string, Record<string, unknown>>>(document.paths)) {
    for (const [method, { parameters, requestBody }] of Object.entries(methods) as [string, never][]) {
      if (/"name":"(wait|waitMs|anyOf)"|"(waitMs|maxWaitMs)":\{/.test(expand([parameters, requestBody])))
        found.push(`${method.toUpperCase()} ${path.replace(/\{\w+\}/g, '*')}`);
    }
  }
  return found.sort();
}

const message = '/api/v1/resources/queues/q/partitions/p/messages/m';
const lane = { queue: 'q', partition: 'p' };
const edgeQueues = '/queue/v1/namespaces/ns/queues';

/** For each such route, a request that would wait. */
const waits: Record<string, readonly [target: string, body?: object]> = {
  'GET /api/v1/pop': ['/api/v1/pop?namespace=none&wait=true'],
  'GET /api/v1/pop/queue/*': ['/api/v1/pop/queue/empty?wait=true'],
  'GET /api/v1/pop/queue/*/partition/*': ['/api/v1/pop/queue/empty/partition/p?wait=true'],
  'GET /api/v1/pop/queues': ['/api/v1/pop/queues?anyOf=%5B%22unspread%22%5D'],
  'GET /api/v1/ephemeral/pop': ['/api/v1/ephemeral/pop?queue=e&wait=true'],
  'GET /api/v1/ephemeral/queues/*/events': ['/api/v1/ephemeral/queues/e/events'],
  'GET /api/v1/resources/queues/*/partitions/*/events': ['/api/v1/resources/queues/q/partitions/p/events'],
  'GET /api/v1/resources/queues/*/partitions/*/messages/*/status': [`${message}/status?waitMs=60000`],
  'GET /api/v1/resources/queues/*/partitions/*/messages/*/log': [`${message}/log?waitMs=60000`],
  'GET /api/v1/resources/queues/*/partitions/*/messages/*/log/events': [`${message}/log/events`],
  'GET /queue/v1/namespaces/*/queues/*/partitions/*/poll': [`${edgeQueues}/polled/partitions/0/poll?waitMs=20000`],
  'POST /api/v1/messages/status': ['/api/v1/messages/status', { entries: [{ ...lane, id: 'm' }], waitMs: 60_000 }],
  'POST /api/v1/fetch': ['/api/v1/fetch', { entries: [{ ...lane, offset: 1 }], maxWaitMs: 20_000 }],
  'POST /api/v1/feed': ['/api/v1/feed', { from: 'now', queues: ['empty'], maxWaitMs: 20_000 }],
  'POST /api/v1/kv/watch': ['/api/v1/kv/watch', { ns: 'n', prefix: 'k', after: 0, waitMs: 20_000 }],
  'POST /api/v1/locks': [
    '/api/v1/locks',
    { operations: [{ op: 'acquire', name: 'l', ttlSeconds: 9, waitMs: 20_000 }] },
  ],
};

it('each route that can wait has a case', async () => {
  assert.deepEqual(Object.keys(waits).sort(), await waitingRoutes());
});

for (const shards of [1, 2]) {
  it(`with many connections no request waits, and a backlog still drains, with ${shards} shards`, async (t) => {
    // Room for 342 connections. Beyond 256, none may wait.
    const { client, metric } = await start(t, '32MiB', shards);
    for (const queue of ['q', 'empty']) await client.configure(queue, { spread: shards > 1 });
    await client.configure('unspread');
    await client.push([{ ...lane, transactionId: 'm', payload: 1 }]);
    await client.request('POST', '/graph/v3/databases', { json: { database: 'ns' } });
    await client.request('POST', edgeQueues, {
      json: { queue: 'polled', storage: 'datastore://ns/polled', partitions: 1 },
    });
    const lock = (name: string) => ({ operations: [{ op: 'acquire', name, ttlSeconds: 600, waitMs: 20_000 }] });
    await client.request('POST', '/api/v1/locks', { json: lock('l') });
    const sockets: Socket[] = [];
    t.after(() => sockets.map((socket) => socket.destroy()));
    const open = (count: number): Socket[] => {
      const more = many(count, () => connect(client.port, '127.0.0.1').on('error', () => {}));
      sockets.push(...more);
      return more;
    };
    open(280);
    await eventually(async () => (await metric('open_connections')) > 280, 60_000, 'the connections are open');
    for (const [route, [target, json]] of Object.entries(waits)) {
      const { status, bytes, headers } = await client.request(route.split(' ')[0], target, { json });
      assert.deepEqual([status, headers.connection], [503, 'close'], `${route}: ${bytes}`);
      assert.match(bytes.toString(), /--memory-limit-bytes/, route);
    }
    const popped = await client.pop('q', { waitMs: 20_000 });
    assert.deepEqual(
      (await client.ack(popped)).map(({ success }) => success),
      [true],
    );
    // A request that need not wait is served.
    const put = { op: 'put', ns: 'n', key: 'k', value: 1, forever: true };
    assert.equal((await client.request('POST', '/api/v1/kv', { json: { operations: [put] } })).status, 200);
    await client.request('POST', `${edgeQueues}/polled/messages`, {
      json: { messages: [{ key: 'k', seq: 1, value: 1 }] },
    });
    for (const [route, [target, json]] of Object.entries({
      ...waits,
      'POST /api/v1/fetch': ['/api/v1/fetch', { entries: [{ ...lane, offset: 0 }], maxWaitMs: 20_000 }],
      'POST /api/v1/feed': ['/api/v1/feed', { from: 'earliest', queues: ['q'], maxWaitMs: 20_000 }],
      'POST /api/v1/locks': ['/api/v1/locks', lock('free')],
    } as typeof waits)) {
      if (/pop|events$/.test(route)) continue;
      const { status, bytes } = await client.request(route.split(' ')[0], target, { json });
      assert.equal(status, 200, `${route}: ${bytes}`);
    }
    // A refusal does not use up an idempotency key.
    const options = { json: lock('l'), headers: { 'idempotency-key': '"l"' } };
    for (const _ of [1, 2]) assert.equal((await client.request('POST', '/api/v1/locks', options)).status, 503);
    await client.deleteQueue('q');
    // The connections beyond the limit are closed.
    await Promise.any(open(100).map((socket) => once(socket.resume(), 'close')));
    for (const socket of sockets) socket.destroy();
    const mayWait = () =>
      client.popAnswer('empty', { waitMs: 1 }).then(
        ({ status }) => status === 204,
        () => false,
      );
    await eventually(mayWait, 60_000, 'pops wait again');
  });
}

it('the entries of waiting requests are charged until their clients leave', async (t) => {
  const { client } = await start(t, '256MiB');
  const entries = many(1024, (i) => ({ queue: 'q', partition: `p${i}`, id: 'm' }));
  await client.push(entries.map(({ id, ...place }) => ({ ...place, transactionId: id, payload: 1 })));
  const ask = (waitMs: number, signal?: AbortSignal) =>
    client.request('POST', '/api/v1/messages/status', { json: { entries, waitMs }, ...(signal && { signal }) });
  const leaving = new AbortController();
  const requests = many(40, () => ask(60_000, leaving.signal));
  const { status, body } = await Promise.race(requests);
  assert.deepEqual([status, body.code], [503, 'memory_pressure']);
  assert.deepEqual(await client.pop('other', { waitMs: 1 }), []);
  leaving.abort();
  await Promise.allSettled(requests);
  const fit = async () => (await Promise.all(many(10, () => ask(0)))).every(({ status }) => status === 200);
  await eventually(fit, 60_000, 'the charges are released');
});

/** The routes that change state and are never refused for memory, beside deletions. */
const ungated: Record<string, RegExp> = {
  'it drains the broker':
    /\/(ack|ack\/batch|extend|claim|truncate|cancel|redrive|give-up|try-now|retry|seek|subscription|resume)$|\/pop\b/,
  'its state has a fixed bound': /\/pause$|\/system\/|\/quota$|\/raft\//,
  'it replaces a row': /\/due\/|\/reschedule$|^PUT \/(graph|queue)\//,
  'it has the budget of --ephemeral-bytes': /\/ephemeral\/(push|reset)$/,
};

it('a broker that is out of memory refuses each route that adds state', async (t) => {
  const env: Record<string, string> = { LANEMQ_SHARDS: '1' };
  const broker = await BrokerProcess.start({ env });
  const client = new BrokerClient({});
  t.after(() => {
    client.close();
    return broker.dispose();
  });
  const variables = variablesOf(0, false);
  const refused = new Set<string>();
  const run = async (steps: typeof scenario): Promise<void> => {
    client.connectTo(broker.client.port);
    for (const step of steps.filter(({ line, binds }) => binds !== undefined || !line.startsWith('GET'))) {
      const [method, target] = fill(step.line, variables).split(' ');
      const bytes = bodyOf(step, variables);
      const response = await client.request(method, target, { ...(bytes && { bytes }) });
      const text = response.bytes.toString();
      for (const [name, member] of Object.entries(step.binds ?? {}))
        variables[name] = new RegExp(`"${member}":"?([\\w.:-]{1,200})`).exec(text)?.[1] ?? variables[name] ?? '1';
      const matches = (path: string) =>
        new RegExp(`^${path.replace('**', '.+').replaceAll('*', '[^/]+')}(\\?|$)`).test(target);
      const { path } = routes.find((row) => row.method === method && matches(row.path)) as Row;
      // An ack that succeeds may say that its result was not stored.
      if (text.includes(response.status === 503 ? 'memory pressure' : 'memory_pressure'))
        refused.add(`${method} ${path}`);
    }
  };
  // The first run leaves the queues, tables and backlog that the second one needs.
  await run(scenario.filter(({ line }) => !/^(DELETE|PUT)/.test(line)));
  for (const queue of [variables['queue'], variables['plain']])
    await client.push(many(100, (i) => ({ queue, partition: i % 2 === 0 ? 'p' : 'other', payload: 1 })));
  for (let round = 0; round < 10; round++) {
    const put = (i: number) => ({ op: 'put', ns: 'n', key: `${round}-${i}`, value: 'x'.repeat(60_000), forever: true });
    await client.request('POST', '/api/v1/kv', { json: { operations: many(32, put) } });
  }
  env['LANEMQ_MEMORY_LIMIT_BYTES'] = '64MiB';
  await broker.restart();
  client.connectTo(broker.client.port);
  const isFull = async () => /memory pressure/.test((await client.request('GET', '/health')).bytes.toString());
  await eventually(isFull, 60_000, 'the broker has measured its state');
  // A setting that exists is replaced without growth.
  const renamed = scenario.map((step) => ({ ...step, line: step.line.replace(/\/(acme|controlled)\//, '/new/') }));
  await run(renamed.filter(({ line }) => !/^(DELETE|PUT \/(graph|queue))/.test(line)));
  await run(
    scenario
      .filter(({ line }) => /^POST .*\/(tables|queues)$/.test(line))
      .map((step) => ({ ...step, body: { ...step.body, [step.line.endsWith('tables') ? 'table' : 'queue']: 'new' } })),
  );
  Object.assign(variables, { plain: 'new', queue: 'new-queue' });
  await run(scenario);
  const changing = routes.filter(({ audit }) => audit !== 'reading').map(({ method, path }) => `${method} ${path}`);
  const isListed = (route: string) =>
    route.startsWith('DELETE') || Object.values(ungated).some((each) => each.test(route));
  assert.deepEqual(
    changing.filter((route) => !refused.has(route) && !isListed(route)),
    [],
  );
  assert.deepEqual(
    [...refused].filter((route) => /^DELETE|\/ack/.test(route)),
    [],
  );
});

it('errors are cut before they fill the budget, and every ack goes through', async (t) => {
  const { client, metric } = await start(t, '256MiB');
  const count = 6000;
  await client.push(many(count, (i) => ({ queue: 'q', partition: `p${i % 100}`, payload: i })));
  for (let left = count; left > 0;) {
    const popped = await client.pop('q', { batch: 100, partitions: 100 });
    const results = await client.ack(popped, 'dlq', 'e'.repeat(4000));
    assert.ok(results.length > 0 && results.every(({ success }) => success));
    left -= results.filter(({ dlq }) => dlq).length;
  }
  const errorAt = async (offset: number) =>
    (await client.deadLetters({ queue: 'q', limit: '1', offset: `${offset}` })).messages[0].errorMessage;
  assert.equal(await errorAt(count - 1), 'e'.repeat(4000));
  assert.match(await errorAt(0), /^e{80} \(cut: low memory\)$/);
  assert.ok((await metric('memory_used_ratio')) < 1);
  await client.push([{ queue: 'other', payload: 1 }]);
});

it('events are refused before the reserve of consumers is used', async (t) => {
  const { client } = await start(t, '64MiB');
  await client.push(many(9, (i) => ({ queue: 'q', partition: `p${i}`, transactionId: 'm', payload: 1 })));
  const append = (round: number) => {
    const entries = many(100, (i) => ({ name: `${round}-${i}`.padEnd(100, 'x'), value: 1 }));
    return client.request('POST', `${message.replace('/p/', `/p${round % 9}/`)}/log`, { json: { entries } });
  };
  let round = 0;
  while ((await append(round)).status === 200) round++;
  assert.equal((await append(round)).body.code, 'memory_pressure');
  const popped = await client.pop('q', { group: 'new', mode: 'all' });
  assert.deepEqual(
    (await client.ack(popped)).map(({ success }) => success),
    [true],
  );
});

it('under a `ulimit -d` that is too low the broker says so, and under the advised one it works', async (t) => {
  const broker = await BrokerProcess.prepare();
  t.after(() => broker.removeFolder());
  const script = 'ulimit -d 600000; exec "$0" "$@"';
  const args = [process.execPath, brokerMain, 'serve', '--port', '0', '--shards', '1', '--data', broker.dataFolder];
  const { status, stderr } = spawnSync('/bin/sh', ['-c', script, ...args], { encoding: 'utf8' });
  const advised = /lanemq serve: .*`ulimit -d` is 600000: remove it, or raise it to (\d+)/.exec(stderr);
  assert.ok(status === 1 && advised !== null, stderr);
  const limited = await BrokerProcess.start({
    dataKiBMax: Number(advised[1]),
    args: ['--shards', '1', '--snapshot-log-bytes', '1MiB'],
  });
  t.after(() => limited.dispose());
  // A large body and a snapshot each start a thread.
  await limited.client.push(many(3000, (i) => ({ queue: 'q', partition: `p${i}`, payload: 'x'.repeat(2000) })));
  await eventually(async () => Number((await limited.operator.metrics())['snapshots']) > 0, 60_000, 'a snapshot');
});

it('a queue whose dead letters use up the memory delivers nothing until they are purged', async (t) => {
  const { client } = await start(t, '32MiB');
  await client.request('POST', '/api/v1/configure', { json: { queue: 'q', namespace: 'n' } });
  await client.push(['a', 'b'].map((partition) => ({ queue: 'healthy', partition, payload: 1 })));
  await client.pop('healthy', { batch: 1 });
  const count = 150_000;
  for (let at = 0; at < count; at += 5000) await client.push(many(5000, () => ({ ...lane, payload: 1 })));
  const pop = (target: string) => client.request('GET', `/api/v1/pop${target}`);
  let response = await pop('/queue/q?batch=1000');
  for (; response.status === 200; response = await pop('/queue/q?batch=1000'))
    assert.ok((await client.ack(response.body.messages, 'dlq', 'e')).every(({ success }) => success));
  for (const { status, body } of [response, await pop('/queue/q/partition/p'), await pop('?namespace=n')])
    assert.match(`${status} ${body?.error}`, /^503 queue q delivers nothing until its dead letters/);
  assert.equal((await client.pop('healthy')).length, 1);
  const { total } = await client.deadLetters({ queue: 'q', limit: '1' });
  assert.equal((await client.request('DELETE', '/api/v1/dlq?queue=q')).status, 200);
  assert.equal((await client.pop('q'))[0].offset, total);
});
