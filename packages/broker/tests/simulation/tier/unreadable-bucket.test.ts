/** Partitions whose next message is in a bucket that is down. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { rank, why } from '../../../src/features/diagnostics/operations.ts';
import type { RankingView, WhyView } from '../../../src/features/diagnostics/views.ts';
import { customers, TierMachine } from '../../runtime/tier/tier-machine.ts';

it('names the bucket for each partition that waits for it, until it is back', async () => {
  const machine = await new TierMachine().filled();
  machine.bucket.condition = 'down';
  await machine.restart();
  await machine.pushRounds(['new'], 0, 1);
  const standing = (partition: string): Promise<unknown> =>
    machine.call<WhyView | null, unknown>(
      (reply) => machine.shard.run(why, { queue: 'q', partition, group: 'g' }, reply),
      (view) => view?.groups.flatMap(({ verdict, reasons }) => [verdict, ...reasons.map(({ kind }) => kind)]),
    );
  const stuck = (): Promise<unknown> =>
    machine.call<RankingView | null, unknown>(
      (reply) => machine.shard.run(rank, { queue: 'q', sort: 'stuck', prefix: '', group: null, limit: 20 }, reply),
      (view) => view?.lanes.map((lane) => lane.standing?.reasons[0].kind),
    );
  assert.deepEqual(await machine.drain('g'), ['new:0']);
  assert.deepEqual(await standing('p3'), ['waits', 'bucket_unreadable']);
  assert.deepEqual(await standing('new'), ['caught_up']);
  assert.deepEqual(await stuck(), Array(customers.length).fill('bucket_unreadable'));

  // The hold has ended, and no pop has tried again.
  await machine.pass(2);
  assert.deepEqual(await standing('p3'), ['waits', 'bucket_unreadable']);
  for (let seconds = 0; seconds <= 320; seconds += 20) {
    await machine.pass(20);
    await machine.drain('g');
  }
  assert.deepEqual(await standing('p3'), ['stuck', 'bucket_unreadable']);

  machine.bucket.condition = 'up';
  await machine.pass(30);
  assert.deepEqual(await standing('p3'), ['moving', 'in_line']);
  assert.deepEqual(await stuck(), []);
  assert.equal((await machine.drain('g')).length, 1200);
});
