/** Generated calls give the same results and the same final state whether they are made concurrently or in turn. */
import assert from 'node:assert/strict';
import { after, before, test } from 'node:test';
import { LaneClient } from '@lanemq/client';
import { freshName } from '../support/broker-client.ts';
import { BrokerProcess, sized } from '../support/broker-process.ts';
import { clock } from '../support/manual-clock.ts';
import { chooseCount, SeededRandom } from '../support/seeded-random.ts';

let broker: BrokerProcess;
let client: LaneClient;
before(async () => {
  broker = await BrokerProcess.pooled({ clock });
  client = new LaneClient({ url: broker.url, logger: null, retry429: { maxAttempts: 1 } });
});
after(async () => {
  await client.close();
  await broker.dispose();
});

type Call = () => Promise<unknown>;
/** Creates its objects under `name`. The same seed must give the same calls. */
type Scenario = (name: string, random: SeededRandom) => Promise<{ calls: Call[]; state: Call }>;

const partitions = ['a', 'b', 'c'];
const times = <Item>(count: number, make: (n: number) => Item) => Array.from({ length: count }, (_, n) => make(n));
const assigned =
  /^(id|message_id|version|ts|updatedAt|expiresAt|createdAt|dueAt|newExpiresAt|leaseId|partitionId|position)$/;

/** Without the names, IDs and times that differ between two runs. */
function masked(value: unknown, name: string): unknown {
  const text = JSON.stringify(value ?? null, (key, part) => {
    if (assigned.test(key)) return undefined;
    return typeof part === 'bigint' ? String(part) : part instanceof Map ? [...part] : part;
  });
  return JSON.parse(text.replaceAll(name, 'NAME').replace(/[0-9a-f]{8}-[0-9a-f-]{27}/g, 'UUID'));
}

function pushes(isBuffered: boolean): Scenario {
  return async (name, random) => {
    const dedupWindowSeconds = random.pick([0, 3600]);
    const plain = client.queue(name);
    await plain.configure({ dedupWindowSeconds });
    const [rekeyed, filtered] = [client.queue(`${name}-rekeyed`), plain.group('odd').where('data.odd', '=', true)];
    await rekeyed.readFrom(plain, { partitionBy: 'data.key' });
    await filtered.wait(false).pop();
    const queue = isBuffered ? plain.buffer({ timeMillis: 60_000 }) : plain;
    // One object of each kind serves every call, as in a loop that reuses them.
    const [value, headers] = [{}, {}];
    const calls = times(40, (n) => {
      const partition = random.chance(5) ? 'x'.repeat(600) : random.pick(partitions);
      const id = random.chance(50) ? random.integer(4) : null;
      const count = random.pick([0, 0, 2]);
      // With a dedup window, the reader keeps the first of two partitions' messages, which have no order.
      const key = dedupWindowSeconds === 0 ? 'k' : `k${partition[0]}`;
      return () => {
        Object.assign(value, { n, key, odd: n % 2 === 1 });
        Object.assign(headers, { n: String(n) });
        const options = { partition, headers, ...(id === null ? {} : { transactionId: `id${id}` }) };
        return count === 0 ? queue.push(value, options) : queue.pushMany(times(count, () => ({ value, partition })));
      };
    });
    const state = async () => {
      await queue.flushBuffer();
      const read = (await rekeyed.fetch(['k', 'ka', 'kb', 'kc'])).values();
      const odd = await filtered.wait(false).partitions(3).batch(200).pop();
      const repeated = await rekeyed.partition('k').wait(false).batch(200).pop();
      return {
        acked: (await client.ack(repeated)).success && (await rekeyed.partition('k').wait(false).pop()).length === 0,
        stored: await plain.fetch(partitions),
        rekeyed: [...read].flatMap(({ records }) => records.map(({ payload }) => payload.n)).sort(),
        odd: partitions.map((partition) =>
          odd.filter((each) => each.partition === partition).map(({ data }) => data.n),
        ),
      };
    };
    const flushed = (call: Call) => () => {
      const result = call();
      return result.then((pushed) => queue.flushBuffer().then(() => pushed));
    };
    return { calls: isBuffered ? calls.map(flushed) : calls, state };
  };
}

const keys: Scenario = async (name, random) => {
  await client.queue(name).configure({ spread: true });
  const forever = { forever: true };
  const scopes = [null, { queue: name, partition: 'a' }, { queue: name, partition: 'b' }];
  const storeOf = (scope) => (scope === null ? client.kv : client.kv.of(scope));
  const names = ['k1', 'k2', 'other'];
  const value = {};
  let last = '';
  const calls = times(60, (n) => {
    const scope = random.chance(4) ? { queue: `${name}-missing`, partition: 'a' } : random.pick(scopes);
    const key = random.pick(names);
    const kinds = {
      get: (kv) => kv.get(name, key),
      getMany: (kv) => kv.getMany(name, names),
      getPrefix: (kv) => kv.getPrefix(name, 'k'),
      put: (kv) => kv.put(name, key, Object.assign(value, { n }), forever),
      putNumber: (kv) => kv.put(name, key, n, forever),
      putTooLarge: (kv) => kv.put(name, key, 'x'.repeat(70_000), forever),
      putNew: (kv) => kv.put(name, key, Object.assign(value, { n }), { ...forever, expect: 0 }),
      putIfAbsent: (kv) => kv.putIfAbsent(name, key, Object.assign(value, { n }), forever),
      delete: (kv) => kv.delete(name, key),
      // Consecutive increments of a key run in parallel, so each is followed by a read.
      incr: (kv) => Promise.all([kv.incr(name, key, n, forever), kv.get(name, key)]),
      run: (kv) => kv.run(names.slice(1).map((each) => ({ op: 'put', ns: name, key: each, value: n, ...forever }))),
    };
    last = random.chance(30) && last !== '' ? last : random.pick(Object.keys(kinds));
    const kind = last;
    return () => kinds[kind](storeOf(scope));
  });
  // A transaction follows the earlier calls on its keys.
  calls.push(() => client.transaction().kv.getMany(name, names).commit());
  return { calls, state: () => Promise.all(scopes.map((scope) => storeOf(scope).getMany(name, names))) };
};

const acks: Scenario = async (name, random) => {
  await client.queue(name).configure({ retryLimit: random.pick([0, 1]), retryDelay: 0 });
  const queue = client.queue(name).retryPolicy(random.pick(['backoff', 'immediate']));
  await queue.pushMany(times(15, (n) => ({ value: n, partition: partitions[n % 3], transactionId: `m${n}` })));
  const leased = await queue.partitions(3).batch(15).pop();
  leased.sort((a, b) => a.data - b.data);
  const list = [];
  const ended = new Set();
  let earlier = Promise.resolve();
  const calls = times(14, (n) => {
    // Mostly in order, as handlers finish.
    const first = random.chance(70) ? n : random.integer(15);
    const status = random.chance(80) ? 'completed' : random.pick(['failed', 'retry', 'dlq']);
    const messages = random.chance(20) ? leased.slice(first, first + 4) : [leased[first]];
    if (random.chance(5)) messages.push({ ...leased[first], transactionId: 'unknown' });
    return () => {
      list.splice(0, list.length, ...messages);
      const acked = client.ack(list, status, { error: `e${n}` });
      earlier = earlier.then(async () => {
        const { results, ...outcome } = await acked;
        // Only the ack that ends a lease is certain to say so.
        const rows = results.map((row, i) => ({
          ...row,
          leaseReleased: ended.has(messages[i].partition) || row.leaseReleased,
        }));
        for (const [i, row] of rows.entries()) if (row.leaseReleased) ended.add(messages[i].partition);
        return { ...outcome, rows };
      });
      return earlier;
    };
  });
  const state = async () => {
    await clock.advance(120_000);
    const again = (
      await Promise.all(partitions.map((each) => queue.partition(each).wait(false).batch(15).pop()))
    ).flat();
    const { messages } = await queue.dlq().get();
    return {
      again: again.map(({ data, deliveryAttempt }) => `${data} ${deliveryAttempt}`).sort(),
      dead: messages.map(({ data, errorMessage }) => `${data} ${errorMessage}`).sort(),
    };
  };
  return { calls, state };
};

const enqueues: Scenario = async (name, random) => {
  const queueOf = () => client.v1('merged').queue(name);
  await queueOf().ensure({ partitions: 1 });
  const value = {};
  const calls = times(30, (n) => {
    const dedupId = random.chance(60) ? `id${random.integer(5)}` : random.chance(10) ? 'x'.repeat(200) : undefined;
    const seq = random.integer(3);
    return () => queueOf().enqueue({ key: 'k', seq, value: Object.assign(value, { n }), dedupId });
  });
  return { calls, state: async () => (await queueOf().poll(0, { limit: 100 })).messages };
};

const transactions: Scenario = async (name, random) => {
  const [source, sink] = [client.queue(name), client.queue(`${name}-sink`)];
  await source.configure({ retryLimit: 0, retryDelay: 0 });
  await sink.configure({ dedupWindowSeconds: random.pick([0, 3600]) });
  await source.pushMany(times(15, (n) => ({ value: n, partition: partitions[n % 3], transactionId: `m${n}` })));
  const leased = await source.partitions(3).batch(15).pop();
  leased.sort((a, b) => a.data - b.data);
  const forever = { forever: true };
  const names = ['k1', 'k2'];
  const calls = times(30, (n) => {
    const message = leased[random.chance(70) ? n >> 1 : random.integer(15)];
    const status = random.chance(90) ? 'completed' : random.pick(['failed', 'dlq']);
    const partition = random.chance(5) ? 'x'.repeat(600) : random.pick(partitions);
    const transactionId = `id${random.chance(30) ? random.integer(4) : n}`;
    const key = random.pick(names);
    const steps = [
      [50, (all) => all.ack(message, status)],
      [70, (all) => all.push(sink, n, { partition, transactionId })],
      [15, (all) => all.link(sink, message)],
      [30, (all) => all.kv.incr(name, key, n, { ...forever, max: 60 })],
      [10, (all) => all.kv.putIfAbsent(name, key, n, forever)],
      [10, (all) => all.kv.delete(name, key)],
      // Only two, so that all fit in one request: independent transactions in different requests have no order.
      [n % 15 === 3 ? 100 : 0, (all) => all.kv.put(name, 'large', 'x'.repeat(70_000), forever)],
      [20, (all) => all.kv.getMany(name, names)],
    ].filter(([percent]) => random.chance(percent));
    return () =>
      steps
        .reduce((all, [, add]) => add(all), client.transaction())
        .commit()
        .catch(({ code, reason, result }) => [code, reason, result?.failedIndex, result?.value]);
  });
  const state = async () => ({
    stored: await sink.fetch(partitions),
    keys: await client.kv.getMany(name, names),
    dead: (await source.dlq().get()).messages.map(({ data }) => data).sort(),
    pending: (await client.admin.getQueueDepth(name)).pending,
  });
  return { calls, state };
};

const scenarios = { pushes: pushes(false), 'buffered pushes': pushes(true), keys, acks, enqueues, transactions };

async function run(scenario: Scenario, seed: number, isConcurrent: boolean) {
  const name = freshName('merged').replaceAll('-', '_');
  const { calls, state } = await scenario(name, new SeededRandom(seed));
  const outcomes = [];
  for (const call of calls) {
    const outcome = call().catch(({ code }) => code);
    outcomes.push(isConcurrent ? outcome : await outcome);
  }
  return masked({ outcomes: await Promise.all(outcomes), state: await state() }, name);
}

for (const [name, scenario] of Object.entries(scenarios)) {
  test(`concurrent ${name} equal the same calls made in turn`, async () => {
    for (let seed = 1; seed <= chooseCount('LANEMQ_TEST_MERGE_SEEDS', sized(3, 300)); seed++) {
      const expected = await run(scenario, seed, false);
      assert.deepEqual({ seed, ...(await run(scenario, seed, true)) }, { seed, ...expected });
    }
  });
}
