/** A backup copies its shards in turn, so spread queues can change between two of the copies. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { drain, everywhere, guest, home, odd, restored, type Site, type Step } from './spread-site.ts';

const pushBoth = (site: Site, queue: string) => site.push(queue, 1).then(() => site.push(queue, 2));

test('a shard that was copied early', async (t) => {
  const first: Step = async (site) => {
    for (const queue of ['widened', 'narrowed', 'old', 'new', 'converted', 'delayed', 'resumed'])
      await site.spread(queue);
    await site.spread('other', { accountSeparator: '/' });
    await site.call('POST', 'resources/queues/resumed/pause', {});
    await drain(site, 'widened', odd);
    await drain(site, 'narrowed');
    await site.push('old', 1);
    await site.push('new', 2);
    await site.push('converted', 1);
  };
  const second: Step = async (site) => {
    await site.call('DELETE', 'consumer-groups/g');
    await site.call('POST', 'consumer-groups/g/queues/widened/seek', { toBeginning: true });
    await drain(site, 'narrowed', odd);
    await site.spread('reader', { from: ['old'], start: 'all' });
    await site.spread('reader', { from: ['old', 'new'] });
    await site.call('DELETE', 'resources/queues/converted');
    await site.spread('converted', { from: ['new'] });
    await site.spread('late');
    await drain(site, 'late', odd);
    await drain(site, 'late', { consumerGroup: 'recent', subscriptionMode: 'new' });
    await site.spread('delayed', { delayedProcessing: 3600 });
    await site.call('POST', 'resources/queues/resumed/resume', {});
    await site.call('DELETE', 'resources/queues/other');
    await site.spread('other');
  };
  await restored(t, guest, first, second, async (site) => {
    await t.test('gets a later queue with its groups', async () => {
      await pushBoth(site, 'late');
      assert.deepEqual(await drain(site, 'late'), everywhere(1));
      assert.deepEqual(
        await drain(site, 'late', { consumerGroup: 'recent', subscriptionMode: 'new' }),
        everywhere(1, 2),
      );
    });
    await t.test('gets later options, a resume, and a queue that was created again without accounts', async () => {
      for (const queue of ['delayed', 'resumed', 'other']) {
        await site.push(queue, 1);
        assert.deepEqual(await drain(site, queue), queue === 'delayed' ? everywhere() : everywhere(1), queue);
      }
    });
    await t.test('drops the filter of a group that was created again without one', async () => {
      await pushBoth(site, 'widened');
      assert.deepEqual(await drain(site, 'widened'), everywhere(1, 2));
    });
    await t.test('gets the filter of a group that was created again with one', async () => {
      await pushBoth(site, 'narrowed');
      assert.deepEqual(await drain(site, 'narrowed'), everywhere(1));
    });
    await t.test('backfills only the sources that began with all messages', async () => {
      assert.deepEqual(await drain(site, 'reader'), everywhere(1));
    });
    await t.test('gets the sources of a queue that was created again as a reading queue', async () => {
      await site.push('new', 3);
      const found = await drain(site, 'converted');
      assert.deepEqual(
        found.map((ns) => ns.filter((n) => n === 3)),
        everywhere(3),
      );
    });
  });
});

test('a home shard that was copied early', async (t) => {
  const first: Step = async (site) => {
    for (const queue of ['filtered', 'paused', 'gone', 'delayed']) await site.spread(queue);
  };
  const second: Step = async (site) => {
    await drain(site, 'filtered', odd);
    await drain(site, 'paused');
    await site.call('POST', 'consumer-groups/g/queues/paused/pause', {});
    await site.call('DELETE', 'resources/queues/gone');
    await site.spread('delayed', { delayedProcessing: 3600 });
    await site.spread('late');
    await site.push('late', 1);
  };
  await restored(t, home, first, second, async (site) => {
    await t.test('undoes a deletion, an option and a creation', async () => {
      for (const queue of ['gone', 'delayed', 'late']) {
        await site.push(queue, 2);
        assert.deepEqual(await drain(site, queue), everywhere(2), queue);
      }
    });
    await t.test('leaves no filter in some shards only', async () => {
      await pushBoth(site, 'filtered');
      const found = await drain(site, 'filtered');
      assert.deepEqual(found, everywhere(...found[home]));
    });
    await t.test('leaves no pause in some shards only', async () => {
      await pushBoth(site, 'paused');
      const found = await drain(site, 'paused');
      assert.deepEqual(found, everywhere(...found[home]));
    });
  });
});

test('a shard that never knew the tenant gets its first spread queue', async (t) => {
  const first: Step = (site) => site.push('plain', 1);
  const second: Step = (site) => site.spread('late', { kind: 'history' });
  await restored(t, guest, first, second, async (site) => {
    await site.push('late', 2);
    assert.deepEqual(await drain(site, 'late'), everywhere(2));
  });
});
