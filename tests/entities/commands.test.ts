/** `entities` of the TypeScript SDK: its cache saves requests, and never changes a result. */
import assert from 'node:assert/strict';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, it } from 'node:test';
import { LaneClient } from '@lanemq/client';
import { freshName } from '../support/broker-client.ts';
import { BrokerProcess } from '../support/broker-process.ts';
import { lanemq } from '../support/cluster/lanemq-command.ts';
import { FaultyProxy } from '../support/faulty-proxy.ts';

let broker: BrokerProcess;
let client: LaneClient;
before(async () => {
  broker = await BrokerProcess.start({ args: ['--shards', '2'] });
  client = new LaneClient({ url: broker.url, logger: null });
});
after(async () => {
  await client.close();
  await broker.dispose();
});

/** The state is the list of events, and `evolve` changes the one that it gets. */
function lists(queue, options = {}) {
  const evolve = (events, event) => {
    events.push(event);
    return events;
  };
  return queue.entities({ initial: [], evolve, ...options });
}

async function history(options = {}) {
  const queue = client.queue(freshName('wallets'));
  await queue.configure({ kind: 'history', ...options });
  return queue;
}

function refuse(): never {
  throw new Error('refused');
}

it('takes one request for a command on a cached entity, in any shard, and evicts the least recently used', async () => {
  const { name } = await history({ spread: true });
  using proxy = await FaultyProxy.start(broker.url);
  await using own = new LaneClient({ url: proxy.url, logger: null });
  const entities = lists(own.queue(name), { cacheSize: 4 });
  const requestsOf = async (ids: string) => {
    const from = proxy.seen.length;
    for (const id of ids) await entities.execute(id, (events) => [events.length]);
    return proxy.seen.slice(from).map(({ path }) => path.split('/').at(-1));
  };
  await requestsOf('abcd');
  assert.deepEqual(await requestsOf('bcda'), Array(4).fill('push'));
  for (const id of 'bcda') await entities.load(id);
  assert.deepEqual(await requestsOf('bcda'), Array(4).fill('push'));
  assert.deepEqual(await requestsOf('eab'), ['fetch', 'push', 'push', 'fetch', 'push']);
});

it('serves consumers and filtered groups of a history, but no task worker', async () => {
  const queue = await history();
  await lists(queue).execute('a', () => [{ n: 1 }, { n: 2 }]);
  const filtered = queue.group('g').where('data.n', '=', 2).subscriptionMode('all');
  assert.deepEqual(
    (await filtered.pop()).map(({ data }) => data),
    [{ n: 2 }],
  );
  const response = await fetch(`${broker.url}/api/v1/pop/queue/${queue.name}`, { headers: { 'lanemq-confirm': '1' } });
  assert.match(await response.text(), /is a history, which refuses task workers/);
  assert.equal((await queue.pop())[0].offset, 0);
});

it('gives each of many racing commands the state before it', async () => {
  const queue = await history();
  const writers = [lists(queue), lists(queue), lists(queue, { cacheSize: 0 })];
  const numbers = Array.from({ length: 30 }, (_, n) => n);
  await Promise.all(numbers.map((n) => writers[n % 3].execute(7, async (events) => [events.length])));
  assert.deepEqual(await writers[0].load('7'), { state: numbers, nextOffset: 30 });
});

it('checks a cached state on which a command throws or does nothing', async () => {
  const queue = await history();
  const [mine, other] = [lists(queue), lists(queue)];
  await mine.load('a');
  await other.execute('a', () => ['opened']);
  assert.equal((await mine.execute('a', (events) => (events.length > 0 ? ['booked'] : refuse()))).nextOffset, 2);
  await other.execute('a', () => ['closed']);
  assert.equal((await mine.execute('a', (events) => (events.includes('closed') ? ['seen'] : undefined))).nextOffset, 4);
  await assert.rejects(mine.execute('a', refuse, { transactionId: 'new' }), /refused/);
  await assert.rejects(
    mine.execute('a', () => ({ type: 'booked' })),
    { code: 'bad_argument' },
  );
  await assert.rejects(
    lists(client.queue(freshName('missing'))).execute('a', refuse, { transactionId: 'new' }),
    /refused/,
  );
});

it('reports a repeated command as a duplicate, whatever it decides the second time', async () => {
  const queue = await history();
  const [mine, stale] = [lists(queue), lists(queue)];
  await stale.load('a');
  const options = { transactionId: 'command' };
  const { position, ...first } = await mine.execute('a', () => [1, 2], options);
  assert.deepEqual(first, { state: [1, 2], nextOffset: 2, duplicate: false });
  for (const decide of [() => [1, 2], () => [3, 4], () => [], refuse])
    for (const entities of [stale, mine, lists(queue)]) {
      // A repeat that sends no events learns no position.
      const repeat = { position, ...(await entities.execute('a', decide, options)) };
      assert.deepEqual(repeat, { ...first, position, duplicate: true });
    }
});

it('stores a command once when its response is lost', async () => {
  const { name } = await history();
  using proxy = await FaultyProxy.start(broker.url);
  await using own = new LaneClient({ url: proxy.url, logger: null });
  let pushes = 0;
  proxy.faultOf = ({ path }) => (path.endsWith('/push') && pushes++ === 0 ? 'drop-response' : 'none');
  const entities = lists(own.queue(name));
  for (const state of [[0], [0, 1]])
    assert.deepEqual((await entities.execute('a', ({ length }) => [length])).state, state);
  assert.equal(pushes, 3);
});

it('lets nobody change a cached state, and evolves events as they are stored', async () => {
  const queue = await history();
  const entities = lists(queue);
  const { state } = await entities.execute('a', (events) => {
    events.push('changed by decide');
    return [new Date(0)];
  });
  state.push('changed by the caller');
  (await entities.load('a')).state.push('changed by a reader');
  assert.deepEqual((await entities.execute('a', () => [1])).state, ['1970-01-01T00:00:00.000Z', 1]);
  assert.deepEqual((await entities.load('b')).state, []);
  await assert.rejects(
    queue.entities({ initial: 0, evolve: refuse }).execute('b', () => [1]),
    /refused/,
  );
  assert.equal((await entities.load('b')).nextOffset, 0);
});

it('keeps maps, sets and shared references in a state, and the class of one that it cannot copy', async () => {
  const queue = await history();
  const item = { at: new Date(0), tags: new Set() };
  const evolve = (state, tag) => {
    state.byId.get(1).tags.add(tag);
    return state;
  };
  const plain = queue.entities({ initial: { item, byId: new Map([[1, item]]) }, evolve });
  class Counter {
    #count = 0;
    add(): this {
      this.#count++;
      return this;
    }
    get count(): number {
      return this.#count;
    }
  }
  const add = (counter: Counter) => counter.add();
  assert.throws(() => queue.entities({ initial: new Counter(), evolve: add }), /pass a function/);
  const counters = queue.entities({ initial: () => new Counter(), evolve: add });
  for (let n = 0; n < 2; n++) await counters.execute('a', ({ count }) => [count]);
  await plain.load('a');
  assert.deepEqual((await plain.execute('a', () => [2])).state.item, { at: new Date(0), tags: new Set([0, 1, 2]) });
});

it('reads a history of several pages, and past a record that fills one', async () => {
  const queue = await history();
  const entities = queue.entities({ initial: 0, evolve: (count) => count + 1 });
  await queue.partition('a').pushMany(Array.from({ length: 10_500 }, (_, value) => ({ value })));
  await queue.partition('a').push('x'.repeat(8 * 1024 * 1024));
  assert.equal((await entities.load('a')).state, 10_501);
  await queue.partition('a').push(1);
  assert.equal((await entities.load('a')).state, 10_502);
});

/** Two caches of one entity. Each must give the same state: one to a reader, and one to a command. */
async function cachesOf(queue) {
  const [reader, writer] = [lists(queue), lists(queue)];
  await writer.execute('a', () => ['last']);
  await reader.load('a');
  return async (expected: unknown[]) => {
    assert.deepEqual((await reader.load('a')).state, expected);
    assert.deepEqual((await writer.execute('a', (events) => [events])).state, [...expected, expected]);
  };
}

it('forgets what a truncation has erased, and a queue that was created again', async () => {
  const queue = await history({ spread: true });
  await queue.partition('a').push('erased');
  let check = await cachesOf(queue);
  await queue.partition('a').truncate({ before: 1 });
  await check(['last']);
  check = await cachesOf(queue);
  await queue.partition('a').truncate({ before: 4 });
  await check([]);
  await queue.delete();
  check = await cachesOf(queue);
  await queue.delete();
  await queue.partition('a').push('other');
  await check(['other']);
});

it('forgets an event that a restore has lost, although another has its offset', async (t) => {
  const root = await mkdtemp(join(tmpdir(), 'lanemq-commands-'));
  let own = await BrokerProcess.start();
  t.after(() => own.dispose().then(() => rm(root, { recursive: true })));
  await using connected = new LaneClient({ url: own.url, logger: null });
  const queue = connected.queue('wallets');
  await queue.partition('a').push('first');
  await lanemq(['backup', '--data', own.dataFolder, '--to', join(root, 'backup')]);
  const check = await cachesOf(queue);
  await lanemq(['restore', '--from', join(root, 'backup'), '--data', join(root, 'data')]);
  const port = Number(new URL(own.url).port);
  await own.dispose();
  own = await BrokerProcess.start({ dataFolder: join(root, 'data'), port });
  await queue.partition('a').push('other');
  await check(['first', 'other']);
});

it('gives no state that lacks an event which a repair has lost', async () => {
  const queue = client.queue(freshName('repaired'));
  const lane = queue.partition('a');
  for (const event of [0, 'kept']) await lane.push(event);
  // This is how a repair leaves it.
  await lane.push(0, { transactionId: 'lost' });
  await lane.cancel('lost');
  const lost = { code: 'messages_missed', message: /lost its event at offset 2/ };
  await assert.rejects(lists(queue).load('a'), lost);
  await assert.rejects(
    lists(queue).execute('a', () => ['new']),
    lost,
  );
  await lane.push('snapshot');
  await lane.truncate({ before: 3 });
  assert.deepEqual(await lists(queue).load('a'), { state: ['snapshot'], nextOffset: 4 });
});

it('refuses an evolve or initial that is async, and stores nothing', async () => {
  const queue = await history();
  for (const options of [{ evolve: async () => [] }, { evolve: async () => refuse() }, { initial: async () => [] }]) {
    const command = lists(queue, options).execute('a', () => [1]);
    await assert.rejects(command, { code: 'bad_argument', message: /cannot be async/ });
  }
  assert.equal((await lists(queue).load('a')).nextOffset, 0);
});
