/**
 * Everything that keeps a group from getting the next message of a partition. Pops, `why`, the stuck list, metrics and
 * alerts are derived from these tables. A new hold does not compile until features/diagnostics/explanations.ts has it.
 */
import type { AccountLine } from '../accounts/account-line.ts';
import { waitsUntilUs } from '../decisions/retry-policy.ts';
import type { BrokerState } from '../state/broker-state.ts';
import { type LeaseGate, leaseRoom, singleShard } from '../state/limit-gate.ts';
import type { Queue, Subscription } from '../state/queue.ts';
import { readiness } from './conditions.ts';
import type { Head, StampOf } from './head.ts';
import { allowedFromUs } from './rate-limiter.ts';
import { rateAllowance, throttledUntilUs } from './rates.ts';

interface Hold {
  /** More workers help only with `worker`. Partitions that wait for `operator` or `bucket` are in the stuck list. */
  readonly endedBy: 'time' | 'ack' | 'worker' | 'operator' | 'bucket';
}

/** Holds all partitions of a group. */
export interface GroupHold extends Hold {
  /** Partitions that it still lets the group claim. It applies below 1. Infinity: the settings do not ask for this hold. */
  room(subscription: Subscription, nowUs: number, gate: LeaseGate): number;
  /** When waiting pops are woken, if time ends it. */
  untilUs?(subscription: Subscription): number;
}

/** Like a `GroupHold`, for the partitions of one account. */
interface AccountHold extends Hold {
  room(line: Pick<AccountLine, 'table' | 'allowance'>, account: number, leased: number, nowUs: number): number;
  untilUs?(line: AccountLine, account: number): number;
}

/** Holds one partition. */
interface PartitionHold extends Hold {
  /** It applies before this stamp. With Infinity, whatever ends it has to evaluate the cursor again. */
  untilUs(head: Head): number;
}

/** Only a pop can find it, because it depends on the block or the worker. The cursor then has a condition of its own. */
interface PopHold extends Hold {
  readonly condition: number;
}

const unlimited = Number.POSITIVE_INFINITY;
const indefinite = Number.POSITIVE_INFINITY;

/** The rate is first, so that a shard does not borrow a lease that it cannot use. */
export const groupHolds = {
  rate: {
    endedBy: 'time',
    room: rateAllowance,
    untilUs: ({ queue, rateFreeAtUs }) => allowedFromUs(queue.perSecondMax, rateFreeAtUs),
  },
  leased_partitions: { endedBy: 'ack', room: (subscription, _, gate) => leaseRoom(gate, subscription, 1) },
  group_paused: { endedBy: 'operator', room: ({ pausedAtUs }) => (pausedAtUs === 0 ? unlimited : 0) },
  queue_paused: { endedBy: 'operator', room: ({ queue }) => (queue.pausedAtUs === 0 ? unlimited : 0) },
} as const satisfies Record<string, GroupHold>;

export const accountHolds = {
  account_paused: {
    endedBy: 'operator',
    room: ({ table }, account) => (table.rulesOf(account).isPaused ? 0 : unlimited),
  },
  account_leased_partitions: {
    endedBy: 'ack',
    room: ({ table }, account, leased) => (table.rulesOf(account).maxLeasedPartitions || unlimited) - leased,
  },
  account_rate: {
    endedBy: 'time',
    room: (line, account, _, nowUs) => line.allowance(account, nowUs),
    untilUs: (line, account) => line.allowedFromUs(account),
  },
} as const satisfies Record<string, AccountHold>;

export const partitionHolds = {
  leased: { endedBy: 'ack', untilUs: (head) => (head.isLeased ? head.state.cursors.expiresAtUs[head.claim] + 1 : 0) },
  retrying: { endedBy: 'time', untilUs: (head) => (head.claim >= 0 && hasFailed(head) ? retryAtUs(head) : 0) },
  deferred: {
    endedBy: 'time',
    untilUs: (head) => (head.claim >= 0 && !hasFailed(head) && !isSuspended(head) ? retryAtUs(head) : 0),
  },
  suspended: { endedBy: 'time', untilUs: (head) => (head.claim >= 0 && isSuspended(head) ? retryAtUs(head) : 0) },
  delayed: {
    endedBy: 'time',
    untilUs: ({ state, subscription: { queue }, slot, offset, stampOf, nowUs, isRevisit }) =>
      queue.holds && !isRevisit ? delayedUntilUs(state, queue, slot, offset, stampOf, nowUs) : 0,
  },
  due: { endedBy: 'time', untilUs: dueAtUs },
  throttled: {
    endedBy: 'time',
    untilUs: ({ state, subscription, row }) => (row < 0 ? 0 : throttledUntilUs(state, subscription, row)),
  },
  partition_paused: {
    endedBy: 'operator',
    untilUs: ({ state: { pausedPartitions, partitions }, slot }) =>
      pausedPartitions.size > 0 && pausedPartitions.has(partitions.pid[slot]) ? indefinite : 0,
  },
  damaged: { endedBy: 'operator', untilUs: (head) => (head.damage.size > 0 && isDamaged(head) ? indefinite : 0) },
} as const satisfies Record<string, PartitionHold>;

export const popHolds = {
  bucket_unreadable: { endedBy: 'bucket', condition: readiness.unread },
  suspect: { endedBy: 'worker', condition: readiness.skipped },
} as const satisfies Record<string, PopHold>;

export const holds = { ...groupHolds, ...accountHolds, ...partitionHolds, ...popHolds };

export type HoldKind = keyof typeof holds;

/** The kinds of holds that one of `Ends` ends. */
export type EndedBy<Ends extends Hold['endedBy']> = {
  [Kind in HoldKind]: (typeof holds)[Kind]['endedBy'] extends Ends ? Kind : never;
}[HoldKind];

export const groupHoldList: readonly GroupHold[] = Object.values(groupHolds);
export const accountHoldList: readonly AccountHold[] = Object.values(accountHolds);
export const partitionHoldList: readonly PartitionHold[] = Object.values(partitionHolds);

/** True when a limit may come to hold the whole group. */
export function hasLimits(subscription: Subscription): boolean {
  return groupHoldList.some(
    (hold) => hold.endedBy !== 'operator' && hold.room(subscription, 0, singleShard) < unlimited,
  );
}

/** The names of the holds of a table that apply. */
export function kindsIn<Kind extends HoldKind, Entry>(
  table: Readonly<Record<Kind, Entry>>,
  applies: (hold: Entry) => boolean,
): Kind[] {
  return (Object.keys(table) as Kind[]).filter((kind) => applies(table[kind]));
}

/** A lease that is still in the cursor has expired. */
function hasFailed({ state: { cursors }, claim }: Head): boolean {
  return cursors.retryCount[claim] + cursors.lostCount[claim] > 0 || cursors.leaseStamp[claim] !== 0;
}

function isSuspended({ state, claim }: Head): boolean {
  return state.cursors.isSuspension(claim);
}

function retryAtUs({ state, subscription, claim, claimedOffset }: Head): number {
  return waitsUntilUs(subscription.queue, state.cursors, claim, claimedOffset);
}

/** Stamp from which `delayedProcessing` and `windowBuffer` let the message at `offset` be delivered. */
export function delayedUntilUs(
  state: BrokerState,
  { windowUs, delayUs }: Queue,
  slot: number,
  offset: number,
  stampOf: StampOf,
  nowUs: number,
): number {
  const newestUs = state.partitions.lastStampUs[slot];
  let untilUs = windowUs > 0 ? newestUs + windowUs : 0;
  // Queen MQ counts the window from the oldest pending message.
  if (untilUs > nowUs && state.isQueenMode) untilUs = stampOf(slot, offset) + windowUs;
  // A block that is not in memory counts as old, and is checked when it is claimed.
  return delayUs > 0 && newestUs + delayUs > nowUs ? Math.max(untilUs, stampOf(slot, offset) + delayUs) : untilUs;
}

/** A message that expires before it is due holds its partition only until then. */
function dueAtUs({ state, subscription, slot, offset, nowUs, isExact, isRevisit }: Head): number {
  const { due, partitions, timeline } = state;
  const row = due.size > 0 && isExact && !isRevisit ? due.find(partitions.pid[slot], offset) : -1;
  if (row < 0 || !due.isWaiting(row, nowUs)) return 0;
  const { lifetimeUs } = subscription.queue;
  return Math.min(due.dueUsOf(row), lifetimeUs > 0 ? timeline.expiresAt(due.stampOf(row), lifetimeUs) : indefinite);
}

function isDamaged({ state, damage, subscription, row, offset, isRevisit }: Head): boolean {
  const records = damage.get(row);
  if (records === undefined || offset > records.to) return false;
  // A group that conflates, or that has no position yet, may need a later message than the one at `offset`.
  return offset >= records.from || (!isRevisit && (subscription.conflation || !state.cursors.isPlaced(row)));
}
