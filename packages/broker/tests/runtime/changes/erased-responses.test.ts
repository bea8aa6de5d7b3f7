/** A retry does not get a recorded response that shows erased data, and is not applied again. Other retries are not affected. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { HttpMachine } from '../../simulation/links/http-machine.ts';

const marker = 'anna-secret';
type Request = [method: string, path: string, body?: object];

const keyOf = (partition: string) => ({ ns: { name: 'n', queue: 'q', partition }, key: 'k' });

async function storeKey(broker: HttpMachine, partition: string): Promise<object[]> {
  await broker.call('POST', 'kv', [{ op: 'put', ...keyOf(partition), value: marker, forever: true }]);
  return [
    { op: 'get', ...keyOf(partition) },
    { op: 'incr', ...keyOf(partition), key: 'count', delta: 1, forever: true },
  ];
}

async function deadLetter(broker: HttpMachine, partition: string) {
  await broker.ack(await broker.pop(`q/partition/${partition}`), () => 'dlq');
  return (await broker.deadLetters('q')).find((letter) => letter.partition === partition) ?? assert.fail('no letter');
}

/** Each stores the marker in a partition, and returns a write whose response shows it. */
const writes: Record<string, (broker: HttpMachine, partition: string) => Promise<Request>> = {
  'a call on keys': async (broker, partition) => ['POST', 'kv', await storeKey(broker, partition)],
  'a transaction': async (broker, partition) => ['POST', 'transaction', { kv: await storeKey(broker, partition) }],
  async 'a failed condition'(broker, partition) {
    await storeKey(broker, partition);
    return ['POST', 'kv', [{ op: 'putIfAbsent', ...keyOf(partition), value: 1, forever: true }]];
  },
  async 'the cancellation of a timer'(broker, partition) {
    const timer = { queue: 'q', partition, timerKey: `t-${partition}` };
    await broker.call('POST', 'timers', {
      operations: [{ op: 'schedule', ...timer, txn: marker, payload: 'MQ==', delayMs: 900_000 }],
    });
    return ['POST', 'timers', { operations: [{ op: 'cancel', ...timer }] }];
  },
  'a replay': async (broker, partition) => ['POST', `dlq/${(await deadLetter(broker, partition)).id}/replay`, {}],
};

const erasures: Record<string, Request> = {
  partition: ['DELETE', 'resources/queues/q/partitions/a:1'],
  account: ['DELETE', 'resources/queues/q/accounts/a'],
  queue: ['DELETE', 'resources/queues/q'],
  truncation: ['POST', 'resources/queues/q/partitions/a:1/truncate', { before: 1, force: true }],
};

async function start(shards: number): Promise<HttpMachine> {
  const broker = await new HttpMachine(shards).start();
  await broker.configure('q', { accountSeparator: ':' });
  const items = ['a:1', 'b:1'].map((partition) => ({ queue: 'q', partition, transactionId: marker, payload: 1 }));
  await broker.call('POST', 'push', { items });
  return broker;
}

async function record(broker: HttpMachine, [method, path, body]: Request, key: string) {
  const send = () => broker.send(method, path, body, key);
  const first = await send();
  assert.match(JSON.stringify(first), new RegExp(marker));
  return { send, first };
}

for (const shards of [1, 3]) {
  for (const [name, write] of Object.entries(writes)) {
    for (const [kind, erasure] of Object.entries(erasures)) {
      // A truncation leaves keys and timers.
      if (kind === 'truncation' && name !== 'a replay') continue;
      it(`${name} is not replayed after the erasure: ${kind} (shards: ${shards})`, async () => {
        const broker = await start(shards);
        const erased = await record(broker, await write(broker, 'a:1'), 'a');
        const other = await record(broker, await write(broker, 'b:1'), 'b');
        await broker.call(...erasure);
        broker.cutPower();
        await broker.start();
        const retried = await erased.send();
        assert.doesNotMatch(JSON.stringify(retried), new RegExp(marker));
        // The retry for a deleted spread queue may reach another shard, which finds no such queue.
        if (kind !== 'queue' || shards === 1)
          assert.deepEqual([retried.status, retried.body.code], [409, 'request_expired']);
        if (kind !== 'queue') assert.deepEqual(await other.send(), other.first);
      });
    }
  }
}

it('the keys of a partition without messages are not replayed after its deletion', async () => {
  const broker = await start(1);
  const { send, first } = await record(broker, ['POST', 'kv', await storeKey(broker, 'c:1')], 'c');
  assert.deepEqual(await send(), first);
  await broker.call('DELETE', 'resources/queues/q/partitions/c:1');
  assert.equal((await send()).body.code, 'request_expired');
});

it('a dead letter that an operator moves is a new message of its destination, and is erased with that', async () => {
  const broker = await start(1);
  const { id } = await deadLetter(broker, 'a:1');
  await broker.call('POST', `dlq/${id}/replay`, { queue: 'repairs' });
  await broker.call(...erasures['partition']);
  const stored = async () =>
    (await broker.call<{ messages: { transactionId: string }[] }>('GET', 'messages?queue=repairs')).messages;
  assert.deepEqual(
    (await stored()).map(({ transactionId }) => transactionId),
    [`dlq:${id}`],
  );
  await broker.call('DELETE', 'resources/queues/repairs/partitions/a:1');
  assert.deepEqual(await stored(), []);
});

it('the keys of a partition without messages are replayed after the deletion of another partition', async () => {
  const broker = await start(1);
  const { send, first } = await record(broker, ['POST', 'kv', await storeKey(broker, 'c:1')], 'c');
  await broker.call(...erasures['partition']);
  assert.deepEqual(await send(), first);
});

it('the deletion of a partition that has only keys leaves the others in their queue', async () => {
  const broker = await start(1);
  const count = async () =>
    (await broker.call<{ partitionsTotal: number }>('GET', 'resources/queues/q')).partitionsTotal;
  await broker.call('POST', 'push', { items: [{ queue: 'q', partition: 'a:1', payload: 1 }] });
  await storeKey(broker, 'c:1');
  const before = await count();
  await broker.call('DELETE', 'resources/queues/q/partitions/c:1');
  assert.ok(before > 0);
  assert.equal(await count(), before);
});
