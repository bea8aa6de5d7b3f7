/**
 * A link is a duplicate only of the message that it refers to. Its `transactionId` was chosen for another partition, so
 * different messages may bring the same one.
 */
import { type Origin, type PushItems, pushHash } from '../decisions/commands.ts';
import { type DecisionContext, idLookup } from '../decisions/decision.ts';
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
