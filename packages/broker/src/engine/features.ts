/** Gates log records and peer calls that an older member of a cluster cannot read. */
import type { NodeFacts } from './cluster-view.ts';

/** Every member of a cluster has these. Members of 0.10 refuse requests unless the others announce them. */
const releasedFeatures = ['ephemeral-parts', 'edge-objects', 'truncation', 'letter-causes', 'job-moves'];

/** Added since 0.10, each with a comment that says what a member with it reads or serves. */
const newFeatures = [
  // Reads the data format 18: see core/kinds/data-format.ts.
  'format-18',
  // Continues the backfill of a source that was added to a reading queue with other sources, or with readers.
  'added-sources',
  // Folds the errors of dead letters into the same causes. Those of 0.10 are coarser.
  'fine-causes',
] as const;

/** What this release announces in `NodeFacts`. Names are never reused. */
export const features: readonly string[] = [...releasedFeatures, ...newFeatures];

export type Feature = (typeof newFeatures)[number];

/** Such a member cannot be in one cluster with this broker. */
export function isTooOld({ features }: Pick<NodeFacts, 'features'>): boolean {
  return !features?.includes('job-moves');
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
