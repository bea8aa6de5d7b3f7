/** A queue is a task queue if a producer or a worker has declared it, or the upgrade has found jobs in it. */
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { pathToFileURL } from 'node:url';
import { promisify } from 'node:util';
import { LaneClient } from '@lanemq/client';
import { App } from 'lanemq/tasks';
import { BrokerProcess, brokerMain } from '../support/broker-process.ts';
import { buildRelease, mainOf, release09 } from '../support/release-build.ts';

const job = { task: 'work', args: {} };

function clientOf(t: TestContext, broker: BrokerProcess): LaneClient {
  const client = new LaneClient({ url: broker.url, logger: null, handleSignals: false });
  t.after(() => client.close());
  return client;
}

async function taskQueues(t: TestContext, broker: BrokerProcess): Promise<string[]> {
  const { queues } = await clientOf(t, broker).admin.listQueues();
  return queues.flatMap(({ name, isTaskQueue }) => (isTaskQueue ? name : [])).sort();
}

test('every way to enqueue declares the queue, and no payload or option does', async (t) => {
  const broker = await BrokerProcess.start({ args: ['--shards', '3'] });
  const app = new App({ url: broker.url, logger: null });
  t.after(() => broker.dispose());
  const { client } = app;
  const taskOf = (queue: string) => app.queue(queue).declare({ name: 'work' });
  await client.queue('spread').configure({ spread: 3, accountSeparator: ':' });
  await taskOf('spread').enqueue(undefined, { account: 'a' });
  await taskOf('direct').enqueue();
  await taskOf('with-headers').enqueue(undefined, { headers: { a: 'é"' }, priority: 1 });
  await app.enqueueMany([taskOf('many').prepare()]);
  await taskOf('scheduled').schedule('daily', undefined, { every: '1d' });
  const transaction = client.transaction();
  (await taskOf('transaction').prepare()).addTo(transaction);
  await transaction.commit();
  await fetch(`${broker.url}/api/v1/pop/queue/popped`, { headers: { 'LaneMQ-Confirm': '1' } });
  await client.queue('plain').configure({ accountSeparator: ':', forgetAfterSeconds: 60 });
  await client.queue('plain').partition('a:1').push(job);

  const [[bare], [kept]] = await Promise.all(['direct', 'with-headers'].map((name) => client.queue(name).pop()));
  assert.deepEqual([bare.headers ?? {}, kept.headers], [{}, { a: 'é"', 'lanemq-priority': '1' }]);
  // Whichever shard has the account, the name is escaped.
  for (const name of ['1%', '2%', '3%', '4%', '5%'])
    assert.equal((await client.queue('spread').account(name).pause()).account, `${name}25`);
  await client.queue('many').delete();
  await client.queue('many').partition('a:1').push(job);
  await app.close();

  const declared = ['direct', 'popped', 'scheduled', 'spread', 'transaction', 'with-headers'];
  assert.deepEqual(await taskQueues(t, broker), declared);
  await broker.killAndRestart();
  assert.deepEqual(await taskQueues(t, broker), declared);
  await broker.restart();
  assert.deepEqual(await taskQueues(t, broker), declared);
});

test('the upgrade marks the queues of 0.9 once', async (t) => {
  const root = await buildRelease(release09);
  const load = (file: string) => import(pathToFileURL(join(root, 'packages/tasks/dist/bundle', file)).href);
  const [{ App: OldApp }, { Worker: OldWorker }] = await Promise.all(['mod.js', 'worker.js'].map(load));
  const broker = await BrokerProcess.prepare({});
  t.after(() => broker.dispose());
  async function useOldSdk(prefix: string): Promise<void> {
    const app: App = new OldApp({ url: broker.url, logger: null });
    const served = app.queue(`${prefix}-served`).task({ name: 'work' }, () => {});
    const worker = new OldWorker(app);
    await worker.start();
    await (await served.enqueue()).result();
    await worker.stop();
    await app.queue(`${prefix}-waiting`).declare({ name: 'work' }).enqueue();
    await app.queue(`${prefix}-scheduled`).declare({ name: 'work' }).schedule('daily', undefined, { every: '1d' });
    await app.close();
  }
  broker.main = mainOf(root);
  await broker.launch();
  await useOldSdk('old');
  let client = clientOf(t, broker);
  await client.queue('empty').configure({ accountSeparator: ':', forgetAfterSeconds: 60 });
  await client.queue('todos').partition('a:1').push({ task: 'buy milk', owner: 7 });
  await client.queue('mixed').partition('a:1').push({ order: 1 });
  for (const name of ['mixed', 'consumed']) await client.queue(name).partition('a:2').push(job);
  await client.ack(await client.queue('consumed').pop());
  const audited = new OldApp({ url: broker.url, logger: null });
  await audited.queue('old-audited').declare({ name: 'work' }).enqueue();
  await audited.queue('old-account').declare({ name: 'work' }).enqueue(undefined, { account: 'a' });
  const inLane = { account: 'a', lane: 'x' };
  await audited
    .queue('old-keyed')
    .declare({ name: 'work' })
    .enqueue(undefined, { ...inLane, key: 'k' });
  // Nothing tells these two from each other.
  await audited.queue('unsigned').declare({ name: 'work' }).enqueue(undefined, inLane);
  await client.queue('lookalike').partition('a:x').push(job, { transactionId: 'x' });
  await client.ack(await client.queue('lookalike').group('audit').subscriptionMode('all').pop());
  await client.timers.schedule(client.queue('timed').partition('a:1'), 't', job, { delay: '1h' });
  await client.queue('timed').configure({});
  await audited.close();
  await client.ack(await client.queue('old-audited').group('audit').subscriptionMode('all').pop());

  broker.main = brokerMain;
  await broker.restart();
  const marked = ['old-account', 'old-audited', 'old-keyed', 'old-scheduled', 'old-served', 'old-waiting'];
  assert.deepEqual(await taskQueues(t, broker), marked);
  const { stdout } = await promisify(execFile)(process.execPath, [
    brokerMain,
    'customer',
    'erase',
    'a',
    '--yes',
    '--url',
    broker.url,
  ]);
  assert.deepEqual(JSON.parse(stdout).skipped, ['consumed', 'lookalike', 'mixed', 'timed', 'todos', 'unsigned']);
  client = clientOf(t, broker);
  await client.queue('empty').partition('a:1').push(job);
  await client.queue('old-waiting').partition('a:1').push({ order: 1 });
  await broker.restart();
  assert.deepEqual(await taskQueues(t, broker), marked);
});
