/** Removes the oldest records of a partition on request, with all that repeats their data. */
import { discardLetter } from '../jobs/outcomes.ts';
import type { Place } from '../links/link-release.ts';
import { CursorRecord } from '../record-kinds.ts';
import type { Subscription } from '../state/queue.ts';
import type { DecisionContext } from './decision.ts';
import { decideTryNow, foreseeSeek } from './groups.ts';
import { currentRecord } from './next-record.ts';
import { eraseResultsBefore } from './results.ts';
import { isLive } from './retention.ts';
import { eraseLinkTraces } from './trace.ts';
import { writeCursor } from './write-cursor.ts';

/** Where a partition is cut. `before` may lie inside a block, which then stays and counts in full until its last record goes. */
export interface Cut {
  readonly pid: number;
  readonly before: number;
  /** Of the retained blocks that lie wholly before the cut. */
  readonly bytes: number;
  /** Stamp of the record at `before`; 0 when there is none. */
  readonly keptSinceUs: number;
}

/** True when the group is still going to get a record before the cut. Undefined = something must be loaded. */
export function isBehindCut(context: DecisionContext, group: Subscription, { pid, before }: Cut): boolean | undefined {
  const { state } = context;
  const { revisits, due } = state;
  if (!group.isConsumer) return false;
  const slot = state.slotOf(pid);
  const next = group.revisits === 0 ? -1 : revisits.next(group.number, pid);
  const replayed = next < 0 || revisits.isLetter(next) ? [] : [revisits.fromOf(next)];
  if ([...replayed, ...revisits.lettersOf(group.number, pid)].some((offset) => offset < before)) return true;
  // A group that is not registered reads only the partitions that it has popped.
  if (!group.registered && state.cursors.find(state.partitions.firstCursor[slot], group.number) < 0) return false;
  const effect = foreseeSeek(context, group, slot, { kind: 'offset', offset: before }, null);
  return effect && due.firstKept(pid, before - effect.skipped, Number.POSITIVE_INFINITY) < before;
}

/** Purges up to `max` dead letters before the cut, and returns their number. */
export function purgeLettersBefore(context: DecisionContext, { pid, before }: Cut, max: number): number {
  const letters = context.state.deadLetters.someOfPid(pid, max).filter(({ offset }) => offset < before);
  for (const letter of letters) discardLetter(context, letter, 'purged');
  return letters.length;
}

/** Erases the results and logs of the records before the cut, and of links to them. False = call it again after a load. */
export function eraseRunsBefore(context: DecisionContext, { pid, before }: Cut): boolean {
  const { state, ids, journal } = context;
  let isKnown = true;
  const isErased = (link: Place): boolean => {
    // The origin of a link that has expired is unknown, so it may be one of the erased records.
    if (!isLive(state, link.pid, link.offset, 1)) return true;
    const facts = ids.record(state.slotOf(link.pid), link.pid, link.offset);
    isKnown &&= facts !== undefined;
    return (facts?.origin?.originOffset ?? before) < before;
  };
  const slot = state.slotOf(pid);
  eraseResultsBefore(context, slot, before, isErased);
  if (state.queueOfSlot(slot).linkHolds.length === 0) return isKnown;
  for (const link of state.jobs.logs.linksInto(pid)) {
    if (state.jobs.logOf(link) < 0 || !isErased(link)) continue;
    journal.logsDropped({ pid: link.pid, subscription: link.subscription, from: link.offset, to: link.offset });
  }
  return isKnown;
}

/** The dead letters before the cut must be gone. */
export function decideTruncate(context: DecisionContext, cut: Cut): void {
  const { state, journal } = context;
  const { pid, before, keptSinceUs } = cut;
  const slot = state.slotOf(pid);
  // A compressed block may have grown when its erased messages were blanked.
  const bytes = Math.min(cut.bytes, state.partitions.retainedBytes[slot]);
  for (const group of state.queueOfSlot(slot).subscriptions) release(context, group, slot, cut);
  eraseLinkTraces(context, state.queueOfSlot(slot), [pid]);
  journal.truncated({ pid, before });
  const records = before - state.partitions.logStart[slot];
  if (records > 0) journal.logStart({ pid, logStart: before, records, bytes, keptSinceUs });
}

/** Ends the group's redrives before the cut, and its wait to retry such a record. A lease at its position runs out, as under retention. */
function release(context: DecisionContext, group: Subscription, slot: number, { pid, before }: Cut): void {
  const { state, journal, nowUs } = context;
  const { cursors, revisits } = state;
  const row = cursors.find(state.partitions.firstCursor[slot], group.number);
  if (row < 0 || !cursors.isPlaced(row)) return;
  const isCut = cursors.claim[row] >= 0 && currentRecord(state, group, row, nowUs) < before;
  if (isCut && !(cursors.hasLiveLease(row, nowUs) && cursors.isClaimedAtPosition(row)))
    decideTryNow(context, group, slot);
  if (!revisits.lettersOf(group.number, pid).some((offset) => offset < before)) return;
  const next = revisits.next(group.number, pid);
  const replay = revisits.isLetter(next) ? null : { from: revisits.fromOf(next), to: revisits.toOf(next) };
  const cursor = { pid, subscription: group.number };
  // Dropping also ends a replay, which is to go on.
  journal.revisit({ ...cursor, change: 'dropped', from: 0, to: before - 1 });
  if (replay !== null) journal.revisit({ ...cursor, change: 'range', ...replay });
  else writeCursor(context, cursors.read(row, pid, new CursorRecord()), 'stay');
}
