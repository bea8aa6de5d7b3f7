/** The SDK and the broker each work with the other from the latest release. */
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, rm, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { pathToFileURL } from 'node:url';
import type { LaneClient } from '@lanemq/client';
import { BrokerProcess } from '../support/broker-process.ts';
import { until } from '../support/clock.ts';
import { lanemq } from '../support/connector-command.ts';
import { buildRelease, latestRelease, mainOf } from '../support/release-build.ts';
import { checkout, environment } from '../support/sandbox.ts';

const latest = await buildRelease(latestRelease);
const scratch = await mkdtemp(join(tmpdir(), 'lanemq-release-'));
after(() => rm(scratch, { recursive: true, force: true }));

const upTo = (count: number) => Array.from({ length: count }, (_, n) => n);

async function exercise(client: LaneClient): Promise<void> {
  const orders = client.queue<number>('orders').group('billing').subscriptionMode('all');
  const receipts = client.queue<number>('receipts');
  await orders.configure({ retryLimit: 0 });
  for (const round of upTo(3)) {
    const results = await Promise.all(upTo(100).map((n) => orders.partition(`p${n}`).push(round)));
    assert.deepEqual(
      results.map(({ status, offset }) => [status, offset]),
      Array(100).fill(['queued', round]),
    );
  }
  const seen = new Map<string, number[]>();
  await orders
    .concurrency(100)
    .limit(300)
    .each()
    .consume(async (message) => {
      seen.set(message.partition, [...(seen.get(message.partition) ?? []), message.data]);
      if (message.partition === 'p1' && message.data === 2) throw new Error('declined');
      if (message.partition === 'p2') await client.transaction().ack(message).push(receipts, message.data).commit();
    });
  assert.deepEqual([...seen.values()], Array(100).fill(upTo(3)));
  assert.deepEqual(
    (await orders.dlq().get()).messages.map(({ errorMessage }) => errorMessage),
    ['declined'],
  );
  const { pending, processing } = await client.admin.getQueueDepth('orders', 'billing');
  assert.deepEqual([pending, processing], [0, 0]);

  await receipts.pushMany(
    upTo(20)
      .slice(3)
      .map((value) => ({ value })),
  );
  const messages = await receipts.batch(20).pop();
  assert.deepEqual(
    messages.map(({ data }) => data),
    upTo(20),
  );
  assert.equal((await client.renew(messages[0])).success, true);
  assert.equal((await client.ack(messages)).success, true);

  await Promise.all(upTo(20).map((n) => client.kv.put('shop', `k${n}`, n, { forever: true })));
  const found = await Promise.all(upTo(20).map((n) => client.kv.get('shop', `k${n}`)));
  assert.deepEqual(
    found.map(({ value }) => value),
    upTo(20),
  );
  const counting = upTo(20).map(() => client.transaction().kv.incr('shop', 'sales', 1, { forever: true }).commit());
  await Promise.all(counting);
  assert.equal((await client.kv.get('shop', 'sales')).value, 20);
  assert.deepEqual(await client.lock('export', { ttl: '1h' }).run(() => 7), { acquired: true, value: 7 });
}

async function exerciseFilters(client: LaneClient): Promise<void> {
  const sales = client.queue<{ total: number }>('sales');
  const large = sales.where('data.total', '>', 1);
  await sales.pushMany(upTo(4).map((total) => ({ value: { total } })));
  const messages = await large.group('large').subscriptionMode('all').batch(9).pop();
  const [review, reader] = ['review', 'reader'].map((name) => client.queue<{ total: number }>(name));
  await client.transaction().ack(messages[0]).link(review, messages[0]).commit();
  await reader.readFrom(large);
  await sales.pushMany([0, 5].map((total) => ({ value: { total } })));
  assert.deepEqual(
    [messages, await review.pop(), await reader.pop()].map((popped) => popped.map(({ data }) => data.total)),
    [[2, 3], [2], [5]],
  );
}

for (const [name, sdkRoot, brokerRoot] of [
  [`this SDK works with the broker of ${latestRelease}`, checkout, latest],
  [`the SDK of ${latestRelease} works with this broker`, latest, checkout],
] as const) {
  test(name, async (t) => {
    const main = mainOf(brokerRoot);
    const cwd = await mkdtemp(join(scratch, 'broker-'));
    const broker = spawn(process.execPath, [main, 'serve', '--port', '0'], { cwd, env: environment });
    const closed = once(broker, 'close');
    t.after(() => broker.kill('SIGKILL') && closed);
    let output = '';
    for (const stream of [broker.stdout, broker.stderr]) {
      stream.on('data', (chunk) => {
        output += chunk;
      });
    }
    const url = () => /http:\/\/127\.0\.0\.1:\d+(?=\D)/.exec(output)?.[0];
    await until(async () => url() !== undefined || broker.exitCode !== null, 'the broker listens');
    assert.ok(url(), output);
    const sdk = await import(pathToFileURL(join(sdkRoot, 'packages/client/dist/mod.js')).href);
    await using client: LaneClient = new sdk.LaneClient({ url: url(), logger: null });
    await exercise(client);
    await exerciseFilters(client);
  });
}

test(`this worker command runs an application that has the SDK of ${latestRelease}`, async (t) => {
  const broker = await BrokerProcess.pooled();
  t.after(() => broker.dispose());
  const module = join(scratch, 'tasks.mjs');
  await symlink(join(latest, 'node_modules'), join(scratch, 'node_modules'));
  await writeFile(
    module,
    `import { App } from '@lanemq/tasks';
    export const greet = new App().queue('mail').task({ name: 'greet' }, () => console.log('greeted'));
    await greet.enqueue();`,
  );
  const worker = lanemq(['worker', module], { LANEMQ_URL: broker.url });
  t.after(() => worker.kill());
  await worker.printed(/greeted/);
  assert.doesNotMatch(worker.stderr, /not listed|ignores/);
});
