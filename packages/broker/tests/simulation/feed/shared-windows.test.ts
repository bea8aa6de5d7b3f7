/** Readers of the same messages share windows, and the first to pass one reuses its memory. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { OffsetReads } from '../../../src/features/fetch/offset-reads.ts';
import { PackMachine } from '../../runtime/upkeep/pack-machine.ts';
import { idsIn } from './feed-ids.ts';

it('gives each reader every message once, also one that is overtaken inside a position', async (t) => {
  const machine = new PackMachine(8 * 2 ** 20, { shardOptions: { stateShareBytes: 2 ** 20 } });
  await machine.start();
  const ids = Array.from({ length: 18_000 }, (_, n) => `m${n}`);
  for (let first = 0; first < ids.length; first += 4500) {
    const own = ids.slice(first, first + 4500);
    await machine.push(own.map((id, i) => ({ queue: 'q', partition: `p${i % 45}`, id, payload: 'x'.repeat(120) })));
  }
  // A page pauses after 4,096 messages. The first reader to do so waits until the other has read everything.
  const pause = t.mock.method(OffsetReads.prototype, 'pause');
  pause.mock.mockImplementationOnce(async () => void (await Promise.race(readers)));
  const readers = [idsIn(machine, 'q', 10_000), idsIn(machine, 'q', 10_000)];
  for (const read of await machine.scheduler.runUntil(Promise.all(readers)))
    assert.equal(String(read.sort()), String(ids.toSorted()));
});
