/**
 * Finds the offsets that the items of an ack name. Their IDs are first compared with the messages of the span that the
 * ack may settle (ack-scan.ts). Those that are not among them are looked up in the index.
 */
import { assert } from '../assert.ts';
import { offsetOfJob } from '../job-options/unique-jobs.ts';
import { SpanScan } from './ack-scan.ts';
import { type Span, TargetItems, unresolved } from './ack-target-items.ts';
import type { ItemNumbers } from './ack-targets.ts';
import type { AckItems } from './commands.ts';
import { type DecisionContext, idLookup, type RecordFacts } from './decision.ts';
import { hasId, offsetOfId, offsetOfStoredId } from './record-lookup.ts';

/** Messages that are compared one by one. In a longer span, the index narrows the search first. */
const scannedMax = 65_536;

const noRecord: RecordFacts = { stampUs: 0, hasOwnId: false };

/** Serves one target at a time, and reuses its memory. */
export class AckResolver {
  readonly #target = new TargetItems();
  readonly #scan = new SpanScan(this.#target);

  /** By position in the target. Valid until the next call of `resolve`. */
  get offsets(): Float64Array {
    return this.#target.offsets;
  }

  /**
   * Gives each item the lowest offset in the span that has its ID, or else the offset outside the span where the ID is known
   * to be. False when blocks or IDs must be loaded first.
   */
  resolve(context: DecisionContext, items: AckItems, numbers: ItemNumbers, span: Span): boolean {
    assert(context.state.partitions.pid[span.slot] === span.pid, 'a span lies in an existing partition');
    const target = this.#target;
    target.begin(context, items, numbers, span);
    if (items.offsets !== null) {
      for (let i = 0; i < target.count; i++) target.offsets[i] = items.offsets[target.itemAt(i)];
      return true;
    }
    return (this.#scan.matchesInOrder() || this.#resolveIds()) && this.#applyHints();
  }

  /**
   * Several messages may have one ID, and an item's `offset` says which it means. Otherwise a repeated ack of the first would
   * complete the second. The offset of a message with another ID is ignored.
   */
  #applyHints(): boolean {
    const target = this.#target;
    const { context, items, span, offsets } = target;
    const { offsetHints, bytes, ends } = items;
    const { logStart, nextOffset } = context.state.partitions;
    let isComplete = true;
    for (let i = 0; offsetHints !== undefined && i < target.count; i++) {
      const item = target.itemAt(i);
      const hint = offsetHints[item];
      if (hint < 0 || hint === offsets[i] || offsets[i] === unresolved || hint >= nextOffset[span.slot]) continue;
      // The ID of a removed message cannot be compared.
      if (hint < logStart[span.slot]) {
        offsets[i] = hint;
        continue;
      }
      const block = context.blocks.open(span.slot, span.pid, hint, hint);
      if (block === undefined) isComplete = false;
      else if (hasId(block, hint - block.firstOffset, bytes, ends[item], ends[item + 1])) offsets[i] = hint;
    }
    return isComplete;
  }

  #resolveIds(): boolean {
    const target = this.#target;
    const { span } = target;
    // A conflated delivery was the last message, even if earlier ones have the same ID.
    if (span.delivered === 'newest' && span.from <= span.to && !this.#scan.run(span.to, span.to)) return false;
    if (target.isResolved) return true;
    const isLong = span.to - span.from >= scannedMax;
    if (isLong && !this.#lookUpRest()) return false;
    if (!this.#scan.run(span.from, isLong ? this.#narrowSpan() : span.to)) return false;
    if (target.isResolved) return true;
    if (span.delivered === 'each') this.#scan.resolveRepeats();
    return this.#lookUpRest();
  }

  /**
   * The index knows only the newest message with an ID. If that is in the span, there may be an earlier one, so its item is
   * searched again. Returns the last offset to scan.
   */
  #narrowSpan(): number {
    const target = this.#target;
    const { offsets, span } = target;
    let last = unresolved;
    for (let i = 0; i < target.count; i++) {
      if (offsets[i] < span.from || offsets[i] > span.to) continue;
      last = Math.max(last, offsets[i]);
      offsets[i] = unresolved;
    }
    return Math.min(last, span.from + scannedMax - 1);
  }

  /** Looks up the items without an offset. Goes on after a miss, so that one load serves them all. */
  #lookUpRest(): boolean {
    const target = this.#target;
    let isComplete = true;
    for (let i = 0; i < target.count; i++) {
      if (target.offsets[i] !== unresolved) continue;
      const offset = this.#lookUp(target.itemAt(i));
      if (offset === idLookup.missing) isComplete = false;
      else target.offsets[i] = offset;
    }
    return isComplete;
  }

  /** An ID is a `transactionId`, a generated message ID, or a message ID that the producer chose. */
  #lookUp(item: number): number {
    const { context, items, span } = this.#target;
    const { hashes, bytes, ends } = items;
    const [start, end] = [ends[item], ends[item + 1]];
    if (start === end) return unresolved;
    const offset = offsetOfId(
      context,
      span.slot,
      span.pid,
      hashes[item * 2],
      hashes[item * 2 + 1],
      0,
      bytes,
      start,
      end,
    );
    if (offset !== idLookup.absent) return offset;
    const id = this.#target.generatedIdOf(item);
    if (id === null) return offsetOfStoredId(context, span.slot, span.pid, bytes, start, end);
    return this.#lookUpGenerated(id.stampUs, id.index);
  }

  /** A generated ID names the stamp of an append, and an index in it. */
  #lookUpGenerated(stampUs: number, index: number): number {
    const { context, span } = this.#target;
    const { ids, state } = context;
    const { slot, pid } = span;
    const { logStart, nextOffset, lastStampUs } = state.partitions;
    const { options } = state.jobs;
    const isNamed = (row: number): boolean =>
      row >= 0 && options.key[row] !== 0 && options.firstUs[row] === stampUs && options.firstIndex[row] === index;
    // The latest message of a debounced job has the ID of the first.
    for (const row of options.within(pid, span.from, span.to + 1)) {
      if (isNamed(row)) return options.offset[row];
    }
    // A call may be replaced while a group that only observes the jobs has leased it.
    for (const offset of options.isUsed && span.from <= span.to ? [span.to, span.from] : []) {
      const job = offsetOfJob(context, slot, offset);
      if (job === idLookup.missing) return job;
      if (isNamed(options.rowOf(pid, job))) return offset;
    }
    const first = ids.firstFrom(slot, pid, stampUs);
    if (first === idLookup.missing) return first;
    if (first === idLookup.absent) return stampUs <= lastStampUs[slot] ? this.#removedOffset() : unresolved;
    if (first + index < logStart[slot]) return this.#removedOffset();
    const record = first + index < nextOffset[slot] ? ids.record(slot, pid, first + index) : noRecord;
    const oldest =
      first <= logStart[slot] && !state.partitions.isEmpty(slot) ? ids.record(slot, pid, logStart[slot]) : noRecord;
    if (record === undefined || oldest === undefined) return idLookup.missing;
    if (record.stampUs === stampUs && !record.hasOwnId) return first + index;
    return first <= logStart[slot] && oldest.stampUs !== stampUs ? this.#removedOffset() : unresolved;
  }

  /**
   * The offset of a message that retention has removed is unknown. All such messages are finished, so any of their offsets will do.
   * A span among them is a redriven dead letter, which the scan would have found.
   */
  #removedOffset(): number {
    const { context, span } = this.#target;
    const logStart = context.state.partitions.logStart[span.slot];
    return logStart > 0 && span.from >= logStart ? Math.min(logStart - 1, span.to) : unresolved;
  }
}
