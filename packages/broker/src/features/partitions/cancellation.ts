/**
 * Cancels a message. Pops skip every link to a cancelled message by themselves. The links that can be found are
 * cancelled too, so that a group that retries one goes on at once, and a worker that fails one is not retried.
 */
import type { MessageCancellation } from '@lanemq/protocol';
import {
  type CancelledGroup,
  cancelAt,
  type DecisionContext,
  historyRefusal,
  isBeforeStart,
  isLive,
  linksInProgress,
  mayHaveStarted,
  type NeedsLoad,
  needsLoad,
  type OriginPlace,
  outcomeOf,
  type Queue,
  type Refusal,
  recordCancellation,
  removeDeadLetters,
  tooManyCancelledRefusal,
} from '../../core/mod.ts';
import type { Session } from '../../runtime/loop/session.ts';
import { standingOf } from '../../runtime/reads/group-standing.ts';
import { isSameOrigin, type Located, linkIn, originOf } from './located-message.ts';
import { loadedAttempt } from './stored-attempt.ts';
import type { CancelRequest } from './views.ts';

type Group = CancelledGroup | { readonly subscription: number; readonly state: 'pending' };

export function decideCancel(
  session: Session,
  { queue: name, partition, id, unlessStarted }: CancelRequest,
  message: Located | null,
): MessageCancellation | Refusal | NeedsLoad {
  const { context, state } = session;
  session.turns.startWindow.follow();
  const slot = message === null ? -1 : state.slotOf(message.pid);
  if (message === null || slot < 0 || !isLive(state, message.pid, message.offset, 1)) {
    return { ok: false, code: 'not_found', message: `partition ${partition} of queue ${name} has no message ${id}` };
  }
  if (state.queueOfSlot(slot).route !== null) {
    return { ok: false, code: 'reading_queue', message: 'cancel the message in the queue it was pushed to' };
  }
  const inHistory = historyRefusal(state.queueOfSlot(slot), 'cancelling: append an event that reverses it');
  if (inHistory !== null) return inHistory;
  const origin = originOf(context, message);
  const copies = origin && withLinks(session, message, origin);
  if (copies === undefined) return needsLoad;
  const queues = copies.map(({ pid }) => state.queueOfSlot(state.slotOf(pid)));
  const outcome = { queue: name, partition, offset: message.offset };
  if (state.due.isCancelledAt(message.pid, message.offset)) {
    return { ...outcome, changed: false, ...byQueue(context, queues, state.due.groupsAt(message.pid, message.offset)) };
  }
  if (unlessStarted && mayHaveStarted(context, message)) {
    const reached = groupsAt(context, message).filter((group) => group.state !== 'pending');
    return { ...outcome, changed: false, ...byQueue(context, queues, reached) };
  }
  const ownPlace = { originPid: message.pid, originOffset: message.offset };
  const inProgress = linksInProgress(context, queues[0], queues, (each) => isSameOrigin(each, ownPlace));
  if (inProgress === undefined) return needsLoad;
  const pins = state.links.pinsOf(message.pid, message.offset).map((pin) => ({ ...pin, stampUs: context.nowUs }));
  const byPlace = new Map([...pins, ...inProgress, ...copies].map((each) => [`${each.pid}:${each.offset}`, each]));
  const places = [...byPlace.values()].filter(({ pid, offset }) => isLive(state, pid, offset, 1));
  const refusal = tooManyCancelledRefusal(context, places.length);
  if (refusal !== null) return refusal;
  const stored = loadedAttempt(session, message);
  if (stored === undefined) return needsLoad;
  recordCancellation(context, slot, message.offset, stored ?? undefined);
  const groups = places.flatMap((place) => groupsAt(context, place));
  const reached = groups.filter((group) => group.state !== 'pending');
  if (reached.some((group) => group.state === 'leased')) session.turns.startWindow.revoke();
  // First, since a message that only dead letters keep is gone with them and needs no mark.
  for (const place of places) removeDeadLetters(context, place);
  for (const place of places) {
    const queue = state.queueOfSlot(state.slotOf(place.pid));
    const own = reached.filter(({ subscription }) => state.subscriptions.get(subscription)?.queue.base === queue);
    cancelAt(context, place, place === message ? reached : own);
  }
  const isDone = groups.length > 0 && groups.every((group) => group.state === 'completed');
  const changed = !isDone || queues.some((queue) => mayHaveOtherLinks(context, queue));
  return { ...outcome, changed, ...byQueue(context, queues, reached) };
}

/** The message, then its links in all readers. Undefined = something must be loaded. */
function withLinks(session: Session, message: Located, origin: OriginPlace): Located[] | undefined {
  const { state } = session;
  const copies = [message];
  for (const copy of copies) {
    const { readers } = state.queueOfSlot(state.slotOf(copy.pid));
    // The fields that a reader partitions by are read from the message: a link has no payload once it is cancelled.
    const links = readers.map((reader) =>
      linkIn(session, reader, reader.route?.record.partitionBy === 'same' ? copy : message, origin),
    );
    for (const link of links) {
      if (link === undefined) return undefined;
      if (link !== null && !copies.some(({ pid }) => pid === link.pid)) copies.push(link);
    }
  }
  return copies;
}

/** Links of transactions cannot be searched for, and those of a backfill may be still to come. */
function mayHaveOtherLinks({ state }: DecisionContext, { linkHolds, readers }: Queue): boolean {
  return (
    linkHolds.some(({ holder }) => state.links.queue(holder).route === null) ||
    readers.some(({ backfill }) => backfill !== null)
  );
}

/** The groups that have had the message at one place, or would get it. */
function groupsAt(context: DecisionContext, place: Located): Group[] {
  const { state, nowUs } = context;
  const { cursors, partitions, deadLetters } = state;
  const { pid, offset } = place;
  const slot = state.slotOf(pid);
  const queue = state.queueOfSlot(slot);
  return queue.subscriptions.flatMap((each): Group | [] => {
    const subscription = each.number;
    const row = cursors.find(partitions.firstCursor[slot], subscription);
    const { lease, comesAgain } = standingOf(state, nowUs, () => 0, queue, each, slot);
    if (lease !== null && offset >= lease.from && offset <= lease.end) return { subscription, state: 'leased' };
    const isLetter = deadLetters.rowsAt(pid, offset).some(({ group }) => group === each.group);
    if (isLetter || comesAgain(offset)) return { subscription, state: 'dead' };
    if (isBeforeStart(context, each, row, place)) return [];
    if (row < 0 || offset > cursors.committed[row]) return { subscription, state: 'pending' };
    const message = { pid, subscription, offset };
    const outcome = state.jobs.isKept(message) ? outcomeOf(context, message) : 'unknown';
    return { subscription, state: 'completed', ...(outcome !== 'succeeded' && { outcome }) };
  });
}

/** @param queues those that have the message, its own first */
function byQueue({ state, scope }: DecisionContext, queues: readonly Queue[], groups: readonly CancelledGroup[]) {
  const lists = new Map<string, { processedBy: string[]; leasedBy: string[] }>();
  const listsOf = ({ name }: Queue) => {
    const found = lists.get(name) ?? { processedBy: [], leasedBy: [] };
    lists.set(name, found);
    return found;
  };
  for (const queue of queues) listsOf(queue);
  for (const each of groups.toSorted((a, b) => a.subscription - b.subscription)) {
    const subscription = state.subscriptions.get(each.subscription);
    const list = each.state === 'leased' ? 'leasedBy' : 'processedBy';
    if (subscription !== undefined) listsOf(subscription.queue)[list].push(subscription.group);
  }
  const [[, own], ...readers] = lists;
  const shown = readers.filter(([queue]) => scope?.grants.allows('read', queue) !== false);
  return { ...own, readers: shown.map(([queue, names]) => ({ queue, ...names })) };
}
