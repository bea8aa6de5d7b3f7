import assert from 'node:assert/strict';
import { it } from 'node:test';
import { BrokerState } from '../../../src/core/mod.ts';
import type { Store } from '../../../src/runtime/mod.ts';
import { Reclaimer } from '../../../src/runtime/upkeep/reclaimer.ts';

const mib = 1024 * 1024;

/** Passes of a reclaimer over an empty folder whose log ends at these addresses; tells after which of them a snapshot was asked for. */
async function askedFor(tails: readonly number[], logBytes: number, snapshotBytes: number): Promise<boolean[]> {
  const log = { tail: 0 };
  const segments = {
    expireIds: async () => undefined,
    sealed: () => [],
    unsealedBlockBytes: () => 0,
    snapshots: () => ({ newestBytes: snapshotBytes, coveredSequence: 0, coveredAddress: 0 }),
  };
  let isAsked = false;
  const reclaimer = new Reclaimer(
    {
      store: { log, segments, state: new BrokerState(), bytesSinceSnapshot: () => logBytes } as unknown as Store,
      access: { readsEnded: async () => undefined },
      requestSnapshot: () => {
        isAsked = true;
      },
      roomToCopy: async () => Number.POSITIVE_INFINITY,
      clock: { nowUs: () => 0 },
      maySort: () => true,
      noteDamage: () => undefined,
      log: () => undefined,
    },
    {
      decide: async (work) => work(),
      pause: async () => undefined,
      wait: async () => undefined,
      isStopped: () => false,
    },
    { packAfterUs: 0, eraseWithinUs: 0 },
    null,
  );
  const asked: boolean[] = [];
  for (const tail of tails) {
    log.tail = tail;
    isAsked = false;
    await reclaimer.pass();
    asked.push(isAsked);
  }
  return asked;
}

it('a long log gets its snapshot in a quiet moment, so that the next start is short', async () => {
  const tails = [500 * mib, 600 * mib, 600 * mib + 1000];
  assert.deepEqual(await askedFor(tails, 600 * mib, 500 * mib), [false, false, true]);
  assert.deepEqual(await askedFor(tails, 600 * mib, 700 * mib), [false, false, false]);
  assert.deepEqual(await askedFor(tails, 200 * mib, 1000), [false, false, false]);
});
