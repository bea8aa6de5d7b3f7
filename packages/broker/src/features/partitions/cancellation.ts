/**
 * Cancels a message. Pops skip every link to a cancelled message by themselves. The links that can be found are
 * cancelled too, so that a group that retries one goes on at once, and a worker that fails one is not retried.
 */
import type { MessageCancellation } from '@lanemq/protocol';
import {
  controlsRefusal,
  type DecisionContext,
  decideTryNow,
  type NeedsLoad,
  needsLoad,
  nextRecord,
  type OriginPlace,
  type Refusal,
  tooManyCancelledRefusal,
} from '../../core/mod.ts';
import { standingOf } from '../../runtime/reads/group-standing.ts';
import { isSameOrigin, type Located, linkIn, originOf, type Place } from './located-message.ts';
import type { MessageName } from './views.ts';

type Groups = { processedBy: string[]; leasedBy: string[] };

export function decideCancel(
  context: DecisionContext,
  { queue: name, partition, id }: MessageName,
  message: Located | null,
): MessageCancellation | Refusal | NeedsLoad {
  const { state } = context;
  const slot = message === null ? -1 : state.slotOf(message.pid);
  if (message === null || slot < 0 || !state.isKept(slot, message.pid, message.offset)) {
    return { ok: false, code: 'not_found', message: `partition ${partition} of queue ${name} has no message ${id}` };
  }
  if (state.queueOfSlot(slot).route !== null) {
    return { ok: false, code: 'reading_queue', message: 'cancel the message in the queue it was pushed to' };
  }
  const outcome = { queue: name, partition, offset: message.offset };
  // Groups have passed it since, and nothing tells which of them had processed it.
  if (state.due.isCancelledAt(message.pid, message.offset)) {
    return { ...outcome, changed: false, processedBy: [], leasedBy: [], readers: [] };
  }
  const origin = originOf(context, message);
  const copies = origin && withLinks(context, message, origin);
  const heads = copies && linksAtHeads(context, message, origin, copies);
  if (copies === undefined || heads === undefined) return needsLoad;
  const places = [...copies, ...heads, ...state.links.delayedWith(message.pid, message.offset)];
  const refusal = controlsRefusal(context) ?? tooManyCancelledRefusal(context, places.length);
  if (refusal !== null) return refusal;
  const byQueue = new Map<string, Groups>();
  for (const copy of [...copies, ...heads]) {
    const queue = state.queueOfSlot(state.slotOf(copy.pid)).name;
    byQueue.set(queue, addGroups(context, copy, byQueue.get(queue) ?? { processedBy: [], leasedBy: [] }));
  }
  for (const place of places) cancel(context, place);
  const [[, own], ...readers] = byQueue;
  return { ...outcome, changed: true, ...own, readers: readers.map(([queue, groups]) => ({ queue, ...groups })) };
}

/** The message, then its links in all readers that keep partition names. Undefined = something must be loaded. */
function withLinks(context: DecisionContext, message: Located, origin: OriginPlace): Located[] | undefined {
  const { state } = context;
  const copies = [message];
  for (const copy of copies) {
    const { readers } = state.queueOfSlot(state.slotOf(copy.pid));
    const links = readers.map((reader) => linkIn(context, reader, copy, origin));
    for (const link of links) {
      if (link === undefined) return undefined;
      if (link !== null && !copies.some(({ pid }) => pid === link.pid)) copies.push(link);
    }
  }
  return copies;
}

/** Links in partitions of other names that a group has leased or retries. Undefined = something must be loaded. */
function linksAtHeads(
  context: DecisionContext,
  message: Located,
  origin: OriginPlace,
  known: readonly Place[],
): Located[] | undefined {
  const { state, ids, nowUs } = context;
  const { cursors, partitions } = state;
  const { linkHolds } = state.queueOfSlot(state.slotOf(message.pid));
  const holders = new Set(linkHolds.filter((hold) => !hold.isAligned || hold.reachUs > 0).map(({ holder }) => holder));
  const found: Located[] = [];
  let isKnown = true;
  for (let claim = 0; holders.size > 0 && origin.originPid === message.pid && claim < cursors.claimLimit; claim++) {
    const row = cursors.rowOfClaim(claim);
    const subscription = row < 0 ? undefined : state.subscriptionOf(row);
    if (subscription === undefined || !holders.has(subscription.queue.number)) continue;
    const slot = cursors.slot[row];
    const [pid, offset] = [partitions.pid[slot], nextRecord(state, subscription, row, nowUs)];
    const isRetained = offset >= partitions.logStart[slot] && offset < partitions.nextOffset[slot];
    if (!isRetained || [...known, ...found].some((each) => each.pid === pid && each.offset === offset)) continue;
    const facts = ids.record(slot, pid, offset);
    if (facts === undefined) isKnown = false;
    else if (facts.origin && isSameOrigin(facts.origin, origin)) found.push({ pid, offset, stampUs: facts.stampUs });
  }
  return isKnown ? found : undefined;
}

function addGroups({ state, nowUs }: DecisionContext, { pid, offset, stampUs }: Located, groups: Groups): Groups {
  const slot = state.slotOf(pid);
  const queue = state.queueOfSlot(slot);
  for (const subscription of queue.subscriptions) {
    const { lease, committed } = standingOf(state, nowUs, () => 0, queue, subscription, slot);
    if (lease !== null && offset >= lease.from && offset <= lease.end) groups.leasedBy.push(subscription.group);
    else if (offset <= committed && stampUs >= subscription.sinceUs) groups.processedBy.push(subscription.group);
  }
  return groups;
}

function cancel(context: DecisionContext, { pid, offset }: Place): void {
  const { state, journal, nowUs } = context;
  const { cursors, partitions } = state;
  if (state.due.isCancelledAt(pid, offset)) return;
  const slot = state.slotOf(pid);
  for (const subscription of state.queueOfSlot(slot).subscriptions) {
    const row = cursors.find(partitions.firstCursor[slot], subscription.number);
    const waits = row >= 0 && cursors.claim[row] >= 0 && !cursors.hasLiveLease(row, nowUs);
    if (waits && nextRecord(state, subscription, row, nowUs) === offset) decideTryNow(context, subscription, slot);
  }
  // A dead letter outlives retention, and so the mark that the message is cancelled.
  for (const { stampUs, index } of state.deadLetters.rowsAt(pid, offset)) {
    journal.deadLetterRemoved({ stampUs, index, pid });
  }
  journal.messageCancelled({ pid, offset });
}
