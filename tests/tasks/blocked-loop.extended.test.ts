/** A worker keeps its jobs while a handler blocks the event loop. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import { request } from 'node:http';
import { createServer } from 'node:https';
import { join } from 'node:path';
import { after, before, describe, it, type TestContext } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { build } from 'esbuild';
import { App } from 'lanemq/tasks';
import { BrokerProcess } from '../support/broker-process.ts';
import { TestAuthority } from '../support/certificates.ts';
import { until } from '../support/clock.ts';
import { Program } from '../support/connector-command.ts';

const main = fileURLToPath(new URL('./blocking-worker.js', import.meta.url));
const authority = new TestAuthority();
const pastLeaseMs = 3000;
let broker: BrokerProcess;
let queues = 0;
before(async () => {
  broker = await BrokerProcess.pooled({ args: ['--shards', '2'] });
});
after(() => broker.dispose());

function setUp(t: TestContext) {
  const { url } = broker;
  const QUEUE = `blocked-${queues++}`;
  const app = new App({ url, logger: null });
  const [quick, block] = ['quick', 'block'].map((name) => app.queue(QUEUE).declare({ name }));
  const file = join(authority.folder, QUEUE);
  const start = (args = [main], env = {}) => {
    const worker = new Program([process.execPath, ...args], { LANEMQ_URL: url, QUEUE, ...env });
    t.after(() => worker.kill());
    return worker;
  };
  const enqueue = (options = {}) => block.enqueue({ until: file }, options);
  return { queue: app.client.queue(QUEUE), quick, start, enqueue, unblock: () => writeFileSync(file, '') };
}

/** Requires a client certificate and its current token, and records the paths that it passes on. */
async function startGateway(t: TestContext) {
  const own = authority.issue('server');
  const [cert, key, ca] = [own.cert, own.key, authority.path].map((path) => readFileSync(path));
  const server = createServer({ cert, key, ca, requestCert: true }, (incoming, response) => {
    const { authorization, ...headers } = incoming.headers;
    if (authorization !== `Bearer ${gateway.token}`) return void response.writeHead(401).end();
    gateway.paths.push(incoming.url);
    const options = { method: incoming.method, headers: { ...headers, host: new URL(broker.url).host } };
    const outgoing = request(broker.url + incoming.url, options, async (reply) => {
      if (incoming.url.includes('/ack')) await gateway.afterAck();
      reply.pipe(response.writeHead(reply.statusCode, reply.headers));
    });
    incoming.pipe(outgoing.on('error', () => response.destroy()));
    response.on('close', () => outgoing.destroy());
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const stop = () => server.close().closeAllConnections();
  t.after(stop);
  const gateway = { url: `https://127.0.0.1:${server.address().port}`, token: 'old', paths: [], stop, afterAck() {} };
  return gateway;
}

const client = authority.issue('client');
const tls = { LANEMQ_CLIENT_CA: authority.path, LANEMQ_CLIENT_CERT: client.cert, LANEMQ_CLIENT_KEY: client.key };

describe('while a handler blocks the event loop', { concurrency: 4 }, () => {
  for (const format of ['cjs', 'esm'] as const) {
    it(`no job runs twice, in a minified bundle (${format})`, async (t) => {
      const { quick, start, enqueue, unblock } = setUp(t);
      const outfile = join(authority.folder, `bundle.${format === 'cjs' ? 'cjs' : 'mjs'}`);
      const options = { bundle: true, minify: true, keepNames: true, platform: 'node', logLevel: 'error' } as const;
      await build({ entryPoints: [main], outfile, format, ...options });
      // When the block begins, some have ended without an ack, and others are fetched.
      const refs = [await quick.enqueue(), await enqueue(), await quick.enqueue()];
      const worker = start([outfile]);
      await worker.printed(/blocking/);
      await sleep(pastLeaseMs);
      assert.equal((await refs[1].status()).state, 'leased');
      unblock();
      assert.equal(await refs[1].result(), false);
      for (const ref of refs) {
        await ref.result();
        assert.equal((await ref.status()).attempts, 1);
      }
      await worker.stop();
      assert.doesNotMatch(worker.stderr, /lease/);
    });
  }

  for (const spread of [false, true]) {
    it(`a job that arrives later is not leased to the blocked worker (spread: ${spread})`, async (t) => {
      const { queue, quick, start, enqueue, unblock } = setUp(t);
      await queue.configure({ spread, accountSeparator: ':' });
      await enqueue();
      await start([main], { PAUSE_MS: '300' }).printed(/blocking/);
      await sleep(pastLeaseMs);
      const refs = await Promise.all([...'abcdef'].map((account) => quick.enqueue({}, { account })));
      for (const ref of refs) assert.equal((await ref.status()).phase, 'queued');
      unblock();
      for (const ref of refs) {
        await ref.result();
        assert.equal((await ref.status()).attempts, 1);
      }
    });

    it(`a job that is leased as the block begins loses no attempt (spread: ${spread})`, async (t) => {
      const { queue, quick, start, enqueue, unblock } = setUp(t);
      await queue.configure({ spread, accountSeparator: ':', maxDeliveries: 1 });
      await enqueue();
      const worker = start([main], { PAUSE_MS: '300', ENQUEUES: '1' });
      await worker.printed(/blocking/);
      const ref = quick.job(/enqueued (\S+)/.exec(worker.stdout)[1]);
      await sleep(pastLeaseMs);
      unblock();
      await ref.result();
      assert.equal((await ref.status()).attempts, 1);
    });
  }

  it('a job that is leased as the block begins goes to another worker, and runs only there', async (t) => {
    const { quick, start, enqueue, unblock } = setUp(t);
    const blocking = await enqueue();
    const worker = start([main], { PAUSE_MS: '300', ENQUEUES: '1', LEASE: '10m' });
    await worker.printed(/blocking/);
    const ref = quick.job(/enqueued (\S+)/.exec(worker.stdout)[1]);
    start([main], { LEASE: '10m' });
    await ref.result();
    unblock();
    await blocking.result();
    await worker.stop();
    assert.equal((await ref.status()).attempts, 1);
    assert.doesNotMatch(worker.stdout, /quick ran/);
  });

  it("the thread trusts the system's certificate authorities if the process does", async (t) => {
    const { start, enqueue, unblock } = setUp(t);
    const gateway = await startGateway(t);
    const ref = await enqueue();
    const env = { LANEMQ_URL: gateway.url, TOKEN: 'old', ...tls, LANEMQ_CLIENT_CA: '', SSL_CERT_FILE: authority.path };
    await start(['--use-system-ca', main], env).printed(/blocking/);
    await sleep(pastLeaseMs);
    assert.equal((await ref.status()).state, 'leased');
    unblock();
    await ref.result();
    assert.equal((await ref.status()).attempts, 1);
  });

  it('a lease is not reported as lost if only the response to its ack is read late', async (t) => {
    const { quick, start } = setUp(t);
    const gateway = await startGateway(t);
    gateway.afterAck = () => sleep(pastLeaseMs);
    const ref = await quick.enqueue();
    const worker = start([main], { LANEMQ_URL: gateway.url, TOKEN: 'old', ...tls });
    await ref.result();
    await sleep(pastLeaseMs);
    await worker.stop();
    assert.doesNotMatch(worker.stderr, /lease/);
  });

  it('the job goes to another worker after its timeout', async (t) => {
    const { start, enqueue } = setUp(t);
    const ref = await enqueue({ timeout: '1s' });
    await start().printed(/blocking/);
    await start().printed(/blocking/);
    assert.equal((await ref.status()).attempts, 2);
  });

  it('leases and heartbeats use the TLS files, a rotated token file, and another address', async (t) => {
    const { start, enqueue, unblock } = setUp(t);
    const [first, second] = [await startGateway(t), await startGateway(t)];
    const LANEMQ_TOKEN_FILE = join(authority.folder, 'token');
    writeFileSync(LANEMQ_TOKEN_FILE, 'old\n');
    const ref = await enqueue();
    const worker = start([main], { LANEMQ_URL: `${first.url},${second.url}`, LANEMQ_TOKEN_FILE, ...tls });
    await worker.printed(/blocking/);
    first.stop();
    Object.assign(second, { token: 'new', paths: [] });
    writeFileSync(LANEMQ_TOKEN_FILE, 'new\n');
    await sleep(pastLeaseMs);
    await until(async () => second.paths.includes('/api/v1/workers/heartbeat'), 'a heartbeat arrives');
    unblock();
    await ref.result();
    assert.equal((await ref.status()).attempts, 1);
  });

  it("the token of a function is used until it is refused, which the worker's log explains", async (t) => {
    const { start, enqueue, unblock } = setUp(t);
    const gateway = await startGateway(t);
    const ref = await enqueue();
    const worker = start([main], { LANEMQ_URL: gateway.url, TOKEN: 'old', ...tls });
    await worker.printed(/blocking/);
    await sleep(pastLeaseMs);
    assert.equal((await ref.status()).state, 'leased');
    gateway.token = 'new';
    await until(async () => (await ref.status()).state !== 'leased', 'the lease expires');
    gateway.token = 'old';
    unblock();
    await worker.printed(/a lease was not renewed while the event loop was blocked \(.*status 401\)/);
  });
});

it('a worker that may not start a thread says so, and runs its jobs', async (t) => {
  const { quick, start } = setUp(t);
  const flags = ['--experimental-permission', '--permission', '--allow-net'].filter((flag) =>
    process.allowedNodeEnvironmentFlags.has(flag),
  );
  const worker = start(
    [
      flags.includes('--permission') ? flags.filter((flag) => !/experimental/.test(flag)) : flags,
      '--allow-fs-read=*',
      main,
    ].flat(),
  );
  await (await quick.enqueue()).result();
  await worker.printed(/a job that blocks the event loop can run twice, since no thread renews leases/);
});
