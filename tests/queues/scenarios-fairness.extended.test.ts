/** Field scenarios E: hot partitions, short-lived workers, long silences, slow groups. */
import assert from 'node:assert/strict';
import { after, before, describe, it } from 'node:test';
import { freshName, type PushItem } from '../support/broker-client.ts';
import { BrokerProcess, sized } from '../support/broker-process.ts';
import { endsAfter } from '../support/long-polls.ts';
import { clock } from '../support/manual-clock.ts';

/** Runs `count` copies of `work` at once. */
async function together(count: number, work: (index: number) => Promise<void>): Promise<void> {
  await Promise.all(Array.from({ length: count }, (_, index) => work(index)));
}

describe('fairness in the field', () => {
  let broker: BrokerProcess;
  before(async () => {
    broker = await BrokerProcess.pooled({ clock });
  });
  after(() => broker.dispose());

  async function pushInBlocks(items: readonly PushItem[]): Promise<void> {
    for (let i = 0; i < items.length; i += 5000) await broker.client.push(items.slice(i, i + 5000));
  }

  // S-034
  it('serves quiet partitions soon, however hot others are, and goes on serving the hot ones', async () => {
    for (const hotCount of [1, 100]) {
      const queue = freshName('q');
      const existing = sized(2000, 1_000_000);
      await pushInBlocks(
        Array.from({ length: existing }, (_, i) => ({ queue, partition: `quiet${i}`, payload: 'old' })),
      );
      for (let left = existing; left > 0;) {
        const messages = await broker.client.pop(queue, { partitions: 64, batch: 1000, autoAck: true });
        assert.ok(messages.length > 0);
        left -= messages.length;
      }
      const hotItems = (): PushItem[] =>
        Array.from({ length: 2000 }, (_, i) => ({ queue, partition: `hot${i % hotCount}`, payload: 'hot' }));
      await broker.client.push(hotItems());

      const quietTotal = sized(100, 1000);
      const pushedAt = new Map<string, { pops: number; ahead: number }>();
      const waits: { pops: number; ahead: number }[] = [];
      let pops = 0;
      let hotDelivered = 0;
      let hotLeft = 2000;
      const work = async (): Promise<void> => {
        const messages = await broker.client.pop(queue, { batch: 10 });
        pops++;
        for (const message of messages) {
          if (message.data === 'hot') {
            hotDelivered++;
            hotLeft--;
            continue;
          }
          const pushed = pushedAt.get(message.partition);
          assert.ok(pushed !== undefined);
          waits.push({ pops: pops - pushed.pops, ahead: pushed.ahead });
        }
        if (messages.length > 0) await broker.client.ack(messages);
      };
      // Workers go in rounds, so that a late response does not count as a wait.
      for (let round = 0; waits.length < quietTotal; round++) {
        assert.ok(round < 10 * quietTotal, 'quiet partitions are served');
        if (round < quietTotal) {
          // 7919 is a prime and no divisor of the number of partitions, so every partition is chosen at most once.
          const partition = `quiet${(round * 7919) % existing}`;
          await broker.client.push([{ queue, partition, payload: 'quiet' }]);
          pushedAt.set(partition, { pops, ahead: hotCount + round + 1 - waits.length });
        }
        if (hotLeft < 1000) {
          hotLeft += 2000;
          await broker.client.push(hotItems());
        }
        await together(4, work);
      }
      for (const wait of waits) {
        // At most one turn for every partition that was ready at the push, plus the pops of workers already in flight.
        assert.ok(wait.pops <= wait.ahead + 8, `waited for ${wait.pops} pops with ${wait.ahead} partitions ahead`);
        if (hotCount === 1) assert.ok(wait.pops <= 100, `waited for ${wait.pops} pops beside one hot partition`);
      }
      assert.ok(
        hotDelivered >= waits.length / 3,
        `hot got ${hotDelivered} deliveries of ${hotDelivered + waits.length}`,
      );
      await broker.client.deleteQueue(queue);
    }
  });

  // S-035
  it('serves all partitions evenly to workers that live for one message', async () => {
    const queue = freshName('q');
    const names = Array.from({ length: 100 }, (_, i) => `p${i}`);
    await pushInBlocks(
      names.flatMap((partition) => Array.from({ length: 50 }, (_, i) => ({ queue, partition, payload: i }))),
    );
    const served = new Map<string, number>(names.map((name) => [name, 0]));
    let left = 500;
    await together(4, async () => {
      while (left-- > 0) {
        const messages = await broker.client.pop(queue, { batch: 1, keepAlive: false });
        assert.equal(messages.length, 1);
        served.set(messages[0].partition, (served.get(messages[0].partition) ?? 0) + 1);
        await broker.client.ack(messages);
      }
    });
    const counts = [...served.values()];
    assert.ok(Math.min(...counts) >= 1);
    assert.ok(
      Math.max(...counts) - Math.min(...counts) <= 3,
      `served between ${Math.min(...counts)} and ${Math.max(...counts)} times`,
    );
  });

  // S-036
  it('gives a message at the end of a lease, or of a retry delay, long after the last push', async () => {
    const leased = freshName('q');
    const delayed = freshName('q');
    await broker.client.configure(delayed, { retryDelay: 2500 });
    await broker.client.pushAll(leased, 'p', ['m1']);
    await broker.client.pushAll(delayed, 'p', ['m1']);
    await broker.client.pop(leased, { leaseSeconds: 3 });
    await broker.client.ack(await broker.client.pop(delayed), 'failed');
    for (let i = 0; i < 20; i++) {
      assert.deepEqual(await broker.client.pop(leased), []);
      assert.deepEqual(await broker.client.pop(delayed), []);
      await clock.advance(60);
    }
    const leaseEnd = broker.client.pop(leased, { waitMs: 20_000 });
    const fromDelay = await endsAfter(broker, 2500 - 1200, broker.client.pop(delayed, { waitMs: 20_000 }), 2);
    const fromLease = await endsAfter(broker, 3000 - 2550, leaseEnd);
    assert.deepEqual(
      [...fromLease, ...fromDelay].map((message) => [message.data, message.deliveryAttempt]),
      [
        ['m1', 2],
        ['m1', 2],
      ],
    );
  });

  // S-037
  it('lets a group drain at its pace, whatever the backlog of other groups is', async () => {
    const total = sized(5000, 1_000_000);
    const partitions = sized(200, 1000);
    /** The sizes of the batches in which a group drains the queue. */
    const drain = async (queue: string, between?: () => Promise<unknown>): Promise<number[]> => {
      const sizes: number[] = [];
      for (;;) {
        const messages = await broker.client.pop(queue, { group: 'fast', mode: 'all', partitions: 8, batch: 400 });
        if (messages.length === 0) return sizes;
        sizes.push(messages.length);
        await Promise.all([broker.client.ack(messages), between?.()]);
      }
    };
    const fill = async (): Promise<string> => {
      const queue = freshName('q');
      await pushInBlocks(
        Array.from({ length: total }, (_, i) => ({ queue, partition: `p${i % partitions}`, payload: i })),
      );
      return queue;
    };
    const alone = await drain(await fill());
    assert.equal(
      alone.reduce((sum, size) => sum + size),
      total,
    );

    const queue = await fill();
    for (let i = 0; i < 20; i++) await broker.client.pop(queue, { group: `idle${i}`, mode: 'all', batch: 1 });
    const slowGroup = async () =>
      broker.client.ack(await broker.client.pop(queue, { group: 'slow', mode: 'all', batch: 1 }));
    assert.deepEqual(await drain(queue, slowGroup), alone);
  });
});
