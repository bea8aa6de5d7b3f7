/** One row of the error table. */
export interface ErrorFacts {
  /** HTTP status of an answer that carries the code. */
  readonly status: number;
  /** True: the same request may be sent again unchanged and may then succeed. */
  readonly retriable: boolean;
  readonly meaning: string;
}

/**
 * Every code the broker answers with. Statuses, client errors and docs/reference/errors.md derive from this table.
 * A code keeps its meaning for ever; a retired one is never used again.
 */
export const errorTable = {
  bad_body: {
    status: 400,
    retriable: false,
    meaning: 'The body is not JSON, or not of the shape of a push or an ack.',
  },
  bad_request: { status: 400, retriable: false, meaning: 'A parameter or a field has a value that is not accepted.' },
  auth_required: {
    status: 401,
    retriable: false,
    meaning: 'The request needs a valid token. `error` says what is wrong with the one that was sent, if any.',
  },
  forbidden: {
    status: 403,
    retriable: false,
    meaning: 'The token is valid, and its roles do not allow the request. `error` names the roles that do.',
  },
  not_found: { status: 404, retriable: false, meaning: 'The object named by the route does not exist.' },
  no_such_route: { status: 404, retriable: false, meaning: 'No route with this path.' },
  method_not_allowed: { status: 405, retriable: false, meaning: 'The path exists, but not with this method.' },
  foreign_request: {
    status: 403,
    retriable: false,
    meaning:
      'The request comes from a web page of another origin, or names a host that is not known as the broker: nothing was done.',
  },
  kv_bad_request: {
    status: 400,
    retriable: false,
    meaning: 'An operation on keys is not one that the broker can do; `reason` says what is wrong with it.',
  },
  kv_history_gone: {
    status: 410,
    retriable: false,
    meaning: 'The changes of keys since this version are not all known: read the keys again.',
  },
  locks_bad_request: {
    status: 400,
    retriable: false,
    meaning: 'An operation on locks is not one that the broker can do; `reason` says what is wrong with it.',
  },
  payload_too_large: {
    status: 413,
    retriable: false,
    meaning: 'A key, its value, or the payload of a timer is over the limit.',
  },
  kv_quota_exceeded: {
    status: 403,
    retriable: false,
    meaning: 'Keys and values take as much memory as they may: nothing was stored.',
  },
  kv_disabled: { status: 503, retriable: true, meaning: 'An operator has switched keys and values off.' },
  timers_bad_request: {
    status: 400,
    retriable: false,
    meaning: 'An operation on timers is not one that the broker can do; `reason` says what is wrong with it.',
  },
  timer_horizon_exceeded: {
    status: 403,
    retriable: false,
    meaning: 'A timer would fire later than timers may: nothing was scheduled.',
  },
  timers_quota_exceeded: {
    status: 403,
    retriable: false,
    meaning: 'Timers take as much memory as they may: nothing was scheduled.',
  },
  timers_disabled: {
    status: 503,
    retriable: true,
    meaning: 'An operator has switched the scheduling of timers off. Timers can still be cancelled.',
  },
  name_too_long: {
    status: 413,
    retriable: false,
    meaning: 'A queue, partition or group name is over the name budget.',
  },
  body_too_large: { status: 413, retriable: false, meaning: 'The body, after decompression, is over the limit.' },
  unsupported_encoding: { status: 415, retriable: false, meaning: 'The Content-Encoding is not one the broker reads.' },
  encryption_key_missing: {
    status: 409,
    retriable: false,
    meaning: 'The queue is encrypted and the broker was started without a key: nothing was stored.',
  },
  conflict: {
    status: 409,
    retriable: false,
    meaning: 'The object exists already, or its state does not allow the request.',
  },
  other_shard: {
    status: 409,
    retriable: false,
    meaning:
      'The request concerns things in several shards of the broker, which cannot change together: nothing was done.',
  },
  unsupported_media_type: { status: 415, retriable: false, meaning: 'The Content-Type is not application/json.' },
  too_many_paused: {
    status: 409,
    retriable: false,
    meaning: 'No further partition may be paused: nothing was changed.',
  },
  not_waiting: {
    status: 409,
    retriable: false,
    meaning: 'The message is not waiting: it is due, never had a due time, or was cancelled.',
  },
  too_many_due: {
    status: 429,
    retriable: true,
    meaning: 'No further message may wait for its due time, or be kept as cancelled: nothing was changed.',
  },
  overloaded: {
    status: 429,
    retriable: true,
    meaning: 'No room for more request bytes in flight, or for looking up so many ids.',
  },
  rate_limited: {
    status: 429,
    retriable: true,
    meaning: 'The tenant stores more messages per second, or has more waiting requests, than its quota allows.',
  },
  quota_exceeded: {
    status: 403,
    retriable: false,
    meaning:
      'The tenant has as many queues, partitions, groups or positions as its quota allows, or the broker as many tenants.',
  },
  storage_quota_exceeded: {
    status: 403,
    retriable: false,
    meaning: 'The tenant stores as many bytes as its quota allows: pushes are refused until messages were removed.',
  },
  reserved_tenant: {
    status: 403,
    retriable: false,
    meaning: 'This tenant belongs to the broker: it cannot be deleted, or nobody may act for it.',
  },
  queue_full: {
    status: 429,
    retriable: true,
    meaning: 'The queue holds as many unfinished messages as its maxSize allows.',
  },
  ephemeral_bad_request: {
    status: 400,
    retriable: false,
    meaning: 'A request about ephemeral queues has a name, an option, a count or a shape that is not accepted.',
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
    meaning: 'Ephemeral queues of the tenant take as much memory as its quota allows, or are as many as there may be.',
  },
  ephemeral_disabled: { status: 503, retriable: true, meaning: 'An operator has switched ephemeral queues off.' },
  ephemeral_unavailable: {
    status: 503,
    retriable: true,
    meaning: 'Ephemeral queues take as much memory as the broker has for them: nothing was stored.',
  },
  internal: { status: 500, retriable: true, meaning: 'A fault of the broker. The outcome is unknown.' },
  retry: { status: 503, retriable: true, meaning: 'The broker cannot serve this moment; nothing was done.' },
  no_leader: {
    status: 503,
    retriable: true,
    meaning: 'No broker of the cluster decides at the moment; nothing was done.',
  },
  owner_moved: {
    status: 503,
    retriable: true,
    meaning: 'Another broker of the cluster decides now; nothing was done. Brokers answer this to each other.',
  },
  outcome_unknown: {
    status: 503,
    retriable: true,
    meaning: 'The broker failed while the request was being made durable: the request may have taken effect or not.',
  },
  memory_pressure: {
    status: 503,
    retriable: true,
    meaning: 'The request would add more state than fits into memory. Pops, acks and deletes still work.',
  },
  stopping: { status: 503, retriable: true, meaning: 'The broker is shutting down; nothing was done.' },
  storage_full: { status: 507, retriable: true, meaning: 'The disk is over its watermark; nothing was stored.' },
} as const satisfies Record<string, ErrorFacts>;

export type ErrorCode = keyof typeof errorTable;

/** The body of a refusal, but for those of {@link ErrorBodyV1}. Some routes say more in it. */
export interface ErrorBody {
  /** For people. */
  readonly error: string;
  /** For programs. */
  readonly code: ErrorCode;
  /** There where the answers of a route have `success`. */
  readonly success?: false;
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
  /** For people. */
  readonly message: string;
}
