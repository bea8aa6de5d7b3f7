/** Why a group has not acked the next message of a partition: the holds that apply (core/readiness/holds.ts), and a verdict. */

import { limits, type Verdict } from '@lanemq/protocol';
import { defaultGroup, type Head, type HoldKind, holds, nextRecord, type Subscription } from '../../core/mod.ts';
import { filterView, inflowOf } from '../../runtime/links/route-views.ts';
import type { Session } from '../../runtime/loop/session.ts';
import { headOf, holdsOn, isHealthyJob, standingOf } from '../../runtime/reads/group-standing.ts';
import { explanations, type Lane, waitForWorker } from './explanations.ts';
import type { ReasonView, StandingView } from './views.ts';

const usPerSecond = 1_000_000;

const resolveOrder = Object.keys(explanations) as HoldKind[];

/** What only the blocks know. Undefined = it has to be looked up on disk. */
export interface BlockFacts {
  /** Stamp of the record at an offset; 0 = not known, and not looked up. */
  stampAt(slot: number, offset: number): number | undefined;
  /** Offset of the first record with this stamp or a later one. */
  firstFrom(slot: number, stampUs: number): number | undefined;
  /** True while the bucket cannot be read, if a stamp of 0 then means that the record is stored there. */
  readonly isBucketUnreadable?: boolean;
}

/** Undefined when a stamp has to be looked up first. */
export function viewStanding(
  session: Session,
  facts: BlockFacts,
  subscription: Subscription,
  slot: number,
): StandingView | undefined {
  const { state, schedule } = session;
  const { queue, group } = subscription;
  const pid = state.partitions.pid[slot];
  let isKnown = true;
  const stampOf = (place: number, offset: number): number => {
    const stampUs = facts.stampAt(place, offset);
    if (stampUs === undefined) isKnown = false;
    return stampUs ?? 0;
  };
  const standing = standingOf(state, schedule.nowUs, stampOf, queue, subscription, slot);
  const head = headOf(session, subscription, slot, stampOf);
  if (!findStart(head, facts)) return undefined;
  const inflow = inflowOf(queue);
  // Without their sources, the remaining links have no payloads, and the next pop skips them.
  const hasWork = head.isLeased
    ? standing.pending + standing.processing > 0
    : head.skipRemoved().hasWork && inflow !== 'sources_deleted';
  const offset = hasWork ? deliveredOffset(head) : -1;
  const stampUs = hasWork ? stampOf(slot, offset) : 0;
  const lane = { session, head, standing, offset, stampUs };
  const reasons = hasWork ? reasonsOf(lane, facts.isBucketUnreadable === true && stampUs === 0) : [];
  if (!isKnown) return undefined;
  const isCutOff = inflow === 'sources_deleted' || session.backfills.errorOf(queue) !== undefined;
  const idle = isCutOff ? 'stuck' : inflow === undefined ? 'caught_up' : 'waits';
  // A group with conflation passes over the records before its head.
  const isAtOffset = subscription.conflation || !head.isRevisit;
  const unsettled = isAtOffset
    ? state.partitions.nextOffset[slot] - offset - state.due.cancelledIn(pid, offset + 1, Number.POSITIVE_INFINITY)
    : standing.pending + standing.processing;
  const isTried = hasWork && head.row >= 0 && !isHealthyJob(session, head.row);
  const triedSinceUs = isTried ? schedule.notes.triedSinceUs(head.row, () => stampUs) : 0;
  const verdict = hasWork ? verdictOf(schedule.nowUs, reasons, triedSinceUs) : idle;
  return {
    group,
    ...(queue.isTaskQueue && group === defaultGroup && { runsJobs: true }),
    ...(inflow && { inflow }),
    ...(queue.group !== null && { filter: { ...filterView(queue), partitionId: String(pid) } }),
    verdict,
    ...(verdict === 'stuck' && triedSinceUs > 0 && { triedSinceUs }),
    reasons,
    head: offset,
    behind: hasWork ? Math.max(0, unsettled - 1) : 0,
    headUs: stampUs,
    headAgeUs: stampUs > 0 ? state.timeline.ageOf(stampUs, schedule.nowUs) : 0,
    deadLetters: state.deadLetters.countOfPid(pid, group),
  };
}

/** Finds the first message of a group that begins in the middle of the partition. False: that needs the disk. */
function findStart(head: Head, facts: BlockFacts): boolean {
  const { subscription, slot, hasWork, isExact } = head;
  const first = hasWork && !isExact && subscription.registered ? facts.firstFrom(slot, subscription.sinceUs) : 0;
  head.offset = Math.max(head.offset, first ?? 0);
  head.isExact = true;
  return first !== undefined;
}

/** With conflation, the group gets a later message than the first one. */
function deliveredOffset({ state, subscription, row, offset, nowUs }: Head): number {
  return row >= 0 && state.cursors.isPlaced(row)
    ? Math.max(offset, nextRecord(state, subscription, row, nowUs))
    : offset;
}

/** @param isUnreadable the message is in the bucket, which cannot be read, whether or not a pop has tried */
function reasonsOf(lane: Lane, isUnreadable: boolean): ReasonView[] {
  const { session, head, standing } = lane;
  const kinds = new Set(holdsOn(session, head).filter((kind) => holds[kind].endedBy !== 'worker'));
  if (isUnreadable && !kinds.has('damaged')) kinds.add('bucket_unreadable');
  const isReady = kinds.size === 0;
  // Failures are told even when their wait is over.
  if (standing.retryCount + standing.lostCount > 0) kinds.add('retrying');
  // Nothing else matters while a worker has the message, except what would outlast its lease.
  const isTold = (kind: HoldKind): boolean => !head.isLeased || kind === 'leased' || holds[kind].endedBy === 'operator';
  const reasons = resolveOrder
    .filter((kind) => kinds.has(kind) && isTold(kind))
    .map((kind) => explanations[kind](lane));
  if (!isReady) return reasons;
  const wait = waitForWorker(lane);
  return wait.kind === 'no_worker' ? [wait, ...reasons] : [...reasons, wait];
}

function verdictOf(nowUs: number, reasons: readonly ReasonView[], triedSinceUs: number): Verdict {
  const isLong = (sinceUs: number): boolean => sinceUs > 0 && nowUs - sinceUs > limits.stuckAfterSeconds * usPerSecond;
  const isStuck = ({ kind, sinceUs, untilUs }: ReasonView): boolean => {
    if (kind === 'no_worker' || kind === 'in_line') return kind === 'no_worker';
    return holds[kind].endedBy === 'operator' ? untilUs === 0 : holds[kind].endedBy === 'bucket' && isLong(sinceUs);
  };
  if (reasons.some(isStuck) || isLong(triedSinceUs)) return 'stuck';
  return reasons[0].kind === 'leased' || reasons[0].kind === 'in_line' ? 'moving' : 'waits';
}

const rank: Readonly<Record<Verdict, number>> = { stuck: 0, waits: 1, moving: 2, caught_up: 3 };

/** The standing with the most trouble first; of equal ones that with the oldest head. */
export function byTrouble(a: StandingView, b: StandingView): number {
  return rank[a.verdict] - rank[b.verdict] || b.headAgeUs - a.headAgeUs;
}
