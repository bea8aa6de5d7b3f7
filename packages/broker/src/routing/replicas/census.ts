/** What the members report about their replicas, compared with where those should be. */
import type { ReplicaMove } from '@lanemq/protocol';
import type { KnownNode } from '../../engine/mod.ts';
import type { Placed } from './plan.ts';

/** A member that was silent for longer counts as down. */
const silentMs = 3000;

export function isUp({ heardMs }: KnownNode): boolean {
  return heardMs <= silentMs;
}

export function namesOf(nodes: readonly KnownNode[]): string[] {
  return [...new Set(nodes.map(({ node }) => node))].sort();
}

export function holdersOf(nodes: readonly KnownNode[], shard: number): string[] {
  return namesOf(nodes.filter(({ replicas }) => replicas?.held.includes(shard)));
}

/** What must still be copied and deleted until the replicas are as placed. A member that is down has no copy to count on. */
export function movesTo(placed: Placed, nodes: readonly KnownNode[]): ReplicaMove[] {
  const up = nodes.filter(isUp);
  const moves = placed.map((names, shard) => ({
    shard,
    to: names.filter((name) => !up.some(({ node, replicas }) => node === name && replicas?.complete.includes(shard))),
    from: holdersOf(up, shard).filter((name) => !names.includes(name)),
  }));
  return moves.filter(({ from, to }) => from.length + to.length > 0);
}

/** The most shards that one member holds or is about to hold, with the first. */
export function mostShardsHeld(placed: Placed, nodes: readonly KnownNode[]): number {
  const names = placed.flatMap((named, shard) => [...new Set([...named, ...holdersOf(nodes, shard)])]);
  const byMember = Map.groupBy(names, (name) => name);
  return 1 + Math.max(0, ...byMember.values().map(({ length }) => length));
}
