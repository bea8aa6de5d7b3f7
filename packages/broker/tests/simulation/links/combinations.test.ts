/** Single cases in which filters and links meet retention, dead letters, seeks, deletion and repair. */
import assert from 'node:assert/strict';
import { afterEach, beforeEach, describe, it } from 'node:test';
import type * as Json from '@lanemq/protocol';
import { Backfills } from '../../../src/runtime/links/backfills.ts';
import { HttpMachine } from './http-machine.ts';

const completed = { retentionEnabled: true, completedRetentionSeconds: 1 };
const where = 'data.n > 5';

describe('filters and links with other features', () => {
  let broker: HttpMachine;
  beforeEach(async () => {
    broker = await new HttpMachine().start();
  });
  afterEach(() => broker.cutPower());

  const push = (queue: string, n: number, more: object = {}) =>
    broker.call('POST', 'push', {
      items: [{ queue, partition: 'p', transactionId: `<id ${n}>`, payload: { n, key: 'k' }, ...more }],
    });
  const drain = async (queue: string, query: Record<string, string> = {}): Promise<number[]> => {
    const batch = await broker.pop(queue, query);
    if (batch.length === 0) return [];
    await broker.ack(batch);
    return [...batch.map(({ data }) => data.n), ...(await drain(queue, query))];
  };
  const retained = async (queue: string) =>
    (await broker.call<Json.QueueDetail>('GET', `resources/queues/${queue}`)).totals.total;
  const seek = (queue: string, target: object) => broker.send('POST', `consumer-groups/g/queues/${queue}/seek`, target);
  const why = async (queue: string) => (await broker.call<Json.Why>('GET', `why?queue=${queue}&partition=p`)).groups[0];
  const remove = async (queue: string) => (await broker.send('DELETE', `resources/queues/${queue}`)).body.code;
  const redrive = async (queue: string) => {
    for (const { id } of await broker.deadLetters(queue))
      await broker.call('POST', `dlq/${id}/replay`, { toAllGroups: false });
  };
  const forward = async (n: number, from = 'source') => {
    await push(from, n);
    const [message] = await broker.pop(from);
    await broker.link(message, 'target', 'p');
    await broker.ack([message]);
  };
  /** Leaves a dead letter in `target` whose origin retention has passed. */
  const outliveOrigin = async () => {
    await broker.configure('source', completed);
    await forward(9);
    await broker.ack(await broker.pop('target'), () => 'dlq');
    await broker.pass(4);
    assert.equal(await retained('source'), 0);
  };

  for (const [name, addReader] of Object.entries({
    'filtered group': () => broker.pop('q', { where, consumerGroup: 'late', subscriptionMode: 'new' }),
    'reading queue': () => broker.configure('reader', { from: 'q', where }),
  })) {
    it(`keeps the unconsumed backlog from before a new ${name}`, async () => {
      await broker.configure('q', completed);
      await push('q', 9);
      await broker.pass(3);
      await addReader();
      await broker.pass(3);
      assert.deepEqual(await drain('q', { where }), [9]);
      await broker.pass(4);
      assert.equal(await retained('q'), 0);
    });
  }

  it('protects the source of a link that is being redriven', async () => {
    await outliveOrigin();
    await redrive('target');
    assert.equal(await remove('source'), 'has_readers');
    assert.deepEqual(await drain('target'), [9]);
    assert.equal(await remove('source'), undefined);
  });

  for (const [name, target] of Object.entries({
    'seek back': { toBeginning: true },
    'bounded replay': { toBeginning: true, until: '2100-01-01T00:00:00Z' },
  })) {
    it(`delivers a redriven link after a later ${name}`, async () => {
      await outliveOrigin();
      await redrive('target');
      assert.equal((await seek('target', target)).status, 200);
      assert.deepEqual([...new Set(await drain('target'))], [9]);
    });

    it(`delivers a link that is redriven after a ${name}`, async () => {
      await outliveOrigin();
      assert.equal((await seek('target', target)).status, 200);
      await redrive('target');
      assert.deepEqual([...new Set(await drain('target'))], [9]);
    });
  }

  it('forgets how far the groups of a target had come when one seeks back', async () => {
    await broker.configure('source', { ...completed, completedRetentionSeconds: 3600 });
    await forward(9);
    await drain('target');
    await broker.pass(2);
    const target = broker.store.state.queues.get(0, 'target');
    assert.ok(target !== undefined && target.unackedSinceUs > target.lastWriteUs);
    await seek('target', { toBeginning: true });
    assert.ok(target.unackedSinceUs <= target.lastWriteUs);
  });

  it('refuses a seek to the end until the backfill has finished', async (t) => {
    await push('q', 9);
    const start = t.mock.method(Backfills.prototype, 'start', () => undefined);
    assert.deepEqual(await drain('q', { where }), []);
    assert.equal((await seek('q', { toEnd: true })).body.code, 'retry');
    start.mock.restore();
    await broker.pass(2);
    assert.equal((await seek('q', { toEnd: true })).status, 200);
    assert.deepEqual(await drain('q'), []);
  });

  it('seeks a filtered group in a partition without matches', async () => {
    await push('q', 9);
    await push('q', 1, { partition: 'other' });
    await drain('q', { where });
    assert.equal((await seek('q/partitions/other', { toEnd: true })).status, 200);
    assert.equal((await seek('q/partitions/missing', { toEnd: true })).status, 404);
  });

  for (const gone of [1, 70]) {
    it(`conflates to the newest link that still has its payload, before ${gone} without`, async () => {
      for (const queue of ['a', 'b']) await broker.configure(queue);
      await broker.configure('reader', { from: ['a', 'b'] });
      for (const n of [1, 2]) await push('a', n);
      for (let n = 0; n < gone; n++) await push('b', 100 + n);
      await broker.call('DELETE', 'resources/queues/b?force=true');
      assert.deepEqual(await drain('reader', { conflation: 'true' }), gone === 1 ? [2] : [1, 2]);
    });
  }

  it('stores a link again whose first origin was deleted', async () => {
    await broker.configure('source');
    await broker.configure('reader', { from: 'source', partitionBy: 'data.key' });
    await forward(9);
    await broker.call('DELETE', 'resources/queues/source?force=true');
    broker.cutPower();
    await broker.start();
    await broker.configure('source');
    await broker.configure('reader', { from: 'source' });
    await forward(9);
    await push('source', 9, { partition: 'other' });
    assert.deepEqual([await drain('reader'), await drain('target')], [[9, 9], [9]]);
  });

  it('erases the dead letters and IDs that a link target and a detached reader have of a deleted queue', async () => {
    await broker.configure('source');
    await broker.configure('reader', { from: 'source', partitionBy: 'data.key' });
    await forward(9);
    const places = { reader: 'k', target: 'p' };
    for (const queue in places) await broker.ack(await broker.pop(queue), () => 'dlq');
    await broker.configure('reader', { from: null });
    await broker.call('DELETE', 'resources/queues/source?force=true');
    for (const queue in places) assert.deepEqual(await broker.deadLetters(queue), []);
    // The snapshots that follow must remember which queues had links.
    for (let n = 0; n < 8; n++) await push('filler', n, { payload: 'x'.repeat(12_000) });
    await broker.pass(3);
    broker.cutPower();
    broker.eraseWithinUs = 20_000_000;
    await broker.start();
    await broker.pass(40);
    for (const [queue, partition] of Object.entries(places)) {
      const fetched = await broker.call('POST', 'fetch', { entries: [{ queue, partition, offset: 0 }] });
      assert.match(JSON.stringify(fetched), /"transactionId":"------"/);
    }
  });

  it('says that a reader is cut off when the source of its chain was deleted', async () => {
    await broker.configure('q');
    await broker.configure('first', { from: 'q' });
    await broker.configure('second', { from: 'first' });
    await push('q', 9);
    for (const queue of ['first', 'second']) await drain(queue);
    await broker.call('DELETE', 'resources/queues/q?force=true');
    for (const queue of ['first', 'second']) {
      const { verdict, inflow, text } = await why(queue);
      assert.deepEqual([verdict, inflow], ['stuck', 'sources_deleted']);
      assert.match(text, /configure "from" again/);
    }
    await broker.configure('first', { from: null });
    assert.equal((await why('second')).verdict, 'caught_up');
  });

  it('tells a filtered group when the pause of a partition ends, if its first match came later', async () => {
    await push('q', 1);
    await drain('q', { where });
    await broker.call('POST', 'resources/queues/q/partitions/p/pause', {
      until: '2023-11-15T00:00:00Z',
      reason: 'audit',
    });
    await push('q', 9);
    const { verdict, text } = await why('q');
    assert.equal(verdict, 'waits');
    assert.match(text, /until .*audit/);
  });

  it('names the group and its offset when a repair loses a link', async () => {
    await push('q', 1);
    await drain('q', { where });
    await push('q', 9);
    const lost = await broker.damageAndRepair('<id 9>', (places) => places - 1);
    assert.deepEqual(
      lost.map(({ queue, group, firstOffset, lastOffset }) => [queue, group, firstOffset, lastOffset]),
      [['q', 'g', 0, 0]],
    );
    assert.deepEqual(await drain('q', { consumerGroup: 'plain' }), [1, 9]);
  });

  it('reports the links of a lost message, and routes it when it is pushed again', async () => {
    await broker.configure('source');
    await broker.configure('reader', { from: 'source', partitionBy: 'data.key' });
    await push('source', 9);
    // The link in `target` is in another segment, which is intact.
    await push('filler', 0, { payload: 'x'.repeat(40_000) });
    await forward(9);
    const lost = await broker.damageAndRepair('<id 9>', () => 0);
    assert.deepEqual(
      lost.map(({ queue, partition, firstOffset }) => `${queue}/${partition}/${firstOffset}`),
      ['source/p/0', 'reader/k/0', 'target/p/0'],
    );
    await forward(9);
    assert.deepEqual([await drain('reader'), await drain('target')], [[9], [9]]);
  });

  it('does not hold up a filtered group with a delayed message that a repair lost', async () => {
    await broker.configure('q');
    await drain('q', { where });
    await push('q', 8, { delayMs: 3_600_000 });
    await push('q', 9);
    await broker.damageAndRepair('<id 8>', () => 0);
    assert.deepEqual(await drain('q'), [9]);
  });

  it('dead-letters the messages on both sides of a lost one in one ack', async () => {
    for (const n of [1, 2, 3]) await push('q', n);
    await broker.damageAndRepair('<id 2>', () => 0);
    await broker.ack(await broker.pop('q'), () => 'dlq');
    assert.deepEqual((await broker.deadLetters('q')).map(({ data }) => data.n).sort(), [1, 3]);
    assert.deepEqual(await drain('q'), []);
  });

  it('does not redrive a placeholder through a link', async () => {
    await broker.configure('source');
    await forward(9);
    await broker.ack(await broker.pop('target'), () => 'dlq');
    await redrive('target');
    await broker.damageAndRepair('<id 9>', () => 0);
    await broker.configure('source', completed);
    await broker.pass(4);
    assert.deepEqual([await retained('source'), await drain('target')], [0, []]);
  });
});
