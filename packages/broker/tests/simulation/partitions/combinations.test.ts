/** The controls of one partition together with other features, in virtual time. */
import assert from 'node:assert/strict';
import { describe, it, type TestContext } from 'node:test';
import type * as Json from '@lanemq/protocol';
import { type Delivery, HttpMachine } from '../links/http-machine.ts';

const lane = (name: string, queue = 'q') => `resources/queues/${queue}/partitions/${name}`;
const ids = (messages: readonly Delivery[]) => messages.map(({ transactionId }) => transactionId).sort();

async function started(t: TestContext, shards: number, options: object = {}) {
  const machine = await new HttpMachine(shards).start();
  t.after(() => machine.cutPower());
  await machine.configure('q', options);
  const push = (partition: string, ...names: string[]) =>
    machine.call<{ status: string; message_id: string }[]>('POST', 'push', {
      items: names.map((transactionId) => ({ queue: 'q', partition, transactionId, payload: { n: 1, key: 'k' } })),
    });
  const nack = async (messages: readonly Delivery[], fields: object) => {
    const acknowledgments = messages.map(({ transactionId, partitionId, leaseId }) => ({
      transactionId,
      partitionId,
      leaseId,
      ...fields,
    }));
    return machine.call<Json.AckResult[]>('POST', 'ack/batch', {
      consumerGroup: messages[0].consumerGroup,
      acknowledgments,
    });
  };
  const status = (name: string, id: string, query = '') =>
    machine.call<Json.DeliveryStatus>('GET', `${lane(name)}/messages/${id}/status?group=g${query}`);
  const restart = async () => {
    machine.cutPower();
    await machine.start();
  };
  const drain = async (queue = 'q') => {
    const all: Delivery[] = [];
    for (let some = await machine.pop(queue); some.length > 0; some = await machine.pop(queue)) all.push(...some);
    return all;
  };
  return { machine, push, nack, status, restart, drain };
}

for (const shards of [1, 3]) {
  describe(`on ${shards} shards`, () => {
    it('a deletion takes everything of one partition, and nothing of its neighbour', async (t) => {
      const { machine, push, nack, restart, drain } = await started(t, shards);
      const key = (partition: string, op: string, more = {}) => ({
        op,
        ns: { name: 'n', queue: 'q', partition },
        key: 'k',
        ...more,
      });
      for (const partition of ['a', 'ab']) {
        await push(partition, '1', '2', '3');
        await nack(await machine.pop(`q/partition/${partition}`, { batch: '1' }), { status: 'dlq' });
        await machine.call('POST', 'kv', { operations: [key(partition, 'put', { value: 1, forever: true })] });
        const timer = (i: number) => ({
          op: 'schedule',
          queue: 'q',
          partition,
          timerKey: `${partition}${i}`,
          delayMs: 60_000,
          txn: `t${i}`,
          payload: 'e30=',
        });
        for (const from of [0, 200]) {
          await machine.call('POST', 'timers', { operations: Array.from({ length: 200 }, (_, i) => timer(from + i)) });
        }
      }
      const held = await machine.pop('q/partition/a', { batch: '1' });
      await machine.call('POST', `${lane('a')}/pause`, {});
      const expected = {
        queue: 'q',
        partition: 'a',
        existed: true,
        messages: 3,
        deadLetters: 1,
        timers: 400,
        keys: 1,
        readers: [],
      };
      assert.deepEqual(await machine.call('DELETE', `${lane('a')}?dryRun=true`), { ...expected, dryRun: true });
      assert.deepEqual(await machine.call('DELETE', lane('a')), { ...expected, dryRun: false });
      assert.equal((await machine.call<Json.PartitionDeletion>('DELETE', lane('a'))).existed, false);
      assert.equal((await push('a', '2'))[0].status, 'queued');
      assert.equal((await nack(held, { status: 'completed' }))[0].success, false);
      await restart();
      const rest = await machine.call('DELETE', `${lane('ab')}?dryRun=true`);
      assert.deepEqual(rest, { ...expected, partition: 'ab', dryRun: true });
      await machine.pass(61);
      const all = await drain();
      assert.deepEqual(ids(all.filter(({ partition }) => partition === 'a')), ['2']);
      assert.equal(all.length, 403);
      const { entries } = await machine.call<{ entries: { action: string }[] }>('GET', 'audit');
      assert.ok(entries.some(({ action }) => action === 'partition.delete'));
    });

    it('a deletion needs force while a queue reads the partition', async (t) => {
      const { machine, push, drain } = await started(t, shards);
      await machine.configure('r', { from: ['q'] });
      await push('a', '1');
      await push('b', '2');
      assert.equal((await machine.send('DELETE', lane('a'))).body.code, 'has_readers');
      await machine.call('DELETE', `${lane('a')}?force=true`);
      await push('a', '1', '3');
      assert.deepEqual(ids(await drain('r')), ['1', '2', '3']);
    });

    it('a cancelled message is not retried, dead-lettered or delivered after a seek', async (t) => {
      const { machine, push, nack, drain } = await started(t, shards, { retryLimit: 0 });
      const [{ message_id: id }] = await push('a', '1', '2');
      const held = await machine.pop('q', { batch: '1' });
      const { leasedBy } = await machine.call<Json.MessageCancellation>('DELETE', `${lane('a')}/messages/${id}`);
      assert.deepEqual(leasedBy, ['g']);
      assert.equal((await nack(held, { status: 'failed' }))[0].dlq, false);
      await machine.call('POST', 'consumer-groups/g/queues/q/seek', { toBeginning: true });
      assert.deepEqual([ids(await drain()), await machine.deadLetters('q')], [['2'], []]);
    });

    it('status follows a message, and a wait ends with the final state', async (t) => {
      const { machine, push, nack, status } = await started(t, shards, { retrySchedule: [60_000] });
      await machine.call('POST', 'push', {
        items: [{ queue: 'q', partition: 'd', transactionId: '1', payload: 1, delayMs: 9e6 }],
      });
      assert.equal((await status('d', '1')).state, 'delayed');
      await push('a', '1');
      const first = await machine.pop('q/partition/a');
      assert.equal((await status('a', '1')).state, 'leased');
      await nack(first, { status: 'failed', error: 'HTTP 500' });
      const { state, attempts, lastError, nextDeliveryAt, final } = await status('a', '1', '&waitMs=1000');
      assert.deepEqual([state, attempts, lastError, final], ['retrying', 1, 'HTTP 500', false]);
      assert.equal(Math.round((Date.parse(nextDeliveryAt ?? '') - machine.nowUs / 1000) / 1000), 59);
      await machine.pass(60);
      const second = await machine.pop('q/partition/a');
      const beganMs = machine.scheduler.nowMs;
      const [waited] = await Promise.all([
        status('a', '1', '&waitMs=60000'),
        nack(second, { status: 'failed', error: 'gone' }),
      ]);
      assert.deepEqual([waited.state, waited.attempts, waited.lastError], ['dead', 2, 'gone']);
      assert.ok(machine.scheduler.nowMs - beganMs < 60_000);
      const { records } = await machine.call<{ records: { groups: unknown }[] }>('GET', `${lane('a')}/peek`);
      assert.match(JSON.stringify(records[0]), /"dead"/);
    });

    it('a timed pause ends on time, also after a restart', async (t) => {
      const { machine, push, restart } = await started(t, shards);
      await machine.pop('q');
      for (const path of [lane('a'), 'resources/queues/q', 'consumer-groups/g/queues/q']) {
        await push('a', path);
        const untilMs = Math.ceil(machine.nowUs / 1000) + 500;
        await machine.call('POST', `${path}/pause`, { until: new Date(untilMs).toISOString() });
        await restart();
        await machine.ack(await machine.pop('q/partition/a', { wait: 'true', timeout: '9000' }));
        const lateMs = machine.nowUs / 1000 - untilMs;
        assert.ok(lateMs >= 0 && lateMs < 50, `${path}: ${lateMs} virtual ms late`);
      }
    });

    it('a rate limit set before the first push holds for auto-acked batches', async (t) => {
      const { machine, push, restart } = await started(t, shards);
      await machine.call('POST', `${lane('a')}/rate`, { maxPerSecond: 30 });
      // Enough log for a snapshot.
      for (let i = 0; i < 20; i++) await push('a', ...Array.from({ length: 50 }, (_, n) => `${i}-${n}`));
      await machine.pass(5);
      await restart();
      let count = 0;
      const beganMs = machine.scheduler.nowMs;
      while (count < 60) {
        count += (await machine.pop('q/partition/a', { autoAck: 'true', wait: 'true', timeout: '1000' })).length;
      }
      // The last batch, of at most three, has not been waited for.
      const rate = ((count - 3) * 1000) / (machine.scheduler.nowMs - beganMs);
      assert.ok(rate > 28 && rate <= 30, `${rate} messages per virtual second`);
      const why = await machine.call<Json.Why>('GET', 'why?queue=q&partition=a');
      assert.deepEqual(
        [why.rate, why.groups[0].reasons[0].kind],
        [{ maxPerSecond: 30, overridden: true }, 'throttled'],
      );
    });

    it('partitionIdleSeconds deletes finished partitions, but none with a timer or dead letter', async (t) => {
      const options = {
        retentionEnabled: true,
        completedRetentionSeconds: 1,
        dedupWindowSeconds: 4,
        partitionIdleSeconds: 1,
      };
      const { machine, push, nack, drain } = await started(t, shards, options);
      const names = async () =>
        (await machine.call<{ partitions: { name: string }[] }>('GET', 'resources/queues/q')).partitions
          .map(({ name }) => name)
          .sort();
      for (const partition of ['dead', 'done', 'timer']) await push(partition, '1');
      const timer = {
        op: 'schedule',
        queue: 'q',
        partition: 'timer',
        timerKey: 't',
        delayMs: 600_000,
        txn: 't',
        payload: 'e30=',
      };
      await machine.call('POST', 'timers', { operations: [timer] });
      for (const each of await drain()) await nack([each], { status: each.partition === 'dead' ? 'dlq' : 'completed' });
      await machine.pass(3.5);
      assert.equal((await push('done', '1'))[0].status, 'duplicate');
      await machine.pass(3);
      assert.deepEqual(await names(), ['dead', 'timer']);
    });
  });
}

it('cancelling ends the backoff of a reading queue that renames partitions', async (t) => {
  const { machine, push, nack } = await started(t, 1);
  await machine.configure('r', { from: ['q'], partitionBy: 'data.key', retrySchedule: [3_600_000] });
  await push('a', '1');
  await push('b', '2');
  await nack(await machine.pop('r', { batch: '1' }), { status: 'failed' });
  assert.equal((await machine.send('DELETE', `${lane('k', 'r')}/messages/1`)).body.code, 'reading_queue');
  await machine.call('DELETE', `${lane('a')}/messages/1`);
  assert.deepEqual(ids(await machine.pop('r')), ['2']);
});

it('later messages are first delivered as attempt 1, however the one before them was retried', async (t) => {
  const { machine, push, nack } = await started(t, 1, { retryPolicy: 'backoff', retryDelay: 0 });
  for (const status of ['retry', 'failed']) {
    await push(status, '3', '4', '5');
    const pop = () => machine.pop(`q/partition/${status}`) as Promise<(Delivery & { deliveryAttempt: number })[]>;
    for (let i = 0; i < 3; i++) await nack((await pop()).slice(0, 1), { status });
    await push(status, '6', '7');
    const seen: string[] = [];
    for (let some = await pop(); some.length > 0; some = await pop()) {
      seen.push(...some.map(({ transactionId, deliveryAttempt }) => `${transactionId}:${deliveryAttempt}`));
      await machine.ack(some);
    }
    assert.deepEqual(seen, ['3:4', '4:1', '5:1', '6:1', '7:1']);
  }
});

it('getMessage reports completed once every group has acked', async (t) => {
  const { machine, push } = await started(t, 1);
  await push('a', '1');
  const held = [await machine.pop('q'), await machine.pop('q', { consumerGroup: 'f', where: 'data.n < 5' })];
  const seen: string[] = [];
  for (const messages of held) {
    await machine.ack(messages);
    seen.push((await machine.call<{ status: string }>('GET', `messages/${held[0][0].partitionId}/1`)).status);
  }
  assert.deepEqual(seen, ['pending', 'completed']);
});

it('bad input is refused with its cause', async (t) => {
  const { machine } = await started(t, 1);
  const cases: [string, string, object | undefined, RegExp][] = [
    ['POST', 'ack', { transactionId: '1', partitionId: '1', status: 'retry', delayMs: '5' }, /delayMs/],
    ['POST', 'ack', { transactionId: '1', partitionId: '1', status: 'retry', delayMs: '1' }, /delayMs/],
    ['POST', 'configure', { queue: 'q', options: { retrySchedule: [1, -1] } }, /retrySchedule/],
    ['POST', 'configure', { queue: 'q', options: { retryPolicy: 'never' } }, /immediate or backoff/],
    ['POST', `${lane('a')}/rate`, { maxPerSecond: -1 }, /maxPerSecond must/],
    ['POST', `${lane('a')}/rate`, {}, /maxPerSecond/],
    ['DELETE', `${lane('a')}?group=g`, undefined, /group/],
  ];
  for (const [method, path, body, cause] of cases) {
    const refused = await machine.send(method, path, body);
    assert.equal(refused.status, 400, path);
    assert.match(refused.body.error, cause);
  }
});

it('retries share a pop with other partitions only if the client handles each partition by itself', async (t) => {
  const { machine, push, nack } = await started(t, 1, { retryPolicy: 'backoff', retryDelay: 0 });
  for (const partition of ['a', 'b', 'c']) await push(partition, `${partition}1`, `${partition}2`);
  await nack(await machine.pop('q', { partitions: '10' }), { status: 'failed' });
  await push('d', 'd1', 'd2');
  assert.deepEqual(ids(await machine.pop('q', { partitions: '10' })), ['a1']);
  assert.deepEqual(ids(await machine.pop('q', { partitions: '10', each: 'true' })), ['b1', 'c1', 'd1', 'd2']);
});

for (const path of [lane('a'), 'resources/queues/q']) {
  it(`links do not hold up their partitions after DELETE ${path}`, async (t) => {
    const { machine, nack, drain } = await started(t, 1);
    await machine.configure('other');
    await machine.configure('r', { from: ['q', 'other'], partitionBy: 'data.key', retrySchedule: [3_600_000] });
    const keys = ['backoff', 'dead', 'delayed', 'leased'];
    const push = (queue: string, key: string, more = {}) =>
      machine.call('POST', 'push', {
        items: [{ queue, partition: 'a', transactionId: `${queue}-${key}`, payload: { key }, ...more }],
      });
    for (const key of keys) await push('q', key, key === 'delayed' ? { delayMs: 9e8 } : {});
    await nack(await machine.pop('r/partition/backoff'), { status: 'failed' });
    await nack(await machine.pop('r/partition/dead'), { status: 'dlq' });
    const held = await machine.pop('r/partition/leased');
    for (const key of keys) await push('other', key);
    await machine.call('DELETE', `${path}?force=true`);
    await nack(held, { status: 'retry', delayMs: 60_000 });
    assert.deepEqual(
      ids(await drain('r')),
      keys.map((key) => `other-${key}`),
    );
    assert.equal((await machine.deadLetters('r')).length, 0);
  });
}

for (const group of ['g', 'filtered']) {
  it(`a dead letter of group ${group} has a status and can be cancelled after its retention`, async (t) => {
    const { machine, push, nack } = await started(t, 1, { retentionEnabled: true, completedRetentionSeconds: 1 });
    const pop = () => machine.pop('q', { consumerGroup: group, ...(group === 'filtered' && { where: 'data.n < 5' }) });
    await pop();
    const [{ message_id: id }] = await push('a', '1');
    await nack(await pop(), { status: 'dlq' });
    await machine.pass(6);
    assert.equal(machine.store.state.queues.get(0, 'q')?.retainedRecords, 0);
    const path = `${lane('a')}/messages/${id}`;
    const state = async () => (await machine.call<Json.DeliveryStatus>('GET', `${path}/status?group=${group}`)).state;
    assert.equal(await state(), 'dead');
    await machine.call('POST', 'dlq/redrive', { queue: 'q' });
    await machine.pass(1);
    assert.equal(await state(), 'pending');
    await machine.call('DELETE', path);
    await machine.pass(6);
    assert.deepEqual([await state(), await pop(), await machine.deadLetters('q', group)], ['cancelled', [], []]);
  });
}

it('a cancelled redrive stays cancelled when retention passes it, and a completed message stays completed', async (t) => {
  const { machine, push, nack, status, restart } = await started(t, 1, { retentionEnabled: true, retentionSeconds: 9 });
  await push('a', '1');
  await nack(await machine.pop('q'), { status: 'dlq' });
  await machine.call('POST', 'dlq/redrive', { queue: 'q' });
  await machine.pass(1);
  await machine.call('DELETE', `${lane('a')}/messages/1`);
  await machine.pass(15);
  await push('b', '2');
  await machine.ack(await machine.pop('q/partition/b'));
  await machine.call('DELETE', `${lane('b')}/messages/2`);
  // Enough log for a snapshot.
  for (let i = 0; i < 20; i++) await push('c', ...Array.from({ length: 50 }, (_, n) => `${i}-${n}`));
  await machine.pass(5);
  await restart();
  assert.deepEqual([await machine.pop('q/partition/a'), (await status('b', '2')).state], [[], 'completed']);
});

it('cancelling finds a link that is second in a batch, and one that a repartitioning reader has completed', async (t) => {
  const { machine, push } = await started(t, 1);
  await machine.configure('r', { from: ['q'], partitionBy: 'data.key' });
  await push('a', '1', '2', '3');
  await machine.ack(await machine.pop('r', { batch: '1' }));
  for (const each of await machine.pop('r')) await machine.link(each, 'linked', 'x');
  await machine.pop('linked');
  const cancel = (id: string) => machine.call<Json.MessageCancellation>('DELETE', `${lane('a')}/messages/${id}`);
  const holding = ['r', 'linked'].map((queue) => ({ queue, processedBy: [], leasedBy: ['g'] }));
  assert.deepEqual([(await cancel('3')).readers, (await cancel('3')).readers], [holding, holding]);
  assert.deepEqual((await cancel('1')).readers, [{ queue: 'r', processedBy: ['g'], leasedBy: [] }]);
  const path = `${lane('k', 'r')}/messages/1/status?group=g`;
  assert.equal((await machine.call<Json.DeliveryStatus>('GET', path)).state, 'completed');
});

it('where replaces the filter of a reading queue, or is refused', async (t) => {
  const { machine, push, drain } = await started(t, 1);
  await machine.configure('other');
  const from = ['q', 'other'].map((queue) => ({ queue, where: 'data.n > 5' }));
  await machine.configure('r', { from: from.slice(0, 1) });
  await machine.configure('r', { where: 'data.n < 5' });
  await push('a', '1');
  assert.deepEqual(ids(await drain('r')), ['1']);
  await machine.configure('r', { from });
  const refused = await machine.send('POST', 'configure', { queue: 'r', options: { where: 'data.n = 1' } });
  assert.match(refused.body.error, /has its own filter/);
});

it('the link to an erased message shows as cancelled, without a payload', async (t) => {
  const { machine, push } = await started(t, 1);
  await machine.configure('r', { from: ['q'], partitionBy: 'data.key' });
  await push('a', '1');
  await machine.call('DELETE', `${lane('a')}?force=true`);
  const { records } = await machine.call<Json.Peek>('GET', `${lane('k', 'r')}/peek`);
  const { messages } = await machine.call<Json.MessageList>('GET', 'messages?queue=r');
  for (const row of [records[0], messages[0]]) assert.deepEqual([row.payloadAvailable, row.cancelled], [false, true]);
});

it('why does not call a group caught up while it is being backfilled', async (t) => {
  const { machine, push } = await started(t, 1);
  await machine.configure('r', { from: ['q'] });
  await push('a', '1');
  await machine.ack(await machine.pop('r'));
  const { state } = machine.store;
  const queue = state.queues.get(0, 'r')?.number ?? -1;
  state.links.backfill({ queue, progress: { nextUs: machine.nowUs, read: 0, total: 1 } });
  const [{ verdict, inflow }] = (await machine.call<Json.Why>('GET', 'why?queue=r&partition=a')).groups;
  assert.deepEqual([verdict, inflow], ['waits', 'backfilling']);
});
