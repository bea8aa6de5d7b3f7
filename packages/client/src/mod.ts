/** `@lanemq/client`: push, pop, consume and settle messages of a LaneMQ broker, from Node and from browsers. */

export type {
  Account,
  AccountChanges,
  AccountDeletion,
  AccountGroup,
  AccountList,
  AccountSettings,
  AccountSort,
  AccountsQuery,
  AckResult,
  AckStatus,
  Activity,
  ActivityEvent,
  AnalyticsPage,
  Appended,
  AttemptError,
  AuditEntry,
  AuditPage,
  ChangedPartition,
  ConsumerList,
  ConsumerRow,
  DatabaseV1,
  DeadLetter,
  DeadLetterCauses,
  DeadLetterPage,
  DeletedDeadLetters,
  DeliveryStatus,
  DueChange,
  DueMessage,
  DuePage,
  EnqueueResult,
  EphemeralAcked,
  EphemeralAckOutcome,
  EphemeralAckStatus,
  EphemeralConfigured,
  EphemeralDeletion,
  EphemeralDepth,
  EphemeralMessage,
  EphemeralOptions,
  EphemeralPopped,
  EphemeralPushed,
  EphemeralQueueList,
  EphemeralQueueRow,
  EphemeralReset,
  FailingLanes,
  FeedEntry,
  FeedPosition,
  FeedSelection,
  FetchedRecord,
  Filter,
  FilterCondition,
  FilteredGroup,
  Found,
  FoundOffset,
  GiveUpResult,
  GroupDeletion,
  GroupDeletionCount,
  GroupFilterSet,
  GroupOnQueue,
  GroupProgress,
  GroupRow,
  GroupStart,
  Health,
  IssuedToken,
  JobPhase,
  KvList,
  KvNamespaces,
  KvOperationBody,
  KvPreconditionLost,
  KvReason,
  KvResult,
  KvScopedNamespace,
  LaggingPartition,
  LaneRanking,
  LaneSort,
  LaneStanding,
  LinkResult,
  LinkSource,
  LockAcquireResult,
  LockGetResult,
  LockList,
  LockOperationBody,
  LockReleaseResult,
  LockRenewResult,
  LockResult,
  MessageCancellation,
  MessageDetail,
  MessageHeaders,
  MessageList,
  MessageRow,
  MessageState,
  NamespaceList,
  NewLogEntry,
  Overview,
  ParkedPops,
  PartitionBacklogPage,
  PartitionDeletion,
  PartitionLiveness,
  PartitionRate,
  PartitionTruncation,
  PartitionTruncationBody,
  PauseResult,
  Peek,
  PushResult,
  QueueConfiguration,
  QueueDeletion,
  QueueDeletionCount,
  QueueDepth,
  QueueDetail,
  QueueFiguresDetail,
  QueueFiguresPage,
  QueueLagRow,
  QueueList,
  QueueOperations,
  QueueOptionChanges,
  QueueRoute,
  QueueRow,
  QueueSeries,
  QueueV1Description,
  QueueV1Row,
  QuotaBody,
  RankedLane,
  ReadingOptions,
  Redrive,
  ReplayResult,
  RetentionFigures,
  SeekCount,
  SeekResult,
  SeriesPoint,
  StatusPage,
  StreamDeletion,
  StreamPage,
  StreamRow,
  SystemMetrics,
  TaskList,
  TenantDeletion,
  TenantPage,
  TenantQuota,
  TenantRow,
  TimerAgenda,
  TimerMissedRuns,
  TimerOperationBody,
  TimerPage,
  TimerPeek,
  TimerResult,
  TimerRow,
  TokenBody,
  TraceList,
  TraceNameList,
  TransactionDone,
  TransactionRolledBack,
  TryAllNowResult,
  TryNowResult,
  Verdict,
  WaitReason,
  Why,
  WireMessage,
  WorkerMetrics,
  Workload,
} from '@lanemq/protocol';
export { Admin, type Figures } from './admin/admin.ts';
export type { ListParameters } from './admin/admin-requests.ts';
export {
  type CheckedDeadLetterPage,
  DeadLetterQueue,
  type RedriveOptions,
  type ReplayTarget,
} from './admin/dead-letters.ts';
export type { LaneSelection } from './admin/diagnosis.ts';
export type { DueFilter, DueTime } from './admin/due.ts';
export type { PauseTerms, SeekEnd, SeekTarget } from './admin/groups.ts';
export type { KeySelection } from './admin/inventory.ts';
export { BrokerClient } from './broker-client.ts';
export { LaneClient } from './client.ts';
export type { LaneClientConfig, LaneClientOptions, Retry429Options } from './client-options.ts';
export type { Ackable, AckContext, AckOutcome, RenewOutcome, SingleAckOutcome } from './consumer/ack.ts';
export type { BatchHandler, ConsumeOptions, MessageHandler } from './consumer/consumer.ts';
export type { HandlerContext } from './consumer/handling.ts';
export { Message, type TraceNote } from './consumer/message.ts';
export { HeldMessage } from './consumer/message-stream.ts';
export type { AutopilotChoice } from './consumer/pop.ts';
export type { ResultOptions } from './consumer/results.ts';
export { RetryLater } from './consumer/retry-later.ts';
export type { RetryPolicy } from './conventions.ts';
export { BUFFER_DEFAULTS, CLIENT_DEFAULTS, CONSUME_DEFAULTS, POP_DEFAULTS, QUEUE_DEFAULTS } from './defaults.ts';
export {
  type ClientErrorCode,
  CONFLATION_UNSUPPORTED,
  clientErrorTable,
  EPHEMERAL_QUEUE_NOT_FOUND,
  EPHEMERAL_UNSUPPORTED,
  LaneError,
  type LaneErrorCode,
  type LaneErrorFacts,
  LOCK_NOT_HELD,
} from './errors.ts';
export { JobCalls, type MessageName, type ReadLogOptions } from './job-calls.ts';
export {
  KeyValue,
  type KvBounds,
  type KvChange,
  type KvCondition,
  type KvEntry,
  type KvExpiry,
  type KvFound,
  type KvMissing,
  type KvPage,
  type KvScope,
  type KvWatched,
  type KvWritten,
} from './keys/kv.ts';
export { Lock, type LockLossReason, type LockOptions, type LockWaitOptions } from './keys/lock.ts';
export { type LockAcquireOptions, type LockLifetime, type LockSlot, Locks } from './keys/locks.ts';
export type { Logger } from './log.ts';
export type { BufferOptions, BufferStats } from './producer/buffer.ts';
export {
  type AppendOptions,
  type MessageOptions,
  type PushedItem,
  PushOperation,
  type SentItem,
} from './producer/push.ts';
export { newTransactionId } from './producer/transaction-id.ts';
export {
  type PushItem,
  Queen,
  type QueenAckContext,
  QueenQueue,
  QueenTransaction,
  QueenTransactionQueue,
} from './queen/queen.ts';
export { TimerBuilder, TransactionTimerBuilder } from './queen/queen-timer.ts';
export {
  type CommitPosition,
  NamespaceV1,
  type PageV1,
  type PartitionDepthV1,
  type PollOptions,
  QueueV1,
  type QueueV1Depth,
  type QueueV1Settings,
} from './queue-v1/queue-v1.ts';
export type { ConsumeV1Options, MessageV1, MessageV1Handler } from './queue-v1/queue-v1-consumer.ts';
export type { EnqueueItem } from './queue-v1/queue-v1-enqueue.ts';
export { AccountCalls } from './queues/account-calls.ts';
export {
  type Decide,
  Entities,
  type EntitiesOptions,
  type ExecutedCommand,
  type ExecuteOptions,
  type LoadedEntity,
} from './queues/entities.ts';
export {
  Ephemeral,
  type EphemeralAckable,
  type EphemeralAckOptions,
  type EphemeralFollowOptions,
  type EphemeralPopOptions,
  type EphemeralPushOptions,
  type FollowedMessage,
} from './queues/ephemeral.ts';
export {
  type FeedOptions,
  type FeedPage,
  /** @internal For the CLI, which keeps the text of payloads. */
  feedPages,
  hasPassed,
} from './queues/feed.ts';
export type {
  FieldValue,
  FilterField,
  FilterTest,
  QueueOf,
  ReadFromOptions,
  SourcePayload,
} from './queues/filter-types.ts';
export { CallbackOperation, ConsumeOperation } from './queues/operations.ts';
export type { PartitionDeleteOptions, StatusOptions } from './queues/partition-calls.ts';
export { type PushEntry, type PushManyOptions, type PushOptions, QueueBuilder } from './queues/queue-builder.ts';
export {
  type BufferedPush,
  type CallOptions,
  type ConfigureSettings,
  type PopResult,
  QueueCalls,
} from './queues/queue-calls.ts';
export type { ChangedPartitions, FetchedPartition, FetchOptions, FollowOptions } from './queues/reads.ts';
export type { SchemaIssue, StandardSchema } from './queues/schema.ts';
export {
  type CancelledTimer,
  type PendingTimer,
  type ScheduledTimer,
  type TimerOptions,
  type TimerRuns,
  Timers,
  type TimerTime,
  TransactionTimers,
} from './queues/timers.ts';
export { type GateContext, type GateDecision, slidingWindowGate, tokenBucketGate } from './streams/gates.ts';
export type { JoinOptions } from './streams/join.ts';
export type { Aggregated, Aggregator, Aggregators, Extractors } from './streams/reducers.ts';
export type { RunOptions, StreamErrorContext, StreamMetrics, StreamRun } from './streams/run-options.ts';
export type { EventContext, ResultContext } from './streams/steps.ts';
export {
  type PayloadOf,
  type QueueFor,
  type RunnableStream,
  type SinkOptions,
  type Stored,
  Stream,
  type StreamedQueue,
  type StreamResults,
  type WindowedStream,
} from './streams/stream.ts';
export type { CalendarUnit, WindowOptions } from './streams/windows.ts';
export type { TracingApi, TracingSpan } from './tracing.ts';
export {
  type CommitOptions,
  Transaction,
  TransactionError,
  type TransactionOutcome,
} from './transactions/transaction.ts';
export { type KvRequirement, TransactionKeys } from './transactions/transaction-keys.ts';
export type { TokenFunction } from './transport/bearer-token.ts';
export type { LoadBalancingStrategy } from './transport/endpoints.ts';
