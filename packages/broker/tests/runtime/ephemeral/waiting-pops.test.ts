/** Pops that wait, in their lines. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { defaultCaller } from '../../../src/engine/mod.ts';
import { WaitingPop, WaitingPops } from '../../../src/runtime/ephemeral/waiting-pops.ts';

function popOf(partition: string): WaitingPop {
  const request = { queue: 'q', partition, group: 'g', batch: 1, waitMs: 1000, commitOnDelivery: true };
  return new WaitingPop(defaultCaller, request, () => undefined);
}

it('lines in which nobody waits any more are forgotten, others are not', () => {
  const waiting = new WaitingPops();
  const staying = Array.from({ length: 10 }, (_, i) => popOf(`staying ${i}`));
  for (const pop of staying) waiting.add(pop);
  for (let i = 0; i < 1000; i++) {
    const pop = popOf(`partition ${i}`);
    waiting.add(pop);
    assert.deepEqual(
      [...waiting.linesFor(`partition ${i}`)].map(({ oldest }) => oldest),
      [pop],
    );
    assert.equal(waiting.remove(pop), true);
    assert.equal(waiting.remove(pop), false);
  }
  assert.ok(waiting.linesFor(null).length < 50);
  assert.deepEqual(waiting.all(), staying);
  assert.equal(waiting.count, 10);
});
