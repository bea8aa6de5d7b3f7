/**
 * A link is a duplicate only of the message that it refers to. Its `transactionId` was chosen for another partition, so
 * different messages may bring the same one.
 */
import { type Origin, type PushItems, pushHash, pushSlice } from '../decisions/commands.ts';
import { type BlockView, type DecisionContext, idLookup } from '../decisions/decision.ts';
import { hasId } from '../decisions/record-lookup.ts';
import { fillMessageKey, messageIdBytes, newMessageKey } from '../message-key.ts';
import type { Queue } from '../state/queue.ts';

/**
 * One half of the fingerprint under which the index also has a link that was made after its origin's push.
 *
 * @param idHash that half of the keyed hash of the `transactionId`
 * @param at start of the message ID in `bytes`
 */
export function linkFingerprint(idHash: number, bytes: Uint8Array, at: number): number {
  let hash = idHash;
  for (let i = at; i < at + messageIdBytes; i++) hash = Math.imul(hash ^ (hash >>> 15) ^ bytes[i], 0x85ebca6b);
  return hash >>> 0;
}

/** True when a partition of the queue may have messages that were pushed to different partitions, and so share an ID. */
export function mergesPartitions({ number, origins, route }: Queue): boolean {
  if (origins.length !== 1) return origins.length > 1;
  return route === null || origins[0].linkHolds.some(({ holder, isAligned }) => holder === number && !isAligned);
}

/** The message that an item links to, or that it copies because only a dead letter keeps it. */
function sourceOf({ links }: PushItems, item: number): Origin {
  return (links?.copied?.[item] ?? links?.origins[item]) as Origin;
}

/** True when two items that bring stored messages bring the same one. */
export function haveSameSource(items: PushItems, a: number, b: number): boolean {
  const [first, second] = [sourceOf(items, a), sourceOf(items, b)];
  return first.originPid === second.originPid && first.originOffset === second.originOffset;
}

/**
 * Offset at which the partition has the very message that an item brings, or one of `idLookup`. `ids.found` then describes it.
 *
 * @param namesake what `ids.find` has just returned for the item's `transactionId`
 */
export function offsetOfLinked(
  context: DecisionContext,
  slot: number,
  items: PushItems,
  item: number,
  namesake: number,
  sinceUs: number,
): number {
  if (namesake < 0) return namesake;
  const { ids, state } = context;
  const { pid, logStart } = state.partitions;
  // Only the stamp of a removed record is known. A routed link has that of its origin.
  if (namesake < logStart[slot] && ids.found.stampUs === sourceOf(items, item).originUs) return namesake;
  const found = namesake < logStart[slot] ? idLookup.absent : confirm(context, slot, items, item, namesake);
  if (found !== idLookup.absent) return found;
  const key = newMessageKey();
  fillMessageKey(key, items.messageIds as Uint8Array, item * messageIdBytes);
  const [high, low] = [pushHash.idHigh, pushHash.idLow].map((half) =>
    linkFingerprint(items.hashes[item * pushHash.stride + half], key, 1),
  );
  const earlier = ids.find(slot, pid[slot], high, low, sinceUs, logStart[slot], key, 0, key.length);
  return earlier < logStart[slot] ? earlier : confirm(context, slot, items, item, earlier);
}

/** `offset`, if the kept record that was just found there is the item's message; else one of `idLookup`. */
function confirm(
  { ids, state }: DecisionContext,
  slot: number,
  items: PushItems,
  item: number,
  offset: number,
): number {
  const pid = state.partitions.pid[slot];
  const { originPid, originOffset } = sourceOf(items, item);
  if (originPid === pid && originOffset === offset) return offset;
  const messageIds = items.messageIds as Uint8Array;
  if (!ids.foundMessageId?.every((byte, at) => byte === messageIds[item * messageIdBytes + at])) return idLookup.absent;
  // A copy is the origin of its own links, so only its message ID tells.
  if (items.links?.copied?.[item] !== undefined) return offset;
  // The calls of a debounced job share their message ID, and a client may choose one twice.
  const record = ids.record(slot, pid, offset);
  if (record === undefined) return idLookup.missing;
  return record.origin?.originPid === originPid && record.origin.originOffset === originOffset
    ? offset
    : idLookup.absent;
}

/**
 * Offset of the link that an item's message got in the partition when it was pushed, or one of `idLookup`. Such a link has no
 * second fingerprint, so a later message with its ID hides it from the index. But it has the stamp of its origin.
 */
export function offsetOfRouted(context: DecisionContext, slot: number, items: PushItems, item: number): number {
  const { ids, state } = context;
  const { pid, logStart, nextOffset } = state.partitions;
  const { originPid, originOffset, originUs } = sourceOf(items, item);
  const from = ids.firstFrom(slot, pid[slot], originUs);
  if (from < 0) return from;
  const end = ids.firstFrom(slot, pid[slot], originUs + 1);
  if (end === idLookup.missing) return end;
  const span = { slot, from: Math.max(from, logStart[slot]), end: end < 0 ? nextOffset[slot] : end };
  const found = search(
    context,
    `routed:${originPid}:${originOffset}`,
    span,
    (record) => record.originPid === originPid && record.originOffset === originOffset,
  );
  return typeof found === 'number' ? found : found.offset;
}

/** A search by time must ask the same when its decision is repeated, so its start is rounded down to this. */
const searchStepUs = 60_000_000;

/**
 * For a pushed item whose ID the index has found on the link at `linkOffset`: the message of which the item is a duplicate,
 * or one of `idLookup`. That is the link if the item is a copy of it, or else an earlier push, which the link hides from the index.
 */
export function findBehindLink(
  context: DecisionContext,
  slot: number,
  items: PushItems,
  item: number,
  linkOffset: number,
  sinceUs: number,
): FoundRecord | number {
  const { ids, state, hasSameContent } = context;
  const { pid, logStart } = state.partitions;
  const link = { slot, from: linkOffset, end: linkOffset + 1, needsPayloads: true };
  const copied = search(
    context,
    `copied:${linkOffset}`,
    link,
    (record) => hasSameContent?.(record, items, item) === true,
  );
  if (copied !== idLookup.absent) return copied;
  const from = ids.firstFrom(slot, pid[slot], Math.max(0, sinceUs - (sinceUs % searchStepUs)));
  if (from < 0) return from;
  const [idStart, idEnd] = items.slices.subarray(item * pushSlice.stride + pushSlice.idStart);
  return search(
    context,
    `hidden:${linkOffset}`,
    { slot, from: Math.max(from, logStart[slot]), end: linkOffset },
    (record, index) =>
      record.originPid === 0 && record.stampUs >= sinceUs && hasId(record, index, items.bytes, idStart, idEnd),
  );
}

interface Span {
  readonly slot: number;
  readonly from: number;
  /** Exclusive. */
  readonly end: number;
  readonly needsPayloads?: boolean;
}

interface FoundRecord {
  readonly offset: number;
  readonly stampUs: number;
  /** Its place in its append. */
  readonly index: number;
  /** Null = its ID follows from its place. */
  readonly messageId: Uint8Array | null;
}

/**
 * The first record of a span that matches, or one of `idLookup`. Progress and result are kept under `name`, because the
 * blocks may have left memory by the operation's next decision.
 */
function search(
  { blocks, state }: DecisionContext,
  name: string,
  { slot, from, end, needsPayloads }: Span,
  matches: (selected: BlockView, index: number) => boolean,
): FoundRecord | number {
  const pid = state.partitions.pid[slot];
  const key = `${name}:${pid}`;
  const progress = blocks.searches.get(key);
  let next = Math.max(from, progress?.next ?? 0);
  let facts = progress?.offsets ?? new Float64Array(0);
  while (facts.length === 0 && next < end) {
    const block = blocks.open(slot, pid, next, needsPayloads ? undefined : end - 1);
    if (block === undefined) break;
    for (const last = Math.min(end, block.firstOffset + block.count); facts.length === 0 && next < last; next++) {
      const index = next - block.firstOffset;
      block.select(index);
      if (!matches(block, index)) continue;
      const at = block.messageIdStart;
      facts = Float64Array.of(
        next,
        block.stampUs,
        index,
        ...(at < 0 ? [] : block.bytes.subarray(at, at + messageIdBytes)),
      );
    }
  }
  blocks.searches.set(key, { next, offsets: facts });
  if (facts.length === 0) return next < end ? idLookup.missing : idLookup.absent;
  const [offset, stampUs, index, ...messageId] = facts;
  return { offset, stampUs, index, messageId: messageId.length === 0 ? null : Uint8Array.from(messageId) };
}
