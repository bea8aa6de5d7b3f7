/** A broker with three shards, and a tenant whose home is the last one. */
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { cp, mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { TestContext } from 'node:test';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { shardOfPartition } from '@lanemq/protocol';
import { startBroker } from '../../../src/app/mod.ts';
import { missingPlacements } from '../../../src/core/mod.ts';
import { inventoriesOf, newestCopies } from '../../../src/storage/backup/backup-set.ts';

const main = fileURLToPath(new URL('../../../src/cli/main.js', import.meta.url));
export const lanemq = async (...args: string[]) =>
  (await promisify(execFile)(process.execPath, [main, ...args])).stdout;

const tenant = '11111111-1111-4111-8111-111111111111';
const headers = { 'x-queen-tenant': tenant };
export const [guest, home] = [1, 2];
/** One partition of each shard. */
export const partitions = [0, 1, 2].map(
  (shard) => [...'abcdefghijkl'].find((name) => shardOfPartition(Buffer.from(name), 0, 1, 3) === shard) as string,
);

export class Site {
  readonly #url: string;

  constructor(url: string) {
    this.#url = url;
  }

  async call(method: string, path: string, body?: object): Promise<string> {
    const response = await fetch(`${this.#url}/api/v1/${path}`, {
      method,
      headers,
      body: body ? JSON.stringify(body) : null,
    });
    const text = await response.text();
    assert.ok(response.ok, `${path}: ${text}`);
    return text;
  }

  async limit(quota: object): Promise<void> {
    const body = JSON.stringify({ tenant, ...quota });
    const response = await fetch(`${this.#url}/api/v1/resources/quota`, { method: 'POST', body });
    assert.ok(response.ok, await response.text());
  }

  spread(queue: string, options: object = {}, labels: object = {}): Promise<unknown> {
    return this.call('POST', 'configure', { queue, ...labels, options: { spread: true, ...options } });
  }

  push(queue: string, n: number, to = partitions): Promise<unknown> {
    return this.call('POST', 'push', { items: to.map((partition) => ({ queue, partition, payload: { n } })) });
  }

  /** The `n` of the messages that each shard delivers. */
  async drain(path: string, query: Record<string, string>): Promise<number[][]> {
    const found = partitions.map((): number[] => []);
    const search = new URLSearchParams({ wait: 'false', autoAck: 'true', batch: '100', ...query });
    for (;;) {
      const { messages = [] } = JSON.parse((await this.call('GET', `${path}?${search}`)) || '{}');
      if (messages.length === 0) return found.map((each) => each.sort());
      for (const { partition, data } of messages) found[partitions.indexOf(partition)].push(data.n);
    }
  }
}

export async function serve(dataFolder: string, step: (site: Site) => Promise<unknown>): Promise<void> {
  const options = { shards: 3, trustTenantHeader: 'true', logLevel: 'error' } as const;
  const { url, stop } = await startBroker({ dataFolder, dashboard: 'off', ...options });
  await step(new Site(url)).finally(stop);
}

export async function folderOf(t: TestContext): Promise<string> {
  const folder = await mkdtemp(join(tmpdir(), 'lanemq-parts-'));
  t.after(() => rm(folder, { recursive: true }));
  return folder;
}

export type Step = (site: Site) => Promise<unknown>;

/** The shard `older` was copied between `first` and `second`, and the others after both. */
export async function restored(t: TestContext, older: number, first: Step, second: Step, check: Step): Promise<void> {
  const folder = await folderOf(t);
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

export const everywhere = (...ns: number[]) => [ns, ns, ns];
export const odd = { where: 'data.n = 1' };
export const drain = (site: Site, queue: string, query = {}) =>
  site.drain(`pop/queue/${queue}`, { consumerGroup: 'g', subscriptionMode: 'all', ...query });
