/** Finds a message by its ID, and its links in filtered groups and reading queues. */
import { type DecisionContext, findQueue, idLookup, namesakeIn, type OriginPlace, type Queue } from '../../core/mod.ts';
import type { Caller } from '../../engine/mod.ts';
import { slotOfName } from '../../runtime/changes/names.ts';
import type { Session } from '../../runtime/loop/session.ts';
import { addressOf, findIn } from '../browse/message-reads.ts';
import { found, walked } from '../browse/stepped-read.ts';
import type { MessageName } from './views.ts';

export interface Place {
  readonly pid: number;
  readonly offset: number;
}

export interface Located extends Place {
  readonly stampUs: number;
}

/** Null if the partition retains no such message. Call it within `readInSteps`. */
export async function locate(session: Session, caller: Caller, name: MessageName): Promise<Located | null> {
  const address = await walked(session, caller, (sight) => {
    const queue = findQueue(sight, name.queue);
    return found(addressOf(sight, queue === undefined ? -1 : slotOfName(session, queue, name.partition)));
  });
  const record = address && (await findIn(session, address, name.id));
  return record && { pid: record.pid, offset: record.offset, stampUs: record.createdAtUs };
}

/** Where the payload of a retained message is; undefined = that must be loaded. */
export function originOf({ ids, state }: DecisionContext, { pid, offset }: Place): OriginPlace | undefined {
  const facts = ids.record(state.slotOf(pid), pid, offset);
  return facts && (facts.origin?.originPid ? facts.origin : { originPid: pid, originOffset: offset });
}

export function isSameOrigin(a: OriginPlace, b: OriginPlace): boolean {
  return a.originPid === b.originPid && a.originOffset === b.originOffset;
}

/**
 * The link to a message in a reader's partition of the same name. Routed links keep the stamp of their source.
 * Null = there is none; undefined = something must be loaded.
 */
export function linkIn(
  { state, ids, blocks }: DecisionContext,
  reader: Queue,
  message: Located,
  origin: OriginPlace,
): Located | null | undefined {
  const slot = namesakeIn(state, reader, state.slotOf(message.pid));
  if (slot < 0 || state.partitions.isEmpty(slot) || state.partitions.lastStampUs[slot] < message.stampUs) return null;
  const pid = state.partitions.pid[slot];
  const first = ids.firstFrom(slot, pid, message.stampUs);
  if (first === idLookup.missing) return undefined;
  if (first < state.partitions.logStart[slot]) return null;
  const block = blocks.open(slot, pid, first, first);
  if (block === undefined) return undefined;
  for (let index = 0; index < block.count && block.stampUs === message.stampUs; index++) {
    block.select(index);
    if (isSameOrigin(block, origin)) return { pid, offset: block.firstOffset + index, stampUs: message.stampUs };
  }
  return null;
}
