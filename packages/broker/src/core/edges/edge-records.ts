/** Records of edge tables: their kinds, the handlers that apply them, and the journal interface that writes them. */
import { type JsonMethods, json } from '../json-kinds.ts';
import type { EdgeBound } from './edge-rows.ts';
import type { EdgeSchema } from './edge-schema.ts';
import type { KeyedRow, KeyRange } from './keyed-rows.ts';

/** A database with all its values after a change. */
export interface EdgeDatabaseRecord {
  /** Number of the tenant that owns the database. */
  readonly tenant: number;
  readonly name: string;
  readonly active: boolean;
  readonly comment: string;
  readonly createdAtUs: number;
}

export interface EdgeDatabaseDeletedRecord {
  readonly tenant: number;
  readonly name: string;
}

export type EdgeTableMode = 'SYNC' | 'ASYNC' | 'DROP';

/** Settings of a table that is a queue. All queues have the same schema. */
export interface EdgeQueueSettings {
  readonly partitions: number;
  /** Milliseconds for which a dedupId is remembered. */
  readonly dedupMs: number;
}

/** A table of type IMMUTABLE_EDGE with all its values after a change. */
export interface EdgeTableRecord {
  /** Permanent number, never reused. */
  readonly number: number;
  /** Number of the tenant that owns the database. */
  readonly tenant: number;
  readonly database: string;
  readonly name: string;
  readonly storage: string;
  readonly active: boolean;
  readonly comment: string;
  readonly mode: EdgeTableMode;
  readonly createdAtUs: number;
  /** Exactly one of `queue` and `schema` is set. */
  readonly queue: EdgeQueueSettings | null;
  readonly schema: EdgeSchema | null;
}

export interface EdgeTableDeletedRecord {
  readonly number: number;
}

/** A bound that fits the record `rangeDeleted`. */
export type UlidBound = EdgeBound & { readonly target: Uint32Array | null };

/** A removal from a queue that `rangeDeleted` cannot express: from the middle, or up to an ID that is no ULID. */
export interface EdgeRowsDeletedRecord {
  readonly table: number;
  readonly source: number;
  /** Exclusive, without a target; null = from the first row. */
  readonly after: EdgeBound | null;
  /** Inclusive. Its target is text. */
  readonly until: EdgeBound;
  /** Only without `after`; null = all rows. */
  readonly watermark: number | null;
}

/** Messages of one enqueue. Values are ranges of `bytes`; an empty range is JSON null. */
export interface EdgeItems {
  readonly bytes: Uint8Array;
  readonly count: number;
  /** Per message the start and end of its value. */
  readonly values: Int32Array;
  /** Per message the halves of its seq: the high one with its sign bit flipped, the low one. */
  readonly seqs: Uint32Array;
  /** Per message the signed XXH32 of its key. */
  readonly keyHashes: Int32Array;
  /** Per message its dedupId, null = none; null when no message has one. */
  readonly dedupIds: readonly (string | null)[] | null;
}

/** An edge to store: its key and its stored text. */
export interface EdgePut {
  readonly key: Uint8Array;
  readonly value: Uint8Array;
}

/** Kinds of records of edge tables, with their numbers on disk; see `recordType`. */
export const edgeRecordType = {
  database: json<EdgeDatabaseRecord>(32),
  databaseDeleted: json<EdgeDatabaseDeletedRecord>(33),
  table: json<EdgeTableRecord>(34),
  tableDeleted: json<EdgeTableDeletedRecord>(35),
  rows: 36,
  rangeDeleted: 37,
  edgesPut: 38,
  edgesDeleted: 39,
  rowsPut: 120,
  rowsDeleted: json<EdgeRowsDeletedRecord>(121),
} as const;

export interface EdgeRecordHandlers extends JsonMethods<typeof edgeRecordType> {
  /** Begins a batch of rows of one queue, sorted by partition. */
  rowsBegin(tableNumber: number, stampUs: number): void;
  /**
   * Adds one row. `words` and `numbers` are laid out as in EdgeRows and reused by the next call. The address is
   * relative to `recordBase`.
   */
  row(source: number, words: Uint32Array, numbers: Float64Array): void;
  /** Remembers the dedupId of a row of the batch, which is given by its words. */
  dedupId(id: string, source: number, words: Uint32Array): void;
  /** Removes the rows of a source up to a bound that were added at or before `watermark` (Infinity = all). */
  rangeDeleted(tableNumber: number, source: number, bound: EdgeBound, watermark: number): void;
  /** Puts an edge into a table or queue; the address is relative to `recordBase`. */
  edgePut(tableNumber: number, stampUs: number, row: KeyedRow): void;
  /** Removes the first `limit` rows of a range. */
  edgesDeleted(tableNumber: number, range: KeyRange, limit: number): void;
}

export interface EdgeJournal extends JsonMethods<typeof edgeRecordType> {
  /** `sources`: one per message; `targets`: 4 words per message. */
  rows(tableNumber: number, stampUs: number, items: EdgeItems, sources: Int32Array, targets: Uint32Array): void;
  rangeDeleted(tableNumber: number, source: number, bound: UlidBound, watermark: number): void;
  /** `edgesPut` for a queue. It has its own number, so that older releases refuse it. */
  rowsPut(tableNumber: number, stampUs: number, edges: readonly EdgePut[]): void;
  edgesPut(tableNumber: number, stampUs: number, edges: readonly EdgePut[]): void;
  edgesDeleted(tableNumber: number, range: KeyRange, limit: number): void;
}
