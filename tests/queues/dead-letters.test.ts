/** Contract 12 and our additions to it: replay, purge, delete and redrive of dead letters. */
import assert from 'node:assert/strict';
import { after, before, describe, it } from 'node:test';
import { LaneClient, Queen } from '@lanemq/client';
import { type DeadLetter, freshName, type Message } from '../support/broker-client.ts';
import { BrokerProcess, sized } from '../support/broker-process.ts';
import { until } from '../support/clock.ts';
import { endsAfter } from '../support/long-polls.ts';
import { clock } from '../support/manual-clock.ts';
import '../support/documented-responses.ts';

interface ReplayBody {
  readonly success: boolean;
  readonly result: 'moved' | 'duplicate' | 'gone';
  readonly queue: string;
  readonly partition: string;
  readonly consumerGroup: string;
  readonly dlqId: string;
  readonly originalTransactionId: string;
  readonly replayedAs: Record<string, unknown> & { readonly message_id: string; readonly offset: number };
  readonly dlqRowRemoved: boolean;
  readonly error?: string;
  readonly code?: string;
  readonly reason?: string;
}

interface DeleteBody {
  readonly success: boolean;
  readonly deleted?: number;
  readonly error?: string;
  readonly code?: string;
  readonly message?: string;
}

interface Redrive {
  readonly id: string;
  readonly state: string;
  readonly moved: number;
  readonly duplicates: number;
  readonly failed: number;
  readonly endedAt: string | null;
  readonly lastError: string | null;
}

describe('dead letters', () => {
  let broker: BrokerProcess;
  before(async () => {
    broker = await BrokerProcess.pooled({ clock, env: { LANEMQ_ENCRYPTION_KEY: 'ab'.repeat(32) } });
  });
  after(() => broker.dispose());

  /** Pushes payloads to one partition and files each as a dead letter of the group. */
  async function file(
    queue: string,
    partition: string,
    payloads: readonly unknown[],
    group?: string,
  ): Promise<DeadLetter[]> {
    const items = payloads.map((payload, i) => ({ queue, partition, transactionId: `${partition}-t${i}`, payload }));
    for (let i = 0; i < items.length; i += 1000) await broker.client.push(items.slice(i, i + 1000));
    return giveUp(queue, payloads.length, group);
  }

  async function giveUp(queue: string, count: number, group?: string): Promise<DeadLetter[]> {
    for (let filed = 0; filed < count;) {
      const messages = await broker.client.pop(queue, {
        batch: 1000,
        partitions: 64,
        ...(group === undefined ? {} : { group, mode: 'all' }),
      });
      assert.ok(messages.length > 0);
      const results = await broker.client.ackItems(
        group ?? null,
        messages.map(({ transactionId, partitionId, leaseId }) => ({
          transactionId,
          partitionId,
          leaseId,
          status: 'dlq',
          error: `boom ${transactionId}`,
        })),
      );
      assert.ok(results.every(({ dlq }) => dlq));
      filed += messages.length;
    }
    return rowsOf(queue, group);
  }

  async function rowsOf(queue: string, group?: string): Promise<DeadLetter[]> {
    const { messages } = await broker.client.deadLetters({
      queue,
      limit: '1000',
      ...(group === undefined ? {} : { consumerGroup: group }),
    });
    return messages as DeadLetter[];
  }

  const replay = (id: string, json?: unknown) =>
    broker.client.request<ReplayBody>('POST', `/api/v1/dlq/${id}/replay`, json === undefined ? {} : { json });
  const addressOf = (row: { partitionId: string; transactionId: string }) =>
    `/api/v1/messages/${row.partitionId}/${encodeURIComponent(row.transactionId)}`;
  const remove = (path: string) => broker.client.request<DeleteBody>('DELETE', path);
  const redrive = (json: unknown) =>
    broker.client.request<{ redrive: Redrive; matched: number; error: string; code: string }>(
      'POST',
      '/api/v1/dlq/redrive',
      { json },
    );

  async function ended(id: string): Promise<Redrive> {
    let last: Redrive | undefined;
    await clock.advanceUntil(
      1000,
      async () => {
        const answer = await broker.client.request<{ redrive: Redrive }>('GET', `/api/v1/dlq/redrive/${id}`);
        assert.equal(answer.status, 200);
        last = answer.body.redrive;
        return last.state !== 'running';
      },
      'the redrive ends',
    );
    return last as Redrive;
  }

  // Contract 12.2; checklist 38; S-017
  it('moves a replayed message to the end of its partition, once, with a clean count', async () => {
    const queue = freshName('q');
    await broker.client.configure(queue, { retryLimit: 1, retryDelay: 0 });
    await broker.client.push([
      { queue, partition: 'p', transactionId: 't1', payload: { n: 1e3 }, headers: { trace: 'x-1' } },
    ]);
    for (let i = 0; i < 2; i++) {
      const [message] = await broker.client.pop(queue, { waitMs: 5000 });
      await broker.client.ackOne(message, 'failed', 'boom');
    }
    const [row] = await rowsOf(queue);
    assert.deepEqual([row.transactionId, row.retryCount, row.errorMessage], ['t1', 1, 'boom']);
    const answer = await replay(row.id);
    assert.equal(answer.status, 200);
    assert.deepEqual(answer.body, {
      success: true,
      result: 'moved',
      queue,
      partition: 'p',
      consumerGroup: row.consumerGroup,
      dlqId: row.id,
      originalTransactionId: 't1',
      replayedAs: {
        index: 0,
        message_id: answer.body.replayedAs.message_id,
        transaction_id: `dlq:${row.id}`,
        queueName: queue,
        status: 'queued',
        offset: 1,
      },
      dlqRowRemoved: true,
    });
    assert.deepEqual(await rowsOf(queue), []);
    const [again] = await broker.client.pop(queue);
    assert.deepEqual(
      [again.transactionId, again.deliveryAttempt, again.data, again.headers, again.id],
      [`dlq:${row.id}`, 1, { n: 1e3 }, { trace: 'x-1' }, answer.body.replayedAs.message_id],
    );
    // The replayed message has its full budget of retries.
    await broker.client.ackOne(again, 'failed');
    assert.equal((await broker.client.pop(queue, { waitMs: 5000 })).length, 1);
    const [push] = await broker.client.push([{ queue, partition: 'p', transactionId: 't1', payload: 2 }]);
    assert.equal(push.status, 'duplicate');
    const second = await replay(row.id);
    assert.equal(second.status, 404);
    assert.deepEqual(second.body, { success: false, result: 'gone', error: 'Message not found', code: 'not_found' });
  });

  // S-017, S-043: the better behaviour, asked for by name
  it('gives a dead letter back to the group that gave it up, and to no other, as it was', async () => {
    const queue = freshName('q');
    await broker.client.configure(queue, { retryLimit: 1, retryDelay: 0 });
    await broker.client.push([
      { queue, partition: 'p', transactionId: 't1', payload: { amount: 100 } },
      { queue, partition: 'p', transactionId: 't2', payload: { amount: 200 } },
    ]);
    for (const group of ['billing', 'search']) {
      const popped = await broker.client.pop(queue, { group, mode: 'all' });
      assert.equal(popped.length, 2);
      const statuses = group === 'billing' ? ['dlq', 'completed'] : ['completed', 'completed'];
      const results = await broker.client.ackItems(
        group,
        popped.map(({ transactionId, partitionId, leaseId }, i) => ({
          transactionId,
          partitionId,
          leaseId,
          status: statuses[i],
        })),
      );
      assert.ok(results.every(({ success }) => success));
    }
    const [row] = await rowsOf(queue);
    const { status, body } = await replay(row.id, { toAllGroups: false });
    assert.deepEqual(
      [status, body.result, body.consumerGroup, body.replayedAs['transaction_id'], body.replayedAs.offset],
      [200, 'moved', 'billing', 't1', 0],
    );
    assert.deepEqual(await rowsOf(queue), []);
    assert.deepEqual(await broker.client.pop(queue, { group: 'search' }), []);
    const [again, ...others] = await broker.client.pop(queue, { group: 'billing' });
    assert.deepEqual(others, []);
    assert.deepEqual(
      [again.transactionId, again.offset, again.deliveryAttempt, again.redriven, again.data, again.id],
      ['t1', 0, 1, true, { amount: 100 }, row.messageId],
    );
    // The message has its full budget, and becomes a dead letter again when that is used up.
    await broker.client.ackOne(again, 'failed', 'still');
    const [retried] = await broker.client.pop(queue, { group: 'billing', waitMs: 5000 });
    assert.deepEqual([retried.transactionId, retried.deliveryAttempt], ['t1', 2]);
    assert.equal((await broker.client.ackOne(retried, 'failed', 'still')).dlq, true);
    const [filed] = await rowsOf(queue);
    assert.deepEqual([filed.transactionId, filed.consumerGroup, filed.errorMessage], ['t1', 'billing', 'still']);
    // Its transactionId still counts as known. New messages go to all groups.
    const [known, fresh] = await broker.client.push([
      { queue, partition: 'p', transactionId: 't1', payload: 2 },
      { queue, partition: 'p', transactionId: 't3', payload: 3 },
    ]);
    assert.deepEqual([known.status, known.offset, fresh.status, fresh.offset], ['duplicate', 0, 'queued', 2]);
    for (const group of ['billing', 'search']) {
      const messages = await broker.client.pop(queue, { group });
      assert.deepEqual(
        messages.map(({ transactionId }) => transactionId),
        ['t3'],
      );
    }
  });

  it('delivers what came back in the order of its lane, in whatever order the rows were replayed', async () => {
    const queue = freshName('q');
    const rows = await file(queue, 'account', ['open', 'deposit', 'withdraw'], 'g');
    assert.equal(rows.length, 3);
    for (const row of [rows[0], rows[2], rows[1]]) await replay(row.id, { toAllGroups: false });
    const done: unknown[] = [];
    while (done.length < 3) {
      const messages = await broker.client.pop(queue, { group: 'g', waitMs: 10_000 });
      await broker.client.ack(messages);
      done.push(...messages.map(({ data }) => data));
    }
    assert.deepEqual(done, ['open', 'deposit', 'withdraw']);
  });

  it('delivers what came back after the wait for a retry, and before the retry, which then begins afresh', async () => {
    const queue = freshName('q');
    const group = 'g';
    await broker.client.configure(queue, { retryLimit: 2, retryDelay: 600_000 });
    const rows = await file(queue, 'order', ['created', 'paid'], group);
    await broker.client.pushAll(queue, 'order', ['shipped', 'refunded']);
    const next = async () => {
      const [message] = await broker.client.pop<string>(queue, { group, batch: 1, waitMs: 5000 });
      assert.ok(message, 'there is something to do');
      return message;
    };
    const shipped = await next();
    // While a lease of the partition is live, nobody else gets any of its messages.
    await replay(rows[0].id, { toAllGroups: false });
    assert.deepEqual(await broker.client.pop(queue, { group }), []);
    await broker.client.ackOne(shipped, 'failed', 'not paid yet');
    await replay(rows[1].id, { toAllGroups: false });
    assert.deepEqual(await broker.client.pop(queue, { group }), []);
    await broker.client.request('POST', `/api/v1/consumer-groups/${group}/queues/${queue}/try-now`);
    const seen: unknown[] = [];
    for (let i = 0; i < 4; i++) {
      const message = await next();
      seen.push([message.data, message.deliveryAttempt]);
      assert.equal((await broker.client.ackOne(message)).success, true);
    }
    assert.deepEqual(seen, [
      ['created', 1],
      ['paid', 1],
      ['shipped', 1],
      ['refunded', 1],
    ]);
  });

  it('wakes a waiting pop for what comes back, and lets it be leased, committed and counted like the rest', async () => {
    const queue = freshName('q');
    const group = 'g';
    const rows = await file(queue, 'p', ['a', 'b', 'c'], group);
    const back = (row: DeadLetter) => replay(row.id, { toAllGroups: false });
    const waiting = broker.client.pop(queue, { group, waitMs: 10_000, leaseSeconds: 4 });
    await back(rows[2]);
    const [first] = await waiting;
    assert.deepEqual([first.data, first.deliveryAttempt], ['a', 1]);
    await back(rows[1]);
    const counts = async () => (await broker.client.queueRow(queue))?.messages;
    const { pending, processing, deadLetter } = (await counts()) ?? {};
    assert.deepEqual([pending, processing, deadLetter], [1, 1, 1]);
    // New messages wait, because a group has one lease per partition. After the lease, the dead letter comes again first.
    await broker.client.push([{ queue, partition: 'p', payload: 'new' }]);
    assert.deepEqual(await broker.client.pop(queue, { group }), []);
    const [second] = await endsAfter(broker, 4000, broker.client.pop(queue, { group, waitMs: 10_000 }));
    assert.deepEqual([second.data, second.deliveryAttempt], ['a', 2]);
    assert.equal((await broker.client.ackOne(first)).error, 'invalid or expired lease');
    assert.deepEqual(
      [(await broker.client.ackOne(second)).success, (await broker.client.ackOne(second)).success],
      [true, true],
    );
    // An answer contains each partition only once, whatever its limit of partitions; later messages come with the next pop.
    const committed = await broker.client.request<{ messages: { data: string }[] }>(
      'GET',
      `/api/v1/pop/queue/${queue}?consumerGroup=${group}&autoAck=true&partitions=4&batch=10`,
    );
    assert.deepEqual(
      committed.body.messages.map(({ data }) => data),
      ['b'],
    );
    const rest = await broker.client.pop(queue, { group });
    assert.deepEqual(
      rest.map(({ data }) => data),
      ['new'],
    );
    await broker.client.ack(rest);
    assert.equal((await counts())?.pending, 0);
  });

  it('counts and waits for what comes back by itself under the retry policy backoff', async () => {
    const queue = freshName('q');
    const group = 'g';
    await broker.client.configure(queue, { retryLimit: 1, retryDelay: 300 });
    const [row] = await file(queue, 'p', ['a'], group);
    await broker.client.push([{ queue, partition: 'p', payload: 'new' }]);
    await replay(row.id, { toAllGroups: false });
    const pop = async () => {
      const query = `consumerGroup=${group}&retryPolicy=backoff&wait=true&timeout=10000`;
      const answer = await broker.client.request<{ messages: Message[] }>('GET', `/api/v1/pop/queue/${queue}?${query}`);
      assert.equal(answer.status, 200);
      return answer.body.messages;
    };
    const seen: unknown[] = [];
    for (let i = 0; i < 2; i++) {
      const [message] = await pop();
      seen.push([message.data, message.deliveryAttempt, message.redriven]);
      const { dlq } = await broker.client.ackOne(message, 'failed', 'still');
      assert.equal(dlq, i === 1);
      if (!dlq) {
        assert.deepEqual(await broker.client.pop(queue, { group, retryPolicy: 'backoff' }), []);
        await clock.advance(350);
      }
    }
    const [fresh] = await pop();
    seen.push([fresh.data, fresh.deliveryAttempt, fresh.redriven]);
    assert.deepEqual(seen, [
      ['a', 1, true],
      ['a', 2, true],
      ['new', 1, undefined],
    ]);
    assert.equal((await rowsOf(queue))[0].retryCount, 1);
  });

  it('goes to its own group from LaneClient, and to all from Queen, when nothing is said', async () => {
    const lane = new LaneClient(broker.url);
    const queen = new Queen(broker.url);
    for (const [{ admin }, dlqOf, id, others] of [
      [lane, (queue: string) => lane.queue(queue).dlq('g'), /^p-t0$/, 0],
      [queen, (queue: string) => queen.queue(queue).dlq('g'), /^dlq:/, 1],
    ] as const) {
      const ways = {
        replay: (queue: string, row: DeadLetter) => dlqOf(queue).replay(row.id),
        retryMessage: (_queue: string, row: DeadLetter) => admin.retryMessage(row.partitionId, row.transactionId),
      };
      for (const [way, putBack] of Object.entries(ways)) {
        const queue = freshName('q');
        const [row] = await file(queue, 'p', ['a'], 'g');
        await broker.client.ack(await broker.client.pop(queue, { group: 'other', mode: 'all' }));
        await putBack(queue, row);
        assert.equal((await broker.client.pop(queue, { group: 'other' })).length, others, way);
        const [again] = await broker.client.pop(queue, { group: 'g' });
        assert.match(again.transactionId, id, way);
      }
    }
    const queue = freshName('q');
    const [row] = await file(queue, 'p', ['a'], 'g');
    await broker.client.ack(await broker.client.pop(queue, { group: 'other', mode: 'all' }));
    await lane.admin.retryMessage(row.partitionId, row.transactionId, { toAllGroups: true });
    assert.equal((await broker.client.pop(queue, { group: 'other' })).length, 1);
    await Promise.all([lane.close(), queen.close()]);
  });

  // Contract 12.2
  it('replays to another destination, and refuses one that is empty', async () => {
    const queue = freshName('q');
    const other = freshName('other');
    const [third, second, first] = await file(queue, 'p', ['a', 'b', 'c']);
    const bad = [{ toAllGroup: false }, { toAllGroups: 1 }, { toAllGroups: false, partition: 'x' }];
    for (const json of [{ queue: '' }, { partition: '  ' }, { queue: 7 }, [1], 'x', ...bad]) {
      const answer = await replay(first.id, json);
      assert.equal(answer.status, 400, JSON.stringify(json));
      assert.equal(answer.body.success, false);
      assert.equal(typeof answer.body.error, 'string');
    }
    assert.equal((await rowsOf(queue)).length, 3);
    const moved = await replay(first.id, { queue: ` ${other} `, partition: ' x ' });
    assert.deepEqual([moved.body.queue, moved.body.partition, moved.body.replayedAs.offset], [other, 'x', 0]);
    assert.equal((await replay(second.id, {})).body.queue, queue);
    assert.equal((await replay(third.id, { queue: null, partition: 'p2' })).body.partition, 'p2');
    assert.deepEqual(
      (await broker.client.pop(other)).map(({ data, partition }) => [data, partition]),
      [['a', 'x']],
    );
  });

  // Contract 12.2: the destination holds it already
  it('keeps the row when the destination has the replayed message already', async () => {
    const queue = freshName('q');
    const [row] = await file(queue, 'p', ['a']);
    await broker.client.push([{ queue, partition: 'p', transactionId: `dlq:${row.id}`, payload: 'early' }]);
    const { status, body } = await replay(row.id);
    assert.equal(status, 200);
    assert.deepEqual(
      [body.result, body.replayedAs.message_id, body.replayedAs.offset, body.replayedAs['status'], body.dlqRowRemoved],
      ['duplicate', '00000000-0000-0000-0000-000000000000', 1, 'duplicate', false],
    );
    assert.equal((await rowsOf(queue)).length, 1);
  });

  // Contract 12.2: a refused push
  it('keeps the row when the destination refuses the push', async () => {
    const queue = freshName('q');
    const full = freshName('full');
    await broker.client.configure(full, { maxSize: 1 });
    await broker.client.push([{ queue: full, payload: 1 }]);
    const [row] = await file(queue, 'p', ['a']);
    const { status, body } = await replay(row.id, { queue: full });
    assert.equal(status, 409);
    assert.deepEqual(
      [body.success, body.code, body.reason, body.dlqRowRemoved],
      [false, 'queue_full', 'queue_full', false],
    );
    assert.match(body.error ?? '', /maxSize/);
    const long = await replay(row.id, { partition: 'p'.repeat(500) });
    assert.deepEqual([long.status, long.body.reason], [409, 'name_too_long']);
    assert.equal((await rowsOf(queue)).length, 1);
  });

  // Contract 12.2, 12.3: by the message's address
  it('finds dead letters by partition and transactionId, also of messages pushed without one', async () => {
    const queue = freshName('q');
    await broker.client.push([
      { queue, partition: 'p', transactionId: 'a/b ü', payload: 'a' },
      { queue, partition: 'p', payload: 'minted' },
    ]);
    await giveUp(queue, 2, 'g1');
    const rows = await giveUp(queue, 2, 'g2');
    const all = await rowsOf(queue);
    assert.equal(all.length, 4);
    const minted = rows.find(({ data }) => data === 'minted') as DeadLetter;
    const named = rows.find(({ data }) => data === 'a') as DeadLetter;
    const moved = await broker.client.request<ReplayBody>('POST', `${addressOf(named)}/retry`);
    assert.deepEqual([moved.status, moved.body.consumerGroup, moved.body.dlqId], [200, 'g2', named.id]);
    assert.equal((await rowsOf(queue)).length, 3);
    assert.deepEqual((await remove(addressOf(minted))).body, {
      success: true,
      partitionId: minted.partitionId,
      transactionId: minted.transactionId,
      deleted: 2,
    });
    assert.equal((await remove(addressOf(named))).body.deleted, 1);
    const none = await remove(addressOf(named));
    assert.equal(none.status, 404);
    assert.deepEqual(
      [none.body.success, none.body.error, none.body.code, typeof none.body.message],
      [false, 'Message not found', 'not_found', 'string'],
    );
    for (const address of ['x/t', '999999/t', `${named.partitionId}/other`]) {
      assert.equal((await remove(`/api/v1/messages/${address}`)).status, 404);
      assert.equal((await broker.client.request('POST', `/api/v1/messages/${address}/retry`)).status, 404);
    }
    // Live messages are not affected: the replayed one is still there.
    assert.equal((await broker.client.pop(queue, { group: 'g1' })).length, 1);
  });

  // Contract 2: both forms of a partition id
  it('takes the UUID of a partition, as lists of messages show it, wherever it takes its number', async () => {
    const queue = freshName('q');
    const rows = await file(queue, 'p', ['a', 'b']);
    const listed = await broker.client.request<{ messages: { partitionId: string; transactionId: string }[] }>(
      'GET',
      `/api/v1/messages?queue=${queue}`,
    );
    const [{ partitionId }] = listed.body.messages;
    assert.notEqual(partitionId, rows[0].partitionId);
    const retried = await broker.client.request<ReplayBody>('POST', `/api/v1/messages/${partitionId}/p-t0/retry`);
    assert.deepEqual([retried.status, retried.body.originalTransactionId], [200, 'p-t0']);
    const removed = await remove(`/api/v1/messages/${partitionId}/p-t1`);
    assert.deepEqual(
      [removed.status, removed.body],
      [200, { success: true, partitionId, transactionId: 'p-t1', deleted: 1 }],
    );
    const [message] = await broker.client.pop(queue);
    const [ack] = await broker.client.ackItems(null, [
      { transactionId: message.transactionId, partitionId, leaseId: message.leaseId, status: 'completed' },
    ]);
    assert.deepEqual([ack.success, ack.leaseReleased], [true, true]);
    // The UUID of a message is not accepted as a partition.
    assert.equal((await remove(`/api/v1/messages/${message.id}/p-t1`)).status, 404);
    const [refused] = await broker.client.ackItems(null, [
      { transactionId: message.transactionId, partitionId: message.id, status: 'completed' },
    ]);
    assert.equal(refused.error, 'partitionId is not a partition id');
  });

  // Contract 12.3; checklist 38
  it('deletes the dead letters of a queue or of one group of it', async () => {
    const queue = freshName('q');
    const other = freshName('q');
    await file(other, 'p', ['x']);
    await file(queue, 'p', ['a', 'b'], 'g1');
    await giveUp(queue, 2, 'g2');
    const answer = await remove(`/api/v1/dlq?queue=${queue}&consumerGroup=g1`);
    assert.deepEqual([answer.status, answer.body], [200, { success: true, queue, consumerGroup: 'g1', deleted: 2 }]);
    assert.deepEqual(
      (await rowsOf(queue)).map(({ consumerGroup }) => consumerGroup),
      ['g2', 'g2'],
    );
    assert.deepEqual((await remove(`/api/v1/dlq?queue=${queue}`)).body, {
      success: true,
      queue,
      consumerGroup: null,
      deleted: 2,
    });
    assert.equal((await remove(`/api/v1/dlq?queue=${freshName('none')}`)).body.deleted, 0);
    const unnamed = await remove('/api/v1/dlq');
    assert.deepEqual([unnamed.status, unnamed.body.success, unnamed.body.error], [400, false, 'queue is required']);
    assert.equal((await rowsOf(other)).length, 1);
    assert.equal((await broker.client.queueRow(queue))?.messages.deadLetter, 0);
  });

  it('replays between encrypted and plain queues as the destination demands', async () => {
    const sealed = freshName('sealed');
    const plain = freshName('plain');
    await broker.client.configure(sealed, { encryptionEnabled: true });
    const [row] = await file(sealed, 'p', [{ secret: 1 }]);
    assert.deepEqual(row.data, { secret: 1 });
    assert.equal((await replay(row.id, { queue: plain })).status, 200);
    assert.deepEqual((await broker.client.pop(plain))[0].data, { secret: 1 });
    const [back] = await file(plain, 'p2', [{ secret: 2 }]);
    assert.equal((await replay(back.id, { queue: sealed, partition: 'p' })).status, 200);
    assert.deepEqual((await broker.client.pop(sealed))[0].data, { secret: 2 });
  });

  // S-018, as far as there is no retention: the row shows all there is, after a restart too
  it('keeps rows, replays and purges over a kill and a stop', async () => {
    const mine = await BrokerProcess.pooled({ clock });
    try {
      await mine.client.push(['a', 'b', 'c'].map((payload) => ({ queue: 'q', partition: 'p', payload })));
      const messages = await mine.client.pop('q');
      await mine.client.ack(messages, 'dlq');
      const { messages: rows } = await mine.client.deadLetters({ queue: 'q' });
      assert.equal(rows.length, 3);
      await mine.client.request('POST', `/api/v1/dlq/${rows[1].id}/replay`);
      await mine.killAndRestart();
      assert.deepEqual((await mine.client.deadLetters({ queue: 'q' })).messages, [rows[0], rows[2]]);
      assert.equal((await mine.client.request('POST', `/api/v1/dlq/${rows[1].id}/replay`)).status, 404);
      assert.deepEqual(
        (await mine.client.pop('q')).map(({ data }) => data),
        ['b'],
      );
      await mine.client.request('DELETE', '/api/v1/dlq?queue=q');
      await mine.restart();
      assert.equal((await mine.client.deadLetters({ queue: 'q' })).total, 0);
    } finally {
      await mine.dispose();
    }
  });

  // S-018: the letter outlives its record, and so does its way back
  it('gives back what retention removed meanwhile, over a kill and a stop, until the group is deleted', async () => {
    const mine = await BrokerProcess.pooled({ clock });
    const { client } = mine;
    try {
      const payload = 'x'.repeat(1000);
      await client.push(
        [0, 1, 2].map((i) => ({ queue: 'q', partition: 'p', transactionId: `t${i}`, payload: payload + i })),
      );
      const messages = await client.pop('q', { group: 'g', mode: 'all' });
      await client.ack(messages, 'dlq');
      await client.configure('q', { retentionEnabled: true, retentionSeconds: 1 });
      const isGone = async () => (await client.queueRow('q'))?.messages.total === 0;
      await clock.advanceUntil(5000, isGone, 'retention removes the records');
      const answer = await client.request<{ redrive: Redrive }>('POST', '/api/v1/dlq/redrive', {
        json: { queue: 'q' },
      });
      assert.equal(answer.status, 202);
      const isEmpty = async () => (await client.deadLetters({ queue: 'q' })).total === 0;
      await clock.advanceUntil(100, isEmpty, 'all are given back');
      await mine.killAndRestart();
      const [first] = await client.pop('q', { group: 'g' });
      assert.deepEqual([first.transactionId, first.data, first.redriven], ['t0', `${payload}0`, true]);
      await mine.restart();
      assert.deepEqual(await client.pop('q', { group: 'g' }), []);
      assert.equal((await client.ackOne(first)).success, true);
      const [second] = await client.pop('q', { group: 'g' });
      assert.deepEqual([second.transactionId, second.offset, second.deliveryAttempt], ['t1', 1, 1]);
      assert.equal((await client.ackOne(second, 'dlq', 'no')).dlq, true);
      const [row] = (await client.deadLetters({ queue: 'q' })).messages;
      assert.deepEqual([row.transactionId, row.data], ['t1', `${payload}1`]);
      await client.request('DELETE', '/api/v1/consumer-groups/g');
      assert.deepEqual(await client.pop('q', { group: 'g', mode: 'all' }), []);
      await client.request('DELETE', '/api/v1/consumer-groups/g');
      const refused = await client.request<ReplayBody>('POST', `/api/v1/dlq/${row.id}/replay`, {
        json: { toAllGroups: false },
      });
      assert.deepEqual([refused.status, refused.body.reason, refused.body.dlqRowRemoved], [409, 'not_found', false]);
      assert.match(refused.body.error ?? '', /group g is not on the queue q any more/);
    } finally {
      await mine.dispose();
    }
  });

  it('refuses to replay an encrypted payload without the key, and keeps the row', async () => {
    const key = { LANEMQ_ENCRYPTION_KEY: 'cd'.repeat(32) };
    const mine = await BrokerProcess.pooled({ clock, env: key });
    await mine.client.configure('q', { encryptionEnabled: true });
    await mine.client.push([{ queue: 'q', payload: 'secret' }]);
    await mine.client.ackOne((await mine.client.pop('q'))[0], 'dlq');
    const [row] = (await mine.client.deadLetters({ queue: 'q' })).messages;
    await mine.stop();
    const keyless = await BrokerProcess.pooled({ clock, dataFolder: mine.dataFolder });
    try {
      const answer = await keyless.client.request<ReplayBody>('POST', `/api/v1/dlq/${row.id}/replay`, {
        json: { queue: 'plain' },
      });
      assert.deepEqual([answer.status, answer.body.reason], [409, 'encryption_key_missing']);
      assert.match(answer.body.error ?? '', /LANEMQ_ENCRYPTION_KEY/);
      assert.equal((await keyless.client.queueRow('q'))?.messages.deadLetter, 1);
    } finally {
      await keyless.dispose();
      await mine.dispose();
    }
  });

  it('redrives what a filter names, in the order of failure, and counts it first when asked to', async () => {
    const queue = freshName('q');
    const count = sized(300, 100_000);
    await file(
      queue,
      'p',
      Array.from({ length: count }, (_, i) => i),
      'g1',
    );
    await giveUp(queue, count, 'g2');
    const filter = { queue, consumerGroup: 'g1', error: 'boom p-t1' };
    const expected = Array.from({ length: count }, (_, i) => i).filter((i) => String(i).startsWith('1'));
    const dry = await redrive({ ...filter, dryRun: true });
    assert.deepEqual([dry.status, dry.body.matched], [200, expected.length]);
    assert.equal((await redrive({ ...filter, max: 5, dryRun: true })).body.matched, 5);
    assert.equal((await redrive({ ...filter, to: '2020-01-01T00:00:00Z', dryRun: true })).body.matched, 0);
    const started = await redrive({ ...filter, destination: { queue: `${queue}-again`, partition: 'x' } });
    assert.equal(started.status, 202);
    const job = await ended(started.body.redrive.id);
    assert.deepEqual([job.state, job.moved, job.failed, job.lastError], ['done', expected.length, 0, null]);
    const { total } = await broker.client.deadLetters({ queue, consumerGroup: 'g1' });
    assert.equal(total, count - expected.length);
    const again = [];
    for (let popped = 0; popped < expected.length; popped += 10_000) {
      const messages = await broker.client.pop(`${queue}-again`, { batch: 10_000 });
      again.push(...messages.map(({ data }) => data));
      await broker.client.ack(messages);
    }
    assert.deepEqual(again, expected);
    const rest = await ended((await redrive({ queue })).body.redrive.id);
    assert.deepEqual([rest.state, rest.moved], ['done', 2 * count - expected.length]);
    assert.deepEqual(await rowsOf(queue), []);
  });

  it('redrives at most N, at a pace, and stops when it is cancelled', async () => {
    const queue = freshName('q');
    await file(
      queue,
      'p',
      Array.from({ length: 40 }, (_, i) => i),
    );
    const few = await ended((await redrive({ queue, max: 7 })).body.redrive.id);
    assert.deepEqual([few.state, few.moved], ['done', 7]);
    const slowly = (await redrive({ queue, perSecond: 2 })).body.redrive;
    await until(async () => (await rowsOf(queue)).length < 33, 'it has begun');
    await clock.advance(550);
    await until(async () => (await rowsOf(queue)).length < 32, 'the second one follows');
    const cancelled = await broker.client.request<{ redrive: Redrive }>('DELETE', `/api/v1/dlq/redrive/${slowly.id}`);
    assert.equal(cancelled.body.redrive.state, 'cancelled');
    await clock.advance(5000);
    assert.equal((await rowsOf(queue)).length, 31);
    const list = await broker.client.request<{ redrives: Redrive[] }>('GET', '/api/v1/dlq/redrive');
    assert.ok(list.body.redrives.some(({ id }) => id === slowly.id));
    assert.equal((await broker.client.request('GET', '/api/v1/dlq/redrive/none')).status, 404);
    for (const json of [
      {},
      { queue, max: 0 },
      { queue, from: 'x' },
      { queue, dryRun: 1 },
      { queue, consumerGrop: 'g' },
      { queue, destination: 'x' },
      { queue, destination: { partition: 'other' } },
    ]) {
      assert.equal((await redrive(json)).status, 400, JSON.stringify(json));
    }
  });

  it('waits with a redrive while the destination is full', async () => {
    const queue = freshName('q');
    const full = freshName('full');
    await broker.client.configure(full, { maxSize: 2 });
    await file(queue, 'p', [0, 1, 2]);
    const { id } = (await redrive({ queue, destination: { queue: full } })).body.redrive;
    await clock.advanceUntil(
      100,
      async () => {
        const { body } = await broker.client.request<{ redrive: Redrive }>('GET', `/api/v1/dlq/redrive/${id}`);
        return /maxSize/.test(body.redrive.lastError ?? '');
      },
      'the destination is full',
    );
    assert.equal((await rowsOf(queue)).length, 1);
    for (const message of await broker.client.pop(full)) await broker.client.ackOne(message);
    const job = await ended(id);
    assert.deepEqual([job.state, job.moved], ['done', 3]);
    assert.match(job.lastError ?? '', /maxSize/);
  });
});
