/**
 * Removes expired records from partitions. Only whole appends are removed, oldest first, by the stamp of the append:
 *
 *   retentionSeconds            older appends, consumed or not       } when retentionEnabled
 *   completedRetentionSeconds   older appends all groups consumed    }
 *   forgetAfterSeconds          the same, but that long after they were consumed: see ../jobs/forgetting.ts
 *   maxWaitTimeSeconds          older appends, leased or not
 *
 * Offsets never change: a removal moves the start of the partition. Records of dead letters stay readable.
 */

import { lastJobOffset } from '../job-options/job-progress.ts';
import { endedThrough } from '../jobs/forgetting.ts';
import { awaitedNameBytes } from '../kinds/awaited-names.ts';
import { mayRaiseFormat, raiseFormat } from '../kinds/data-format.ts';
import { dutiesOf } from '../kinds/state-kinds.ts';
import { heldSinceUs } from '../links/holds.ts';
import type { OriginPlace } from '../links/link-records.ts';
import { throttledUntilUs } from '../readiness/rates.ts';
import type { SubscriptionRecord } from '../record-kinds.ts';
import type { BrokerState } from '../state/broker-state.ts';
import { cursorBit } from '../state/cursor-table.ts';
import type { Queue, Subscription } from '../state/queue.ts';
import type { DecisionContext } from './decision.ts';
import { type Refusal, refusal } from './outcomes.ts';
import { forgetProgress } from './results.ts';

const partitionRows = dutiesOf('partitionDeletion');
/** Bounds `droppedNameHashes`, which is part of the group's record. */
const droppedNamesMax = 32;
/** Half of what a Set can hold. */
const awaitedNamesMax = 2 ** 23;
/** Of a queue that is being spread. Each shard writes them all in one entry. */
const portableNamesMax = 100_000;

/** The rule by which appends of a partition expire now. One object, reused for every partition. */
export interface ExpiryRule {
  /** Appends stamped before this expire. */
  ageBeforeUs: number;
  /** Appends stamped before this expire if all groups consumed them. That is decided by the next two fields: */
  completedBeforeUs: number;
  /** groups with a position consumed up to this offset; −1 = no group has a position; */
  completedThrough: number;
  /** groups without a position here consumed only appends stamped before this. */
  completedUntilUs: number;
}

const rule: ExpiryRule = { ageBeforeUs: 0, completedBeforeUs: 0, completedThrough: -1, completedUntilUs: 0 };

export function expiryRule(
  { state, schedule, nowUs }: DecisionContext,
  queue: Queue,
  slot: number,
): Readonly<ExpiryRule> {
  rule.ageBeforeUs = state.timeline.expiredBefore(queue.ageUs, nowUs);
  rule.completedBeforeUs = state.timeline.expiredBefore(queue.keptFinishedUs, nowUs);
  rule.completedThrough = -1;
  rule.completedUntilUs = Number.POSITIVE_INFINITY;
  if (queue.keptFinishedUs > 0) {
    rule.completedUntilUs = Math.min(completedRule(state, slot).completedUntilUs, heldSinceUs(state, queue, slot));
    if (schedule.expiry.finishedUs(queue, slot, nowUs) > rule.completedBeforeUs) {
      const ended = endedThrough(state, state.partitions.pid[slot], rule.completedBeforeUs);
      rule.completedThrough = Math.min(rule.completedThrough, ended, Math.max(-1, lastJobOffset(state, slot) - 1));
    }
    // The earlier calls of a debounced job stay as long as the job, because IDs name them.
    const firstCall = state.jobs.options.firstCallOfJobsAfter(state.partitions.pid[slot], rule.completedThrough);
    rule.completedThrough = Math.min(rule.completedThrough, firstCall - 1);
  }
  return rule;
}

/** What the queue's own groups, and the backfills that read it, are done with. */
export function completedRule(
  state: BrokerState,
  slot: number,
): Pick<ExpiryRule, 'completedThrough' | 'completedUntilUs'> {
  const queue = state.queueOfSlot(slot);
  rule.completedUntilUs = Number.POSITIVE_INFINITY;
  for (const { backfill } of queue.readers) {
    if (backfill !== null) rule.completedUntilUs = Math.min(rule.completedUntilUs, backfill.nextUs);
  }
  const { partitions, cursors } = state;
  let lowest = Number.POSITIVE_INFINITY;
  let isConsumed = false;
  const placed = new Set<Subscription>();
  for (let row = partitions.firstCursor[slot]; row >= 0; row = cursors.nextOfSlot[row]) {
    const subscription = state.subscriptionOf(row);
    if (subscription === undefined || (cursors.flags[row] & cursorBit.placed) === 0) continue;
    placed.add(subscription);
    isConsumed ||= subscription.isConsumer;
    lowest = Math.min(lowest, cursors.committed[row]);
    // Records that the group is to get again are not consumed. Letters stay readable wherever the partition begins.
    const again = subscription.revisits === 0 ? -1 : state.revisits.next(subscription.number, partitions.pid[slot]);
    if (again >= 0 && !state.revisits.isLetter(again)) lowest = Math.min(lowest, state.revisits.fromOf(again) - 1);
  }
  for (const subscription of queue.subscriptions) {
    if (placed.has(subscription)) continue;
    // A group without a position here has consumed none of the records that it is to get.
    rule.completedUntilUs = Math.min(
      rule.completedUntilUs,
      promisedFromUs(state, subscription, partitions.nameHash(slot)),
    );
  }
  // Records that no group or reader ever consumed are kept.
  rule.completedThrough = isConsumed || isRead(queue, partitions.lastStampUs[slot]) ? lowest : -1;
  if (queue.unconsumedForgetUs > 0) {
    const [pid, start] = [partitions.pid[slot], partitions.logStart[slot]];
    let kept = state.due.firstKept(pid, start, Number.POSITIVE_INFINITY);
    // A fetch still reads cancelled messages. Unless the queue's options say otherwise, only jobs with options are forgotten.
    if (queue.forgetUs === 0) {
      state.due.cancelledIn(pid, start, kept - 1, (offset) => {
        if (offset < kept && !state.jobs.options.hasOptions(pid, offset)) kept = offset;
      });
    }
    rule.completedThrough = kept - 1;
  }
  return rule;
}

/** The stamp from which the group gets every message of a partition in which it has no position; Infinity = each pop decides. */
function promisedFromUs({ awaitedNames }: BrokerState, subscription: Subscription, nameHash: number): number {
  const { number, registered, mode, sinceUs, positionDroppedUs, droppedNameHashes } = subscription;
  if (registered) return mode === 'all' ? 0 : sinceUs;
  if (awaitedNames.get(number)?.has(nameHash)) return 0;
  return droppedNameHashes === null || droppedNameHashes.includes(nameHash)
    ? positionDroppedUs
    : Number.POSITIVE_INFINITY;
}

/** The group's record after its position was deleted with the partition of this name. */
function withDroppedPosition(subscription: Subscription, nameHash: number, nowUs: number): SubscriptionRecord {
  const { droppedNameHashes = [], positionDroppedUs = nowUs, ...record } = subscription.record();
  const hashes = [...droppedNameHashes, nameHash];
  return { ...record, positionDroppedUs, ...(hashes.length <= droppedNamesMax && { droppedNameHashes: hashes }) };
}

/** What a group is made anew from when its queue is spread, also in another shard. */
export interface PortableGroup extends SubscriptionRecord {
  readonly awaitedNames?: readonly number[];
}

/** Too many names keep a queue from being spread. The groups of one that is spread already come without them. */
export function portableGroups({ state }: DecisionContext, queue: Queue): PortableGroup[] | Refusal {
  const count = queue.subscriptions.reduce((sum, { number }) => sum + (state.awaitedNames.get(number)?.size ?? 0), 0);
  const fits = count <= portableNamesMax;
  if (!fits && queue.spread === 0) {
    const fault = `the groups of queue ${queue.name} have popped more than ${portableNamesMax} missing partitions`;
    return refusal('conflict', `${fault}: delete those groups before you spread it`);
  }
  return queue.subscriptions.map((subscription) => {
    const names = fits && state.awaitedNames.get(subscription.number);
    return { ...subscription.record(), ...(names && { awaitedNames: [...names] }) };
  });
}

/** Makes retention wait for an unregistered group in a partition in which it has no position. */
export function writeAwaitedName(context: DecisionContext, subscription: number, nameHash: number): void {
  if (raiseFormat(context)) context.journal.awaitedName({ subscription, nameHash, isAwaited: true });
}

/** The same for a pop, which is refused if there is no room for the name. */
export function awaitName(context: DecisionContext, { number }: Subscription, nameHash: number): Refusal | null {
  const { state } = context;
  const names = state.awaitedNames.get(number);
  if (names?.has(nameHash) || !mayRaiseFormat(state)) return null;
  if ((names?.size ?? 0) >= awaitedNamesMax)
    return refusal(
      'conflict',
      `the group waits for ${awaitedNamesMax} missing partitions: delete it, or pop the queue`,
    );
  const pressure = state.tenants.memory.admit(awaitedNameBytes, 0, true);
  if (pressure === null) writeAwaitedName(context, number, nameHash);
  return pressure;
}

/** The group has a position in that partition now. */
export function forgetName({ state, journal }: DecisionContext, { number }: Subscription, nameHash: number): void {
  if (state.awaitedNames.get(number)?.has(nameHash))
    journal.awaitedName({ subscription: number, nameHash, isAwaited: false });
}

/** Before the partition is erased with its positions. Retention goes on waiting for the groups that pop it by name. */
export function awaitByName(context: DecisionContext, slot: number): void {
  const { state, journal, nowUs } = context;
  const nameHash = state.partitions.nameHash(slot);
  for (const subscription of groupsNeedingPosition(state, slot, nowUs)) {
    if (subscription.registered) continue;
    // An erasure frees more memory than the name takes, and is never refused. Only a full set needs the bounded form.
    const isFull = (state.awaitedNames.get(subscription.number)?.size ?? 0) >= awaitedNamesMax;
    if (isFull) journal.subscription(withDroppedPosition(subscription, nameHash, nowUs));
    else writeAwaitedName(context, subscription.number, nameHash);
  }
}

/**
 * True if retention has not waited for an unregistered group in this partition, and may have removed a message that was pushed since
 * the group exists. The stamps of removed messages are not kept, so those of the others bound them.
 */
export function mayHaveMissed({ state, nowUs }: DecisionContext, subscription: Subscription, slot: number): boolean {
  const { partitions, cursors, timeline, truncatedBefore } = state;
  if (partitions.logStart[slot] <= (truncatedBefore.get(partitions.pid[slot]) ?? 0)) return false;
  const row = cursors.find(partitions.firstCursor[slot], subscription.number);
  if ((row >= 0 && cursors.isPlaced(row)) || promisedFromUs(state, subscription, partitions.nameHash(slot)) <= nowUs)
    return false;
  const removedUs = partitions.oldestStampUs(slot) || partitions.lastStampUs[slot];
  const sinceUs = Math.max(subscription.sinceUs, subscription.createdAtUs);
  return sinceUs < Math.min(removedUs, timeline.expiredBefore(subscription.queue.keptFinishedUs, nowUs));
}

/** The groups that would miss the next message of the partition without their position in it. */
function groupsNeedingPosition(state: BrokerState, slot: number, nowUs: number): Subscription[] {
  const { partitions, cursors } = state;
  const groups: Subscription[] = [];
  for (let row = partitions.firstCursor[slot]; row >= 0; row = cursors.nextOfSlot[row]) {
    const subscription = cursors.isPlaced(row) ? state.subscriptionOf(row) : undefined;
    if (subscription === undefined) continue;
    if (promisedFromUs(state, subscription, partitions.nameHash(slot)) > nowUs) groups.push(subscription);
  }
  return groups;
}

/**
 * True when the group's positions may be deleted, because retention waits for it instead. After many deletions it waits in
 * every partition. Beside another reader, that would keep the messages of all partitions that the group never pops.
 */
function mayDropPositions({ registered, queue }: Subscription): boolean {
  return !registered && queue.subscriptions.length === 1 && queue.readers.length === 0;
}

/** True when a reader began before the append with this stamp. Like a group, it then has a position in that partition. */
function isRead({ number, readers }: Queue, stampUs: number): boolean {
  return readers.some(({ route }) =>
    route?.record.from?.some(({ queue, sinceUs = 0 }) => queue === number && sinceUs <= stampUs),
  );
}

/** True when an append with this stamp and last offset has expired. */
export function isExpired(by: Readonly<ExpiryRule>, stampUs: number, lastOffset: number): boolean {
  if (stampUs < by.ageBeforeUs) return true;
  return stampUs < by.completedBeforeUs && stampUs < by.completedUntilUs && lastOffset <= by.completedThrough;
}

/** True when all appends of the partition have expired: then nothing has to be looked up. */
export function isWhollyExpired(by: Readonly<ExpiryRule>, state: BrokerState, slot: number): boolean {
  const { partitions } = state;
  return isExpired(by, partitions.lastStampUs[slot], partitions.nextOffset[slot] - 1);
}

/** Expired appends at the start of a partition. */
export interface Trim {
  readonly slot: number;
  readonly pid: number;
  /** Current and new start of the partition. */
  readonly from: number;
  readonly to: number;
  /** Stamp of the last expired append. */
  readonly lastStampUs: number;
  readonly bytes: number;
  /** Stamp of the append at `to`; 0 when there is none. */
  readonly keptSinceUs: number;
}

/**
 * Removes expired appends, unless the partition or its groups have changed in the meantime. True when they were
 * removed.
 */
export function decideTrim(context: DecisionContext, trim: Trim): boolean {
  const { state, journal } = context;
  const { partitions } = state;
  const slot = state.slotOf(trim.pid);
  if (slot < 0 || partitions.logStart[slot] !== trim.from) return false;
  const by = expiryRule(context, state.queueOfSlot(slot), slot);
  // Appends that expired by age stay expired. But a group may have moved back, and options may have changed.
  if (!isExpired(by, trim.lastStampUs, trim.to - 1)) return false;
  const whole = trim.to === partitions.nextOffset[slot];
  // The append behind the last expired one was written only now, and its stamp is unknown: the partition is checked
  // again.
  if (!whole && trim.keptSinceUs === 0) return false;
  forgetProgress(context, slot, trim.to);
  journal.logStart({
    pid: trim.pid,
    logStart: trim.to,
    records: trim.to - trim.from,
    bytes: Math.min(partitions.retainedBytes[slot], whole ? Number.POSITIVE_INFINITY : trim.bytes),
    keptSinceUs: whole ? 0 : trim.keptSinceUs,
    expiredUs: raiseFormat(context) ? trim.lastStampUs : 0,
  });
  return true;
}

/** Removes all records of a partition if all have expired. True when they were removed. */
export function decideTrimWhole(context: DecisionContext, queue: Queue, slot: number): boolean {
  const { state, journal } = context;
  const { partitions } = state;
  if (!isWhollyExpired(expiryRule(context, queue, slot), state, slot)) return false;
  forgetProgress(context, slot, partitions.nextOffset[slot]);
  journal.logStart({
    pid: partitions.pid[slot],
    logStart: partitions.nextOffset[slot],
    records: partitions.nextOffset[slot] - partitions.logStart[slot],
    bytes: partitions.retainedBytes[slot],
    keptSinceUs: 0,
    expiredUs: raiseFormat(context) ? partitions.lastStampUs[slot] : 0,
  });
  return true;
}

/**
 * True when the partition may be deleted. It is then empty, was neither written nor consumed from for `idleUs`, has no
 * lease and no pause, no dead letter came from it or is on its way back, and no group depends on its position in it.
 */
export function isAbandoned(state: BrokerState, slot: number, nowUs: number, idleUs: number): boolean {
  const { partitions, cursors } = state;
  const sinceUs = state.timeline.expiredBefore(idleUs, nowUs);
  // A partition that was made for a position has no record yet.
  const usedUs = Math.max(partitions.lastStampUs[slot], partitions.createdAtUs[slot]);
  if (!partitions.isEmpty(slot) || usedUs > sinceUs || state.queueOfSlot(slot).isHistory) return false;
  if (state.deadLetters.refersTo(partitions.pid[slot], 0, Number.POSITIVE_INFINITY)) return false;
  if (state.revisits.refersTo(partitions.pid[slot], 0, Number.POSITIVE_INFINITY)) return false;
  if (state.links.refersTo(partitions.pid[slot], 0, Number.POSITIVE_INFINITY)) return false;
  if (state.pausedPartitions.has(partitions.pid[slot])) return false;
  if (partitionRows.some((each) => each.keeps?.(state, slot, nowUs))) return false;
  for (let row = partitions.firstCursor[slot]; row >= 0; row = cursors.nextOfSlot[row]) {
    if (cursors.memoStamp[row] > sinceUs) return false;
    const subscription = state.subscriptionOf(row);
    if (subscription !== undefined && throttledUntilUs(state, subscription, row) > nowUs) return false;
    const claim = cursors.claim[row];
    if (claim < 0) continue;
    if (cursors.leaseStamp[claim] > sinceUs || cursors.expiresAtUs[claim] > sinceUs) return false;
    if (cursors.heldUntilUs[claim] > nowUs) return false;
  }
  return groupsNeedingPosition(state, slot, nowUs).every(mayDropPositions);
}

/** Deletes the abandoned partitions among `slots`, which may be in any order. Returns their pids. */
export function decideCleanup(
  context: DecisionContext,
  queue: Queue,
  slots: readonly number[],
  idleUs: number,
): readonly number[] {
  const { state, journal, nowUs } = context;
  const pids: number[] = [];
  for (const slot of slots) {
    if (state.partitions.queueNumber[slot] !== queue.number) continue;
    if (!isAbandoned(state, slot, nowUs, idleUs)) continue;
    pids.push(state.partitions.pid[slot]);
    for (const subscription of groupsNeedingPosition(state, slot, nowUs)) {
      journal.subscription(withDroppedPosition(subscription, state.partitions.nameHash(slot), nowUs));
    }
  }
  if (pids.length === 0) return pids;
  pids.sort((a, b) => a - b);
  journal.partitionsDeleted({ queueNumber: queue.number, pids });
  return pids;
}

/**
 * True while a record of the block may be needed: it is kept, or is a dead letter, or a dead letter on its way back to
 * its group. Once false, the result stays false.
 */
export function isLive(state: BrokerState, pid: number, firstOffset: number, count: number): boolean {
  const slot = state.slotOf(pid);
  if (slot < 0) return false;
  if (firstOffset + count > state.partitions.logStart[slot]) return true;
  const [from, end] = [Math.max(firstOffset, state.truncatedBefore.get(pid) ?? 0), firstOffset + count];
  return (
    state.deadLetters.refersTo(pid, from, end) ||
    state.revisits.refersTo(pid, from, end) ||
    state.jobs.redriven.refersTo(pid, from, end) ||
    state.links.refersTo(pid, from, end)
  );
}

/** True for a link whose origin was removed, cancelled or lost in a repair. Consumers skip it. Once true, it stays true. */
export function isGone(state: BrokerState, { originPid, originOffset }: OriginPlace): boolean {
  if (originPid === 0) return false;
  return state.due.isCancelledAt(originPid, originOffset) || !isLive(state, originPid, originOffset, 1);
}

/** True for a record that was cancelled, or a link whose origin was. */
export function isCancelled({ due }: BrokerState, pid: number, offset: number, origin: OriginPlace): boolean {
  return due.isCancelledAt(pid, offset) || due.isCancelledAt(origin.originPid, origin.originOffset);
}
