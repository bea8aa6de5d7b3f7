/** One row of the error table. */
export interface ErrorFacts {
  /** HTTP status of a response that carries the code. */
  readonly status: number;
  /** True: the same request may be sent again unchanged and may then succeed. */
  readonly retriable: boolean;
  readonly meaning: string;
}

/**
 * Every code the broker returns. Statuses, client errors and docs/reference/errors.md derive from this table.
 * A code keeps its meaning for ever; a retired one is never used again.
 */
export const errorTable = {
  bad_body: {
    status: 400,
    retriable: false,
    meaning: 'The body is not valid JSON, or not a valid push or ack.',
  },
  bad_request: { status: 400, retriable: false, meaning: 'A parameter or field has an invalid value.' },
  bad_where: { status: 400, retriable: false, meaning: 'The filter is invalid; `position` says where.' },
  where_mismatch: {
    status: 400,
    retriable: false,
    meaning: 'The consumer group exists with another filter, or without one.',
  },
  start_required: {
    status: 400,
    retriable: false,
    meaning: 'A strict pop of a new group names no start, and would skip stored messages.',
  },
  reading_queue: {
    status: 400,
    retriable: false,
    meaning: 'A reading queue takes its messages and storage options only from its sources.',
  },
  source_not_found: { status: 400, retriable: false, meaning: 'A queue named in `from` does not exist.' },
  bad_source: {
    status: 400,
    retriable: false,
    meaning: 'A reading queue must be spread like its sources, and then keep partition names.',
  },
  route_loop: {
    status: 400,
    retriable: false,
    meaning: 'The reading queues would form a cycle, or a chain of more than 8.',
  },
  too_many_sources: { status: 400, retriable: false, meaning: 'A reading queue may have 16 sources.' },
  too_many_readers: {
    status: 400,
    retriable: false,
    meaning: 'A queue may have 64 reading queues and filtered groups.',
  },
  queue_not_found: { status: 404, retriable: false, meaning: 'The queue of a filtered pop does not exist.' },
  has_readers: {
    status: 409,
    retriable: false,
    meaning: 'Other queues read the queue or link to its messages; `force=true` deletes it anyway.',
  },
  auth_required: {
    status: 401,
    retriable: false,
    meaning: 'The token is missing or invalid; `error` gives the reason.',
  },
  forbidden: {
    status: 403,
    retriable: false,
    meaning: 'The token lacks a required role; `error` lists the accepted roles.',
  },
  scope_denied: {
    status: 403,
    retriable: false,
    meaning: 'The token lacks a grant, which `error` names. Nothing was stored.',
  },
  not_found: { status: 404, retriable: false, meaning: 'The object named by the route does not exist.' },
  no_such_route: { status: 404, retriable: false, meaning: 'No route with this path.' },
  method_not_allowed: { status: 405, retriable: false, meaning: 'The path exists, but not with this method.' },
  foreign_request: {
    status: 403,
    retriable: false,
    meaning: 'The request is cross-origin, or its Host header is not allowed. Nothing was changed.',
  },
  kv_bad_request: {
    status: 400,
    retriable: false,
    meaning: 'Invalid key-value operation; see `reason`.',
  },
  kv_history_gone: {
    status: 410,
    retriable: false,
    meaning: 'The change history no longer covers this version. Read the keys again.',
  },
  locks_bad_request: {
    status: 400,
    retriable: false,
    meaning: 'Invalid lock operation; see `reason`.',
  },
  payload_too_large: {
    status: 413,
    retriable: false,
    meaning:
      'A key, its value, or the payload of a timer is over the limit, or a push could never fit into its ephemeral queue.',
  },
  kv_quota_exceeded: {
    status: 403,
    retriable: false,
    meaning: 'The key-value store is at its memory limit. Nothing was stored.',
  },
  kv_disabled: { status: 503, retriable: true, meaning: 'The key-value store is disabled by an operator.' },
  timers_bad_request: {
    status: 400,
    retriable: false,
    meaning: 'Invalid timer operation; see `reason`.',
  },
  timer_horizon_exceeded: {
    status: 403,
    retriable: false,
    meaning: 'The timer is too far in the future. Nothing was scheduled.',
  },
  timers_quota_exceeded: {
    status: 403,
    retriable: false,
    meaning: 'Timers are at their memory limit. Nothing was scheduled.',
  },
  timers_disabled: {
    status: 503,
    retriable: true,
    meaning: 'Timer scheduling is disabled by an operator. Timers can still be cancelled.',
  },
  name_too_long: {
    status: 413,
    retriable: false,
    meaning: 'A queue, partition or group name is too long.',
  },
  body_too_large: { status: 413, retriable: false, meaning: 'The body, after decompression, is over the limit.' },
  unsupported_encoding: { status: 415, retriable: false, meaning: 'Unsupported Content-Encoding.' },
  feed_gone: {
    status: 410,
    retriable: false,
    meaning: 'The cursor of the feed is not in this log, which was restored or replaced since.',
  },
  encryption_key_missing: {
    status: 409,
    retriable: false,
    meaning: 'The queue is encrypted and the broker lacks its key: nothing was stored or read.',
  },
  data_corrupt: {
    status: 409,
    retriable: false,
    meaning: 'The request needs stored data that is corrupt, such as the message that a pushed one may duplicate.',
  },
  offset_conflict: {
    status: 409,
    retriable: false,
    meaning: "A partition's next offset is not the `expectedOffset`; `nextOffset` has the real one.",
  },
  conflict: {
    status: 409,
    retriable: false,
    meaning: 'The object exists already, or its state does not allow the request.',
  },
  log_full: {
    status: 409,
    retriable: false,
    meaning: 'The log of the message has reached its limit of entries or bytes.',
  },
  request_expired: {
    status: 409,
    retriable: false,
    meaning:
      'The request may have been applied, but its idempotency key is too old, or its response is no longer known or valid.',
  },
  idempotency_key_reused: {
    status: 422,
    retriable: false,
    meaning: 'The idempotency key belongs to a request with another method, URL or body. Nothing was changed.',
  },
  other_shard: {
    status: 409,
    retriable: false,
    meaning: 'The request spans several shards, which cannot be changed atomically. Nothing was changed.',
  },
  unsupported_media_type: { status: 415, retriable: false, meaning: 'The Content-Type is not application/json.' },
  too_many_paused: {
    status: 409,
    retriable: false,
    meaning: 'The limit on paused partitions is reached. Nothing was changed.',
  },
  not_waiting: {
    status: 409,
    retriable: false,
    meaning: 'The message is already due, was never delayed, or was cancelled.',
  },
  too_many_due: {
    status: 429,
    retriable: true,
    meaning: 'The limit on delayed or cancelled messages is reached. Nothing was changed.',
  },
  overloaded: {
    status: 429,
    retriable: true,
    meaning: 'Backpressure: too many request bytes or deduplication lookups are in flight.',
  },
  rate_limited: {
    status: 429,
    retriable: true,
    meaning: 'The tenant exceeded its rate limit or its quota of long polls.',
  },
  quota_exceeded: {
    status: 403,
    retriable: false,
    meaning: 'A quota on queues, partitions, groups, cursors or tenants is reached.',
  },
  storage_quota_exceeded: {
    status: 403,
    retriable: false,
    meaning: 'The tenant reached its storage quota. Pushes fail until messages are deleted.',
  },
  reserved_tenant: {
    status: 403,
    retriable: false,
    meaning: 'The tenant is reserved, and cannot be deleted or accessed this way.',
  },
  queue_full: {
    status: 429,
    retriable: true,
    meaning: 'The backlog of the queue, or of an account, has reached maxSize.',
  },
  ephemeral_bad_request: {
    status: 400,
    retriable: false,
    meaning: 'Invalid ephemeral queue request.',
  },
  ephemeral_queue_not_found: { status: 404, retriable: false, meaning: 'There is no ephemeral queue of this name.' },
  feature_gated: {
    status: 403,
    retriable: false,
    meaning: 'The quota of the tenant leaves no memory for ephemeral queues.',
  },
  ephemeral_quota_exceeded: {
    status: 403,
    retriable: false,
    meaning: 'The memory quota of the tenant or the limit on the number of ephemeral queues is reached.',
  },
  ephemeral_disabled: { status: 503, retriable: true, meaning: 'Ephemeral queues are disabled by an operator.' },
  ephemeral_unavailable: {
    status: 503,
    retriable: true,
    meaning: 'Ephemeral queues are at the broker-wide memory limit. Nothing was stored.',
  },
  internal: { status: 500, retriable: true, meaning: 'Internal broker error. The outcome is unknown.' },
  retry: { status: 503, retriable: true, meaning: 'The broker is temporarily unavailable. Nothing was changed.' },
  no_leader: {
    status: 503,
    retriable: true,
    meaning: 'The cluster has no leader. Nothing was changed.',
  },
  owner_moved: {
    status: 503,
    retriable: true,
    meaning: 'This broker is not the leader. Nothing was changed. Used between brokers.',
  },
  outcome_unknown: {
    status: 503,
    retriable: true,
    meaning: 'The broker failed while the request was being made durable: the request may have taken effect or not.',
  },
  memory_pressure: {
    status: 503,
    retriable: true,
    meaning: 'The request would add more state or waits than fit into memory. Acks, deletes and most pops still work.',
  },
  tier_unavailable: {
    status: 503,
    retriable: true,
    meaning: 'The request needs messages from a bucket that cannot be read now. Nothing was changed.',
  },
  stopping: { status: 503, retriable: true, meaning: 'The broker is shutting down; nothing was done.' },
  storage_full: { status: 507, retriable: true, meaning: 'The disk is over its watermark; nothing was stored.' },
} as const satisfies Record<string, ErrorFacts>;

export type ErrorCode = keyof typeof errorTable;

/** The body of a refusal, but for those of {@link ErrorBodyV1}. Some routes say more in it. */
export interface ErrorBody {
  /** A human-readable message. */
  readonly error: string;
  /** The stable error code. */
  readonly code: ErrorCode;
  /** Present on routes whose responses have `success`. */
  readonly success?: false;
  /** With `queue_full`, if only one account is full: its name. */
  readonly account?: string;
  /** With `account`: its queue. */
  readonly queue?: string;
  readonly [fact: string]: unknown;
}

/** The body of a refusal by `/queue/v1` and `/graph/v3`. */
export interface ErrorBodyV1 {
  /** Milliseconds since 1970. */
  readonly timestamp: number;
  /** The HTTP status. */
  readonly status: number;
  /** The name of that status. */
  readonly error: string;
  /** A human-readable message. */
  readonly message: string;
}
