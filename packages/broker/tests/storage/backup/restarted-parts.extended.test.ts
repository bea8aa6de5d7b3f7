/** Without a restore, the comparison of the shards at a start must not change what a group gets. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { folderOf, guest, partitions, type Site, serve } from './spread-site.ts';

const pool = { namespace: 'shop', consumerGroup: 'pool', subscriptionMode: 'new' };

/** The pool has only popped an unspread queue, so only the home shard knows it. */
async function joinNamespace(site: Site): Promise<void> {
  await site.call('POST', 'configure', { queue: 'plain', namespace: 'shop', options: {} });
  await site.spread('events');
  await site.push('events', 1, [partitions[guest]]);
  await site.drain('pop', pool);
  await site.spread('events', {}, { namespace: 'shop' });
}

for (const restarts of [false, true]) {
  test(`a pool that starts with new messages gets no old ones ${restarts ? 'after' : 'without'} a restart`, async (t) => {
    const folder = await folderOf(t);
    const check = async (site: Site) => assert.deepEqual(await site.drain('pop', pool), [[], [], []]);
    await serve(folder, (site) => joinNamespace(site).then(() => restarts || check(site)));
    if (restarts) await serve(folder, check);
  });
}

test('a refused filter does not stay in some shards', async (t) => {
  const folder = await folderOf(t);
  await serve(folder, async (site) => {
    await joinNamespace(site);
    const filtered = site.drain('pop/queue/events', { consumerGroup: 'pool', where: 'data.n = 1' });
    await assert.rejects(filtered, /where_mismatch/);
  });
  await serve(folder, async (site) => {
    await site.push('events', 2);
    assert.deepEqual(await site.drain('pop/queue/events', { consumerGroup: 'pool' }), [[2], [2], [2]]);
  });
});

test('a queue whose backfill waits for a quota can be used and deleted after a restart', async (t) => {
  const folder = await folderOf(t);
  const pop = (site: Site) => site.drain('pop/queue/reader', { consumerGroup: 'all', subscriptionMode: 'all' });
  await serve(folder, async (site) => {
    await site.spread('source');
    await site.push('source', 1, [partitions[guest]]);
    await site.limit({ maxPartitions: 1 });
    await site.spread('reader', { from: ['source'], start: 'all' });
    const filtered = site.drain('pop/queue/reader', { consumerGroup: 'odd', where: 'data.n = 1' });
    await assert.rejects(filtered, /still being backfilled/);
    await pop(site);
  });
  await serve(folder, async (site) => {
    const failures: string[] = [];
    for (const step of [() => pop(site), () => site.call('DELETE', 'resources/queues/reader?force=true')])
      await step().catch(({ message }) => failures.push(message));
    assert.deepEqual(failures, []);
  });
});
