/** Conditional appends and reads of the newest records, through the SDK and over HTTP. */
import assert from 'node:assert/strict';
import { after, before, describe, it } from 'node:test';
import { LaneClient, Queen, TransactionError } from '@lanemq/client';
import { freshName } from '../support/broker-client.ts';
import { BrokerProcess } from '../support/broker-process.ts';
import { FaultyProxy } from '../support/faulty-proxy.ts';

let broker: BrokerProcess;
let proxy: FaultyProxy;
let client: LaneClient;
before(async () => {
  broker = await BrokerProcess.start({ args: ['--shards', '2'], env: { LANEMQ_ENCRYPTION_KEY: 'ab'.repeat(32) } });
  proxy = await FaultyProxy.start(broker.url);
  client = new LaneClient({ url: proxy.url, logger: null });
});
after(async () => {
  await client.close();
  proxy[Symbol.dispose]();
  await broker.dispose();
});

const values = (...list) => list.map((value) => ({ value }));
const verdictOf = (call) =>
  call.then(
    ({ offset }) => offset,
    ({ code, nextOffset }) => `${code} ${nextOffset}`,
  );
const post = async (path, body, headers = {}) => {
  const response = await fetch(`${broker.url}/api/v1/${path}`, { method: 'POST', body: JSON.stringify(body), headers });
  return { status: response.status, body: await response.json() };
};

for (const [kind, options] of Object.entries({
  'a plain queue': {},
  'a spread, encrypted queue without deduplication': { spread: true, encryptionEnabled: true, dedupWindowSeconds: 0 },
})) {
  describe(kind, () => {
    async function open() {
      const queue = client.queue(freshName('orders'));
      await queue.configure(options);
      const read = async (name, more = {}) => (await queue.fetch(name, more)).get(name);
      const history = async (name = 'a', more = {}) => (await read(name, more)).records.map(({ payload }) => payload);
      return { queue, a: queue.partition('a'), read, history };
    }

    it('stores only at the expected offset', async () => {
      const { a, history, read } = await open();
      await assert.rejects(a.push('early', { expectedOffset: 1 }), { code: 'offset_conflict', nextOffset: 0 });
      await a.pushMany(values('placed', 'paid'), { expectedOffset: 0 });
      const conflict = { code: 'offset_conflict', nextOffset: 2, outcomeUnknown: false, retriable: false };
      await assert.rejects(a.pushMany(values('x', 'y'), { expectedOffset: 1 }), conflict);
      assert.equal((await a.push('sent', { expectedOffset: (await read('a')).nextOffset })).offset, 2);
      assert.deepEqual(await history(), ['placed', 'paid', 'sent']);
    });

    it('gives merged calls their own verdicts, in call order', async () => {
      const { queue, a, history } = await open();
      const others = Array.from({ length: 40 }, (_, n) => queue.partition(`p${n}`).push(n, { expectedOffset: n % 2 }));
      const calls = [
        a.push('first', { expectedOffset: 0 }),
        a.push('rival', { expectedOffset: 0 }),
        a.push('plain'),
        a.push('stale', { expectedOffset: 1 }),
        a.push('next', { expectedOffset: 2 }),
        a.push('last'),
      ];
      const before = proxy.count('/push');
      const [own, theirs] = await Promise.all([calls, others].map((each) => Promise.all(each.map(verdictOf))));
      assert.deepEqual(own, [0, 'offset_conflict 1', 1, 'offset_conflict 2', 2, 3]);
      assert.deepEqual(
        theirs,
        others.map((_, n) => (n % 2 ? 'offset_conflict 0' : 0)),
      );
      assert.deepEqual(await history(), ['first', 'plain', 'next', 'last']);
      assert.ok(proxy.count('/push') - before < 12);
    });

    it('takes the retry of a stored append for no conflict', async () => {
      const { queue, a, history } = await open();
      proxy.once('drop-response');
      assert.equal((await a.push('alone', { expectedOffset: 0 })).status, 'queued');
      proxy.once('drop-response');
      const beside = [a.push('beside', { expectedOffset: 1 }), queue.partition('b').push(1, { expectedOffset: 5 })];
      assert.deepEqual(await Promise.all(beside.map(verdictOf)), [1, 'offset_conflict 0']);
      proxy.once('drop-response');
      await client.transaction().push(a, 'committed', { expectedOffset: 2 }).commit();
      proxy.once('drop-response');
      await assert.rejects(a.push('stale', { expectedOffset: 0 }), { nextOffset: 3, outcomeUnknown: false });
      assert.deepEqual(await history(), ['alone', 'beside', 'committed']);
    });

    it('does not store the late copy of an append that came too early', async () => {
      const { a, history } = await open();
      proxy.once('copy');
      await assert.rejects(a.push('early', { expectedOffset: 1 }), { code: 'offset_conflict' });
      await post('push', { items: [{ queue: a.name, partition: 'a', payload: 'first' }] });
      assert.deepEqual(await proxy.deliverHeld(), [409]);
      assert.deepEqual(await history(), ['first']);
    });

    it('rolls a transaction back', async () => {
      const { a, history } = await open();
      await client.transaction().push(a, 1, { expectedOffset: 0 }).push(a, 2, { expectedOffset: 1 }).commit();
      const error = await client
        .transaction()
        .push(a, 'x', { expectedOffset: 1 })
        .push(a, 'y')
        .commit()
        .catch((thrown) => thrown);
      assert.ok(error instanceof TransactionError);
      assert.deepEqual([error.code, error.reason, error.nextOffset], ['offset_conflict', 'offset_conflict', 2]);
      const twice = client.transaction().push(a, 3, { expectedOffset: 2 }).push(a, 4, { expectedOffset: 2 });
      await assert.rejects(twice.commit(), /its expectedOffset can only be 3/);
      assert.deepEqual(await history(), [1, 2]);
    });

    it('reads the newest records', async () => {
      const { queue, a, history, read } = await open();
      await a.pushMany(values(0, 1, 2));
      await a.pushMany(values(3, 4));
      assert.deepEqual(await history('a', { last: 3 }), [2, 3, 4]);
      assert.deepEqual(await history('a', { last: 3, maxBytes: 1 }), [2, 3, 4]);
      assert.deepEqual(await history('a', { last: 3, offsets: { a: 4 } }), [4]);
      assert.deepEqual(await history('a', { last: 99 }), [0, 1, 2, 3, 4]);
      const [none, missing] = await Promise.all([read('a', { last: 0 }), read('b', { last: 1 })]);
      assert.deepEqual([none.records, none.nextOffset, missing.records, missing.nextOffset], [[], 5, [], 0]);
      const { body } = await post('fetch', { entries: [{ queue: queue.name, partition: 'a', last: 1 }] });
      assert.deepEqual(
        body.entries[0].records.map(({ offset }) => offset),
        [4],
      );
    });
  });
}

it('writes nothing to the log for a conflict', async () => {
  const single = await BrokerProcess.start();
  const direct = new LaneClient({ url: single.url, logger: null });
  const tail = async () =>
    /^lanemq_log_tail\S* (\d+)/m.exec(await (await fetch(`${single.url}/metrics/prometheus`)).text())[1];
  try {
    const a = direct.queue('orders').partition('a');
    await a.push(1);
    const before = Number(await tail());
    for (let i = 0; i < 50; i++) {
      await assert.rejects(a.push(2, { expectedOffset: 0 }), { code: 'offset_conflict' });
      await assert.rejects(direct.transaction().push(a, 2, { expectedOffset: 0 }).commit(), { nextOffset: 1 });
    }
    // Housekeeping may write an entry meanwhile, but not one for each conflict.
    assert.ok(Number(await tail()) - before < 1000);
  } finally {
    await direct.close();
    await single.dispose();
  }
});

it('lets concurrent reads share requests, and completes those that a large neighbour leaves no room for', async () => {
  const queue = client.queue(freshName('orders'));
  const large = 'x'.repeat(3_000_000);
  for (const name of ['a', 'b', 'c', 'd']) await queue.partition(name).push(large);
  const names = Array.from({ length: 20 }, (_, n) => `p${n}`);
  await queue.pushMany(names.map((partition) => ({ partition, value: partition })));
  const before = proxy.count('/fetch');
  const read = async (name) => (await queue.fetch(name)).get(name).records.map(({ payload }) => payload);
  const all = await Promise.all(['a', 'b', 'c', 'd', ...names].map(read));
  assert.deepEqual(all.flat(), [large, large, large, large, ...names]);
  assert.ok(proxy.count('/fetch') - before <= 3);
});

it('reports each partition of a push with required: false, also of a large one', async () => {
  for (const count of [1, 5000]) {
    const queue = freshName('orders');
    const plain = Array.from({ length: count }, (_, n) => ({ queue, partition: `p${n % 50}`, payload: n }));
    const conditional = { queue, partition: 'a', payload: 1, expectedOffset: 7 };
    const { status, body } = await post('push', {
      appends: [...plain, conditional, { queue, partition: 'a', payload: 2 }],
      required: false,
    });
    assert.deepEqual([status, body.code, body.nextOffset], [409, 'offset_conflict', 0]);
    assert.deepEqual(
      body.results.map((each) => each.status),
      [...plain.map(() => 'queued'), 'conflict', 'conflict'],
    );
  }
});

it('takes the same transactionId for a retry', async () => {
  const appends = [{ queue: freshName('orders'), transactionId: 'pay', payload: 1, expectedOffset: 0 }];
  assert.equal((await post('push', { appends })).body[0].status, 'queued');
  assert.equal((await post('push', { appends })).body[0].status, 'duplicate');
});

it('stores no part of an append that has a duplicate, also beside other calls', async () => {
  const queue = client.queue(freshName('orders'));
  const a = queue.partition('a');
  const [event, snapshot] = [{ value: 'paid', transactionId: 'pay' }, { value: 'snapshot' }];
  await a.pushMany([event], { expectedOffset: 0 });
  const other = { value: 'sent', transactionId: 'send' };
  for (const entries of [
    [snapshot, event],
    [other, other],
  ]) {
    const refusal = { code: 'conflict', message: /is a duplicate, but others are new/ };
    await Promise.all([
      queue.partition('b').push(1),
      assert.rejects(a.pushMany(entries, { expectedOffset: 1 }), refusal),
      queue.partition('c').push(1),
    ]);
    const [{ value: first, ...firstKey }, { value: second, ...secondKey }] = entries;
    for (const condition of [{}, { expectedOffset: 2 }]) {
      const transaction = client
        .transaction()
        .push(a, first, { ...firstKey, expectedOffset: 1 })
        .push(a, second, { ...secondKey, ...condition });
      await assert.rejects(transaction.commit(), refusal);
    }
  }
  const read = await queue.fetch(['a', 'b', 'c']);
  assert.deepEqual(
    [...read.values()].map(({ nextOffset }) => nextOffset),
    [1, 2, 2],
  );
});

it('refuses a condition wherever it would be dropped', async () => {
  const queue = client.queue(freshName('orders'));
  const item = { queue: queue.name, payload: 1, expectedOffset: 0 };
  assert.match((await post('push', { items: [item] })).body.error, /put it into the list "appends"/);
  assert.match((await post('push', { items: [], appends: [item] })).body.error, /both "items" and "appends"/);
  assert.match((await post('transaction', { operations: [{ type: 'push', items: [item] }] })).body.error, /"append"/);
  const items = [{ queue: queue.name, payload: 1 }];
  for (const [route, body] of [
    ['push', { items, expectedOffset: 5 }],
    ['push', { expectedOffset: 5, appends: items }],
    ['transaction', { operations: [{ type: 'push', expectedOffset: 5, items }] }],
    ['transaction', { operations: [{ type: 'append', items, expectedOffset: 5 }] }],
  ])
    assert.match((await post(route, body)).body.error, /no field expectedOffset|expectedOffset is beside "items"/);
  const timer = { op: 'schedule', queue: queue.name, timerKey: 'k', delayMs: 0, payload: btoa('1') };
  const from = { queue: queue.name, offset: 0, transactionId: 'k' };
  for (const [route, body] of [
    ['push', { appends: [{ ...items[0], expected_offset: 5 }] }],
    ['transaction', { operations: [{ type: 'push', items }], expectedOffset: 5 }],
    ['transaction', { operations: [{ type: 'link', queue: queue.name, from, expectedOffset: 5 }] }],
    ['transaction', { timers: [{ ...timer, expectedOffset: 0 }] }],
    ['timers', [{ ...timer, expectedOffset: 0 }]],
    ['timers', { operations: [timer], expectedOffset: 5 }],
    ['ephemeral/push', { queue: queue.name, messages: [{ payload: 1 }], expectedOffset: 5 }],
    ['ephemeral/push', { queue: queue.name, messages: [{ payload: 1, expectedOffset: 5 }] }],
  ])
    assert.match(`${Object.values((await post(route, body)).body)}`, /expected_?offset/i, JSON.stringify(body));
  for (const [route, body] of [
    ['push?expectedOffset=5', { items }],
    ['push?expected_offset=', { appends: items }],
    ['transaction?expectedOffset=5', { operations: [{ type: 'push', items }] }],
    ['transaction/batch?expectedOffset=5', { transactions: [{ operations: [{ type: 'push', items }] }] }],
    ['transaction/batch', { transactions: [{ operations: [{ type: 'push', items }] }], expectedOffset: 5 }],
    ['timers?expectedOffset=5', [timer]],
    ['timers', [{ ...timer, expected_offset: 0 }]],
    ['ephemeral/push?expectedOffset=5', { queue: queue.name, messages: [{ payload: 1 }] }],
  ]) {
    const { status, body: refusal } = await post(route, body);
    assert.match(`${status} ${Object.values(refusal)}`, /^400 .*expected_?offset/i, `${route} ${JSON.stringify(body)}`);
  }
  const queen = new Queen({ url: broker.url, logger: null });
  for (const expectedOffset of [-1, 0.5, '0', 1e300])
    assert.match((await post('push', { appends: [{ ...item, expectedOffset }] })).body.error, /non-negative integer/);
  for (const call of [
    () => queue.buffer().push(1, { expectedOffset: 0 }),
    () => queen.queue(queue.name).push({ data: 1, expectedOffset: 5 }),
    () => queen.queue(queue.name).push({ data: 1 }, { expectedOffset: 5 }),
    () => queen.transaction().queue(queue.name).push({ data: 1, expectedOffset: 5 }).commit(),
    () => queen.ephemeral.push(queue.name, 1, { expectedOffset: 5 }),
    () => queen.ephemeral.push(queue.name, { data: 1, expectedOffset: 5 }),
    () => client.ephemeral.push(queue.name, 1, { expectedOffset: 5 }),
    () => queue.push(1, { expectedOffset: undefined }),
    () => queue.pushMany([{ value: 1, expectedOffset: 0 }]),
    () =>
      queue.pushMany(
        ['a', 'b'].map((partition) => ({ partition, value: 1 })),
        { expectedOffset: 0 },
      ),
  ])
    await assert.rejects(async () => call(), { code: 'bad_argument', message: /expectedOffset/ });
  await queen.close();
  assert.equal((await queue.fetch('Default')).get('Default').nextOffset, 0);
});
