/** The leases that a blocked worker renews without having read them. */
import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { App } from 'lanemq/tasks';
import { BrokerProcess, soakTest } from '../support/broker-process.ts';
import { until } from '../support/clock.ts';
import { Program } from '../support/connector-command.ts';

const main = fileURLToPath(new URL('./two-queue-worker.js', import.meta.url));
const chunked = fileURLToPath(new URL('./chunked-worker.js', import.meta.url));

async function setUp(t: TestContext) {
  const broker = await BrokerProcess.pooled();
  const app = new App({ url: broker.url, logger: null });
  const workers: Program[] = [];
  t.after(async () => {
    for (const worker of workers) await worker.kill();
    await app.close();
    await broker.dispose();
  });
  const start = (concurrency: number, env = {}) => {
    const settings = { LANEMQ_URL: broker.url, CONCURRENCY: `${concurrency}`, ...env };
    workers.push(new Program([process.execPath, main], settings));
    return workers.at(-1);
  };
  const [send, compress, hang] = ['send', 'compress', 'hang'].map((name) => app.queue('mail').declare({ name }));
  return { broker, start, send, compress, hang, render: app.queue('reports').declare({ name: 'render' }) };
}

test('an unread lease expires soon after its worker dies, however long its other leases are', async (t) => {
  const { broker, start, send, render } = await setUp(t);
  const worker = start(10);
  await worker.printed(/mail: send/);
  await sleep(1000);
  await render.enqueue();
  const ref = send.job((await worker.printed(/enqueued (\S+)/))[1]);
  await until(async () => (await ref.status()).state === 'leased', 'the job is leased');
  await sleep(4000);
  await worker.kill();
  const peek = `/api/v1/resources/queues/mail/partitions/${encodeURIComponent(ref.address.partition)}/peek`;
  const { expiresAt } = (await broker.client.request('GET', peek)).body.groups[0].lease;
  const seconds = Math.round((Date.parse(expiresAt) - Date.now()) / 1000);
  // A heartbeat extends it by 10 s.
  assert.ok(seconds <= 10, `the lease of 2 s has ${seconds} s left`);
});

test('the lease of a dead worker expires although a blocked worker has its host name and process ID', async (t) => {
  const { start, send, hang, render } = await setUp(t);
  // Containers that use the host's network have its name, and each has its own process 1.
  const asProcess1 = { NODE_OPTIONS: "--import=data:text/javascript,Object.defineProperty(process,'pid',{value:1})" };
  const blocked = start(10, asProcess1);
  await blocked.printed(/mail: send/);
  await render.enqueue();
  const unread = send.job((await blocked.printed(/enqueued (\S+)/))[1]);
  await until(async () => (await unread.status()).state === 'leased', "the blocked worker's long poll has ended");
  const twin = start(1, asProcess1);
  const ref = await hang.enqueue();
  await twin.printed(/hanging/);
  await twin.kill();
  await until(async () => (await ref.status()).state !== 'leased', 'the lease has expired');
  assert.equal((await ref.status()).attempts, 1);
});

test('a lease whose response was lost expires although its worker is busy', async (t) => {
  const { broker, start, send, compress } = await setUp(t);
  const abandoned = await send.enqueue();
  const worker = start(1, { WAITS_FOR_SIGNAL: '1' });
  const name = encodeURIComponent((await worker.printed(/named (\S+)\n/))[1]);
  const backlog = [];
  while (backlog.length < 20) backlog.push(await compress.enqueue({}, { lane: 'backlog', delay: '2s' }));
  await broker.client.request('GET', `/api/v1/pop/queue/mail?consumer=${name}&leaseSeconds=4&batch=1`);
  assert.equal((await abandoned.status()).state, 'leased');
  worker.child.kill('SIGUSR2');
  await backlog[10].result();
  const { state, attempts } = await abandoned.status();
  assert.ok(state !== 'leased' || attempts > 1, 'the lease of 4 s has outlasted 11 jobs of a second each');
});

async function attemptsOfSend(t: TestContext, work: object, env: Record<string, string>): Promise<number> {
  const broker = await BrokerProcess.pooled();
  const app = new App({ url: broker.url, logger: null });
  const send = app.queue(env.SEND_QUEUE).declare({ name: 'send' });
  await app.queue('reports').declare({ name: 'render' }).enqueue(work);
  const worker = new Program([process.execPath, chunked], { LANEMQ_URL: broker.url, ...env });
  t.after(async () => {
    await worker.kill();
    await app.close();
    await broker.dispose();
  });
  const ref = send.job((await worker.printed(/enqueued (\S+)/))[1]);
  await ref.result();
  return (await ref.status()).attempts;
}

soakTest('a large job that is leased during a series of blocks loses no attempt', async (t) => {
  // Reading a response of 1 MB can take 12 turns of the event loop.
  const work = { chunks: 14, chunkMs: 3000, bytes: 1_000_000 };
  // That varies, and the job may be due before the block begins, so there are several tries.
  const tries = [1, 2, 3].map(() => attemptsOfSend(t, work, { LEASE: '2s', SEND_QUEUE: 'reports' }));
  assert.deepEqual(await Promise.all(tries), [1, 1, 1]);
});

test("the first job of a queue with a short lease loses no attempt in another queue's block", async (t) => {
  const work = { chunks: 1, chunkMs: 5000, bytes: 10 };
  assert.equal(await attemptsOfSend(t, work, { LEASE: '60s', SEND_QUEUE: 'mail', SEND_LEASE: '1s' }), 1);
});

soakTest("a large job loses no attempt in a block that outlasts its pop's deadline", async (t) => {
  const work = { chunks: 1, chunkMs: 40_000, bytes: 200_000 };
  assert.equal(await attemptsOfSend(t, work, { LEASE: '5s', SEND_QUEUE: 'reports' }), 1);
});
