/**
 * The context that every decision gets. Decisions read the state and emit records through the journal, which applies
 * each at once; they change nothing else. When a decision needs data that is on disk, it reports this; the runtime
 * loads the data and decides again.
 */

import { type GrantAction, limits } from '@lanemq/protocol';
import { type GrantScope, isReachable } from '../grants.ts';
import type { FanOut } from '../links/fan-out.ts';
import type { OriginPlace } from '../links/link-records.ts';
import type { Schedule } from '../readiness/schedule.ts';
import type { Journal } from '../record-kinds.ts';
import type { BrokerState } from '../state/broker-state.ts';
import { implicitOptions, labelsOf, type Queue } from '../state/queue.ts';
import type { PushItems } from './commands.ts';
import { formerFilters } from './deleted-filters.ts';
import type { NewestIds } from './newest-ids.ts';
import type { DeliveredPiece, Refusal } from './outcomes.ts';
import { joinPools } from './pools.ts';

/** A block as decisions read it. Implemented by codec's BlockReader; valid until the next `open`. */
export interface BlockView {
  readonly pid: number;
  /** Reading one of these four, like `select`, expands a compressed block. */
  readonly bytes: Uint8Array;
  readonly view: DataView;
  readonly at: number;
  readonly length: number;
  readonly firstOffset: number;
  readonly stampUs: number;
  readonly count: number;
  readonly flags: number;
  readonly idStart: number;
  readonly idEnd: number;
  /** −1 = the message id follows from the place of the record. */
  readonly messageIdStart: number;
  readonly payloadStart: number;
  readonly payloadEnd: number;
  /** −1 = the record has no traceId. */
  readonly traceStart: number;
  /** −1 = the record has no producer's name. */
  readonly subjectStart: number;
  readonly subjectEnd: number;
  /** −1 = the record has no headers. */
  readonly headersStart: number;
  readonly headersEnd: number;
  readonly hasLinks: boolean;
  /** 0 = the record is not a link. */
  readonly originPid: number;
  readonly originOffset: number;
  readonly originUs: number;
  hashHigh(index: number): number;
  hashLow(index: number): number;
  sizeOf(index: number): number;
  select(index: number): unknown;
  /** Some of its records, in the block as it is stored. */
  piece(fromIndex: number, toIndex: number): DeliveredPiece;
}

/** Progress of a search through a span of records that stopped at a missing block. */
export interface SpanSearch {
  /** The offset where the search continues. */
  readonly next: number;
  /** The offset found for each item of the search. */
  readonly offsets: Float64Array;
}

/** Blocks in memory. A missing block is noted, and loaded before the operation is decided again. */
export interface Blocks {
  /**
   * The block of the slot that holds `offset`; undefined = it must be loaded. The blocks behind it are then loaded too,
   * up to the one that holds `through` (default: none). With `through`, links may come without their payloads.
   */
  open(slot: number, pid: number, offset: number, through?: number): BlockView | undefined;
  /**
   * Searches of the current operation, by the span that they search. Only some blocks of a long span are loaded at a
   * time, and the first ones may be gone at the next decision.
   */
  readonly searches: Map<string, SpanSearch>;
}

/** Results of an id look-up other than an offset. */
export const idLookup = { absent: -1, missing: -2 } as const;

/** Facts about a record without its payload. */
export interface RecordFacts {
  /** Stamp of its append. */
  readonly stampUs: number;
  /** True when the record was pushed with a transactionId; otherwise its message id is used instead. */
  readonly hasOwnId: boolean;
  /** Present for a link. */
  readonly origin?: OriginPlace;
}

/** Finds records by transactionId. A missing entry is noted, and loaded before the operation is decided again. */
export interface Ids {
  /** Stamp of the record that `find` found last, and its index in its append. Known even when the block is gone. */
  readonly found: { readonly stampUs: number; readonly index: number };
  /** The message id that the record stores which `find` found last; null = its id follows from its place, or it was removed. */
  readonly foundMessageId: Uint8Array | null;
  /**
   * Offset of the newest record of the partition with this id and a stamp ≥ sinceUs, or one of `idLookup`. The id is
   * bytes[start … end), with its two hashes. Removed records, before `keptFrom`, are compared by fingerprint only.
   */
  find(
    slot: number,
    pid: number,
    hashHigh: number,
    hashLow: number,
    sinceUs: number,
    keptFrom: number,
    bytes: Uint8Array,
    start: number,
    end: number,
  ): number;
  /** Like `find` over all time, for the key of a stored message id (message-key.ts). */
  findKey(slot: number, pid: number, keptFrom: number, key: Uint8Array): number;
  /** First offset of the slot's first append with a stamp ≥ stampUs, or one of `idLookup`. */
  firstFrom(slot: number, pid: number, stampUs: number): number;
  /** Facts about a record that is kept; undefined = they must be loaded. */
  record(slot: number, pid: number, offset: number): RecordFacts | undefined;
}

export interface DecisionContext {
  readonly state: BrokerState;
  readonly schedule: Schedule;
  readonly journal: Journal;
  readonly blocks: Blocks;
  readonly ids: Ids;
  /** Without it, every `transactionId` is looked up. */
  readonly newestIds?: NewestIds;
  /** Without it, no routes can be created. */
  readonly fanOut?: FanOut;
  /** Without it, no `transactionId` is held beyond the deduplication window. */
  readonly jobKeys?: {
    /**
     * Offset of a message with this fingerprint that is older than the window and whose job is unfinished, or one of `idLookup`.
     *
     * @param uniqueKey gives the hash of the push's unique key, or 0
     */
    findUnfinished(slot: number, hashHigh: number, hashLow: number, windowUs: number, uniqueKey: () => number): number;
  };
  /**
   * True when the selected record has the payload and headers of an item. Without it, a conditional append
   * is recognised by its IDs alone.
   */
  readonly hasSameContent?: (record: BlockView, items: PushItems, item: number) => boolean;
  /** See `followsQueen`. */
  readonly isStrict?: boolean;
  /** Number of the tenant whose command it is: the names in it are those of this tenant. */
  readonly tenant: number;
  /** Missing unless the command comes with a scoped token. */
  readonly scope?: GrantScope | undefined;
  /** Missing unless the command has an idempotency key. Collects the keys whose large values its response may show. */
  readonly request?: { shownPlaces: string[] | null } | undefined;
  /** Stamp of this command, greater than every stamp given before. */
  readonly nowUs: number;
}

/** True when the command must have the effect that Queen MQ documents, where that is less safe than LaneMQ's. */
export function followsQueen({ state, isStrict }: Pick<DecisionContext, 'state' | 'isStrict'>): boolean {
  return state.isQueenMode && isStrict !== true;
}

/** The decision needs data from disk; nothing was changed. */
export const needsLoad = { ok: 'needs-load' } as const;
export type NeedsLoad = typeof needsLoad;

/** Gives the state the stamp of this command, by a record that changes nothing else. */
export function passTime({ journal, nowUs }: Pick<DecisionContext, 'journal' | 'nowUs'>): void {
  journal.kvExpired({ stampUs: nowUs });
}

const nameBytesMax = limits.nameBudgetBytes - limits.tenantBytes;

/** Refuses names that exceed the budget; sizes in UTF-8 bytes. `other` is the partition or the group. */
export function nameRefusal(
  queueBytes: number,
  otherBytes: number,
  otherField: 'partition' | 'consumerGroup',
): Refusal | null {
  if (queueBytes + otherBytes <= nameBytesMax) return null;
  const queueIsLong = queueBytes > nameBytesMax || queueBytes >= otherBytes;
  const field = queueIsLong ? 'queue' : otherField;
  const bytes = queueIsLong ? queueBytes : otherBytes;
  return {
    ok: false,
    code: 'name_too_long',
    message: `${field} has ${bytes} bytes: tenant (${limits.tenantBytes}) + queue + the longer of partition and consumerGroup must not exceed ${limits.nameBudgetBytes} bytes`,
  };
}

/** The queue that the command means by this name. */
export function findQueue(
  { state, tenant }: Pick<DecisionContext, 'state' | 'tenant'>,
  name: string,
): Queue | undefined {
  return state.queues.get(tenant, name);
}

/** The slot of the partition that the command means by this number, or −1: there is none, or it is out of the caller's reach. */
export function findPartition(
  context: Pick<DecisionContext, 'state' | 'tenant' | 'scope'>,
  pid: number,
  action?: GrantAction,
): number {
  const { state } = context;
  const slot = state.slotOf(pid);
  return slot >= 0 && isReachable(context, state.queueOfSlot(slot), action) ? slot : -1;
}

/** The queue of this name, created with implicit options when it does not exist. */
export function ensureQueue(context: DecisionContext, name: string): Queue {
  const { state, journal, tenant } = context;
  const existing = findQueue(context, name);
  if (existing !== undefined) return existing;
  journal.queue({
    number: state.nextQueueNumber,
    tenant,
    name,
    ...labelsOf(name),
    options: implicitOptions,
    setOptions: [],
    createdAtUs: context.nowUs,
    isAnnounced: false,
    ...formerFilters(context, name),
  });
  const queue = findQueue(context, name) as Queue;
  joinPools(context, queue);
  return queue;
}
