import assert from 'node:assert/strict';
import { it } from 'node:test';
import { features } from '../../../src/engine/mod.ts';
import { ReplicaKeeper } from '../../../src/routing/replicas/keeper.ts';

const node = (name: string, held: number[]) => ({
  node: name,
  heardMs: 0,
  features,
  knowsMembers: true,
  replicas: { version: 1, held, complete: held },
});

/** Which of shards 1 and 2 the member `d` starts. */
function started(members: string[][], nodes: object[]): number[] {
  const held: number[] = [];
  const first = { replicas: { version: 1, members }, lastUsedShard: 1, hasMetMembers: true, nodes: () => nodes };
  const shards = [1, 2].map((number) => ({ replica: 'absent', hold: () => held.push(number) }));
  new ReplicaKeeper('d', first as never, shards as never).tick();
  return held;
}

it('runs an added shard on the first three members that have it, so that it has a leader during the rolling restart', () => {
  const placed = [[], ['a', 'b', 'c']];
  const [a, b] = [node('a', [1, 2]), node('b', [1, 2])];
  assert.deepEqual(started(placed, [node('d', []), a, b, node('c', [1])]), [2]);
  assert.deepEqual(started(placed, [node('d', []), a, b, node('c', [1, 2])]), []);
});

it('waits for a record only if there are more than three names to place shards on', () => {
  const nodes = (names: string) => [...names].map((name) => node(name, []));
  assert.deepEqual(started([], nodes('dabc')), []);
  assert.deepEqual(started([], nodes('dddd')), [1, 2]);
});
