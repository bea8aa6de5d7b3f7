/** Pushes and acks for partitions in several shards: taken apart, and their outcomes put together. */
import {
  type AckItems,
  type AckOutcome,
  addPart,
  itemStatus,
  messageIdBytes,
  newOutcome,
  type PushItems,
  type PushOutcome,
  somePushed,
} from '../core/mod.ts';

/** The items of a request that one shard gets. */
export interface Portion<Items> {
  readonly shard: number;
  readonly items: Items;
  /** The place of each of them in the request. */
  readonly places: readonly number[];
}

/** Places of the items of each shard. `shards`: the shard of each item. */
function placesByShard(shards: Uint8Array): Map<number, number[]> {
  const places = new Map<number, number[]>();
  for (let i = 0; i < shards.length; i++) {
    const found = places.get(shards[i]);
    if (found === undefined) places.set(shards[i], [i]);
    else found.push(i);
  }
  return places;
}

function portionsOf<Items>(
  items: Items,
  shards: Uint8Array,
  take: (items: Items, places: readonly number[]) => Items,
): Portion<Items>[] {
  const found = [...placesByShard(shards)];
  if (found.length === 1) return found.map(([shard, places]) => ({ shard, items, places }));
  return found.map(([shard, places]) => ({ shard, items: take(items, places), places }));
}

/** @param isRemote the parts may cross the network, so each gets only its own bytes */
export function pushPortions(items: PushItems, shards: Uint8Array, isRemote = false): Portion<PushItems>[] {
  return portionsOf(items, shards, isRemote ? (all, places) => somePushed(all, places, true) : ownPart);
}

export function ackPortions(items: AckItems, shards: Uint8Array): Portion<AckItems>[] {
  return portionsOf(items, shards, someAcked);
}

/** Up to this size a shard gets all bytes of a push, which is faster than to pick its own. */
const wholeBytesMax = 64 * 1024;

/** A push of some items alone, with bytes of its own: those of a request may share their memory with others. */
function ownPart(items: PushItems, places: readonly number[]): PushItems {
  const isWhole = items.bytes.length <= wholeBytesMax;
  const part = somePushed(items, places, !isWhole);
  return isWhole ? { ...part, bytes: new Uint8Array(items.bytes) } : part;
}

/** Acks of some items alone. */
function someAcked(items: AckItems, places: readonly number[]): AckItems {
  const { offsets, offsetHints, delaysMs, suspensions, waitsFor, retryLimits, deferrals, results } = items;
  const ends = new Int32Array(places.length + 1);
  places.forEach((place, i) => {
    ends[i + 1] = ends[i] + items.ends[place + 1] - items.ends[place];
  });
  const bytes = new Uint8Array(ends[places.length]);
  places.forEach((place, i) => {
    bytes.set(items.bytes.subarray(items.ends[place], items.ends[place + 1]), ends[i]);
  });
  return {
    ...items,
    count: places.length,
    bytes,
    ends,
    hashes: new Uint32Array(places.length * 2),
    pids: Float64Array.from(places, (place) => items.pids[place]),
    leaseStamps: Float64Array.from(places, (place) => items.leaseStamps[place]),
    statuses: Uint8Array.from(places, (place) => items.statuses[place]),
    errors: places.map((place) => items.errors[place]),
    ...(delaysMs && { delaysMs: places.map((place) => delaysMs[place]) }),
    ...(offsetHints && { offsetHints: places.map((place) => offsetHints[place]) }),
    ...(deferrals && { deferrals: places.map((place) => deferrals[place]) }),
    ...(retryLimits && { retryLimits: places.map((place) => retryLimits[place]) }),
    ...(waitsFor && { waitsFor: places.map((place) => waitsFor[place]) }),
    ...(suspensions && { suspensions: places.map((place) => suspensions[place]) }),
    ...(results && { results: places.map((place) => results[place]) }),
    offsets: offsets === null ? null : Float64Array.from(places, (place) => offsets[place]),
  };
}

/** A copy that stays valid when the engine decides the next push. Most of it shares one buffer of its own. */
export function copyPushOutcome({ count, ...outcome }: PushOutcome): PushOutcome {
  const memory = new ArrayBuffer(count * (3 * 8 + 4 + 1));
  const numbers = (part: number, from: Float64Array): Float64Array => {
    const copy = new Float64Array(memory, part * count * 8, count);
    copy.set(from.subarray(0, count));
    return copy;
  };
  const indexes = new Uint32Array(memory, 3 * count * 8, count);
  indexes.set(outcome.indexes.subarray(0, count));
  const statuses = new Uint8Array(memory, count * (3 * 8 + 4), count);
  statuses.set(outcome.statuses.subarray(0, count));
  return {
    ok: true,
    count,
    statuses,
    offsets: numbers(0, outcome.offsets),
    pids: numbers(1, outcome.pids),
    stamps: numbers(2, outcome.stamps),
    indexes,
    messageIds: outcome.messageIds?.slice(0, count * messageIdBytes) ?? null,
    dues: outcome.dues?.slice(0, count) ?? null,
  };
}

/** The outcome with due times converted from stamps to times, or back. */
export function withDues(outcome: PushOutcome, convert: (us: number) => number): PushOutcome {
  const { dues } = outcome;
  return dues === null ? outcome : { ...outcome, dues: dues.map((us) => (us > 0 ? convert(us) : 0)) };
}

export function copyAckOutcome({ count, ...outcome }: AckOutcome): AckOutcome {
  return {
    ok: true,
    count,
    errors: outcome.errors.slice(0, count),
    leaseReleased: outcome.leaseReleased.slice(0, count),
    deadLettered: outcome.deadLettered.slice(0, count),
    noop: outcome.noop.slice(0, count),
    ...(outcome.resultErrors && { resultErrors: outcome.resultErrors }),
  };
}

/** The outcome of a push of `count` items, from those of its portions. Items in no portion count as errors. */
export function joinPushOutcomes(
  count: number,
  parts: readonly { readonly places: readonly number[]; readonly outcome: PushOutcome }[],
): PushOutcome {
  const joined = { ...newOutcome(count), count };
  joined.statuses.fill(itemStatus.error);
  for (const { places, outcome } of parts) addPart(joined, outcome, places);
  return joined;
}

/** Like `joinPushOutcomes`, for acks. */
export function joinAckOutcomes(
  count: number,
  parts: readonly { readonly places: readonly number[]; readonly outcome: AckOutcome }[],
): AckOutcome {
  const joined = {
    ok: true as const,
    count,
    errors: new Uint8Array(count),
    leaseReleased: new Uint8Array(count),
    deadLettered: new Uint8Array(count),
    noop: new Uint8Array(count),
  };
  const hasResults = parts.some(({ outcome }) => outcome.resultErrors !== undefined);
  const resultErrors = hasResults ? new Array<string | null>(count).fill(null) : null;
  for (const { places, outcome } of parts) {
    places.forEach((place, i) => {
      joined.errors[place] = outcome.errors[i];
      joined.leaseReleased[place] = outcome.leaseReleased[i];
      joined.deadLettered[place] = outcome.deadLettered[i];
      joined.noop[place] = outcome.noop[i];
      if (resultErrors !== null) resultErrors[place] = outcome.resultErrors?.[i] ?? null;
    });
  }
  return resultErrors === null ? joined : { ...joined, resultErrors };
}
