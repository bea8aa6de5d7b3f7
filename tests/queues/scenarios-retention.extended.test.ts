/** Field scenarios G: which messages retention removes, which it keeps, and its effect on groups. */
import assert from 'node:assert/strict';
import { after, before, describe, it } from 'node:test';
import { type BrokerClient, freshName } from '../support/broker-client.ts';
import { BrokerProcess } from '../support/broker-process.ts';
import { clock } from '../support/manual-clock.ts';

/** Advances the clock from one retention pass to the next until the queue holds `total` messages. */
function holds(client: BrokerClient, queue: string, total: number): Promise<void> {
  const look = async () => (await client.queueRow(queue))?.messages.total === total;
  return clock.advanceUntil(5000, look, `${queue} holds ${total} messages`);
}

const aged = { retentionEnabled: true, retentionSeconds: 2 };

describe('retention in the field', () => {
  let broker: BrokerProcess;
  before(async () => {
    broker = await BrokerProcess.pooled({ clock });
  });
  after(() => broker.dispose());

  // B-RET-1, S-047
  it('removes what is older than retentionSeconds, without any traffic', async () => {
    const queue = freshName('q');
    await broker.client.configure(queue, { ...aged, completedRetentionSeconds: 1 });
    await broker.client.pushAll(
      queue,
      'p',
      Array.from({ length: 100 }, (_, i) => i),
    );
    await holds(broker.client, queue, 0);
    assert.deepEqual(await broker.client.pop(queue), []);
    const [next] = await broker.client.pushAll(queue, 'p', ['next']);
    assert.equal(next.offset, 100);
    assert.equal((await broker.client.pop(queue)).length, 1);
  });

  // S-045
  it('lets a group that fell behind go on with the oldest kept message, counts the loss, and shows no lag for it', async () => {
    const queue = freshName('q');
    await broker.client.configure(queue, { retentionEnabled: true, retentionSeconds: 8000 });
    await broker.client.pushAll(queue, 'p', [0]);
    const [first] = await broker.client.pop(queue, { group: 'slow', mode: 'all' });
    await broker.client.ack([first]);
    const missedBefore = Number((await broker.client.metrics())['missedRecords']);
    for (let n = 1; n < 5; n++) await broker.client.pushAll(queue, 'p', [n]);
    await clock.advance(7_900_000);
    for (let n = 5; n < 8; n++) await broker.client.pushAll(queue, 'p', [n]);
    await clock.advance(100_000);
    await holds(broker.client, queue, 3);
    assert.equal((await broker.client.queueRow(queue))?.messages.pending, 3);
    assert.equal(Number((await broker.client.metrics())['missedRecords']) - missedBefore >= 4, true);
    const kept = await broker.client.pop(queue, { group: 'slow', batch: 10 });
    assert.deepEqual(
      kept.map(({ data }) => data),
      [5, 6, 7],
    );
  });

  it('takes no message for consumed because a group looked at its partition, and keeps what that group has leased', async () => {
    const [unread, leased, consumed] = [freshName('q'), freshName('q'), freshName('q')];
    for (const queue of [unread, leased, consumed]) {
      await broker.client.configure(queue, { retentionEnabled: true, completedRetentionSeconds: 1 });
      await broker.client.pushAll(queue, 'p', [1, 2, 3]);
    }
    await broker.client.pop(unread, { partition: 'p', group: 'typo', mode: 'new' });
    // Nothing tells a look from a consumer that crashes during its first message.
    await broker.client.pop(leased, { partition: 'p', group: 'debug', mode: 'all', leaseSeconds: 8 });
    for (const queue of [leased, consumed]) await broker.client.ack(await broker.client.pop(queue));
    await holds(broker.client, consumed, 0);
    for (const queue of [unread, leased]) assert.equal((await broker.client.queueRow(queue))?.messages.total, 3);
    await broker.client.request('DELETE', `/api/v1/consumer-groups/debug/queues/${leased}`);
    await holds(broker.client, leased, 0);
  });

  // S-048
  it('is not held back by a group that never moves', async () => {
    const queue = freshName('q');
    await broker.client.configure(queue, aged);
    await broker.client.pop(queue, { group: 'zombie', mode: 'all' });
    await broker.client.pushAll(queue, 'p', [1, 2, 3]);
    await holds(broker.client, queue, 0);
  });

  // S-049
  it('goes by the time of the broker, whatever a client says about time', async () => {
    const queue = freshName('q');
    await broker.client.configure(queue, aged);
    const year = 365 * 86_400_000;
    const payloads = [clock.nowMs() + year, clock.nowMs() - year].map((ms) => ({
      createdAt: new Date(ms).toISOString(),
      timestamp: ms,
    }));
    await broker.client.pushAll(queue, 'p', payloads);
    assert.equal((await broker.client.queueRow(queue))?.messages.total, 2);
    await holds(broker.client, queue, 0);
  });

  // S-018
  it('leaves dead letters readable, also after a restart', async () => {
    const own = await BrokerProcess.pooled({ clock });
    try {
      const queue = freshName('q');
      await own.client.configure(queue, aged);
      await own.client.pushAll(queue, 'p', [{ bad: 'x'.repeat(1000) }]);
      await own.client.ack(await own.client.pop(queue, { group: 'g', mode: 'all' }), 'dlq', 'spoilt');
      await holds(own.client, queue, 0);
      await own.killAndRestart();
      const { messages } = await own.client.deadLetters<{ bad: string }>({ queue });
      assert.equal(messages.length, 1);
      assert.equal(messages[0].data.bad.length, 1000);
      assert.equal(messages[0].offset, 0);
    } finally {
      await own.dispose();
    }
  });
});
