import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { features } from '../../../src/engine/mod.ts';
import { mostShardsHeld } from '../../../src/routing/replicas/census.ts';
import { ReplicaPlacer } from '../../../src/routing/replicas/placer.ts';
import { planReplicas } from '../../../src/routing/replicas/plan.ts';

const namesOf = (count: number) => Array.from({ length: count }, (_, i) => `m${i}`);
const empty = (shards: number): string[][] => Array.from({ length: shards }, () => []);
const replan = (before: string[][], members: string[]) =>
  planReplicas(before, members, (name, shard) => before[shard].includes(name));
const copies = (before: string[][], after: string[][]) =>
  after.flatMap((names, shard) => names.filter((name) => !before[shard].includes(name))).length;

describe('a plan', () => {
  for (const [shards, from, to] of [
    [12, 3, 6],
    [12, 6, 5],
    [2, 3, 7],
    [5, 5, 3],
    [64, 12, 60],
    [64, 60, 59],
  ]) {
    it(`for ${shards} shards from ${from} to ${to} members is even and stable, and copies no more than it must`, () => {
      const before = replan(empty(shards), namesOf(from));
      const after = replan(before, namesOf(to));
      assert.deepEqual(
        after.map((names) => new Set(names).size),
        [0, ...Array(shards - 1).fill(3)],
      );
      const loadOf = (placed: string[][], name: string) => placed.flat().filter((each) => each === name).length;
      const loads = namesOf(to).map((name) => loadOf(after, name));
      assert.ok(Math.max(...loads) - Math.min(...loads) <= 1, `${loads}`);
      const gained = namesOf(to).reduce((sum, name, i) => sum + Math.max(0, loads[i] - loadOf(before, name)), 0);
      assert.ok(copies(before, after) <= gained + 1);
      assert.deepEqual(replan(after, namesOf(to)), after);
    });
  }

  it('goes back to the member that still has the shard when a target has failed', () => {
    const holds = (name: string) => ['m0', 'm1', 'm4'].includes(name);
    assert.deepEqual(planReplicas([[], ['m0', 'm1', 'gone']], namesOf(5), holds), [[], ['m0', 'm1', 'm4']]);
  });
});

it('divides memory by the shards that a member holds or is named for, also while one is starting', () => {
  const placed = replan(empty(5), namesOf(6));
  const starting = { node: 'm0' };
  assert.equal(mostShardsHeld(placed, [starting] as never), 3);
  assert.equal(mostShardsHeld(placed, [{ ...starting, replicas: { held: [1, 2, 3, 4] } }] as never), 5);
});

describe('the leader of shard 0', () => {
  const abc = ['a', 'b', 'c'];
  const node = (name: string, held: number[], more = {}) => {
    const replicas = { version: 1, held, complete: held };
    return {
      node: name,
      heardMs: 0,
      mayDecide: true,
      features,
      knowsMembers: true,
      shards: 3,
      problem: '',
      replicas,
      ...more,
    };
  };
  const full = (names: string[], more = {}) => names.map((name) => node(name, [1, 2], more));

  function leader(members: string[][], nodes: object[], isUnused = false) {
    const host = {
      replicas: { version: 1, members },
      decidesHere: true,
      lastUsedShard: isUnused ? 0 : 2,
      nodes: () => nodes,
      placeReplicas: async (next) => Object.assign(host.replicas, { version: 2, members: next }),
    };
    return { host, placer: new ReplicaPlacer(host as never) };
  }

  async function placedAfterTick(...input: Parameters<typeof leader>) {
    const { host, placer } = leader(...input);
    placer.tick();
    await setImmediate();
    return host.replicas.members;
  }

  it('writes no record while three members are up, also if one replaces a dead one', async () => {
    assert.deepEqual(await placedAfterTick([], full(abc)), []);
    assert.deepEqual(await placedAfterTick([], [...full(['a', 'b', 'd']), ...full(['c'], { heardMs: 9000 })]), []);
  });

  it('lists the copies of such a successor when it is told to rebalance', async () => {
    const nodes = [...full(['a', 'b']), ...full(['c'], { heardMs: 9000 }), node('d', [1])];
    assert.deepEqual((await leader([], nodes).placer.rebalance(false)).moves, [{ shard: 2, to: ['d'], from: [] }]);
    assert.deepEqual(await leader([], full(abc)).placer.rebalance(false), { version: 1, moves: [] });
    const starting = nodes.with(3, node('d', [], { replicas: undefined }));
    assert.equal((await leader([], starting).placer.rebalance(false)).code, 'retry');
  });

  it('does not name a removed member in the first record', async () => {
    const nodes = [...full(abc), ...full(['dead'], { heardMs: 9000, mayDecide: false }), node('d', [])];
    assert.deepEqual(await placedAfterTick([], nodes), [[], abc, abc]);
  });

  it('writes none while a member of 0.10 is there', async () => {
    const nodes = [...full(abc), node('d', [], { features: ['job-moves'], replicas: undefined })];
    assert.deepEqual(await placedAfterTick([], nodes), []);
    assert.match((await leader([], nodes).placer.rebalance(false)).message, /must be upgraded first/);
  });

  it('refuses to remove a holder while a member of 0.10 prevents the moves, but removes that member', async () => {
    const nodes = [...full(abc), node('d', []), node('old', [], { features: ['job-moves'], replicas: undefined })];
    const { placer } = leader([[], abc, abc], nodes);
    assert.match((await placer.rebalance(false, 'c')).message, /must be upgraded first/);
    assert.deepEqual((await placer.rebalance(false, 'old')).moves, []);
  });

  it('leaves every replica where it is when a fourth member appears, until it is told to rebalance', async () => {
    assert.deepEqual(await placedAfterTick([], [...full(abc), node('d', [])]), [[], abc, abc]);
    const five = [...abc, 'd', 'e'];
    assert.deepEqual(await placedAfterTick([], full(five)), [[], five, five]);
    const { moves } = await leader([[], five, five], full(five)).placer.rebalance(false);
    assert.deepEqual(
      moves.map(({ from, to }) => `-${from.length} +${to.length}`),
      ['-2 +0', '-2 +0'],
    );
  });

  it('spreads shards by itself only while they are empty, and no holder is down', async () => {
    const nodes = [...full(abc), node('d', [])];
    assert.ok((await placedAfterTick([[], abc, abc], nodes, true)).flat().includes('d'));
    const withoutC = [...full(['a', 'b']), node('d', [])];
    assert.deepEqual(await placedAfterTick([[], abc, abc], withoutC, true), [[], abc, abc]);
  });

  it('places added shards once all members have them, and moves no other', async () => {
    const nodes = [...full(abc, { shards: 4 }), node('d', [])];
    assert.deepEqual(await placedAfterTick([[], abc, abc], nodes), [[], abc, abc]);
    const placed = await placedAfterTick([[], abc, abc], nodes.with(3, node('d', [], { shards: 4 })));
    assert.deepEqual([placed.slice(0, 3), placed[3].length, placed[3].includes('d')], [[[], abc, abc], 3, true]);
  });

  it('drops the record once only the three holders are left', async () => {
    assert.deepEqual(await placedAfterTick([[], abc, abc], full(abc)), []);
    const removed = node('d', [], { mayDecide: false });
    assert.deepEqual(await placedAfterTick([[], abc, abc], [...full(abc), removed]), [[], abc, abc]);
  });

  it('keeps the record until those three have their copies, because it lists the moves', async () => {
    const copying = node('c', [], { replicas: { version: 1, held: [1, 2], complete: [1] } });
    const nodes = [...full(['a', 'b']), copying, ...full(['dead'], { heardMs: 9000 })];
    assert.deepEqual(await placedAfterTick([[], abc, abc], nodes), [[], abc, abc]);
  });
});
