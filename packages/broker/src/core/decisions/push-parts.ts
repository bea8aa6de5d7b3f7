/** Pushes that are decided in parts, by turns or by shards: some of the items alone, and the outcomes of the parts put together. */
import { messageIdBytes } from '../message-key.ts';
import { type PushItems, pushHash, pushSlice } from './commands.ts';
import type { PushOutcome } from './outcomes.ts';

const { stride } = pushSlice;

export type WholeOutcome = { -readonly [Name in keyof PushOutcome]: PushOutcome[Name] };

/** An outcome with room for `capacity` items, and none yet. */
export function newOutcome(capacity: number): WholeOutcome {
  return {
    ok: true,
    count: 0,
    statuses: new Uint8Array(capacity),
    offsets: new Float64Array(capacity),
    pids: new Float64Array(capacity),
    stamps: new Float64Array(capacity),
    indexes: new Uint32Array(capacity),
    messageIds: null,
    dues: null,
  };
}

/** Writes the outcome of a part into that of the whole push. `places`: the place of each item of the part in the push. */
export function addPart(whole: WholeOutcome, part: PushOutcome, places: ArrayLike<number>): void {
  const { statuses, offsets, pids, stamps, indexes } = whole;
  if (part.dues !== null) whole.dues ??= new Float64Array(whole.count);
  if (part.messageIds !== null) whole.messageIds ??= new Uint8Array(whole.count * messageIdBytes);
  const { dues, messageIds } = whole;
  for (let i = 0; i < places.length; i++) {
    const place = places[i];
    statuses[place] = part.statuses[i];
    offsets[place] = part.offsets[i];
    pids[place] = part.pids[i];
    stamps[place] = part.stamps[i];
    indexes[place] = part.indexes[i];
    if (dues !== null && part.dues !== null) dues[place] = part.dues[i];
    if (part.messageIds !== null) copyId(part.messageIds, i, messageIds, place);
  }
}

function copyId(from: Uint8Array, i: number, into: Uint8Array | null, place: number): void {
  into?.set(from.subarray(i * messageIdBytes, (i + 1) * messageIdBytes), place * messageIdBytes);
}

/** The items at these places as a push. Texts and payloads stay in the bytes of the whole push, unless `isCopy`. */
export function somePushed(items: PushItems, places: ArrayLike<number>, isCopy: boolean): PushItems {
  const {
    bytes,
    slices,
    hashes,
    due,
    expectedOffsets,
    expectedLogStarts,
    expectedTimes,
    subject = null,
    messageIds = null,
    hasClientIds = false,
  } = items;
  const count = places.length;
  const part = {
    bytes,
    count,
    slices: new Int32Array(count * stride),
    hashes: new Uint32Array(count * pushHash.stride),
    due: due ? new Float64Array(count) : null,
    subject,
    messageIds: messageIds === null ? null : new Uint8Array(count * messageIdBytes),
    hasClientIds,
    isOwnPush: items.isOwnPush === true,
    ...(expectedOffsets && { expectedOffsets: Float64Array.from(places, (item) => expectedOffsets[item]) }),
    ...(expectedLogStarts && { expectedLogStarts: Float64Array.from(places, (item) => expectedLogStarts[item]) }),
    ...(expectedTimes && { expectedTimes: Float64Array.from(places, (item) => expectedTimes[item]) }),
    ...(items.isAtomic && { isAtomic: true }),
    ...(items.isOrdered && { isOrdered: true }),
    ...(items.ignoresMaxSize && { ignoresMaxSize: true }),
    traceIds: items.traceIds ? Array.from(places, (item) => items.traceIds?.[item]) : null,
  };
  for (let i = 0; i < count; i++) {
    const item = places[i];
    for (let field = 0; field < stride; field++) part.slices[i * stride + field] = slices[item * stride + field];
    for (let field = 0; field < pushHash.stride; field++) {
      part.hashes[i * pushHash.stride + field] = hashes[item * pushHash.stride + field];
    }
    if (due && part.due !== null) part.due[i] = due[item];
    if (messageIds !== null) copyId(messageIds, item, part.messageIds, i);
  }
  if (isCopy) return { ...part, bytes: copyTexts(bytes, part.slices) };
  return items.frames === undefined ? part : { ...part, frames: items.frames };
}

/** Copies the texts of the slices, and makes the slices point to the copies. */
function copyTexts(bytes: Uint8Array, slices: Int32Array): Uint8Array {
  let length = 0;
  for (let field = 0; field < slices.length; field += 2) length += slices[field + 1] - slices[field];
  const copy = new Uint8Array(length);
  let at = 0;
  for (let field = 0; field < slices.length; field += 2) {
    const [start, end] = [slices[field], slices[field + 1]];
    // −1 = the item has no such text.
    if (start < 0) continue;
    // A view costs more than copying a name byte by byte.
    if (end - start > 48) copy.set(bytes.subarray(start, end), at);
    else for (let i = start; i < end; i++) copy[at + i - start] = bytes[i];
    slices[field] = at;
    at += end - start;
    slices[field + 1] = at;
  }
  return copy;
}
