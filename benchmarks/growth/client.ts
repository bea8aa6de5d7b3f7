/** The workloads of `lanemq/client`. */
import { type Message, type QueueBuilder, Stream } from '@lanemq/client';
import { atOnce, constant, type Fixtures, inTurn, linear, range, read, until, type Workload } from './workload.ts';

type Shape = Parameters<Fixtures['messages']>[0];

/** Measures `work` on `n` stored messages. */
const stored =
  (shape: Shape, work: (data: Fixtures) => Promise<unknown>, fields = {}): Workload['prepare'] =>
  async (data) => {
    await data.messages(shape, fields);
    return () => work(data);
  };

const direct =
  (work: (data: Fixtures) => Promise<unknown>): Workload['prepare'] =>
  async (data) =>
  () =>
    work(data);

const consume = async (queue: QueueBuilder, count: number): Promise<void> => {
  await queue
    .subscriptionMode('all')
    .each()
    .concurrency(10)
    .limit(count)
    .consume(() => {});
};

async function popAll({ queue, n }: Fixtures): Promise<Message[]> {
  const messages: Message[] = [];
  while (messages.length < n) messages.push(...(await queue.batch(1000).partitions(64).pop()));
  return messages;
}

export const clientWorkloads: readonly Workload[] = [
  linear(
    'QueueBuilder.push',
    'at once, to one partition',
    // A smaller size fits into V8's young generation, so only the larger one would pay for garbage collection.
    20_000,
    direct(({ queue, all }) => atOnce(all, (n) => queue.push(n))),
  ),
  linear(
    'QueueBuilder.push',
    'buffered, to n partitions',
    2000,
    direct(({ queue, all }) => atOnce(all, (n) => queue.partition(n).buffer().push(n))),
  ),
  linear(
    'QueueBuilder.pushMany',
    'to n partitions',
    2000,
    direct((data) => data.messages('wide')),
  ),
  linear(
    'QueueBuilder.pushTexts',
    'delayed, to one partition',
    2000,
    direct(({ queue, all }) =>
      Promise.resolve(queue.pushTexts(all.map((n) => ({ value: `${n}`, delayMs: 3_600_000 })))),
    ),
  ),
  linear(
    'QueueCalls.consume',
    'n partitions',
    2000,
    stored('wide', ({ queue, n }) => consume(queue, n)),
  ),
  linear(
    'QueueCalls.consume',
    'with a filter',
    2000,
    stored('wide', ({ queue, n }) => consume(queue.group('g').where('data.n >= 0'), n)),
  ),
  linear(
    'QueueCalls.readFrom',
    'a backfill',
    1000,
    stored('wide', async ({ client, name, queue, n }) => {
      await client.queue(`${name}-reader`).readFrom(queue, { start: 'all' });
      await consume(client.queue(`${name}-reader`), n);
    }),
  ),
  linear(
    'QueueCalls.messages',
    'one partition',
    2000,
    stored('deep', ({ queue, n }) => read(queue.messages(), n)),
  ),
  linear(
    'QueueCalls.pop BrokerClient.renew BrokerClient.ack',
    'n leases at a time',
    500,
    stored('wide', async (data) => {
      const messages = await popAll(data);
      await data.client.renew(messages);
      await data.client.ack(messages);
    }),
  ),
  linear(
    'BrokerClient.ack',
    'one by one, of one lease',
    100,
    stored('deep', async (data) => inTurn(await popAll(data), (message) => data.client.ack(message))),
  ),
  linear(
    'Transaction.commit',
    'n acks and pushes in one',
    50,
    stored('wide', async (data) => {
      const transaction = data.client.transaction();
      for (const message of await popAll(data))
        transaction.ack(message).push(data.queue, 1, { partition: message.partition });
      await transaction.commit();
    }),
  ),
  linear(
    'Transaction.commit',
    'n at once',
    500,
    direct(({ client, queue, all }) =>
      atOnce(all, (n) =>
        client
          .transaction()
          .push(queue, n, { partition: `p${n}` })
          .commit(),
      ),
    ),
  ),
  linear(
    'QueueCalls.changedSince QueueCalls.fetch QueueCalls.fetchOffsets',
    'n partitions',
    1000,
    stored('wide', async ({ queue }) => {
      const names = (await queue.changedSince()).partitions.map(({ name }) => name);
      await queue.fetch(names);
      await queue.fetchOffsets(names.map((partition) => ({ partition, timestamp: 1 })));
    }),
  ),
  linear(
    'LaneClient.feed',
    'n partitions',
    1000,
    stored('wide', ({ client, queue }) => read(client.feed({ queues: [queue.name], follow: false }))),
  ),
  linear(
    'Entities.load Entities.execute',
    'one entity of n events, and n commands',
    200,
    stored('deep', async ({ queue, n }) => {
      const entities = queue.entities({ initial: 0, evolve: (count) => count + 1 });
      await entities.load('p');
      await Promise.all(Array.from({ length: n }, (_, i) => entities.execute(`e${i}`, () => [i])));
    }),
  ),
  linear(
    'QueueCalls.follow',
    'one partition',
    2000,
    stored('deep', ({ queue, n }) => read(queue.follow('p', { from: 'all' }), n)),
  ),
  linear(
    'JobCalls.statuses',
    'of one partition of delayed messages',
    1000,
    stored(
      'deep',
      ({ client, name, all }) => client.jobs.statuses(all.map((n) => ({ queue: name, partition: 'p', id: `m${n}` }))),
      { delayMs: 3_600_000 },
    ),
  ),
  linear('DeadLetterQueue.redrive', 'n dead letters', 1000, async (data) => {
    await data.deadLetters();
    return async () => [await data.queue.dlq().redrive(), await consume(data.queue, data.n)];
  }),
  linear(
    'KeyValue.put KeyValue.get KeyValue.incr KeyValue.list KeyValue.delete',
    'n keys at once',
    1000,
    direct(async (data) => {
      const {
        client: { kv },
        name,
        all,
      } = data;
      await data.keys();
      await atOnce(all, (n) => Promise.all([kv.get(name, `k${n}`), kv.incr(name, `k${n}`, 1, { ttl: '1h' })]));
      await read(kv.list(name, 'k'), data.n);
      await atOnce(all, (n) => kv.delete(name, `k${n}`));
    }),
  ),
  linear('KeyValue.watch', 'n keys', 1000, async (data) => {
    await data.keys();
    return () => read(data.client.kv.watch(data.name, { prefix: 'k' }), data.n);
  }),
  linear(
    'Lock.run',
    'n locks at once',
    100,
    direct(({ client, name, all }) => atOnce(all, (n) => client.lock(`${name}-${n}`, { ttl: '1m' }).run(() => n))),
  ),
  linear(
    'Lock.run',
    'n callers of one lock',
    20,
    direct(({ client, name, all }) =>
      atOnce(all, (n) => client.lock(name, { ttl: '1m' }).run(() => n, { wait: '5m' })),
    ),
  ),
  linear(
    'Timers.schedule Timers.list Timers.count Timers.cancel',
    'n timers at once',
    1000,
    direct(async (data) => {
      const {
        client: { timers },
        queue,
        all,
      } = data;
      await data.timers();
      await Promise.all([read(timers.list(queue), data.n), timers.count(queue)]);
      await atOnce(all, (n) => timers.cancel(queue, `t${n}`));
    }),
  ),
  linear(
    'Ephemeral.push Ephemeral.pop Ephemeral.ack',
    'n partitions',
    500,
    direct(async ({ client: { ephemeral }, name, all, n }) => {
      await atOnce(all, (each) => ephemeral.push(name, each, { partition: `p${each}` }));
      for (let left = n; left > 0;) {
        const { messages } = await ephemeral.pop(name, { batch: 100 });
        await ephemeral.ack(name, messages);
        left -= messages.length;
      }
    }),
  ),
  linear('QueueV1.enqueue QueueV1.consume', 'n messages', 1000, async ({ client, name, all, n }) => {
    await client.v1(name).ensure();
    const queue = client.v1(name).queue('q');
    await queue.create({ partitions: 4 });
    return async () => {
      await atOnce(all, (value) => queue.enqueue({ key: `k${value}`, seq: value + 1, value }));
      const stop = new AbortController();
      let left = n;
      await queue.consume(() => (--left === 0 ? stop.abort() : undefined), { signal: stop.signal });
    };
  }),
  linear(
    'Stream.run',
    'a window for each of n keys',
    1000,
    stored('wide', async ({ client, queue, name, n }) => {
      const windows = Stream.from(queue.subscriptionMode('all')).windowTumbling({ seconds: 3600 });
      const run = await windows
        .aggregate({ count: () => 1 })
        .to(client.queue(`${name}-sink`))
        .run({ queryId: name });
      await until(() => run.metrics().messagesTotal >= n);
      await run.stop();
    }),
  ),
  constant(
    'QueueBuilder.push QueueCalls.pop',
    '100 times beside n/10 consumers of other queues',
    1000,
    async (data) => {
      const { client, queue, name, signal } = data;
      for (const n of range(data.n / 10))
        void client
          .queue(`${name}-${n}`)
          .consume(() => {}, { signal: AbortSignal.any([signal]) })
          .then();
      await until(async () => (await client.admin.getTenant()).use.parkedPolls >= data.n / 10);
      return () => inTurn(range(100), async (n) => [await queue.push(n), await client.ack(await queue.pop())]);
    },
  ),
];
