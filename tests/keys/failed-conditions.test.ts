/** A failed condition writes nothing: every kind of condition, crossed with every kind of write. */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { describe, it } from 'node:test';
import { repositoryRoot } from '../support/broker-process.ts';
import { brokerFor, layouts } from '../support/layouts.ts';

const stage = brokerFor();
const forever = true;

/** Operations on keys, by `op`. The key `taken` has the value 1, and `text` a string. */
const failing = {
  check: [{ key: 'taken', expect: 0 }],
  put: [
    { key: 'taken', value: 2, forever, expect: 0 },
    { key: 'free', value: 2, forever, expect: 7 },
  ],
  putIfAbsent: [{ key: 'taken', value: 2, forever }],
  delete: [
    { key: 'taken', expect: 0 },
    { key: 'free', expect: 7 },
  ],
  incr: [
    { key: 'taken', delta: 1, max: 1, forever },
    { key: 'text', delta: 1, forever },
  ],
};
const keyWrites = {
  put: { key: 'put', value: 1, forever },
  putIfAbsent: { key: 'absent', value: 1, forever },
  incr: { key: 'counter', delta: 1, forever },
  delete: { key: 'doomed' },
};

async function open({ call, create, push }: typeof stage, base: object) {
  const queue = await create(base);
  const place = { queue, partition: 'p' };
  const ns = { name: 'n', ...place };
  await push(queue, 'p', 'first', 'first');
  const seeds = Object.entries({ taken: 1, text: 'x', doomed: 1 });
  await call(
    'POST',
    'kv',
    seeds.map(([key, value]) => ({ op: 'put', ns, key, value, forever })),
  );
  const [{ transactionId, partitionId, leaseId }] = (await call('GET', `pop/queue/${queue}`)).messages;
  const state = async () => ({
    keys: (await call('POST', 'resources/kv/list', { namespace: ns })).rows,
    records: (await call('POST', 'fetch', { entries: [{ ...place, offset: 0 }] })).entries[0].highWatermark,
    timers: (await call('GET', `timers/${queue}`)).rows.length,
    status: (await call('GET', `resources/queues/${queue}/partitions/p/messages/first/status`)).state,
    positions: await call('POST', 'consumer-groups/positions', { consumerGroup: 'g', entries: [place] }),
  });
  const keys = Object.entries(keyWrites).map(([op, fields]) => ({ op, ns, ...fields }));
  /** By field of a transaction. */
  const writes = {
    operations: [
      { type: 'ack', transactionId, partitionId, leaseId },
      { type: 'push', items: [{ ...place, payload: 1 }] },
    ],
    kv: keys,
    timers: [{ op: 'schedule', ...place, timerKey: 't', delayMs: 3_600_000, payload: btoa('1') }],
    positions: [{ ...place, consumerGroup: 'g', offset: 1 }],
  };
  const conditions = Object.entries(failing).flatMap(([op, list]) => list.map((fields) => ({ op, ns, ...fields })));
  return { place, ns, state, keys, writes, conditions };
}

it('knows every operation on keys, and every part of a transaction', async () => {
  const { components, paths } = JSON.parse(readFileSync(`${repositoryRoot}packages/broker/openapi.json`, 'utf8'));
  const ops = components.schemas.KvOperationBody.properties.op.enum.filter((op: string) => !op.startsWith('get'));
  assert.deepEqual(Object.keys(failing).sort(), ops.sort());
  assert.deepEqual([...Object.keys(keyWrites), 'check'].sort(), ops);
  const { schema } = paths['/api/v1/transaction'].post.requestBody.content['application/json'];
  const { properties } = schema.$ref ? components.schemas[schema.$ref.split('/').at(-1)] : schema;
  const { writes } = await open(stage, {});
  assert.deepEqual(Object.keys(properties).sort(), [...Object.keys(writes), 'requiredLeases'].sort());
});

for (const [layout, base] of Object.entries(layouts)) {
  describe(layout, () => {
    it('a call on keys is undone, wherever its failed condition stands', async () => {
      const { state, keys, conditions } = await open(stage, base);
      const before = await state();
      for (const condition of conditions) {
        for (const write of keys) {
          assert.equal((await stage.call('POST', 'kv', [write, condition])).failedIndex, 1);
          assert.equal((await stage.sdk.kv.run([condition, write])).failedIndex, 0);
        }
        assert.equal((await stage.call('POST', 'kv', [condition])).results[0].applied, false);
      }
      assert.deepEqual(await state(), before);
    });

    it('a transaction is rolled back', async () => {
      const { place, state, writes, conditions } = await open(stage, base);
      const before = await state();
      const failures = [
        ...conditions.map((condition) => ['kv', condition]),
        ['operations', { type: 'append', items: [{ ...place, payload: 1, expectedOffset: 77 }] }],
        ['requiredLeases', '01a2c189-8de0-7040-bd0f-5e6da72ffffb'],
      ];
      for (const [part, failure] of failures) {
        for (const [field, list] of Object.entries(writes)) {
          for (const write of list) {
            const body = { [field]: [write] };
            body[part] = [...(body[part] ?? []), failure];
            const { responses } = await stage.call('POST', 'transaction/batch', { transactions: [body] });
            for (const answer of [await stage.call('POST', 'transaction', body), responses[0].body])
              assert.match(answer.reason, /^(kv_precondition|offset_conflict|rejected_ack)$/, JSON.stringify(body));
          }
        }
      }
      assert.deepEqual(await state(), before);
    });

    it('the rest applies with required: false, and after the deletion of a missing key', async () => {
      const { ns, keys, conditions } = await open(stage, base);
      const harmless = [
        ...conditions.map((condition) => ({ ...condition, required: false })),
        { op: 'delete', ns, key: 'free' },
        { op: 'delete', ns, key: 'free', expect: 0 },
      ];
      for (const operation of harmless)
        assert.equal((await stage.call('POST', 'kv', [operation, keys[0]])).results[1].applied, true);
    });

    it('a push stores none of its other partitions', async () => {
      const queue = await stage.create(base);
      const stored = async () => (await stage.call('GET', `resources/queues/${queue}`)).partitions.length;
      const appends = (count: number, expectedOffset: number) => [
        ...Array.from({ length: count }, (_, n) => ({ queue, partition: `p${n % 20}`, payload: n })),
        { queue, partition: 'guarded', payload: 1, expectedOffset },
      ];
      const codes: string[] = [];
      for (const count of [20, 5000])
        codes.push((await stage.send('POST', 'push', { appends: appends(count, 7) })).body.code);
      assert.deepEqual(codes, 'spread' in base ? ['other_shard', 'other_shard'] : ['offset_conflict', 'bad_body']);
      assert.equal(await stored(), 0);
      await stage.send('POST', 'push', { appends: appends(20, 7), required: false });
      assert.equal(await stored(), 20);
      await stage.call('POST', 'push', { appends: appends('spread' in base ? 0 : 20, 0) });
      assert.equal(await stored(), 21);
    });

    it('the conflict of one call does not stop the calls that share its request', async () => {
      const queue = stage.sdk.queue(await stage.create(base));
      const calls = [0, 1, 0, 0, 1, 0].map((expectedOffset, n) => queue.partition(`p${n}`).push(n, { expectedOffset }));
      const outcomes = await Promise.all(
        calls.map((call) =>
          call.then(
            ({ status }) => status,
            ({ code }) => code,
          ),
        ),
      );
      assert.deepEqual(outcomes, ['queued', 'offset_conflict', 'queued', 'queued', 'offset_conflict', 'queued']);
    });

    it('a push without values still has its condition', async () => {
      const partition = stage.sdk.queue(await stage.create(base)).partition('p');
      const earlier = partition.push(1);
      assert.deepEqual(await partition.pushMany([], { expectedOffset: 1 }), []);
      await earlier;
      const conflict = { code: 'offset_conflict', nextOffset: 1 };
      await assert.rejects(partition.pushMany([], { expectedOffset: 77 }), conflict);
      await assert.rejects(partition.pushTexts([], { expectedOffset: 0 }), conflict);
    });
  });
}

describe('--compat queen', () => {
  const queen = brokerFor('--compat', 'queen');

  for (const [layout, base] of Object.entries(layouts)) {
    it(`only a required condition undoes the call, except for LaneClient: ${layout}`, async () => {
      const { keys, conditions } = await open(queen, base);
      for (const condition of conditions) {
        const operations = [condition, keys[0]];
        assert.equal((await queen.call('POST', 'kv', operations)).results[1].applied, true);
        assert.equal((await queen.call('POST', 'transaction', { kv: operations })).success, true);
        assert.equal((await queen.call('POST', 'kv', [{ ...condition, required: true }, keys[0]])).ok, false);
        assert.equal((await queen.sdk.kv.run(operations)).ok, false);
      }
    });
  }
});
