/** The cursors of the feed across two restores of one backup, and what scoped tokens see of it. */
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { it } from 'node:test';
import { promisify } from 'node:util';
import { LaneClient } from '@lanemq/client';
import type * as tokens from '../../packages/broker/src/http/tokens/issued-tokens.ts';
import { brokerModule } from '../support/broker-module.ts';
import { BrokerProcess, brokerMain } from '../support/broker-process.ts';

const { createToken } = await brokerModule<typeof tokens>('http/tokens/issued-tokens.js');
const lanemq = (...args: string[]) => promisify(execFile)(process.execPath, [brokerMain, ...args]);

async function read(client: LaneClient, { payloads: _ = [], ...options } = {}) {
  const pages = await Array.fromAsync(client.feed({ follow: false, ...options }));
  return { payloads: pages.flatMap(({ entries }) => entries.map(({ payload }) => payload)), from: pages.at(-1).cursor };
}

it('goes on from a cursor that the backup covers, and refuses those of every other history', async (t) => {
  const root = await mkdtemp(join(tmpdir(), 'lanemq-feed-'));
  const brokers: BrokerProcess[] = [];
  t.after(async () => {
    for (const broker of brokers) await broker.dispose();
    await rm(root, { recursive: true });
  });
  const start = async (name: string) => {
    if (brokers.length > 0) await lanemq('restore', '--from', join(root, 'backup'), '--data', join(root, name));
    brokers.push(await BrokerProcess.start({ dataFolder: join(root, name) }));
    const client = new LaneClient({ url: brokers.at(-1).url, handleSignals: false });
    return { client, push: (payload) => client.queue('events').push(payload) };
  };
  const original = await start('original');
  await original.push('a');
  const early = await read(original.client);
  await original.push('b');
  await lanemq('backup', '--data', join(root, 'original'), '--to', join(root, 'backup'));
  const lost = await original.push('lost');
  const afterLost = await read(original.client);

  const first = await start('first');
  await assert.rejects(read(first.client, afterLost), { code: 'feed_gone' });
  await first.push('c');
  await assert.rejects(read(first.client, afterLost), { code: 'feed_gone' });
  await assert.rejects(read(first.client, { from: `${lost.position + 1}` }), { code: 'feed_gone' });
  const resumed = await read(first.client, early);
  assert.deepEqual(resumed.payloads, ['b', 'c']);

  // The first copy lives on, so its positions lie among those of the second.
  const second = await start('second');
  await second.push('d');
  await first.push('e');
  const beside = await read(first.client, resumed);
  await second.push('f');
  await assert.rejects(read(second.client, beside), { code: 'feed_gone' });
  const own = await read(second.client, early);
  assert.deepEqual(own.payloads, ['b', 'd', 'f']);
  await brokers[2].restart();
  await using again = new LaneClient({ url: brokers[2].url, handleSignals: false });
  assert.deepEqual((await read(again, own)).payloads, []);
  await assert.rejects(read(again, beside), { code: 'feed_gone' });
});

it('shows a token only its tenant, queues and partitions', async (t) => {
  const broker = await BrokerProcess.start({ args: ['--auth', 'tokens', '--public-paths', '/health'] });
  t.after(() => broker.dispose());
  const connect = ({ token }) => new LaneClient({ url: broker.url, bearerToken: token, handleSignals: false });
  const as = async (role, tenant) =>
    connect(await createToken(broker.dataFolder, { role, name: null, tenant, days: 1 }));
  const [admin, neighbour] = [await as('admin', 'shop'), await as('admin', 'bank')];
  await neighbour.queue('orders').partition('acme:1').push('of another tenant');
  for (const queue of ['orders', 'vault'])
    for (const lane of ['acme:1', 'other:1']) await admin.queue(queue).partition(lane).push(`${queue} ${lane}`);
  assert.equal((await read(admin)).payloads.length, 4);
  const reader = await as(['read:orders'], 'shop');
  assert.deepEqual((await read(reader)).payloads, ['orders acme:1', 'orders other:1']);
  await assert.rejects(read(reader, { queues: ['vault'] }), { code: 'scope_denied' });
  const browser = connect(await admin.issueToken({ grants: ['read:orders'], partition: 'acme:*' }));
  assert.deepEqual((await read(browser, { queues: ['*'] })).payloads, ['orders acme:1']);
  await assert.rejects(read(browser, { queues: ['orders'], partitions: ['other:1'] }), { code: 'scope_denied' });
  await assert.rejects(read(await as(['push:orders'], 'shop')), { code: 'scope_denied' });
});
