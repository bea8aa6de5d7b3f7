/** The feed, over HTTP and through the SDK. */
import assert from 'node:assert/strict';
import { after, before, describe, it } from 'node:test';
import { hasPassed, LaneClient } from '@lanemq/client';
import { freshName } from '../support/broker-client.ts';
import { BrokerProcess } from '../support/broker-process.ts';
import { untilParked } from '../support/long-polls.ts';
import { clock } from '../support/manual-clock.ts';
import '../support/documented-responses.ts';

let broker: BrokerProcess;
let client: LaneClient;
before(async () => {
  const env = { LANEMQ_ENCRYPTION_KEY: 'ab'.repeat(32) };
  broker = await BrokerProcess.start({ args: ['--shards', '2'], env, clock });
  client = new LaneClient({ url: broker.url, logger: null, handleSignals: false });
});
after(async () => {
  await client.close();
  await broker.dispose();
});

const post = (json) => broker.client.request('POST', '/api/v1/feed', { json });
const pagesOf = (options) => Array.fromAsync(client.feed({ follow: false, ...options }));
const entriesOf = async (options) => (await pagesOf(options)).flatMap(({ entries }) => entries);
const payloadsOf = async (options) => (await entriesOf(options)).map(({ payload }) => payload);

it("groups a transaction's messages by partition, oldest partition first", async () => {
  const queue = client.queue(freshName('wallets'));
  const [older, newer] = [queue.partition('b'), queue.partition('a')];
  await older.push(0);
  await client.transaction().push(newer, 1).push(older, 2).push(newer, 3).commit();
  assert.deepEqual(await payloadsOf({ queues: [queue.name] }), [0, 2, 1, 3]);
});

it('has the pushes of several queues in the order of their commits, and never splits a transaction', async () => {
  const name = freshName('bank');
  const [wallets, audit] = [client.queue(`${name}.wallets`), client.queue(`${name}.audit`)];
  await audit.configure({ encryptionEnabled: true });
  const first = await wallets.partition('b').push(1, { transactionId: 'one', headers: { type: 'opened' } });
  const transfer = client.transaction().push(wallets.partition('b'), 2).push(wallets.partition('a'), 3).push(audit, 4);
  const committed = await transfer.commit();
  await wallets.partition('a').push(5);
  await client.queue(freshName('other')).push('elsewhere');
  const pages = await pagesOf({ queues: [`${name}.*`], maxRecords: 1 });
  assert.deepEqual(
    pages.map(({ entries }) => entries.map(({ payload }) => payload)).filter(({ length }) => length > 0),
    [[1], [2, 3, 4], [5]],
  );
  const { ts, partitionId, ...entry } = pages[0].entries[0];
  assert.deepEqual(entry, {
    ...{ queue: wallets.name, partition: 'b', offset: 0, transactionId: 'one', id: first.message_id, kind: 'push' },
    ...{ payload: 1, headers: { type: 'opened' }, position: first.position },
  });
  assert.deepEqual(
    [null, pages[0].cursor, pages[1].cursor].map((cursor) => hasPassed(cursor, committed)),
    [false, false, true],
  );
  assert.deepEqual(await payloadsOf({ queues: [`${name}.?*`], from: pages[0].cursor }), [2, 3, 4, 5]);
  assert.deepEqual(await payloadsOf({ namespace: name, since: pages[2].entries[0].ts }), [5]);
  assert.deepEqual(await payloadsOf({ namespace: name, partitions: ['a'], where: 'data > 3' }), [5]);
  const { body } = await post({ queues: [audit.name], from: committed.position });
  assert.deepEqual([body.entries.length, body.next, body.caughtUp], [1, body.applied + 1, true]);
  assert.equal((await wallets.partition('b').push(1, { transactionId: 'one' })).position, first.position);
});

it('shares the partitions among readers by FNV-1a, except in the queues that are not split', async () => {
  const [orders, prices] = [freshName('orders'), freshName('prices')];
  // The hashes of a, b and c are 0xe40c292c, 0xe70c2de5 and 0xe60c2c52.
  for (const queue of [orders, prices]) for (const name of 'abc') await client.queue(queue).partition(name).push(name);
  const read = (index) => payloadsOf({ queues: [orders, prices], shard: { count: 2, index, queues: [orders] } });
  assert.deepEqual([(await read(0)).join(''), (await read(1)).join('')], ['acabc', 'babc']);
});

for (const spread of [false, true]) {
  describe(spread ? 'a spread queue' : 'a plain queue', () => {
    it('wakes a reader that has caught up, also for a queue that is new', async () => {
      const queue = client.queue(freshName('live'));
      if (spread) await queue.configure({ spread });
      const pages = client.feed({ queues: [`${queue.name}*`], from: 'now' });
      assert.deepEqual((await pages.next()).value.entries, []);
      for (const name of 'abcdef') {
        const waiting = (async () => {
          for (;;) {
            const { value } = await pages.next();
            if (value.entries.length > 0) return value;
          }
        })();
        const written = await queue.partition(name).push(name);
        const { entries, cursor } = await waiting;
        assert.deepEqual([entries.map(({ payload }) => payload), hasPassed(cursor, written)], [[name], true]);
      }
      await pages.return();
      const shards = new Set((await entriesOf({ queues: [queue.name] })).map(({ shard }) => shard));
      assert.equal(shards.size, spread ? 2 : 1);
    });

    it('tells a reader of unread messages that retention has removed, but not of erased ones', async () => {
      const queue = client.queue(freshName('brief'));
      const queues = [queue.name];
      await queue.configure({ spread, retentionEnabled: true, retentionSeconds: 600 });
      await queue.partition('a').push('read');
      const from = (await pagesOf({ queues })).at(-1).cursor;
      await queue.partition('b').push('erased');
      await queue.partition('b').truncate({ before: 1 });
      assert.deepEqual(await payloadsOf({ queues, from }), []);
      await queue.partition('a').push('unread');
      const caughtUp = (await pagesOf({ queues })).at(-1).cursor;
      await clock.jump(601_000);
      await clock.advanceUntil(
        5000,
        async () => (await payloadsOf({ queues, onMissed: () => {} })).length === 0,
        'retention',
      );
      await queue.partition('a').push('kept');
      await assert.rejects(pagesOf({ queues, from }), { code: 'messages_missed' });
      const missed = [];
      assert.deepEqual(await payloadsOf({ queues, from, onMissed: (names) => missed.push(names) }), ['kept']);
      assert.deepEqual(missed, [queues]);
      assert.deepEqual(await payloadsOf({ queues, from: caughtUp }), ['kept']);
      assert.deepEqual(await payloadsOf({ queues, maxRecords: 1 }), ['kept']);
    });
  });
}

it('ends a wait for a queue that is then spread, since its messages may go to another shard', async () => {
  const queue = freshName('late');
  await untilParked(broker, 0);
  const waiting = post({ queues: [queue], maxWaitMs: 30_000 });
  await untilParked(broker, 1);
  await client.queue(queue).configure({ spread: true });
  await untilParked(broker, 0);
  assert.equal((await waiting).status, 200);
});

it('shows a link with its source, and the messages of a reading queue only there', async () => {
  const [source, target, reader] = ['source', 'target', 'reader'].map((name) => client.queue(freshName(name)));
  await source.push('once');
  await reader.configure({ from: [source.name] });
  await source.push('twice');
  const [message] = await source.group('g').subscriptionMode('all').batch(1).wait(false).pop();
  await client.transaction().link(target, message).commit();
  const entries = await entriesOf({ queues: [source.name, target.name, `${reader.name}*`] });
  assert.deepEqual(
    entries.map(({ queue, payload, link }) => [queue, payload, link]),
    [
      [source.name, 'once', undefined],
      [source.name, 'twice', undefined],
      [target.name, 'once', { queue: source.name, partition: 'Default', offset: 0 }],
    ],
  );
  await assert.rejects(pagesOf({ queues: [reader.name] }), { code: 'reading_queue' });
});

it('refuses what it cannot serve as it was asked', async () => {
  const spread = freshName('spread');
  await client.queue(spread).configure({ spread: true });
  const { cursor, next } = (await post({ queues: ['none'] })).body;
  for (const [json, status, text] of [
    [{ queue: 'orders' }, 400, /no field queue/],
    [{ from: 'latest' }, 400, /from must be/],
    [{ from: -1 }, 400, /from must be/],
    [{ queues: [''] }, 400, /not empty/],
    [{ where: 'data.n >' }, 400, /invalid filter/],
    [{ shard: { count: 2, index: 2 } }, 400, /shard.index/],
    [{ kinds: ['ack'] }, 400, /only the kind/],
    [{ queues: [spread], from: next }, 400, /pass the cursor/],
    [{ queues: ['none'], from: next + 1e9 }, 410, /not in this log/],
    [{ queues: ['none'], from: cursor.replace(/\.\d+(\.\d+)$/, '.7$1') }, 410, /not in this log/],
  ] as const) {
    const answer = await post(json);
    assert.equal(answer.status, status, JSON.stringify(json));
    assert.match(answer.body.error, text);
  }
  await assert.rejects(pagesOf({ queues: [] }), { code: 'bad_argument' });
});

it('ends a loop when its client is closed in it', async () => {
  const own = new LaneClient({ url: broker.url, handleSignals: false });
  let pages = 0;
  for await (const _ of own.feed({ from: 'now' })) if (++pages === 1) await own.close();
  assert.equal(pages, 1);
});

it('throws when a read to the end is interrupted', async () => {
  const queue = client.queue(freshName('long'));
  for (const n of [1, 2, 3, 4]) await queue.push(n);
  const stop = new AbortController();
  const pages = client.feed({ queues: [queue.name], follow: false, maxRecords: 1, signal: stop.signal });
  await pages.next();
  stop.abort();
  await assert.rejects(Array.fromAsync(pages), { code: 'aborted' });
});
