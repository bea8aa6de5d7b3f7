import assert from 'node:assert/strict';
import { test } from 'node:test';
import { features } from '../../../src/engine/mod.ts';
import { ReplicaPlacer } from '../../../src/routing/replicas/placer.ts';

test('three members are not balanced while a successor has not reported its replicas', async () => {
  const member = { heardMs: 0, mayDecide: true, features, knowsMembers: true, shards: 3, problem: '' };
  const replicas = { version: 1, held: [1, 2], complete: [1, 2] };
  const nodes = [
    { ...member, node: 'a', replicas },
    { ...member, node: 'b', replicas },
    { ...member, node: 'dead', replicas, heardMs: 9000 },
    { ...member, node: 'successor' },
  ];
  const host = { replicas: { version: 1, members: [] }, decidesHere: true, lastUsedShard: 2, nodes: () => nodes };
  assert.notDeepEqual(await new ReplicaPlacer(host as never).rebalance(true), { version: 1, moves: [] });
});
