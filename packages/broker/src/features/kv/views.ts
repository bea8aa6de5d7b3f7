/** Inputs and outputs of the key-value store. */
import type { KvLost, KvPage, KvPrefixOperation, KvResult } from '../../core/mod.ts';

/** One result for each operation; or nothing was done, because a required one did not apply. */
export type KvOutcome = { readonly results: readonly KvResult[] } | KvLost;

export interface KvNamespaceRow {
  readonly namespace: string;
  /** Expired keys count until they have left the memory. */
  readonly keys: number;
  /** Memory that the keys take, in bytes. */
  readonly bytes: number;
}

export interface KvListRequest extends KvPrefixOperation {
  /** With keys that have expired and are still in memory. */
  readonly includesExpired: boolean;
}

export interface KvListed {
  readonly page: KvPage;
  /** The stamp at which it was read: what expires then, or earlier, has expired. */
  readonly nowUs: number;
}
