/** Finds the partitions of a group that need an operator, the bucket or a worker, and those whose message fails or hangs. */
import { limits } from '@lanemq/protocol';
import { type EndedBy, firstInLine, type HoldKind, popHolds, type Subscription, waitsUntilUs } from '../../core/mod.ts';
import type { Session } from '../../runtime/loop/session.ts';
import { comparedPerRow, walkStepRows } from '../../runtime/loop/walk.ts';
import { headOf, holdsOn, isHealthyJob, triedSince } from '../../runtime/reads/group-standing.ts';
import { hasWorker } from './explanations.ts';

const usPerSecond = 1_000_000;

/** A partition that may be held, and since when; null = one more was looked at, and is not. */
type Candidate = readonly [slot: number, sinceUs: number] | null;

interface Search {
  /** Includes every partition of the group to which the hold applies, without a walk while it applies to none. */
  candidates(session: Session, subscription: Subscription): Iterable<Candidate>;
  /** It may apply to a whole queue, so the search ends when the page is full. */
  readonly isWide?: true;
}

const searches: Readonly<Record<EndedBy<'operator' | 'bucket'>, Search>> = {
  partition_paused: {
    *candidates({ state }, { queue }) {
      for (const [pid, pausedAtUs] of state.pausedPartitions) {
        const slot = state.slotOf(pid);
        yield slot >= 0 && state.queueOfSlot(slot) === queue ? [slot, pausedAtUs] : null;
      }
    },
  },
  damaged: {
    *candidates({ state: { cursors }, schedule }, { number }) {
      for (const [row, { sinceUs }] of schedule.damage)
        yield cursors.subscription[row] === number ? [cursors.slot[row], sinceUs] : null;
    },
  },
  bucket_unreadable: {
    *candidates(session, subscription) {
      const { loader, schedule, state } = session;
      const sinceUs = loader.outageSinceUs;
      for (const slot of sinceUs === 0 ? [] : slotsOf(session, subscription)) {
        const condition = state.cursors.readiness[schedule.rowOf(subscription, slot)];
        yield condition === popHolds.bucket_unreadable.condition ? [slot, sinceUs] : null;
      }
    },
  },
  queue_paused: {
    candidates: (session, subscription) => allSince(session, subscription, subscription.queue.pausedAtUs),
    isWide: true,
  },
  group_paused: {
    candidates: (session, subscription) => allSince(session, subscription, subscription.pausedAtUs),
    isWide: true,
  },
  account_paused: {
    *candidates(session, subscription) {
      const { accounts } = session.schedule;
      const { records } = subscription.queue.base.accountOverrides;
      const line = accounts.lineOf(subscription);
      const pausedAt = new Map<number, number>();
      for (const { account, pausedAtUs } of records.values()) {
        const row = pausedAtUs > 0 ? (line?.table.named(account) ?? -1) : -1;
        if (row >= 0) pausedAt.set(row, pausedAtUs);
        yield null;
      }
      for (const slot of pausedAt.size === 0 ? [] : slotsOf(session, subscription)) {
        const sinceUs = pausedAt.get(accounts.accountOf(slot));
        yield sinceUs === undefined ? null : [slot, sinceUs];
      }
    },
    isWide: true,
  },
};

const searchedKinds = Object.keys(searches) as (keyof typeof searches)[];

function* slotsOf({ state }: Session, subscription: Subscription): Generator<number> {
  const { queue } = subscription;
  if (subscription.pending() === 0 && subscription.isCountExact) return;
  // Partitions may be deleted between two steps, so the walk finds its place by pid.
  for (let index = 0, pid = 0; index < queue.slotCount;) {
    pid = state.partitions.pid[queue.slots[index]];
    yield queue.slots[index];
    const isInPlace = index < queue.slotCount && state.partitions.pid[queue.slots[index]] === pid;
    index = isInPlace ? index + 1 : state.slotIndexAfter(queue, pid);
  }
}

function* allSince(session: Session, subscription: Subscription, sinceUs: number): Generator<Candidate> {
  if (sinceUs > 0) for (const slot of slotsOf(session, subscription)) yield [slot, sinceUs];
}

/** The first of the searched holds that applies. A partition is found under that one alone. */
export function searchedHoldOn(session: Session, subscription: Subscription, slot: number): HoldKind | undefined {
  const head = headOf(session, subscription, slot).skipRemoved();
  const kinds = head.hasWork ? holdsOn(session, head) : [];
  return searchedKinds.find((kind) => kinds.includes(kind));
}

/** Calls `found` for the partitions that a searched hold applies to. Returns false if it left some out. */
export function* findHeld(
  session: Session,
  subscription: Subscription,
  limit: number,
  found: (slot: number, sinceUs: number) => void,
): Generator<number, boolean, undefined> {
  let isComplete = true;
  let looked = 0;
  for (const kind of searchedKinds) {
    let count = 0;
    for (const candidate of searches[kind].candidates(session, subscription)) {
      if (!session.state.subscriptions.has(subscription.number)) return true;
      if (candidate !== null && searchedHoldOn(session, subscription, candidate[0]) === kind) {
        if (searches[kind].isWide && count++ === limit) {
          isComplete = false;
          break;
        }
        found(...candidate);
      }
      looked += candidate === null ? 1 / comparedPerRow : 1;
      if (looked < walkStepRows) continue;
      yield looked;
      looked = 0;
    }
  }
  if (looked > 0) yield looked;
  return isComplete;
}

/** The first partitions that are ready for a group without a worker, unless their message is in trouble. */
export function unattended(
  session: Session,
  subscription: Subscription,
  limit: number,
): { slots: number[]; isComplete: boolean } {
  if (hasWorker(session, subscription)) return { slots: [], isComplete: true };
  const { schedule } = session;
  const { slots, total } = firstInLine(schedule, subscription, limit, walkStepRows);
  return {
    slots: slots.filter((slot) => !isInTrouble(session, schedule.rowOf(subscription, slot))),
    isComplete: total === slots.length,
  };
}

/** True when the message at the head of a cursor failed before, was lost before, is deferred, or is tried for too long. */
export function isInTrouble(session: Session, row: number): boolean {
  const { schedule, state } = session;
  const { cursors } = state;
  const claim = row < 0 ? -1 : cursors.claim[row];
  const { nowUs } = schedule;
  if (claim < 0) return false;
  if (cursors.retryCount[claim] > 0 || cursors.lostCount[claim] > 0 || cursors.attemptCount[claim] > 1) return true;
  const subscription = state.subscriptionOf(row);
  if (subscription !== undefined && !cursors.hasLiveLease(row, nowUs)) {
    return waitsUntilUs(subscription.queue, cursors, claim, cursors.committed[row] + 1) > nowUs;
  }
  const triedSinceUs = isHealthyJob(session, row) ? 0 : triedSince(session, row);
  return triedSinceUs > 0 && nowUs - triedSinceUs > limits.stuckAfterSeconds * usPerSecond;
}
