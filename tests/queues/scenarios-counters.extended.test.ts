import assert from 'node:assert/strict';
import { it } from 'node:test';
import { ackOf, freshName, type MessageCounts } from '../support/broker-client.ts';
import { BrokerProcess, sized } from '../support/broker-process.ts';
import { passed } from '../support/clock.ts';
import { clock } from '../support/manual-clock.ts';
import { chooseSeed, SeededRandom } from '../support/seeded-random.ts';

// S-082
it('never counts below zero or more than there is, and counts exactly in the end and after a restart', async (t) => {
  const broker = await BrokerProcess.pooled({ clock });
  t.after(() => broker.dispose());
  const { client } = broker;
  const seed = chooseSeed('LANEMQ_TEST_E2E_SEED');
  const repeat = `repeat with LANEMQ_TEST_E2E_SEED=${seed}`;
  const queue = freshName('q');
  const group = { group: 'g', mode: 'all' };
  await client.configure(queue, { retryLimit: 1, leaseTime: 1 });
  let attempted = 0;
  let running = true;
  const check = (counts: MessageCounts): void => {
    for (const [name, value] of Object.entries(counts)) {
      if (value === null) continue;
      assert.ok(Number.isInteger(value) && value >= 0 && value <= attempted, `${name} is ${value}; ${repeat}`);
    }
    assert.ok(counts.pending + counts.processing <= counts.total, repeat);
  };
  const watch = async (): Promise<void> => {
    while (running) {
      const row = await client.queueRow(queue);
      if (row !== undefined) check(row.messages);
      for (const partition of (await client.queueDetail(queue)).partitions) check(partition.stats);
      await passed(20);
    }
  };
  const act = async (worker: number): Promise<void> => {
    const random = new SeededRandom(seed + worker);
    for (let step = 0; step < sized(150, 20_000); step++) {
      if (worker === 0) await clock.advance(50);
      if (random.chance(40)) {
        const size = random.between(1, 20);
        attempted += size;
        await client.push(
          Array.from({ length: size }, () => ({ queue, partition: `p${random.integer(20)}`, payload: size })),
        );
        continue;
      }
      const messages = await client.pop(queue, {
        ...group,
        batch: random.between(1, 20),
        partitions: random.between(1, 4),
        ...(random.chance(20) ? { autoAck: true } : {}),
      });
      // Now and then a worker does not answer, and its lease ends.
      if (messages.length === 0 || messages[0].leaseId === '' || random.chance(10)) continue;
      const acked = random.chance(50) ? messages : messages.slice(0, random.between(1, messages.length));
      await client.ackItems(
        'g',
        acked.map((message) =>
          ackOf(message, random.chance(85) ? 'completed' : random.pick(['failed', 'dlq', 'retry'])),
        ),
      );
    }
  };
  const acting = [0, 1, 2, 3].map(act);
  const watching = watch();
  await Promise.all(acting);
  running = false;
  await watching;
  await clock.advance(1100);

  for (;;) {
    const messages = await client.pop(queue, { ...group, partitions: 64, batch: 1000 });
    if (messages.length === 0) break;
    await client.ack(messages);
  }
  const counts = async (): Promise<MessageCounts | undefined> => (await client.queueRow(queue))?.messages;
  const atEnd = await counts();
  const dead = (await client.deadLetters({ queue })).total;
  assert.deepEqual(
    [atEnd?.total, atEnd?.pending, atEnd?.processing, atEnd?.deadLetter],
    [attempted, 0, 0, dead],
    repeat,
  );
  const consumed = (await client.queueDetail(queue)).partitions.reduce(
    (sum, partition) => sum + partition.stats.total - partition.stats.pending,
    0,
  );
  assert.equal(consumed, attempted);
  await broker.killAndRestart();
  assert.deepEqual(await counts(), atEnd);
  await broker.restart();
  assert.deepEqual(await counts(), atEnd);
});
