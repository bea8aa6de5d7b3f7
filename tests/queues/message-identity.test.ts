/** A message is a duplicate only of itself, by whichever way it enters a partition. */
import assert from 'node:assert/strict';
import { globSync, readFileSync } from 'node:fs';
import { describe, it } from 'node:test';
import { repositoryRoot } from '../support/broker-process.ts';
import { until } from '../support/clock.ts';
import { brokerFor, layouts } from '../support/layouts.ts';

const stage = brokerFor();
const { call, send, create, push, payloads } = stage;
const id = 'order-9137';

const linkOf = (source: string, queue: string, offset = 0, transactionId = id) => ({
  type: 'link',
  queue,
  partition: 'p',
  from: { queue: source, partition: 'p', offset, transactionId },
});
const transact = (...operations: object[]) => call('POST', 'transaction', { operations });
const timerOf = (queue: string, partition: string, more = {}) => ({
  op: 'schedule',
  queue,
  partition,
  timerKey: 'reminder',
  delayMs: 0,
  payload: btoa(JSON.stringify(partition)),
  ...more,
});

async function fill(a: string, b: string): Promise<void> {
  await push(a, 'p', 'A', id);
  await push(b, 'p', 'B', id);
}

/**
 * By the file that plans the appends. Each way brings the messages of the queues `a` and `b`, which have one ID, into the
 * partition `p` of a queue, and returns that.
 */
const ways: Record<string, Record<string, (a: string, b: string, base: object) => Promise<string>>> = {
  'runtime/links/push-fan-out.ts': {
    async 'a reading queue'(a, b, base) {
      const reader = await create({ ...base, from: [a, b] });
      await fill(a, b);
      return reader;
    },
    async 'one push to both sources'(a, b, base) {
      const reader = await create({ ...base, from: [a, b] });
      const item = { partition: 'p', transactionId: id };
      await call('POST', 'push', {
        items: [
          { ...item, queue: a, payload: 'A' },
          { ...item, queue: b, payload: 'B' },
        ],
      });
      return reader;
    },
    async 'two routes for one of them'(a, b, base) {
      const reader = await create({ ...base, from: [a, b, await create({ ...base, from: a })] });
      await fill(a, b);
      return reader;
    },
  },
  'runtime/links/backfills.ts': {
    async 'a backfill'(a, b, base) {
      await fill(a, b);
      return await create({ ...base, from: [a, b], start: 'all' });
    },
    async 'a backfill with two routes for one of them'(a, b, base) {
      const copy = await create({ ...base, from: a });
      await fill(a, b);
      return await create({ ...base, from: [a, b, copy], start: 'all' });
    },
    async 'an added source'(a, b, base) {
      const queue = await create({ ...base, from: a });
      await fill(a, b);
      await call('POST', 'configure', { queue, options: { from: [a, b], start: 'all' } });
      return queue;
    },
  },
  'core/transaction.ts': {
    async 'links that are repeated'(a, b, base) {
      const target = await create(base);
      await fill(a, b);
      const duplicates: boolean[] = [];
      for (const source of [a, b, a, b]) duplicates.push((await transact(linkOf(source, target))).results[0].duplicate);
      assert.deepEqual(duplicates.map(Boolean), [false, false, true, true]);
      return target;
    },
    async 'links of one transaction'(a, b, base) {
      const target = await create(base);
      await fill(a, b);
      await transact(linkOf(a, target), linkOf(b, target), linkOf(a, target));
      return target;
    },
    async 'a push after a link'(a, b, base) {
      const target = await create(base);
      await fill(a, b);
      await transact(linkOf(a, target));
      const statuses: string[] = [];
      for (const payload of ['A', 'B', 'B']) statuses.push((await push(target, 'p', payload, id))[0].status);
      assert.deepEqual(statuses, ['duplicate', 'queued', 'duplicate']);
      await transact(linkOf(a, target));
      return target;
    },
    async 'a push that is repeated after a link'(a, b) {
      const [first] = await push(a, 'p', 'A', id);
      await push(b, 'p', 'B', id);
      await transact(linkOf(b, a));
      assert.deepEqual(await push(a, 'p', 'A', id), [{ ...first, status: 'duplicate' }]);
      return a;
    },
    async 'a link that takes a second route later'(a, b, base) {
      const detour = await create(base);
      const reader = await create({ ...base, from: [a, b, detour] });
      await fill(a, b);
      await transact(linkOf(a, detour));
      return reader;
    },
    async 'a link beside a pushed message'(a, b) {
      await fill(a, b);
      await transact(linkOf(b, a), linkOf(a, a));
      return a;
    },
  },
  'runtime/changes/replay.ts': {
    async 'a redrive to another queue'(a, b, base) {
      const queue = await create(base);
      await fill(a, b);
      for (const source of [a, b]) {
        await stage.broker.client.ack(await stage.broker.client.pop(source), 'dlq');
        const [letter] = (await stage.broker.client.deadLetters({ queue: source })).messages;
        await call('POST', `dlq/${letter.id}/replay`, { queue, toAllGroups: true });
      }
      return queue;
    },
  },
};

/** Their IDs are the producer's own keys, and have tests of their own below. */
const direct = ['runtime/changes/message-operations.ts', 'runtime/changes/timer-firing.ts'];

it('knows every way by which a message enters a partition', () => {
  const cwd = `${repositoryRoot}packages/broker/src`;
  const planners = globSync('**/*.ts', { cwd }).filter((file) =>
    /new (PushDecider|LinkPlan)\(/.test(readFileSync(`${cwd}/${file}`, 'utf8')),
  );
  assert.deepEqual(planners.sort(), [...Object.keys(ways), ...direct].sort());
});

/** Acks each delivery twice, by ID alone, and dead-letters `failing`. */
async function consume(queue: string, query: string, failing?: string): Promise<unknown[]> {
  const seen: unknown[] = [];
  for (;;) {
    const { messages = [] } = (await call('GET', `pop/queue/${queue}?subscriptionMode=all&${query}`)) ?? {};
    if (messages.length === 0) return seen;
    for (const message of messages) {
      seen.push(message.data);
      const status = message.data === failing ? 'dlq' : 'completed';
      for (const _ of [1, 2]) assert.equal((await stage.broker.client.ackOne(message, status)).success, true);
    }
  }
}

for (const [layout, base] of Object.entries(layouts)) {
  describe(layout, () => {
    for (const [name, way] of Object.values(ways).flatMap(Object.entries)) {
      it(`two messages with one ID both arrive, each once: ${name}`, async () => {
        const queue = await way(await create(base), await create(base), base);
        await until(
          async () => (await call('GET', `resources/queues/${queue}`)).route?.catchingUp !== true,
          'backfill',
        );
        assert.deepEqual(await payloads(queue, 'p'), ['A', 'B']);
        assert.deepEqual(await consume(queue, 'consumerGroup=plain', 'B'), ['A', 'B']);
        assert.deepEqual(await consume(queue, 'consumerGroup=filtered&where=partition%3D%27p%27'), ['A', 'B']);
        const { messages } = await stage.broker.client.deadLetters({ queue, consumerGroup: 'plain' });
        assert.deepEqual(
          messages.map(({ data }) => data),
          ['B'],
        );
        await call('POST', `dlq/${messages[0].id}/replay`, { toAllGroups: false });
        assert.deepEqual(await consume(queue, 'consumerGroup=plain'), ['B']);
      });
    }

    it('a source that was created again is read from its start, once, also by the readers of the reader', async () => {
      const [source, other] = [await create(base), await create(base)];
      const configuration = { options: { ...base, from: [source, other], start: 'all' } };
      const queue = await create(configuration.options);
      const next = await create({ ...base, from: queue });
      await push(other, 'p', 'kept');
      await push(source, 'p', 'old', id);
      await call('DELETE', `resources/queues/${source}?force=true`);
      await call('POST', 'configure', { queue: source, options: base });
      await push(source, 'p', 'early', id);
      for (const _ of [1, 2]) await call('POST', 'configure', { queue, ...configuration });
      await push(source, 'p', 'late');
      await until(async () => !(await call('GET', `resources/queues/${queue}`)).route.catchingUp, 'backfill');
      for (const reader of [queue, next])
        assert.deepEqual(await consume(reader, 'consumerGroup=g'), ['kept', 'early', 'late']);
    });

    for (const encryptionEnabled of [false, true]) {
      it(`a conditional append is a duplicate only of itself (encrypted: ${encryptionEnabled})`, async () => {
        const queue = stage.sdk.queue(await create({ ...base, encryptionEnabled })).partition('p');
        const append = (expectedOffset: number, ...entries: object[]) =>
          queue.pushMany(entries, { expectedOffset }).then(
            (results) => results.map(({ status }) => status).join(' '),
            ({ code }) => code,
          );
        const [command, snapshot] = [{ value: 'opened', transactionId: 'w-0' }, { value: 'snapshot' }];
        assert.equal(await append(0, command, snapshot), 'queued queued');
        assert.equal(await append(0, { ...command, value: 'rival' }), 'offset_conflict');
        assert.equal(await append(0, { ...command, headers: { type: 'rival' } }), 'offset_conflict');
        assert.equal(await append(0, command, { value: 'another' }), 'offset_conflict');
        assert.equal(await append(0, { ...command, headers: { traceparent: 'another' } }), 'duplicate');
        assert.equal(await append(0, command, snapshot), 'duplicate duplicate');
        assert.equal(await append(2, command, { value: 'new snapshot' }), 'duplicate duplicate');
        assert.equal(await append(2, snapshot, command), 'conflict');
        const commit = (value: string) =>
          stage.sdk.transaction().push(queue, value, { transactionId: 'w-0', expectedOffset: 0 }).commit();
        await assert.rejects(commit('rival'), { reason: 'offset_conflict' });
        await assert.rejects(commit('opened'), { reason: 'duplicate' });
        assert.deepEqual(await payloads(queue.name, 'p'), ['opened', 'snapshot']);
      });
    }

    for (const route of ['timers', 'transaction']) {
      it(`the timer of another partition is not replaced: ${route}`, async () => {
        const queue = await create(base);
        const schedule = (partition: string) => {
          const timers = [timerOf(queue, partition, { delayMs: 3_600_000 })];
          return send('POST', route, route === 'timers' ? { operations: timers } : { timers });
        };
        const statuses = [await schedule('anna'), await schedule('anna'), await schedule('ben')].map((it) => it.status);
        assert.deepEqual(statuses, [200, 200, 'spread' in base ? 200 : 409]);
        const partitions = (await call('GET', `timers/${queue}`)).rows.map(({ partition }) => partition);
        assert.deepEqual(partitions.sort(), 'spread' in base ? ['anna', 'ben'] : ['anna']);
      });
    }
  });
}

for (const start of ['now', 'all']) {
  it(`partitionBy keeps messages of two partitions with one ID (start: ${start})`, async () => {
    const source = await create({});
    const options = { from: source, partitionBy: 'data.to', start };
    const early = start === 'now' ? await create(options) : null;
    for (const partition of ['a', 'b']) await push(source, partition, { to: 'p', partition }, id);
    const reader = early ?? (await create(options));
    for (const expected of ['a', 'b']) {
      const messages = await stage.broker.client.pop(reader);
      assert.deepEqual(
        messages.map(({ data }) => data.partition),
        [expected],
      );
      await stage.broker.client.ack(messages);
    }
  });
}

it('repeats and rivals are told apart after a restart', async () => {
  const [a, b, target] = [await create({}), await create({}), await create({})];
  await fill(a, b);
  await transact(linkOf(a, target));
  await transact(linkOf(b, target));
  await stage.restart();
  await transact(linkOf(a, target), linkOf(b, target));
  assert.deepEqual(await payloads(target, 'p'), ['A', 'B']);
  const append = (value: string) =>
    stage.sdk.queue(a).partition('p').push(value, { transactionId: id, expectedOffset: 0 });
  await assert.rejects(append('rival'), { code: 'offset_conflict' });
  assert.equal((await append('A')).status, 'duplicate');
});

it('a message that a later one hides from the index is found on disk', async () => {
  const [a, b, detour] = [await create({}), await create({}), await create({})];
  const reader = await create({ from: [a, b, detour] });
  await fill(a, b);
  await transact(linkOf(b, a));
  await stage.restart();
  await transact(linkOf(a, detour));
  const [{ status, offset }] = await push(a, 'p', 'A', id);
  assert.deepEqual([status, offset], ['duplicate', 0]);
  assert.equal((await push(detour, 'p', 'C', id))[0].status, 'queued');
  assert.deepEqual(await payloads(reader, 'p'), ['A', 'B', 'C']);
});

describe('--compat queen', () => {
  const queen = brokerFor('--compat', 'queen');

  it('a reading queue deduplicates by ID, as Queen MQ documents', async () => {
    const from = [await queen.create({}), await queen.create({})];
    const reader = await queen.create({ from });
    for (const queue of from) await queen.push(queue, 'p', queue, id);
    assert.deepEqual(await queen.payloads(reader, 'p'), [from[0]]);
  });

  it("a timer and a link have Queen MQ's effect, except for LaneClient", async () => {
    const [a, b, target] = [await queen.create({}), await queen.create({}), await queen.create({})];
    for (const partition of ['anna', 'ben'])
      await queen.call('POST', 'timers', { operations: [timerOf(target, partition, { delayMs: 3_600_000 })] });
    const own = queen.sdk.queue(target).partition('p');
    await assert.rejects(queen.sdk.timers.schedule(own, 'reminder', 1, { delay: '1h' }), { code: 'conflict' });
    for (const queue of [a, b]) await queen.push(queue, 'p', queue, id);
    await queen.call('POST', 'transaction', { operations: [linkOf(a, target), linkOf(b, target)] });
    assert.deepEqual(await queen.payloads(target, 'p'), [a]);
    await queen.sdk.transaction().link(own, linkOf(b, target).from).commit();
    assert.deepEqual(await queen.payloads(target, 'p'), [a, b]);
  });
});
