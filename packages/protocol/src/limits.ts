/**
 * Limits of the API, each with its own error. Sizes are bytes, times milliseconds, unless the name says
 * otherwise.
 */
export const limits = {
  /** Accounts in one list. */
  accountsPageDefault: 20,
  accountsPageMax: 100,
  /** Partitions of a queue whose `accountSeparator` can be changed, which is done in one step. */
  separatorChangePartitionsMax: 1_000_000,
  /** Largest request body, after decompression. */
  bodyBytesMax: 64 * 1024 * 1024,
  /** Shortest period within which removed data can be erased. */
  erasurePeriodMsMin: 120_000,
  /** Largest set of records stored as one append. */
  appendBytesMax: 96 * 1024 * 1024,
  /** bytes(tenant) + bytes(queue) + max(bytes(partition), bytes(group)), in UTF-8. */
  nameBudgetBytes: 447,
  /** Bytes that the tenant takes of the name budget, also while tenancy is off. */
  tenantBytes: 36,
  transactionIdBytesMax: 65_535,
  /** How long a shard remembers a request with an idempotency key. */
  idempotencySeconds: 600,
  /** How far the time in a session's idempotency key may be ahead of the broker's. */
  idempotencyAheadSecondsMax: 48 * 3600,
  /** Most memory of a shard's client sessions. Beyond it, the least recently used ones are dropped early. */
  idempotencyBytesMax: 32 * 1024 * 1024,
  /** A larger response is not kept for a retry. */
  idempotentResponseBytesMax: 4 * 1024 * 1024,
  /** Characters of a token. */
  tokenLengthMax: 32_768,
  /** Grants of one token, and their bytes together. Such a token fits the default limit on headers. */
  grantsMax: 128,
  grantsBytesMax: 8192,
  /** Validity of a short-lived token. */
  issuedTokenSecondsDefault: 300,
  issuedTokenSecondsMax: 3600,
  /** Bytes of a token's subject, which is stored with every message pushed with the token. */
  subjectBytesMax: 255,
  /** Items of one push for one partition: they are stored as one append, which is decided in one go. */
  pushPartitionItemsMax: 100_000,
  /** Items of one ack: two of the largest pops. */
  ackItemsMax: 20_000,
  /** Acknowledgements of one transaction, and so many pushed items: all of it is decided in one go. */
  transactionItemsMax: 10_000,
  /** Groups whose messages one transaction acknowledges, and as many whose positions it sets. */
  transactionGroupsMax: 64,
  /** Positions that one transaction sets. */
  transactionPositionsMax: 16_384,
  /** Transactions in one batch. */
  transactionBatchMax: 256,
  /** Bytes of the metadata that is stored with a position, and memory of all such metadata. */
  positionMetadataBytesMax: 4096,
  positionNotesBytesMax: 64 * 1024 * 1024,
  /** Items of a push. Each may be a few bytes of the body, and takes far more once it is parsed. */
  pushItemsMax: 1_000_000,
  /** JSON bytes of an item's headers. */
  headersBytesMax: 16_384,
  popBatchDefault: 200,
  popBatchMax: 10_000,
  popPartitionsMax: 64,
  popTimeoutMsDefault: 30_000,
  popTimeoutMsMax: 60_000,
  /** Queues that share one long poll. */
  popQueuesMax: 64,
  /** Payload bytes of one pop response; the first message is always delivered. */
  popBytesMax: 32 * 1024 * 1024,
  conflatedMessagesMax: 64,
  /** Bytes of the name that a worker gives itself in its pops, and of the name of whoever pauses. */
  consumerBytesMax: 128,
  /** Bytes of the reason of a pause. */
  pauseReasonBytesMax: 200,
  /** A partition whose next message has been attempted for longer than this counts as stuck. */
  stuckAfterSeconds: 300,
  /** A group fails on a lane whose next message has failed so often, or failed and is tried for longer than these seconds. */
  failingAfterFailures: 3,
  failingAfterSeconds: 60,
  /** Lanes of one ranking, by default and at most. */
  lanesPageDefault: 20,
  lanesPageMax: 100,
  /** Workers in one response. */
  consumersPageMax: 1000,
  /** Queues in the response of `partition-liveness`. */
  livenessPageDefault: 20,
  livenessPageMax: 200,
  /** Rows of each list in the response of a search. */
  foundRowsMax: 20,
  leaseSecondsDefault: 60,
  leaseSecondsMax: 7 * 24 * 3600,
  /** After an outage, the time that workers have to ack or renew the leases that it interrupted. */
  leaseGraceSeconds: 5,
  /** How long after a pop or a confirmation of its lease a task worker may still start a job. */
  startWindowMs: 250,
  /** Under the retry policy `backoff`: the longest wait of a failed message, unless `retryDelay` is longer. */
  backoffWaitMsMax: 60_000,
  /** Under `backoff`: retries of a message before it is dead-lettered, unless `retryLimit` was set. */
  backoffRetriesMax: 20,
  /** Under `backoff`: expired leases before a message is dead-lettered, unless `maxDeliveries` was set. */
  lostLeasesMax: 10,
  deadLetterPageMax: 1000,
  deadLetterPageDefault: 100,
  /** Dead letters examined, newest first, when their causes are counted. */
  deadLetterCausesMax: 100_000,
  /** Causes in one response. */
  causesPageDefault: 8,
  causesPageMax: 1000,
  /** A page of dead letters ends after this many payload bytes; the next one starts at offset + rows. */
  deadLetterPageBytes: 8 * 1024 * 1024,
  /** Redrives of dead letters that run at the same time, of one tenant; another is refused with `retry`. */
  redrivesRunningMax: 16,
  /** Redrives of a tenant that are remembered, ended ones included. */
  redrivesKept: 100,
  /** Bytes of the error text kept with a dead letter; a longer one is cut at a character. */
  errorTextBytesMax: 4096,
  /** Single partitions that may be paused at the same time, in all queues together. */
  pausedPartitionsMax: 10_000,
  /** Rows of one response about groups, by default and at most. */
  groupPartitionsDefault: 1000,
  groupPartitionsMax: 5000,
  /** Partitions per queue that the list of groups examines for the oldest message. */
  groupListPartitionsMax: 100_000,
  /** Positions that one request may name, and one response may list. */
  positionsMax: 65_536,
  /** Nesting of arrays and objects in a body. */
  jsonDepthMax: 1000,
  /** How far ahead a message may be delayed: 366 days. */
  dueDelayMsMax: 366 * 24 * 3600 * 1000,
  /** Messages that wait for their time, in all queues together. */
  dueMessagesMax: 1_000_000,
  /** Cancelled messages that are still kept, in all queues together. */
  cancelledMessagesMax: 1_000_000,
  /** Longest wait of a request for the final state of a message. */
  statusWaitMsMax: 60_000,
  /** JSON bytes of a message's result, and of its progress. */
  resultBytesMax: 64 * 1024,
  progressBytesMax: 8 * 1024,
  /** Default lifetime of both. The longest is `kvTtlSecondsMax`. */
  resultTtlSecondsDefault: 3600,
  /** JSON bytes of what a suspended message waits for. */
  waitsForBytesMax: 4096,
  /** A response with many statuses ends after this many bytes of results and progress. */
  statusesBytesMax: 8 * 1024 * 1024,
  /** JSON bytes of the value of a log entry, and bytes of its name. */
  logValueBytesMax: 1024 * 1024,
  logNameBytesMax: 255,
  /** Entries of a message's log, and their bytes. */
  logEntriesMax: 100_000,
  logBytesMax: 64 * 1024 * 1024,
  /** Failures that the broker adds to a log. They may exceed its limits. */
  logFailuresMax: 1000,
  /** Entries of one request that appends, and the bytes of its body. */
  logAppendEntriesMax: 10_000,
  logAppendBytesMax: 16 * 1024 * 1024,
  /** A page of a log ends after this many bytes. */
  logPageBytes: 1024 * 1024,
  /** Entries of a queue's `retrySchedule`. */
  retryScheduleLengthMax: 100,
  duePageDefault: 100,
  duePageMax: 1000,
  /** Request bytes in flight above which a request waits; after `admissionWaitMs` it is refused with `overloaded`. */
  admissionBytes: 256 * 1024 * 1024,
  admissionWaitMs: 15_000,
  parkedPopsMax: 200_000,
  /** Lists, walks and searches that run at the same moment; more wait, or are refused with `retry`. */
  readsAtOnceMax: 16,
  /** Entries of one fetch, fetch/offsets or partitions/changed. */
  readEntriesMax: 1024,
  fetchEntryBytesDefault: 1024 * 1024,
  fetchEntryBytesMax: 8 * 1024 * 1024,
  fetchRecordsMax: 10_000,
  fetchWaitMsMax: 30_000,
  /**
   * Bytes after which the response of a fetch or a list of changed partitions ends, as if its own limit were reached.
   */
  fetchAnswerBytesMax: 32 * 1024 * 1024,
  /** Of a read of the feed: names or patterns of queues, names of partitions, and readers that share the work. */
  feedQueuesMax: 256,
  feedPartitionsMax: 1000,
  feedReadersMax: 4096,
  feedRecordsDefault: 1000,
  feedBytesMax: 16 * 1024 * 1024,
  /** Waiting fetches, and the entries of all of them; above either a fetch that would wait is refused with `retry`. */
  parkedFetchesMax: 16_384,
  parkedFetchEntriesMax: 262_144,
  changedPageMax: 1000,
  /** Partitions in all pages of one partitions/changed together; the page of each entry has its share. */
  changedRowsMax: 131_072,
  /** Queues of one listing. */
  queuesPageMax: 10_000,
  queuesPageDefault: 10_000,
  /** Namespaces, tasks or queues of one page of metrics. */
  labelsPageMax: 1000,
  labelsPageDefault: 1000,
  /** Partitions of one page of a queue's detail, depth or sizes. */
  partitionsPageMax: 1000,
  partitionsPageDefault: 1000,
  messagesPageMax: 1000,
  messagesPageDefault: 200,
  /** How far behind the newest message a page may begin; a time range reaches further. */
  messagesOffsetMax: 9000,
  /** Records, and bytes of their blocks, examined for one page of messages. */
  messagesScannedMax: 10_000,
  messagesScannedBytes: 64 * 1024 * 1024,
  /** A page of messages or a peek ends after this many payload bytes. */
  messagesPageBytes: 8 * 1024 * 1024,
  peekPageMax: 1000,
  peekPageDefault: 100,
  /** Groups in the response of a peek. */
  peekGroupsMax: 100,
  /** Traces that are kept, and their bytes in memory; the oldest are removed first. */
  tracesMax: 100_000,
  traceBytesMax: 64 * 1024 * 1024,
  traceKeptSeconds: 7 * 24 * 3600,
  /** JSON bytes of a trace's data. */
  traceDataBytesMax: 64 * 1024,
  /** Bytes of each text of a trace beside its data, and number of its names. */
  traceTextBytesMax: 511,
  traceNamesMax: 64,
  tracesPageMax: 1000,
  /** Names counted apart when trace names are listed: the ones seen last. */
  traceNamesCountedMax: 10_000,
  traceNamesPageDefault: 100,
  tracesPageDefault: 200,
  /** Bytes of a key in UTF-8. */
  kvKeyBytesMax: 512,
  /** JSON bytes of a value, without white space. */
  kvValueBytesMax: 64 * 1024,
  /** Memory that all keys and values take together, 104 bytes for each key included. */
  kvBytesMax: 256 * 1024 * 1024,
  /** Operations of one key/value call, and the keys that they name together. */
  kvOperationsMax: 256,
  kvKeysMax: 1024,
  /** The same, within a transaction. */
  kvTransactionOperationsMax: 64,
  kvTransactionKeysMax: 256,
  /** Memory of the keys that one call reads as lists; a list ends there, and says so. */
  kvReadBytesMax: 4 * 1024 * 1024,
  kvPageDefault: 100,
  kvPageMax: 1000,
  /** How long a watch of keys waits for a change, and by default. */
  kvWatchWaitMsMax: 60_000,
  kvWatchWaitMsDefault: 30_000,
  /** Bytes of a value in the state of a stream, and of the name of a stream query. */
  streamValueBytesMax: 16 * 1024 * 1024,
  streamNameBytesMax: 256,
  /** Bytes of all fields of a stream's registration. */
  streamQueryBytesMax: 1024 * 1024,
  /** Changes of the state in one cycle of a stream. */
  streamStateOperationsMax: 10_000,
  /** Memory of the rows of a stream's state that one call reads. The largest value fits, at two bytes per character. */
  streamStateReadBytesMax: 33 * 1024 * 1024,
  /** Partitions that the progress of a group names. */
  progressPartitionsMax: 1000,
  streamsPageDefault: 100,
  streamsPageMax: 1000,
  /** Partitions in one stream claim, or in one page of partitions with state. */
  streamPartitionsMax: 1000,
  /** Lease of a stream claim. */
  streamClaimSecondsDefault: 30,
  streamClaimSecondsMax: 600,
  /** Rows of `resources/partitions`. */
  backlogPageDefault: 610,
  backlogPageMax: 2000,
  /** Named tenants, deleted ones excluded; see `--max-tenants`. */
  tenantsMaxDefault: 10_000,
  tenantsPageDefault: 100,
  tenantsPageMax: 1000,
  /** Memory of the audit log. Beyond it the oldest entries go, those of the tenant with the largest part first. */
  auditBytesMax: 32 * 1024 * 1024,
  /** Characters of a request's body, and of its query, that an audit entry keeps. */
  auditTextMax: 1024,
  /** The same of its path, which the longest names do not reach, however they are encoded. */
  auditPathMax: 4096,
  /** Refusals of access that the audit log keeps for each tenant, so that strangers cannot push out what was changed. */
  auditRefusalsMax: 1000,
  /** Sources of refused requests that the audit log tells apart within a minute, for each tenant and kind of refusal. */
  auditRefusalSourcesMax: 32,
  auditPageDefault: 100,
  auditPageMax: 1000,
  /** A hundred years. */
  kvTtlSecondsMax: 100 * 366 * 24 * 3600,
  /** Operations of one call about timers, or of the timers in one transaction. */
  timerOperationsMax: 256,
  /** Bytes of a timer's key in UTF-8, and of the transactionId that its message will have. */
  timerKeyBytesMax: 512,
  timerTxnBytesMax: 1024,
  /** Characters of a cron expression, and of the name of a time zone: they are kept in memory. */
  timerCronLengthMax: 256,
  /** Bytes of a timer's payload. Timers in a transaction are bounded by its body alone. */
  timerPayloadBytesMax: 1024 * 1024,
  /** How far ahead the first run of a timer may lie: 90 days. In a transaction 100 years. */
  timerHorizonMsMax: 90 * 24 * 3600 * 1000,
  timerTransactionHorizonMsMax: 100 * 366 * 24 * 3600 * 1000,
  /** Least time between two runs of a timer. */
  timerEveryMsMin: 1000,
  /** Lateness after which a run counts as missed for timers that skip missed runs. */
  timerMissedMs: 60_000,
  /** Memory that all timers take together, 65 bytes for each included; payloads are on disk. */
  timerBytesMax: 1024 * 1024 * 1024,
  /** Failed tries after which a timer becomes a dead letter. A full queue or disk is no failure. */
  timerAttemptsMax: 5,
  /** Waits between two tries to fire: twice as long each time, from the first to the second. */
  timerRetryMsMin: 1000,
  timerRetryMsMax: 60_000,
  timerPageDefault: 100,
  timerPageMax: 1000,
  /** Bytes of the prefix when timers are counted. */
  timerCountPrefixBytesMax: 128,
  /** Bytes of a lock's name, and of its holder's. */
  lockNameBytesMax: 256,
  /** Slots of one semaphore. */
  lockSlotsMax: 1024,
  /** Operations of one call on locks, and the slots that they name together; a get counts as 1000. */
  lockOperationsMax: 64,
  lockCallSlotsMax: 4096,
  /** How long an acquire waits for a slot. */
  lockWaitMsMax: 60_000,
  /** How long an acquire that waited in vain keeps its place in the line, for the next one of the same owner. */
  lockPlaceMs: 5000,
  /** Bytes of the name of an ephemeral queue, of a partition and of a group in it. */
  ephemeralNameBytesMax: 512,
  /** Messages of one push to an ephemeral queue, of one pop, and acks of one request. */
  ephemeralBatchMax: 10_000,
  /** Body of such a push. */
  ephemeralPushBytesMax: 32 * 1024 * 1024,
  /** How long a pop of an ephemeral queue waits, and by default. */
  ephemeralWaitMsMax: 300_000,
  ephemeralWaitMsDefault: 30_000,
  ephemeralLeaseSecondsMax: 86_400,
  ephemeralLeaseSecondsDefault: 30,
  ephemeralRetryLimitMax: 1000,
  ephemeralRetryLimitDefault: 5,
  /** Longest time to live of an ephemeral message: 366 days. */
  ephemeralTtlSecondsMax: 366 * 24 * 3600,
  /** How long a pop lingers at most to fill its batch. */
  ephemeralWindowMsMax: 60_000,
  /** Ephemeral queues of all tenants: those in memory, and as many declared ones. */
  ephemeralQueuesMax: 100_000,
  /** Groups of one ephemeral queue. */
  ephemeralGroupsMax: 1000,
  /** Bytes that a follower is sent at once. It gets more when it has taken them; a larger message comes alone. */
  followerBytesMax: 64 * 1024,
  /** Time between two signs of life for a follower that has nothing to read. */
  followerHeartbeatMs: 15_000,
} as const;
