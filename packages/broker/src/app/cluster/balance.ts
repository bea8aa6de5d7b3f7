/** Spreads the shards of a cluster over its brokers: one that decides for two more than another hands one over to it, and looks again after ten seconds. */
import type { ClusterNode, ClusterView, KnownNode } from '../../engine/mod.ts';
import { isUp } from '../../routing/replicas/census.ts';

/** One that is further behind would need longer to take over. */
export const behindEntriesMax = 1000;
/** A broker that misses a hand-over gets no shard for a while, twice as long after each further miss: the first may be just a pause of its process. */
const backoffMs = { first: 5000, max: 600_000 } as const;

export interface BalanceOptions {
  /** All shards, in the order of their numbers. */
  readonly views: readonly ClusterView[];
  /** URLs of the brokers that this one, or another member, cannot reach. */
  unreachable(): readonly string[];
  /** Their URLs, by shard. */
  leaders(): (string | undefined)[];
  log(level: 'info' | 'warn', text: string): void;
}

/** A shard that should go to another broker. */
export interface Move {
  readonly shard: number;
  readonly to: ClusterNode;
}

/**
 * Finds a shard for which this broker decides, and which another one should have. Null while all is well, and while a shard has no broker that
 * decides.
 *
 * @param avoided URLs of brokers that get nothing
 * @param leaders their URLs, by shard
 */
export function findMove(
  views: readonly ClusterView[],
  avoided: ReadonlySet<string>,
  leaders = views.map(({ owner }) => owner?.url),
): Move | null {
  const counts = new Map<string, number>();
  for (const url of leaders) {
    if (url === undefined) return null;
    counts.set(url, (counts.get(url) ?? 0) + 1);
  }
  const countOf = ({ url }: ClusterNode): number => counts.get(url) ?? 0;
  // A removal reaches each shard separately, so a hand-over can overtake it. Removed in one shard is removed in all.
  const removed = new Set(
    views.flatMap((view) => view.nodes().flatMap(({ url, mayDecide }) => (mayDecide ? [] : url))),
  );
  // A broker that has just started runs the first shard before the others, and cannot serve without them.
  const runsAllShards = (url: string): boolean => {
    const held = views[0].nodes().find((node) => node.url === url)?.replicas?.held;
    const runs = (view: ClusterView): boolean =>
      view.nodes().some((node) => node.url === url && isUp(node) && node.problem === '');
    return views.every((view, shard) => (shard > 0 && held?.includes(shard) === false) || runs(view));
  };
  // The first shard also has the default tenant: it goes last.
  for (let shard = views.length - 1; shard >= 0; shard--) {
    const view = views[shard];
    if (!view.decidesHere) continue;
    const { applied } = view.facts();
    const mayTake = (node: KnownNode): boolean =>
      runsAllShards(node.url) &&
      !removed.has(node.url) &&
      node.replication !== 'stalled' &&
      !node.isDiskFull &&
      (node.shards ?? 1) >= views.length &&
      applied - node.applied <= behindEntriesMax &&
      !avoided.has(node.url);
    const [to] = view
      .nodes()
      .filter(({ url }) => url !== view.self.url)
      .filter(mayTake)
      .sort((a, b) => countOf(a) - countOf(b));
    if (to !== undefined && (removed.has(view.self.url) || countOf(view.self) - countOf(to) >= 2)) return { shard, to };
  }
  return null;
}

/** Tests shorten the interval, and hold the balancing. */
export const balancing = { intervalMs: 10_000, findMove };

/** Looks regularly, until the returned function is called. */
export function keepBalance({ views, unreachable, leaders, log }: BalanceOptions): () => void {
  const avoided = new Set<string>();
  /** Consecutive missed hand-overs, by URL. */
  const misses = new Map<string, number>();
  let isMoving = false;
  const look = async (): Promise<void> => {
    const move = isMoving ? null : balancing.findMove(views, new Set([...avoided, ...unreachable()]), leaders());
    if (move === null) return;
    const { shard, to } = move;
    isMoving = true;
    log('info', `shard ${shard} goes to ${to.node}, which leads fewer shards`);
    const taken = await views[shard].handOver(to.node).then(
      ({ to: next }) => next,
      (error: Error) => error.message,
    );
    isMoving = false;
    if (taken === to.node) {
      misses.delete(to.url);
      return;
    }
    const missed = misses.get(to.url) ?? 0;
    misses.set(to.url, missed + 1);
    const avoidedMs = Math.min(backoffMs.first * 2 ** missed, backoffMs.max);
    log('warn', `${to.node} has not taken over shard ${shard} (${taken}), and gets no shard for ${avoidedMs / 1000} s`);
    avoided.add(to.url);
    setTimeout(() => avoided.delete(to.url), avoidedMs).unref();
  };
  const timer = setInterval(() => void look(), balancing.intervalMs);
  timer.unref();
  return () => clearInterval(timer);
}
