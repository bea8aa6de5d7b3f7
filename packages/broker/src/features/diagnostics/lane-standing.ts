/**
 * Why a group has not settled the next message of a partition: a verdict, and the reasons, the one to clear first at the
 * head. The same rules decide what a pop gets (core/decisions/pop.ts, core/readiness/schedule.ts); the simulation compares
 * both.
 */

import { accountOf, limits, type Verdict } from '@lanemq/protocol';
import {
  type BrokerState,
  CursorRecord,
  currentRecord,
  cursorBit,
  isKnown,
  mayCrashWorker,
  namesakeIn,
  nextRecord,
  type PauseTerms,
  partitionRate,
  type Subscription,
  waitsUntilUs,
} from '../../core/mod.ts';
import { filterView, inflowOf } from '../../runtime/links/route-views.ts';
import type { Session } from '../../runtime/loop/session.ts';
import { blocksOf, boundsOf, type GroupStanding, standingOf, triedSince } from '../../runtime/reads/group-standing.ts';
import type { ReasonView, StandingView } from './views.ts';

const usPerSecond = 1_000_000;

/** A group whose last pop is not older than this has a worker, although none waits at this moment. */
const workerSeenUs = 60 * usPerSecond;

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
  const { nowUs } = schedule;
  const { queue, group } = subscription;
  const { partitions, cursors, deadLetters } = state;
  const pid = partitions.pid[slot];
  let isKnown = true;
  const stampOf = (place: number, offset: number): number => {
    const stampUs = facts.stampAt(place, offset);
    if (stampUs === undefined) isKnown = false;
    return stampUs ?? 0;
  };
  const standing = standingOf(state, nowUs, stampOf, queue, subscription, slot);
  const row = cursors.find(partitions.firstCursor[slot], subscription.number);
  const inflow = inflowOf(queue);
  // Without their sources, the remaining links have no payloads, and the next pop skips them.
  let unsettled = inflow === 'sources_deleted' && standing.lease === null ? 0 : standing.pending + standing.processing;
  let head = -1;
  if (unsettled > 0) {
    head = isPlaced(state, row) ? nextRecord(state, subscription, row, nowUs) : standing.committed + 1;
  }
  if (head >= 0 && !isPlaced(state, row) && subscription.registered && subscription.mode !== 'all') {
    // The group begins in the middle of the partition.
    const first = facts.firstFrom(slot, subscription.sinceUs);
    if (first === undefined) return undefined;
    head = Math.max(head, first);
    unsettled = partitions.nextOffset[slot] - head;
  }
  const headUs = head < 0 ? 0 : stampOf(slot, head);
  if (!isKnown) return undefined;
  const letters = deadLetters.countOfPid(pid, group);
  const isUnread = (row >= 0 && schedule.isUnread(row)) || (facts.isBucketUnreadable === true && headUs === 0);
  const reasons = head < 0 ? [] : reasonsOf(session, subscription, slot, row, standing, head, headUs, isUnread);
  const isCutOff = inflow === 'sources_deleted' || session.backfills.errorOf(queue) !== undefined;
  const idle = isCutOff ? 'stuck' : inflow === undefined ? 'caught_up' : 'waits';
  return {
    group,
    ...(inflow && { inflow }),
    ...(queue.group !== null && { filter: { ...filterView(queue), partitionId: String(pid) } }),
    verdict: head < 0 ? idle : verdictOf(session, reasons, row, headUs),
    reasons,
    head,
    // A group with conflation passes over the records before its head.
    behind: Math.max(0, (subscription.conflation ? partitions.nextOffset[slot] - head : unsettled) - 1),
    headUs,
    headAgeUs: headUs > 0 ? state.timeline.ageOf(headUs, nowUs) : 0,
    deadLetters: letters,
  };
}

function isPlaced({ cursors }: BrokerState, row: number): boolean {
  return row >= 0 && (cursors.flags[row] & cursorBit.placed) !== 0;
}

function reasonsOf(
  session: Session,
  subscription: Subscription,
  slot: number,
  row: number,
  standing: GroupStanding,
  head: number,
  headUs: number,
  isUnread: boolean,
): ReasonView[] {
  const { state, schedule } = session;
  const { nowUs, notes } = schedule;
  const { queue } = subscription;
  // The terms of a pause are kept with the partition that clients name.
  const named = namesakeIn(state, queue.base, slot);
  const pauses = pausesOf(state, subscription, named < 0 ? slot : named);
  const { lease } = standing;
  const worker = row < 0 ? null : notes.workerOf(row);
  const who = { consumer: worker?.consumer ?? null, address: worker?.address ?? null };
  const lastError = row < 0 ? null : notes.errorOf(row);
  if (lease !== null) {
    const { from, end: to, stampUs, expiresAtUs } = lease;
    const attempt = standing.attemptCount || null;
    const times = { sinceUs: stampUs, untilUs: expiresAtUs };
    return [{ kind: 'leased', ...times, ...who, from, to, attempt, lastError }, ...pauses];
  }
  const reasons: ReasonView[] = [...pauses];
  const failures = standing.retryCount + standing.lostCount;
  const offset = isPlaced(state, row) ? currentRecord(state, subscription, row, nowUs) : head;
  if (standing.heldUntilUs > 0 && failures === 0) {
    reasons.push({ kind: 'deferred', sinceUs: 0, untilUs: standing.heldUntilUs, offset, lastError });
  } else if (failures > 0) {
    reasons.push({
      kind: 'retrying',
      sinceUs: notes.triedSinceUs(row, () => headUs),
      untilUs: standing.heldUntilUs,
      ...who,
      offset,
      failures,
      failuresMax: standing.retriesMax === null ? null : standing.retriesMax + 1,
      lastError,
    });
  }
  const damage = row < 0 ? undefined : schedule.damage.get(row);
  if (damage !== undefined) reasons.push({ kind: 'damaged', ...damage, untilUs: 0 });
  else if (isUnread) {
    reasons.push({ kind: 'bucket_unreadable', sinceUs: session.loader.outageSinceUs, untilUs: 0, offset: head });
  }
  const isAgain = standing.comesAgain(head);
  if (!isAgain && state.due.size > 0) {
    const due = state.due.find(state.partitions.pid[slot], head);
    // An expired record holds up nothing: the next pop passes it.
    const expiredBeforeUs = state.timeline.expiredBefore(queue.lifetimeUs, nowUs);
    if (due >= 0 && state.due.isWaiting(due, nowUs) && state.due.stampOf(due) >= expiredBeforeUs) {
      reasons.push({ kind: 'due', sinceUs: headUs, untilUs: state.due.dueUsOf(due), offset: head, option: null });
    }
  }
  if (!isAgain && standing.delayedUntilUs > nowUs) {
    const windowFromUs = state.isQueenMode ? headUs : state.partitions.lastStampUs[slot];
    const isWindow = queue.windowUs > 0 && windowFromUs + queue.windowUs > nowUs;
    const option = isWindow ? 'windowBuffer' : 'delayedProcessing';
    reasons.push({ kind: 'delayed', sinceUs: headUs, untilUs: standing.delayedUntilUs, offset: head, option });
  }
  if (standing.throttledUntilUs > 0) {
    const limit = partitionRate(state, queue, slot);
    reasons.push({ kind: 'throttled', sinceUs: 0, untilUs: standing.throttledUntilUs, limit });
  }
  reasons.push(...limitsOf(state, subscription, nowUs), ...accountLimitsOf(session, subscription, slot));
  const isReady = reasons.every(({ kind, untilUs }) => kind === 'retrying' && untilUs === 0);
  if (!isReady) return reasons;
  if (hasWorker(session, subscription)) {
    const lanesBefore = schedule.lanesBefore(subscription, slot, row);
    const { outrankedBy } = subscription;
    const suspect = isSuspect(state, subscription, row, standing);
    const causes = {
      ...(outrankedBy && isKnown(session.context, outrankedBy) && { outrankedBy }),
      ...(suspect && { suspect }),
    };
    return [...reasons, { kind: 'in_line', sinceUs: 0, untilUs: 0, lanesBefore, ...causes }];
  }
  return [{ kind: 'no_worker', sinceUs: subscription.lastPopUs, untilUs: 0 }, ...reasons];
}

function isSuspect(state: BrokerState, { queue }: Subscription, row: number, standing: GroupStanding): boolean {
  if (row < 0 || standing.attemptCount === 0) return false;
  const record = new CursorRecord();
  state.cursors.read(row, state.partitions.pid[state.cursors.slot[row]], record);
  // The cursor counts an expired lease only at the next pop.
  record.lostCount = standing.lostCount;
  return mayCrashWorker(queue, record);
}

function pausesOf(state: BrokerState, subscription: Subscription, slot: number): ReasonView[] {
  const { queue } = subscription;
  const pid = state.partitions.pid[slot];
  const pauses: ReasonView[] = [];
  const add = (
    kind: 'queue_paused' | 'group_paused' | 'partition_paused' | 'account_paused',
    sinceUs: number,
    terms: PauseTerms | null,
  ): void => {
    if (sinceUs === 0) return;
    const untilTimeUs = terms?.untilTimeUs ?? 0;
    const untilUs = untilTimeUs === 0 ? 0 : state.timeline.stampFrom(untilTimeUs);
    pauses.push({ kind, sinceUs, untilUs, by: terms?.by || null, reason: terms?.reason || null });
  };
  add('queue_paused', queue.pausedAtUs, queue.pauseTerms);
  add('group_paused', subscription.pausedAtUs, subscription.pauseTerms);
  add('partition_paused', state.pausedPartitions.get(pid) ?? 0, state.partitionPauseTerms.get(pid) ?? null);
  const { records } = queue.base.accountOverrides;
  const account =
    records.size === 0 ? undefined : records.get(accountOf(state.partitions.nameText(slot), queue.accountSeparator));
  add('account_paused', account?.pausedAtUs ?? 0, account?.pauseTerms ?? null);
  return pauses;
}

function accountLimitsOf(
  { schedule: { accounts, nowUs } }: Session,
  subscription: Subscription,
  slot: number,
): ReasonView[] {
  const line = accounts.lineOf(subscription);
  if (line === undefined) return [];
  const account = accounts.accountIn(line, slot);
  const { maxLeasedPartitions, maxPerSecond } = line.table.rulesOf(account);
  return line.blocksOf(account, nowUs).flatMap((kind): ReasonView[] => {
    if (kind === 'account_paused') return [];
    if (kind === 'account_rate')
      return [{ kind, sinceUs: 0, untilUs: line.allowedFromUs(account), limit: maxPerSecond, used: null }];
    return [{ kind, sinceUs: 0, untilUs: 0, limit: maxLeasedPartitions, used: line.shares.leases[account] }];
  });
}

function limitsOf(state: BrokerState, subscription: Subscription, nowUs: number): ReasonView[] {
  const { queue } = subscription;
  const bounds = boundsOf(queue, subscription, nowUs);
  if (bounds === null) return [];
  const reasons: ReasonView[] = [];
  for (const kind of blocksOf(state, queue, subscription, null, nowUs)) {
    const times = { sinceUs: 0, untilUs: 0 };
    if (kind === 'leased_partitions') {
      reasons.push({ kind, ...times, limit: bounds.maxLeasedPartitions, used: bounds.leasedPartitions });
    } else if (kind === 'rate') reasons.push({ kind, ...times, limit: bounds.maxPerSecond, used: null });
  }
  return reasons;
}

/** True when a worker of the group waits, holds a lease, or asked a moment ago. */
export function hasWorker(session: Session, subscription: Subscription): boolean {
  const { queue, group, lastPopUs, leasedPartitions } = subscription;
  if (leasedPartitions > 0) return true;
  if (lastPopUs > 0 && session.schedule.nowUs - lastPopUs < workerSeenUs) return true;
  return session.parkedPops.countOf(queue, group) > 0;
}

function verdictOf(session: Session, reasons: readonly ReasonView[], row: number, headUs: number): Verdict {
  const { nowUs, notes } = session.schedule;
  const isForEver = reasons.some(
    ({ kind, untilUs }) => kind === 'no_worker' || kind === 'damaged' || (kind.endsWith('_paused') && untilUs === 0),
  );
  const isLong = (sinceUs: number): boolean => sinceUs > 0 && nowUs - sinceUs > limits.stuckAfterSeconds * usPerSecond;
  const isLongOutage = reasons.some(({ kind, sinceUs }) => kind === 'bucket_unreadable' && isLong(sinceUs));
  if (isForEver || isLongOutage || (row >= 0 && isLong(notes.triedSinceUs(row, () => headUs)))) return 'stuck';
  const [first] = reasons;
  return first.kind === 'leased' || first.kind === 'in_line' ? 'moving' : 'waits';
}

const rank: Readonly<Record<Verdict, number>> = { stuck: 0, waits: 1, moving: 2, caught_up: 3 };

/** The standing with the most trouble first; of equal ones that with the oldest head. */
export function byTrouble(a: StandingView, b: StandingView): number {
  return rank[a.verdict] - rank[b.verdict] || b.headAgeUs - a.headAgeUs;
}

/** True when the record at the head of a claim failed before, was lost before, or is tried for too long. */
export function isInTrouble(session: Session, row: number): boolean {
  const { schedule, state } = session;
  const { cursors } = state;
  const claim = cursors.claim[row];
  const { nowUs } = schedule;
  if (cursors.retryCount[claim] > 0 || cursors.lostCount[claim] > 0 || cursors.attemptCount[claim] > 1) return true;
  const subscription = state.subscriptionOf(row);
  if (subscription !== undefined && !cursors.hasLiveLease(row, nowUs)) {
    return waitsUntilUs(subscription.queue, cursors, claim, cursors.committed[row] + 1) > nowUs;
  }
  const triedSinceUs = triedSince(session, row);
  return triedSinceUs > 0 && nowUs - triedSinceUs > limits.stuckAfterSeconds * usPerSecond;
}
