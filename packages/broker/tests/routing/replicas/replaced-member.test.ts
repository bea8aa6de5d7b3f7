import assert from 'node:assert/strict';
import { it } from 'node:test';
import { features } from '../../../src/engine/mod.ts';
import { ReplicaPlacer } from '../../../src/routing/replicas/placer.ts';

const node = (name: string, complete: number[], heardMs = 0) => ({
  ...{ node: name, heardMs, mayDecide: true, features, knowsMembers: true, shards: 2, problem: '' },
  replicas: { version: 0, held: [1], complete },
});

// `cluster rebalance` prints "the cluster is balanced" as soon as no move is listed.
it('a cluster of three is not balanced while the successor of a dead member copies a shard', async () => {
  const nodes = [node('a', [1]), node('b', [1]), node('dead', [1], 9000), node('new', [])];
  const host = { replicas: { version: 0, members: [] }, decidesHere: true, lastUsedShard: 1, nodes: () => nodes };
  assert.deepEqual(await new ReplicaPlacer(host as never).rebalance(false), {
    version: 0,
    moves: [{ shard: 1, to: ['new'], from: [] }],
  });
});
