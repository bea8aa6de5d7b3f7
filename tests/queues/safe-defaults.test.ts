/** Calls that would lose or leak messages give the right result or an error. The harmless calls nearest to them keep working. */
import assert from 'node:assert/strict';
import { after, before, describe, it } from 'node:test';
import { LaneClient, Queen } from '@lanemq/client';
import { freshName } from '../support/broker-client.ts';
import { BrokerProcess } from '../support/broker-process.ts';
import { clock } from '../support/manual-clock.ts';
import { deleteGroup, groupRow, partitionPath, queuePath, seek } from './group-client.ts';

let broker: BrokerProcess;
let client: LaneClient;
before(async () => {
  broker = await BrokerProcess.pooled({ clock });
  client = new LaneClient({ url: broker.url, logger: null });
});
after(async () => {
  await client.close();
  await broker.dispose();
});

// biome-ignore lint/suspicious/noExplicitAny: the tests look at fields of many responses
const call = (method: string, path: string, json?: object) => broker.client.request<any>(method, path, { json });
const stored = async (queue: string) => (await call('GET', queuePath(queue))).body;

describe('options that are sent back', () => {
  it('change nothing but what differs', async () => {
    for (const mode of ['merge', 'replace'] as const) {
      const queue = client.queue(freshName('q'));
      const { options } = await queue.configure({ retryDelay: 1000, retryLimit: 5 });
      const changed = await queue.configure({ ...options, priority: 1, retryLimit: 3 }, { mode });
      assert.deepEqual(changed.setOptions, ['priority', 'retryLimit', 'retryDelay']);
      assert.deepEqual(changed.options, { ...options, priority: 1, retryLimit: 3 });
      assert.deepEqual((await client.queue(freshName('copy')).configure(options)).setOptions, ['retryLimit']);
    }
  });

  it('do not turn on the shown ttl when they are restored after another was set', async () => {
    const queue = client.queue(freshName('q'));
    const { options } = await queue.configure({ priority: 1 });
    await queue.configure({ ttl: 60 });
    await assert.rejects(queue.configure(options), { status: 400, message: /send ttl: null/ });
    assert.deepEqual((await queue.configure({ ...options, ttl: null })).setOptions, ['priority']);
  });

  it('let no message expire, unlike a ttl that is asked for', async () => {
    const [kept, expiring] = [freshName('q'), freshName('q')];
    for (const queue of [kept, expiring]) await broker.client.pushAll(queue, 'p', ['a']);
    await client.queue(kept).configure({ ...(await stored(kept)).options, priority: 1 });
    await client.queue(expiring).configure({ ttl: 3600 });
    await clock.advance(3_601_000);
    assert.deepEqual([(await broker.client.pop(kept)).length, (await broker.client.pop(expiring)).length], [1, 0]);
  });
});

describe('options that contradict each other', () => {
  it('are refused, also against stored ones, and nothing changes', async () => {
    const cases: [first: object, then: object, RegExp][] = [
      [
        { retentionEnabled: false, completedRetentionSeconds: 9 },
        { retentionSeconds: 60 },
        /set retentionEnabled to true/,
      ],
      [{}, { retentionEnabled: true }, /set retentionSeconds or completedRetentionSeconds/],
      [{ retentionEnabled: true, retentionSeconds: 60 }, { delayedProcessing: 60 }, /shorten delayedProcessing/],
      [{ delayedProcessing: 60 }, { ttl: 30 }, /shorten delayedProcessing/],
      [{ retentionEnabled: false, retentionSeconds: 5, windowBuffer: 9 }, { retentionEnabled: true }, /windowBuffer/],
      [{}, { deadLetterQueue: false, dlqAfterMaxRetries: true }, /set both to false/],
      [{}, { leaseTime: 30_000 }, /for 30000 ms send 30/],
    ];
    for (const [first, then, message] of cases) {
      const queue = client.queue(freshName('q'));
      const { options } = await queue.configure(first);
      await assert.rejects(queue.configure(then), { status: 400, message });
      await assert.rejects(queue.configure({ ...options, ...then }), { status: 400, message });
      assert.deepEqual((await stored(queue.name)).options, options);
    }
  });

  it('are accepted where the intent is clear', async () => {
    const queue = client.queue(freshName('q'));
    for (const options of [
      { retentionEnabled: false, retentionSeconds: 60 },
      { priority: 1 },
      { retentionEnabled: true },
      { retentionSeconds: 120, delayedProcessing: 119 },
      { retentionSeconds: 0 },
      { retentionEnabled: false },
      { delayedProcessing: 7200, leaseTime: 36_000, maxLeaseSeconds: 60, retryDelay: 5 },
    ])
      assert.equal((await queue.configure(options)).warnings, undefined, JSON.stringify(options));
  });

  it('stay valid for Queen MQ, and do not block later changes', async (t) => {
    const queen = new Queen({ url: broker.url, handleSignals: false });
    t.after(() => queen.close());
    const name = freshName('q');
    await queen.queue(name).config({ retentionSeconds: 60, windowBuffer: 90 }).create();
    const { options } = await client.queue(name).configure({ priority: 1 });
    assert.equal((await client.queue(name).configure({ ...options, priority: 2 })).options.retentionSeconds, 60);
  });
});

it('a delay beyond the retention is refused, in a push, a transaction and a rescheduling', async () => {
  for (const options of [{ retentionEnabled: true, retentionSeconds: 60 }, { maxWaitTimeSeconds: 60 }, { ttl: 60 }]) {
    const queue = client.queue(freshName('q'));
    const refused = { message: /expires in queue \S+ after 60 s: shorten the delay/ };
    await queue.configure(options);
    await assert.rejects(queue.pushMany([{ value: 1 }, { value: 2, delayMs: 60_000 }]), refused);
    await assert.rejects(client.transaction().push(queue, 1, { delayMs: 61_000 }).commit(), refused);
    assert.equal((await stored(queue.name)).messages.total, 0);
    await queue.push(1, { delayMs: 59_000, transactionId: 'a' });
    const [{ id: messageId }] = (await queue.due()).messages;
    await clock.advance(30_000);
    await assert.rejects(queue.moveDue(messageId, { delayMs: 40_000 }), refused);
    await queue.moveDue(messageId, { delayMs: 20_000 });
  }
  const completed = client.queue(freshName('q'));
  await completed.configure({ retentionEnabled: true, completedRetentionSeconds: 1 });
  await completed.push(1, { delayMs: 86_400_000 });
});

describe('a pool that is stopped', () => {
  /** Polls a namespace once, while that has one queue. */
  async function stoppedPool(): Promise<{ namespace: string; group: string }> {
    const [namespace, group] = [freshName('shop'), freshName('pool')];
    await broker.client.pushAll(`${namespace}.first`, 'p', ['old']);
    assert.deepEqual(await broker.client.discover({ namespace }, { group }), []);
    return { namespace, group };
  }

  it('gets the messages of a later queue, whose retention waits for it, and shows its lag', async () => {
    const { namespace, group } = await stoppedPool();
    await broker.restart();
    const queue = `${namespace}.later`;
    await broker.client.pushAll(queue, 'p', ['a']);
    await broker.client.configure(queue, { retentionEnabled: true, completedRetentionSeconds: 1 });
    await broker.client.ack(await broker.client.pop(queue, { group: 'other', mode: 'all' }));
    for (let i = 0; i < 4; i++) await clock.advance(120_000);
    assert.equal((await groupRow(broker.client, group, queue))?.totalLag, 1);
    const messages = await broker.client.discover({ namespace }, { group });
    assert.equal(messages[0].data, 'a');
    await broker.client.ack(messages);
    await clock.advanceUntil(60_000, async () => (await stored(queue)).messages.total === 0, 'retention goes on');
  });

  it('outlasts the last queue of its namespace, until its group is deleted', async () => {
    const { namespace, group } = await stoppedPool();
    const queue = `${namespace}.first`;
    const isRegisteredAgain = async (between?: () => Promise<unknown>) => {
      await call('DELETE', queuePath(queue));
      await between?.();
      await broker.client.pushAll(queue, 'p', ['a']);
      return (await groupRow(broker.client, group, queue))?.totalLag === 1;
    };
    assert.equal(await isRegisteredAgain(() => broker.restart()), true);
    await deleteGroup(broker.client, group, queue);
    assert.equal(await isRegisteredAgain(), false);
    await broker.client.discover({ namespace }, { group });
    assert.equal(await isRegisteredAgain(() => deleteGroup(broker.client, group)), false);
  });

  it('joins only queues that get its labels, and none once it is deleted', async () => {
    const { namespace, group } = await stoppedPool();
    const queue = freshName('q');
    await broker.client.pushAll(queue, 'p', ['before']);
    assert.equal(await groupRow(broker.client, group, queue), undefined);
    await broker.client.configure(queue, {}, { namespace });
    await broker.client.pushAll(queue, 'p', ['after']);
    assert.equal((await broker.client.discover({ namespace }, { group }))[0].data, 'after');
    await deleteGroup(broker.client, group);
    await broker.client.pushAll(`${namespace}.last`, 'p', ['a']);
    assert.equal(await groupRow(broker.client, group, `${namespace}.last`), undefined);
  });
});

it('a deleted filtered group comes back only with a filter, or by a seek', async () => {
  const [queue, group] = [freshName('q'), freshName('g')];
  const pop = (more = '', place = '') =>
    call('GET', `/api/v1/pop/queue/${queue}${place}?consumerGroup=${group}&subscriptionMode=all&autoAck=true${more}`);
  await broker.client.pushAll(queue, 'p', [1, 2]);
  for (const isRestarted of [false, true]) {
    assert.equal((await pop('&where=data>1')).body.messages.length, 1);
    await deleteGroup(broker.client, group, queue);
    if (isRestarted) await broker.restart();
    await broker.client.configure(queue, { priority: 1 });
    for (const { status, body } of [await pop(), await pop('', '/partition/p')]) {
      assert.deepEqual([status, body.code], [400, 'where_mismatch']);
      assert.match(body.error, /was deleted: pop with where/);
    }
  }
  await seek(broker.client, group, queue, { toBeginning: true });
  assert.equal((await pop()).body.messages.length, 2);
  await deleteGroup(broker.client, group, queue);
  assert.equal((await pop()).body.messages.length, 2);
});

it('a filtered group does not come back without its filter after its queue is deleted', async () => {
  for (const options of [{}, { spread: true }]) {
    const queue = freshName('q');
    const pop = (more = '') => call('GET', `/api/v1/pop/queue/${queue}?consumerGroup=g&subscriptionMode=all${more}`);
    const create = async () => {
      if (options.spread) await broker.client.configure(queue, options);
      await broker.client.pushAll(queue, 'p', [1, 2]);
    };
    await create();
    await pop('&where=data>1');
    for (const isRestarted of [true, false]) {
      await call('DELETE', queuePath(queue));
      if (isRestarted) await broker.restart();
      assert.match((await pop()).body.error, /was deleted: create the queue, then pop with where/);
      await create();
      assert.equal((await pop()).body.code, 'where_mismatch');
    }
    await seek(broker.client, 'g', queue, { toBeginning: true });
    await call('DELETE', queuePath(queue));
    await create();
    assert.equal((await pop()).body.messages.length, 2);
  }
});

it('the repeating timers of a queue are deleted with it, even before their first run', async () => {
  for (const exists of [true, false]) {
    const queue = freshName('q');
    if (exists) await broker.client.configure(queue);
    const timer = { op: 'schedule', queue, txn: 't', payload: 'MQ==' };
    const operations = [
      { ...timer, timerKey: 'cron', cron: '* * * * *' },
      { ...timer, timerKey: 'every', everyMs: 1000 },
      { ...timer, timerKey: 'once', delayMs: 86_400_000 },
    ];
    assert.equal((await call('POST', '/api/v1/timers', { operations })).status, 200);
    assert.equal((await call('DELETE', queuePath(queue))).body.deleted, true);
    await clock.advance(120_000);
    assert.equal((await call('GET', queuePath(queue))).status, 404);
    const { rows } = (await call('GET', `/api/v1/timers/${queue}`)).body;
    assert.deepEqual(
      rows.map(({ timerKey }) => timerKey),
      ['once'],
    );
  }
});

it('a dead message that succeeds after a seek has succeeded, and only its own dead letter goes', async () => {
  for (const autoAck of [false, true]) {
    const queue = freshName('q');
    await broker.client.pushAll(queue, 'p', ['a', 'b']);
    for (const group of ['g', 'g', 'other'])
      await broker.client.ack(await broker.client.pop(queue, { group, mode: 'all', batch: 1 }), 'dlq');
    await seek(broker.client, 'g', queue, { toBeginning: true });
    const messages = await broker.client.pop(queue, { group: 'g', batch: 1, autoAck });
    if (!autoAck) await broker.client.ack(messages);
    await seek(broker.client, 'g', queue, { toEnd: true });
    const outcomeOf = async (id: string, group: string) =>
      (await call('GET', `${partitionPath(queue, 'p')}/messages/${id}/status?group=${group}`)).body.outcome;
    assert.deepEqual(
      [await outcomeOf('a', 'g'), await outcomeOf('b', 'g'), await outcomeOf('a', 'other')],
      ['succeeded', 'failed', 'failed'],
    );
    assert.equal((await stored(queue)).messages.deadLetter, 2);
  }
});
