/** Finds the messages of one partition that can be delivered now. It reads blocks, and changes nothing in the state. */
import { assert } from '../assert.ts';
import { mergesPartitions } from '../links/link-identity.ts';
import type { Queue } from '../state/queue.ts';
import type { BlockView, DecisionContext } from './decision.ts';
import type { DeliveredPiece } from './outcomes.ts';
import type { PopResponse } from './pop-response.ts';
import { isGone } from './retention.ts';

/** Cancelled messages that one batch skips at most; the messages after them wait for a later turn. */
const skippedMax = 10_000;

/** Links that are gone which conflation passes on its way back from the end, all with their blocks in memory. */
const goneLinksPassedMax = 64;

export class Batch {
  /** A redriven message is delivered however old it is. */
  kind: 'new' | 'replayed' | 'redriven' = 'new';
  isConflated = false;
  pieces: DeliveredPiece[] = [];
  count = 0;
  /** Offset after the last message. */
  end = 0;
  /** Stamp of the first message. */
  stampUs = 0;
  /** Offset of the last expired or cancelled message before the first one; −1 = none. */
  removedThrough = -1;
  /** Some of those were not cancelled. */
  hasExpired = false;
  /** Offset whose block must be read first, and the number of messages wanted from there on; −1 = none. */
  missingAt = -1;
  missingCount = 0;
  /** Offset of the block on disk at which `collect` has stopped, with or without messages; −1 = none. */
  unreadAt = -1;
  /** Stamp at which the delayed message that ends the batch may be delivered; 0 = none does. */
  heldUntilUs = 0;
  readonly #context: DecisionContext;
  readonly #response: PopResponse;
  #queue!: Queue;
  #slot = 0;
  #pid = 0;
  /** The offsets that are still to be checked, both inclusive. */
  #next = 0;
  #last = 0;
  #expiredBeforeUs = 0;
  #skipped = 0;
  /** Fingerprints of the IDs in the batch; null = they may repeat. */
  #ids: Set<number> | null = null;

  constructor(context: DecisionContext, response: PopResponse) {
    this.#context = context;
    this.#response = response;
  }

  begin(queue: Queue, slot: number, first: number, last: number, kind: Batch['kind']): void {
    const { state, nowUs } = this.#context;
    this.kind = kind;
    this.isConflated = false;
    this.pieces = [];
    this.count = 0;
    this.end = first;
    this.removedThrough = -1;
    this.hasExpired = false;
    this.missingAt = -1;
    this.unreadAt = -1;
    this.heldUntilUs = 0;
    this.#queue = queue;
    this.#slot = slot;
    this.#pid = state.partitions.pid[slot];
    this.#next = first;
    this.#last = last;
    this.#expiredBeforeUs = kind === 'redriven' ? 0 : state.timeline.expiredBefore(queue.lifetimeUs, nowUs);
    this.#skipped = 0;
  }

  /** It stopped because it had skipped too many messages. */
  get isUnfinished(): boolean {
    return this.#skipped >= skippedMax;
  }

  /** Of an empty batch: its first message was too large for the rest of the response. */
  get didNotFit(): boolean {
    return this.missingAt < 0 && this.heldUntilUs === 0 && this.#skipped === 0 && this.#next <= this.#last;
  }

  /**
   * Collects up to `max` messages from the front. Those in memory are delivered without waiting for more.
   *
   * @param isLeased links may share a `transactionId`, so their lease ends before the second: an ack then names one message
   */
  collect(max: number, isLeased = false): void {
    // A filtered group has the IDs of its queue's partitions.
    this.#ids = isLeased && max > 1 && mergesPartitions(this.#queue.base) ? new Set() : null;
    while (this.#next <= this.#last && this.count < max) {
      const end = Math.min(this.#skipCancelled(), this.#last + 1);
      if (end <= this.#next || this.isUnfinished) return;
      const view = this.#context.blocks.open(this.#slot, this.#pid, this.#next);
      if (view === undefined) {
        this.unreadAt = this.#next;
        if (this.count === 0) this.#miss(this.#next, this.isConflated ? this.#last - this.#next + 1 : max);
        return;
      }
      const blockEnd = view.firstOffset + view.count;
      if (view.stampUs < this.#expiredBeforeUs) this.#removeUpTo(Math.min(blockEnd, this.#last + 1));
      else if (this.#isDelayed(view) || !this.#takeFrom(view, Math.min(blockEnd, end), max)) return;
    }
  }

  /** Takes only the newest deliverable message, searching block by block from the end. */
  conflate(): void {
    const { state, blocks, nowUs } = this.#context;
    const { due } = state;
    this.isConflated = true;
    this.#skipCancelled();
    if (this.isUnfinished) return;
    const waiting =
      due.size === 0 ? this.#last + 1 : due.firstWaiting(this.#pid, this.#next, nowUs, this.#expiredBeforeUs);
    let gone = 0;
    for (let at = this.#lastKept(Math.min(this.#last, waiting - 1)); at >= this.#next; at = this.#lastKept(at - 1)) {
      const view = blocks.open(this.#slot, this.#pid, at);
      if (view === undefined) {
        this.#miss(at, this.#last - at + 1);
        return;
      }
      const index = at - view.firstOffset;
      if (view.stampUs < this.#expiredBeforeUs) this.#removeUpTo(at + 1);
      else if (this.#isGone(view, index)) {
        // Like a cancelled message, a link that is gone supersedes nothing. A search from the front can stop and resume.
        if (at > this.#next && ++gone < goneLinksPassedMax) continue;
        this.collect(1);
        return;
      } else if (view.stampUs + this.#queue.delayUs <= nowUs) this.#add(view, index, index + 1);
      else {
        this.heldUntilUs = view.stampUs + this.#queue.delayUs;
        at = view.firstOffset;
      }
    }
  }

  /** The last offset up to `offset` that is not cancelled. */
  #lastKept(offset: number): number {
    const { due } = this.#context.state;
    return due.size === 0 || offset < this.#next ? offset : due.lastKept(this.#pid, this.#next, offset);
  }

  /** Moves over cancelled messages. Returns the offset of the next message that is cancelled or not yet due. */
  #skipCancelled(): number {
    const { state, nowUs } = this.#context;
    const { due } = state;
    if (due.size === 0) return Number.POSITIVE_INFINITY;
    for (let row = due.next(this.#pid, this.#next); row >= 0; row = due.next(this.#pid, due.offsetOf(row) + 1)) {
      const offset = due.offsetOf(row);
      if (due.isCancelled(row)) {
        if (due.firstOffsetOf(row) > this.#next) return due.firstOffsetOf(row);
        this.#next = Math.min(offset, this.#last) + 1;
        if (this.count === 0) this.removedThrough = this.#next - 1;
        if (++this.#skipped >= skippedMax || offset >= this.#last) return this.#next;
      } else if (due.isWaiting(row, nowUs) && due.stampOf(row) >= this.#expiredBeforeUs) {
        if (offset === this.#next) this.heldUntilUs = due.dueUsOf(row);
        return offset;
      }
    }
    return Number.POSITIVE_INFINITY;
  }

  /** The hold `delayed` could not know the age of a block that was on disk, or that a new group starts with. */
  #isDelayed({ stampUs }: BlockView): boolean {
    const { state, nowUs } = this.#context;
    const { delayUs, windowUs } = this.#queue;
    const hasWindow = state.isQueenMode && this.count === 0 && this.kind === 'new';
    if (delayUs > 0 && stampUs + delayUs > nowUs) this.heldUntilUs = stampUs + delayUs;
    else if (hasWindow && stampUs + windowUs > nowUs) this.heldUntilUs = stampUs + windowUs;
    else return false;
    return true;
  }

  /** Takes messages of a block before the offset `end`. False when the batch ends among them. */
  #takeFrom(view: BlockView, end: number, max: number): boolean {
    const from = this.#next - view.firstOffset;
    const available = end - view.firstOffset;
    let wanted = Math.min(available, from + max - this.count);
    // Links that are gone are skipped between leases.
    if (view.hasLinks) wanted = this.#firstWith(view, from, wanted, true);
    if (wanted === from && this.count === 0) {
      const kept = this.#firstWith(view, from, available, false);
      this.#skipped += kept - from;
      this.#removeUpTo(view.firstOffset + kept);
      return true;
    }
    const to = this.#fit(view, from, this.#firstRepeatedId(view, from, wanted));
    if (to > from) this.#add(view, from, to);
    return to === available;
  }

  /** The first index in [from, to) of a message whose ID the batch has already; else `to`. */
  #firstRepeatedId(view: BlockView, from: number, to: number): number {
    const ids = this.#ids;
    for (let index = from; ids !== null && index < to; index++) {
      // A false match only shortens the batch.
      const id = (view.hashHigh(index) >>> 11) * 2 ** 32 + view.hashLow(index);
      if (id !== 0 && ids.has(id)) return index;
      ids.add(id);
    }
    return to;
  }

  /** The first index in [from, to) of a link that is gone, or of a message that is not; else `to`. */
  #firstWith(view: BlockView, from: number, to: number, isGone: boolean): number {
    let index = from;
    while (index < to && this.#isGone(view, index) !== isGone) index++;
    return index;
  }

  #isGone(view: BlockView, index: number): boolean {
    if (!view.hasLinks) return false;
    view.select(index);
    return isGone(this.#context.state, view);
  }

  /** Index up to which messages fit into the response. Its first message always fits. */
  #fit(view: BlockView, from: number, to: number): number {
    const response = this.#response;
    const isEmpty = this.count === 0 && response.runs.length === 0;
    for (let index = from; index < to; index++) {
      const size = view.sizeOf(index);
      if (size > response.bytesLeft && !(isEmpty && index === from)) return index;
      response.bytesLeft -= size;
    }
    return to;
  }

  #add(view: BlockView, fromIndex: number, toIndex: number): void {
    if (this.count === 0) this.stampUs = view.stampUs;
    this.pieces.push(view.piece(fromIndex, toIndex));
    this.count += toIndex - fromIndex;
    this.#next = view.firstOffset + toIndex;
    this.end = this.#next;
  }

  #removeUpTo(end: number): void {
    assert(this.count === 0, 'messages are passed only before those that are delivered');
    this.#next = end;
    this.removedThrough = end - 1;
    this.hasExpired = true;
  }

  #miss(offset: number, count: number): void {
    this.missingAt = offset;
    this.missingCount = count;
  }
}
