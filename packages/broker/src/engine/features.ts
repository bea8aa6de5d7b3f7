/** Gates log records and peer calls that an older member of a cluster cannot read. */
import type { Refusal } from '../core/mod.ts';
import type { NodeFacts } from './cluster-view.ts';

/** What this release announces in `NodeFacts`. Names are never reused or removed. */
export const features = [
  // Announces its features. Release 0.2 does not.
  'features',
  // Reads built-in tokens from the log, and needs no gossip about them.
  'tokens',
  // Reads the records `kvExtended` and `positionRemoved`.
  'kv-extended',
  'position-removed',
  // Serves tagged calls, and requests addressed to shard 0.
  'routing',
  // Deletes partition-scoped keys with their queue.
  'partition-scope',
  // Reads placement records, and applies their fence.
  'placements',
  // Reads blocks with links, and the records `route`, `hold`, `backfill` and `pin`.
  'links',
  // Reads the record `bracketRoute`.
  'bracket-paths',
  // Reads the records `partitionDeleted`, `partitionRate` and `messageCancelled`, and applies the sparse queue options.
  'partition-controls',
  // Reads version 2 packs in the files that members copy from each other, and the record `tracesErased`.
  // Knows the error `data_corrupt`.
  'sorted-packs',
  // Reads heads, and the records of tiered storage.
  'tier',
  // Keeps the `groups` of `messageCancelled`, and reads them in snapshots.
  'cancelled-groups',
  // Reads the records `account` and `partitionsErased`, and applies the queue options of accounts.
  'accounts',
  // Stores the results of acks, and shows them and progress in a status.
  'results',
  // Serves a batch of transactions that another member forwards whole.
  'forwarded-batches',
  // Holds ephemeral queues while it follows, and hands them over.
  'ephemeral-members',
  // Honours idempotency keys, and reads the records `request` and `requestsExpired`.
  'idempotency',
  // Applies the queue option `forgetAfterSeconds`.
  'forget-after',
  // Reads version 2 of the record `request`, and `requestsEvicted`. Lists old keys in `appliedRequests`.
  'request-callers',
  // Reads the records of message logs, outcomes and last errors, and suspends messages.
  'jobs',
  // Serves the call `watchReady`.
  'ready-watches',
  // Reads compressed frames in the shared log.
  'compressed-frames',
  // Reads the record `attempt`, and counts, lists, retries and cancels jobs.
  'attempts',
  // Applies the headers of job options, and reads the records `jobOptions` and `messagesWithdrawn`.
  'job-options',
  // Reads the records `edges.rowsPut` and `edges.rowsDeleted`.
  'queue-edges',
  // Decrypts the errors of dead letters, cursors and failure entries.
  'encrypted-errors',
  // Serves the calls `sweepHints` and `awaitFinal`.
  'shared-waits',
  // Serves the calls `accountUse`, `account`, `configureAccount`, `pauseAccount` and `deleteAccount`.
  'account-names',
  // Applies `fromUs` and `toUs` of the calls `listJobs` and `changeJobs`.
  'job-periods',
  // Places the parts of an ephemeral queue separately, and serves the call `part`.
  'ephemeral-parts',
] as const;

export type Feature = (typeof features)[number];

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

export const resultsNotUpgraded: Refusal = {
  ok: false,
  code: 'retry',
  message: 'results and progress need every member of the cluster to be upgraded: nothing was done',
};

export const jobsNotUpgraded: Refusal = {
  ok: false,
  code: 'retry',
  message: 'message logs and suspension need every member of the cluster to be upgraded: nothing was done',
};

export const jobListsNotUpgraded: Refusal = {
  ok: false,
  code: 'retry',
  message: 'counting, listing and changing jobs need every member of the cluster to be upgraded: nothing was done',
};
