/** Settling a restored spread queue must not lose messages, block the queue, or leave its parts different. */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import {
  drain,
  everywhere,
  folderOf,
  guest,
  home,
  lanemq,
  odd,
  partitions,
  restored,
  type Site,
  type Step,
  serve,
} from './spread-site.ts';

/** A quota holds up the backfill of `reader`, in the guest shard only. */
async function holdBackfill(site: Site): Promise<void> {
  await site.spread('source');
  await site.push('source', 1, [partitions[guest]]);
  await site.limit({ maxPartitions: 1 });
  await site.spread('reader', { from: ['source'], start: 'all' });
}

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

/** The queue `reader` can be popped both in the stopped broker's directory and in its restored backup. */
async function assertServesAfterRestore(t: TestContext, prepare: Step): Promise<void> {
  const folder = await folderOf(t);
  const [data, backup, target] = ['data', 'backup', 'target'].map((name) => join(folder, name));
  await serve(data, prepare);
  await lanemq('backup', '--data', data, '--to', backup);
  await lanemq('restore', '--from', backup, '--data', target);
  await serve(data, (site) => drain(site, 'reader'));
  await serve(target, (site) => drain(site, 'reader'));
}

test('a reading queue that was detached after the copy of its home shard keeps its messages', async (t) => {
  const first: Step = async (site) => {
    await site.spread('a');
    await site.spread('detached', { from: ['a'] });
    await site.push('a', 1);
  };
  const second: Step = async (site) => {
    await site.spread('detached', { from: null });
  };
  await restored(t, home, first, second, async (site) => {
    assert.deepEqual(await drain(site, 'detached'), everywhere(1));
  });
});

test('a shard that was copied during a backfill gets the sources that were added later', async (t) => {
  const first: Step = async (site) => {
    await site.spread('added');
    await holdBackfill(site);
  };
  const second: Step = async (site) => {
    await site.limit({ maxPartitions: null });
    await afterBackfill(() => site.spread('reader', { from: ['source', 'added'] }));
  };
  await restored(t, guest, first, second, async (site) => {
    await site.limit({ maxPartitions: null });
    await afterBackfill(() => drain(site, 'reader', { consumerGroup: 'odd', ...odd }));
    await site.push('added', 2);
    const found = await drain(site, 'reader');
    assert.deepEqual(
      found.map((ns) => ns.filter((n) => n === 2)),
      everywhere(2),
    );
  });
});

test('a filter that a backfill refuses does not stay in the other shards', async (t) => {
  await serve(await folderOf(t), async (site) => {
    await holdBackfill(site);
    await assert.rejects(drain(site, 'reader', odd), /still being backfilled/);
    await drain(site, 'reader');
    await site.limit({ maxPartitions: null });
    await afterBackfill(() => site.spread('reader', { where: 'data.n > 0' }));
    await site.push('source', 2);
    const found = await drain(site, 'reader');
    assert.deepEqual(
      found.map((ns) => ns.filter((n) => n === 2)),
      everywhere(2),
    );
  });
});

test('the backup of a stopped broker whose backfill waits for a quota serves as the original does', async (t) => {
  await assertServesAfterRestore(t, async (site) => {
    await holdBackfill(site);
    await assert.rejects(drain(site, 'reader', { consumerGroup: 'odd', ...odd }), /still being backfilled/);
  });
});

test('a shard that was copied early gets the pause of a group that pops single partitions', async (t) => {
  const first: Step = async (site) => {
    await site.spread('events');
    await site.push('events', 1);
    for (const partition of partitions) await drain(site, `events/partition/${partition}`);
    await site.push('events', 2);
  };
  const second: Step = (site) => site.call('POST', 'consumer-groups/g/queues/events/pause', {});
  await restored(t, guest, first, second, async (site) => {
    assert.deepEqual(await drain(site, 'events'), everywhere());
  });
});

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
  await assertServesAfterRestore(t, async (site) => {
    await site.spread('source');
    await site.spread('added');
    await site.push('source', 1, [partitions[guest]]);
    await site.push('added', 1, [partitions[0]]);
    await site.limit({ maxPartitions: 1 });
    await site.spread('reader', { from: ['source'], start: 'all' });
    await assert.rejects(site.spread('reader', { from: ['source', 'added'], start: 'all' }), /still being backfilled/);
  });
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
    await drain(site, 'reader');
  });
});
