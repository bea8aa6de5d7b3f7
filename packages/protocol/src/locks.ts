/** `/api/v1/locks`: locks and semaphores. */
import type { KvOperationBody } from './kv.ts';

/** Names of the operations on locks. */
export type LockOperationName = 'acquire' | 'renew' | 'release' | 'get';

/** One lock operation. docs/reference/http/kv-and-locks.md lists the fields of each. */
export interface LockOperationBody {
  /** Name of the operation. */
  readonly op: LockOperationName;
  /** Name of the lock: 1 to 256 bytes, without control characters and `#`. */
  readonly name: string;
  /** Locks of different namespaces are independent. The same for all operations of a call; at most 52 of `a-z0-9._-`. */
  readonly namespace?: string;
  /** The holder's name, at most 256 bytes. An owner that acquires again keeps its slot. */
  readonly owner?: string;
  /** For `acquire` and `renew`: time to live in seconds. */
  readonly ttlSeconds?: number;
  /**
   * For `acquire`: number of concurrent holders, 1 to 1,024. Default 1. All users of a name must pass the same value.
   */
  readonly limit?: number;
  /** For an `acquire` that is alone in its call: milliseconds to wait for a slot, at most 60,000. Default 0. */
  readonly waitMs?: number;
  /** For `renew` and `release`: the slot that is held. Default 0. */
  readonly slot?: number;
  /** For `renew` and `release`: the token from the last `acquire` or `renew`. */
  readonly token?: number;
}

/** Holder of a slot, as refusals show it. */
export interface LockHolder {
  readonly slot: number;
  readonly owner: string;
}

/** Holder of a slot, as `get` shows it. */
export interface LockHolderDetail extends LockHolder {
  /** Fencing token of the slot. */
  readonly token: number;
  /** ISO time at which the slot was acquired. */
  readonly since: string;
  /** ISO time at which the slot expires unless it is renewed; null if its key was written directly, without a TTL. */
  readonly expiresAt: string | null;
  /** ISO time of the last renewal, or of the acquisition. */
  readonly renewedAt: string;
}

/** What all results have. */
interface LockResultPlace {
  /** Index of the operation in the call, from 0. */
  readonly index: number;
  readonly name: string;
  /** Present if the operation has one. */
  readonly namespace?: string;
}

/** A slot that the caller holds now. */
export interface LockGrant {
  /** Number of the slot, from 0. */
  readonly slot: number;
  /** Fencing token: greater than all tokens that the slot had before. */
  readonly token: number;
  /** A key operation that aborts a transaction or key call unless the slot is still held with this token. */
  readonly guard: KvOperationBody;
}

/** Result of `acquire`. */
export type LockAcquireResult = LockResultPlace & { readonly op: 'acquire' } & (
    | ({
        readonly acquired: true;
        readonly owner: string;
        /** The owner had the slot before: its TTL restarts, and its token stays. */
        readonly already?: true;
      } & LockGrant)
    | {
        readonly acquired: false;
        /** Queen MQ brokers also return `contended`, after losing several races. */
        readonly reason: 'held' | 'contended';
        readonly holders: readonly LockHolder[];
      }
  );

/** The slot is not held with this token any more. */
export interface LockLost {
  readonly reason: 'lost';
  readonly slot: number;
  readonly holders: readonly LockHolder[];
}

/** Result of `renew`. */
export type LockRenewResult = LockResultPlace & { readonly op: 'renew' } & (
    | ({ readonly renewed: true } & LockGrant)
    | ({ readonly renewed: false } & LockLost)
  );

/** Result of `release`. */
export type LockReleaseResult = LockResultPlace & { readonly op: 'release' } & (
    | { readonly released: true; readonly slot: number }
    | ({ readonly released: false } & LockLost)
  );

/** Result of `get`. */
export interface LockGetResult extends LockResultPlace {
  readonly op: 'get';
  /** True when at least one slot is held. */
  readonly held: boolean;
  /** In the order of their slots. */
  readonly holders: readonly LockHolderDetail[];
}

/** Result of one operation. */
export type LockResult = LockAcquireResult | LockRenewResult | LockReleaseResult | LockGetResult;

/** Response to `POST /api/v1/locks`. */
export interface LockResults {
  /** One for each operation, in the same order. */
  readonly results: readonly LockResult[];
}

/** Response to `GET /api/v1/resources/locks`. */
export interface LockList {
  /** Slots that are held, by the namespaces and names of their locks. */
  readonly locks: readonly ({ readonly name: string; readonly namespace?: string } & LockHolderDetail)[];
  /** `after` of the next page; null on the last one. */
  readonly nextAfter: string | null;
}

/** Codes of errors of these calls. */
export type LockRefusalReason =
  | 'locks_bad_body'
  | 'locks_unknown_op'
  | 'locks_bad_name'
  | 'locks_bad_namespace'
  | 'locks_mixed_namespaces'
  | 'locks_ttl_required'
  | 'locks_bad_ttl'
  | 'locks_bad_owner'
  | 'locks_token_required'
  | 'locks_bad_token'
  | 'locks_bad_slot'
  | 'locks_bad_limit'
  | 'locks_bad_wait'
  | 'locks_too_many_ops'
  | 'locks_too_many_keys'
  | 'locks_duplicate_in_call'
  | 'locks_tenant_not_an_input';
