/** A group, once it exists, misses nothing: every request that creates one, crossed with every way to pop. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { Stream } from '@lanemq/client';
import type * as table from '../../packages/broker/src/app/routes.ts';
import { freshName } from '../support/broker-client.ts';
import { brokerModule } from '../support/broker-module.ts';
import { until } from '../support/clock.ts';
import { brokerFor, layouts } from '../support/layouts.ts';

const stage = brokerFor();
const { call, send, push } = stage;
const strict = { prefer: 'handling=strict' };
const partitions = ['old', 'p1', 'p2', 'p3', 'p4'];

/** Each queue is also the namespace of itself. */
async function open(base: object): Promise<string> {
  const queue = freshName('start');
  await call('POST', 'configure', { queue, namespace: queue, options: base });
  return queue;
}

/** The paths that together read the whole queue. */
const pops: Record<string, (queue: string) => string[]> = {
  'GET /api/v1/pop': (queue) => [`pop?namespace=${queue}&`],
  'GET /api/v1/pop/queue/*': (queue) => [`pop/queue/${queue}?`],
  'GET /api/v1/pop/queue/*/partition/*': (queue) => partitions.map((name) => `pop/queue/${queue}/partition/${name}?`),
  'GET /api/v1/pop/queues': (queue) => [`pop/queues?anyOf=${encodeURIComponent(`["${queue}"]`)}&timeout=200&`],
};

type Creator = (queue: string, group: string) => Promise<unknown>;
const seek =
  (place: string, body: object): Creator =>
  (queue, group) =>
    call('POST', `consumer-groups/${group}/queues/${queue}/${place}seek`, body);
const position = (queue: string, consumerGroup: string) => ({
  positions: [{ queue, partition: 'old', consumerGroup, offset: 0 }],
});

const creators: Record<string, Record<string, Creator>> = {
  ...Object.fromEntries(
    Object.entries(pops).map(([route, paths]) => [
      route,
      { 'an empty pop': (queue, group) => call('GET', `${paths(queue).at(-1)}consumerGroup=${group}`) },
    ]),
  ),
  'POST /api/v1/consumer-groups/*/queues/*/seek': {
    'to the beginning': seek('', { toBeginning: true }),
    'to the end': seek('', { toEnd: true }),
    'to an offset': seek('', { offset: 0 }),
    'to a time': seek('', { timestamp: '2020-01-01T00:00:00Z' }),
    'as a replay': seek('', { toBeginning: true, until: '2020-01-01T00:00:00Z' }),
  },
  'POST /api/v1/consumer-groups/*/queues/*/partitions/*/seek': {
    'to the beginning': seek('partitions/old/', { toBeginning: true }),
  },
  'POST /api/v1/transaction': { 'a position': (queue, group) => call('POST', 'transaction', position(queue, group)) },
  'POST /api/v1/transaction/batch': {
    'a position': (queue, group) => call('POST', 'transaction/batch', { transactions: [position(queue, group)] }),
  },
};

it('knows every route that can create a group', async () => {
  const { routes } = await brokerModule<typeof table>('app/routes.js');
  const needGroup = /\/(positions|subscription|pause|resume|give-up|try-now)$/;
  const found = routes
    .map(({ method, path }) => `${method} ${path}`)
    .filter((key) => /^GET \/api\/v1\/pop|^POST \/api\/v1\/(consumer-groups|transaction)/.test(key))
    .filter((key) => !needGroup.test(key));
  assert.deepEqual(found.sort(), Object.keys(creators).sort());
});

async function drain(paths: readonly string[], group: string, headers = {}): Promise<string[]> {
  const found: string[] = [];
  for (const path of paths) {
    for (;;) {
      const { status, body } = await send('GET', `${path}consumerGroup=${group}&autoAck=true`, undefined, headers);
      assert.ok(status < 300, body?.error);
      if (status === 204) break;
      found.push(...body.messages.map(({ data }) => data));
    }
  }
  return found.sort();
}

for (const [layout, base] of Object.entries(layouts)) {
  // A spread queue needs a pop of its own.
  const applies = (route: string): boolean => !('spread' in base && route.endsWith('/pop/queues'));
  describe(layout, () => {
    for (const [route, variants] of Object.entries(creators).filter(([route]) => applies(route))) {
      for (const [variant, creator] of Object.entries(variants)) {
        it(`${route}, ${variant}: every pop gets what is pushed afterwards`, async () => {
          const queue = await open(base);
          // The partition `old` exists, and is empty.
          await push(queue, 'old', 'gone');
          await call('POST', `resources/queues/${queue}/partitions/old/truncate`, { before: 1 });
          const readers = Object.entries(pops)
            .filter(([pop]) => applies(pop))
            .flatMap(([pop, paths]) => [{}, strict].map((headers) => ({ pop, paths, headers, group: freshName('g') })));
          for (const { group } of readers) await creator(queue, group);
          for (const name of partitions) await push(queue, name, name);
          for (const { pop, paths, headers, group } of readers)
            assert.deepEqual(await drain(paths(queue), group, headers), partitions, pop);
        });
      }
    }

    for (const [route, paths] of Object.entries(pops).filter(([route]) => applies(route))) {
      it(`${route}: a strict pop of a new group needs a start, and its refusal stores nothing`, async () => {
        const [queue, group] = [await open(base), freshName('g')];
        await push(queue, 'old', 'old');
        const { status, body } = await send('GET', `${paths(queue)[0]}consumerGroup=${group}`, undefined, strict);
        assert.deepEqual([status, body.code], [400, 'start_required']);
        assert.equal((await send('POST', `consumer-groups/${group}/queues/${queue}/pause`, {})).status, 404);
        assert.deepEqual(await drain(paths(queue), `${group}&subscriptionMode=all`, strict), ['old']);
      });
    }

    it('a seek of an empty queue creates the group, whose lag counts later partitions', async () => {
      const group = stage.sdk.queue(await open(base)).group(freshName('g'));
      await group.seek({ toBeginning: true });
      for (const name of partitions) await push(group.name, name, name);
      const rows = await call('GET', 'consumer-groups');
      assert.equal(rows.find(({ queueName }) => queueName === group.name).totalLag, partitions.length);
    });

    it('the first pop after a seek still chooses conflation', async () => {
      const group = stage.sdk
        .queue(await open(base))
        .group('g')
        .wait(false);
      await group.seek({ toBeginning: true });
      for (const n of [1, 2]) await push(group.name, 'p', n);
      assert.deepEqual(
        (await group.conflation().pop()).map(({ data }) => data),
        [2],
      );
    });

    it('the SDK asks the broker each time whether a group is new', async () => {
      const group = stage.sdk
        .queue(await open(base))
        .group('g')
        .wait(false);
      await group.pop();
      await group.delete();
      await push(group.name, 'p', 1);
      await assert.rejects(group.pop(), {
        code: 'bad_argument',
        message: /^group g is new on queue .*subscriptionMode/,
      });
    });

    it('a nack of a message that a later ack has completed throws', async () => {
      for (const count of [2, 3]) {
        const queue = stage.sdk.queue(await open(base));
        await queue.pushMany(Array.from({ length: count }, (_, value) => ({ value })));
        const [first, second] = await queue.pop();
        await stage.sdk.ack(second);
        await assert.rejects(stage.sdk.ack(first, false), { code: 'conflict', message: /already completed/ });
      }
    });
  });
}

it('a pop of one partition keeps its start, although the queue is missing and the broker restarts', async () => {
  const queue = freshName('start');
  const pop = () => stage.sdk.queue(queue).partition('p').group('g').wait(false).pop();
  assert.deepEqual(await pop(), []);
  await push(queue, 'p', 1);
  await stage.restart();
  assert.equal((await pop()).length, 1);
});

it('a stream has its group once it runs, and writes to the partition that its target names', async (t) => {
  const [source, target] = [stage.sdk.queue(await open({})), stage.sdk.queue(await open({}))];
  const run = await Stream.from(source)
    .to(target.partition('p'))
    .run({ queryId: freshName('copy') });
  t.after(() => run.stop());
  await source.partition('other').push({ n: 1 });
  await until(async () => (await stage.payloads(target.name, 'p'))?.length === 1, 'the output');
});

describe('--compat queen', () => {
  const queen = brokerFor('--compat', 'queen');

  for (const [layout, base] of Object.entries(layouts)) {
    it(`only a strict pop of one partition stores its start: ${layout}`, async () => {
      const queue = await queen.create(base);
      const pop = async (group: string, headers: object) =>
        (await queen.send('GET', `pop/queue/${queue}/partition/p?consumerGroup=${group}`, undefined, headers)).status;
      assert.deepEqual([await pop('theirs', {}), await pop('ours', strict)], [204, 204]);
      await queen.push(queue, 'p', 1);
      assert.deepEqual([await pop('theirs', {}), await pop('ours', strict)], [204, 200]);
    });
  }
});
