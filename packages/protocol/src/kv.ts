/** `/api/v1/kv…`: keys with values. */

/** Names of the operations on keys. */
export type KvOperationName = 'get' | 'getMany' | 'getPrefix' | 'put' | 'putIfAbsent' | 'delete' | 'incr' | 'check';

/** A namespace that belongs to one partition of an existing queue. Its keys are deleted with either. */
export interface KvScopedNamespace {
  /** Follows the rules of a tenant-wide namespace. */
  readonly name: string;
  readonly queue: string;
  readonly partition: string;
}

/** One key operation. docs/reference/http/kv-and-locks.md lists the fields of each. */
export interface KvOperationBody {
  /** Name of the operation. */
  readonly op: KvOperationName;
  /** Namespace of the keys: 1 to 64 of `a-z`, `0-9`, `.`, `_` and `-`, the first a letter or a digit. */
  readonly ns: string | KvScopedNamespace;
  /** 1 to 512 bytes. */
  readonly key?: string;
  /** For `getMany`. */
  readonly keys?: readonly string[];
  /** For `getPrefix`: the prefix of the keys, at least one character. */
  readonly prefix?: string;
  /** For `getPrefix`: only keys after this one. */
  readonly after?: string | null;
  /** For `getPrefix`: page size. Default 100, at most 1000. */
  readonly limit?: number;
  /** For `getPrefix`: omits the values. */
  readonly keysOnly?: boolean;
  /** Any JSON value, at most 64 KiB. */
  readonly value?: unknown;
  /** Time to live in seconds. A write of a value needs this or `forever`. */
  readonly ttlSeconds?: number;
  /** The key stays until it is deleted. */
  readonly forever?: true;
  /** The version that the key must have; 0 = it must not exist. */
  readonly expect?: number;
  /** If the condition fails, the whole call is aborted. */
  readonly required?: boolean;
  /** For `incr`: the amount to add. Fractions are added exactly. */
  readonly delta?: number;
  /** For `incr`: lower and upper bound of the result. */
  readonly min?: number;
  readonly max?: number;
}

/** A key with its value. */
export interface KvRow {
  /** The key. */
  readonly key: string;
  /** Missing when only keys were asked for. */
  readonly value?: unknown;
  /** Greater than that of every earlier write. */
  readonly version: number;
  /** ISO time at which the key expires; null = never. */
  readonly expiresAt: string | null;
  /** ISO time of its last write. */
  readonly updatedAt: string;
}

/** Result of `get`. */
export interface KvGetResult extends Partial<KvRow> {
  /** Index of the operation in the call, from 0. */
  readonly index: number;
  readonly op: 'get';
  /** False: the key does not exist, and there are no more fields. */
  readonly found: boolean;
  readonly key: string;
}

/** Result of `getMany`. */
export interface KvGetManyResult {
  readonly index: number;
  readonly op: 'getMany';
  /** The keys that exist, in the order in which they were asked for. */
  readonly rows: readonly KvRow[];
  /** The keys that do not exist. */
  readonly missing: readonly string[];
  /** True if the response reached its size limit. Read the keys that are in neither list again. */
  readonly truncated: boolean;
}

/** Result of `getPrefix`. */
export interface KvGetPrefixResult {
  readonly index: number;
  readonly op: 'getPrefix';
  /** In the order of the keys' bytes. */
  readonly rows: readonly KvRow[];
  /** True when more keys follow. */
  readonly truncated: boolean;
  /** `after` of the next page; null on the last one. */
  readonly nextAfter: string | null;
}

/** Reason why a write did not apply. */
export type KvReason = 'exists' | 'absent' | 'version' | 'limit' | 'type';

/** Result of an operation that writes, or checks. */
export interface KvWriteResult {
  readonly index: number;
  readonly op: Exclude<KvOperationName, 'get' | 'getMany' | 'getPrefix'>;
  /** False: nothing was written, and `reason` says why. */
  readonly applied: boolean;
  readonly key: string;
  /** Present only when the operation did not apply. */
  readonly reason?: KvReason;
  /** Current value of the key. Missing if the key does not exist, and after a successful check. */
  readonly value?: unknown;
  /** Version of that value, or of the deletion. Missing when the key did not exist. */
  readonly version?: number;
  /** After a put with `ttlSeconds`, except in a transaction: ISO time at which the key expires. */
  readonly expiresAt?: string;
}

/** Result of one operation. */
export type KvResult = KvGetResult | KvGetManyResult | KvGetPrefixResult | KvWriteResult;

/** Response to `POST /api/v1/kv`. */
export interface KvResults {
  /** One for each operation, in the same order. */
  readonly results: readonly KvResult[];
}

/** Response to a call that was aborted because a required operation did not apply. */
export interface KvPreconditionLost {
  readonly ok: false;
  readonly reason: 'kv_precondition';
  /** Index of that operation in the call, from 0. */
  readonly failedIndex: number;
  readonly kvReason: KvReason;
  /** Value of the key. Missing when the key does not exist. */
  readonly value?: unknown;
  readonly version?: number;
}

/** Body of `POST /api/v1/kv/watch`: a key or a prefix. */
export interface KvWatchBody {
  readonly ns: string | KvScopedNamespace;
  readonly key?: string;
  /** Prefix of the keys, at least one character. */
  readonly prefix?: string;
  /** Returns changes with a greater version. If missing, returns only the current version. */
  readonly after?: number | null;
  /** How long to wait for a change: by default 30,000, at most 60,000. */
  readonly waitMs?: number;
}

/** A key that was deleted. */
export interface KvDeletion {
  readonly key: string;
  /** Version of the deletion. */
  readonly version: number;
  readonly deleted: true;
}

/** Response to a watch. */
export interface KvChanges {
  /** Current values of the changed keys, in version order; each key once. */
  readonly changes: readonly (KvRow | KvDeletion)[];
  /** `after` of the next watch. */
  readonly next: number;
}

/** Codes of errors of these calls. */
export type KvRefusalReason =
  | 'kv_bad_body'
  | 'kv_bad_namespace'
  | 'kv_bad_key'
  | 'kv_expiry_not_specified'
  | 'kv_bad_ttl'
  | 'kv_bad_expect'
  | 'kv_unknown_op'
  | 'kv_prefix_required'
  | 'kv_too_many_ops'
  | 'kv_too_many_keys'
  | 'kv_duplicate_key_in_call'
  | 'kv_tenant_not_an_input'
  | 'kv_no_query_string'
  | 'kv_field_in_path'
  | 'kv_get_prefix_not_allowed_in_transaction'
  | 'kv_value_too_large'
  | 'kv_key_too_large';

/** Response to `GET /api/v1/resources/kv/namespaces`. It omits the keys of partitions. */
export interface KvNamespaces {
  /** In the order of their names. */
  readonly namespaces: readonly {
    readonly namespace: string;
    /** Number of keys; expired ones count for some seconds longer. */
    readonly keys: number;
    /** Memory used by the keys. */
    readonly bytes: number;
  }[];
}

/** Body of `POST /api/v1/resources/kv/list`. */
export interface KvListBody {
  readonly namespace: string | KvScopedNamespace;
  /** Default: all keys. */
  readonly prefix?: string;
  readonly after?: string | null;
  /** By default 100, at most 1000. */
  readonly limit?: number;
  readonly keysOnly?: boolean;
  /** Includes expired keys that are still in memory. */
  readonly includeExpired?: boolean;
}

/** Response to a watch. */
export interface KvList {
  readonly rows: readonly (KvRow & { readonly expired: boolean })[];
  readonly truncated: boolean;
  readonly nextAfter: string | null;
  /** Bytes of the keys and values in the rows. */
  readonly bytes: number;
}
