/** A repair drops the tail of one shard's log, with a change of a spread queue that the other shards keep. */
import assert from 'node:assert/strict';
import { cp, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';
import { folderOf, guest, lanemq, serve } from './spread-site.ts';

test('a repaired shard gets the source that its tail had added', async (t) => {
  const folder = await folderOf(t);
  const [data, crashed, target] = ['data', 'crashed', 'target'].map((name) => join(folder, name));
  await serve(data, async (site) => {
    for (const queue of ['old', 'added']) await site.spread(queue);
    await site.spread('reader', { from: ['old'] });
    await site.spread('old', {}, { namespace: 'damaged-here' });
    await site.spread('reader', { from: ['old', 'added'] });
    // A stop would write a snapshot of the tail.
    await cp(data, crashed, { recursive: true, filter: (path) => !/lock|\.sock/.test(path.slice(data.length)) });
  });
  const shard = join(crashed, `shards/${guest}`);
  await rm(join(shard, 'snapshots'), { recursive: true, force: true });
  for (const name of await readdir(join(shard, 'segments'))) {
    const bytes = await readFile(join(shard, 'segments', name));
    const at = bytes.indexOf('damaged-here');
    if (at >= 0) await writeFile(join(shard, 'segments', name), bytes.fill('x', at, at + 12));
  }
  await lanemq('repair', '--data', crashed, '--to', target);
  await serve(target, async (site) => {
    await site.push('added', 1);
    const found = await site.drain('pop/queue/reader', { consumerGroup: 'g', subscriptionMode: 'all' });
    assert.deepEqual(found, [[1], [1], [1]]);
  });
});
