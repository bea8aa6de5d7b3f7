import assert from 'node:assert/strict';
import { mkdtempDisposable } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { it } from 'node:test';
import { createHasher } from '../../../src/codec/mod.ts';
import type { PopOutcome } from '../../../src/core/mod.ts';
import { defaultCaller } from '../../../src/engine/mod.ts';
import type { Shard } from '../../../src/runtime/mod.ts';
import { call, popOf, pushItems } from '../loop-watch.ts';
import { openShard } from '../open-shard.ts';

/** Resolves with the stamp of the lease; 0 = none. */
async function pop(shard: Shard, partition: string, key: string): Promise<number> {
  let leaseStamp = 0;
  await call<PopOutcome>((reply) =>
    shard.pop(
      { ...popOf('q', partition, 'g', 1), id: { key, sequence: 1 } },
      {
        ...reply,
        encode(outcome) {
          leaseStamp = outcome.leaseStamp;
          reply.encode(outcome);
        },
      },
    ),
  );
  return leaseStamp;
}

it('a late hand-back spares a lease that a second copy of its pop has got, even after a restart', async () => {
  await createHasher(0, 0);
  await using folder = await mkdtempDisposable(join(tmpdir(), 'lanemq-pops-'));
  const first = await openShard(folder.path);
  await pushItems(
    first,
    ['repeated', 'lost'].map((partition) => ({ queue: 'q', partition, payload: 1, transactionId: 't' })),
  );
  const [repeated, lost] = [await pop(first, 'repeated', 'a'), await pop(first, 'lost', 'b')];
  assert.equal(await pop(first, 'repeated', 'a'), repeated);
  await first.stop();

  const second = await openShard(folder.path);
  for (const stamp of [repeated, lost]) second.handBack(stamp, defaultCaller);
  const isFree = [(await pop(second, 'repeated', 'c')) > 0, (await pop(second, 'lost', 'd')) > 0];
  await second.stop();
  assert.deepEqual(isFree, [false, true]);
});
