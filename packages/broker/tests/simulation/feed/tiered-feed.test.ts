/** The feed over objects in a bucket. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { readFeed } from '../../../src/features/feed/operations.ts';
import type { FeedPage } from '../../../src/features/feed/views.ts';
import { customers, TierMachine } from '../../runtime/tier/tier-machine.ts';

async function idsIn(machine: TierMachine, queue: string): Promise<string[]> {
  const all = { sinceTimeUs: 0, namespace: null, partitions: [], where: [], shard: null, maxBytes: 1e6, waitMs: 0 };
  const ids: string[] = [];
  for (let page: FeedPage | undefined; !page?.isCaughtUp;) {
    const request = { ...all, queues: [queue], maxRecords: 95, from: page?.cursor ?? ('earliest' as const) };
    page = await machine.call<FeedPage, FeedPage>(
      (reply) => void machine.shard.run(readFeed, request, reply),
      (read) => structuredClone(read),
    );
    ids.push(...JSON.parse(`[${Buffer.concat(page.entries)}]`).map(({ transactionId }) => transactionId));
  }
  return ids;
}

it('reads objects in order, and asks the bucket for nothing on behalf of a queue that has nothing there', async () => {
  const machine = await new TierMachine().filled();
  await machine.pushRounds(['new'], 0, 1, 'small');
  machine.bucket.condition = 'down';
  await machine.restart();
  assert.deepEqual(await idsIn(machine, 'small'), ['new:0']);
  await assert.rejects(idsIn(machine, 'q'), /bucket/);
  machine.bucket.condition = 'up';
  await machine.pass(30);
  const rounds = Array.from({ length: 120 }, (_, offset) => customers.map((name) => `${name}:${offset}`));
  assert.deepEqual(await idsIn(machine, 'q'), rounds.flat());
});
