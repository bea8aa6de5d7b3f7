/**
 * Push: stores items as records of their partitions.
 *
 * `plan` makes four passes and changes nothing: it groups the items by (queue, partition), finds duplicates and
 * conflicts, checks that every queue has room, and gives each new item its place. `emit` writes one append per group. Scratch memory is
 * reused between calls.
 */

import { accountEnd, counted, followsHeader, jobIdHeader, limits } from '@lanemq/protocol';
import { assert } from '../assert.ts';
import { type IdParts, idIndexMax, idText, parseId, resemblesId } from '../ids.ts';
import { readOptions } from '../job-options/option-headers.ts';
import { PushOptions, readPushOptions } from '../job-options/push-options.ts';
import { offsetOfJob, uniqueKeyIn } from '../job-options/unique-jobs.ts';
import { type Declarations, declareTaskQueue, takeDeclarations } from '../jobs/task-queues.ts';
import { raiseFormat } from '../kinds/data-format.ts';
import type { PlannedLinks, Run } from '../links/fan-out.ts';
import { holdOrigins } from '../links/holds.ts';
import { findBehindLink, haveSameSource, offsetOfLinked } from '../links/link-identity.ts';
import { readingQueueRefusal } from '../links/routes.ts';
import {
  fillMessageKey,
  hasMessageId,
  idsKeptUsMin,
  looksOwn,
  messageIdBytes,
  messageKeyOf,
  newMessageKey,
} from '../message-key.ts';
import { totalDepth } from '../state/limit-gate.ts';
import type { Queue } from '../state/queue.ts';
import { missingKeyRefusal, sealedExtraBytes, sealsPayload } from '../state/sealing.ts';
import { accountFullRefusal } from './accounts.ts';
import { type PushItems, pushHash, pushSlice } from './commands.ts';
import {
  type BlockView,
  type DecisionContext,
  ensureQueue,
  findQueue,
  followsQueen,
  idLookup,
  type NeedsLoad,
  nameRefusal,
  needsLoad,
} from './decision.ts';
import { dueUsOf, outlivedRefusal, tooDistantRefusal, tooManyDueRefusal } from './due.ts';
import { historyRefusal } from './history.ts';
import { timeOfId, timeOfMessageId } from './newest-ids.ts';
import { itemStatus, type PushOutcome, type Refusal, readingQueueOffset } from './outcomes.ts';
import type { Overlay } from './overlay.ts';
import { newOutcome, type WholeOutcome } from './push-parts.ts';
import { storageRefusal, tooManyRefusal } from './quota.ts';
import { hasId, offsetOfId, offsetOfMessageId, unlessOrphan } from './record-lookup.ts';
import { supersedeResults } from './results.ts';
import { partitionElsewhere } from './spread.ts';

const textEncoder = new TextEncoder();
const textDecoder = new TextDecoder('utf-8', { ignoreBOM: true });

/** Longer than the SDK retries by default. */
const retriesUs = 60_000_000;

/** Decides pushes. Its scratch memory grows to the largest push so far, within the limit on bodies. */
export class PushDecider {
  // Per item
  #nextOfGroup = new Int32Array(64);
  /** Earlier item of the same group with the same id; −1 = none. */
  #repeats = new Int32Array(64);
  /** Numbers of the items to store, group after group. */
  #numbers = new Int32Array(64);
  #groups = 0;
  // Per group
  #groupHead = new Int32Array(64);
  #groupTail = new Int32Array(64);
  #groupCount = new Int32Array(64);
  #groupSlot = new Int32Array(64);
  /** Number of items to store, known once the plan is made. */
  #groupFresh = new Int32Array(64);
  #groupQueue: (Queue | undefined)[] = [];
  #groupQueueName: string[] = [];
  /** Numbers of the queues that the push makes: below 0, so that no queue has them. */
  readonly #newQueues = new Map<string, number>();
  // Open addressing: group + 1 by partition, item + 1 by id
  #table = new Int32Array(256);
  #idTable = new Int32Array(256);
  /** Outcome of the call: reused, valid until the next decision. */
  #outcome = newOutcome(64);
  #dues = new Float64Array(64);
  #hasReaders = false;
  #hasEncryptedQueue = false;
  #hasReadingQueue = false;
  #hasHistory = false;
  /** True: for Queen MQ's clients, an item for a reading queue fails without the rest of the push. */
  failsItemsAlone = false;
  /** Set during `planRetry`. */
  #retriedAt: readonly number[] | null = null;
  #hasAccountLimits = false;
  /** False: the messages may raise the lag of an account above its `maxSize`. */
  checksAccountSize = true;
  /** After `plan`: a retry of the push would find all its items in the deduplication index. */
  isDeduplicated = true;
  /**
   * After `plan`. Offsets only grow, so a `stale` conflict recurs whenever a copy of the push is decided, and nothing has
   * to be recorded. After an `early` one, whose partition has yet to reach the expected offset, a late copy could succeed.
   */
  conflict: 'none' | 'stale' | 'early' = 'none';
  #links: PlannedLinks | null = null;
  #options: PushOptions | null = null;
  #declarations: Declarations | null = null;
  #hasPriorities = false;
  #messageIds = new Uint8Array(0);
  readonly #messageKey = newMessageKey();
  readonly #idParts: IdParts = { stampUs: 0, number: 0, index: 0 };

  readonly #entryBytesMax: number;

  /**
   * @param entryBytesMax most new bytes for one partition; the items of a larger group get the status `error`. Timers and
   * replays keep the default, so that a lower setting cannot hold back what is already stored.
   */
  constructor(entryBytesMax: number = limits.appendBytesMax) {
    this.#entryBytesMax = entryBytesMax;
  }

  /** Decides a push that is the only operation of its command. */
  decide(context: DecisionContext, items: PushItems): PushOutcome | Refusal | NeedsLoad {
    const outcome = this.plan(context, items, null);
    if (outcome.ok !== true) return outcome;
    if (
      items.isAtomic &&
      this.conflict !== 'none' &&
      outcome.statuses.subarray(0, items.count).includes(itemStatus.queued)
    )
      return wholeConflict(items, outcome);
    this.emit(context, items);
    return outcome;
  }

  /**
   * Works out the result of each item without storing any. `overlay`: planned changes of the earlier operations of the
   * same command; null when there are no other operations.
   */
  plan(context: DecisionContext, sent: PushItems, overlay: Overlay | null): PushOutcome | Refusal | NeedsLoad {
    this.#declarations = takeDeclarations(sent);
    const items = this.#declarations?.items ?? sent;
    const count = items.count;
    this.#reserve(count);
    const outcome = this.#outcome;
    outcome.count = count;
    outcome.statuses.fill(itemStatus.queued, 0, count);
    outcome.dues = null;
    outcome.messageIds = null;
    this.#groups = 0;
    this.#hasReaders = false;
    this.#hasEncryptedQueue = false;
    this.#hasReadingQueue = false;
    this.#hasHistory = false;
    this.#hasAccountLimits = false;
    this.#links = null;
    this.#options = null;
    this.#hasPriorities = false;
    this.isDeduplicated = true;
    this.conflict = 'none';
    if (count === 0) return outcome;
    const due = items.due ?? null;
    if (due !== null) {
      const tooDistant = tooDistantRefusal(context, items, due);
      if (tooDistant !== null) return tooDistant;
    }
    const grouped = this.#group(context, items);
    if (typeof grouped !== 'number') return grouped;
    const lacksKey = this.#hasEncryptedQueue ? this.#refuseClear(context, items, grouped) : null;
    if (lacksKey !== null) return lacksKey;
    const unfit = this.#hasHistory ? this.#refuseInHistory(context, items, grouped) : null;
    if (unfit !== null) return unfit;
    const complete = this.#findDuplicates(context, items, grouped, overlay);
    if (!complete) return needsLoad;
    if (this.#hasReadingQueue) this.#failReadingQueues(context, grouped);
    const full =
      (items.expectedOffsets ? this.#findConflicts(context, items, items.expectedOffsets, grouped) : null) ??
      this.#planOptions(context, items, grouped, overlay) ??
      (items.ignoresMaxSize ? null : this.#refuseFull(context, grouped, overlay)) ??
      this.#refuseFullAccount(context, items, grouped, overlay) ??
      this.#refuseOverQuota(context, items, grouped, overlay);
    if (full !== null) return full;
    if (due !== null) {
      const refusal = this.#refuseDue(context, grouped, due, outcome);
      if (refusal !== null) return refusal;
      if (this.#dues.length < count) this.#dues = new Float64Array(this.#nextOfGroup.length);
      outcome.dues = this.#dues.fill(0, 0, count);
    }
    this.#groups = grouped;
    this.#place(context, items, outcome);
    const options = this.#options as PushOptions | null;
    options?.identify();
    this.#answerRepeats(items, outcome);
    return this.#hasReaders ? this.#planLinks(context, options?.items ?? items) : outcome;
  }

  /**
   * Gives each conditional append one verdict, because its items were decided together, such as an event and the snapshot
   * that includes it.
   *
   *   The partition ends where the append expects. It is stored, unless it begins with a known ID: its command has run before.
   *   The partition ends elsewhere. The append is a duplicate if it is stored as it was sent, and else has lost to another.
   */
  #findConflicts(
    context: DecisionContext,
    items: PushItems,
    expectedOffsets: Float64Array,
    groups: number,
  ): Refusal | NeedsLoad | null {
    const { statuses } = this.#outcome;
    let isComplete = true;
    for (let group = 0; group < groups; group++) {
      const members: number[] = [];
      let expected = Number.NaN;
      for (let item = this.#groupHead[group]; item >= 0; item = this.#nextOfGroup[item]) {
        const before = members.push(item) - 1;
        if (Number.isNaN(expected)) expected = expectedOffsets[item] - before;
        const needed = expected + before;
        if (expectedOffsets[item] !== needed && !Number.isNaN(expectedOffsets[item])) {
          const message = `item ${item} follows other items of its partition, so its expectedOffset can only be ${needed}`;
          return { ok: false, code: 'bad_body', message };
        }
      }
      if (Number.isNaN(expected)) continue;
      const slot = this.#groupSlot[group];
      const nextOffset = slot < 0 ? 0 : context.state.partitions.nextOffset[slot];
      if (expected === nextOffset && members.every((item) => hasExpectedRecords(context, items, item, slot))) {
        const refusal = this.#answerKnownCommand(group, members, expectedOffsets);
        if (refusal !== null) return refusal;
        continue;
      }
      const isStored = statuses[members[0]] === itemStatus.duplicate && this.#isStored(context, items, group, members);
      if (isStored === undefined) isComplete = false;
      this.#groupFresh[group] = 0;
      if (isStored !== false) continue;
      if (this.conflict !== 'early') this.conflict = expected >= nextOffset ? 'early' : 'stale';
      for (const item of members) {
        fillUnstored(this.#outcome, item, itemStatus.conflict, nextOffset, context.nowUs);
        this.#outcome.messageIds?.fill(0, item * messageIdBytes, (item + 1) * messageIdBytes);
      }
    }
    return isComplete ? null : needsLoad;
  }

  /**
   * For an append whose condition holds. If its first item is a duplicate, the others get that answer too, unless one has a
   * condition of its own. Any other mix of known and new IDs is refused: a conflict would make the caller try the same again.
   */
  #answerKnownCommand(group: number, members: readonly number[], expectedOffsets: Float64Array): Refusal | null {
    const { statuses } = this.#outcome;
    const isKnown = (item: number): boolean => statuses[item] === itemStatus.duplicate || this.isRepeat(item);
    const known = members.findLast(isKnown);
    if (known === undefined || this.#groupFresh[group] === 0) return null;
    const fresh = members.filter((item) => !isKnown(item));
    if (!isKnown(members[0]) || fresh.some((item) => !Number.isNaN(expectedOffsets[item]))) {
      const message = `item ${known} of a conditional append is a duplicate, but others are new: nothing was stored. Each event needs a transactionId of its own`;
      return { ok: false, code: 'conflict', message };
    }
    for (const item of fresh) this.#repeats[item] = members[0];
    this.#groupFresh[group] = 0;
    return null;
  }

  /**
   * Whether an append whose first ID is known is stored with the same content. An item without a known ID, such as a snapshot,
   * must follow the one before it in the same block. Undefined when blocks must be loaded.
   */
  #isStored(
    context: DecisionContext,
    items: PushItems,
    group: number,
    members: readonly number[],
  ): boolean | undefined {
    const { state, blocks, hasSameContent } = context;
    const outcome = this.#outcome;
    const { statuses, offsets, stamps } = outcome;
    const slot = this.#groupSlot[group];
    const pid = state.partitions.pid[slot];
    const stampUs = stamps[members[0]];
    if (hasSameContent === undefined || this.#retriedAt?.includes(stampUs)) return this.#groupFresh[group] === 0;
    // The blocks that were compared may have left memory by the next decision.
    const searchKey = `append:${pid}:${offsets[members[0]]}:${members[0]}`;
    const compared = blocks.searches.get(searchKey)?.next ?? 0;
    let offset = -1;
    for (const [position, item] of members.entries()) {
      if (this.isRepeat(item)) continue;
      const isKnown = statuses[item] === itemStatus.duplicate;
      offset = isKnown ? offsets[item] : offset + 1;
      // A removed record cannot be compared. After the conflict, the caller's next try is a duplicate.
      if (offset < state.partitions.logStart[slot] || offset >= state.partitions.nextOffset[slot]) return false;
      if (isKnown && position < compared) continue;
      const record = blocks.open(slot, pid, offset);
      if (record === undefined) {
        blocks.searches.set(searchKey, { next: position, offsets: new Float64Array(0) });
        return undefined;
      }
      const index = offset - record.firstOffset;
      record.select(index);
      if ((!isKnown && record.stampUs !== stampUs) || !hasSameContent(record, items, item)) return false;
      if (!isKnown) fillDuplicate(outcome, item, offset, pid, stampUs, index);
    }
    return true;
  }

  #planOptions(context: DecisionContext, items: PushItems, groups: number, overlay: Overlay | null): Refusal | null {
    const sent = readPushOptions(items);
    if ('ok' in sent) return sent;
    if (sent.length === 0 && !this.#hasPriorities) return null;
    const options = new PushOptions(context, items, sent, overlay, this.#outcome);
    for (let group = 0; group < groups; group++) {
      const fresh: number[] = [];
      for (let item = this.#groupHead[group]; item >= 0; item = this.#nextOfGroup[item]) {
        if (!this.isRepeat(item) && this.#outcome.statuses[item] === itemStatus.queued) fresh.push(item);
      }
      const refusal = options.keyRefusal(this.#groupQueue[group], fresh);
      if (refusal !== null) return refusal;
      this.#groupFresh[group] -= options.plan(group, this.#groupSlot[group], fresh);
    }
    this.#options = options;
    // The index cannot tell a retry which job its call has joined.
    if (options.hasJoined) this.isDeduplicated = false;
    return options.memoryRefusal();
  }

  /** By how much a group's messages lengthen the backlog. */
  #addedLag(group: number): number {
    return this.#groupFresh[group] - (this.#options?.withdrawnIn(group) ?? 0);
  }

  #planLinks({ fanOut }: DecisionContext, items: PushItems): PushOutcome | Refusal | NeedsLoad {
    assert(fanOut !== undefined, 'a queue with readers has a fan-out');
    const { bytes, slices, hashes } = items;
    const runs: Run[] = [];
    const added = { partitions: 0, positions: 0 };
    for (let group = 0, from = 0; group < this.#groups; from += this.#groupFresh[group++]) {
      const queue = this.#groupQueue[group];
      if (this.#groupFresh[group] === 0) continue;
      if (this.#groupSlot[group] < 0) {
        added.partitions++;
        added.positions += queue?.registrations ?? 0;
      }
      if (queue === undefined || queue.readers.length === 0) continue;
      const numbers: number[] = [];
      for (let i = 0; i < this.#groupFresh[group]; i++) numbers.push(this.#numbers[from + i]);
      const s = numbers[0] * pushSlice.stride;
      const name = bytes.subarray(slices[s + pushSlice.partitionStart], slices[s + pushSlice.partitionEnd]);
      runs.push({ queue, name, hash: hashes[numbers[0] * pushHash.stride + pushHash.partitionLow], items: numbers });
    }
    const links = fanOut.plan(items, this.#outcome, runs, added);
    if ('ok' in links) return links;
    this.#links = links;
    return this.#outcome;
  }

  /** Writes the items as planned by the last call of `plan`: one append per group. */
  emit(context: DecisionContext, sent: PushItems): void {
    const options = this.#options;
    const items = options?.items ?? this.#declarations?.items ?? sent;
    // The grants of whoever has scheduled a timer are unknown here.
    const declares = sent.runs === undefined ? this.#declarations?.declares : undefined;
    const { journal, nowUs } = context;
    const { slices, bytes } = items;
    const { offsets, pids, dues } = this.#outcome;
    const numbers = this.#numbers;
    let from = 0;
    for (let group = 0; group < this.#groups; group++) {
      const count = this.#groupFresh[group];
      if (count === 0) {
        options?.emitOptions(group);
        continue;
      }
      const queue = this.#groupQueue[group] ?? ensureQueue(context, this.#groupQueueName[group]);
      if (declares && !queue.isTaskQueue && numbers.subarray(from, from + count).some((item) => declares[item] === 1))
        declareTaskQueue(context, queue.name);
      const first = numbers[from];
      const pid = pids[first];
      if (this.#groupSlot[group] < 0) {
        const hash = items.hashes[first * pushHash.stride + pushHash.partitionLow];
        const s = first * pushSlice.stride;
        const partitionStart = slices[s + pushSlice.partitionStart];
        const partitionEnd = slices[s + pushSlice.partitionEnd];
        journal.partition(pid, queue.number, nowUs, hash, bytes, partitionStart, partitionEnd);
      }
      if (dues !== null && items.due) {
        for (let i = from; i < from + count; i++) {
          const item = numbers[i];
          items.due[item] = items.due[item] >= 0 ? dues[item] : -dues[item];
        }
      }
      options?.emitOptions(group);
      if (items.frames !== undefined) raiseFormat(context);
      journal.block(pid, offsets[first], nowUs, items, numbers, from, count);
      supersedeResults(context, queue, pid, items, numbers, from, count);
      if (items.links !== undefined) holdOrigins(context, pid, items, numbers.subarray(from, from + count));
      from += count;
    }
    this.#links?.emit();
    this.#links = null;
    options?.emitWithdrawals();
    this.#options = null;
    this.#declarations = null;
  }

  /**
   * After `plan`, for a retry: reports the duplicates that earlier copies of the same push have stored, at `stamps`, as
   * those copies did.
   */
  reportAsQueued(context: DecisionContext, items: PushItems, stamps: readonly number[]): void {
    const { statuses, dues, messageIds, stamps: stored } = this.#outcome;
    const own = new Set(stamps);
    for (let item = 0; item < items.count; item++) {
      if (statuses[item] !== itemStatus.duplicate || this.isRepeat(item) || !own.has(stored[item])) continue;
      // A call that has joined a unique job has the ID of that job.
      if (!items.messageIds && messageIds !== null && hasMessageId(messageIds, item)) continue;
      statuses[item] = itemStatus.queued;
      if (dues !== null && items.due) dues[item] = dueUsOf({ ...context, nowUs: stored[item] }, items.due, item);
    }
  }

  /** Like `plan`, but an item that deduplication does not find is looked for by its position in an append at `stamps`. */
  planRetry(context: DecisionContext, items: PushItems, stamps: readonly number[]): PushOutcome | Refusal | NeedsLoad {
    this.#retriedAt = stamps;
    const outcome = this.plan(context, items, null);
    this.#retriedAt = null;
    return outcome;
  }

  /** True when an earlier item of the same push has the same id. */
  isRepeat(item: number): boolean {
    return this.#repeats[item] >= 0;
  }

  #failReadingQueues({ nowUs }: DecisionContext, groups: number): void {
    for (let group = 0; group < groups; group++) {
      if (!this.#groupQueue[group]?.route) continue;
      this.#groupFresh[group] = 0;
      for (let item = this.#groupHead[group]; item >= 0; item = this.#nextOfGroup[item])
        fillUnstored(this.#outcome, item, itemStatus.error, readingQueueOffset, nowUs);
    }
  }

  /** Without a key, an encrypted queue takes only links, and payloads that are encrypted already. */
  #refuseClear({ state }: DecisionContext, items: PushItems, groups: number): Refusal | null {
    for (let group = 0; group < groups; group++) {
      const refusal = missingKeyRefusal(state, this.#groupQueue[group]);
      for (let item = this.#groupHead[group]; refusal !== null && item >= 0; item = this.#nextOfGroup[item]) {
        if (!items.encrypted?.[item] && items.links?.origins[item] === undefined) return refusal;
      }
    }
    return null;
  }

  /** A history takes only messages that are delivered at once, and that nothing can take back. */
  #refuseInHistory(context: DecisionContext, items: PushItems, groups: number): Refusal | null {
    const { bytes, slices, due, links } = items;
    for (let group = 0; group < groups; group++) {
      const queue = this.#groupQueue[group];
      for (let item = this.#groupHead[group]; queue?.isHistory && item >= 0; item = this.#nextOfGroup[item]) {
        const s = item * pushSlice.stride;
        if (due && dueUsOf(context, due, item) > 0) return historyRefusal(queue, 'delays');
        if (links?.origins[item] !== undefined) return historyRefusal(queue, 'links: push the payload');
        const options = readOptions(bytes, slices[s + pushSlice.headersStart], slices[s + pushSlice.headersEnd]);
        if (options !== null || this.#declarations?.declares[item] === 1)
          return historyRefusal(queue, 'jobs, and the headers of job options');
      }
    }
    return null;
  }

  /** Refuses the push when its new waiting items would expire first, or exceed the limit. */
  #refuseDue(context: DecisionContext, groups: number, due: Float64Array, outcome: PushOutcome): Refusal | null {
    let waiting = 0;
    for (let group = 0; group < groups; group++) {
      const queue = this.#groupQueue[group];
      for (let item = this.#groupHead[group]; item >= 0; item = this.#nextOfGroup[item]) {
        const isFresh = this.#repeats[item] < 0 && outcome.statuses[item] === itemStatus.queued;
        const dueUs = isFresh ? dueUsOf(context, due, item) : 0;
        if (dueUs === 0) continue;
        const outlived = queue && outlivedRefusal(queue, dueUs - context.nowUs);
        if (outlived) return outlived;
        waiting++;
      }
    }
    return tooManyDueRefusal(context, waiting);
  }

  #reserve(count: number): void {
    if (count <= this.#nextOfGroup.length && count * 2 <= this.#table.length) {
      const used = tableSize(count);
      this.#table.fill(0, 0, used);
      return;
    }
    let capacity = this.#nextOfGroup.length;
    while (capacity < count) capacity *= 2;
    this.#nextOfGroup = new Int32Array(capacity);
    this.#repeats = new Int32Array(capacity);
    this.#numbers = new Int32Array(capacity);
    this.#groupHead = new Int32Array(capacity);
    this.#groupTail = new Int32Array(capacity);
    this.#groupCount = new Int32Array(capacity);
    this.#groupSlot = new Int32Array(capacity);
    this.#groupFresh = new Int32Array(capacity);
    this.#outcome = newOutcome(capacity);
    this.#table = new Int32Array(capacity * 4);
    this.#idTable = new Int32Array(capacity * 4);
  }

  /** Pass 1: groups the items. Returns the number of groups, in order of appearance, or a refusal. */
  #group(context: DecisionContext, items: PushItems): number | Refusal {
    const { slices, hashes, bytes, count } = items;
    const mask = tableSize(count) - 1;
    const table = this.#table;
    let groups = 0;
    let group = -1;
    let queue: Queue | undefined;
    let queueName = '';
    let queueNumber = 0;
    if (this.#newQueues.size > 0) this.#newQueues.clear();
    for (let item = 0; item < count; item++) {
      const s = item * pushSlice.stride;
      if (item > 0 && sameNames(items, item - 1, item)) {
        this.#join(group, item);
        continue;
      }
      if (item === 0 || !sameSlice(items, item - 1, item, pushSlice.queueStart)) {
        queueName = textDecoder.decode(
          bytes.subarray(slices[s + pushSlice.queueStart], slices[s + pushSlice.queueEnd]),
        );
        queue = findQueue(context, queueName);
        if (queue?.route) {
          if (!this.failsItemsAlone || items.isAtomic || items.expectedOffsets || !followsQueen(context))
            return readingQueueRefusal(queue);
          this.#hasReadingQueue = true;
        }
        if (queue !== undefined && queue.readers.length > 0) this.#hasReaders = true;
        if (queue?.options.encryptionEnabled) this.#hasEncryptedQueue = true;
        if (queue?.isHistory) this.#hasHistory = true;
        if (queue?.hasPriorities) this.#hasPriorities = true;
        if (queue?.accountSeparator && this.checksAccountSize) {
          this.#hasAccountLimits ||=
            queue.options.maxSizePerAccount !== undefined || queue.accountOverrides.withSize > 0;
        }
        queueNumber = queue?.number ?? this.#numberOfNew(queueName);
      }
      const partitionStart = slices[s + pushSlice.partitionStart];
      const partitionEnd = slices[s + pushSlice.partitionEnd];
      const refusal = nameRefusal(
        slices[s + pushSlice.queueEnd] - slices[s + pushSlice.queueStart],
        partitionEnd - partitionStart,
        'partition',
      );
      if (refusal !== null) return refusal;
      const hash = hashes[item * pushHash.stride + pushHash.partitionLow];
      let bucket = (hash ^ Math.imul(queueNumber, 0x9e3779b1)) & mask;
      for (;;) {
        group = table[bucket] - 1;
        if (group < 0 || sameNames(items, this.#groupHead[group], item)) break;
        bucket = (bucket + 1) & mask;
      }
      if (group >= 0) {
        this.#join(group, item);
        continue;
      }
      group = groups++;
      table[bucket] = group + 1;
      this.#groupHead[group] = item;
      this.#groupTail[group] = item;
      this.#groupCount[group] = 1;
      this.#nextOfGroup[item] = -1;
      this.#groupQueue[group] = queue;
      this.#groupQueueName[group] = queueName;
      this.#groupSlot[group] =
        queue === undefined
          ? -1
          : context.state.partitions.find(queue.number, hash, bytes, partitionStart, partitionEnd);
    }
    return groups;
  }

  #numberOfNew(queueName: string): number {
    const known = this.#newQueues.get(queueName);
    if (known !== undefined) return known;
    const number = -1 - this.#newQueues.size;
    this.#newQueues.set(queueName, number);
    return number;
  }

  #join(group: number, item: number): void {
    this.#nextOfGroup[this.#groupTail[group]] = item;
    this.#groupTail[group] = item;
    this.#groupCount[group]++;
    this.#nextOfGroup[item] = -1;
  }

  /** Pass 2: finds duplicates among stored records and within the push. False when ids must be loaded. */
  #findDuplicates(context: DecisionContext, items: PushItems, groups: number, overlay: Overlay | null): boolean {
    const outcome = this.#outcome;
    const { hashes, slices } = items;
    const { partitions } = context.state;
    let complete = true;
    for (let group = 0; group < groups; group++) {
      const slot = this.#groupSlot[group];
      const pid = slot < 0 ? 0 : partitions.pid[slot];
      const windowUs = this.#groupQueue[group]?.dedupWindowUs(partitions, slot, context.nowUs) ?? 0;
      if (!this.#outlastsRetries(this.#groupQueue[group])) this.isDeduplicated = false;
      // A duplicate is possible only when the partition was written inside the window.
      const mayKnow = slot >= 0 && windowUs > 0 && partitions.lastStampUs[slot] >= context.nowUs - windowUs;
      const sinceUs = context.nowUs - windowUs;
      const newest = mayKnow ? context.newestIds?.timeIn(pid, Math.max(sinceUs, partitions.createdAtUs[slot])) : 0;
      const keptSinceUs = Math.max(context.nowUs - Math.max(windowUs, idsKeptUsMin), partitions.createdAtUs[slot]);
      const newestKept =
        items.hasClientIds && slot >= 0 ? (context.newestIds?.timeIn(pid, keptSinceUs) ?? Number.POSITIVE_INFINITY) : 0;
      const hasJobRetention = this.#groupQueue[group]?.hasJobRetention;
      // With `forgetAfterSeconds`, every unfinished message holds its ID. Without it, only a keyed job does.
      const holdsKeys = slot >= 0 && windowUs > 0 && this.#groupQueue[group]?.holdsJobKeys;
      const single = this.#groupCount[group] === 1;
      const mask = tableSize(this.#groupCount[group]) - 1;
      if (!single) this.#idTable.fill(0, 0, mask + 1);
      let fresh = 0;
      for (let item = this.#groupHead[group]; item >= 0; item = this.#nextOfGroup[item]) {
        this.#repeats[item] = -1;
        const idStart = slices[item * pushSlice.stride + pushSlice.idStart];
        if (idStart >= 0) {
          const high = hashes[item * pushHash.stride + pushHash.idHigh];
          const low = hashes[item * pushHash.stride + pushHash.idLow];
          if (!single) {
            const first = this.#firstWithId(context, items, item, high, low, mask);
            if (first >= 0) {
              this.#repeats[item] = first;
              continue;
            }
          }
          let known: number = idLookup.absent;
          if (mayKnow) {
            const idEnd = slices[item * pushSlice.stride + pushSlice.idEnd];
            const isNew = newest !== undefined && timeOfId(items.bytes, idStart, idEnd) > newest;
            if (!isNew || resemblesId(context.state.identity, pid, items.bytes, idStart, idEnd))
              known = this.#findStored(context, items, item, slot, pid, sinceUs, outcome);
          }
          if (holdsKeys && known === idLookup.absent && (hasJobRetention || isKeyedJob(items, item)))
            known = this.#findUnfinished(context, items, item, slot, windowUs, overlay);
          if (known === idLookup.missing) complete = false;
          if (known !== idLookup.absent) continue;
        } else this.isDeduplicated = false;
        if (items.hasClientIds === true && !this.#checkClientId(context, items, item, slot, newestKept))
          complete = false;
        fresh++;
      }
      this.#groupFresh[group] = fresh;
      const isSought = this.#retriedAt !== null && complete && fresh > 0 && slot >= 0 && items.hasClientIds !== true;
      // An item that deduplication covers and does not find was not stored, whatever is at its position.
      if (isSought && !this.isDeduplicated) complete = this.#findByPosition(context, group, this.#retriedAt ?? []);
    }
    return complete;
  }

  /** Marks the items of a group as duplicates, if an append at one of the stamps has them all. False when ids must be loaded. */
  #findByPosition(context: DecisionContext, group: number, stamps: readonly number[]): boolean {
    const outcome = this.#outcome;
    const slot = this.#groupSlot[group];
    const pid = context.state.partitions.pid[slot];
    for (const stampUs of stamps) {
      const stored: number[] = [];
      for (let item = this.#groupHead[group]; item >= 0; item = this.#nextOfGroup[item]) {
        const isOthers = outcome.statuses[item] === itemStatus.duplicate && outcome.stamps[item] !== stampUs;
        if (!isOthers && !this.isRepeat(item)) stored.push(item);
      }
      const last = offsetOfMessageId(context, slot, pid, { stampUs, number: pid, index: stored.length - 1 });
      if (last === idLookup.missing) return false;
      if (last === idLookup.absent) continue;
      const first = last - stored.length + 1;
      for (const [index, item] of stored.entries()) fillDuplicate(outcome, item, first + index, pid, stampUs, index);
      this.#groupFresh[group] = 0;
      break;
    }
    return true;
  }

  /** A queue that does not exist yet gets the default window. */
  #outlastsRetries(queue: Queue | undefined): boolean {
    return queue === undefined || queue.dedupUs >= retriesUs;
  }

  /**
   * Forgets the message id that a client gave to an item when it belongs to another message. False when ids must be loaded.
   *
   * @param newest no ID that the index still has of the partition has a later time
   */
  #checkClientId(
    { state, ids }: DecisionContext,
    { messageIds }: PushItems,
    item: number,
    slot: number,
    newest: number,
  ): boolean {
    if (!messageIds || !hasMessageId(messageIds, item)) return true;
    const at = item * messageIdBytes;
    let isTaken = looksOwn(state.identity, state.nextPid, messageIds, at);
    if (!isTaken && slot >= 0 && timeOfMessageId(messageIds, item) <= newest) {
      fillMessageKey(this.#messageKey, messageIds, at);
      const known = ids.findKey(slot, state.partitions.pid[slot], state.partitions.logStart[slot], this.#messageKey);
      if (known === idLookup.missing) return false;
      isTaken = known >= 0;
    }
    if (isTaken) messageIds.fill(0, at, at + messageIdBytes);
    return true;
  }

  /** Notes in the outcome the message id that a record stores. */
  #noteMessageId(outcome: WholeOutcome, item: number, ids: Uint8Array, from: number): void {
    const bytes = outcome.count * messageIdBytes;
    if (outcome.messageIds === null) {
      if (this.#messageIds.length < bytes) this.#messageIds = new Uint8Array(bytes);
      outcome.messageIds = this.#messageIds.fill(0, 0, bytes);
    }
    const { messageIds } = outcome;
    for (let i = 0; i < messageIdBytes; i++) messageIds[item * messageIdBytes + i] = ids[from + i];
  }

  /** The earlier item of the group with the same id; −1 when there is none, and this item is then remembered. */
  #firstWithId(
    context: DecisionContext,
    items: PushItems,
    item: number,
    high: number,
    low: number,
    mask: number,
  ): number {
    let bucket = low & mask;
    for (;;) {
      const other = this.#idTable[bucket] - 1;
      if (other < 0) {
        this.#idTable[bucket] = item + 1;
        return -1;
      }
      if (
        items.hashes[other * pushHash.stride + pushHash.idLow] === low &&
        items.hashes[other * pushHash.stride + pushHash.idHigh] === high &&
        sameSlice(items, other, item, pushSlice.idStart) &&
        (items.links === undefined || followsQueen(context) || !areOtherMessages(items, other, item))
      ) {
        return other;
      }
      bucket = (bucket + 1) & mask;
    }
  }

  /** Like `#findStored`, for a job that holds its id beyond the window because it has not ended. */
  #findUnfinished(
    context: DecisionContext,
    items: PushItems,
    item: number,
    slot: number,
    windowUs: number,
    overlay: Overlay | null,
  ): number {
    const { state, blocks, jobKeys } = context;
    if (jobKeys === undefined) return idLookup.absent;
    const { hashes, slices, bytes } = items;
    const [h, s] = [item * pushHash.stride, item * pushSlice.stride];
    const [headersStart, headersEnd] = [slices[s + pushSlice.headersStart], slices[s + pushSlice.headersEnd]];
    const key = (): number => uniqueKeyIn(state, bytes, headersStart, headersEnd);
    const offset = jobKeys.findUnfinished(slot, hashes[h + pushHash.idHigh], hashes[h + pushHash.idLow], windowUs, key);
    if (offset < 0) return offset;
    if (overlay?.endsJob(state, slot, offsetOfJob(context, slot, offset))) return idLookup.absent;
    const block = blocks.open(slot, state.partitions.pid[slot], offset, offset);
    if (block === undefined) return idLookup.missing;
    const index = offset - block.firstOffset;
    if (!hasId(block, index, bytes, slices[s + pushSlice.idStart], slices[s + pushSlice.idEnd])) return idLookup.absent;
    if (isLink(items, item) && !followsQueen(context) && !isLinkTo(items, item, block, offset)) return idLookup.absent;
    const headers = textDecoder.decode(bytes.subarray(headersStart, headersEnd));
    const follows = headers && JSON.parse(headers)[followsHeader];
    if (follows === idText(state.identity, block.stampUs, block.pid, index)) return idLookup.absent;
    // The message of a timer stores its ID.
    const storedId = follows ? messageKeyOf(textEncoder.encode(follows), 0, follows.length) : null;
    if (storedId !== null && hasId(block, index, storedId, 0, storedId.length)) return idLookup.absent;
    fillDuplicate(this.#outcome, item, offset, block.pid, block.stampUs, index);
    if (block.messageIdStart >= 0) this.#noteMessageId(this.#outcome, item, block.bytes, block.messageIdStart);
    return offset;
  }

  /** Finds a stored record with the item's id and fills in the outcome. Returns its offset or one of `idLookup`. */
  #findStored(
    context: DecisionContext,
    items: PushItems,
    item: number,
    slot: number,
    pid: number,
    sinceUs: number,
    outcome: PushOutcome,
  ): number {
    const { ids, state } = context;
    const h = item * pushHash.stride;
    const s = item * pushSlice.stride;
    const idStart = items.slices[s + pushSlice.idStart];
    const idEnd = items.slices[s + pushSlice.idEnd];
    const high = items.hashes[h + pushHash.idHigh];
    const low = items.hashes[h + pushHash.idLow];
    let known = offsetOfId(context, slot, pid, high, low, sinceUs, items.bytes, idStart, idEnd);
    const isByOrigin = isLink(items, item) && !followsQueen(context);
    if (isByOrigin) known = offsetOfLinked(context, slot, items, item, known, sinceUs);
    else if (items.links?.origins[item] !== undefined) known = unlessOrphan(context, slot, known);
    if (known === idLookup.missing) return known;
    // Only a link, or a message whose client chose its ID, stores one.
    const mayBeLink = known >= state.partitions.logStart[slot] && ids.foundMessageId !== null;
    if (mayBeLink && !isLink(items, item) && state.queueOfSlot(slot).origins.length > 0 && !followsQueen(context)) {
      const record = ids.record(slot, pid, known);
      if (record === undefined) return idLookup.missing;
      if (record.origin !== undefined) {
        const found = findBehindLink(context, slot, items, item, known, sinceUs);
        if (typeof found === 'number') return found;
        fillDuplicate(outcome, item, found.offset, pid, found.stampUs, found.index);
        if (found.messageId !== null) this.#noteMessageId(outcome, item, found.messageId, 0);
        return found.offset;
      }
    }
    if (known >= 0) {
      fillDuplicate(outcome, item, known, pid, ids.found.stampUs, ids.found.index);
      if (ids.foundMessageId !== null) this.#noteMessageId(outcome, item, ids.foundMessageId, 0);
      return known;
    }
    // A record that was pushed without an id has its message id as id, which tells its offset.
    const parts = this.#idParts;
    const isOurs =
      resemblesId(state.identity, pid, items.bytes, idStart, idEnd) &&
      parseId(state.identity, items.bytes, idStart, idEnd, parts) &&
      parts.number === pid &&
      parts.stampUs >= sinceUs;
    if (!isOurs) return idLookup.absent;
    const offset = offsetOfMessageId(context, slot, pid, parts);
    if (offset < 0) return offset;
    const record = ids.record(slot, pid, offset);
    if (record === undefined) return idLookup.missing;
    if (record.hasOwnId) return idLookup.absent;
    fillDuplicate(outcome, item, offset, pid, parts.stampUs, parts.index);
    return offset;
  }

  /** Pass 3: a queue with a maxSize accepts all new records of the push or none. */
  #refuseFull({ state, schedule }: DecisionContext, groups: number, overlay: Overlay | null): Refusal | null {
    const { tenants } = state;
    let asked: Map<Queue, number> | null = null;
    for (let group = 0; group < groups; group++) {
      const queue = this.#groupQueue[group];
      if (queue === undefined || queue.sizeMax === 0) continue;
      asked ??= new Map();
      asked.set(queue, (asked.get(queue) ?? 0) + this.#addedLag(group));
    }
    if (asked === null) return null;
    for (const [queue, fresh] of asked) {
      if (queue.spread < 2 && queue.depth(overlay?.pending) + fresh <= queue.sizeMax) continue;
      const depth = totalDepth(tenants.limits, queue, schedule.cancelledLag.backlogOf(queue, overlay), fresh);
      if (fresh > 0 && depth + fresh > queue.sizeMax) {
        if (!tenants.limits.isWaiting) queue.counters.refused++;
        return {
          ok: false,
          code: 'queue_full',
          message:
            `queue ${queue.name} holds ${counted(depth, 'unfinished message')}, its maxSize ` +
            `is ${queue.sizeMax}: ${fresh} more would not fit, nothing was stored`,
          retryAfterSeconds: 1,
        };
      }
    }
    return null;
  }

  #refuseFullAccount(
    context: DecisionContext,
    { bytes, slices, ignoresMaxSize }: PushItems,
    groups: number,
    overlay: Overlay | null,
  ): Refusal | null {
    if (!this.#hasAccountLimits || ignoresMaxSize) return null;
    const asked = new Map<Queue, Map<string, number>>();
    for (let group = 0; group < groups; group++) {
      const queue = this.#groupQueue[group];
      if (!queue?.accountSeparator || this.#addedLag(group) === 0) continue;
      const row = this.#groupHead[group] * pushSlice.stride;
      const start = slices[row + pushSlice.partitionStart];
      const end = accountEnd(bytes, start, slices[row + pushSlice.partitionEnd], queue.accountSeparator);
      const account = textDecoder.decode(bytes.subarray(start, end));
      const counts = asked.get(queue) ?? new Map<string, number>();
      asked.set(queue, counts.set(account, (counts.get(account) ?? 0) + this.#addedLag(group)));
    }
    for (const [queue, counts] of asked) {
      for (const [account, fresh] of counts) {
        const full = accountFullRefusal(context, queue, account, fresh, overlay);
        if (full !== null) return full;
      }
    }
    return null;
  }

  /** The quotas of the tenant hold for the push as a whole, too. */
  #refuseOverQuota(
    { state, tenant }: DecisionContext,
    { bytes, hashes, slices }: PushItems,
    groups: number,
    overlay: Overlay | null,
  ): Refusal | null {
    let partitions = 0;
    let positions = 0;
    let fresh = 0;
    let newQueues: Set<string> | null = null;
    for (let group = 0; group < groups; group++) {
      if (this.#groupFresh[group] === 0) continue;
      fresh += this.#groupFresh[group];
      if (this.#groupSlot[group] >= 0) continue;
      partitions++;
      const queue = this.#groupQueue[group];
      if (queue !== undefined && queue.spread > 0) {
        const row = this.#groupHead[group] * pushSlice.stride;
        const [start, end] = [slices[row + pushSlice.partitionStart], slices[row + pushSlice.partitionEnd]];
        const elsewhere = partitionElsewhere(state, queue, bytes, start, end);
        if (elsewhere !== null) return elsewhere;
      }
      const registrations = queue?.registrations ?? 0;
      positions += registrations;
      const head = this.#groupHead[group] * pushHash.stride;
      overlay?.makePartition(this.#groupQueueName[group], hashes[head + pushHash.partitionLow], registrations);
      if (queue === undefined) {
        newQueues ??= new Set();
        newQueues.add(this.#groupQueueName[group]);
      }
    }
    if (fresh === 0) return null;
    const tooMany =
      partitions === 0
        ? null
        : tooManyRefusal(state.tenants, tenant, { queues: newQueues?.size ?? 0, partitions, positions });
    return tooMany ?? storageRefusal(state.tenants, tenant);
  }

  /** Pass 4: sets partition, offset and id of each item to store. */
  #place(context: DecisionContext, items: PushItems, outcome: PushOutcome): void {
    const { state, nowUs } = context;
    const { slices } = items;
    const numbers = this.#numbers;
    const frameBytes = 16 + (items.subject?.length ?? 0);
    let nextPid = state.nextPid;
    let placed = 0;
    for (let group = 0; group < this.#groups; group++) {
      const fresh = this.#groupFresh[group];
      if (fresh === 0) continue;
      let size = sealsPayload(state, this.#groupQueue[group], items.isOwnPush) ? fresh * sealedExtraBytes : 0;
      let linkedBytes = 0;
      let end = placed;
      for (let item = this.#groupHead[group]; item >= 0; item = this.#nextOfGroup[item]) {
        if (this.#repeats[item] >= 0 || outcome.statuses[item] === itemStatus.duplicate) continue;
        numbers[end++] = item;
        const s = item * pushSlice.stride;
        const before = size;
        size += slices[s + pushSlice.payloadEnd] - slices[s + pushSlice.payloadStart] + frameBytes;
        size += slices[s + pushSlice.headersEnd] - slices[s + pushSlice.headersStart];
        if (slices[s + pushSlice.idStart] >= 0) size += slices[s + pushSlice.idEnd] - slices[s + pushSlice.idStart];
        if (isLink(items, item)) linkedBytes += size - before;
      }
      if (size - linkedBytes > this.#entryBytesMax || size > limits.appendBytesMax || fresh >= idIndexMax) {
        this.#groupFresh[group] = 0;
        for (let i = placed; i < end; i++) fillUnstored(outcome, numbers[i], itemStatus.error, -1, nowUs);
        continue;
      }
      const slot = this.#groupSlot[group];
      const pid = slot < 0 ? nextPid++ : state.partitions.pid[slot];
      const first = slot < 0 ? 0 : state.partitions.nextOffset[slot];
      for (let i = placed; i < end; i++) {
        const item = numbers[i];
        outcome.offsets[item] = first + i - placed;
        outcome.pids[item] = pid;
        outcome.stamps[item] = nowUs;
        outcome.indexes[item] = i - placed;
        if (items.messageIds && hasMessageId(items.messageIds, item)) {
          this.#noteMessageId(outcome, item, items.messageIds, item * messageIdBytes);
        }
        if (outcome.dues !== null && items.due) outcome.dues[item] = dueUsOf(context, items.due, item);
      }
      placed = end;
    }
  }

  /** Gives items that repeat an earlier one the same answer. */
  #answerRepeats(items: PushItems, outcome: PushOutcome): void {
    for (let item = 0; item < items.count; item++) {
      const first = this.#repeats[item];
      if (first < 0) continue;
      outcome.statuses[item] =
        outcome.statuses[first] === itemStatus.queued ? itemStatus.duplicate : outcome.statuses[first];
      outcome.offsets[item] = outcome.offsets[first];
      outcome.pids[item] = outcome.pids[first];
      outcome.stamps[item] = outcome.stamps[first];
      outcome.indexes[item] = outcome.indexes[first];
      if (outcome.messageIds !== null) {
        this.#noteMessageId(outcome, item, outcome.messageIds, first * messageIdBytes);
      }
    }
  }
}

/**
 * Refuses a push in which a conflict also keeps other partitions from being written. It has no results, so a client that has
 * merged independent calls sends them again apart.
 */
function wholeConflict({ bytes, slices }: PushItems, { statuses, offsets }: PushOutcome): Refusal {
  const item = statuses.indexOf(itemStatus.conflict);
  const [row, nextOffset] = [item * pushSlice.stride, offsets[item]];
  const place = [pushSlice.queueStart, pushSlice.partitionStart]
    .map((field) => textDecoder.decode(bytes.subarray(slices[row + field], slices[row + field + 1])))
    .join('/');
  const message = `the next offset of ${place} is ${nextOffset}, which is not the expected one: nothing was stored`;
  return { ok: false, code: 'offset_conflict', message, facts: { nextOffset } };
}

/** Offsets repeat after a restore or a deletion, and times do not. A truncation changes neither, but moves the start. */
function hasExpectedRecords({ state }: DecisionContext, items: PushItems, item: number, slot: number): boolean {
  const { partitions, timeline } = state;
  const [logStart, time] = [items.expectedLogStarts?.[item] ?? Number.NaN, items.expectedTimes?.[item] ?? Number.NaN];
  if (!Number.isNaN(logStart) && logStart !== (slot < 0 ? 0 : partitions.logStart[slot])) return false;
  return Number.isNaN(time) || (slot >= 0 && time === timeline.timeOf(partitions.lastStampUs[slot]));
}

/** In a transaction, only links bring their message IDs. */
export function isLink({ links, messageIds }: PushItems, item: number): boolean {
  return links !== undefined && messageIds != null && hasMessageId(messageIds, item);
}

/** True for two items with one `transactionId` that are both stored, because a link is identified by its origin. */
function areOtherMessages(items: PushItems, a: number, b: number): boolean {
  if (!isLink(items, a) || !isLink(items, b)) return isLink(items, a) || isLink(items, b);
  return !haveSameSource(items, a, b);
}

/** True when the selected record, at `offset`, is the origin of the item or another link to it. */
function isLinkTo({ links }: PushItems, item: number, record: BlockView, offset: number): boolean {
  const origin = links?.origins[item];
  const [pid, at] = record.originPid === 0 ? [record.pid, offset] : [record.originPid, record.originOffset];
  return origin?.originPid === pid && origin.originOffset === at;
}

/** Answers a duplicate with the position and id of the stored record. */
function fillDuplicate(
  outcome: PushOutcome,
  item: number,
  offset: number,
  pid: number,
  stampUs: number,
  index: number,
): void {
  outcome.statuses[item] = itemStatus.duplicate;
  outcome.offsets[item] = offset;
  outcome.pids[item] = pid;
  outcome.stamps[item] = stampUs;
  outcome.indexes[item] = index;
}

/** An item that is not stored gets an ID that no message has. */
function fillUnstored(outcome: PushOutcome, item: number, status: number, offset: number, nowUs: number): void {
  outcome.statuses[item] = status;
  outcome.offsets[item] = offset;
  outcome.pids[item] = 0;
  outcome.stamps[item] = nowUs;
  outcome.indexes[item] = item % idIndexMax;
}

/** Buckets of a scratch table for `count` keys: a power of two, at most half full. */
function tableSize(count: number): number {
  let size = 4;
  while (size < count * 2) size *= 2;
  return size;
}

function sameSlice(items: PushItems, a: number, b: number, field: number): boolean {
  const { slices, bytes } = items;
  let p = slices[a * pushSlice.stride + field];
  let q = slices[b * pushSlice.stride + field];
  const length = slices[a * pushSlice.stride + field + 1] - p;
  if (slices[b * pushSlice.stride + field + 1] - q !== length) return false;
  if (p === q) return true;
  for (const end = p + length; p < end; p++, q++) if (bytes[p] !== bytes[q]) return false;
  return true;
}

function sameNames(items: PushItems, a: number, b: number): boolean {
  return sameSlice(items, a, b, pushSlice.partitionStart) && sameSlice(items, a, b, pushSlice.queueStart);
}

function isKeyedJob({ bytes, slices }: PushItems, item: number): boolean {
  const row = item * pushSlice.stride;
  const [start, end] = [slices[row + pushSlice.headersStart], slices[row + pushSlice.headersEnd]];
  return end > start && textDecoder.decode(bytes.subarray(start, end)).includes(`"${jobIdHeader}":`);
}
