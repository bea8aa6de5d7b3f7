/** Shared by broker and clients: tables of errors, limits and options, and the JSON of requests and responses. */

export { type Access, type Role, roles, rolesByAccess, type WhoAmI } from './access.ts';
export {
  type Account,
  type AccountChanges,
  type AccountDeletion,
  type AccountGroup,
  type AccountList,
  type AccountSettingName,
  type AccountSettings,
  type AccountSort,
  type AccountsQuery,
  accountOf,
  accountSettingTable,
  accountSorts,
} from './accounts.ts';
export type {
  AckBody,
  AckItem,
  AckResult,
  AckStatus,
  ExtendBody,
  ExtendResult,
  ProgressBody,
  ProgressResult,
} from './ack.ts';
export { cancelledText, staleAckText } from './ack.ts';
export type { Activity, ActivityEvent, ActivityKind } from './activity.ts';
export type {
  DeadLetterCauses,
  ParkedPops,
  PartitionLiveness,
  QueueLagRow,
  QueueOperations,
  QueueOperationsRow,
  RetentionFigures,
  SystemMetrics,
  WorkerMetrics,
  Workload,
  WorkloadRow,
} from './analytics.ts';
export { binaryForms } from './binary-forms.ts';
export { closestName } from './closest-name.ts';
export type {
  ClusterMemberRow,
  ClusterMembers,
  ClusterNodeRow,
  ClusterShardRow,
  ClusterStatus,
  HandOverBody,
  HandOverResult,
  Placement,
  RebalanceBody,
  RemovedNode,
  ReplicaMove,
  TierStatus,
} from './cluster.ts';
export type { ConsumerList, ConsumerRow } from './consumers.ts';
export { counted } from './counted.ts';
export type {
  DeadLetter,
  DeadLetterCount,
  DeadLetterPage,
  DeletedDeadLetters,
  Redrive,
  RedriveBody,
  RedriveState,
  ReplayBody,
  ReplayResult,
  ShownRedrive,
} from './dead-letters.ts';
export type { DueBody, DueChange, DueMessage, DuePage } from './due.ts';
export { effectiveOptions } from './effective-options.ts';
export type {
  EphemeralAckBody,
  EphemeralAcked,
  EphemeralAckOutcome,
  EphemeralAckStatus,
  EphemeralConfigured,
  EphemeralDeletion,
  EphemeralDepth,
  EphemeralDrops,
  EphemeralEvent,
  EphemeralMessage,
  EphemeralOptions,
  EphemeralOptionsInForce,
  EphemeralPolicy,
  EphemeralPopped,
  EphemeralPushBody,
  EphemeralPushed,
  EphemeralQueueList,
  EphemeralQueueRow,
  EphemeralReset,
  EphemeralSwitch,
  EphemeralTier,
  EphemeralWindow,
  MissedEvent,
} from './ephemeral.ts';
export { foldError } from './error-cause.ts';
export { fieldsText, isSecretField, isSkippedField } from './error-fields.ts';
export { errorTypeOf } from './error-type.ts';
export { type ErrorBody, type ErrorBodyV1, type ErrorCode, type ErrorFacts, errorTable } from './errors.ts';
export { parseJson, stringifyJson } from './exact-json.ts';
export {
  cursorText,
  type FeedBody,
  type FeedEntry,
  type FeedPosition,
  type FeedResponse,
  type FeedSelection,
  parseCursor,
  type ShardCursor,
} from './feed.ts';
export { isBracketField, normalField, pathOf, readField, shownField } from './field-paths.ts';
export {
  type Filter,
  type FilterCondition,
  FilterError,
  type FilterOperator,
  type FilterValue,
  filterFieldFault,
  filterLimits,
  filterText,
  parseFilter,
} from './filters.ts';
export {
  type GrantAction,
  grantActions,
  grantsFault,
  grantsOfRole,
  type IssuedToken,
  isNamePattern,
  matchesPattern,
  parseGrant,
  type TokenBody,
} from './grants.ts';
export type {
  ConsumerPauseBody,
  FailingLanes,
  GroupDeletion,
  GroupDeletionCount,
  GroupOnQueue,
  GroupPartition,
  GroupPosition,
  GroupPositions,
  GroupProgress,
  GroupRow,
  GroupStart,
  GroupStartBody,
  LaggingPartition,
  PauseBody,
  PauseResult,
  PositionsBody,
  SeekBody,
  SeekCount,
  SeekResult,
} from './groups.ts';
export type { Health } from './health.ts';
export {
  type ClientSession,
  idempotencyKeyHeader,
  type RequestExpiredFacts,
  replayedHeader,
  SessionPool,
  sessionKey,
} from './idempotency.ts';
export { jobHeaders, jobPriorityMax, uniqueIdPrefix, uniqueModes } from './job-headers.ts';
export {
  decodeJobId,
  defaultGroupName,
  encodeJobId,
  escapeAccount,
  isScheduleTimer,
  type JobAddress,
  jobAccountOf,
  jobAddressOf,
  jobLaneOf,
  messageNameOf,
  outboxHeader,
  parseScheduleKey,
  scheduleConflict,
} from './job-ids.ts';
export type { JobChange, JobChangeBody, JobCounts, JobPage, JobRetry, ListedJob } from './job-lists.ts';
export {
  correctedHeader,
  datedKey,
  followsHeader,
  jobIdHeader,
  parentHeader,
  parseDatedKey,
  partsAt,
  preparedMsOf,
  taskOf,
  taskQueueHeader,
} from './job-task.ts';
export { isDeeperThan } from './json-depth.ts';
export type {
  KvChanges,
  KvDeletion,
  KvGetManyResult,
  KvGetPrefixResult,
  KvGetResult,
  KvList,
  KvListBody,
  KvNamespaces,
  KvOperationBody,
  KvOperationName,
  KvPreconditionLost,
  KvReason,
  KvRefusalReason,
  KvResult,
  KvResults,
  KvRow,
  KvScopedNamespace,
  KvWatchBody,
  KvWriteResult,
} from './kv.ts';
export type { GiveUpBody, GiveUpResult, TryAllNowResult, TryNowResult } from './lane-changes.ts';
export type { Found, LaneRanking, LaneSort, RankedLane } from './lanes.ts';
export { limits } from './limits.ts';
export type {
  LockAcquireResult,
  LockGetResult,
  LockGrant,
  LockHolder,
  LockHolderDetail,
  LockList,
  LockLost,
  LockOperationBody,
  LockOperationName,
  LockRefusalReason,
  LockReleaseResult,
  LockRenewResult,
  LockResult,
  LockResults,
} from './locks.ts';
export {
  type Appended,
  type AppendRefused,
  type AppendResults,
  type AppendsBody,
  type EventsBody,
  type LeasedAppend,
  type LogEntry,
  type LogEntryKind,
  type LogPage,
  logEntryKinds,
  type NewLogEntry,
  reopenedEventName,
} from './logs.ts';
export type {
  ConsumptionMode,
  MessageDetail,
  MessageList,
  MessageListEnd,
  MessageRow,
  MessageStatus,
  Peek,
  PeekGroup,
  PeekHead,
  PeekRecord,
  PeekState,
} from './messages.ts';
export { noSuchOption, unixSecondsMistake } from './mistakes.ts';
export type {
  ChangedBody,
  ChangedEntry,
  ChangedPage,
  ChangedPartition,
  EntryError,
  FetchBody,
  FetchedEntry,
  FetchedRecord,
  FoundOffset,
  OffsetsBody,
} from './offsets.ts';
export { hasTimeZone, parseDate, parseIsoTime } from './parse-time.ts';
export { parseBoolean, parseDuration, parseSize } from './parse-values.ts';
export {
  type AttemptError,
  type DeliveryStatus,
  type JobPhase,
  jobPhases,
  type MessageCancellation,
  type MessageOutcome,
  type MessageState,
  messageOutcomes,
  messageStates,
  type PartitionDeletion,
  type PartitionRate,
  type PartitionRateBody,
  type PartitionTruncation,
  type PartitionTruncationBody,
  type Statuses,
  type StatusesBody,
  type StatusPause,
  unfinishedPhases,
} from './partitions.ts';
export { type Delivery, firstCopyMark, popIdHeader, type WireMessage } from './pop.ts';
export type { AppendBody, ConditionalMessage, MessageHeaders, NewMessage, PushBody, PushResult } from './push.ts';
export {
  accountLimitOptions,
  isDefaultOption,
  optInOptions,
  type QueueOptionChanges,
  type QueueOptionName,
  type QueueOptions,
  type QueueOptionValue,
  queueOptionTable,
  readQueueOption,
  sparseQueueOptions,
} from './queue-options.ts';
export type {
  CommittedV1,
  CreateQueueV1Body,
  DatabaseV1,
  EnqueuedV1,
  EnqueueResult,
  EnqueueV1Body,
  MessageV1,
  NewMessageV1,
  PageV1,
  PartitionDepthV1,
  PolledPageV1,
  PurgedV1,
  QueueV1Depth,
  QueueV1Description,
  QueueV1List,
  QueueV1Row,
} from './queue-v1.ts';
export type {
  Block,
  ConfigureBody,
  GroupBounds,
  LaneRow,
  MessageCounts,
  PartitionRow,
  QueueConfiguration,
  QueueDeletion,
  QueueDeletionCount,
  QueueDepth,
  QueueDetail,
  QueueList,
  QueueListEnd,
  QueueRow,
  QueueSizes,
  ShownOptions,
} from './queues.ts';
export type {
  CatchUp,
  FilteredGroup,
  GroupFilterBody,
  GroupFilterSet,
  LinkOperation,
  LinkResult,
  LinkSource,
  QueueRoute,
  ReadingOptions,
  RouteReader,
  RouteSource,
} from './reading-queues.ts';
export { isTooLarge, sendInParts } from './send-in-parts.ts';
export { type QueueSeries, type SeriesFigure, type SeriesPoint, seriesFigures } from './series.ts';
export { accountEnd, shardHints, shardOfPartition } from './shards.ts';
export type {
  AnalyticsPage,
  BucketFigures,
  LabelRow,
  NamespaceList,
  Overview,
  PartitionBacklogPage,
  QueueFigures,
  QueueFiguresDetail,
  QueueFiguresPage,
  StatusPage,
  TaskList,
} from './status.ts';
export { type EntryPrefix, entryName, splitEntryName } from './step-entries.ts';
export type {
  StreamBody,
  StreamClaimResult,
  StreamCycleDone,
  StreamCycleReason,
  StreamCycleRefused,
  StreamDeletion,
  StreamPage,
  StreamPartitionPage,
  StreamRegistration,
  StreamRow,
  StreamState,
  StreamStateBody,
  StreamStateChange,
  StreamStateRow,
} from './streams.ts';
export type {
  AuditEntry,
  AuditPage,
  QuotaBody,
  QuotaName,
  TenantDeletion,
  TenantPage,
  TenantQuota,
  TenantRow,
  TenantUse,
} from './tenants.ts';
export { type Ticket, type TicketPlace, type TicketRoute, Tickets } from './tickets.ts';
export { durationMsOf, epochMsOf, type PointInTime, type TemporalDuration } from './time-values.ts';
export type {
  FeatureSwitches,
  FeatureSwitchesBody,
  TimerAgenda,
  TimerCount,
  TimerMissedRuns,
  TimerOperationBody,
  TimerOperationName,
  TimerPage,
  TimerPeek,
  TimerRefusalReason,
  TimerResult,
  TimerResults,
  TimerRow,
} from './timers.ts';
export type {
  RecordedTrace,
  TraceBody,
  TraceList,
  TraceListEnd,
  TraceNameList,
  TraceNameRow,
  TraceRow,
} from './traces.ts';
export type {
  RollbackReason,
  TransactionAck,
  TransactionAckResult,
  TransactionAppend,
  TransactionBatchBody,
  TransactionBatchItem,
  TransactionBatchResult,
  TransactionBody,
  TransactionDone,
  TransactionKvResult,
  TransactionPosition,
  TransactionPositionResult,
  TransactionPush,
  TransactionPushResult,
  TransactionRolledBack,
  TransactionTimerResult,
} from './transaction.ts';
export type {
  BucketReason,
  DamagedReason,
  DeferredReason,
  DelayReason,
  InLineReason,
  LaneStanding,
  LeasedReason,
  LimitReason,
  NoWorkerReason,
  PauseReason,
  RetryingReason,
  SuspendedReason,
  ThrottledReason,
  Verdict,
  WaitReason,
  WaitReasonKind,
  Why,
  WorkerName,
} from './why.ts';
export type {
  HeartbeatBody,
  HeartbeatResult,
  TaskRuns,
  TaskStats,
  WorkerList,
  WorkerQueue,
  WorkerRow,
} from './workers.ts';
