/** Lists of a spread queue are read page by page: no row is missed, and none comes twice. Waits end when any shard has something. */
import assert from 'node:assert/strict';
import { after, before, describe, it } from 'node:test';
import type { Activity, ChangedPage, FetchedEntry, Redrive, TenantPage, TenantRow } from '@lanemq/protocol';
import type { PopBody } from '../support/broker-client.ts';
import { BrokerProcess } from '../support/broker-process.ts';
import { until } from '../support/clock.ts';

const lanes = Array.from({ length: 20 }, (_, i) => `lane-${String(i).padStart(2, '0')}`);

describe('a spread queue with twenty lanes', () => {
  let broker: BrokerProcess;

  // biome-ignore lint/suspicious/noExplicitAny: the tests look at fields of many answers
  async function send<Body = any>(method: string, path: string, json?: object): Promise<Body> {
    const { status, body } = await broker.client.request<Body>(method, path, json === undefined ? {} : { json });
    assert.ok(status < 300, `${method} ${path}: ${status} ${JSON.stringify(body)}`);
    return body;
  }

  async function push(partition: string, more: object = {}): Promise<void> {
    await send('POST', '/api/v1/push', { items: [{ queue: 'orders', partition, payload: partition, ...more }] });
  }

  before(async () => {
    broker = await BrokerProcess.pooled({ args: ['--shards', '3'] });
    await send('POST', '/api/v1/configure', { queue: 'orders', options: { spread: true, deadLetterQueue: true } });
    for (const lane of lanes) await push(lane);
    for (const lane of lanes) await push(lane, { delayMs: 3_600_000 });
    for (;;) {
      const path = '/api/v1/pop/queue/orders?consumerGroup=billing&subscriptionMode=all&batch=100&partitions=64';
      const answer: PopBody | undefined = await send('GET', path);
      if (answer === undefined) break;
      const acknowledgments = answer.messages.map(({ transactionId, partitionId, leaseId }) => {
        return { transactionId, partitionId, leaseId, status: 'dlq', error: 'bad' };
      });
      await send('POST', '/api/v1/ack/batch', { consumerGroup: 'billing', acknowledgments });
    }
  });
  after(() => broker.dispose());

  /** Reads pages until there is no next one. */
  async function pages<Page>(
    ask: (cursor: string) => Promise<Page>,
    rowsOf: (page: Page) => readonly string[],
    nextOf: (page: Page) => string | null | undefined,
  ): Promise<string[]> {
    const rows: string[] = [];
    for (let next: string | null | undefined = ''; next != null;) {
      const page = await ask(next);
      assert.ok(rowsOf(page).length <= 3);
      rows.push(...rowsOf(page));
      next = nextOf(page);
    }
    return rows;
  }

  const nameOf = ({ name, partition }: { name?: string; partition?: string }): string => name ?? partition ?? '';

  it('shows them in the order of their creation, page by page', async () => {
    interface Page {
      readonly partitions: { name?: string; partition?: string }[];
      readonly partitionsNext: string | null;
    }
    const read = (path: string) => (cursor: string) =>
      send<Page>(
        'GET',
        `/api/v1/resources/queues/orders${path}partitionsLimit=3${cursor && `&partitionsAfter=${cursor}`}`,
      );
    const next = (page: Page) => page.partitionsNext;
    assert.deepEqual(await pages(read('?'), ({ partitions }) => partitions.map(nameOf), next), lanes);
    assert.deepEqual(await pages(read('/depth?'), ({ partitions }) => partitions.map(nameOf), next), lanes);
    assert.deepEqual(await pages(read('/sizes?'), ({ partitions }) => Object.keys(partitions), next), lanes);
  });

  it('lists changed partitions, and later only those that changed since', async () => {
    let safeTime: string | null = null;
    const changed = async (since: string | null): Promise<string[]> => {
      const ask = (after: string) =>
        send<ChangedPage>('POST', '/api/v1/partitions/changed', {
          entries: [{ queue: 'orders', since, after, limit: 3 }],
        });
      return pages(
        async (after) => {
          const page = await ask(after);
          safeTime ??= page.safeTime;
          return page;
        },
        ({ entries: [entry] }) => (entry.partitions ?? []).map(nameOf),
        ({ entries: [entry] }) => entry.next,
      );
    };
    assert.deepEqual(await changed(null), lanes);
    assert.ok(!Number.isNaN(Date.parse(safeTime ?? '')), 'it is an ISO time');
    await push('lane-07');
    const later = await changed(safeTime);
    // The last record of each shard counts again.
    assert.ok(later.includes('lane-07') && later.length <= 4, later.join());
  });

  it('pages messages, dead letters and waiting messages', async () => {
    const byOffset = async (path: string): Promise<string[]> => {
      const rows: string[] = [];
      for (;;) {
        const { messages } = await send('GET', `${path}limit=3&offset=${rows.length}`);
        if (messages.length === 0) return rows;
        rows.push(...messages.map(({ id }: { id: string }) => id));
      }
    };
    const letters = await byOffset('/api/v1/dlq?');
    assert.deepEqual([letters.length, new Set(letters).size], [20, 20]);
    const messages = await byOffset('/api/v1/messages?queue=orders&');
    assert.deepEqual([messages.length, new Set(messages).size], [41, 41]);
    const due = await pages(
      (after) => send('GET', `/api/v1/due?limit=3${after && `&after=${after}`}`),
      (page) => page.messages.map(nameOf),
      ({ next }) => next,
    );
    assert.deepEqual(due, lanes);
  });

  it('tells each event once, however often it is asked', async () => {
    let after = 0;
    const seen: string[] = [];
    const look = async (): Promise<void> => {
      const { events, next } = await send<Activity>('GET', `/api/v1/activity?queue=orders&after=${after}`);
      seen.push(...events.map(({ partition }) => partition));
      after = next;
    };
    await look();
    const pushed = lanes.slice(0, 6);
    for (const lane of pushed) {
      await push(lane);
      await look();
    }
    await until(async () => {
      await look();
      return seen.length >= pushed.length;
    }, 'all events are told');
    assert.deepEqual(seen, pushed);
  });

  it('shows operators what its tenant uses in all shards', async () => {
    const { use } = await send<TenantRow>('GET', '/api/v1/resources/tenant');
    const { tenants } = await send<TenantPage>('GET', '/api/v1/resources/tenants');
    const shown = await send<TenantRow>('GET', `/api/v1/resources/tenant?tenant=${tenants[0]?.tenant}`);
    assert.equal(use.partitions, lanes.length);
    assert.deepEqual([tenants.map((tenant) => tenant.use), shown.use], [[use], use]);
  });

  it('ends the wait of a fetch when one shard has a message', async () => {
    const waiting = async (): Promise<number> => (await send('GET', '/api/v1/resources/tenant')).use.parkedPolls;
    for (const partition of ['lane-11', 'lane-12', 'lane-13']) {
      const { entries: now } = await send<{ entries: FetchedEntry[] }>('POST', '/api/v1/fetch', {
        entries: lanes.map((partition) => ({ queue: 'orders', partition })),
      });
      const entries = now.map((entry) => ({
        queue: 'orders',
        partition: entry.partition,
        offset: entry.highWatermark,
      }));
      const fetched = send<{ entries: FetchedEntry[] }>('POST', '/api/v1/fetch', { entries, maxWaitMs: 30_000 });
      await until(async () => (await waiting()) > 0, 'it waits');
      await push(partition);
      const found = (await fetched).entries.filter(({ records }) => records.length > 0);
      assert.deepEqual(found.map(nameOf), [partition]);
      await until(async () => (await waiting()) === 0, 'the other shards forget it');
    }
  });

  it('moves as many dead letters as it is told, the oldest first, behind one id', async () => {
    const before = await send('GET', '/api/v1/dlq');
    const { redrive } = await send<{ redrive: Redrive }>('POST', '/api/v1/dlq/redrive', { queue: 'orders', max: 7 });
    const path = `/api/v1/dlq/redrive/${redrive.id}`;
    await until(async () => (await send(`GET`, path)).redrive.state === 'done', 'it is done');
    const { redrives } = await send<{ redrives: Redrive[] }>('GET', '/api/v1/dlq/redrive');
    assert.deepEqual(
      redrives.map(({ id, moved, max }) => ({ id, moved, max })),
      [{ id: redrive.id, moved: 7, max: 7 }],
    );
    const { messages } = await send('GET', '/api/v1/dlq');
    assert.deepEqual(messages, before.messages.slice(0, 13));
  });
});
