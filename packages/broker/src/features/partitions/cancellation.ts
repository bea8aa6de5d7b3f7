/**
 * Cancels a message. Pops skip every link to a cancelled message by themselves. The links that can be found are
 * cancelled too, so that a group that retries one goes on at once, and a worker that fails one is not retried.
 */
import type { MessageCancellation } from '@lanemq/protocol';
import {
  cancelAt,
  controlsRefusal,
  type DecisionContext,
  isLive,
  linksAtHeads,
  type NeedsLoad,
  needsLoad,
  type OriginPlace,
  type Place,
  type Refusal,
  removeDeadLetters,
  tooManyCancelledRefusal,
} from '../../core/mod.ts';
import { standingOf } from '../../runtime/reads/group-standing.ts';
import { isSameOrigin, type Located, linkIn, originOf } from './located-message.ts';
import type { MessageName } from './views.ts';

type Groups = { processedBy: string[]; leasedBy: string[] };

export function decideCancel(
  context: DecisionContext,
  { queue: name, partition, id }: MessageName,
  message: Located | null,
): MessageCancellation | Refusal | NeedsLoad {
  const { state } = context;
  const slot = message === null ? -1 : state.slotOf(message.pid);
  if (message === null || slot < 0 || !isLive(state, message.pid, message.offset, 1)) {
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
  const ownPlace = { originPid: message.pid, originOffset: message.offset };
  const origin = originOf(context, message);
  const copies = origin && withLinks(context, message, origin);
  const atHeads = copies && linksAtHeads(context, state.queueOfSlot(slot), (each) => isSameOrigin(each, ownPlace));
  if (copies === undefined || atHeads === undefined) return needsLoad;
  const heads = atHeads.filter((head) => !copies.some(({ pid, offset }) => pid === head.pid && offset === head.offset));
  const places: Place[] = [...copies, ...heads, ...state.links.pinsOf(message.pid, message.offset)];
  if (places.some((place) => isRedrivenAfterRetention(context, place))) {
    const advice = 'retention has passed it, so it cannot be marked: dead-letter it again first';
    return { ok: false, code: 'conflict', message: `message ${id} is being redriven, and ${advice}` };
  }
  const refusal = controlsRefusal(context) ?? tooManyCancelledRefusal(context, places.length);
  if (refusal !== null) return refusal;
  const byQueue = new Map<string, Groups>();
  for (const copy of [...copies, ...heads]) {
    const queue = state.queueOfSlot(state.slotOf(copy.pid)).name;
    byQueue.set(queue, addGroups(context, copy, byQueue.get(queue) ?? { processedBy: [], leasedBy: [] }));
  }
  for (const place of places) {
    // A dead letter outlives retention, and so the mark that its message is cancelled.
    removeDeadLetters(context, place);
    cancelAt(context, place);
  }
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

function isRedrivenAfterRetention({ state }: DecisionContext, { pid, offset }: Place): boolean {
  const slot = state.slotOf(pid);
  if (slot < 0 || offset >= state.partitions.logStart[slot]) return false;
  return state.queueOfSlot(slot).subscriptions.some(({ number }) => state.revisits.hasLetter(number, pid, offset));
}
