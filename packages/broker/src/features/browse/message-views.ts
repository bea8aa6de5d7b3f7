/** The state of messages in the groups of their queue, and the search for a message by its id. */

import { type Block, limits, type MessageOutcome, type MessageStatus, type PeekState } from '@lanemq/protocol';
import type { BlockReader } from '../../codec/mod.ts';
import {
  type BrokerState,
  type DeadLetterRecord,
  type DecisionContext,
  defaultGroup,
  hasId,
  type IdParts,
  idIndexMax,
  idText,
  isBeforeStart,
  isGone,
  isLive,
  leasedFrom,
  messageKeyOf,
  namesakeIn,
  openError,
  outcomeOf,
  parseId,
  type Queue,
  type Subscription,
} from '../../core/mod.ts';
import type { PayloadCipher } from '../../platform/ports/mod.ts';
import type { JobKeys } from '../../runtime/jobs/job-keys.ts';
import { utf8 } from '../../runtime/loop/text.ts';
import { type Walk, walkStepRows } from '../../runtime/loop/walk.ts';
import { accountHoldsOn, type GroupStanding, groupHoldsOn, standingOf } from '../../runtime/reads/group-standing.ts';
import type { ReadPace } from '../../runtime/reads/read-pace.ts';
import type { RecordView } from '../../runtime/reads/record-view.ts';
import { viewRecord } from '../../runtime/reads/record-view.ts';
import { partitionId, type Sight } from '../../runtime/reads/sight.ts';
import type { StoreAccess } from '../../runtime/store/store-access.ts';
import type {
  ConsumptionMode,
  DueFacts,
  MessageDetail,
  MessageView,
  PeekGroup,
  PeekRecord,
  PeekRequest,
  PeekView,
} from './views.ts';

export type DeadByRecord = ReadonlyMap<string, DeadLetterRecord>;

function recordKey(pid: number, offset: number): string {
  return `${pid}:${offset}`;
}

/** The newest dead letter of each record. */
export function deadLettersOf(state: BrokerState, records: readonly RecordView[]): DeadByRecord {
  const found = new Map<string, DeadLetterRecord>();
  if (state.deadLetters.count === 0) return found;
  for (const { pid, offset } of records) {
    const newest = state.deadLetters.rowsAt(pid, offset).at(-1);
    if (newest !== undefined) found.set(recordKey(pid, offset), newest);
  }
  return found;
}

function dueOf(state: BrokerState, pid: number, offset: number, nowUs: number): DueFacts {
  const { due } = state;
  const row = due.size === 0 ? -1 : due.find(pid, offset);
  const movedUs = state.jobs.options.movedUsAt(pid, offset);
  if (row < 0) return { dueUs: 0, movedUs, isCancelled: false };
  return { dueUs: due.isWaiting(row, nowUs) ? due.dueUsOf(row) : 0, movedUs, isCancelled: due.isCancelled(row) };
}

/** A link whose payload is gone shows as cancelled, as in a fetch. */
function factsOf(state: BrokerState, record: RecordView, nowUs: number): DueFacts & { readonly payload?: null } {
  if (record.origin && isGone(state, record.origin)) return { dueUs: 0, movedUs: 0, isCancelled: true, payload: null };
  return dueOf(state, record.pid, record.offset, nowUs);
}

export function modeOf(queue: Queue): ConsumptionMode {
  const hasQueueMode = queue.subscription(defaultGroup) !== undefined;
  return { hasQueueMode, busGroupsCount: queue.subscriptions.length - (hasQueueMode ? 1 : 0) };
}

/** The view of a record; null when its partition was deleted, or when the record lies before the start of the log. */
export function viewMessage(sight: Sight, record: RecordView, dead: DeadByRecord): MessageView | null {
  const { state, schedule } = sight;
  const slot = state.slotOf(record.pid);
  if (slot < 0 || record.offset < state.partitions.logStart[slot]) return null;
  const queue = state.queueOfSlot(slot);
  const { cursors } = state;
  let queueCommitted = -1;
  let hasQueueMode = false;
  let consumedBy = 0;
  let leaseExpiresAtUs = 0;
  let queueLeaseEnds = 0;
  for (const subscription of queue.subscriptions) {
    const row = cursors.find(state.partitions.firstCursor[slot], subscription.number);
    const { revisits, number } = subscription;
    const comesAgain = revisits > 0 && state.revisits.holds(number, record.pid, record.offset);
    // A message that the group gets again does not count as consumed.
    const position = row < 0 ? -1 : cursors.committed[row];
    const committed = comesAgain ? Math.min(position, record.offset - 1) : position;
    let expiresAtUs = 0;
    if (row >= 0 && cursors.hasLiveLease(row, schedule.nowUs)) {
      const claim = cursors.claim[row];
      const isLeased = record.offset >= leasedFrom(state, row) && record.offset <= cursors.leaseEnd[claim];
      if (isLeased) expiresAtUs = cursors.expiresAtUs[claim];
    }
    leaseExpiresAtUs = Math.max(leaseExpiresAtUs, expiresAtUs);
    if (subscription.group === defaultGroup) {
      hasQueueMode = true;
      queueCommitted = committed;
      queueLeaseEnds = expiresAtUs;
    } else if (committed >= record.offset) consumedBy++;
  }
  const isDead = dead.has(recordKey(record.pid, record.offset));
  const totalGroups = queue.subscriptions.length - (hasQueueMode ? 1 : 0);
  // Queen MQ looks at the consumers without a group only if there is no other.
  const isCompleted =
    hasQueueMode && !(state.isQueenMode && totalGroups > 0)
      ? queueCommitted >= record.offset
      : queue.groups.length > 0 && consumedBy === totalGroups && haveFiltersPassed(sight, queue, slot, record);
  const statusWith = (leasedUntilUs: number): MessageStatus =>
    isDead ? 'dead_letter' : isCompleted ? 'completed' : leasedUntilUs > 0 ? 'processing' : 'pending';
  return {
    ...record,
    ...factsOf(state, record, schedule.nowUs),
    queue: queue.name,
    partition: state.partitions.nameText(slot),
    partitionId: partitionId(state, slot),
    namespace: queue.namespace,
    task: queue.task,
    priority: queue.options.priority,
    status: statusWith(leaseExpiresAtUs),
    queueStatus: hasQueueMode ? statusWith(queueLeaseEnds) : null,
    consumedBy,
    totalGroups,
    leaseExpiresAtUs,
  };
}

/** True when every filtered group has acked all its matches in the partition. The offset of a link is not known here. */
function haveFiltersPassed({ state, schedule }: Sight, queue: Queue, slot: number, record: RecordView): boolean {
  return queue.filtered.every((hidden) => {
    if (hidden.backfill !== null && hidden.backfill.nextUs <= record.createdAtUs) return false;
    const own = namesakeIn(state, hidden, slot);
    if (own < 0) return true;
    const { pending, processing } = standingOf(state, schedule.nowUs, () => 0, hidden, hidden.subscriptions[0], own);
    return pending + processing === 0;
  });
}

export function* viewMessages(sight: Sight, records: readonly RecordView[]): Walk<{ rows: MessageView[] }> {
  const dead = deadLettersOf(sight.state, records);
  const rows: MessageView[] = [];
  for (const [place, record] of records.entries()) {
    const view = viewMessage(sight, record, dead);
    if (view !== null) rows.push(view);
    if (place % walkStepRows === walkStepRows - 1) yield walkStepRows * 4;
  }
  return { rows };
}

export function* viewDetail(sight: Sight, record: RecordView): Walk<MessageDetail | null> {
  const { state, schedule } = sight;
  const dead = deadLettersOf(state, [record]);
  const view = viewMessage(sight, record, dead);
  if (view === null) return null;
  const slot = state.slotOf(record.pid);
  const queue = state.queueOfSlot(slot);
  const letter = dead.get(recordKey(record.pid, record.offset));
  return {
    ...view,
    errorMessage: letter === undefined ? null : openError(state, letter.error),
    retryCount: letter?.retryCount ?? 0,
    options: queue.options,
    mode: modeOf(queue),
    groups: queue.subscriptions.map((subscription) => {
      const { committed, lease } = standingOf(state, schedule.nowUs, () => 0, queue, subscription, slot);
      const isLeased = lease !== null && record.offset > committed && record.offset <= lease.end;
      return {
        name: subscription.group,
        committed,
        consumed: committed >= record.offset,
        leaseExpiresAtUs: isLeased ? lease.expiresAtUs : 0,
      };
    }),
  };
}

/** The range of a partition in which a message is searched for. */
export interface Address {
  readonly slot: number;
  readonly pid: number;
  readonly logStart: number;
  readonly end: number;
}

const parts: IdParts = { stampUs: 0, number: 0, index: 0 };

/**
 * Finds the record of a partition that has this transactionId, the newest of several, or this message id. The index
 * knows ids as long as deduplication needs them; for older ones the newest `messagesScannedMax` records are searched.
 * With `jobKeys`, every message that is kept is found, also before the start of the partition.
 */
export async function findRecord(
  state: BrokerState,
  access: StoreAccess,
  cipher: PayloadCipher | null,
  pace: ReadPace,
  hash: (text: Uint8Array) => { high: number; low: number },
  address: Address,
  transactionId: string,
  jobKeys: Pick<JobKeys, 'find'> | null = null,
): Promise<RecordView | null> {
  const id = utf8(transactionId);
  const { slot, pid } = address;
  const { high, low } = hash(id);
  const isInRange = (offset: number): boolean =>
    offset < address.end && (jobKeys === null ? offset >= address.logStart : isLive(state, pid, offset, 1));
  const isIt = (record: RecordView): boolean => record.transactionId === transactionId || record.id === transactionId;
  const recordAt = async (offset: number): Promise<RecordView | null> => {
    if (state.slotOf(pid) !== slot) return null;
    const block = await access.readBlockIfKept(state, slot, pid, offset);
    if (block === null) return null;
    const record = viewRecord(state.identity, cipher, block, offset - block.firstOffset);
    return isIt(record) ? record : null;
  };
  const known = await access.findId(pid, high, low);
  if (known !== undefined && isInRange(known)) {
    const record = await recordAt(known);
    if (record !== null) return record;
  }
  const key = messageKeyOf(id, 0, id.length);
  if (key !== null) {
    const keyHash = hash(key);
    const stored = await access.findId(pid, keyHash.high, keyHash.low);
    const record = stored !== undefined && isInRange(stored) ? await recordAt(stored) : null;
    if (record !== null) return record;
  }
  if (parseId(state.identity, id, 0, id.length, parts) && parts.number === pid && parts.index <= idIndexMax) {
    const { stampUs, index } = parts;
    const first = await access.firstOffsetFrom(slot, pid, stampUs);
    if (first !== undefined && isInRange(first + index)) {
      const record = await recordAt(first + index);
      if (record !== null) return record;
    }
    // A failed unique job outlives its other calls, to which the searches above may have led.
    const { options } = state.jobs;
    for (const row of options.within(pid, 0, address.logStart)) {
      const isNamed = options.key[row] !== 0 && options.firstUs[row] === stampUs && options.firstIndex[row] === index;
      if (isNamed && isInRange(options.offset[row])) return recordAt(options.offset[row]);
    }
  }
  if (jobKeys !== null) {
    const offset = await jobKeys.find(pid, high, low);
    return offset !== undefined && isInRange(offset) ? recordAt(offset) : null;
  }
  let bytes = 0;
  const oldest = Math.max(address.logStart, address.end - limits.messagesScannedMax);
  for (let offset = address.end - 1; offset >= oldest && bytes < limits.messagesScannedBytes;) {
    if (state.slotOf(pid) !== slot) return null;
    const block = await access.readBlockIfKept(state, slot, pid, offset);
    if (block === null) return null;
    for (let index = Math.min(block.count - 1, offset - block.firstOffset); index >= 0; index--) {
      const isNamed = block.hashHigh(index) === high && block.hashLow(index) === low;
      if (!isNamed && (key === null || !hasId(block, index, key, 0, key.length))) continue;
      const record = viewRecord(state.identity, cipher, block, index);
      if (record.offset >= address.logStart && isIt(record)) return record;
    }
    bytes += block.length;
    offset = block.firstOffset - 1;
    await pace.read(block.length);
  }
  return null;
}

/** Records of a partition from an offset on, up to `limit` records and the payload bytes of a page. */
export async function readFrom(
  state: BrokerState,
  access: StoreAccess,
  cipher: PayloadCipher | null,
  pace: ReadPace,
  address: Address,
  from: number,
  limit: number,
): Promise<RecordView[]> {
  const records: RecordView[] = [];
  const { slot, pid } = address;
  let bytes = 0;
  let block: BlockReader | null;
  for (let offset = from; offset < address.end && records.length < limit && bytes < limits.messagesPageBytes;) {
    if (state.slotOf(pid) !== slot) break;
    block = await access.readBlockIfKept(state, slot, pid, offset);
    if (block === null) break;
    const end = Math.min(block.firstOffset + block.count, address.end, offset + limit - records.length);
    for (; offset < end && bytes < limits.messagesPageBytes; offset++) {
      const record = viewRecord(state.identity, cipher, block, offset - block.firstOffset);
      records.push(record);
      bytes += record.payload?.length ?? 0;
    }
    await pace.read(block.length);
  }
  return records;
}

/** Null when the partition was deleted. */
export function* viewPeek(
  context: DecisionContext,
  stampOf: (slot: number, offset: number) => number,
  request: PeekRequest,
  pid: number,
  from: number,
  read: readonly RecordView[],
): Walk<PeekView | null> {
  const { state, schedule } = context;
  const dead = deadLettersOf(state, read);
  const slot = state.slotOf(pid);
  if (slot < 0) return null;
  const queue = state.queueOfSlot(slot);
  const { nowUs } = schedule;
  // It is listed after the pause of its queue.
  const ownPause: Block[] = state.pausedPartitions.has(pid) ? ['partition_paused'] : [];
  const shown = queue.subscriptions
    .filter(({ group }) => request.group === null || group === request.group)
    .slice(0, limits.peekGroupsMax)
    .map((subscription) => ({
      subscription,
      group: subscription.group,
      standing: standingOf(state, nowUs, stampOf, queue, subscription, slot),
      blockedBy: [
        ...groupHoldsOn(queue, subscription, nowUs).toSpliced(queue.pausedAtUs === 0 ? 0 : 1, 0, ...ownPause),
        ...accountHoldsOn(schedule, subscription, schedule.accounts.accountOf(slot)),
      ],
    }));
  const logStart = state.partitions.logStart[slot];
  const records: PeekRecord[] = [];
  for (const record of read) {
    if (record.offset < logStart) continue;
    const due = factsOf(state, record, nowUs);
    records.push({
      ...record,
      ...due,
      isDeadLetter: dead.has(recordKey(pid, record.offset)),
      states: shown.map(({ subscription, group, standing }) => {
        const isDead = dead.size > 0 && state.deadLetters.rowsAt(pid, record.offset).some((row) => row.group === group);
        const waits = record.offset < standing.waitsFrom ? null : dueOf(state, pid, standing.waitsFrom, nowUs);
        const found = stateOf(queue, standing, { ...record, ...due, isDead }, waits, nowUs);
        const outcome = endOf(context, subscription, record, found.state);
        return outcome === undefined || outcome === 'succeeded' ? found : { state: 'consumed', untilUs: 0, outcome };
      }),
    });
    yield shown.length;
  }
  const nextOffset = state.partitions.nextOffset[slot];
  const last = read[read.length - 1];
  const behind = last === undefined ? from : last.offset + 1;
  return {
    queue: queue.name,
    partition: request.partition,
    pid,
    partitionId: partitionId(state, slot),
    logStart,
    nextOffset,
    groups: shown.map(({ group, standing, blockedBy }) => viewGroup(state, group, standing, blockedBy)),
    records,
    next: behind < nextOffset ? behind : null,
  };
}

function viewGroup(state: BrokerState, group: string, standing: GroupStanding, blockedBy: readonly Block[]): PeekGroup {
  const { lease, committed } = standing;
  return {
    group,
    committed,
    lease:
      lease === null
        ? null
        : {
            id: idText(state.identity, lease.stampUs, 0, 0),
            sinceUs: lease.stampUs,
            from: lease.from,
            to: lease.end,
            expiresAtUs: lease.expiresAtUs,
          },
    retryCount: standing.retryCount,
    retriesMax: standing.retriesMax,
    nextRetryDelayMs: standing.nextRetryDelayMs,
    attemptCount: standing.attemptCount,
    lostCount: standing.lostCount,
    aloneThrough: standing.aloneThrough,
    heldUntilUs: standing.heldUntilUs,
    delayedUntilUs: standing.delayedUntilUs,
    blockedBy,
  };
}

/** How a message has ended for a group that is past it, or starts after it. Undefined for any other. */
function endOf(
  context: DecisionContext,
  subscription: Subscription,
  { pid, offset, createdAtUs: stampUs, origin }: RecordView,
  peekState: PeekState,
): MessageOutcome | undefined {
  const { state, schedule } = context;
  const { due } = state;
  const row = schedule.rowOf(subscription, state.slotOf(pid));
  if (peekState !== 'consumed' && (row >= 0 || peekState === 'dead')) return undefined;
  if (isBeforeStart(context, subscription, row, { pid, offset, stampUs })) return 'skipped';
  if (peekState !== 'consumed') return undefined;
  if (due.withdrawalAt(pid, offset) === 'expired') return 'expired';
  const groups = [...due.groupsAt(pid, offset), ...(origin ? due.groupsAt(origin.originPid, origin.originOffset) : [])];
  const passed = groups.find((each) => each.subscription === subscription.number && each.state === 'completed');
  if (passed !== undefined) return passed.outcome;
  if (due.isCancelledAt(pid, offset) || (origin && due.isCancelledAt(origin.originPid, origin.originOffset)))
    return 'cancelled';
  return outcomeOf(context, { pid, subscription: subscription.number, offset });
}

/** @param waits the first record up to this one that waits for its due time */
function stateOf(
  queue: Queue,
  standing: GroupStanding,
  record: RecordView & DueFacts & { readonly isDead: boolean },
  waits: DueFacts | null,
  nowUs: number,
): { readonly state: PeekState; readonly untilUs: number } {
  const comesAgain = standing.comesAgain(record.offset);
  if (record.offset <= standing.committed && !comesAgain)
    return { state: record.isDead ? 'dead' : 'consumed', untilUs: 0 };
  const { lease } = standing;
  if (lease !== null && record.offset >= lease.from && record.offset <= lease.end)
    return { state: 'leased', untilUs: lease.expiresAtUs };
  if (record.isCancelled) return { state: 'cancelled', untilUs: 0 };
  if (standing.heldUntilUs > 0) return { state: 'held', untilUs: standing.heldUntilUs };
  if (comesAgain) return { state: 'ready', untilUs: 0 };
  const dueUs = Math.max(waits?.dueUs ?? 0, record.dueUs);
  const delayedUntilUs = Math.max(
    standing.delayedUntilUs,
    record.createdAtUs + queue.delayUs,
    dueUs,
    standing.throttledUntilUs,
  );
  if (delayedUntilUs > nowUs) return { state: 'delayed', untilUs: delayedUntilUs };
  return { state: 'ready', untilUs: 0 };
}
