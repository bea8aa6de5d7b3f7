/** Operations that change groups: seek, delete, start from a time, pause. Long ones run in slices. */

import { limits } from '@lanemq/protocol';
import {
  adoptGroups,
  backfillRefusal,
  decideDeleteGroup,
  decidePauseGroup,
  decidePausePartition,
  decidePauseQueue,
  decideReplayUntil,
  decideSeek,
  decideStartFrom,
  defaultGroup,
  deletedFilterRefusal,
  endPools,
  ensureSubscription,
  findQueue,
  foreseeSeek,
  type GroupStart,
  isVisible,
  markDeletedFilter,
  type NeedsLoad,
  needsLoad,
  type PortableGroup,
  positionOf,
  Queue,
  type Refusal,
  registerBySeek,
  streamGroupRefusal,
  tooManyRefusal,
  withoutTerms,
} from '../../core/mod.ts';
import type { GroupOnQueue, Reply, SeekOutcome, SeekRequest } from '../../engine/mod.ts';
import { groupNameRefusal, slotOfName } from '../../runtime/changes/names.ts';
import type { Session } from '../../runtime/loop/session.ts';
import { SlicedOperation, type Unfinished, unfinished } from '../../runtime/loop/sliced-operation.ts';
import type { DeleteGroupOutcome, DeleteGroupRequest, PauseOutcome, PauseRequest } from './views.ts';

/** Work of one slice: about two milliseconds, and at most 200 KiB of records. */
const sliceLimits = {
  seekSlots: 2000,
  /** Searches for an append by time that run at the same moment. */
  seekSearches: 64,
  /** Queue numbers visited; a queue whose group is changed counts as `queueWeight` numbers. */
  queues: 10_000,
  queueWeight: 20,
  /** Partitions between two looks at the clock. */
  rowsPerLook: 16,
} as const;

export function decideAdoption(
  { context }: Session,
  name: string,
  groups: readonly PortableGroup[],
  deletedFilters: readonly string[],
): object | Refusal {
  const queue = findQueue(context, name);
  const refusal = tooManyRefusal(context.state.tenants, context.tenant, { groups: groups.length });
  if (queue === undefined || refusal !== null) return refusal ?? {};
  adoptGroups(context, queue, groups);
  for (const group of deletedFilters) {
    if (!queue.deletedFilters.includes(group)) markDeletedFilter(context, queue, group, true);
  }
  return {};
}

export function decideIntroduction(
  { context }: Session,
  { queue: name, group, start }: GroupOnQueue & { readonly start?: GroupStart },
): object | Refusal {
  const queue = findQueue(context, name)?.forGroup(group);
  const refusal = groupNameRefusal(name, group);
  if (queue === undefined || refusal !== null) return refusal ?? {};
  // Only a seek, which names no start, may create such a group without a filter.
  const deleted = start === undefined ? null : deletedFilterRefusal(context, name, queue, group);
  if (deleted !== null) return deleted;
  const tooMany = tooManyRefusal(context.state.tenants, context.tenant, { groups: queue.subscription(group) ? 0 : 1 });
  if (tooMany === null) ensureSubscription(context, queue, group, start);
  return tooMany ?? {};
}

export class SeekOperation extends SlicedOperation<SeekOutcome> {
  readonly #session: Session;
  readonly #request: SeekRequest;
  #queueNumber = -1;
  /** Partitions up to this pid are done; those above `#lastPid` were created after the seek began. */
  #pid = 0;
  #lastPid = 0;
  /** Pids of partitions whose new position is being searched for. */
  #searched: number[] = [];
  #partitions = 0;
  #messages = 0;
  #skipped = 0;

  constructor(session: Session, request: SeekRequest, reply: Reply<SeekOutcome>) {
    super(session.turns.budget, reply);
    this.#session = session;
    this.#request = request;
  }

  protected slice(): SeekOutcome | Refusal | NeedsLoad | Unfinished {
    const { state, turns } = this.#session;
    turns.startWindow.follow();
    if (this.#queueNumber < 0) {
      const ended = this.#begin();
      if (ended !== null) return ended;
    }
    // A stream may have begun between two slices.
    const refusal = this.#streamRefusal();
    if (refusal !== null) return refusal;
    const queue = state.queueByNumber.get(this.#queueNumber);
    // The queue was deleted between two slices.
    if (queue === undefined) return { missing: 'queue', ...nothingMoved };
    const searched = this.#searched;
    this.#searched = [];
    for (const pid of searched) {
      const slot = state.slotOf(pid);
      if (slot >= 0) this.#move(queue, slot);
    }
    // A push may have made another search necessary. The partition then needs the results of both at once.
    if (this.#searched.length > 0) return needsLoad;
    this.facts.forgetTimes();
    let index = this.#session.state.slotIndexAfter(queue, this.#pid);
    for (let steps = 0; steps < sliceLimits.seekSlots; steps++) {
      const slot = index < queue.slotCount ? queue.slots[index++] : -1;
      const pid = slot < 0 ? Number.POSITIVE_INFINITY : state.partitions.pid[slot];
      if (pid > this.#lastPid) {
        if (this.#searched.length > 0) return needsLoad;
        return this.#outcome();
      }
      this.#pid = pid;
      if (this.#request.dryRun !== true) this.#partitions++;
      this.#move(queue, slot);
      if (this.#searched.length >= sliceLimits.seekSearches) break;
      if (steps % sliceLimits.rowsPerLook === sliceLimits.rowsPerLook - 1 && this.isTimeOver) break;
    }
    return this.#searched.length > 0 ? needsLoad : unfinished;
  }

  #outcome(): SeekOutcome {
    return { missing: null, partitions: this.#partitions, messages: this.#messages, skipped: this.#skipped };
  }

  /** Finds the partitions to move; returns an outcome when there are none. */
  #begin(): SeekOutcome | Refusal | null {
    const { group, queue: name, partition } = this.#request;
    const { state } = this.#session;
    const tooLong = groupNameRefusal(name, group);
    if (tooLong !== null) return tooLong;
    const queue = findQueue(this.#session.context, name)?.forGroup(group);
    const { target, until, dryRun } = this.#request;
    // The links that are still to come would arrive after the new position.
    const dependsOnAll = until !== null || target.kind === 'end' || target.kind === 'time';
    if (queue?.backfill && dependsOnAll && dryRun !== true) return backfillRefusal(queue, 'retry');
    if (queue === undefined) return { missing: 'queue', ...nothingMoved };
    if (partition === null) {
      const isFiltered = queue.group === group || queue.deletedFilters.includes(group);
      if (dryRun !== true) markDeletedFilter(this.#session.context, queue, group, false);
      // For Queen MQ, a queue without partitions is missing. A shard cannot tell that of a spread queue.
      const isEmpty = queue.slotCount === 0;
      if (isEmpty && !isFiltered && state.isQueenMode && queue.spread < 2) return { missing: 'queue', ...nothingMoved };
      this.#lastPid = isEmpty ? 0 : state.partitions.pid[queue.slots[queue.slotCount - 1]];
    } else {
      const slot = slotOfName(this.#session, queue, partition);
      if (slot < 0 && slotOfName(this.#session, queue.base, partition) >= 0) return this.#outcome();
      if (slot < 0) return { missing: 'partition', ...nothingMoved };
      this.#lastPid = state.partitions.pid[slot];
      this.#pid = this.#lastPid - 1;
    }
    const tooMany = dryRun === true ? null : this.#tooManyRefusal(queue);
    if (tooMany !== null) return tooMany;
    this.#queueNumber = queue.number;
    if (partition !== null || dryRun === true) return null;
    const refusal = this.#streamRefusal();
    if (refusal !== null) return refusal;
    const { context } = this.#session;
    this.changed ||= queue.subscription(group)?.registered !== true;
    // A replay leaves the group where it was.
    const start = until === null ? target : until.after === 'end' ? ({ kind: 'end' } as const) : null;
    registerBySeek(context, ensureSubscription(context, queue, group), start);
    return null;
  }

  /** Refuses to give messages again to a stream. What only skips some is fine: all of a queue, or some in one partition. */
  #streamRefusal(): Refusal | null {
    const { state, context } = this.#session;
    const { group, partition, target } = this.#request;
    const refusal = streamGroupRefusal(context, group);
    if (refusal === null || target.kind === 'end') return null;
    const subscription = state.queueByNumber.get(this.#queueNumber)?.subscription(group);
    const slot = state.slotOf(this.#lastPid);
    if (partition === null || target.kind !== 'offset' || subscription === undefined || slot < 0) return refusal;
    const position = positionOf(state, subscription, slot);
    return position.kind === 'offset' && position.offset <= target.offset ? null : refusal;
  }

  /** Refuses a seek that would make more groups or positions than the quotas of the tenant allow. */
  #tooManyRefusal(queue: Queue): Refusal | null {
    const { state, context } = this.#session;
    const { group, partition } = this.#request;
    const subscription = queue.subscription(group);
    if (subscription?.registered) return null;
    let positions = queue.slotCount - (subscription?.positions ?? 0);
    if (partition !== null) {
      const first = state.partitions.firstCursor[state.slotOf(this.#lastPid)];
      positions = state.cursors.find(first, subscription?.number ?? -1) < 0 ? 1 : 0;
    }
    return tooManyRefusal(state.tenants, context.tenant, { groups: subscription === undefined ? 1 : 0, positions });
  }

  #move(queue: Queue, slot: number): void {
    const { context } = this.#session;
    if (this.#request.dryRun === true) {
      this.#foresee(queue, slot);
      return;
    }
    this.changed = true;
    const subscription = ensureSubscription(context, queue, this.#request.group);
    const { target, until } = this.#request;
    let messages: number | undefined;
    if (until !== null) {
      messages = decideReplayUntil(context, subscription, slot, target, until.stampUs, until.after);
    } else if (decideSeek(context, subscription, slot, target)) messages = 0;
    if (messages === undefined) this.#searched.push(context.state.partitions.pid[slot]);
    else this.#messages += messages;
  }

  #foresee(queue: Queue, slot: number): void {
    const { context } = this.#session;
    const subscription = queue.subscription(this.#request.group);
    // A group that nobody has named yet has settled nothing, and begins where the seek puts it.
    if (subscription === undefined) return;
    const effect = foreseeSeek(context, subscription, slot, this.#request.target, this.#request.until);
    if (effect === undefined) this.#searched.push(context.state.partitions.pid[slot]);
    else {
      if (effect.repeated + effect.skipped > 0) this.#partitions++;
      this.#messages += effect.repeated;
      this.#skipped += effect.skipped;
    }
  }
}

const nothingMoved = { partitions: 0, messages: 0, skipped: 0 } as const;

/** Visits the queues that know a group, in the order of their numbers. */
abstract class QueueWalk<Outcome extends object> extends SlicedOperation<Outcome> {
  protected readonly session: Session;
  protected readonly group: string;
  #number = 0;

  constructor(session: Session, group: string, reply: Reply<Outcome>) {
    super(session.turns.budget, reply);
    this.session = session;
    this.group = group;
  }

  protected abstract visit(queue: Queue): void;
  protected abstract outcome(): Outcome;

  protected slice(): Outcome | Refusal | Unfinished {
    return streamGroupRefusal(this.session.context, this.group) ?? this.walk();
  }

  protected walk(): Outcome | Unfinished {
    const { queueByNumber } = this.session.state;
    const { nextQueueNumber } = this.session.state;
    // Queue numbers rise with creation, and have gaps where queues were deleted.
    for (let weight = 0; weight < sliceLimits.queues; weight++) {
      if (this.#number >= nextQueueNumber) return this.outcome();
      const queue = queueByNumber.get(this.#number++);
      if (queue === undefined || !isVisible(this.caller, queue)) continue;
      weight += sliceLimits.queueWeight;
      this.visit(queue);
    }
    return unfinished;
  }
}

export class DeleteGroupOperation extends QueueWalk<DeleteGroupOutcome> {
  readonly #request: DeleteGroupRequest;
  readonly #queues: string[] = [];
  #partitions = 0;
  #unread = 0;

  constructor(session: Session, request: DeleteGroupRequest, reply: Reply<DeleteGroupOutcome>) {
    super(session, request.group, reply);
    this.#request = request;
  }

  protected override walk(): DeleteGroupOutcome | Unfinished {
    const { context, turns } = this.session;
    turns.startWindow.follow();
    const { queue: name, dryRun, keepRegistration } = this.#request;
    if (name === null) {
      // A token that reaches only some queues may not own the pool.
      const isEnded = dryRun !== true && !keepRegistration && !context.scope;
      if (isEnded && endPools(context, ({ group }) => group === this.group)) this.changed = true;
      return super.walk();
    }
    const queue = findQueue(context, name)?.forGroup(this.group);
    if (queue !== undefined) this.visit(queue);
    return this.outcome();
  }

  protected visit(queue: Queue): void {
    const subscription = queue.subscription(this.group);
    if (subscription === undefined) return;
    this.#partitions += subscription.placedCursors;
    this.#unread += this.session.schedule.cancelledLag.lagOf(subscription);
    if (this.#queues.length < limits.groupPartitionsMax) this.#queues.push(queue.name);
    if (this.#request.dryRun === true) return;
    this.changed = true;
    if (subscription.leasedPartitions > 0) this.session.turns.startWindow.revoke();
    decideDeleteGroup(this.session.context, subscription, this.#request.keepRegistration);
  }

  protected outcome(): DeleteGroupOutcome {
    return { partitions: this.#partitions, queues: this.#queues, unread: this.#unread };
  }
}

export class StartFromOperation extends QueueWalk<{ readonly changed: number }> {
  readonly #sinceUs: number;
  #count = 0;

  constructor(session: Session, group: string, sinceUs: number, reply: Reply<{ readonly changed: number }>) {
    super(session, group, reply);
    this.#sinceUs = sinceUs;
  }

  protected visit(queue: Queue): void {
    const subscription = queue.subscription(this.group);
    // The default group always starts with the oldest message.
    if (subscription === undefined || !subscription.registered || this.group === defaultGroup) return;
    this.changed = true;
    this.#count++;
    decideStartFrom(this.session.context, subscription, this.#sinceUs);
  }

  protected outcome(): { readonly changed: number } {
    return { changed: this.#count };
  }
}

export function decidePause(session: Session, request: PauseRequest): PauseOutcome | Refusal {
  const { context } = session;
  const { state } = context;
  const { partition, group } = request;
  const change = request.paused ? (request.terms ?? withoutTerms) : null;
  const nothing = { changed: false, pausedAtUs: 0, terms: null };
  const queue = findQueue(session.context, request.queue);
  if (request.paused) session.turns.startWindow.revokeIn(queue);
  if (queue === undefined) return { missing: 'queue', ...nothing };
  if (partition !== null) {
    const slot = slotOfName(session, queue, partition);
    if (slot < 0) return { missing: 'partition', ...nothing };
    const changed = decidePausePartition(context, slot, change);
    if (typeof changed !== 'boolean') return changed;
    const pid = state.partitions.pid[slot];
    const pausedAtUs = state.pausedPartitions.get(pid) ?? 0;
    return { missing: null, changed, pausedAtUs, terms: state.partitionPauseTerms.get(pid) ?? null };
  }
  const paused = group === null ? queue : queue.forGroup(group).subscription(group);
  if (paused === undefined) return { missing: 'group', ...nothing };
  const changed =
    paused instanceof Queue ? decidePauseQueue(context, paused, change) : decidePauseGroup(context, paused, change);
  return { missing: null, changed, pausedAtUs: paused.pausedAtUs, terms: paused.pauseTerms };
}
