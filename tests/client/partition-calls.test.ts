/** Delete, cancel, rate limit and status through the SDK, and their order with pushes. */
import assert from 'node:assert/strict';
import { after, before, test } from 'node:test';
import { LaneClient, Stream } from '@lanemq/client';
import { freshName } from '../support/broker-client.ts';
import { BrokerProcess } from '../support/broker-process.ts';
import { passed, until } from '../support/clock.ts';
import { FaultyProxy } from '../support/faulty-proxy.ts';
import { answer, ScriptedServer } from '../support/scripted-server.ts';

let broker: BrokerProcess;
let client: LaneClient;
before(async () => {
  broker = await BrokerProcess.pooled({ args: ['--shards', '3'] });
  client = new LaneClient({ url: broker.url, logger: null });
});
after(async () => {
  await client.close();
  await broker.dispose();
});

async function newQueue(options = {}) {
  const queue = client.queue(freshName('lanes')).subscriptionMode('all');
  await queue.configure(options);
  return queue;
}

const stored = async (queue, partition) =>
  (await queue.fetch(partition)).get(partition).records.map(({ payload }) => payload);

const slowSchema = {
  '~standard': { version: 1, vendor: 'test', validate: (value) => passed(5).then(() => ({ value })) },
};
const producers = {
  merged: (name) => client.queue(name),
  buffered: (name) => client.queue(name).buffer({ messageCount: 3, maxSize: 3, timeMillis: 600_000 }),
  validated: (name) => client.queue(name, { schema: slowSchema }),
};

for (const spread of [false, true]) {
  for (const [kind, producerOf] of Object.entries(producers)) {
    test(`calls that are not awaited keep their order with ${kind} pushes, spread: ${spread}`, async () => {
      const queue = producerOf((await newQueue({ spread })).name);
      const [a, b] = [queue.partition('a'), queue.partition('b')];
      const pushes = [1, 2, 3, 4].flatMap((n) => [a.push(n, { transactionId: `t${n}` }), b.push(n)]);
      const deleted = a.delete();
      pushes.push(queue.pushMany(['a', 'b'].map((partition) => ({ partition, value: 5, transactionId: 't1' }))));
      pushes.push(b.push(6), a.push(6, { transactionId: 'unwanted' }));
      const cancelled = a.cancel('unwanted');
      pushes.push(a.push(7, { transactionId: 'last' }));
      const status = a.status('last');
      await Promise.all([...pushes, deleted, cancelled, status]);
      await queue.flushBuffer();
      assert.equal((await deleted).messages, 4);
      assert.deepEqual([(await cancelled).offset, (await status).state, (await status).offset], [1, 'pending', 2]);
      assert.deepEqual(
        (await a.batch(9).pop()).map(({ data }) => data),
        [5, 7],
      );
      assert.deepEqual(await stored(queue, 'b'), [1, 2, 3, 4, 5, 6]);
    });
  }
}

test('a deletion waits for a push that is being retried, and holds up no other partition', async () => {
  using proxy = await FaultyProxy.start(broker.url);
  await using proxied = new LaneClient({ url: proxy.url, logger: null, retryDelayMillis: 20 });
  const queue = proxied.queue((await newQueue()).name);
  const { promise: otherStored, resolve } = Promise.withResolvers();
  proxy.faultOf = ({ path }) => {
    if (path.endsWith('/push')) return proxy.count('/push') === 1 ? 503 : 'none';
    return otherStored.then(() => 'none');
  };
  const [, deleted, later] = [
    queue.partition('a').push(1),
    queue.partition('a').delete(),
    queue.partition('a').push(2),
  ];
  await until(async () => proxy.count('/partitions/a') === 1, 'the deletion is sent');
  resolve(await queue.partition('b').push(3));
  assert.deepEqual([(await deleted).messages, (await later).offset], [1, 0]);
  assert.deepEqual(await stored(queue, 'a'), [2]);
});

test('the callback of a push may ask about its partition', async () => {
  const lane = (await newQueue()).partition('a');
  const states: string[] = [];
  const ask = async () => states.push((await lane.status('t')).state);
  await lane.push(1, { transactionId: 't' }).onSuccess(ask);
  const buffered = lane.buffer({ messageCount: 1, maxSize: 9 });
  await Promise.all([buffered.push(1, { transactionId: 't' }).onDuplicate(ask), buffered.push(2), buffered.push(3)]);
  await until(async () => states.length === 2, 'both callbacks end');
  assert.deepEqual(states, ['pending', 'pending']);
});

test('a deletion takes filtered groups along, needs force with readers, and voids old acks', async () => {
  const queue = await newQueue();
  const lane = queue.partition('a').wait(false);
  const filtered = lane.group('f').where('data.n', '>', 1);
  await lane.pushMany([1, 2].map((n) => ({ value: { n }, transactionId: `t${n}` })));
  const old = [await lane.batch(9).pop(), await filtered.pop()];
  const reader = client.queue(freshName('reader'));
  await reader.readFrom(queue);
  const preview = await lane.delete({ dryRun: true });
  assert.deepEqual([preview.deleted, preview.messages, preview.readers], [false, 2, [{ queue: reader.name }]]);
  await assert.rejects(lane.delete(), { code: 'has_readers' });
  assert.equal((await lane.delete({ force: true })).deleted, true);
  assert.equal((await lane.delete({ force: true })).existed, false);
  assert.equal((await lane.push({ n: 3 }, { transactionId: 't2' })).status, 'queued');
  for (const messages of old) assert.equal((await client.ack(messages)).success, false);
  for (const each of [lane, filtered])
    assert.deepEqual(
      (await each.pop()).map(({ data }) => data),
      [{ n: 3 }],
    );
  await assert.rejects(reader.partition('a').cancel('t2'), { code: 'reading_queue' });
});

test('a running consumer, follower and stream start anew after a deletion', async () => {
  const queue = await newQueue();
  const lane = queue.partition('a');
  const stop = new AbortController();
  const { signal } = stop;
  const seen = { consumed: [], followed: [], passed: [] };
  const consumer = lane
    .group('g')
    .each()
    .consume(({ data }) => seen.consumed.push(data), { signal });
  const follower = (async () => {
    for await (const { payload } of queue.follow('a', { from: 'all', onMissed() {}, signal }))
      seen.followed.push(payload);
  })();
  // Lets one message per partition pass. A denial changes no state, so no version check can correct it.
  const stream = await Stream.from(queue)
    .gate((_, { state }) => {
      state.count = (state.count ?? 0) + 1;
      return state.count === 1;
    })
    .foreach(({ data }) => seen.passed.push(data))
    .run({ queryId: freshName('gate'), abortSignal: signal });
  try {
    for (const n of [1, 2]) {
      await lane.push(n);
      await until(
        async () => Object.values(seen).every((list) => list.length === n) && stream.metrics().messagesTotal === n,
        `all have ${n}`,
      );
      await lane.delete();
    }
  } finally {
    stop.abort();
    await Promise.all([consumer, follower, stream.ended]);
  }
  assert.deepEqual(Object.values(seen), Array(3).fill([1, 2]));
});

test('a deletion removes the stream state of its partition only, and none under keyBy', async () => {
  const queue = await newQueue({ spread: true });
  const plain = await newQueue();
  const gate = (_, { state }) => Boolean(Object.assign(state, { seen: true }));
  const streams = [Stream.from(queue), Stream.from(plain).keyBy(({ partition }) => partition)];
  const runs = await Promise.all(
    streams.map((each) =>
      each
        .gate(gate)
        .foreach(() => {})
        .run({ queryId: freshName('state') }),
    ),
  );
  for (const each of [queue, plain]) await each.pushMany(['a', 'ab'].map((partition) => ({ partition, value: 1 })));
  await until(async () => runs.every((run) => run.metrics().messagesTotal === 2), 'the streams have their state');
  await Promise.all(runs.map((run) => run.stop()));
  const keys = [];
  for (const lane of [queue.partition('a'), queue.partition('ab'), plain.partition('a')])
    keys.push((await lane.delete()).keys);
  assert.deepEqual(keys, [1, 1, 0]);
});

test('status waits for a final state, until its time is over or its signal fires', async () => {
  const lane = (await newQueue({ spread: true })).partition('a');
  const group = lane.group('f').where('data.n', '>', 1);
  await group.wait(false).pop();
  const [, { message_id: id }] = await lane.pushMany([1, 2].map((n) => ({ value: { n }, transactionId: `t${n}` })));
  const message = (await group.pop())[0];
  assert.equal((await group.status('t1', { wait: true })).state, 'unknown');
  const { state, final } = await group.status(id, { wait: 30 });
  assert.deepEqual([state, final], ['leased', false]);
  await assert.rejects(group.status('t2', { wait: true, signal: AbortSignal.timeout(30) }), { code: 'aborted' });
  await assert.rejects(group.status('t2', { wait: -1 }), { code: 'bad_argument' });
  const waiting = group.status('t2', { wait: true });
  await client.ack(message, 'dlq', { error: 'declined' });
  assert.deepEqual([(await waiting).state, (await waiting).lastError], ['dead', 'declined']);
});

test('status repeats long polls that end without a final state', async () => {
  await using server = await ScriptedServer.start((_, response, n) => answer(response, 200, { final: n === 3 }));
  await using scripted = new LaneClient(server.url);
  await scripted.queue('q').partition('a/b').group('g').status('t 1', { wait: true });
  const path = '/api/v1/resources/queues/q/partitions/a%2Fb/messages/t%201/status?group=g&waitMs=60000';
  assert.deepEqual(
    server.seen.map((seen) => seen.path),
    Array(3).fill(path),
  );
});

test('a rate limit applies before the partition exists, and null restores that of the queue', async () => {
  const lane = (await newQueue({ spread: true, maxPerSecondPerPartition: 500 })).partition('a').batch(9).wait(false);
  assert.equal((await lane.rateLimit(0.001)).overridden, true);
  await lane.pushMany([1, 2].map((value) => ({ value })));
  assert.equal((await client.ack(await lane.pop())).processed, 1);
  assert.deepEqual(await lane.pop(), []);
  const { maxPerSecond, overridden } = await lane.rateLimit(null);
  assert.deepEqual([maxPerSecond, overridden], [500, false]);
  assert.equal((await lane.wait(true).pop())[0].data, 2);
});
