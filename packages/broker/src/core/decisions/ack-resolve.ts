/**
 * Finds the offsets that the items of an acknowledgement name. Ids are compared with the records of the acknowledged
 * span; ids that are not among them are looked up in the index.
 */

import { type IdParts, parseId, resemblesId } from '../ids.ts';
import type { ItemNumbers } from './ack-targets.ts';
import type { AckItems } from './commands.ts';
import { type DecisionContext, idLookup, type RecordFacts } from './decision.ts';
import { hasId, offsetOfId, offsetOfStoredId } from './record-lookup.ts';

/** Offset of an item that names no known record. */
export const unresolved = -1;

/** Records that are searched one by one; in a longer span ids are looked up in the index, too. */
const scannedMax = 65_536;

export interface Span {
  readonly slot: number;
  readonly pid: number;
  /** Offsets, both inclusive. */
  readonly from: number;
  readonly to: number;
  /**
   * What the span was delivered as. `each`: every record, so items with the same id name one record after the other. `newest`: its last
   * record alone. `unknown`: items with the same id name the same record.
   */
  readonly delivered: 'each' | 'newest' | 'unknown';
}

const idParts: IdParts = { stampUs: 0, number: 0, index: 0 };

/**
 * Fills `offsets` with the lowest offset in the span whose record has the item's id; `Span.delivered` says what becomes of repeated ids.
 * Without such a record it is the offset outside the span where the id is known to be. Items may also name their offsets. False when blocks or ids have to be loaded.
 */
export function resolve(
  context: DecisionContext,
  items: AckItems,
  numbers: ItemNumbers,
  span: Span,
  offsets: Float64Array,
): boolean {
  const open = numbers.count;
  if (items.offsets !== null) {
    for (let i = 0; i < open; i++) offsets[i] = items.offsets[numbers.order[numbers.begin + i]];
    return true;
  }
  let found = 0;
  if (span.delivered === 'newest' && span.from <= span.to) {
    found = scan(context, items, numbers, span, span.to, span.to, offsets);
    if (found < 0) return false;
    if (found === open) return true;
  }
  let { to } = span;
  if (to - span.from >= scannedMax) {
    // The index knows the newest record with an id. Only if that is in the span, there may be an earlier one.
    if (!lookUpRest(context, items, numbers, span, offsets)) return false;
    to = unresolved;
    for (let i = 0; i < open; i++) {
      if (offsets[i] < span.from || offsets[i] > span.to) continue;
      to = Math.max(to, offsets[i]);
      offsets[i] = unresolved;
    }
    to = Math.min(to, span.from + scannedMax - 1);
  }
  found = scan(context, items, numbers, span, span.from, to, offsets);
  if (found < 0) return false;
  if (found === open) return true;
  if (found > 0 && span.delivered === 'each') nameAgain(items, numbers, offsets);
  return lookUpRest(context, items, numbers, span, offsets);
}

/** Looks up the ids of the items without an offset. False when something has to be loaded. */
function lookUpRest(
  context: DecisionContext,
  items: AckItems,
  numbers: ItemNumbers,
  span: Span,
  offsets: Float64Array,
): boolean {
  let complete = true;
  for (let i = 0; i < numbers.count; i++) {
    if (offsets[i] !== unresolved) continue;
    const offset = lookUp(context, items, numbers.order[numbers.begin + i], span);
    if (offset === idLookup.missing) complete = false;
    else offsets[i] = offset;
  }
  return complete;
}

/** True when the item's id is a message id of this partition; its stamp and index are then in `idParts`. */
function isMessageId(context: DecisionContext, items: AckItems, item: number, pid: number): boolean {
  const { identity } = context.state;
  const start = items.ends[item];
  const end = items.ends[item + 1];
  return (
    resemblesId(identity, pid, items.bytes, start, end) &&
    parseId(identity, items.bytes, start, end, idParts) &&
    idParts.number === pid
  );
}

function lookUp(context: DecisionContext, items: AckItems, item: number, span: Span): number {
  const { ids } = context;
  const start = items.ends[item];
  const end = items.ends[item + 1];
  // The item has no usable transactionId.
  if (start === end) return unresolved;
  const { slot, pid } = span;
  const { hashes, bytes } = items;
  const offset = offsetOfId(context, slot, pid, hashes[item * 2], hashes[item * 2 + 1], 0, bytes, start, end);
  if (offset !== idLookup.absent) return offset;
  const { partitions } = context.state;
  const logStart = partitions.logStart[slot];
  if (!isMessageId(context, items, item, pid)) return offsetOfStoredId(context, slot, pid, bytes, start, end);
  const { stampUs, index } = idParts;
  const first = ids.firstFrom(slot, pid, stampUs);
  if (first === idLookup.missing) return first;
  // The offset of a removed record is not known any more. All removed records are finished, so the item counts as
  // finished too. A span of removed records belongs to a dead letter that came back; its record exists, and the scan
  // would have found it.
  const gone = logStart > 0 && span.from >= logStart ? Math.min(logStart - 1, span.to) : unresolved;
  if (first < 0) return stampUs <= partitions.lastStampUs[span.slot] ? gone : unresolved;
  if (first < logStart) return gone;
  const record = first + index < partitions.nextOffset[slot] ? ids.record(slot, pid, first + index) : none;
  const oldest = first === logStart ? ids.record(slot, pid, first) : none;
  if (record === undefined || oldest === undefined) return idLookup.missing;
  if (record.stampUs === stampUs && !record.hasOwnId) return first + index;
  return first === logStart && oldest.stampUs !== stampUs ? gone : unresolved;
}

/** Facts returned when no such record exists. */
const none: RecordFacts = { stampUs: 0, hasOwnId: false };

/** Hash table over the ids of items: 1 + the first item of a bucket; `nextSameHash` links to the next ones. */
let buckets = new Int32Array(64);
let nextSameHash = new Int32Array(64);
/** By index in a block: 1 = an item names this record by its generated id. */
let isNamed = new Uint8Array(64);

/** Empties the table. Returns the mask of its buckets. */
function clearBuckets(count: number): number {
  let size = 4;
  while (size < count * 2) size *= 2;
  if (buckets.length < size) {
    buckets = new Int32Array(size);
    nextSameHash = new Int32Array(size);
  }
  buckets.fill(0, 0, size);
  return size - 1;
}

/**
 * Walks the records from `from` to `to` and notes the matches of the items without an offset. Items are found by the hash of their id, so a
 * record costs one look-up. Returns the number of items that have an offset; −1 when a block is missing.
 */
function scan(
  context: DecisionContext,
  items: AckItems,
  numbers: ItemNumbers,
  span: Span,
  from: number,
  to: number,
  offsets: Float64Array,
): number {
  const { call, order, begin, count } = numbers;
  const { searches } = context.blocks;
  const key = searches.size === 0 ? '' : searchKey(span.pid, from, call, begin);
  const earlier = key === '' ? undefined : searches.get(key);
  const search = earlier !== undefined && earlier.next <= to + 1 ? earlier : undefined;
  let offset = from;
  if (search !== undefined) {
    offsets.set(search.offsets);
    offset = search.next;
  }
  const mask = clearBuckets(count);
  let found = 0;
  for (let i = count - 1; i >= 0; i--) {
    if (offsets[i] !== unresolved) {
      found++;
      continue;
    }
    const bucket = items.hashes[order[begin + i] * 2 + 1] & mask;
    nextSameHash[i] = buckets[bucket];
    buckets[bucket] = i + 1;
  }
  const namesOne = span.delivered === 'each';
  while (offset <= to && found < count) {
    const view = context.blocks.open(span.slot, span.pid, offset, to);
    if (view === undefined) {
      searches.set(searchKey(span.pid, from, call, begin), { next: offset, offsets: offsets.slice(0, count) });
      return -1;
    }
    const first = view.firstOffset;
    const end = Math.min(view.count, to - first + 1);
    let minted = false;
    for (let index = offset - first; index < end; index++) {
      const high = view.hashHigh(index);
      const low = view.hashLow(index);
      if (high === 0 && low === 0) {
        minted = true;
        continue;
      }
      let before = -1;
      for (let i = buckets[low & mask] - 1; i >= 0; i = nextSameHash[i] - 1) {
        const item = order[begin + i];
        const isIt =
          offsets[i] === unresolved &&
          items.hashes[item * 2 + 1] === low &&
          items.hashes[item * 2] === high &&
          hasId(view, index, items.bytes, items.ends[item], items.ends[item + 1]);
        if (!isIt) {
          before = i;
          continue;
        }
        offsets[i] = first + index;
        found++;
        if (before < 0) buckets[low & mask] = nextSameHash[i];
        else nextSameHash[before] = nextSameHash[i];
        if (namesOne) break;
      }
    }
    if (minted) {
      if (isNamed.length < end) isNamed = new Uint8Array(2 * end);
      isNamed.fill(0, 0, end);
      for (let i = 0; i < count; i++) {
        if (offsets[i] !== unresolved) continue;
        const item = order[begin + i];
        if (!isMessageId(context, items, item, span.pid) || idParts.stampUs !== view.stampUs) continue;
        const at = first + idParts.index;
        if (at < offset || idParts.index >= end) continue;
        if (view.hashHigh(idParts.index) !== 0 || view.hashLow(idParts.index) !== 0) continue;
        // A later record may have this id as its own.
        if (namesOne && isNamed[idParts.index] === 1) continue;
        isNamed[idParts.index] = 1;
        offsets[i] = at;
        found++;
      }
    }
    offset = first + view.count;
  }
  if (search !== undefined) {
    searches.set(key, { next: Math.min(offset, to + 1), offsets: offsets.slice(0, count) });
  }
  return found;
}

/** Items that name an id more often than it was delivered mean the last record that has it. */
function nameAgain(items: AckItems, { order, begin, count }: ItemNumbers, offsets: Float64Array): void {
  const mask = clearBuckets(count);
  for (let i = 0; i < count; i++) {
    const item = order[begin + i];
    const bucket = items.hashes[item * 2 + 1] & mask;
    if (offsets[i] !== unresolved) {
      nextSameHash[i] = buckets[bucket];
      buckets[bucket] = i + 1;
      continue;
    }
    let named = buckets[bucket] - 1;
    while (named >= 0 && !haveSameId(items, item, order[begin + named])) named = nextSameHash[named] - 1;
    if (named >= 0) offsets[i] = offsets[named];
  }
}

function haveSameId({ bytes, ends, hashes }: AckItems, a: number, b: number): boolean {
  if (hashes[a * 2] !== hashes[b * 2] || hashes[a * 2 + 1] !== hashes[b * 2 + 1]) return false;
  if (ends[a + 1] - ends[a] !== ends[b + 1] - ends[b]) return false;
  for (let p = ends[a], q = ends[b]; p < ends[a + 1]; p++, q++) if (bytes[p] !== bytes[q]) return false;
  return true;
}

/**
 * Key under which the progress of a search is kept. `call` and `begin` identify the items; they are the same each time
 * the command is decided. The end of the span is left out, because it may have moved since.
 */
function searchKey(pid: number, from: number, call: number, begin: number): string {
  return `${pid}:${from}:${call}:${begin}`;
}
