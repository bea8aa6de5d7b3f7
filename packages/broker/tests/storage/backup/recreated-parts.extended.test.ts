/** Settling must tell a queue from an earlier one with its name, and must not wait for a quota. */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { test } from 'node:test';
import {
  drain,
  everywhere,
  folderOf,
  guest,
  lanemq,
  odd,
  partitions,
  restored,
  type Step,
  serve,
} from './spread-site.ts';

/** Repeats a request until no backfill refuses it. */
async function afterBackfill<Result>(request: () => Promise<Result>): Promise<Result> {
  for (;;) {
    try {
      return await request();
    } catch (error) {
      if (!/still being backfilled/.test(String(error))) throw error;
      await new Promise((resolve) => setTimeout(resolve, 50));
    }
  }
}

test('a reading queue that replaced a detached one is backfilled in a shard that was copied before', async (t) => {
  const first: Step = async (site) => {
    await site.spread('former');
    await site.spread('source');
    await site.spread('reader', { from: ['former'] });
    await site.push('former', 0);
    await site.push('source', 1);
    await site.spread('reader', { from: null });
  };
  const second: Step = async (site) => {
    await site.call('DELETE', 'resources/queues/reader');
    await site.spread('reader', { from: ['source'], start: 'all' });
  };
  await restored(t, guest, first, second, async (site) => {
    await afterBackfill(() => drain(site, 'reader', { consumerGroup: 'odd', ...odd }));
    assert.deepEqual(await drain(site, 'reader'), everywhere(1));
  });
});

test('the backup of a stopped broker serves as the original does after a backfill has refused a change', async (t) => {
  const folder = await folderOf(t);
  const [data, backup, target] = ['data', 'backup', 'target'].map((name) => join(folder, name));
  await serve(data, async (site) => {
    await site.spread('source');
    await site.spread('added');
    await site.push('source', 1, [partitions[guest]]);
    await site.push('added', 1, [partitions[0]]);
    await site.limit({ maxPartitions: 1 });
    await site.spread('reader', { from: ['source'], start: 'all' });
    await assert.rejects(site.spread('reader', { from: ['source', 'added'], start: 'all' }), /still being backfilled/);
  });
  await lanemq('backup', '--data', data, '--to', backup);
  await lanemq('restore', '--from', backup, '--data', target);
  await serve(data, (site) => drain(site, 'reader'));
  await serve(target, (site) => drain(site, 'reader'));
});

test('a backfill that waits for a quota does not block the other queues of a restore', async (t) => {
  const first: Step = async (site) => {
    await site.spread('source');
    await site.push('source', 1);
  };
  const second: Step = async (site) => {
    await site.spread('reader', { from: ['source'], start: 'all' });
    await afterBackfill(() => drain(site, 'reader', odd));
    await site.spread('unrelated');
    await site.limit({ maxPartitions: 1 });
  };
  await restored(t, guest, first, second, async (site) => {
    assert.deepEqual(await drain(site, 'unrelated'), everywhere());
  });
});
