/** Chooses the members that hold each further shard. */
import type { ReplicasRecord } from '../../core/mod.ts';

export const replicasPerShard = 3;

export type Placed = ReplicasRecord['members'];

/**
 * Gives each shard but the first to three of `members`, so that their numbers of shards differ by one at most. It changes
 * as little of `before` as it can, and returns a balanced placement as it is.
 *
 * @param before has a list for each shard
 * @param holds true if the member has a replica of the shard already, and so need not copy it
 */
export function planReplicas(
  before: Placed,
  members: readonly string[],
  holds: (member: string, shard: number) => boolean,
): string[][] {
  const placed = before.map((names) => names.filter((name) => members.includes(name)));
  const further = [...placed.keys()].slice(1);
  const loadOf = (member: string): number => placed.filter((names) => names.includes(member)).length;
  // Among members with equal loads, the one that shares the fewest shards with `others` comes first. A failed member's
  // shards are then taken over, and copied from, by many others.
  const sharedWith = (member: string, others: readonly string[]): number =>
    placed.filter((names) => names.includes(member)).flatMap((names) => names.filter((name) => others.includes(name)))
      .length;
  const lightestFirst = (candidates: readonly string[], others: readonly string[] = []): string[] =>
    candidates
      .map((name) => ({ name, load: loadOf(name), shared: sharedWith(name, others) }))
      .sort((a, b) => a.load - b.load || a.shared - b.shared || (a.name < b.name ? -1 : 1))
      .map(({ name }) => name);

  for (const shard of further) {
    if (placed[shard].length > replicasPerShard)
      placed[shard] = lightestFirst(placed[shard]).slice(0, replicasPerShard);
    const names = placed[shard];
    while (names.length < Math.min(replicasPerShard, members.length)) {
      const candidates = lightestFirst(
        members.filter((name) => !names.includes(name)),
        names,
      );
      names.push(candidates.find((name) => holds(name, shard)) ?? candidates[0]);
    }
  }

  for (;;) {
    const sorted = lightestFirst(members);
    const [to, from] = [sorted[0], sorted[sorted.length - 1]];
    if (loadOf(from) - loadOf(to) < 2) return placed.map((names) => names.toSorted());
    // Best is a shard that needs no further copy, and next one that keeps the most of its present replicas.
    const costOf = (shard: number): number =>
      holds(to, shard) || !holds(from, shard) ? -1 : placed[shard].filter((name) => !holds(name, shard)).length;
    const [shard] = further
      .filter((each) => placed[each].includes(from) && !placed[each].includes(to))
      .sort((a, b) => costOf(a) - costOf(b) || sharedWith(to, placed[a]) - sharedWith(to, placed[b]));
    placed[shard] = placed[shard].map((name) => (name === from ? to : name));
  }
}
