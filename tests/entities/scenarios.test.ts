/** The table of scenarios against the TypeScript SDK. packages/python/tests/test_entities.py plays the same table. */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, before, it } from 'node:test';
import { LaneClient } from '@lanemq/client';
import { freshName } from '../support/broker-client.ts';
import { BrokerProcess, repositoryRoot } from '../support/broker-process.ts';

let broker: BrokerProcess;
let client: LaneClient;
before(async () => {
  broker = await BrokerProcess.start();
  client = new LaneClient({ url: broker.url, logger: null });
});
after(async () => {
  await client.close();
  await broker.dispose();
});

/** By the first field of a step. */
function callsOn(queue) {
  const a = queue.partition('a');
  const condition = ({ expectedOffset }) => (expectedOffset === undefined ? {} : { expectedOffset });
  const seen = { last: null, since: null };
  return {
    configure: async (step) => void (await queue.configure(step.configure)),
    delete: async () => void (await a.delete()),
    truncate: async (step) => (await a.truncate({ before: step.truncate })).messages,
    seek: async ({ seek }) => void (await a.group(seek.group).seek({ offset: seek.offset })),
    commit: async (step) => void (await client.transaction().push(a, step.commit[0], condition(step)).commit()),
    async push(step) {
      const entries = step.push.map((value) => ({ value }));
      return (await a.pushMany(entries, condition(step))).map(({ offset }) => offset);
    },
    async fetch({ fetch: { after, ...options } }) {
      const read = await queue.fetch('a', after ? { after: { a: seen.last } } : options);
      const { records, nextOffset, restarted = false } = read.get('a');
      seen.last = records.at(-1) ?? seen.last;
      return { data: records.map(({ payload }) => payload), nextOffset, restarted };
    },
    async missed({ missed: offset }) {
      const told = [];
      const read = await queue.fetch('a', { offsets: { a: offset }, onMissed: (...facts) => told.push(...facts) });
      return [...told, ...read.get('a').records.map(({ payload }) => payload)];
    },
    async changedSince() {
      const { partitions, reset, safeTime } = await queue.changedSince(seen.since);
      seen.since = safeTime;
      return { partitions: partitions.map(({ name }) => name), reset };
    },
    async key({ key, put }) {
      if (put !== undefined)
        await client.kv.of({ queue: queue.name, partition: 'a' }).put('totals', key, put, { forever: true });
      return (await client.kv.of({ queue: queue.name, partition: 'a' }).get('totals', key)).value;
    },
    async follow({ follow, count }) {
      const data = [];
      for await (const { payload } of queue.follow('a', { from: follow })) if (data.push(payload) === count) break;
      return data;
    },
    async consume({ consume: { group, batch, where, failsOn, until } }) {
      const [batches, stop] = [[], new AbortController()];
      const consumer = queue.group(group).subscriptionMode('all').batch(batch);
      const handle = (messages) => {
        const data = messages.map((message) => message.data);
        if (data.includes(failsOn)) throw new Error('bad');
        batches.push(data);
        if (data.includes(until)) stop.abort();
      };
      await (where ? consumer.where(where) : consumer).consume(handle, { signal: stop.signal });
      return batches;
    },
  };
}

const scenarios = JSON.parse(readFileSync(join(repositoryRoot, 'tests/entities/scenarios.json'), 'utf8'));
for (const [name, steps] of Object.entries<object[]>(scenarios)) {
  it(name, async () => {
    const calls = callsOn(client.queue(freshName('orders')));
    for (const step of steps) {
      const given = await calls[Object.keys(step)[0]](step).catch(({ code, nextOffset }) =>
        `${code} ${nextOffset ?? ''}`.trim(),
      );
      assert.deepEqual(given ?? null, step.gives, JSON.stringify(step));
    }
  });
}
