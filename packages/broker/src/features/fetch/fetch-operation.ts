/**
 * The life of a fetch:
 *
 *   queued ─▶ looked at ──there is something, or it does not wait──▶ held until durable ─▶ reading ─▶ sent
 *               │  ▲                                                                          │
 *               │  └── woken by appends, by its timeout, by a queue's end                      │
 *               └─▶ parked ◀──less than minBytes was read────────────────────────────────────┘
 *
 * The first step takes the bounds of the partitions at one moment. Records within them never change, so they are read
 * afterwards, once all of them are durable, in waves. Only the due time of a record may change: an answer that contains
 * one is sent when that time is durable, too.
 */

import { type EntryError, limits } from '@lanemq/protocol';
import { BlockReader, recordFlag } from '../../codec/mod.ts';
import { type BrokerState, isGone, type Refusal } from '../../core/mod.ts';
import type { Caller } from '../../engine/mod.ts';
import type { Operation } from '../../runtime/loop/operations.ts';
import type { FetchWaiter } from '../../runtime/reads/fetch-waiters.ts';
import type { BlockWaves, WaveBlock, WaveTarget } from '../../runtime/store/block-waves.ts';
import { FetchedFacts, StoreDamage, unlessDamaged } from '../../runtime/store/store-access.ts';
import type { OffsetReads } from './offset-reads.ts';
import type { FetchEntry, FetchReply, FetchRequest, PartitionBounds } from './views.ts';

/** Records after which a fetch lets the loop serve other work. */
const recordsPerStep = 8192;
/** Work of examining one entry; see `OffsetReads.takeWork`. */
const entryWork = 30;

type Phase = 'queued' | 'parked' | 'held' | 'reading' | 'read' | 'sent';

/** An entry with the bounds of its partition, and the progress of its read. */
interface Target extends WaveTarget, PartitionBounds {
  error: EntryError | null;
  highWatermark: number;
  logStart: number;
}

export class FetchOperation implements Operation, FetchWaiter {
  readonly caller: Caller;
  readonly facts = new FetchedFacts();
  readonly watched: readonly FetchEntry[];
  readonly #reads: OffsetReads;
  readonly #request: FetchRequest;
  readonly #reply: FetchReply;
  readonly #block = new BlockReader();
  #phase: Phase = 'queued';
  #cancelled = false;
  /** True when the fetch waits no longer. */
  #closing = false;
  #cancelTimer: (() => void) | null = null;
  #targets: Target[] = [];
  /** Bytes stored in the watched partitions since their bounds were taken. */
  #grown = 0;
  /** Value of `#grown` at which the bounds are taken again. */
  #needed: number;
  #weight = 0;
  #full = false;
  /** True when the answer contains due times. */
  #showsDue = false;

  constructor(reads: OffsetReads, request: FetchRequest, reply: FetchReply) {
    this.caller = reply.caller;
    this.#reads = reads;
    this.#request = request;
    this.#reply = reply;
    this.watched = request.entries;
    this.#needed = request.minBytes;
    this.#closing = request.maxWaitMs === 0 || request.minBytes === 0;
  }

  /** The client is gone: nothing is sent. */
  cancel(): void {
    if (this.#phase === 'sent') return;
    this.#cancelled = true;
    if (this.#phase === 'parked') this.#finish();
  }

  #finish(): void {
    this.#phase = 'sent';
    this.#targets = [];
    this.#cancelTimer?.();
    this.#reads.session.parkedFetches.remove(this);
  }

  decide(): 'done' | 'later' | 'parked' {
    if (this.#cancelled) {
      this.#finish();
      return 'parked';
    }
    if (this.#phase === 'read') return 'done';
    if (!this.#reads.takeWork(1 + this.watched.length * entryWork)) return 'later';
    this.#grown = 0;
    const targets = this.#look();
    const failed = targets.some(({ error }) => error !== null);
    const available = targets.some(({ next, end }) => next < end);
    if (!this.#closing && !failed) {
      const refusal = this.#watch(available);
      if (refusal !== null) {
        this.#finish();
        this.#reply.send(refusal);
        return 'parked';
      }
      if (!available) {
        this.#phase = 'parked';
        return 'parked';
      }
    }
    // An entry with an error ends the wait: the client has to know.
    if (failed) this.#closing = true;
    this.#targets = targets;
    this.#phase = 'held';
    return 'done';
  }

  #look(): Target[] {
    const { state } = this.#reads.session;
    return this.watched.map((entry) => {
      const bounds = this.#reads.find(this.caller.tenant, entry.queue, entry.partition);
      const { slot, pid, highWatermark, logStart, stamps } = bounds;
      const next = entry.last == null ? entry.offset : Math.max(entry.offset, logStart, highWatermark - entry.last);
      const outside = next < logStart || next > highWatermark;
      const error = bounds.error ?? (outside ? 'OFFSET_OUT_OF_RANGE' : null);
      return {
        slot,
        pid,
        error,
        highWatermark,
        logStart,
        stamps,
        next,
        end: error === null ? highWatermark : next,
        recordBytes: slot < 0 ? 0 : recordBytes(state, slot),
        bytesLeft: entry.maxBytes,
        recordsLeft: limits.fetchRecordsMax,
        blocks: [],
        isLost: false,
      };
    });
  }

  /** Registers for appends. Returns a refusal when too many fetches wait. */
  #watch(available: boolean): Refusal | null {
    const { host, parkedFetches: waiters } = this.#reads.session;
    // A record counts for at least one byte: the available ones are enough, and this fetch will not wait.
    if ((available && this.#request.minBytes <= 1) || waiters.has(this)) return null;
    const full = waiters.refusalFor(this.caller.tenant);
    if (full !== null) return full;
    waiters.add(this);
    this.#cancelTimer ??= host.scheduler.after(this.#request.maxWaitMs, () => this.end());
    return null;
  }

  appended(bytes: number): void {
    this.#grown += bytes;
    if (this.#phase === 'parked' && this.#grown >= this.#needed) this.#lookAgain();
  }

  removed(): void {
    if (this.#phase === 'parked') this.#lookAgain();
    else this.#grown = Number.POSITIVE_INFINITY;
  }

  end(): void {
    this.#closing = true;
    if (this.#phase === 'parked') this.#lookAgain();
  }

  #lookAgain(): void {
    this.#phase = 'queued';
    this.#reads.session.submit(this);
  }

  release(failure: Refusal | null): void {
    if (this.#phase === 'sent') return;
    if (failure !== null || this.#cancelled) {
      this.#finish();
      if (failure !== null && !this.#cancelled) this.#reply.send(failure);
      return;
    }
    if (this.#phase === 'read') {
      this.#finish();
      this.#reply.send(null);
      return;
    }
    const refusal = this.#reply.begin();
    if (refusal !== null) {
      this.#finish();
      this.#reply.send(refusal);
      return;
    }
    this.#phase = 'reading';
    this.#reads.session.loader.readingBegan(this);
    this.#read().then(
      () => this.#wasRead(),
      (error: unknown) => {
        if (!this.#reads.session.loader.readingEnded(this)) return;
        this.#finish();
        if (!this.#cancelled) this.#reply.send(this.#reads.failure(error));
      },
    );
  }

  #wasRead(): void {
    // The fetch was refused during a reload.
    if (!this.#reads.session.loader.readingEnded(this)) return;
    const missing = this.#request.minBytes - this.#weight;
    const failed = this.#targets.some(({ error }) => error !== null);
    if (this.#cancelled || this.#closing || failed || missing <= 0 || !this.#reads.session.parkedFetches.has(this)) {
      if (this.#showsDue && !this.#cancelled) {
        this.#phase = 'read';
        this.#reads.session.submit(this);
        return;
      }
      this.#finish();
      if (!this.#cancelled) this.#reply.send(null);
      return;
    }
    this.#targets = [];
    this.#needed = missing;
    this.#phase = 'parked';
    if (this.#grown >= missing) this.#lookAgain();
  }

  async #read(): Promise<void> {
    const reply = this.#reply;
    const targets = this.#targets;
    const waves = this.#reads.waves();
    // Reads more of one entry when its share of a wave was too small, and the blocks of later entries are still unused.
    const more = this.#reads.waves('beside');
    let source = waves;
    this.#weight = 0;
    this.#full = false;
    this.#showsDue = false;
    let sinceStep = 0;
    try {
      for (let i = 0; i < targets.length; i++) {
        const target = targets[i];
        reply.openEntry(i);
        source = waves;
        while (this.#goesOn(target)) {
          const block = target.blocks.shift();
          if (block === undefined) {
            if (target.isLost) {
              this.#lost(target, 'holds no block');
              break;
            }
            source = waves.holdsBehind(targets, i) ? more : waves;
            if (!(await this.#readWave(source, i, source === more ? [target] : targets))) return;
            continue;
          }
          if (block.state !== 'whole') {
            this.#lost(target, block.state === 'gone' ? 'has lost a block' : 'is damaged');
            break;
          }
          const stored = this.#block.open(source.bytes, source.view, block.at);
          sinceStep += stored.hasLinks ? await this.#writeLinks(target, block) : this.#writeBlock(target, stored);
          if (this.#phase !== 'reading' || this.#cancelled) return;
          if (sinceStep < recordsPerStep) continue;
          sinceStep = 0;
          await this.#reads.pause();
          if (this.#phase !== 'reading' || this.#cancelled) return;
        }
        reply.closeEntry(i, target);
      }
    } finally {
      waves.close();
      more.close();
    }
  }

  /** Due time of a record for the answer, see `FetchReply.record`. */
  #dueUsOf(pid: number, offset: number): number {
    const { due, lastStampUs } = this.#reads.session.state;
    const dueUs = due.shownUs(pid, offset, lastStampUs);
    this.#showsDue ||= due.size > 0 && due.find(pid, offset) >= 0;
    return dueUs;
  }

  #goesOn(target: Target): boolean {
    if (target.next >= target.end || target.bytesLeft <= 0 || target.recordsLeft <= 0) return false;
    return this.#weight < this.#request.maxBytes && !this.#isFull();
  }

  /** True when the answer takes no more, whatever the request allows; the client asks again for the rest. */
  #isFull(): boolean {
    if (this.#weight === 0) return false;
    // Stays true when memory becomes free: the last record may lie in the middle of a block that was released.
    this.#full ||= this.#reply.bytes >= limits.fetchAnswerBytesMax || !this.#reply.hasRoom();
    return this.#full;
  }

  /** False when the answer is not wanted any more. */
  async #readWave(waves: BlockWaves, index: number, targets: readonly Target[]): Promise<boolean> {
    const wanted = Math.min(this.#request.maxBytes - this.#weight, limits.fetchAnswerBytesMax - this.#reply.bytes);
    try {
      const { payloadShare, session } = this.#reads;
      await session.access.tracked(
        waves.read(targets, targets.length === 1 ? 0 : index, Math.max(wanted, 1), payloadShare),
      );
    } catch (error) {
      // Records removed during the read are no damage.
      if (!this.#moveBounds()) throw error;
    }
    return this.#phase === 'reading' && !this.#cancelled;
  }

  /** Ends the targets whose next record was removed; false when there are none. */
  #moveBounds(): boolean {
    let moved = false;
    for (const target of this.#targets) moved = this.#isGone(target) || moved;
    return moved;
  }

  #isGone(target: Target): boolean {
    if (target.next >= target.end) return false;
    const { state } = this.#reads.session;
    const { partitions } = state;
    const exists = state.slotOf(target.pid) === target.slot;
    if (exists && target.next >= partitions.logStart[target.slot]) return false;
    // Records written to the answer stay in it; the client gets the new bounds with its next call.
    const isFirst = target.recordsLeft === limits.fetchRecordsMax;
    target.logStart = exists ? partitions.logStart[target.slot] : target.highWatermark;
    target.highWatermark = exists ? partitions.nextOffset[target.slot] : target.highWatermark;
    if (isFirst) target.error = 'OFFSET_OUT_OF_RANGE';
    target.recordsLeft = 0;
    return true;
  }

  /** Handles a missing block, which was either removed by retention or damaged. */
  #lost(target: Target, what: string): void {
    if (this.#isGone(target)) return;
    this.#reads.session.tally.noteDamage(
      new StoreDamage(`the log ${what} of pid ${target.pid} at offset ${target.next}`),
    );
    if (target.recordsLeft === limits.fetchRecordsMax) target.error = 'RECORD_DAMAGED';
    target.recordsLeft = 0;
  }

  async #writeLinks(target: Target, { firstOffset, count }: WaveBlock): Promise<number> {
    const { slot, pid, next } = target;
    while (target.next < firstOffset + count && this.#goesOn(target) && !this.#isGone(target)) {
      const window = await unlessDamaged(this.#reads.session.access.readBlock(slot, pid, target.next));
      if (this.#phase !== 'reading' || this.#cancelled) break;
      if (window === undefined) this.#lost(target, 'has lost the origin of a link');
      else this.#writeBlock(target, window);
    }
    return target.next - next;
  }

  /** Writes the requested records of a block to the answer, as far as there is room; returns their number. */
  #writeBlock(target: Target, block: BlockReader): number {
    const from = target.next - block.firstOffset;
    const to = Math.min(block.count, target.end - block.firstOffset);
    const callBytes = this.#request.maxBytes;
    const weightBefore = this.#weight;
    for (let index = from; index < to; index++) {
      block.select(index);
      let { bytes, payloadStart: start, payloadEnd: end } = block;
      if ((block.flags & recordFlag.encrypted) !== 0) {
        bytes = this.#reads.decrypt(bytes, start, end);
        start = 0;
        end = bytes.length;
      }
      const weight = Math.max(1, end - start) + block.headersEnd - block.headersStart;
      const isFirst = target.recordsLeft === limits.fetchRecordsMax;
      if (!isFirst && (weight > target.bytesLeft || this.#weight + weight > callBytes)) {
        target.bytesLeft = 0;
        return index - from;
      }
      // A link whose origin is gone shows as cancelled.
      const dueUs = isGone(this.#reads.session.state, block) ? -1 : this.#dueUsOf(block.pid, block.firstOffset + index);
      this.#showsDue ||= dueUs < 0;
      this.#reply.record(block, index, bytes, start, end, dueUs);
      this.#weight += weight;
      target.bytesLeft -= weight;
      target.recordsLeft--;
      target.next++;
      if (!this.#goesOn(target)) return index + 1 - from;
    }
    this.#reads.sawPayload(this.#weight - weightBefore, (block.length * (to - from)) / block.count);
    return to - from;
  }
}

function recordBytes(state: BrokerState, slot: number): number {
  const { partitions } = state;
  const records = partitions.nextOffset[slot] - partitions.logStart[slot];
  return records === 0 ? 0 : partitions.retainedBytes[slot] / records;
}
