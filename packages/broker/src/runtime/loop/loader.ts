/**
 * The loader reads from disk for the operations of a session: records that a decision needs, and the next blocks of partitions
 * for pops. The loop goes on meanwhile; afterwards the operation is decided again.
 *
 *   damaged data       the operation is refused, or the partition is not given out; all others go on
 *   bucket unreadable  the operation is refused, or the partition is held for a while; all others go on
 *   removed meanwhile  the operation is decided on the data that is there now
 *   error of the disk  the session ends and the folder is opened again, see shard.ts
 */

import type { DamagedRecords, MissingRow, PopOutcome, Refusal } from '../../core/mod.ts';
import type { ReadReply } from '../../engine/mod.ts';
import { LinkedList, ListNode } from '../../platform/base/linked-list.ts';
import { ObjectStoreError, sortedAddressMin } from '../../platform/ports/mod.ts';
import { asError, bucketUnreadable, damageRefusal } from '../reads/failed-read.ts';
import { NoRoomForLookups } from '../store/id-finder.ts';
import { LoadPace } from '../store/load-pace.ts';
import { FetchedFacts, type Need, StoreDamage, storeLimits } from '../store/store-access.ts';
import { withinWindow } from '../tier/replay-reads.ts';
import { forEachAtOnce } from './at-once.ts';
import type { Operation } from './operations.ts';
import type { Session } from './session.ts';

/** One read of a row's next blocks; a pop of many partitions reads each of them. */
const rowReadBytes = 1024 * 1024;
/** As many as can read from disk at the same time. More would only wait, and give the garbage collector work. */
const rowsAtOnce = storeLimits.readingBytes / storeLimits.readBytesMin;

/** A row that needs the bucket is held for as long as that has been unreadable, within these bounds. */
const holdUs = { min: 1_000_000, max: 15_000_000 } as const;
/** A pop gives up after so many such loads: millions of partitions may be waiting for their turn. */
const unreadLoadsMax = 256;

/** Why a row's next block was not read: the records that are damaged, or the bucket. */
type Unread = DamagedRecords | 'bucket';

interface Loaded {
  readonly bytes: number;
  readonly damage: ReadonlyMap<MissingRow, Unread>;
  /** Why nothing was read. */
  readonly refusal: Refusal | null;
}

/** An operation that a read is made for. */
export class ReadingPlace extends ListNode<ReadingPlace> {
  readonly operation: Operation;

  constructor(operation: Operation) {
    super();
    this.operation = operation;
  }
}

export class Loader {
  readonly #session: Session;
  readonly #failed: (error: Error) => void;
  readonly #pace = new LoadPace();
  /**
   * Operations that wait for a read, or go on reading after their release. Not a Set: V8 keeps the old tables of a Set through
   * which thousands of operations pass a second, and with them the operations, until the next full collection.
   */
  readonly #reading = new LinkedList<ReadingPlace>();
  /** Loads of rows that are on their way. */
  #loadsRunning = 0;
  /** Operations that found nothing to deliver but the rows that are being loaded. */
  readonly #awaitingLoads: Operation[] = [];
  /** The first and the last failed read of the current outage of the bucket. */
  #outage = { fromUs: 0, toUs: 0 };
  #hasEnded = false;

  /** @param failed called with errors of the disk; damaged data is none. */
  constructor(session: Session, failed: (error: Error) => void) {
    this.#session = session;
    this.#failed = failed;
  }

  /** Number of operations that a read is made for. */
  get reading(): number {
    return this.#reading.size;
  }

  #enter(operation: Operation): void {
    const place = new ReadingPlace(operation);
    operation.facts.place = place;
    this.#reading.add(place);
  }

  /** False when no read is made for the operation any more: it was refused meanwhile. */
  #leave({ facts }: Operation): boolean {
    const { place } = facts;
    facts.place = null;
    return place !== null && this.#reading.remove(place);
  }

  /** Gives back the memory of rows that were loaded for the operation: it was decided. */
  decided(operation: Operation): void {
    this.#pace.decided(operation);
  }

  /** Fetches what an operation needs from disk, then submits it again. */
  fetch(operation: Operation): void {
    const { access, turns } = this.#session;
    const { needs } = access;
    access.needs = [];
    this.#enter(operation);
    access.fetch(needs, operation.facts).then(
      () => {
        if (this.#leave(operation)) turns.submit(operation);
      },
      (error: unknown) => {
        // The operation was refused meanwhile.
        if (operation.facts.place === null) return;
        if (error instanceof StoreDamage) {
          this.#leave(operation);
          if (this.#hasLost(needs)) turns.submit(operation);
          else this.#refuseDamaged(operation, error);
        } else if (error instanceof NoRoomForLookups) {
          this.#leave(operation);
          operation.facts.refusal = { ok: false, code: 'overloaded', message: error.message, retryAfterSeconds: 1 };
          turns.submit(operation);
        } else if (error instanceof ObjectStoreError) {
          this.#leave(operation);
          this.#refuseUnread(operation);
        } else this.#failed(asError(error));
      },
    );
  }

  /** True when a record that was asked for has been removed since. */
  #hasLost(needs: readonly Need[]): boolean {
    const { state } = this.#session;
    return needs.some(
      ({ kind, slot, pid, at }) => (kind === 'block' || kind === 'record') && !state.isKept(slot, pid, at),
    );
  }

  #refuseDamaged(operation: Operation, error: StoreDamage): void {
    operation.release(damageRefusal(this.#session, error));
    this.#session.access.end(operation.facts);
  }

  /** An operation that has done a part of its work words its own refusal. Others ask for the same data again. */
  #refuseUnread(operation: Operation): void {
    const { access, turns } = this.#session;
    if (operation.facts.refusal === null) {
      operation.facts.refusal = bucketUnreadable;
      turns.submit(operation);
      return;
    }
    operation.release(bucketUnreadable);
    access.end(operation.facts);
  }

  /** Since when loads of rows have failed for the bucket; 0 = none has lately. */
  get outageSinceUs(): number {
    return this.#session.host.clock.nowUs() - this.#outage.toUs > 2 * holdUs.max ? 0 : this.#outage.fromUs;
  }

  #heldUntilUs(): number {
    const nowUs = this.#session.host.clock.nowUs();
    const fromUs = this.outageSinceUs || nowUs;
    this.#outage = { fromUs, toUs: nowUs };
    return nowUs + Math.min(Math.max(nowUs - fromUs, holdUs.min), holdUs.max);
  }

  /**
   * Reads the next blocks of rows; then gives the rows back and submits `then` again, or refuses it when `reply`, whose
   * answer they are for, has no room for them.
   *
   * @param mayDefer the pop takes any partition, so rows whose blocks are in later objects of the bucket can wait
   */
  loadRows(
    rows: readonly MissingRow[],
    then: Operation | null,
    reply: ReadReply<PopOutcome> | null,
    mayDefer: boolean,
  ): void {
    if (then !== null) this.#enter(then);
    this.#loadsRunning++;
    const { access, schedule, store } = this.#session;
    if (!mayDefer || store.tier === undefined || store.tier.endOfWindow(0) === Number.POSITIVE_INFINITY) {
      this.#load(rows, then, reply);
      return;
    }
    access.tracked(withinWindow(store.tier, schedule, rows)).then(
      (admitted) => this.#hasEnded || this.#load(admitted, then, reply),
      (error: unknown) => this.#hasEnded || this.#failed(asError(error)),
    );
  }

  #load(rows: readonly MissingRow[], then: Operation | null, reply: ReadReply<PopOutcome> | null): void {
    const facts = then?.facts ?? new FetchedFacts();
    this.#loadBlocks(rows, facts, reply).then(
      (loaded) => {
        if (then === null) this.#session.access.end(facts);
        if (loaded !== null && !this.#hasEnded) this.#loaded(rows, then, loaded);
      },
      (error: unknown) => {
        if (!this.#hasEnded) this.#failed(asError(error));
      },
    );
  }

  #loaded(rows: readonly MissingRow[], then: Operation | null, { bytes, damage, refusal }: Loaded): void {
    const { state, schedule, turns } = this.#session;
    const { cursors } = state;
    this.#loadsRunning--;
    const isWaited = then !== null && this.#leave(then);
    const givesUp = isWaited && [...damage.values()].includes('bucket') && ++then.facts.unreadLoads > unreadLoadsMax;
    this.#pace.loaded(bytes, isWaited && !givesUp ? then : null);
    // Each row returns to the head of its line, so the first one must return last.
    for (const missing of rows.toReversed()) {
      const { row, slot } = missing;
      const stillThere = cursors.subscription[row] >= 0 && cursors.slot[row] === slot;
      if (!stillThere) continue;
      const damaged = damage.get(missing);
      if (damaged === undefined) schedule.giveBack(row);
      else if (damaged === 'bucket') schedule.holdLoading(row, this.#heldUntilUs());
      else schedule.standStill(row, damaged);
    }
    if (givesUp) {
      then.release(bucketUnreadable);
      this.#session.access.end(then.facts);
    } else if (isWaited && refusal === null) turns.submit(then);
    else if (isWaited) then.release(refusal);
    for (const waiting of this.#awaitingLoads.splice(0)) {
      if (this.#leave(waiting)) turns.submit(waiting);
    }
    turns.request();
  }

  /** Reads as much as one pop may have in memory, and nothing when the reply has no room for it. Null: the session ended. */
  async #loadBlocks(
    rows: readonly MissingRow[],
    facts: FetchedFacts,
    reply: ReadReply<PopOutcome> | null,
  ): Promise<Loaded | null> {
    const { access, schedule } = this.#session;
    const placed = rows.filter(({ seekUs }) => seekUs === 0);
    const gathered = await access.gather(placed, facts);
    if (this.#hasEnded) return null;
    const others = rows.filter((row) => !gathered.has(row));
    const lengths = await Promise.all(
      others.map(async ({ row, slot, pid, offset, seekUs }) => {
        const place = seekUs > 0 ? undefined : await access.placeOf(slot, pid, offset);
        if (place !== undefined && place.address >= sortedAddressMin) schedule.sweep(row);
        return place?.length ?? 0;
      }),
    );
    if (this.#hasEnded) return null;
    let bytes = 0;
    const now = others.filter((_, i) => {
      if (LoadPace.isFull(bytes, lengths[i])) return false;
      bytes += lengths[i];
      return true;
    });
    let answerBytes = bytes;
    for (const length of gathered.values()) answerBytes += length;
    const refusal = reply?.reserve?.(answerBytes) ?? null;
    const damage = new Map<MissingRow, Unread>();
    if (refusal !== null || now.length === 0) return { bytes: 0, damage, refusal };
    await this.#pace.enter(bytes);
    if (this.#hasEnded) return null;
    await forEachAtOnce(this.#session.host.scheduler, now, rowsAtOnce, async (row) => {
      const damaged = await this.#loadRow(row, facts);
      if (damaged !== null) damage.set(row, damaged);
    });
    return { bytes, damage, refusal };
  }

  /** Reads the next blocks of one row. Returns null, or why they cannot be read. Errors of the disk reject. */
  async #loadRow({ slot, pid, offset, count, seekUs }: MissingRow, facts: FetchedFacts): Promise<Unread | null> {
    const { access, state, tally } = this.#session;
    try {
      if (seekUs > 0) await access.fetch([{ kind: 'time', slot, pid, at: seekUs }], facts);
      else await access.stage(slot, pid, offset, count, rowReadBytes, facts);
      return null;
    } catch (error) {
      if (error instanceof ObjectStoreError) return 'bucket';
      if (!(error instanceof StoreDamage)) throw error;
      // The blocks were removed meanwhile: the row goes on with those that are kept.
      const isKept = seekUs > 0 ? state.slotOf(pid) === slot : state.isKept(slot, pid, offset);
      if (this.#hasEnded || !isKept) return null;
      // Passing over damaged records would break the order: the partition stands still for this group, all others go on.
      tally.noteDamage(error);
      const next = Math.max(offset, state.partitions.logStart[slot]);
      return error.records ?? { from: next, to: next };
    }
  }

  /** True when rows are being loaded: the operation is submitted again when the next of these loads is over. */
  awaitLoads(operation: Operation): boolean {
    if (this.#loadsRunning === 0) return false;
    this.#enter(operation);
    this.#awaitingLoads.push(operation);
    return true;
  }

  /** Notes that an operation reads on after its release. A stop waits for it; when the session ends it is refused. */
  readingBegan(operation: Operation): void {
    this.#enter(operation);
  }

  /** False: the operation was refused meanwhile. */
  readingEnded(operation: Operation): boolean {
    const wasThere = this.#leave(operation);
    const { host, turns } = this.#session;
    // The caller sends the answer right after this call; a stop goes on behind it.
    if (turns.isDraining) host.scheduler.soon(() => turns.lookDrained());
    return wasThere;
  }

  /** Refuses the operations that reads are made for. */
  refuseReading(refusal: Refusal): void {
    for (const { operation } of [...this.#reading]) {
      this.#leave(operation);
      operation.release(refusal);
    }
  }

  /** Ignores the results of reads that are still running. */
  end(): void {
    this.#hasEnded = true;
  }
}
