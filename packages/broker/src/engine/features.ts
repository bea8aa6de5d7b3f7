/** Gates log records and peer calls that an older member of a cluster cannot read. */
import type { NodeFacts } from './cluster-view.ts';

/** Every member of a cluster has these. Members of 0.9 refuse requests unless the others announce them. */
const featuresOf09 = `
  features tokens kv-extended position-removed routing partition-scope placements links bracket-paths
  partition-controls sorted-packs tier cancelled-groups accounts results forwarded-batches ephemeral-members
  idempotency forget-after request-callers jobs ready-watches compressed-frames attempts job-options queue-edges
  encrypted-errors shared-waits account-names job-periods ephemeral-parts`
  .trim()
  .split(/\s+/);

/** Added since 0.9, each with a comment that says what a member with it reads or serves. */
const newFeatures = [
  // Stores the OBJECT properties of edges.
  'edge-objects',
  // The record `truncated`, and partitions that start inside a block.
  'truncation',
  // Selects dead letters by `cause` in calls from other members.
  'letter-causes',
  // The record `dueChanged` for a message that does not wait, and `where` in lists and changes of jobs.
  'job-moves',
] as const;

/** What this release announces in `NodeFacts`. Names are never reused or removed. */
export const features: readonly string[] = [...featuresOf09, ...newFeatures];

export type Feature = (typeof newFeatures)[number];

/** Such a member cannot be in one cluster with this broker. */
export function isBefore09({ features }: Pick<NodeFacts, 'features'>): boolean {
  return !features?.includes('ephemeral-parts');
}

type Members = { nodes(): readonly Pick<NodeFacts, 'features' | 'knowsMembers'>[] };

/** True during the first seconds of a cluster, when a running member may not have reported yet. */
export function awaitsMembers(cluster: Members | null): boolean {
  return cluster !== null && !cluster.nodes().some((node) => node.knowsMembers);
}

/**
 * True when every known member has the feature. False during the first seconds of a cluster, before the members have
 * reported. A silent member counts until it is forgotten, after an hour.
 *
 * @param cluster null for a standalone broker
 */
export function allMembersHave(cluster: Members | null, feature: Feature): boolean {
  if (cluster === null) return true;
  const nodes = cluster.nodes();
  return nodes.some((node) => node.knowsMembers) && nodes.every((node) => node.features?.includes(feature));
}
