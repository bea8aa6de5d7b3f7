/** Calls to a running broker, and the plain values that it answers. */
export { AuditNote, auditText } from './audit-note.ts';
export type {
  ClusterFigures,
  ClusterNode,
  ClusterReport,
  ClusterView,
  HandedOver,
  HeldShards,
  KnownNode,
  LentFile,
  LentFolder,
  NodeFacts,
  TierReport,
} from './cluster-view.ts';
export {
  type Caller,
  type ConfigureRequest,
  type DeleteQueueOutcome,
  defaultCaller,
  type Engine,
  type HealthReport,
  largePushItems,
  type PopRequest,
  type ReadReply,
  type Reply,
  type RowsReply,
  type RowValues,
  type SentTransaction,
  strangerCaller,
} from './engine.ts';
export type {
  EphemeralAckItem,
  EphemeralDelivered,
  EphemeralDelivery,
  EphemeralEngine,
  EphemeralFollowRequest,
  EphemeralIntent,
  EphemeralPlace,
  EphemeralPopRequest,
  FollowedBatch,
  Follower,
  Following,
  SentPayloads,
} from './ephemeral-engine.ts';
export type {
  EphemeralClearing,
  EphemeralCopy,
  EphemeralDefinition,
  EphemeralGroupSnapshot,
  EphemeralHolder,
  EphemeralName,
  EphemeralSnapshot,
  EphemeralUse,
  HeldEphemeral,
  PartCall,
  PostedCall,
} from './ephemeral-holder.ts';
export {
  allParts,
  homeName,
  mixHash,
  partName,
  partOfName,
  partOfPartition,
  partOfSequence,
  placementHash,
  sequencesPerPart,
} from './ephemeral-parts.ts';
export {
  allMembersHave,
  awaitsMembers,
  type Feature,
  features,
  isTooOld,
} from './features.ts';
export { givenUpText } from './given-up-text.ts';
export type { Durations, GroupMeasures, Measurements, QueueMeasures } from './measurements.ts';
export type { Cancel, Runnable } from './operation.ts';
export type { GroupOnQueue, PartitionRef } from './partition-ref.ts';
export type { Fence, PlacementEngine } from './placement-engine.ts';
export type { ReadyWatchOutcome, ReadyWatchRequest } from './ready-watch.ts';
export {
  type LetterFilter,
  type QueueLetterFilter,
  type RedrivePart,
  type RedriveRequest,
  type RedriveView,
  type Replayed,
  type ReplayOutcome,
  type ReplayTarget,
  toItsGroup,
} from './replay.ts';
export { type GrantLifetimes, RequestNote } from './request-note.ts';
export type { SeekOutcome, SeekRequest } from './seek.ts';
export type { LimitMessage, LimitShare, Siblings } from './siblings.ts';
export type { StreamCopy } from './stream-copy.ts';
export type { SwitchChange } from './switch-change.ts';
export type {
  AuditList,
  AuditRequest,
  KnownTenant,
  QuotaChange,
  TenantEngine,
  TenantList,
  TenantView,
} from './tenant-engine.ts';
export type { PageOf, PartitionPage, RouteReaderView, RouteView } from './views.ts';
