/** A call's promise holds however it overlaps with other calls, and with a consumer's handlers. */
import assert from 'node:assert/strict';
import { after, before, test } from 'node:test';
import { LaneClient, RetryLater } from '@lanemq/client';
import { limits } from '@lanemq/protocol';
import { freshName } from '../support/broker-client.ts';
import { BrokerProcess } from '../support/broker-process.ts';
import { until } from '../support/clock.ts';
import { FaultyProxy } from '../support/faulty-proxy.ts';

let broker: BrokerProcess;
let client: LaneClient;
/** Stands for another process. */
let other: LaneClient;

before(async () => {
  broker = await BrokerProcess.pooled();
  [client, other] = [0, 1].map(() => new LaneClient({ url: broker.url, logger: null }));
});
after(async () => {
  await Promise.all([client.close(), other.close()]);
  await broker.dispose();
});

async function queueWith(count: number, partitionOf = (_n: number): string => 'a:p') {
  const queue = client.queue<number>(freshName('overlap'));
  await queue.configure({ accountSeparator: ':' });
  await queue.pushMany(
    Array.from({ length: count }, (_, n) => ({ partition: partitionOf(n), value: n, transactionId: `m${n}` })),
  );
  return queue;
}
type Queue = Awaited<ReturnType<typeof queueWith>>;

const send = (method: string, path: string, body?: object, headers = {}): Promise<Response> =>
  fetch(`${broker.url}/api/v1/${path}`, { method, headers, ...(body && { body: JSON.stringify(body) }) });

const revocations: Record<string, (queue: string) => Promise<Response>> = {
  cancellation: (queue) => send('DELETE', `resources/queues/${queue}/partitions/a:p/messages/m0`),
  'bulk cancellation': (queue) => send('POST', `resources/queues/${queue}/jobs/cancel`, {}),
  seek: (queue) => send('POST', `consumer-groups/__QUEUE_MODE__/queues/${queue}/seek`, { toEnd: true }),
  'deletion of a partition': (queue) => send('DELETE', `resources/queues/${queue}/partitions/a:p`),
  'forced truncation': (queue) =>
    send('POST', `resources/queues/${queue}/partitions/a:p/truncate`, { before: 1, force: true }),
  'deletion of an account': (queue) => send('DELETE', `resources/queues/${queue}/accounts/a`),
  'deletion of a group': (queue) => send('DELETE', `consumer-groups/__QUEUE_MODE__/queues/${queue}`),
  'deletion of a queue': (queue) => send('DELETE', `resources/queues/${queue}`),
  'seek in a transaction': (queue) =>
    send('POST', 'transaction', {
      positions: [{ queue, partition: 'a:p', consumerGroup: '__QUEUE_MODE__', offset: 1 }],
    }),
};

for (const [name, revoke] of Object.entries(revocations)) {
  test(`a second ${name} also waits until no fetched job can start`, async () => {
    const queue = await queueWith(1);
    const sentAtMs = performance.now();
    assert.equal((await send('GET', `pop/queue/${queue.name}`, undefined, { 'LaneMQ-Confirm': '1' })).status, 200);
    const responses = [revoke(queue.name), revoke(queue.name)];
    await Promise.race(responses);
    assert.ok(performance.now() - sentAtMs >= limits.startWindowMs - 2);
    assert.ok((await Promise.all(responses)).some(({ ok }) => ok));
  });
}

for (const each of [true, false]) {
  test(`after a seek, a lane waits for its old ${each ? 'message' : 'batch'}, and other lanes do not`, async () => {
    const queue = (await queueWith(1)).group('g').subscriptionMode('all');
    const stop = new AbortController();
    const events: string[] = [];
    const handle = async (partition: string): Promise<void> => {
      const isFirst = events.push(`begin ${partition}`) === 1;
      if (isFirst) {
        const [seeking, lane] = [other.queue(queue.name).group('g'), other.queue(queue.name).partition('a:p')];
        await seeking.seek({ timestamp: new Date(0) });
        await until(async () => (await lane.group('g').status('m0')).state === 'leased', 'it is delivered again');
        await queue.partition('b:p').push(1);
        await until(() => events.includes('end b:p'), 'the other lane has run');
      }
      if (events.push(`end ${partition}`) === 6) stop.abort();
    };
    const [consumer, options] = [queue.concurrency(2), { signal: stop.signal }];
    if (each) await consumer.each().consume((message) => handle(message.partition), options);
    else await consumer.consume((messages) => handle(messages[0].partition), options);
    assert.deepEqual(events, ['begin a:p', 'begin b:p', 'end b:p', 'end a:p', 'begin a:p', 'end a:p']);
  });
}

const ownCalls: Record<string, [call: (queue: Queue) => PromiseLike<unknown>, begun: number[]]> = {
  'pause of its lane': [(queue) => queue.partition('a:p').pause(), [0]],
  'pause of its account': [(queue) => queue.account('a').pause(), [0]],
  'pause of its queue': [(queue) => queue.pause(), [0]],
  'deletion of its lane': [(queue) => queue.partition('a:p').delete(), [0]],
  'cancellation of the next message': [(queue) => queue.partition('a:p').cancel('m1'), [0, 2, 3]],
  'forced truncation': [(queue) => queue.partition('a:p').truncate({ before: 3, force: true }), [0, 3]],
  'pause of another account': [(queue) => queue.account('b').pause(), [0, 1, 2, 3]],
};

for (const [name, [call, expected]] of Object.entries(ownCalls)) {
  test(`a handler's ${name} holds for the messages that are fetched already`, async () => {
    for (const renews of [true, false]) {
      const queue = await queueWith(4);
      const begun: number[] = [];
      const consumer = queue.batch(4).each().renewLease(renews).idleMillis(100);
      await consumer.consume(async ({ data }) => {
        if (begun.push(data) === 1) await call(queue);
      });
      assert.deepEqual(begun, expected);
    }
  });
}

for (const isReplay of [false, true]) {
  test(`a forced truncation stops only the lease that it has cut${isReplay ? ', in a replay' : ''}`, async () => {
    const queue = await queueWith(5);
    if (isReplay) {
      await client.ack(await queue.batch(5).pop());
      const range = { timestamp: new Date(0), until: new Date(Date.now() + 1000) };
      assert.ok((await send('POST', `consumer-groups/__QUEUE_MODE__/queues/${queue.name}/seek`, range)).ok);
    }
    const begun: [number, string][] = [];
    const consumer = queue.batch(5).each().limit(3);
    await consumer.consume(async (message) => {
      begun.push([message.data, message.leaseId]);
      // Each call makes the consumer confirm its lease, here only after the ack.
      await queue.partition('a:p').truncate({ before: 3, force: true });
      await client.ack(message);
    });
    assert.deepEqual(
      begun.map(([data]) => data),
      [0, 3, 4],
    );
    assert.equal(begun[1][1], begun[2][1]);
  });
}

test("a handler's seek in a transaction holds for the messages that are fetched already", async () => {
  const queue = (await queueWith(4)).group('g').subscriptionMode('all');
  const begun: number[] = [];
  const consumer = queue.batch(4).each().idleMillis(100);
  await consumer.consume(async ({ data }) => {
    if (begun.push(data) === 1) await client.transaction().seek(queue.partition('a:p'), 3).commit();
  });
  assert.deepEqual(begun, [0, 3]);
});

test("a handler's call about one lane makes no other lane wait for a confirmation", async () => {
  const queue = await queueWith(4, (n) => `a:${n} é`);
  using proxy = await FaultyProxy.start(broker.url);
  const observed = new LaneClient({ url: proxy.url, logger: null });
  const own = observed.queue<number>(queue.name);
  const begun: number[] = [];
  const consumer = own.batch(4).partitions(4).each().renewLease(false).idleMillis(100);
  await consumer.consume(async ({ data, partition }) => {
    begun.push(data);
    await own.partition(partition).delete();
  });
  await observed.close();
  assert.deepEqual([begun.sort(), proxy.count('/extend')], [[0, 1, 2, 3], 0]);
});

test('a pop of several queues registers its group on all of them', async () => {
  for (const filter of ['', '&where=data=1']) {
    const [first, second] = [await queueWith(0), await queueWith(0)];
    const query = `consumerGroup=g${filter}`;
    await send('GET', `pop/queue/${first.name}?${query}`);
    await first.push(1);
    const anyOf = encodeURIComponent(JSON.stringify([first.name, second.name]));
    assert.equal((await send('GET', `pop/queues?anyOf=${anyOf}&${query}`)).status, 200);
    await second.push(1);
    assert.equal((await send('GET', `pop/queue/${second.name}?${query}`)).status, 200);
  }
});

test('a throw inside a messages() loop uses a retry, with backoff', async () => {
  const queue = await queueWith(1);
  const throwInLoop = async (): Promise<void> => {
    for await (const _ of queue.messages()) throw new Error('no');
  };
  await queue.configure({ retryLimit: 0 });
  await assert.rejects(throwInLoop(), /^Error: no$/);
  assert.equal((await queue.partition('a:p').status('m0')).state, 'dead');

  await queue.configure({ retryLimit: 1, retryDelay: 60_000 });
  await queue.partition('a:p').push(1, { transactionId: 'm1' });
  await assert.rejects(throwInLoop(), /^Error: no$/);
  assert.equal((await queue.partition('a:p').status('m1')).state, 'retrying');
  assert.deepEqual(await queue.wait(false).pop(), []);
});

test('a throw inside a messages() loop with manual acks loses no earlier message that is unacked', async () => {
  for (const [acks, expected] of [
    [false, ['retrying', 'pending', 'pending']],
    [true, ['completed', 'completed', 'dead']],
  ] as const) {
    const queue = await queueWith(3);
    await queue.configure({ retryLimit: 0 });
    const throwInLoop = async (): Promise<void> => {
      for await (const message of queue.autoAck(false).batch(3).messages()) {
        if (message.data === 2) throw new Error('no');
        if (acks) await client.ack(message);
      }
    };
    await assert.rejects(throwInLoop(), /^Error: no$/);
    assert.deepEqual(await statesOf(queue), expected);
  }
});

const statesOf = (queue: Queue): Promise<string[]> =>
  Promise.all(['m0', 'm1', 'm2'].map(async (id) => (await queue.partition('a:p').status(id)).state));

const validate = (value: unknown) => (value === 2 ? { issues: [{ message: 'no' }] } : { value: value as number });
const refusesTwo = { '~standard': { version: 1, vendor: 'test', validate } } as const;

for (const each of [true, false]) {
  test(`a payload that the schema refuses loses no earlier ${each ? 'message' : 'batch'} that is unacked`, async () => {
    for (const [acks, expected] of [
      [false, ['leased', 'leased', 'leased']],
      [true, ['completed', 'completed', 'dead']],
    ] as const) {
      const queue = await queueWith(3);
      await queue.configure({ retryLimit: 0 });
      const consumer = client.queue(queue.name, { schema: refusesTwo }).autoAck(false).batch(3).limit(3);
      if (each) await consumer.each().consume((message) => acks && client.ack(message));
      else await consumer.consume((messages) => acks && client.ack(messages));
      assert.deepEqual(await statesOf(queue), expected);
    }
  });
}

test('the return of a cancelled message loses no earlier one that is unacked', async () => {
  const [left, deferred] = [await queueWith(3), await queueWith(3)];
  const cancelLast = ({ name }: Queue) => other.queue(name).partition('a:p').cancel('m2');
  for await (const { data } of left.autoAck(false).batch(3).messages())
    if (data === 2 && (await cancelLast(left))) break;
  const consumer = deferred.autoAck(false).batch(3).limit(3).each();
  await consumer.consume(async ({ data }) => {
    if (data === 2 && (await cancelLast(deferred))) throw new RetryLater(1000);
  });
  for (const queue of [left, deferred]) {
    const again = await queue.batch(3).wait(false).pop();
    assert.deepEqual(
      again.map(({ data }) => data),
      [0, 1],
    );
  }
});

test('a messages() loop is left without a failure after an ack, or after its signal', async () => {
  const queue = await queueWith(2);
  await queue.configure({ retryLimit: 0 });
  for await (const message of queue.messages()) {
    await client.ack(message);
    break;
  }
  const stop = new AbortController();
  for await (const _ of queue.messages({ signal: stop.signal })) {
    stop.abort();
    break;
  }
  const states = ['m0', 'm1'].map(async (id) => (await queue.partition('a:p').status(id)).state);
  assert.deepEqual(await Promise.all(states), ['completed', 'retrying']);
});

test('with a concurrency, a batch handler gets each lane in a call of its own', async () => {
  const queue = await queueWith(16, (n) => `a:${n % 8}`);
  const calls: number[][] = [];
  await queue
    .concurrency(8)
    .limit(16)
    .consume(async (messages) => {
      calls.push(messages.map(({ data }) => data));
      if (messages.length === 2) await until(() => calls.length === 8, 'all lanes run side by side');
    });
  assert.deepEqual(
    calls.sort((a, b) => a[0] - b[0]),
    Array.from({ length: 8 }, (_, n) => [n, n + 8]),
  );
});

test('no message of a dead batch runs again because its nacks exceed a body limit', async (t) => {
  const small = await BrokerProcess.pooled({ env: { LANEMQ_MAX_BODY_BYTES: '65536' } });
  const own = new LaneClient({ url: small.url, logger: null });
  t.after(() => own.close().then(() => small.dispose()));
  const queue = own.queue('q');
  await queue.configure({ retryLimit: 0 });
  await queue.pushMany(Array.from({ length: 600 }, (_, value) => ({ value, partition: `${value % 3}` })));
  const sizes: number[] = [];
  await queue
    .batch(600)
    .partitions(3)
    .limit(600)
    .consume((messages) => {
      sizes.push(messages.length);
      throw new Error('hopeless '.repeat(400));
    });
  const { total, messages } = await small.client.deadLetters({ queue: 'q' });
  assert.deepEqual([sizes, total], [[600], 600]);
  for (const { errorMessage } of messages) assert.match(errorMessage, /hopeless/);
});
