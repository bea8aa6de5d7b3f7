/** With default settings a call gives the right result, or says what to write instead. Each test also tries the harmless neighbours. */
import assert from 'node:assert/strict';
import { AsyncLocalStorage } from 'node:async_hooks';
import { after, before, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { LaneClient, type Message, Queen, type QueueBuilder, type StandardSchema, Stream } from '@lanemq/client';
import { freshName } from '../support/broker-client.ts';
import { BrokerProcess } from '../support/broker-process.ts';
import { until } from '../support/clock.ts';
import { ScriptedServer } from '../support/scripted-server.ts';

let broker: BrokerProcess;
let client: LaneClient;
before(async () => {
  broker = await BrokerProcess.pooled();
  client = new LaneClient({ url: broker.url, logger: null });
});
after(async () => {
  await client.close();
  await broker.dispose();
});

const refused = (message: RegExp) => ({ code: 'bad_argument', message });
const dataOf = (messages: readonly { readonly data: unknown }[]) => messages.map(({ data }) => data);
const stored = async (name: string, partition = 'Default') =>
  (await client.queue(name).fetch(partition)).get(partition)?.records.map(({ payload }) => payload);
const slowSchema: StandardSchema<number> = {
  '~standard': { version: 1, vendor: 'test', validate: (value) => sleep(30, { value: value as number }) },
};

async function filled<T>(...values: T[]): Promise<QueueBuilder<T>> {
  const queue = client.queue<T>(freshName('defaults'));
  await queue.configure({ retryDelay: 0 });
  await queue.pushMany(values.map((value) => ({ value })));
  return queue;
}

test('close() waits for the writes that nobody has awaited', async () => {
  const name = freshName('closing');
  const own = new LaneClient(broker.url);
  const checked = own.queue(name, { schema: slowSchema });
  const calls = [
    ...[1, 2, 3].map((value) => own.queue(name).push(value)),
    checked.push(4),
    own.transaction().push(checked.partition('other'), 5).commit(),
    own.timers.schedule(checked, 'timer', 6, { delay: '1h' }),
    ...[1, 2, 3].map((value) => own.kv.put(name, 'key', value, { ttl: '1h' })),
    own.ephemeral.push(name, 7),
    own.queue(`${name}-created`).create(),
  ];
  await own.close();
  assert.deepEqual([await stored(name), await stored(name, 'other')], [[1, 2, 3, 4], [5]]);
  assert.equal((await client.kv.get(name, 'key')).value, 3);
  await Promise.all(calls);
  await assert.rejects(own.queue(name).push(8), { code: 'closed' });
});

test('close() waits for a write that takes several requests', async () => {
  const { name } = await filled(1, 2);
  await client.queue(name).configure({ accountSeparator: ':' });
  await client.queue(name).push(3, { transactionId: 'known' });
  const groupOf = (own: LaneClient) => own.queue(name).group('g').where('data > 0');
  const [message] = await groupOf(client).subscriptionMode('all').pop();
  const writes: ((own: LaneClient) => Promise<unknown>)[] = [
    (own) =>
      own
        .transaction()
        .ack(message)
        .push(own.queue(name), 3, { transactionId: 'known' })
        .commit({ onDuplicate: 'ack' }),
    (own) => groupOf(own).pause(),
    (own) => groupOf(own).resume(),
    (own) => groupOf(own).seek({ toBeginning: true }),
    (own) => groupOf(own).dlq().redrive(),
    (own) => groupOf(own).dlq().purge(),
    (own) => groupOf(own).delete(),
    (own) => Promise.all([own.queue(name).partition('acme:1').push(4), own.queue(name).account('acme').delete()]),
    (own) => own.jobs.pushAwaited(name, [{ value: 5 }]),
    (own) => Promise.all([own.ephemeral.push(name, 6, { buffered: true }), own.ephemeral.push(name, 7)]),
    (own) => own.v1('closing').queue(name.replaceAll('-', '_').slice(0, 30)).ensure(),
  ];
  for (const write of writes) {
    const own = new LaneClient({ url: broker.url, logger: null });
    await Promise.all([assert.doesNotReject(write(own), String(write)), own.close()]);
  }
});

test('close() ends a loop that pushes, and gives up on a broker that does not respond', async () => {
  const looping = new LaneClient(broker.url);
  const queue = looping.queue(freshName('loop'));
  const loop = async () => {
    for (;;) await queue.push(1);
  };
  await Promise.all([assert.rejects(loop(), { code: 'closed' }), looping.close()]);
  await using silent = await ScriptedServer.start(() => {});
  const stuck = new LaneClient({ url: silent.url, closeTimeoutMillis: 50 });
  await Promise.all([assert.rejects(stuck.queue('q').push(1), { code: 'closed' }), stuck.close()]);
});

test("another transaction's ID is a duplicate, and only a repeated commit counts as done", async () => {
  const { name } = await filled(0);
  const write = (event: string) =>
    client.transaction().push(client.queue(name), event, { transactionId: 'one' }).kv.incr(name, 'n', 1, { ttl: '1h' });
  const first = write('paid');
  assert.equal((await first.commit()).status, 'committed');
  assert.equal((await first.commit()).status, 'duplicate');
  for (const options of [{}, { onDuplicate: 'throw' } as const])
    await assert.rejects(write('shipped').commit(options), { code: 'rolled_back', reason: 'duplicate' });
  assert.equal((await write('shipped').commit({ onDuplicate: 'ack' })).status, 'duplicate');
  assert.deepEqual([await stored(name), (await client.kv.get(name, 'n')).value], [[0, 'paid'], 1]);
});

test('a new group names its start if there is something to skip', async () => {
  const queue = (await filled(1, 2)).wait(false).batch(10);
  await queue.namespace(queue.name).create();
  const group = queue.group('g');
  const choices = refused(/group g is new on queue .*which has messages: .*'all'.*'new'/);
  for (const call of [
    () => group.pop(),
    () => group.pop(),
    () => group.partition('Default').pop(),
    () => group.where('data > 0').pop(),
    () => group.consume(() => {}),
    () => group.messages().next(),
    () => client.queue().namespace(queue.name).group('g').pop(),
    () => Stream.from(client.queue(queue.name)).foreach(String).run({ queryId: queue.name, consumerGroup: 'g' }),
  ])
    await assert.rejects(call, choices);
  for (const late of [queue.subscriptionMode('new'), queue.subscriptionFrom('now')])
    await assert.rejects(late.pop(), refused(/default group always starts with the oldest/));
  await client.ack(await group.subscriptionMode('all').batch(1).pop());

  await using later = new LaneClient({ url: broker.url, logger: null });
  const again = later.queue(queue.name).wait(false).batch(10);
  assert.deepEqual(dataOf(await again.group('g').pop()), [2]);
  assert.deepEqual(dataOf(await again.pop()), [1, 2]);
  assert.deepEqual(await again.group('new').subscriptionMode('new').pop(), []);
  assert.deepEqual(await again.group('now').subscriptionFrom('now').pop(), []);
  assert.deepEqual(await again.group('pinned').partition('empty').pop(), []);
  await assert.rejects(again.group('pinned').partition('Default').pop(), refused(/partition Default/));
  assert.deepEqual(await later.queue(freshName('empty')).group('g').wait(false).pop(), []);
  await using queen = new Queen(broker.url);
  assert.deepEqual(await queen.queue(queue.name).group('queen').wait(false).pop(), []);
});

test('a broker with --default-subscription-mode decides for a new group', async (t) => {
  const own = await BrokerProcess.start({ args: ['--default-subscription-mode', 'new'] });
  t.after(() => own.dispose());
  await using other = new LaneClient(own.url);
  await other.queue('q').push(1);
  assert.deepEqual(await other.queue('q').group('g').wait(false).pop(), []);
});

test('a batch handler that acks a later message and throws gets the earlier one again', async () => {
  for (const acked of [[1], [2], [2, 1]]) {
    const queue = await filled('a', 'b', 'c');
    const seen: string[] = [];
    await queue
      .batch(10)
      .limit(6)
      .consume(async (messages) => {
        seen.push(...messages.map(({ data }) => data));
        if (seen.length > 3) return;
        for (const index of acked) assert.equal((await client.ack(messages[index])).success, true);
        throw new Error('a has failed');
      });
    assert.deepEqual(seen, ['a', 'b', 'c', 'a', 'b', 'c']);
  }
});

test('the acks of a batch handler that returns take effect in any order, with their results', async () => {
  const queue = await filled('a', 'b', 'c', 'd');
  let batch: Message[] = [];
  await queue
    .batch(10)
    .limit(4)
    .consume(async (messages) => {
      batch = [...messages];
      await client.ack(messages[2], 'dlq', { error: 'invalid' });
      await client.ack(messages[1], 'completed', { result: 'kept' });
    });
  const statuses = await Promise.all(batch.map(({ id }) => queue.partition('Default').status(id)));
  assert.deepEqual(
    statuses.map(({ outcome, result }) => result ?? outcome),
    ['succeeded', 'kept', 'failed', 'succeeded'],
  );
});

test('a held ack is sent with the ack that it has waited for', async () => {
  const queue = (await filled('a', 'b', 'c', 'd')).batch(10);
  await queue.limit(4).consume(async ([a, b, c, d]) => {
    await client.ack(b);
    assert.equal((await client.ack([a])).results.length, 1);
    await client.transaction().ack(c).commit();
    await client.ack(d, 'retry');
  });
  assert.deepEqual(dataOf(await queue.pop()), ['d']);
});

test('a transaction in a batch handler must not pass a message', async () => {
  const queue = await filled('a', 'b', 'c');
  const outcomes: unknown[] = [];
  await queue
    .batch(10)
    .limit(3)
    .consume(async ([a, b, c]) => {
      for (const acked of [[b], [a], [c, b]]) {
        const commit = client.transaction().ack(acked).commit();
        outcomes.push(await commit.then(({ status }) => status).catch(({ message }) => message));
      }
    });
  assert.match(String(outcomes[0]), /would also complete Default #0 .*same transaction/);
  assert.deepEqual(outcomes.slice(1), ['committed', 'committed']);
});

test('a nack for a message that the cursor has passed is refused', async () => {
  const [first, second, third] = await (await filled(1, 2, 3)).batch(10).pop();
  await client.ack(second);
  await assert.rejects(client.ack(first, 'failed'), { code: 'conflict' });
  await client.ack(third, 'dlq');
  for (const status of ['failed', 'retry', 'dlq'] as const)
    await assert.rejects(client.ack(first, status), { code: 'conflict' }, 'after the end of the lease');
  assert.equal((await client.ack(first)).success, true);
  assert.equal((await client.ack(third, 'dlq')).success, true, 'a repeat');
});

test('a late nack is refused on a queue without dead letters too', async () => {
  const queue = await filled(1, 2);
  await queue.configure({ deadLetterQueue: false, dlqAfterMaxRetries: false, retryLimit: 0 });
  const [completed, dropped] = await queue.batch(10).pop();
  await client.ack(completed);
  for (const time of ['first', 'repeated']) assert.equal((await client.ack(dropped, 'failed')).success, true, time);
  for (const status of ['failed', 'retry'] as const)
    await assert.rejects(client.ack(completed, status), { code: 'conflict' });
});

test('follow() throws at a gap, unless it has onMissed', async () => {
  await using server = await ScriptedServer.start((_, response) => {
    response.writeHead(200, { 'content-type': 'text/event-stream' });
    response.write('event: missed\ndata: {"reason":"removed"}\n\ndata: {"payload":9007199254740993}\n\n');
  });
  await using own = new LaneClient(server.url);
  for (const follow of [
    (options: object) => own.queue('q').follow('p', options),
    (options: object) => own.ephemeral.follow('q', options),
  ]) {
    await assert.rejects(follow({}).next(), { code: 'messages_missed', message: /pass onMissed/ });
    const reasons: string[] = [];
    const loop = follow({ onMissed: (reason: string) => reasons.push(reason) });
    assert.deepEqual([(await loop.next()).value?.payload, reasons], [9007199254740993n, ['removed']]);
    await loop.return();
  }
});

test('a late event becomes a dead letter, and its neighbours are counted once', async () => {
  for (const [onLate, letters] of [
    [undefined, [100, 200]],
    ['drop', []],
  ] as const) {
    const queue = await filled(5000, 100, 5001, 200, 5002, 9000);
    const counts: number[] = [];
    const run = await Stream.from(queue)
      .windowTumbling({ seconds: 1, eventTime: ({ data }) => data, idleFlushMs: 0, ...(onLate && { onLate }) })
      .aggregate({ count: () => 1 })
      .foreach(({ count }) => counts.push(count))
      .run({ queryId: queue.name, subscriptionMode: 'all' });
    await until(async () => run.metrics().messagesTotal >= 6, 'all events are read');
    await run.stop();
    assert.deepEqual([counts, dataOf((await queue.dlq().get()).messages).sort()], [[3], letters]);
    assert.deepEqual(await queue.group(`streams.${queue.name}`).wait(false).pop(), []);
  }
});

test('a key that would merge with others fails its message', async () => {
  for (const key of [{ id: 7 }, null]) {
    const queue = await filled<unknown>(7, key);
    const [keys, errors]: unknown[][] = [[], []];
    const run = await Stream.from(queue)
      .keyBy(({ data }) => data as string)
      .foreach((_, { key }) => keys.push(key))
      .run({ queryId: queue.name, subscriptionMode: 'all', onError: (error) => errors.push(error) });
    await until(async () => errors.length > 0 && keys.length > 0, 'both events are tried');
    await run.stop();
    assert.deepEqual(keys, ['7']);
    assert.match(String(errors[0]), /keyBy\(\) must return a string or a number, got (an object|null)/);
  }
});

test('buffered and plain pushes to a partition are stored in call order', async () => {
  const plain = client.queue(freshName('order'));
  const buffered = plain.buffer({ timeMillis: Infinity, messageCount: 3 });
  await buffered.push(0);
  await plain.push(1);
  await buffered.partition('other').push('waits');
  await plain.push(2);
  assert.deepEqual([await stored(plain.name), await stored(plain.name, 'other')], [[0, 1, 2], []]);
  const values = Array.from({ length: 40 }, (_, index) => index + 3);
  await Promise.all(values.map((value) => (value % 7 < 4 ? buffered : plain).push(value)));
  await plain.flushBuffer();
  assert.deepEqual(await stored(plain.name), [0, 1, 2, ...values]);

  await client.ephemeral.push(plain.name, 1, { buffered: { timeMillis: Infinity } });
  await client.ephemeral.push(plain.name, 2);
  const { messages } = await client.ephemeral.pop(plain.name, { batch: 2 });
  assert.deepEqual(
    messages.map(({ payload }) => payload),
    [1, 2],
  );
});

test('a transaction follows the earlier pushes to its partitions', async () => {
  const { name } = await filled(0);
  const buffered = client.queue(name).buffer({ timeMillis: Infinity });
  const commit = (value: number) => client.transaction().push(client.queue(name), value).commit();
  await Promise.all([buffered.push(1), buffered.partition('other').push('also sent'), commit(2)]);
  await Promise.all([client.queue(name, { schema: slowSchema }).push(3), commit(4)]);
  assert.deepEqual(await stored(name), [0, 1, 2, 3, 4]);
  await buffered.flushBuffer();
});

test('a push follows the earlier transactions to its partition, whether they commit or not', async () => {
  const { name } = await filled(0);
  const queue = client.queue(name);
  const slow = client.queue(name, { schema: slowSchema });
  const commit = (value: number) => client.transaction().push(slow, value).commit();
  await Promise.all([commit(1), queue.push(2), commit(3), queue.buffer({ timeMillis: 1 }).push(4), commit(5)]);
  const aborted = client.transaction().push(slow, 'lost').commit({ signal: AbortSignal.abort() });
  await Promise.all([assert.rejects(aborted, { code: 'aborted' }), queue.push(6)]);
  const buffered = queue.buffer({ timeMillis: Infinity });
  await Promise.all([buffered.push(7), commit(8), buffered.push(9), buffered.flushBuffer()]);
  assert.deepEqual(await stored(name), [0, 1, 2, 3, 4, 5, 6, 7, 8, 9]);
  await Promise.all([commit(10), queue.partition('Default').delete()]);
  assert.deepEqual(await stored(name), []);
});

test('a transaction follows the earlier deletion of its partition', async () => {
  const queue = await filled(0);
  const commit = (value: number) => client.transaction().push(queue, value).commit();
  await Promise.all([commit(1), queue.partition('Default').delete(), commit(2)]);
  assert.deepEqual(await stored(queue.name), [2]);
});

test('the callback of a buffered push can push while another call waits for the buffer', async () => {
  for (const isTransaction of [true, false]) {
    const queue = await filled(0);
    await queue.push(1, { transactionId: 'known' });
    let told: Promise<unknown> | undefined;
    const duplicate = queue.buffer({ timeMillis: Infinity }).push(1, { transactionId: 'known' });
    await duplicate.onDuplicate(() => {
      told = queue.push(3);
      return told;
    });
    await (isTransaction ? client.transaction().push(queue, 2).commit() : queue.push(2));
    await told;
    assert.deepEqual(await stored(queue.name), [0, 1, 2, 3]);
  }
});

test('the callback of a buffered push can push while others wait for room', async () => {
  const queue = await filled(0);
  await queue.push(1, { transactionId: 'known' });
  const buffered = queue.buffer({ messageCount: 1, maxSize: 1 });
  let told: Promise<unknown> | undefined;
  const duplicate = buffered.push(1, { transactionId: 'known' }).onDuplicate(() => {
    told = queue.push(5);
    return told;
  });
  await Promise.all([duplicate, buffered.push(2), buffered.push(3), buffered.push(4)]);
  await told;
  assert.deepEqual(await stored(queue.name), [0, 1, 2, 3, 4, 5]);
});

test('a signal ends a call that waits for a buffer', async () => {
  await using own = new LaneClient({ url: broker.url, logger: null });
  const { name } = await filled(0);
  const queue = own.queue(name);
  await queue.configure({ maxSize: 1 });
  await queue.buffer({ retryDelayMillis: 20 }).push(1);
  const signal = AbortSignal.timeout(30);
  const calls = [queue.push(2, { signal }), own.transaction().push(queue, 3).commit({ signal })];
  await Promise.all(calls.map((call) => assert.rejects(call, { code: 'aborted' })));
  await queue.configure({ maxSize: 0 });
  await queue.push(4);
  assert.deepEqual(await stored(name), [0, 1, 4]);
});

test("enterWith() in one handler reaches no other, and all see the consumer's context", async () => {
  const user = new AsyncLocalStorage<string>();
  const seen: unknown[] = [];
  const enter = () => {
    seen.push(user.getStore());
    user.enterWith('alice');
  };
  await user.run('consumer', async () => {
    await (await filled(1, 2, 3)).limit(3).each().consume(enter).onSuccess(enter);
    await (await filled(1, 2)).limit(2).batch(1).consume(enter);
    const queue = await filled(1, 2);
    const run = await Stream.from(queue)
      .map(enter)
      .foreach(enter)
      .run({ queryId: queue.name, subscriptionMode: 'all' });
    await until(async () => run.metrics().messagesTotal === 2, 'both events are read');
    await run.stop();
    const stateful = [
      Stream.from(queue).gate(() => enter() ?? true),
      Stream.from(queue)
        .windowTumbling({ seconds: 3600 })
        .reduce(() => enter() ?? 0, 0),
    ];
    for (const [index, stream] of stateful.entries()) {
      const run = await stream.foreach(String).run({ queryId: queue.name + index, subscriptionMode: 'all' });
      await until(async () => run.metrics().messagesTotal === 2, 'both events are read');
      await run.stop();
    }
  });
  user.disable();
  assert.deepEqual(seen, Array(16).fill('consumer'));
});

test('no integer is rounded on its way through the client', async () => {
  const text =
    '{"id":9007199254740993,"low":[-18446744073709551617],"safe":9007199254740991,"text":"a 9007199254740993"}';
  const value = {
    id: 9007199254740993n,
    low: [-18446744073709551617n],
    safe: 9007199254740991,
    text: 'a 9007199254740993',
  };
  const queue = client.queue(freshName('exact')).keepPayloadText().batch(10);
  await queue.pushTexts([{ value: text }]);
  const [message] = await queue.pop();
  assert.deepEqual(message.data, value);
  await client
    .transaction()
    .ack(message, 'completed', { result: value })
    .push(queue, message.data)
    .kv.put(queue.name, 'key', value, { ttl: '1h' })
    .timers.schedule(queue, 'timer', value, { delay: '1h' })
    .commit();
  await queue.push([2 ** 60, 1e21, 0.1 + 0.2]);
  const [copy, floats] = await queue.pop();
  assert.deepEqual([copy.payloadText, floats.data], [text, [2 ** 60, 1e21, 0.1 + 0.2]]);
  await client.ephemeral.push(queue.name, value);
  for (const found of [
    (await stored(queue.name))?.[1],
    (await queue.partition('Default').status(message.id)).result,
    (await client.kv.get(queue.name, 'key')).value,
    (await client.timers.get(queue, 'timer'))?.value,
    (await client.ephemeral.pop(queue.name)).messages[0].payload,
  ])
    assert.deepEqual(found, value);
});

test('an option or word that a call does not declare is refused, with what to write instead', async () => {
  const queue = await filled(1);
  const [message] = await queue.pop();
  const minutes = Stream.from(queue).windowTumbling({ seconds: 60 });
  const schedule = (time: object) => client.timers.schedule(queue, 'k', 1, time as never);
  const cases: [() => unknown, RegExp][] = [
    [() => schedule({ cron: '0 8 * * *', timezone: 'Europe/Rome' }), /no option timezone: did you mean timeZone/],
    [() => schedule({ every: '1d', timeZone: 'UTC' }), /timeZone applies only to cron/],
    [() => schedule({ dueAt: 1804154400 }), /multiply Unix seconds by 1000/],
    [() => queue.push(1, { dueAt: 1804154400 }), /multiply Unix seconds by 1000/],
    [() => queue.pushMany([{ value: 1, dueAt: 1804154400 }]), /multiply Unix seconds by 1000/],
    [() => queue.due({ from: 1804154400 }), /multiply Unix seconds by 1000/],
    [() => queue.push(1, { traceId: message.id }), /use headers/],
    [() => queue.configure({ encryption: true } as never), /no option encryption: .*encryptionEnabled/],
    [() => client.queue(freshName('unsent')).config({ encryptionEnabled: true }).push(1), /without create\(\)/],
    [() => queue.partition('p').configure({ leaseTime: 5 }), /cannot honour partition\(\)/],
    [() => client.ack(message, 'delayed' as never), /no status 'delayed': use one of completed, dlq, failed, retry/],
    [() => client.ack(message, 'completed', { delayMs: 5 }), /use the status 'retry'/],
    [() => queue.fetch('p', { from: 5 } as never), /no option from: its options are offsets/],
    [() => queue.subscriptionFrom('yesterday'), /use 'now' or an ISO time/],
    [() => queue.subscriptionMode('latest'), /use 'all' or 'new'/],
    [() => queue.retryPolicy('exponential' as never), /use one of backoff, immediate/],
    [() => client.kv.put('ns', 'k', 1, { ttl: '1h', expected: 3 } as never), /did you mean expect/],
    [() => Reflect.apply(client.kv.get, client.kv, ['ns', 'k', { wait: true }]), /no option wait: remove it/],
    [() => client.lock('l', { ttl: '1m', wait: '5s' } as never), /no option wait/],
    [() => client.admin.listMessages({ queu: 'orders' }), /queu/],
    [() => new LaneClient({ url: broker.url, retry429: { attempts: 1 } } as never), /no option attempts/],
    [() => minutes.aggregate({ maxPrice: () => 1 }), /write \{ maxPrice: \{ sum: fn \} \}, or min, max or avg/],
  ];
  for (const [call, says] of cases) await assert.rejects(async () => await call(), refused(says), String(says));
  assert.deepEqual([await stored(queue.name), await client.timers.count(queue)], [[1], 0]);

  const { options } = await queue.configure();
  assert.equal((await queue.configure({ ...options, priority: 1 })).options.priority, 1);
  await queue.config({ leaseTime: 5 }).push(2, { dueAt: Date.now(), unset: undefined } as never);
  await client.kv.of({ ...message, queue: queue.name }).put('ns', 'k', 1, { ttl: '1h' });
  minutes.aggregate({ count: () => 1, total: () => 1, max: () => 1, maxPrice: { max: () => 1 } });
  assert.equal((await client.ack({ ...message, note: 1 } as never, true, { delayMs: 5 })).success, true);
});

test('progress and traces keep their integers', async () => {
  const [queue, value] = [await filled(1), { id: 2n ** 53n + 1n, float: 1e18 }];
  let handled!: Message;
  await queue
    .limit(1)
    .each()
    .consume(async (message, { progress }) => {
      handled = message;
      progress(value);
      await message.trace({ data: value });
    });
  assert.deepEqual((await queue.partition('Default').status(handled.id)).progress, value);
  const { traces } = await client.admin.getTracesForMessage(handled.partitionId, handled.transactionId);
  assert.deepEqual(dataOf(traces), [value]);
});

test('a call without parameters refuses options and handlers', async () => {
  const queue = client.queue(freshName('none'));
  const call = (owner: object, name: string, extra: unknown) => async () => Reflect.get(owner, name).call(owner, extra);
  await assert.rejects(call(queue, 'create', { leaseTime: 5 }), refused(/create\(\) has no option leaseTime/));
  await assert.rejects(call(queue.dlq(), 'get', { limit: 1 }), refused(/get\(\) has no option limit/));
  await assert.rejects(call(queue, 'each', String), refused(/each\(\) takes no function/));
  await assert.doesNotReject(call(new LaneClient(broker.url), 'close', { event: 'shutdown' }));
});

test('Queen reads and writes large integers as queen-mq does', async () => {
  await using queen = new Queen(broker.url);
  const { name } = await filled(2n ** 53n + 1n);
  await queen.queue(name).push({ data: 1.7e18 });
  assert.deepEqual(dataOf(await queen.queue(name).batch(2).pop()), [2 ** 53, 1.7e18]);
  assert.deepEqual(await stored(name), [2n ** 53n + 1n, 1_700_000_000_000_000_000n]);
});

test('Queen only logs what LaneClient refuses', async () => {
  const lines: unknown[] = [];
  const logger = { info() {}, warn: (line: unknown) => lines.push(line), error() {} };
  await using queen = new Queen({ url: broker.url, logger, unknown: 1 } as never);
  const queue = queen.queue(freshName('queen'));
  // The SDK only logs this one too, and the broker refuses it.
  await assert.rejects(
    queen
      .queue(queue.name)
      .config({ unknown: 1 } as never)
      .create(),
    /has no field unknown/,
  );
  await queue.push({ data: 1 }, { unknown: 1 } as never);
  await queen.kv.put(queue.name, 'k', 1, { ttl: '1h', unknown: 1 } as never);
  const [message] = await queue.group('g').subscriptionMode('earliest').pop();
  await queen
    .transaction()
    .ack(message, true, { unknown: 1 } as never)
    .commit();
  assert.equal(lines.filter((line) => /has no option unknown/.test(String(line))).length, 5);
});
