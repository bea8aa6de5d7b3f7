/** Property: a value is the same on every write and read path. LANEMQ_TEST_SEED selects other values. */
import assert from 'node:assert/strict';
import { after, before, test } from 'node:test';
import { LaneClient, Queen, Stream } from '@lanemq/client';
import * as fc from 'fast-check';
import { freshName } from '../support/broker-client.ts';
import { BrokerProcess } from '../support/broker-process.ts';
import { until } from '../support/clock.ts';
import { clock } from '../support/manual-clock.ts';
import { virtualTests } from './virtual-time.ts';

const seed = Number(process.env['LANEMQ_TEST_SEED'] ?? 1);
const awkward = String.raw`["a\u2028b\u2029", "\r\n\ndata: x", "\ufeff", "\u0000", "\ud800", "", 0, false, null, [], 1e21,
  {"if":"rain","then":"umbrella"}, {"__proto__":{"a":1}}, {"toJSON":1}, {"data":1}, {"$lanemq1":["set",[]]}, {"big":7}]`;
const generated = await fc.sample(fc.jsonValue({ maxDepth: 3, stringUnit: 'binary' }), { seed, numRuns: 25 });
const json = JSON.stringify([...JSON.parse(awkward), ...generated]);
const values: unknown[] = JSON.parse(json);
const parsers = {
  'JSON.parse': (text: string) => JSON.parse(text),
  'a bigint parser': (text: string) => JSON.parse(text, (key, value) => (key === 'big' && value === 7 ? 7n : value)),
};

const virtual = virtualTests(() => broker);
let broker: BrokerProcess;
before(async () => {
  broker = await BrokerProcess.pooled({ clock });
});
after(() => broker.dispose());

async function take<T>(source: AsyncIterable<T>): Promise<T[]> {
  const taken: T[] = [];
  for await (const each of source) if (taken.push(each) === values.length) break;
  return taken;
}

const keyOf = (index: number) => `k${1000 + index}`;

for (const [parser, parse] of Object.entries(parsers)) {
  const check = (path: string, rows: readonly unknown[] | undefined, field: string) =>
    assert.deepEqual(
      rows?.map((row) => Object(row)[field]),
      parse(json),
      `${path}, seed ${seed}`,
    );
  const connect = () => new LaneClient({ url: broker.url, parse, logger: null });

  test(`queues keep values, with ${parser}`, async () => {
    await using client = connect();
    await using queen = new Queen({ url: broker.url, parse });
    const entries = values.map((value) => ({ value }));
    const writers: Record<string, (name: string) => Promise<unknown>> = {
      binary: (name) => Promise.all(values.map((value) => client.queue(name).push(value))),
      json: (name) => queen.queue(name).push(values.map((payload) => ({ payload }))),
      buffer: (name) =>
        client
          .queue(name)
          .buffer()
          .pushMany(entries)
          .then(() => client.flushAllBuffers()),
      transaction: (name) =>
        entries.reduce((all, { value }) => all.push(client.queue(name), value), client.transaction()).commit(),
      timer: async (name) => {
        const queue = client.queue(name);
        for (const [at, value] of values.entries())
          await client.timers.schedule(queue, keyOf(at), value, { delayMs: 1000 + at });
        check('timers.get', await Promise.all(values.map((_, at) => client.timers.get(queue, keyOf(at)))), 'value');
        await clock.advance(2000);
        await until(async () => (await client.timers.count(queue)) === 0, 'the timers have fired');
      },
    };
    for (const [writer, write] of Object.entries(writers)) {
      const queue = client.queue(freshName(writer)).subscriptionMode('all').batch(100);
      await write(queue.name);
      check(`${writer}, fetch`, (await queue.fetch('Default')).get('Default')?.records, 'payload');
      check(`${writer}, follow`, await take(queue.follow('Default', { from: 'all' })), 'payload');
      check(`${writer}, consume`, await take(queue.group('consume').messages()), 'data');
      check(`${writer}, JSON pop`, await queen.queue(queue.name).batch(100).pop(), 'data');
      const popped = await queue.group('pop').pop();
      check(`${writer}, binary pop`, popped, 'data');
      if (writer !== 'binary') continue;
      for (let left = popped; left.length > 0; left = await queue.group('pop').wait(false).pop())
        await client.ack(left[0], 'dlq');
      const { messages } = await queue.dlq('pop').limit(100).get();
      check(
        'dead letters',
        popped.map(({ transactionId: id }) => messages.find(({ transactionId }) => transactionId === id)),
        'data',
      );
    }
  });

  test(`keys, ephemeral queues and queue/v1 keep values, with ${parser}`, async () => {
    await using client = connect();
    const name = freshName('values').replaceAll('-', '_');
    await Promise.all(values.map((value, at) => client.kv.put(name, keyOf(at), value, { forever: true })));
    check('kv.get', await Promise.all(values.map((_, at) => client.kv.get(name, keyOf(at)))), 'value');
    check('kv.watch', await take(client.kv.watch(name, { prefix: 'k' })), 'value');
    await client.ephemeral.push(name, values);
    check('ephemeral.follow', await take(client.ephemeral.follow(name, { from: 'all' })), 'payload');
    check('ephemeral.pop', (await client.ephemeral.pop(name, { batch: 100 })).messages, 'payload');
    const queue = client.v1('shop').queue(name);
    await queue.ensure({ partitions: 1 });
    await queue.enqueue(values.map((value, seq) => ({ key: 'k', seq, value })));
    check('v1.poll', (await queue.poll(0, { limit: 100 })).messages, 'value');
  });

  virtual(`stream state keeps values across a restart, with ${parser}`, async (time) => {
    await using client = connect();
    const queue = client.queue(freshName('state')).subscriptionMode('all');
    const initial = {
      rows: [] as unknown[],
      beyondJson: [-Infinity, Number.NaN, new Set([1n]), new Map([[1, new Date(5)]])],
    };
    const results: (typeof initial)[] = [];
    const stream = Stream.from(queue)
      .map(({ data }) => data)
      .windowTumbling({ seconds: values.length, eventTime: (_, { message }) => message.offset * 1000, idleFlushMs: 0 })
      .reduce(({ rows, beyondJson }, value) => ({ rows: rows.concat({ value }), beyondJson }), initial)
      .foreach((result) => results.push(result));
    for (const pushed of [values, ['closes the window']]) {
      await queue.pushMany(pushed.map((value) => ({ value })));
      const run = await stream.run({ queryId: queue.name });
      await time.until(
        async () => run.metrics().messagesTotal === pushed.length || run.metrics().errorsTotal > 0,
        'all is read',
      );
      await run.stop();
      assert.equal(run.metrics().lastError, null);
      // Ends the abandoned long poll, which could take the next message.
      await time.sleep(1500);
    }
    check('reduce', results[0].rows, 'value');
    assert.deepEqual(results[0].beyondJson, initial.beyondJson);
  });
}

test('fetch reads a partition named like a member of Object, and shows delayed and cancelled messages', async () => {
  await using client = new LaneClient(broker.url);
  const queue = client.queue(freshName('fetched')).partition('constructor');
  await queue.pushMany(['a', 'b'].map((transactionId) => ({ value: 1, transactionId, delayMs: 5000 })));
  await queue.cancelDue('b');
  const [delayed, cancelled] = (await queue.fetch('constructor')).get('constructor')?.records ?? [];
  assert.deepEqual([typeof delayed.dueAt, cancelled.cancelled], ['string', true]);
});
