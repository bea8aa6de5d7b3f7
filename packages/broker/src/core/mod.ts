export { shardOfPartition } from '@lanemq/protocol';
export { accountRules } from './accounts/account-settings.ts';
export {
  enqueuedName,
  hasEscapedAccounts,
  isEscaped,
} from './accounts/escaped-names.ts';
export { assert, InvariantBroken } from './assert.ts';
export { accountRecord, accountRefusal, decideAccountSettings } from './decisions/accounts.ts';
export { AckDecider } from './decisions/ack.ts';
export type { ItemLinks, Origin } from './decisions/commands.ts';
export {
  type AckItems,
  type AckStatus,
  ackStatus,
  type PushItems,
  type PushNames,
  pushFrame,
  pushHash,
  pushSlice,
  type SentResult,
} from './decisions/commands.ts';
export { adoptGroups, type ConfigureCommand, decideConfigure, decideDeleteQueue } from './decisions/configure.ts';
export {
  type Blocks,
  type BlockView,
  type DecisionContext,
  ensureQueue,
  findPartition,
  findQueue,
  type Ids,
  idLookup,
  type NeedsLoad,
  nameRefusal,
  needsLoad,
  passTime,
  type RecordFacts,
  type SpanSearch,
} from './decisions/decision.ts';
export { deletedFilterRefusal, markDeletedFilter } from './decisions/deleted-filters.ts';
export {
  changeDue,
  type DueChange,
  decideDueChange,
  decideReschedule,
  type RecordName,
  tooDistantRefusal,
  tooManyCancelledRefusal,
  tooManyDueRefusal,
} from './decisions/due.ts';
export { declareEphemeral, removeEphemeral } from './decisions/ephemeral.ts';
export {
  correctCronRun,
  type DueTimer,
  decideFire,
  decideTimerLetter,
  decideTimerRetry,
  endRuns,
  isLastTry,
  isRunMissed,
  isTimerDue,
  type NextDate,
  timerGroup,
  timerRetryUs,
} from './decisions/fire-timers.ts';
export { decideArrival, skipRefusal } from './decisions/first-pop.ts';
export { decideGiveUp } from './decisions/give-up.ts';
export { type GroupStart, groupStart } from './decisions/group-start.ts';
export {
  type AfterReplay,
  decideDeleteGroup,
  decideGiveBack,
  decidePlace,
  decideReplayUntil,
  decideRetryNow,
  decideSeek,
  decideStartFrom,
  decideTryNow,
  ensureSubscription,
  foreseeSeek,
  positionOf,
  type SeekTarget,
} from './decisions/groups.ts';
export { historyRefusal } from './decisions/history.ts';
export {
  decideKv,
  emitKv,
  type KvLost,
  type KvOperation,
  type KvPage,
  type KvPrefixOperation,
  type KvReason,
  type KvResult,
  type KvRow,
  type KvWriteResult,
  kvOffRefusal,
  listKeys,
  PlannedKeys,
  quotaRefusal as keysQuotaRefusal,
  storesKeys,
} from './decisions/kv.ts';
export { keyPrefix, storedOperation } from './decisions/kv-scope.ts';
export { holdsClientValue, systemTenant } from './decisions/kv-values.ts';
export {
  isWatched,
  type KvChange,
  type KvChanges,
  type KvWatchCommand,
  readKvChanges,
  watchedPlace,
} from './decisions/kv-watch.ts';
export { decideExtend, extendAfterOutage, handBack, leasedFrom, leasesOfWorker } from './decisions/lease.ts';
export {
  decideLocks,
  type LockAcquireOperation,
  type LockDenied,
  type LockHolder,
  type LockListRequest,
  type LockOperation,
  type LockOutcome,
  type LockPage,
  type LockResult,
  listLocks,
  lockKey,
  lockKeysOf,
  lockNamespace,
  nextFreeUs,
} from './decisions/locks.ts';
export { NewestIds } from './decisions/newest-ids.ts';
export { currentRecord, nextRecord } from './decisions/next-record.ts';
export {
  type AckOutcome,
  ackError,
  type DeliveredPiece,
  type DeliveredRun,
  type ExtendOutcome,
  type FullAccount,
  type GivenUp,
  itemStatus,
  type PopNotes,
  type PopOutcome,
  type PushOutcome,
  type Refusal,
  readingQueueOffset,
  refusal,
} from './decisions/outcomes.ts';
export { adoptPart, copyOfPart, isOtherQueue, type PartCopy } from './decisions/part-copies.ts';
export {
  byHandler,
  decideEndedPauses,
  decidePauseAccount,
  decidePauseGroup,
  decidePausePartition,
  decidePauseQueue,
  type PauseChange,
  withoutTerms,
} from './decisions/pause.ts';
export {
  inventoryOf,
  missingPlacements,
  nextPlacement,
  type PlacementInventory,
  placementsOf,
  type QueuePlacement,
  stalePlacement,
  type TenantPlacements,
} from './decisions/placements.ts';
export { endPools } from './decisions/pools.ts';
export { decidePop, decideRegistration, popFilterRefusal } from './decisions/pop.ts';
export type { MissingRow, PopCommand, PopDecision, PopTarget } from './decisions/pop-command.ts';
export {
  decidePopCancel,
  isRepeated,
  leaseOfPop,
  type PopId,
  recordPop,
  recordRepetition,
} from './decisions/pop-ids.ts';
export { PushDecider } from './decisions/push.ts';
export { addPart, newOutcome, somePushed, type WholeOutcome } from './decisions/push-parts.ts';
export { storageRefusal, tooManyRefusal } from './decisions/quota.ts';
export { hasId, offsetOfStoredId, unlessOrphan } from './decisions/record-lookup.ts';
export { repeatPop } from './decisions/repeat-pop.ts';
export {
  type AppliedRequest,
  appliedRequests,
  checkRequest,
  committedGrantExpired,
  decideAdoptedRequests,
  dueExpiry,
  expiredGrant,
  type Moment,
  pinsEntry,
  pushedStamps,
  type RequestId,
  type RequestLimits,
  recordedUs,
  requestLimits,
  requestRecord,
  responseGone,
  shareRefusal,
  trimRequests,
} from './decisions/requests.ts';
export {
  aliasKey,
  keepProgress,
  progressKey,
  type Reference,
  type ResultKey,
  referenceKey,
  resultKey,
  supersededKey,
  supersedeResults,
} from './decisions/results.ts';
export {
  awaitByName,
  completedRule,
  decideCleanup,
  decideTrim,
  decideTrimWhole,
  type ExpiryRule,
  expiryRule,
  isAbandoned,
  isCancelled,
  isExpired,
  isGone,
  isLive,
  isWhollyExpired,
  type PortableGroup,
  portableGroups,
  type Trim,
} from './decisions/retention.ts';
export { configuredWaitMs, isGivenUpText, retriesMax, waitsUntilUs } from './decisions/retry-policy.ts';
export { exceedsShare, freeMultiple } from './decisions/shared-bounds.ts';
export {
  atomicRule,
  otherShard,
  partitionElsewhere,
  shardInQueue,
  unequalSeparators,
  unequalWidths,
  widthOf,
} from './decisions/spread.ts';
export { cycleItemsRefusal, streamQueueRefusal, streamShardRefusal } from './decisions/spread-streams.ts';
export {
  decideStreamClaims,
  type StatePartition,
  StatePartitionScan,
  type StatePartitionSelection,
  type StreamClaims,
} from './decisions/stream-claims.ts';
export {
  clearStreamState,
  countLateEvents,
  deleteStream,
  isStreamReachable,
  type ListedStream,
  listStreams,
  StateReader,
  type StateRow,
  type StateSelection,
  type StreamDescription,
  type StreamQuery,
  streamGroupRefusal,
  streamNamed,
  streamNumbered,
  writeStream,
} from './decisions/streams.ts';
export { registerBySeek } from './decisions/subscribe.ts';
export {
  closeTenant,
  decideQuota,
  deleteOwned,
  ensureTenant,
  tenantGone,
  tenantNameOf,
  tenantNameRefusal,
} from './decisions/tenants.ts';
export {
  decideSwitches,
  decideTimers,
  findTimer,
  partitionRequired,
  promisedId,
  storedTimerKey,
  storesTimers,
  type TimerCancel,
  type TimerName,
  type TimerOperation,
  type TimerOutcome,
  type TimerSchedule,
} from './decisions/timers.ts';
export {
  decideTrace,
  eraseLinkTraces,
  linkTracesRefusal,
  type TraceCommand,
  type TraceOutcome,
} from './decisions/trace.ts';
export { type Cut, decideTruncate, eraseRunsBefore, isBehindCut, purgeLettersBefore } from './decisions/truncation.ts';
export { type EdgeContext, edgeContextOf } from './edges/edge-context.ts';
export {
  type CreateTableCommand,
  type DatabaseChange,
  decideChangeDatabase,
  decideChangeTable,
  decideCreateDatabase,
  decideCreateTable,
  decideDeleteDatabase,
  decideDeleteTable,
  findDatabase,
  findTable,
  listTables,
  type TableChange,
} from './edges/edge-metadata.ts';
export {
  type CommitCommand,
  type CreateEdgeQueueCommand,
  decideCommit,
  decideCreateEdgeQueue,
  decideDeleteEdgeQueue,
  decideEnqueue,
  decidePoll,
  decidePurge,
  decideSetEdgeQueueActive,
  type EnqueueOutcome,
  edgePartitionOf,
  edgeQueueLimits,
  listQueueDepths,
  type PartitionDepth,
  type PollCommand,
  type PollOutcome,
  type QueueDepth,
  queueDepthOf,
  type Seq,
  showEdgeQueue,
  showQueueDepth,
} from './edges/edge-queue.ts';
export {
  type EdgeDatabaseRecord,
  type EdgeItems,
  type EdgeJournal,
  type EdgePut,
  type EdgeRecordHandlers,
  type EdgeTableMode,
  type EdgeTableRecord,
  edgeRecordType,
  type UlidBound,
} from './edges/edge-records.ts';
export { type EdgeBound, type EdgePage, EdgeRows, edgeRow, seqText, storedValues } from './edges/edge-rows.ts';
export { type EdgeSchema, edgeTableLimits, readEdgeSchema } from './edges/edge-schema.ts';
export {
  decideInsertEdges,
  decideScan,
  decideScanDelete,
  edgeLimits,
  type InsertOutcome,
  type ScanCommand,
  type ScanOutcome,
  type ScanPageCommand,
} from './edges/edge-table.ts';
export { type JsonNode, readJsonNode, TooManyNodes } from './edges/json-node.ts';
export { type KeyedRow, KeyedRows, type KeyRange } from './edges/keyed-rows.ts';
export { type EdgeTarget, readTarget, ulidCharCode, ulidLength } from './edges/message-ids.ts';
export { queueSchema, type ScannedRow } from './edges/queue-keys.ts';
export {
  escapeRefusal,
  type GrantList,
  type GrantScope,
  Grants,
  isKnown,
  isListed,
  isReachable,
  isVisible,
  notTaskQueue,
  type Viewer,
  visibleQueues,
} from './grants.ts';
export {
  anyShard,
  auditIdIndex,
  type BrokerIdentity,
  firstNumber,
  type IdParts,
  idIndexMax,
  idText,
  idTextLength,
  leaseStampOf,
  parseId,
  partitionIdIndex,
  queueIdIndex,
  readUuid,
  redriveIdIndex,
  shardOf,
  shardsMax,
  spellsUuid,
  streamIdIndex,
  traceIdIndex,
  transactionIdIndex,
  writeId,
  writeIdBytes,
  writeUuidText,
} from './ids.ts';
export { headersOfCopy, parseOptions, uniqueKeyHash } from './job-options/option-headers.ts';
export { uniqueKeyRefusal } from './job-options/push-options.ts';
export { jobWithId, offsetOfJob, unfinishedJob } from './job-options/unique-jobs.ts';
export { decideExpiredJobs, passWithdrawn } from './job-options/withdrawal.ts';
export { attemptRowBytes } from './jobs/attempt-table.ts';
export { type AttemptDraft, draftAttempt, recordCancellation, recordsAttempts } from './jobs/attempts.ts';
export { type Failure, parseFailure } from './jobs/failures.ts';
export { markEnd, nextEndMarkUs } from './jobs/forgetting.ts';
export {
  type Attempt,
  attemptEnds,
  type GroupMessage,
  type LogEntry,
  type NewLogRun,
  type StoredAttempt,
} from './jobs/job-records.ts';
export type { JobWatcher } from './jobs/job-state.ts';
export { logRowBytes, type Run as LogRun, runRowBytes } from './jobs/log-table.ts';
export { MessageRows } from './jobs/message-rows.ts';
export { discardLetter, outcomeOf } from './jobs/outcomes.ts';
export {
  claimedRange,
  isBeforeStart,
  type JobPlace,
  liveOffsets,
  phaseOf,
  phaseRules,
  type TimedPhase,
} from './jobs/phases.ts';
export { mayHaveStarted } from './jobs/started.ts';
export { resumeIfReady, suspensionOf, untilTimeOnly } from './jobs/suspension.ts';
export { declareTaskQueue } from './jobs/task-queues.ts';
export type { JsonKind } from './json-kinds.ts';
export { hasNewestFormat, mayRaiseFormat, raiseFormat } from './kinds/data-format.ts';
export { historyBefore, isLostPosition } from './kinds/feed-losses.ts';
export { decideReplicas } from './kinds/replicas.ts';
export type { Loss, PartitionSelection, StoredValue } from './kinds/state-kind.ts';
export { dutiesOf, kindUseOf } from './kinds/state-kinds.ts';
export { hasRepeatingTimer } from './kinds/timers.ts';
export { type Condition, exactCondition, readConditions } from './links/conditions.ts';
export type { FanOut, PlannedLinks, Run } from './links/fan-out.ts';
export { heldFromUs, holdOrigins, isPerPartition, namesakeIn } from './links/holds.ts';
export { linkFingerprint, offsetOfLinked, offsetOfRouted } from './links/link-identity.ts';
export type { Conditions, OriginPlace } from './links/link-records.ts';
export { cancelAt, LinkRelease, linksInProgress, type Place, removeDeadLetters } from './links/link-release.ts';
export type { Route } from './links/link-state.ts';
export { type FieldValue, numberOf, predicateOf, structured } from './links/predicates.ts';
export {
  backfillRefusal,
  decideReplaceFilter,
  dependentsOf,
  type GroupFilter,
  hasReadersRefusal,
  type ReadingChange,
  readingQueueRefusal,
} from './links/routes.ts';
export {
  fillMessageKey,
  hasMessageId,
  idsKeptUsMin,
  isMessageKey,
  messageIdBytes,
  messageKeyOf,
  newMessageKey,
} from './message-key.ts';
export type { Worker } from './readiness/claim-notes.ts';
export { demandOf, firstInLine } from './readiness/demand.ts';
export { Expiry } from './readiness/expiry.ts';
export { type DamagedRecords, firstUncancelled, Head } from './readiness/head.ts';
export { Heap } from './readiness/heap.ts';
export {
  accountHolds,
  delayedUntilUs,
  type EndedBy,
  groupHolds,
  type HoldKind,
  hasLimits,
  holds,
  kindsIn,
  partitionHolds,
  popHolds,
} from './readiness/holds.ts';
export { type Labels, labelKey, labelKeysOf, queuesWith } from './readiness/labels.ts';
export { quotaWaitSeconds, spend } from './readiness/rate-limiter.ts';
export { ownRate, partitionRate, rateAllowance, smallestBurst, throttledUntilUs } from './readiness/rates.ts';
export {
  type BlockPlaces,
  type LaneWatcher,
  type ReadyListener,
  Schedule,
} from './readiness/schedule.ts';
export { mayCrashWorker } from './readiness/suspects.ts';
export { isUnpolled, UnpolledQueue } from './readiness/unpolled-queue.ts';
export type { CancelledGroup, PartitionRateRecord } from './record-kinds.ts';
export {
  type AuditRecord,
  type ClockRecord,
  CursorRecord,
  type DeadLetterRecord,
  type DeadLetterRemovedRecord,
  type EphemeralDeclaredRecord,
  type GenesisRecord,
  type Journal,
  type KvWrittenRecord,
  type LogStartRecord,
  type PartitionPausedRecord,
  type PauseTerms,
  type PlacementRecord,
  type QueueDeletedRecord,
  type QueueRecord,
  type RecordHandlers,
  type ReplicasRecord,
  type RevisitRecord,
  recordType,
  type SubscriptionDeletedRecord,
  type SubscriptionMode,
  type SubscriptionRecord,
  type TenantDeletedRecord,
  type TenantRecord,
  type TraceRecord,
} from './record-kinds.ts';
export { refusedAction } from './state/audit-log.ts';
export { BrokerState, type StateObserver } from './state/broker-state.ts';
export { grownFloat64, grownUint8 } from './state/columns.ts';
export { claimBit, cursorBit } from './state/cursor-table.ts';
export type { LetterPlace, LetterSelection } from './state/dead-letters.ts';
export { isErased, isTraceErased } from './state/erased.ts';
export { GroupCounters } from './state/group-counters.ts';
export type { KvHistory } from './state/kv-history.ts';
export { kvPlace, namesOfPlace, textBytes } from './state/kv-table.ts';
export { type LeaseGate, type LimitGate, type SharedLimit, singleShard, totalDepth } from './state/limit-gate.ts';
export type { MemoryGate } from './state/memory-gate.ts';
export { defaultGroup, Queue, type Subscription } from './state/queue.ts';
export { QueueCounters } from './state/queue-counters.ts';
export {
  applied,
  type RequestRecord,
  type RequestResult,
  RequestTable,
  requestEntryBytes,
  resultKinds,
} from './state/request-table.ts';
export { withReferences, withValues } from './state/request-values.ts';
export { type PartitionScope, scopedNamespace, scopedTimerKey, unscopedTimerKey } from './state/scoped-names.ts';
export {
  isSealed,
  missingKeyRefusal,
  openError,
  type Sealing,
  sealedExtraBytes,
  sealedPrefix,
  sealsPayload,
  unreadableValue,
} from './state/sealing.ts';
export type { StatePiece } from './state/snapshot-section.ts';
export { remainsOf } from './state/state-remains.ts';
export { formatOf, isKnownFormat, StateLoader, saveState } from './state/state-snapshot.ts';
export { stateNamespace, stateScope, streamNamespace } from './state/stream-keys.ts';
export { defaultTenant, TenantNames, unknownTenant } from './state/tenant-names.ts';
export { defaultTenantName, firstShardField, noQueue, noQuota, type Tenant, Tenants } from './state/tenants.ts';
export { Timeline } from './state/timeline.ts';
export type { TimerQueue, TimerTable } from './state/timer-table.ts';
export { Traces, traceIdText } from './state/traces.ts';
export type { RetiredObject, TierCatalogue } from './tier/tier-catalogue.ts';
export type { TierObject, TierRange } from './tier/tier-records.ts';
export type { NewTimer, StoredTimer, SwitchesRecord, TimerNotes, TimerRepeat } from './timer-records.ts';
export {
  type AckCall,
  type Committed,
  type PositionChange,
  type RolledBack,
  type TransactionCommand,
  TransactionDecider,
  type TransactionRequest,
} from './transaction.ts';
