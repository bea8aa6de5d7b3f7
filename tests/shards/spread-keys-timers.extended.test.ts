/** Keys and timers that belong to a partition. */

import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { LaneClient } from '@lanemq/client';
import type { TimerRow } from '@lanemq/protocol';
import { freePorts } from '../../scripts/lib/free-ports.ts';
import { until } from '../support/clock.ts';
import { clock } from '../support/manual-clock.ts';
import { serving } from '../support/serving.ts';
import { names, SpreadTenant } from '../support/spread-tenant.ts';

const forever = { forever: true } as const;
const later = { delay: '1d' };
const nameOf = ({ timerKey, partition }: TimerRow): string => `${timerKey} ${partition}`;

describe('partition-scoped state', { timeout: 300_000 }, () => {
  const t = new SpreadTenant();

  for (const spread of [false, true]) {
    const kind = spread ? 'a spread queue' : 'an ordinary queue';

    it(`gives the results of tenant-wide keys in each partition of ${kind}`, async () => {
      const { name: queue } = await t.queue(spread);
      const results = async (ns: unknown): Promise<string> => {
        const run = (...list: object[]) =>
          t.ok(
            'POST',
            '/api/v1/kv',
            list.map((each) => ({ ns, ...each })),
          );
        const seen = [
          await run(
            { op: 'putIfAbsent', key: 'a1', value: 1, ...forever },
            { op: 'incr', key: 'a2', delta: 2, ...forever },
            { op: 'put', key: 'aé', value: 3, ...forever },
            { op: 'getPrefix', prefix: 'a', limit: 2 },
          ),
          await run({ op: 'getPrefix', prefix: 'a', after: 'a2' }, { op: 'getMany', keys: ['a1', 'b'] }),
          await run({ op: 'delete', key: 'a1' }, { op: 'check', key: 'a2', expect: 0, required: true }),
          await run({ op: 'get', key: 'a1' }, { op: 'delete', key: 'a1' }, { op: 'get', key: 'a1' }),
          await t.ok('POST', '/api/v1/resources/kv/list', { namespace: ns }),
        ];
        return JSON.stringify(seen, (field, value) => (['version', 'updatedAt'].includes(field) ? 0 : value));
      };
      const expected = await results(queue);
      for (const partition of [...names, 'p', 'pa', 'p"a', '😀'])
        assert.equal(await results({ name: queue, queue, partition }), expected);
      assert.doesNotMatch(JSON.stringify(await t.ok('GET', '/api/v1/resources/kv/namespaces')), /@/);
    });

    it(`commits ack, push, key and timer together on ${kind}, or none of them`, async () => {
      const [source, sink] = [await t.queue(spread), await t.queue(spread)];
      await source.pushMany(names.map((partition) => ({ partition, value: 5 })));
      for (const _ of names) {
        const [message] = await source.batch(1).pop();
        const target = sink.partition(message.partition);
        const step = (max: number) =>
          t.client
            .transaction()
            .ack(message)
            .push(target, 1)
            .timers.schedule(target, message.partition, 2, later)
            .kv.of(message)
            .incr('n', 'k', message.data, { ...forever, max })
            .commit();
        await assert.rejects(step(4), { reason: 'kv_precondition' });
        assert.equal(await t.client.timers.get(target, message.partition), null);
        await step(100);
        assert.equal((await t.client.kv.of(message).get('n', 'k')).value, 5);
        assert.equal((await t.client.timers.get(target, message.partition))?.value, 2);
        assert.equal((await target.batch(10).pop()).length, 1);
      }
    });
  }

  it('watches the keys of one partition', async () => {
    const { name: queue } = await t.queue();
    const stores = names.map((partition) => t.client.kv.of({ queue, partition }));
    for (const kv of stores) await kv.put('n', 'k', 'first', forever);
    const watches = stores.map((kv) => kv.watch('n', { prefix: 'k' }));
    for (const watch of watches) assert.equal((await watch.next()).value?.value, 'first');
    const changes = Promise.all(watches.map(async (watch) => (await watch.next()).value));
    for (const [i, kv] of stores.entries()) await kv.put('n', 'k2', i, forever);
    assert.deepEqual(
      (await changes).map((change) => [change?.key, change?.value]),
      names.map((_, i) => ['k2', i]),
    );
    for (const watch of watches) await watch.return();
  });

  it('names the cause of an invalid scope', async () => {
    const { name: queue } = await t.queue();
    const ns = { name: 'n', queue, partition: 'p' };
    const cases: [unknown[], number, RegExp][] = [
      [[{ ...ns, queue: 'absent' }], 404, /absent does not exist/],
      [[{ ...ns, partition: 7 }], 400, /name, queue(,| and) partition/],
      [[{ ...ns, extra: 1 }], 400, /name, queue(,| and) partition/],
      [[{ ...ns, name: '@1.n' }], 400, /ns.name must be/],
      [[{ ...ns, partition: 'p'.repeat(600) }], 413, /partition has 600 bytes/],
      [[ns, 'n'], 400, /one partition of one queue/],
      [[ns, { ...ns, partition: 'q' }], 400, /one partition of one queue/],
    ];
    for (const [scopes, status, cause] of cases) {
      const response = await t.send(
        'POST',
        '/api/v1/kv',
        scopes.map((each) => ({ op: 'get', ns: each, key: 'k' })),
      );
      assert.match(response.body.detail, cause);
      assert.equal(response.status, status);
    }
    assert.throws(() => t.client.kv.of({ queue: '', partition: 'p' }), { code: 'bad_argument' });
  });

  it('refuses a second partition or tenant-wide state, even in the same shard', async () => {
    const queue = await t.queue();
    for (const partition of names) {
      const begin = () => t.client.transaction().push(queue.partition(partition), 1);
      for (const mixed of [
        begin().kv.of({ queue: queue.name, partition: 'other' }).put('n', 'k', 1, forever),
        begin().kv.put('n', 'k', 1, forever),
        begin().timers.schedule(queue.partition('other'), 'k', 1, later),
        begin().timers.cancel(t.client.queue('plain'), 'k'),
      ])
        await assert.rejects(mixed.commit(), { code: 'other_shard' });
      const cancels = [partition, 'other'].map((name) => ({
        op: 'cancel',
        queue: queue.name,
        partition: name,
        timerKey: name,
      }));
      assert.equal((await t.send('POST', '/api/v1/timers', cancels)).body.code, 'other_shard');
    }
  });

  it('does not spread a queue that has scoped keys', async () => {
    await t.ok('POST', '/api/v1/configure', { queue: 'has-keys' });
    const kv = t.client.kv.of({ queue: 'has-keys', partition: 'p' });
    await kv.put('n', 'k', 1, forever);
    assert.equal(
      (await t.send('POST', '/api/v1/configure', { queue: 'has-keys', options: { spread: true } })).status,
      409,
    );
    assert.equal((await kv.get('n', 'k')).value, 1);
  });

  it('identifies timers by partition and key, merges their lists and fires them', async () => {
    const queue = await t.queue<string>();
    const { timers } = t.client;
    const dueAt = Date.now() + 3_600_000;
    for (const key of ['a', 'ab'])
      for (const name of names) await timers.schedule(queue.partition(name), key, name, { dueAt });
    await t.queue(true, queue.name);
    const expected = ['a', 'ab'].flatMap((key) => names.map((name) => `${key} ${name}`));
    const paged = async (path: string, from = ''): Promise<string[]> => {
      const rows: TimerRow[] = [];
      for (let after = from; after !== null;) {
        const page = await t.ok('GET', `${path}?limit=5&after=${encodeURIComponent(after)}`);
        rows.push(...page.rows);
        after = page.next ?? page.nextAfter ?? null;
      }
      return rows.filter((row) => row.queue === queue.name).map(nameOf);
    };
    assert.deepEqual(await paged(`/api/v1/timers/${queue.name}`), expected);
    assert.deepEqual(await paged(`/api/v1/timers/${queue.name}`, 'a'), expected.slice(12));
    assert.deepEqual((await paged('/api/v1/timers')).sort(), expected);
    assert.deepEqual([await timers.count(queue), await timers.count(queue, 'ab')], [24, 12]);
    await assert.rejects(timers.cancel(queue, 'a'), /partition is required/);
    await assert.rejects(timers.get(queue, 'a'), /partition is required/);
    await assert.rejects(t.client.transaction().timers.cancel(queue, 'a').commit(), /partition is required/);
    for (const name of names) {
      const lane = queue.partition(name);
      assert.equal((await timers.cancel(lane, 'ab')).cancelled, true);
      const { status, messageId } = await timers.schedule(lane, 'a', name, { delayMs: 0 });
      const [fired] = await lane.pop();
      assert.deepEqual([status, fired.id, fired.data], ['rescheduled', messageId, name]);
    }
    assert.equal(await timers.count(queue), 0);
  });

  it('names unequal widths in the refusal, or in a warning where the shards coincide', async () => {
    // This tenant's home is shard 2, outside the narrow queues.
    await t.newTenant();
    const [narrow, matching, wide] = [await t.queue(2), await t.queue(2), await t.queue()];
    const statuses = new Set<number>();
    for (const partition of names) {
      await t.client
        .transaction()
        .push(narrow.partition(partition), 1)
        .timers.schedule(matching.partition(partition), 'k', 1, later)
        .kv.of({ queue: matching.name, partition })
        .put('n', 'k', 1, forever)
        .commit();
      const [{ transactionId, partitionId, leaseId }] = await narrow.partition(partition).pop();
      const operations = [
        { type: 'ack', transactionId, partitionId, leaseId, status: 'completed' },
        { type: 'push', items: [{ queue: wide.name, partition, payload: 1 }] },
      ];
      const { status, headers, body } = await t.send('POST', '/api/v1/transaction', { operations });
      if (status === 409)
        assert.match(
          body.error,
          new RegExp(`keys; ${wide.name} is spread over 3 shards: check that the queue of the acked`),
        );
      else assert.match(JSON.stringify(headers), /different widths \(\w+ over 2 shards, \w+ over 3 shards\)/);
      statuses.add(status);
    }
    assert.deepEqual(statuses, new Set([200, 409]));
    assert.equal(await t.client.timers.count(matching), names.length);
  });

  it('names a missing queue in the error of a transaction', async () => {
    const queue = await t.queue();
    for (const name of names) {
      const transaction = t.client
        .transaction()
        .push(queue.partition(name), 1)
        .push(t.client.queue('missing').partition(name), 1);
      await assert.rejects(transaction.commit(), /queue missing(, which)? does not exist/);
    }
  });

  it('survives restarts, and is deleted with its queue', async () => {
    await t.newTenant();
    const queue = await t.queue();
    const kvOf = (partition: string) => t.client.kv.of({ queue: queue.name, partition });
    for (const name of names) {
      await kvOf(name).put('n', 'k', 1, forever);
      await t.client.timers.schedule(queue.partition(name), 'k', 1, later);
    }
    for (let batch = 0; batch < 10; batch++) {
      const timer = { op: 'schedule', queue: queue.name, delayMs: 1e8, payload: btoa('1') };
      await t.ok(
        'POST',
        '/api/v1/timers',
        Array.from({ length: 250 }, (_, i) => ({ ...timer, timerKey: `${batch}-${i}` })),
      );
    }
    const counts = async (): Promise<number[]> => {
      const keys = await Promise.all(names.map((name) => kvOf(name).get('n', 'k')));
      return [keys.filter(({ found }) => found).length, await t.client.timers.count(queue)];
    };
    await t.broker.restart();
    assert.deepEqual(await counts(), [12, 2512]);
    await queue.delete();
    await t.queue(true, queue.name);
    assert.deepEqual(await counts(), [0, 0]);
    await until(async () => (await t.ok('GET', '/api/v1/resources/tenant')).use.keyBytes === 0, 'the keys are freed');
    await t.broker.killAndRestart();
    assert.deepEqual(await counts(), [0, 0]);
  });
});

it('clean-up keeps the keys of an idle partition, and a partition that has a timer', async () => {
  const [port] = await freePorts(1);
  await serving({ port, clock, args: ['--shards', '2', '--partition-cleanup-days', '1'] }, async (broker) => {
    await using client = new LaneClient({ url: broker.url, logger: null });
    await client.queue('idle').config({ spread: true, retentionEnabled: true, retentionSeconds: 1 }).create();
    const lane = client.queue('idle').partition('p');
    const kv = client.kv.of({ queue: 'idle', partition: 'p' });
    const timed = client.queue('idle').partition('timed');
    await timed.push(1);
    await lane.push(1);
    await kv.put('n', 'k', 1, forever);
    await client.timers.schedule(timed, 'k', 2, { delay: '30d' });
    const names = async (): Promise<string[]> => {
      const path = '/api/v1/resources/queues/idle';
      const { body } = await broker.client.request<{ partitions: { name: string }[] }>('GET', path);
      return body.partitions.map(({ name }) => name);
    };
    const isGone = async (): Promise<boolean> => !(await names()).includes('p');
    assert.equal(await isGone(), false);
    await broker.stop();
    await clock.advance(2 * 86_400_000);
    await broker.launch();
    await clock.advanceUntil(60_000, isGone, 'the partition is cleaned up');
    assert.deepEqual([(await kv.get('n', 'k')).value, (await client.timers.get(timed, 'k'))?.value], [1, 2]);
    assert.deepEqual(await names(), ['timed']);
  });
});
