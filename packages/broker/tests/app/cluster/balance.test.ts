/** Which shard a broker hands over, so that all brokers of a cluster have about as many. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { findMove, keepBalance } from '../../../src/app/cluster/balance.ts';
import type { ClusterView, KnownNode } from '../../../src/engine/mod.ts';

const nodeAt = (node: string): { readonly node: string; readonly url: string } => ({ node, url: `http://${node}` });

/** A broker that could take over at once. */
function healthy(node: string, facts: Partial<KnownNode> = {}): KnownNode {
  const known = { ...nodeAt(node), heardMs: 500, mayDecide: true, problem: '', isDiskFull: false, applied: 5000 };
  return { ...known, shards: 9, ...facts } as KnownNode;
}

/** The shards as the broker `a` sees them. `owners`: names, in the order of the shards. */
function seenByA(owners: readonly (string | null)[], others: readonly KnownNode[]): ClusterView[] {
  const self = healthy('a', { heardMs: 0 });
  return owners.map((owner) => {
    const view = {
      self: nodeAt('a'),
      owner: owner === null ? null : nodeAt(owner),
      decidesHere: owner === 'a',
      facts: () => self,
      nodes: () => [self, ...others],
    };
    return view as Partial<ClusterView> as ClusterView;
  });
}

const nobody: ReadonlySet<string> = new Set();

describe('a broker that decides for several shards', () => {
  const others = [healthy('b'), healthy('c')];

  it('hands the last of them to the broker with the fewest, if that has two less', () => {
    assert.deepEqual(findMove(seenByA(['a', 'a', 'a', 'b'], others), nobody), { shard: 2, to: others[1] });
    assert.deepEqual(findMove(seenByA(['a', 'a'], others), nobody), { shard: 1, to: others[0] });
  });

  it('keeps them when nobody has two less', () => {
    assert.equal(findMove(seenByA(['a', 'a', 'b', 'c'], others), nobody), null);
    assert.equal(findMove(seenByA(['b', 'b', 'b'], others), nobody), null);
  });

  it('keeps them while a shard has no broker that decides', () => {
    assert.equal(findMove(seenByA(['a', 'a', 'a', null], others), nobody), null);
  });

  it('hands over its only shard when it was removed in another one', () => {
    const views = seenByA(['b', 'c', 'a'], others);
    views[0].nodes = () => [healthy('a', { mayDecide: false }), ...others];
    assert.deepEqual(findMove(views, nobody), { shard: 2, to: others[0] });
  });

  it('gives nothing to a broker that was removed in another shard', () => {
    const views = seenByA(['c', 'a', 'a'], others);
    views[0].nodes = () => [healthy('a'), healthy('b', { mayDecide: false }), healthy('c')];
    assert.equal(findMove(views, nobody), null);
  });

  it('gives nothing to a restarted broker until it runs every shard', () => {
    const states = [[], [healthy('b', { heardMs: 10_000 })], [healthy('b', { problem: 'the shard is not open yet' })]];
    for (const known of states) {
      const views = seenByA(['a', 'c', 'a'], others);
      views[2].nodes = () => [healthy('a'), healthy('c'), ...known];
      assert.equal(findMove(views, nobody), null);
    }
  });

  it('gives nothing to a broker that could not take over, or did not', () => {
    const unfit: Partial<KnownNode>[] = [
      { heardMs: 10_000 },
      { mayDecide: false },
      { problem: 'the shared log is not responding' },
      { isDiskFull: true },
      { applied: 10 },
      { shards: 2 },
    ];
    for (const facts of unfit) {
      assert.equal(findMove(seenByA(['a', 'a', 'a'], [healthy('b', facts)]), nobody), null, JSON.stringify(facts));
    }
    assert.equal(findMove(seenByA(['a', 'a', 'a'], [healthy('b')]), new Set(['http://b'])), null);
  });
});

it('retries a missed hand-over with exponential backoff, which a success resets', async ({ mock }) => {
  mock.timers.enable({ apis: ['setInterval', 'setTimeout'] });
  const views = seenByA(['a', 'a'], [healthy('b')]);
  const attempts: number[] = [];
  let second = 0;
  views[1].handOver = async () => ({ from: 'a', to: attempts.push(second) === 6 ? 'b' : 'a', tookMs: 0 });
  const stop = keepBalance({
    views,
    unreachable: () => [],
    leaders: () => views.map(({ owner }) => owner?.url),
    log: () => undefined,
  });
  while (++second <= 250) {
    mock.timers.tick(1000);
    await setImmediate();
  }
  stop();
  assert.deepEqual(attempts.slice(0, 8), [10, 20, 40, 70, 120, 210, 220, 230]);
});
