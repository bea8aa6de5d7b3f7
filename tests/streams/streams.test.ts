/** `/streams/v1` over HTTP: registration, state, cycles and every refusal; and how far a group has come. */
import assert from 'node:assert/strict';
import { after, before, describe, it } from 'node:test';
import type {
  GroupProgress,
  StreamCycleDone,
  StreamCycleRefused,
  StreamPage,
  StreamRegistration,
  StreamState,
} from '@lanemq/protocol';
import { type Answer, freshName, type Message } from '../support/broker-client.ts';
import { BrokerProcess } from '../support/broker-process.ts';
import { until } from '../support/clock.ts';
import { clock } from '../support/manual-clock.ts';
import '../support/documented-responses.ts';

describe('streams', () => {
  let broker: BrokerProcess;
  before(async () => {
    broker = await BrokerProcess.pooled({ clock });
  });
  after(() => broker.dispose());

  const post = <Body>(path: string, json: unknown): Promise<Answer<Body>> =>
    broker.client.request<Body>('POST', `/streams/v1/${path}`, { json });
  const register = async (name: string, more: object = {}): Promise<StreamRegistration> => {
    const body = { name, source_queue: name, config_hash: 'one', ...more };
    const answer = await post<StreamRegistration>('queries', body);
    assert.equal(answer.status, 200, JSON.stringify(answer.body));
    return answer.body;
  };
  const cycle = async (body: object): Promise<StreamCycleDone | StreamCycleRefused> => {
    const answer = await post<StreamCycleDone | StreamCycleRefused>('cycle', body);
    assert.equal(answer.status, 200, JSON.stringify(answer.body));
    return answer.body;
  };
  const done = async (body: object): Promise<StreamCycleDone> => {
    const answer = await cycle(body);
    assert.ok(answer.success, JSON.stringify(answer));
    return answer;
  };
  const state = async (query_id: string, more: object = {}): Promise<Record<string, unknown>> => {
    const { status, body } = await post<StreamState>('state/get', { query_id, ...more });
    assert.equal(status, 200, JSON.stringify(body));
    return Object.fromEntries(body.rows.map(({ key, value }) => [key, value]));
  };
  /** Pushes numbers to the queue `name`, registers a query of that name, and leases the messages for it. */
  const leased = async (name: string, count: number, leaseSeconds = 30) => {
    const group = `streams.${name}`;
    const items = Array.from({ length: count }, (_, n) => ({ queue: name, partition: 'p', payload: n }));
    await broker.client.push(items.map((item, n) => ({ ...item, transactionId: `t${n}` })));
    const { query_id } = await register(name);
    const messages = await broker.client.pop<number>(name, { group, mode: 'all', batch: count, leaseSeconds });
    assert.equal(messages.length, count);
    return { group, messages, base: { query_id, partition_id: messages[0].partitionId, consumer_group: group } };
  };
  const ackOf = ({ transactionId, leaseId }: Message) => ({ transactionId, leaseId, status: 'completed', count: 1 });
  const left = (name: string, group: string) =>
    broker.client.pop<number>(name, { group, batch: 100 }).then((messages) => messages.map(({ data }) => data));

  it('registers a query once, and refuses other steps unless they reset it', async () => {
    const name = freshName('query');
    const first = await register(name, { sink_queue: '' });
    assert.deepEqual([first.fresh, first.reset, first.name], [true, false, name]);
    const row = { type: 'upsert', key: 'sum', value: 1 };
    await done({ query_id: first.query_id, state_ops: [row] });
    const again = await register(name, { reset: true, sink_queue: 'out' });
    assert.deepEqual([again.query_id, again.fresh, again.reset], [first.query_id, false, false]);
    assert.deepEqual(await state(first.query_id), { sum: 1 });

    const changed = { name, source_queue: name, config_hash: 'two' };
    const refused = await post<{ success: boolean; error: string; query_id: string }>('queries', changed);
    assert.deepEqual([refused.status, refused.body.success, refused.body.query_id], [409, false, first.query_id]);
    assert.match(refused.body.error, /config_hash mismatch.*reset/);
    const reset = await register(name, { config_hash: 'two', reset: true });
    assert.deepEqual([reset.query_id, reset.fresh, reset.reset], [first.query_id, false, true]);
    assert.deepEqual(await state(reset.query_id), {});
    // A program with the old steps cannot change the state of the new ones.
    const late = await post('cycle', { query_id: first.query_id, config_hash: 'one', state_ops: [row] });
    assert.equal(late.status, 409);
  });

  it('lists queries, and deletes one with a large state', async () => {
    const names = [freshName('list-a'), freshName('list-b')];
    const [{ query_id }] = [await register(names[0]), await register(names[1])];
    const state_ops = Array.from({ length: 3000 }, (_, key) => ({ type: 'upsert', key: `k${key}`, value: key }));
    await done({ query_id, state_ops });
    const listed = async () => (await broker.client.request<StreamPage>('GET', '/streams/v1/queries?limit=1000')).body;
    const before = (await listed()).queries.map(({ name }) => name);
    assert.deepEqual(
      names.filter((name) => before.includes(name)),
      names,
    );
    const path = `/streams/v1/queries/${names[0]}`;
    assert.deepEqual((await broker.client.request('DELETE', path)).body, {
      success: true,
      name: names[0],
      deleted: true,
    });
    assert.deepEqual((await broker.client.request('DELETE', path)).body, {
      success: true,
      name: names[0],
      deleted: false,
    });
    assert.ok(!(await listed()).queries.some(({ name }) => name === names[0]));
    assert.equal((await post('state/get', { query_id })).status, 404);
    // A query of the same name is another one.
    const next = await register(names[0]);
    assert.ok(next.fresh && next.query_id !== query_id);
    assert.deepEqual(await state(next.query_id), {});
  });

  it('reads rows by key, beginning, end of the window and number; those of a partition apart', async () => {
    const name = freshName('rows');
    const { base } = await leased(name, 1);
    const row = (key: string, windowEnd: unknown) => ({ type: 'upsert', key, value: { windowEnd } });
    await done({ ...base, state_ops: [row('a1', 10), row('a2', 20), row('b', 10), row('a3', 'late')] });
    await done({ query_id: base.query_id, state_ops: [row('a1', 99)] });
    const { query_id, partition_id } = base;
    const keys = async (more: object) => Object.keys(await state(query_id, { partition_id, ...more }));
    assert.deepEqual(await keys({ keys: [], key_prefix: '' }), ['a1', 'a2', 'a3', 'b']);
    assert.deepEqual(await keys({ keys: ['b', 'a1', 'none'] }), ['a1', 'b']);
    assert.deepEqual(await keys({ key_prefix: 'a', ripe_at_or_before: 10 }), ['a1']);
    assert.deepEqual(await keys({ keys: ['b', 'a1'], key_prefix: 'a' }), ['a1']);
    assert.deepEqual(await keys({ key_through: 'a2' }), ['a1', 'a2']);
    assert.deepEqual(await keys({ limit: 2 }), ['a1', 'a2']);
    assert.deepEqual(await state(query_id), { a1: { windowEnd: 99 } });
    for (const partition of ['999999', 'x']) {
      const { status, body } = await post('state/get', { query_id, partition_id: partition });
      assert.deepEqual([status, body], [404, { error: 'not found', code: 'not_found' }]);
    }
  });

  it('changes state, pushes and acknowledges together, and keeps it over a kill', async () => {
    const name = freshName('cycle');
    const { group, messages, base } = await leased(name, 3);
    const out = `${name}-out`;
    const answer = await done({
      ...base,
      state_ops: [
        { type: 'upsert', key: 'sum', value: 12345678901234567890n.toString() },
        { type: 'upsert', key: 'gone', value: 1 },
        { type: 'delete', key: 'gone' },
        { type: 'delete', key: 'never there' },
      ],
      push_items: [
        { queue: out, partition: 'x', payload: { n: 1 } },
        { queue: out, partition: 'x', data: { n: 2 }, transactionId: 'two' },
      ],
      ack: ackOf(messages[2]),
    });
    assert.equal(answer.queueName, name);
    assert.equal(answer.state_ops_applied, 4);
    assert.deepEqual(answer.ack_result, { success: true, count: 1, lease_released: true, dlq: false });
    assert.deepEqual(
      answer.push_results.map(({ queueName, status }) => [queueName, status]),
      [
        [out, 'created'],
        [out, 'created'],
      ],
    );
    await broker.killAndRestart();
    assert.deepEqual(await state(base.query_id, { partition_id: base.partition_id }), { sum: '12345678901234567890' });
    assert.deepEqual(await left(name, group), []);
    const pushed = await broker.client.pop<{ n: number }>(out, { group: 'g', mode: 'all', batch: 9 });
    assert.deepEqual(
      pushed.map(({ data }) => data.n),
      [1, 2],
    );
  });

  it('keeps the lease for a gate, and settles what a filter left over at its end', async () => {
    const name = freshName('gate');
    const { group, messages, base } = await leased(name, 5, 2);
    const kept = { ...base, release_lease: false, push_items: [{ queue: `${name}-out`, payload: 0 }] };
    const partly = await done({ ...kept, ack: ackOf(messages[1]) });
    assert.equal(partly.ack_result?.lease_released, false);
    // The answer was lost, and the client sends the cycle again: nothing is pushed twice.
    const repeated = await done({ ...kept, ack: ackOf(messages[1]) });
    assert.equal(repeated.alreadyDone, true);
    // The last messages were filtered out: the client names the one before them.
    await done({ ...base, ack: ackOf(messages[3]) });
    await clock.advance(2100);
    assert.deepEqual(await left(name, group), []);
    assert.equal((await broker.client.pop(`${name}-out`, { group: 'g', mode: 'all', batch: 9 })).length, 1);
  });

  it('does nothing of a cycle whose lease is over, or that pushes a duplicate', async () => {
    const name = freshName('lost');
    const { group, messages, base } = await leased(name, 2, 1);
    const work = {
      state_ops: [{ type: 'upsert', key: 'k', value: 1 }],
      push_items: [{ queue: `${name}-out`, payload: 1 }],
    };
    await broker.client.push([{ queue: `${name}-out`, partition: 'Default', transactionId: 'there', payload: 0 }]);
    const duplicate = { queue: `${name}-out`, payload: 1, transactionId: 'there' };
    const twice = await cycle({ ...base, ...work, push_items: [duplicate], ack: ackOf(messages[1]) });
    assert.equal(!twice.success && twice.reason, 'duplicate');
    await clock.advance(1100);
    const late = await cycle({ ...base, ...work, ack: ackOf(messages[1]) });
    assert.equal(!late.success && late.reason, 'rejected_ack');
    const foreign = await cycle({ ...base, ...work, ack: { ...ackOf(messages[1]), leaseId: base.query_id } });
    assert.equal(!foreign.success && foreign.reason, 'rejected_ack');
    assert.deepEqual(await state(base.query_id, { partition_id: base.partition_id }), {});
    assert.equal((await broker.client.pop(`${name}-out`, { group: 'g', mode: 'all', batch: 9 })).length, 1);
    assert.deepEqual(await left(name, group), [0, 1]);
  });

  it('gives all messages back when their cycle has failed', async () => {
    const name = freshName('failed');
    const { group, messages, base } = await leased(name, 3);
    await done({ ...base, ack: { ...ackOf(messages[2]), status: 'error' } });
    assert.deepEqual(await left(name, group), [0, 1, 2]);
  });

  it('settles as many messages as it names, also when their ids repeat', async () => {
    const name = freshName('repeated');
    const group = `streams.${name}`;
    await broker.client.configure(name, { dedupWindowSeconds: 0 });
    const push = (transactionId: string, payload: number) =>
      broker.client.push([{ queue: name, partition: 'p', transactionId, payload }]);
    for (const [n, id] of ['a', 'b', 'a'].entries()) await push(id, n);
    const { query_id } = await register(name);
    const messages = await broker.client.pop<number>(name, { group, mode: 'all', batch: 3 });
    const base = { query_id, partition_id: messages[0].partitionId, consumer_group: group, release_lease: false };
    await done({ ...base, ack: { ...ackOf(messages[2]), count: 3 } });
    await push('c', 3);
    assert.deepEqual(await left(name, group), [3]);
  });

  it('lets nobody give its messages again to the group of a query, until the query is deleted', async () => {
    const name = freshName('moved');
    const { group, messages, base } = await leased(name, 5);
    await done({ ...base, release_lease: false, ack: ackOf(messages[2]) });
    const own = freshName('own');
    await register(`${name}-other`, { source_queue: name, consumer_group: own });
    const paths = (consumerGroup: string) => {
      const ofGroup = `/api/v1/consumer-groups/${consumerGroup}`;
      const ofQueue = `${ofGroup}/queues/${name}`;
      return { ofGroup, ofQueue, ofLane: `${ofQueue}/partitions/p` };
    };
    const position = { queue: name, partition: 'p', offset: 0 };
    const refusals = (consumerGroup: string): readonly (readonly [method: string, path: string, json?: object])[] => {
      const { ofGroup, ofQueue, ofLane } = paths(consumerGroup);
      return [
        ['POST', `${ofQueue}/seek`, { toBeginning: true }],
        ['POST', `${ofQueue}/seek`, { toBeginning: true, dryRun: true }],
        ['POST', `${ofQueue}/seek`, { toBeginning: true, until: '2100-01-01T00:00:00Z' }],
        ['POST', `${ofQueue}/seek`, { timestamp: '2026-01-01T00:00:00Z' }],
        ['POST', `${ofLane}/seek`, { toBeginning: true }],
        ['POST', `${ofLane}/seek`, { offset: 2 }],
        ['POST', `${ofGroup}/subscription`, { subscriptionTimestamp: '2026-01-01T00:00:00Z' }],
        ['DELETE', ofGroup],
        ['DELETE', `${ofGroup}?deleteMetadata=false`],
        ['DELETE', ofQueue],
        ['POST', '/api/v1/transaction', { operations: [], positions: [{ ...position, consumerGroup }] }],
      ];
    };
    for (const [method, path, json] of [...refusals(group), ...refusals(own)]) {
      const { status, body } = await broker.client.request<{ error: string }>(method, path, { json });
      assert.equal(status, 409, `${method} ${path} ${JSON.stringify(json)}: ${JSON.stringify(body)}`);
      assert.match(body.error, /belongs to the stream .* another queryId/);
    }
    // Nothing has moved: the lease is live. What only skips messages is allowed.
    await done({ ...base, release_lease: false, ack: ackOf(messages[3]) });
    const { ofLane, ofQueue } = paths(group);
    const seek = (path: string, json: object) => broker.client.request('POST', `${path}/seek`, { json });
    assert.equal((await seek(ofLane, { offset: 4 })).status, 200);
    assert.deepEqual(await left(name, group), [4]);
    assert.equal((await seek(ofQueue, { toEnd: true })).status, 200);

    // Another group for the same query: the former one is free.
    await register(`${name}-other`, { source_queue: name, consumer_group: `${own}-2` });
    assert.equal((await seek(paths(own).ofQueue, { toBeginning: true })).status, 200);
    assert.equal((await seek(paths(`${own}-2`).ofQueue, { toBeginning: true })).status, 409);
    await broker.client.request('DELETE', `/streams/v1/queries/${name}`);
    assert.equal((await seek(ofQueue, { toBeginning: true })).status, 200);
    assert.deepEqual(await left(name, group), [0, 1, 2, 3, 4]);
  });

  it('counts right when many change the same row', async () => {
    const { query_id } = await register(freshName('race'));
    let conflicts = 0;
    const count = async (): Promise<void> => {
      for (let counted = 0; counted < 20;) {
        const { body } = await post<StreamState>('state/get', { query_id, keys: ['n'] });
        const [row = { value: 0, version: 0 }] = body.rows;
        const change = { type: 'upsert', key: 'n', value: Number(row.value) + 1, expect: row.version };
        const answer = await cycle({ query_id, state_ops: [change] });
        if (answer.success) counted++;
        else {
          assert.deepEqual([answer.reason, answer.failed_index], ['state_changed', 0]);
          conflicts++;
        }
      }
    };
    await Promise.all(Array.from({ length: 8 }, count));
    assert.deepEqual(await state(query_id), { n: 160 });
    assert.ok(conflicts > 0);
  });

  it('refuses what it cannot read, and says what is wrong', async () => {
    const { query_id } = await register(freshName('garbage'));
    const wrong: readonly (readonly [path: string, body: unknown, status: number, says: RegExp])[] = [
      ['queries', { name: 'a', source_queue: 'q' }, 400, /config_hash is missing/],
      ['queries', { name: '', source_queue: 'q', config_hash: 'h' }, 400, /name is missing/],
      ['queries', { name: 'x'.repeat(300), source_queue: 'q', config_hash: 'h' }, 400, /at most 256 bytes/],
      ['queries', { name: 'a', source_queue: 'q', config_hash: 'h', reset: 1 }, 400, /reset must be true or false/],
      ['queries', [], 400, /a JSON object/],
      ['state/get', { query_id, keys: 'a' }, 400, /keys must be an array/],
      ['state/get', { query_id, limit: 0 }, 400, /limit/],
      ['state/get', {}, 400, /query_id is missing/],
      ['cycle', { query_id, state_ops: {} }, 400, /state_ops.*array/],
      ['cycle', { query_id, state_ops: [{ type: 'merge', key: 'k' }] }, 400, /upsert or delete/],
      ['cycle', { query_id, state_ops: [{ type: 'upsert', key: 'k' }] }, 400, /needs a value/],
      ['cycle', { query_id, state_ops: [{ type: 'upsert', key: 'x'.repeat(600), value: 1 }] }, 400, /600 bytes/],
      ['cycle', { query_id, state_ops: [{ type: 'delete', key: 'k', expect: -1 }] }, 400, /expect/],
      ['cycle', { query_id, push_items: [5] }, 400, /push_items.*array of objects/],
      ['cycle', { query_id, push_items: [{ queue: 7, payload: 1 }] }, 400, /"queue" that is not a string/],
      ['cycle', { query_id, ack: { transactionId: 't', leaseId: 'l' } }, 400, /partition_id/],
      ['cycle', { query_id, partition_id: '1', ack: { transactionId: 't' } }, 400, /leaseId/],
      ['cycle', { query_id: 'nobody' }, 404, /not found/],
      ['cycle', { query_id, partition_id: '987654321' }, 404, /not found/],
    ];
    for (const [path, body, status, says] of wrong) {
      const answer = await post<{ success: boolean; error: string }>(path, body);
      assert.equal(
        answer.status,
        status,
        `${path} ${JSON.stringify(body).slice(0, 100)}: ${JSON.stringify(answer.body)}`,
      );
      assert.match(answer.body.error, says);
    }
    assert.deepEqual(await state(query_id), {});
  });

  it('a group settles a queue up to a time, but for the partitions that stand still', async () => {
    const queue = freshName('progress');
    const path = `/api/v1/consumer-groups/g/queues/${queue}/progress`;
    assert.equal((await broker.client.request('GET', path)).status, 404);
    await broker.client.push(['a', 'b', 'c'].map((partition) => ({ queue, partition, payload: 1 })));
    const held = await broker.client.pop(queue, { group: 'g', mode: 'all', batch: 1, partitions: 1 });
    await broker.client.ack(await broker.client.pop(queue, { group: 'g', batch: 9, partitions: 9 }));
    const beforeMs = clock.nowMs();
    const progress = async () => (await broker.client.request<GroupProgress>('GET', path)).body;
    const standing = await progress();
    assert.deepEqual(standing.behind, [{ partition: held[0].partition, oldest: held[0].createdAt }]);
    assert.ok(Date.parse(standing.through) >= beforeMs - 1000, standing.through);
    await broker.client.ack(held);
    await until(async () => (await progress()).behind.length === 0, 'nothing is behind');
  });
});
