/** The leases that a blocked worker gets without reading them. */
import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { fileURLToPath } from 'node:url';
import { App } from 'lanemq/tasks';
import { BrokerProcess, soakTest } from '../support/broker-process.ts';
import { Program } from '../support/connector-command.ts';

const chunked = fileURLToPath(new URL('./chunked-worker.js', import.meta.url));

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
