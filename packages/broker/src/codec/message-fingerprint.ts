/** The fingerprint by which the index finds a message whose id is stored with it. */
import { fillMessageKey, messageIdBytes, newMessageKey, type PushItems, pushSlice, spellsUuid } from '../core/mod.ts';
import type { Hasher } from './hasher.ts';

const messageKey = newMessageKey();

/** Leaves the fingerprint of an item's message id in `hasher`. False: it needs none, because its transactionId is that id. */
export function fingerprintMessageId(
  hasher: Hasher,
  { bytes, slices }: PushItems,
  messageIds: Uint8Array,
  item: number,
): boolean {
  const idStart = slices[item * pushSlice.stride + pushSlice.idStart];
  const idEnd = slices[item * pushSlice.stride + pushSlice.idEnd];
  if (spellsUuid(bytes, idStart, idEnd, messageIds, item * messageIdBytes)) return false;
  fillMessageKey(messageKey, messageIds, item * messageIdBytes);
  hasher.hash(messageKey, 0, messageKey.length);
  return true;
}
