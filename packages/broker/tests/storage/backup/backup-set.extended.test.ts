/** A backup copies its shards in turn, so spread queues can change between two of the copies. */
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { cp, mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { LaneClient } from '@lanemq/client';
import { startBroker } from '../../../src/app/mod.ts';
import { missingPlacements } from '../../../src/core/mod.ts';
import { inventoriesOf, newestCopies } from '../../../src/storage/backup/backup-set.ts';

const main = fileURLToPath(new URL('../../../src/cli/main.js', import.meta.url));
const lanemq = async (...args: string[]) => (await promisify(execFile)(process.execPath, [main, ...args])).stdout;
const headers = { 'x-queen-tenant': '11111111-1111-4111-8111-111111111111' };
const [guest, home] = [1, 2];
const names = [...'abcdefghijklmnopqrstuvwx'];

class Site {
  readonly client: LaneClient;
  readonly #url: string;

  constructor(url: string) {
    this.#url = url;
    this.client = new LaneClient({ url, headers, logger: null });
  }

  async post(path: string, body: object = {}): Promise<void> {
    const response = await fetch(`${this.#url}/api/v1/${path}`, {
      method: 'POST',
      headers,
      body: JSON.stringify(body),
    });
    assert.equal(response.status, 200, await response.text());
  }

  spread(queue: string, options: object = {}): Promise<void> {
    return this.post('configure', { queue, options: { spread: true, ...options } });
  }

  push(queue: string, n: number): Promise<unknown> {
    return this.client.queue(queue).pushMany(names.map((partition) => ({ partition, value: { n } })));
  }

  /** The number of messages with each `n`. */
  async drain(queue: string, group: string): Promise<Record<number, number>> {
    const counts: Record<number, number> = {};
    const consumer = this.client.queue<{ n: number }>(queue).group(group).batch(100).wait(false).commitOnDelivery();
    for (let batch = await consumer.pop(); batch.length > 0; batch = await consumer.pop())
      for (const { data } of batch) counts[data.n] = (counts[data.n] ?? 0) + 1;
    return counts;
  }
}

type Step = (site: Site) => Promise<unknown>;

async function serve(dataFolder: string, step: Step): Promise<void> {
  const options = { shards: 3, trustTenantHeader: 'true', defaultSubscriptionMode: 'all', logLevel: 'error' } as const;
  const { url, stop } = await startBroker({ dataFolder, dashboard: 'off', ...options });
  const site = new Site(url);
  await step(site).finally(() => site.client.close().then(stop));
}

/** Restores a backup in which the shard `older` was copied between `first` and `second`, and the others after both. */
async function restored(t: TestContext, older: number, first: Step, second: Step, check: Step): Promise<void> {
  const folder = await mkdtemp(join(tmpdir(), 'lanemq-uneven-'));
  t.after(() => rm(folder, { recursive: true }));
  const [data, early, late, target, again] = ['data', 'early', 'late', 'target', 'again'].map((name) =>
    join(folder, name),
  );
  await serve(data, first);
  await lanemq('backup', '--data', data, '--to', early);
  const between = new Date().toISOString();
  await serve(data, second);
  await lanemq('backup', '--data', data, '--to', late);
  await rm(join(late, `shards/${older}`), { recursive: true });
  await cp(join(early, `shards/${older}`), join(late, `shards/${older}`), { recursive: true });
  const [, end] = /complete up to (\S+Z)/.exec(await lanemq('restore', '--from', late, '--data', target)) ?? [];
  assert.ok(end <= between, `the backup ends before ${between}, not at ${end}`);
  await serve(target, check);
  await lanemq('backup', '--data', target, '--to', again);
  assert.deepEqual(missingPlacements([...(await inventoriesOf(await newestCopies([again]))).values()]), []);
}

const all = names.length;

test('a shard that was copied early gets the queues, groups and settings that followed', async (t) => {
  const first: Step = async (site) => {
    for (const queue of ['changed', 'resumed', 'source']) await site.spread(queue);
    await site.spread('other', { spread: 3, accountSeparator: '/' });
    await site.push('source', 1);
    await site.post('resources/queues/resumed/pause');
  };
  const second: Step = async (site) => {
    await site.spread('late', { retentionSeconds: 86_400 });
    await site.client.queue('late').group('odd').where('data.n', '=', 3).wait(false).pop();
    await site.client.queue('late').group('recent').subscriptionMode('new').wait(false).pop();
    await site.spread('reader', { from: ['source', 'late'], start: 'all' });
    await site.spread('changed', { delayedProcessing: 3600 });
    await site.post('resources/queues/resumed/resume');
    await site.client.queue('other').delete({ force: true });
    await site.spread('other');
  };
  await restored(t, guest, first, second, async (site) => {
    for (const queue of ['late', 'changed', 'resumed', 'other']) await site.push(queue, 2);
    await site.push('late', 3);
    assert.deepEqual(await site.drain('late', 'odd'), { 3: all });
    assert.deepEqual(await site.drain('late', 'recent'), { 2: all, 3: all });
    assert.deepEqual(await site.drain('changed', 'g'), {});
    assert.deepEqual(await site.drain('resumed', 'g'), { 2: all });
    assert.deepEqual(await site.drain('other', 'g'), { 2: all });
    assert.deepEqual(await site.drain('reader', 'g'), { 1: all, 2: all, 3: all });
  });
});

test('a shard that never knew the tenant gets its first spread queue', async (t) => {
  const second: Step = (site) => site.spread('late', { kind: 'history' });
  await restored(
    t,
    guest,
    (site) => site.push('plain', 1),
    second,
    async (site) => {
      await site.push('late', 2);
      assert.deepEqual(await site.drain('late', 'g'), { 2: all });
    },
  );
});

test('a home shard that was copied early undoes what the others have', async (t) => {
  const first: Step = async (site) => {
    for (const queue of ['gone', 'changed']) await site.spread(queue);
  };
  const second: Step = async (site) => {
    await site.client.queue('gone').delete({ force: true });
    await site.spread('changed', { delayedProcessing: 3600 });
    await site.spread('late');
    await site.push('late', 1);
  };
  await restored(t, home, first, second, async (site) => {
    for (const queue of ['gone', 'changed', 'late']) {
      await site.push(queue, 2);
      assert.deepEqual(await site.drain(queue, 'g'), { 2: all }, queue);
    }
  });
});
