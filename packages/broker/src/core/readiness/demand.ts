/**
 * The work that waits for a worker: the partitions that pops could get now. The lines of the schedule are an upper
 * bound, because they have partitions that the walk over a backlog has not reached, and those with only cancelled or
 * expired messages. So their beginning is checked against the holds.
 */
import type { AccountLine } from '../accounts/account-line.ts';
import { type LeaseGate, singleShard } from '../state/limit-gate.ts';
import { type Subscription, usPerSecond } from '../state/queue.ts';
import { groupHoldList } from './holds.ts';
import type { Schedule } from './schedule.ts';

export interface Demand {
  /** Partitions that more workers would get. Exact unless there were too many to check. */
  readonly ready: number;
  /** Partitions that only a limit or a pause of the group or their account holds back. */
  readonly limited: number;
  /** Since when the oldest of the `ready` ones has waited for a worker, exact to a second; 0 = there is none. */
  readonly sinceUs: number;
}

/** Of more accounts than this, an evenly spaced sample is looked at. */
const accountsMax = 20_000;

/** @param steps partitions that are checked at most */
export function demandOf(
  schedule: Schedule,
  subscription: Subscription,
  steps: number,
  nowUs: number,
  gate: LeaseGate = singleShard,
): Demand {
  schedule.skipHeldBacklog(subscription, steps);
  const line = schedule.accounts.lineOf(subscription);
  const inLine =
    line === undefined ? ofLine(schedule, subscription, steps, nowUs) : ofAccounts(schedule, line, steps, nowUs);
  const room = roomOf(subscription, nowUs, gate);
  if (room === 0) subscription.heldAtUs = nowUs;
  const waiting = inLine.ready + subscription.skippedPartitions;
  const ready = Math.min(waiting, room);
  const sinceUs = ready === 0 || inLine.ready === 0 ? 0 : Math.max(inLine.sinceUs, subscription.heldAtUs);
  return { ready, limited: inLine.limited + waiting - ready, sinceUs };
}

/** Slots of the partitions that pops get first, at most `max`, and an upper bound of the number of all. */
export function firstInLine(
  schedule: Schedule,
  subscription: Subscription,
  max: number,
  steps: number,
): { readonly slots: number[]; readonly total: number } {
  const { nowUs } = schedule;
  if (roomOf(subscription, nowUs, singleShard) === 0) return { slots: [], total: 0 };
  schedule.skipHeldBacklog(subscription, steps);
  const { unwalked, filed, unchecked } = check(schedule, subscription, steps, nowUs);
  const slots = [...unwalked, ...filed];
  return { slots: slots.slice(0, max), total: slots.length + unchecked };
}

/** Partitions that the holds of the whole group let it claim. */
export function roomOf(subscription: Subscription, nowUs: number, gate: LeaseGate): number {
  return Math.max(0, Math.min(...groupHoldList.map((hold) => hold.room(subscription, nowUs, gate))));
}

/** The slots with a deliverable message at the beginning of the backlog and of the line. */
function check(schedule: Schedule, subscription: Subscription, steps: number, nowUs: number) {
  const { queue, placedFilled } = subscription;
  const isDeliverable = (slot: number): boolean => schedule.isDeliverable(subscription, slot, nowUs);
  const line = schedule.accounts.lineOf(subscription);
  const backlog = line === undefined ? schedule.backlogOf(subscription) : new Int32Array(0);
  const unwalked = Array.from(backlog.subarray(0, steps)).filter(
    (slot) => schedule.awaitsWalk(subscription, slot) && isDeliverable(slot),
  );
  const first = schedule.firstFiled(subscription, steps);
  // Until the walk has met a deliverable message, the rest of the backlog may have none.
  const restOfBacklog = unwalked.length === 0 ? 0 : Math.min(backlog.length - steps, queue.filledSlots - placedFilled);
  const restOfLine = first.length < steps ? 0 : (line?.claimable ?? schedule.lineOf(subscription).count) - steps;
  return {
    unwalked,
    filed: first.filter(isDeliverable),
    unchecked: Math.max(0, restOfBacklog) + Math.max(0, restOfLine),
  };
}

function ofLine(schedule: Schedule, subscription: Subscription, steps: number, nowUs: number): Demand {
  const { unwalked, filed, unchecked } = check(schedule, subscription, steps, nowUs);
  const line = schedule.lineOf(subscription);
  // Times before a restart are not known, nor those of partitions that the walk has not reached.
  const walkedUs = Math.max(schedule.builtAtUs, line.takenUs, subscription.createdAtUs);
  const sinceUs = unwalked.length > 0 && filed.length === 0 ? walkedUs : line.oldestSecond() * usPerSecond;
  return { ready: unwalked.length + filed.length + unchecked, limited: 0, sinceUs };
}

function ofAccounts(schedule: Schedule, line: AccountLine, steps: number, nowUs: number): Demand {
  const { servable } = line.shares;
  const stride = Math.ceil(servable.length / accountsMax);
  let [ready, empty, second, stepsLeft] = [0, 0, Number.POSITIVE_INFINITY, steps];
  for (let place = 0; place < servable.length; place += stride) {
    const account = servable[place];
    const checked = line.ready.first(account, stepsLeft);
    const without = checked.filter(
      (row) => !schedule.isDeliverable(line.subscription, schedule.slotOf(row), nowUs),
    ).length;
    const own = Math.min(line.ready.counts[account] - without, line.roomOf(account, nowUs));
    if (own > 0) second = Math.min(second, line.waitingSinceSecond(account));
    ready += own * stride;
    empty += without;
    stepsLeft -= checked.length;
  }
  return { ready, limited: Math.max(0, line.ready.total - empty - ready), sinceUs: second * usPerSecond };
}
