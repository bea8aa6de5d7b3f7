/** Contract section 7 and checklist 25 to 28: acks, pushes and keys that take effect together or not at all. */
import assert from 'node:assert/strict';
import { after, before, describe, it } from 'node:test';
import type {
  GroupPositions,
  TransactionBody,
  TransactionDone,
  TransactionPosition,
  TransactionRolledBack,
} from '@lanemq/protocol';
import { ackOf, freshName, type Message, type PushItem } from '../support/broker-client.ts';
import { BrokerProcess } from '../support/broker-process.ts';
import { assertParked, endsAfter } from '../support/long-polls.ts';
import { clock } from '../support/manual-clock.ts';
import '../support/documented-responses.ts';

const path = '/api/v1/transaction';
const mib = 1024 * 1024;

/** An operation that settles a delivered message in its group. */
function settle(message: Message, status?: string): object {
  const consumerGroup = message.consumerGroup === '__QUEUE_MODE__' ? null : message.consumerGroup;
  return { type: 'ack', consumerGroup, ...ackOf(message, status) };
}

function pushOf(...items: readonly PushItem[]): object {
  return { type: 'push', items };
}

describe('transaction', () => {
  let broker: BrokerProcess;
  before(async () => {
    broker = await BrokerProcess.pooled({ clock, env: { LANEMQ_ENCRYPTION_KEY: '5d'.repeat(32) } });
  });
  after(() => broker.dispose());

  type Operations = { readonly operations: readonly object[] } & Omit<Partial<TransactionBody>, 'operations'>;

  async function commit(body: Operations): Promise<TransactionDone> {
    const answer = await broker.client.request<TransactionDone>('POST', path, { json: body });
    assert.equal(answer.status, 200, answer.bytes.toString());
    assert.equal(answer.body.success, true, answer.bytes.toString());
    return answer.body;
  }

  async function rolledBack(body: Operations): Promise<TransactionRolledBack> {
    const answer = await broker.client.request<TransactionRolledBack>('POST', path, { json: body });
    assert.equal(answer.status, 200, answer.bytes.toString());
    assert.equal(answer.body.success, false, answer.bytes.toString());
    assert.deepEqual(answer.body.results, []);
    assert.match(answer.body.transactionId, /^[0-9a-f]{8}-[0-9a-f]{4}-7[0-9a-f]{3}-/);
    return answer.body;
  }

  /** Messages "0", "1", … of a fresh queue, delivered to a group. */
  async function leased(count: number, leaseSeconds = 30, group = 'g'): Promise<Message[]> {
    const queue = freshName('in');
    const payloads = Array.from({ length: count }, (_, i) => String(i));
    await broker.client.pushAll(queue, 'p', payloads);
    const messages = await broker.client.pop(queue, { group, mode: 'all', leaseSeconds });
    assert.equal(messages.length, count);
    return messages;
  }

  async function idsIn(queue: string, partition = 'p'): Promise<string[]> {
    const messages = await broker.client.pop(queue, { partition, group: freshName('look'), mode: 'all' });
    return messages.map(({ transactionId }) => transactionId);
  }

  // Contract 7.4
  it('answers one list of results, in the order of the operations, an index for each pushed item', async () => {
    const [first, second] = await leased(2);
    const queue = freshName('out');
    const { transactionId, results } = await commit({
      operations: [
        pushOf({ queue, partition: 'p', transactionId: 'a', payload: 1 }, { queue, partition: 'r', payload: null }),
        settle(first),
        { type: 'push', queue, partition: 'p', transactionId: 'b', payload: { n: 2 } },
        settle(second),
      ],
      requiredLeases: [first.leaseId],
    });
    assert.match(transactionId, /^[0-9a-f]{8}-[0-9a-f]{4}-7[0-9a-f]{3}-/);
    const ids = results.map((result) => (result.type === 'push' ? result.messageId : ''));
    const pushed = { type: 'push', success: true, queueName: queue };
    const acked = { type: 'ack', success: true, error: null, dlq: false };
    assert.deepEqual(results, [
      { index: 0, ...pushed, transactionId: 'a', messageId: ids[0], offset: 0 },
      { index: 1, ...pushed, transactionId: ids[1], messageId: ids[1], offset: 0 },
      { index: 2, ...acked, transactionId: '0', leaseReleased: true },
      { index: 3, ...pushed, transactionId: 'b', messageId: ids[3], offset: 1 },
      { index: 4, ...acked, transactionId: '1', leaseReleased: true },
    ]);
    const delivered = await broker.client.pop(queue, { partition: 'p', group: 'g', mode: 'all' });
    assert.deepEqual(
      delivered.map(({ id, data }) => [id, data]),
      [
        [ids[0], 1],
        [ids[3], { n: 2 }],
      ],
    );
    assert.equal(delivered[0].createdAt, delivered[1].createdAt);
  });

  // Checklist 25
  it('rolls back for a stored duplicate, and not for an id that comes up twice in it', async () => {
    const [message] = await leased(1);
    const queue = freshName('out');
    const item = { queue, partition: 'p', payload: 1 };
    await broker.client.push([{ ...item, transactionId: 'old' }]);
    const refused = await rolledBack({
      operations: [settle(message), pushOf({ ...item, transactionId: 'new' }, { ...item, transactionId: 'old' })],
    });
    assert.equal(refused.reason, 'duplicate');
    assert.equal(refused.failedIndex, 2);
    assert.match(refused.error, new RegExp(`^QDUP .*${queue}/p is a duplicate .original offset 0`));
    assert.deepEqual(await idsIn(queue), ['old']);
    const twice = { ...item, transactionId: 'new' };
    const { results } = await commit({ operations: [settle(message), pushOf(twice, twice)] });
    assert.deepEqual(
      results.map((result) => result.type === 'push' && [result.offset, result.duplicate ?? false]),
      [false, [1, false], [1, true]],
    );
    assert.deepEqual(await idsIn(queue), ['old', 'new']);
  });

  // Checklist 26, scenario S-066
  it('takes two leases, and does nothing when one is over: no waiting pop hears of it', async () => {
    const [[live], [over]] = await Promise.all([leased(1), leased(1, 1)]);
    const queue = freshName('out');
    const waiting = broker.client.pop(queue, { partition: 'p', group: 'w', mode: 'all', waitMs: 3000 });
    await assertParked(broker, waiting);
    await clock.advance(1500);
    const push = pushOf({ queue, partition: 'p', transactionId: 't', payload: 1 });
    const refused = await rolledBack({ operations: [settle(live), settle(over), push] });
    assert.equal(refused.reason, 'rejected_ack');
    assert.equal(refused.failedIndex, 1);
    assert.match(refused.error, /^QTXN .*invalid or expired lease/);
    assert.deepEqual(await endsAfter(broker, 1500, waiting), []);
    assert.deepEqual((await broker.client.queueDetail(queue)).partitions, []);
    const still = await broker.client.extend(live.leaseId, 30);
    assert.equal(still.renewed, 1);
    const other = await leased(1);
    await commit({ operations: [settle(live), settle(other[0]), push] });
    assert.deepEqual(await idsIn(queue), ['t']);
  });

  it('wakes a pop that waits for what it pushes', async () => {
    const [message] = await leased(1);
    const queue = freshName('out');
    const waiting = broker.client.pop(queue, { partition: 'p', group: 'w', mode: 'all', waitMs: 30_000 });
    await assertParked(broker, waiting);
    await commit({ operations: [settle(message), pushOf({ queue, partition: 'p', payload: 'x' })] });
    assert.equal((await waiting)[0].data, 'x');
  });

  // Behaviour B-TXN-1
  it('moves messages through several queues, and leaves nothing behind', async () => {
    const [first, ...others] = Array.from({ length: 3 }, () => freshName('step'));
    const payload = Array.from({ length: 1000 }, (_, n) => ({ n }));
    await broker.client.push(Array.from({ length: 5 }, () => ({ queue: first, partition: 'p', payload })));
    let from = first;
    for (const queue of others) {
      const messages = await broker.client.pop(from, { batch: 5 });
      const items = messages.map(({ data }) => ({ queue, partition: 'p', payload: data }));
      await commit({ operations: [...messages.map((message) => settle(message)), pushOf(...items)] });
      assert.deepEqual(await broker.client.pop(from), []);
      from = queue;
    }
    const arrived = await broker.client.pop(from, { batch: 10 });
    assert.deepEqual(
      arrived.map(({ data }) => data),
      Array(5).fill(payload),
    );
  });

  // Behaviour B-TXN-2
  it('leaves everything as it was when one ack names no message', async () => {
    const [message] = await leased(1, 1);
    const queue = freshName('out');
    const other = { ...settle(message), transactionId: 'never pushed' };
    const push = pushOf({ queue, partition: 'p', payload: 1 });
    const refused = await rolledBack({ operations: [settle(message), other, push] });
    assert.deepEqual([refused.reason, refused.failedIndex], ['rejected_ack', 1]);
    assert.equal(await broker.client.queueExists(queue), false);
    await clock.advance(1100);
    const detail = await broker.client.request<{ queue: string }>(
      'GET',
      `/api/v1/messages/${message.partitionId}/${message.transactionId}`,
    );
    const [again] = await broker.client.pop(detail.body.queue, { group: 'g' });
    assert.deepEqual([again.transactionId, again.deliveryAttempt], ['0', 2]);
  });

  // Scenario S-068
  it('lets one of two workers have a message', async () => {
    const queue = freshName('in');
    const out = freshName('out');
    const rounds = 50;
    await broker.client.pushAll(
      queue,
      'p',
      Array.from({ length: rounds }, (_, i) => String(i)),
    );
    for (let round = 0; round < rounds; round++) {
      const [late] = await broker.client.pop(queue, { group: 'g', mode: 'all', batch: 1, leaseSeconds: 60 });
      // The first lease ends: the group is moved to where it is.
      const place = `/api/v1/consumer-groups/g/queues/${queue}/partitions/p/seek`;
      const moved = await broker.client.request('POST', place, { json: { offset: round } });
      assert.equal(moved.status, 200, moved.bytes.toString());
      const [next] = await broker.client.pop(queue, { group: 'g', batch: 1, leaseSeconds: 60 });
      assert.equal(next.offset, late.offset);
      const push = pushOf({ queue: out, partition: 'p', payload: round });
      const answers = await Promise.all(
        [late, next, next].map((message) =>
          broker.client.request<TransactionDone | TransactionRolledBack>('POST', path, {
            json: { operations: [settle(message), push] },
          }),
        ),
      );
      assert.equal(answers.filter(({ body }) => body.success).length, 1);
    }
    const results = await broker.client.pop(out, { batch: 1000 });
    assert.deepEqual(
      results.map(({ data }) => data),
      Array.from({ length: rounds }, (_, i) => i),
    );
  });

  // Scenario S-069
  it('leaves no holes among offsets, and no lag', async () => {
    const queue = freshName('out');
    for (let i = 0; i < 5; i++) await commit({ operations: [pushOf({ queue, partition: 'p', payload: i })] });
    const messages = await broker.client.pop(queue, { group: 'g', mode: 'all' });
    assert.deepEqual(
      messages.map(({ offset }) => offset),
      [0, 1, 2, 3, 4],
    );
    await commit({ operations: messages.map((message) => settle(message)) });
    const groups = await broker.client.request<Record<string, { totalLag: number }>>(
      'GET',
      '/api/v1/consumer-groups/g',
    );
    assert.equal(groups.body[queue].totalLag, 0);
  });

  // Checklist 27
  it('honours failed, retry and dlq', async () => {
    const [[failed], [retried], [dead]] = await Promise.all([leased(1), leased(1), leased(1)]);
    const { results } = await commit({
      operations: [settle(failed, 'failed'), settle(retried, 'retry'), settle(dead, 'dlq')],
    });
    assert.deepEqual(
      results.map((result) => result.type === 'ack' && result.dlq),
      [false, false, true],
    );
    const letters = await broker.client.deadLetters({ consumerGroup: 'g', limit: '1000' });
    assert.ok(letters.messages.some(({ partitionId }) => partitionId === dead.partitionId));
    assert.ok(!letters.messages.some(({ partitionId }) => partitionId === failed.partitionId));
  });

  // Behaviour B-TXN-3
  it('settles a message in its own group only, and groups side by side', async () => {
    const queue = freshName('in');
    await broker.client.pushAll(queue, 'p', ['m']);
    const [one] = await broker.client.pop(queue, { group: 'one', mode: 'all' });
    const [two] = await broker.client.pop(queue, { group: 'two', mode: 'all' });
    await commit({ operations: [settle(one)] });
    await commit({ operations: [settle(two)] });
    const [mode] = await broker.client.pop(queue, { leaseSeconds: 1 });
    assert.equal(mode.data, 'm');
  });

  // Scenario S-026: the answer was lost, and the same transaction comes again
  it('says of a transaction that was done that it was', async () => {
    const [first, second] = await leased(2);
    const queue = freshName('out');
    // The first leaves the lease as it is, the second releases it.
    for (const message of [first, second]) {
      const item = { queue, partition: 'p', transactionId: `of-${message.transactionId}`, payload: 1 };
      const body = { operations: [settle(message), pushOf(item)], requiredLeases: [message.leaseId] };
      await commit(body);
      const again = await rolledBack(body);
      assert.deepEqual([again.reason, again.alreadyDone], ['duplicate', true]);
      assert.match(again.error, new RegExp(`original offset ${message.offset}`));
      const ack = await rolledBack({ operations: [settle(message)], requiredLeases: ['gone'] });
      assert.deepEqual([ack.reason, ack.alreadyDone], ['rejected_ack', true]);
    }
    assert.deepEqual(await idsIn(queue), ['of-0', 'of-1']);
  });

  it('does not say so when only a part of it is there', async () => {
    const [message, other] = await leased(2);
    const queue = freshName('out');
    const item = { queue, partition: 'p', transactionId: 'a', payload: 1 };
    await broker.client.push([item]);
    const unsettled = await rolledBack({ operations: [settle(message), pushOf(item)] });
    assert.deepEqual([unsettled.reason, unsettled.alreadyDone], ['duplicate', undefined]);
    assert.equal(unsettled.alreadyPushed, true);
    await commit({ operations: [settle(message)] });
    const unsent = await rolledBack({ operations: [settle(message), pushOf(item, { ...item, transactionId: 'b' })] });
    assert.deepEqual([unsent.reason, unsent.alreadyDone], ['duplicate', undefined]);
    assert.equal(unsent.alreadyPushed, undefined);
    const next = await rolledBack({ operations: [settle(message), settle(other), pushOf(item)] });
    assert.deepEqual([next.reason, next.alreadyDone], ['duplicate', undefined]);
  });

  it('does not say so of keys when another worker settled the message', async () => {
    const kv = [{ op: 'incr', ns: 'late', key: freshName('k'), delta: 1, forever: true }] as const;
    const [own] = await leased(1);
    const done = { operations: [settle(own)], kv };
    await commit(done);
    const again = await rolledBack(done);
    assert.deepEqual([again.reason, again.alreadyDone], ['rejected_ack', true]);
    const [late] = await leased(1, 1);
    const { body } = await broker.client.request<{ queue: string }>(
      'GET',
      `/api/v1/messages/${late.partitionId}/${late.transactionId}`,
    );
    await clock.advance(1100);
    const [taken] = await broker.client.pop(body.queue, { group: 'g' });
    await commit({ operations: [settle(taken, 'dlq')] });
    const refused = await rolledBack({ operations: [settle(late)], kv });
    assert.deepEqual([refused.reason, refused.alreadyDone], ['rejected_ack', undefined]);
  });

  it('does nothing unless the required leases are live, and gives the only one to acks without', async () => {
    const [message] = await leased(1);
    const [gone] = await leased(1);
    await broker.client.ackOne(gone);
    const queue = freshName('out');
    const push = pushOf({ queue, partition: 'p', payload: 1 });
    const refused = await rolledBack({ operations: [push], requiredLeases: [message.leaseId, gone.leaseId] });
    assert.deepEqual([refused.reason, refused.failedIndex], ['rejected_ack', undefined]);
    assert.equal(await broker.client.queueExists(queue), false);
    const bare = { ...settle(message), leaseId: undefined };
    const wrong = await rolledBack({ operations: [push, bare], requiredLeases: [gone.leaseId] });
    assert.deepEqual([wrong.reason, wrong.failedIndex], ['rejected_ack', 1]);
    await commit({ operations: [push, bare], requiredLeases: [message.leaseId] });
  });

  // Checklist 28, behaviours B-TXN-5, B-TXN-2 and B-KV-12
  it('does nothing when a required operation on a key does not apply', async () => {
    const queue = freshName('out');
    const [message] = await leased(1);
    const push = pushOf({ queue, partition: 'p', payload: 1 });
    const once = {
      op: 'putIfAbsent',
      ns: 'charges',
      key: freshName('charge'),
      value: { n: 1 },
      forever: true,
    } as const;
    const body = { operations: [push], kv: [{ ...once, required: true }] };
    const { results } = await commit(body);
    const [, key] = results;
    assert.ok(key.type === 'kv' && key.op === 'putIfAbsent');
    const { version } = key;
    assert.deepEqual(key, {
      index: 1,
      opIndex: 0,
      type: 'kv',
      op: 'putIfAbsent',
      applied: true,
      key: once.key,
      version,
      value: { n: 1 },
    });
    const other = { op: 'incr', ns: 'charges', key: `${once.key}-count`, delta: 1, forever: true } as const;
    const refused = await rolledBack({ operations: [push, settle(message)], kv: [other, ...body.kv] });
    const { ok, reason, failedIndex, kvReason, value } = refused;
    assert.deepEqual(
      { ok, reason, failedIndex, kvReason, value, version: refused.version },
      { ok: false, reason: 'kv_precondition', failedIndex: 3, kvReason: 'exists', value: { n: 1 }, version },
    );
    assert.equal((await idsIn(queue)).length, 1);
    const check = { op: 'check', ns: 'charges', key: other.key, expect: 0, required: true } as const;
    await commit({ operations: [settle(message)], kv: [check] });
  });

  // Behaviour B-TXN-6
  it('takes operations on keys alone, and reads what it writes', async () => {
    const key = freshName('k');
    const facts = { ns: 'n', key } as const;
    const { results } = await commit({
      operations: [],
      kv: [
        { op: 'put', ...facts, value: 1, forever: true },
        { op: 'get', ...facts },
      ],
    });
    assert.deepEqual(
      results.map((result) => result.type === 'kv' && 'value' in result && result.value),
      [1, 1],
    );
    const json = { operations: [], kv: [{ op: 'getPrefix', ns: 'n', prefix: 'k' }] };
    const { status, body } = await broker.client.request<{ reason: string }>('POST', '/api/v1/transaction', { json });
    assert.deepEqual([status, body.reason], [400, 'kv_get_prefix_not_allowed_in_transaction']);
  });

  // Contract 7.2: what a consumer that reads by offset commits
  it('moves groups, together with what they made of their messages', async () => {
    const [message] = await leased(5);
    const { body } = await broker.client.request<{ queue: string }>(
      'GET',
      `/api/v1/messages/${message.partitionId}/${message.transactionId}`,
    );
    const place = { queue: body.queue, partition: 'p', consumerGroup: 'g' };
    const out = freshName('out');
    const push = pushOf({ queue: out, partition: 'p', payload: 1 });
    const refused = await rolledBack({
      operations: [push],
      positions: [
        { ...place, offset: 3 },
        { ...place, queue: out, offset: 0 },
      ],
    });
    assert.deepEqual([refused.reason, refused.failedIndex], ['queue_not_found', 2]);
    const nowhere = { ...place, partition: 'nobody', offset: 7 };
    const { results } = await commit({ operations: [push], positions: [{ ...place, offset: 3 }, nowhere] });
    assert.deepEqual(results.slice(1), [
      { index: 1, type: 'position', opIndex: 0, success: true },
      { index: 2, type: 'position', opIndex: 1, success: true },
    ]);
    const again = await broker.client.pop(body.queue, { group: 'g' });
    assert.deepEqual(
      again.map(({ offset }) => offset),
      [3, 4],
    );
    const positions: [object, RegExp][] = [
      [{ ...place, offset: undefined }, /positions.0. has an "offset" that is not/],
      [{ ...place, offset: 0, metadata: 7 }, /"metadata" that is not a string/],
      [{ ...place, offset: 0, consumerGroup: '' }, /no "consumerGroup"/],
    ];
    for (const [position, text] of positions) {
      const wrong = await rolledBack({ operations: [], positions: [position as TransactionPosition] });
      assert.equal(wrong.reason, 'bad_request');
      assert.match(wrong.error, text);
    }
  });

  it('makes room in a queue that is full by what it acknowledges', async () => {
    const queue = freshName('q');
    await broker.client.configure(queue, { maxSize: 1 });
    const item = { queue, partition: 'p', payload: 1 };
    await broker.client.push([item]);
    const [message] = await broker.client.pop(queue);
    const full = await broker.client.request('POST', path, { json: { operations: [pushOf(item)] } });
    assert.deepEqual([full.status, full.body.code], [429, 'queue_full']);
    await commit({ operations: [pushOf(item), settle(message)] });
  });

  it('encrypts what goes to an encrypted queue', async () => {
    const queue = freshName('secret');
    await broker.client.configure(queue, { encryptionEnabled: true });
    await commit({ operations: [pushOf({ queue, partition: 'p', payload: { card: '4111' } })] });
    const [message] = await broker.client.pop(queue);
    assert.deepEqual(message.data, { card: '4111' });
    const [row] = (
      await broker.client.request<{ messages: { isEncrypted: boolean }[] }>('GET', `/api/v1/messages?queue=${queue}`)
    ).body.messages;
    assert.equal(row.isEncrypted, true);
  });

  it('takes a large body, and keeps every digit of a payload', async () => {
    const [message] = await leased(1);
    const queue = freshName('out');
    const payload = '{"big":9007199254740993,"e":1e400,"z":-0}';
    const filler = JSON.stringify('x'.repeat(4 * mib));
    const bytes = `{"operations":[${JSON.stringify(settle(message))},{"type":"push","items":[
      {"queue":"${queue}","partition":"p","payload":${payload}},{"queue":"${queue}","partition":"p","payload":${filler}}]}]}`;
    const answer = await broker.client.request<TransactionDone>('POST', path, { bytes });
    assert.equal(answer.body.success, true, answer.bytes.toString());
    const popped = await broker.client.popAnswer(queue, { partition: 'p', group: 'g', mode: 'all', batch: 1 });
    assert.ok(popped.bytes.toString().includes(payload));
  });

  it('refuses a body that is none with 400', async () => {
    const item = { queue: 'never', payload: 1 };
    const bodies: [unknown, RegExp][] = [
      ['{"operations":[', /bad transaction: .*JSON/],
      [[], /not an object/],
      [{ operations: {} }, /"operations" is not an array/],
      [{ operations: [], requiredLeases: 'L' }, /"requiredLeases" is not an array/],
      [{ operations: [{ type: 'kv' }] }, /has the type "kv"/],
      [{ operations: [item] }, /has no type/],
      [{ operations: [7] }, /not an object/],
      [{ operations: [pushOf(item)], timers: {} }, /"timers" is not an array/],
      [{ operations: [pushOf(item)], timers: [{ op: 'cancel', tenant: 'mine' }] }, /timers_server_owned_field/],
    ];
    for (const [body, message] of bodies) {
      const parts = typeof body === 'string' ? { bytes: body } : { json: body };
      const answer = await broker.client.request('POST', path, parts);
      assert.deepEqual([answer.status, answer.body.code], [400, 'bad_request'], answer.bytes.toString());
      assert.match(answer.body.error, message);
    }
    assert.equal(await broker.client.queueExists('never'), false);
  });

  it('rolls back for what it does not accept in a body', async () => {
    const queue = freshName('out');
    const item = { queue, partition: 'p', payload: 1 };
    const ack = { type: 'ack', transactionId: 'a', partitionId: '1' };
    const cases: [Operations, string, RegExp][] = [
      [{ operations: [] }, 'bad_request', /no operations/],
      [{ operations: [pushOf(item)], requiredLeases: [''] }, 'bad_request', /"requiredLeases" has an empty id/],
      [{ operations: [pushOf(item, { queue } as PushItem)] }, 'bad_request', /no "payload"/],
      [{ operations: [{ type: 'push', payload: 1 }] }, 'bad_request', /no "queue"/],
      [{ operations: [pushOf(item), { ...ack, partitionId: 'p' }] }, 'bad_request', /not a partition id/],
      [{ operations: [pushOf(item), { ...ack, partitionId: '99999999' }] }, 'rejected_ack', /no partition/],
      [{ operations: [pushOf({ ...item, queue: 'q'.repeat(500) })] }, 'name_too_long', /queue has 500 bytes/],
      [{ operations: Array(10_001).fill(ack) }, 'bad_request', /more than 10000 acknowledgments/],
      [{ operations: [pushOf(...Array(10_001).fill(item))] }, 'bad_request', /more than 10000 pushed items/],
      [
        { operations: Array.from({ length: 65 }, (_, i) => ({ ...ack, consumerGroup: `g${i}` })) },
        'bad_request',
        /more than 64 groups/,
      ],
      [
        {
          operations: [],
          positions: Array.from({ length: 65 }, (_, i) => ({ queue, consumerGroup: `g${i}`, offset: 0 })),
        },
        'bad_request',
        /positions of more than 64 groups/,
      ],
    ];
    for (const [body, reason, message] of cases) {
      const refused = await rolledBack(body);
      assert.equal(refused.reason, reason);
      assert.match(refused.error, message);
    }
    assert.equal(await broker.client.queueExists(queue), false);
  });

  it('warns of unknown statuses', async () => {
    const [message] = await leased(1);
    const operations = [settle(message, 'done')];
    const answer = await broker.client.request('POST', path, { json: { operations } });
    assert.match(String(answer.headers['lanemq-warning']), /status "done".* counts as failed/);
    const [other] = await leased(1);
    const item = { queue: freshName('out'), payload: 1 };
    const known = { operations: [settle(other), { type: 'push', ...item }, pushOf(item)] };
    const quiet = await broker.client.request('POST', path, { json: known });
    assert.equal(quiet.headers['lanemq-warning'], undefined);
  });
});

// Contract 7.2: metadata
it('metadata is stored with a position, and shown until the group moves on', async () => {
  const broker = await BrokerProcess.pooled({ clock });
  try {
    const queue = freshName('q');
    await broker.client.push([1, 2].map((payload) => ({ queue, partition: 'p', payload })));
    const places = ['p', 'new'].map((partition) => ({ queue, partition, consumerGroup: 'sink' }));
    const move = async (...positions: TransactionPosition[]) => {
      const { body } = await broker.client.request<TransactionDone | TransactionRolledBack>('POST', path, {
        json: { positions },
      });
      return body.success || [body.reason, body.failedIndex];
    };
    const shown = async () => {
      const json = { consumerGroup: 'sink', entries: places.map(({ partition }) => ({ queue, partition })) };
      const { body } = await broker.client.request<GroupPositions>('POST', '/api/v1/consumer-groups/positions', {
        json,
      });
      return body.entries.map(({ offset, metadata }) => [offset, metadata]);
    };
    assert.equal(await move(...places.map((place) => ({ ...place, offset: 1, metadata: 'über' }))), true);
    const both = [
      [1, 'über'],
      [0, 'über'],
    ];
    assert.deepEqual(await shown(), both, 'the second partition was made, and is empty');
    await broker.restart();
    assert.deepEqual(await shown(), both);
    assert.equal(await move({ ...places[1], offset: 0 }), true);
    assert.deepEqual((await shown())[1], [0, null], 'a position without metadata replaces it');
    await broker.client.pop(queue, { group: 'sink', autoAck: true });
    assert.deepEqual((await shown())[0], [2, null]);
    assert.deepEqual(await move({ ...places[0], offset: 0, metadata: 'ü'.repeat(2049) }), ['too_large', 0]);
    assert.deepEqual((await shown())[0], [2, null]);
  } finally {
    await broker.dispose();
  }
});
