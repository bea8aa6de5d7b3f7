/**
 * All cursors, one row per (partition, group) that has one, in columns: 66 bytes a row. Fields that only a busy cursor
 * needs (lease, attempts, hold) live in a claim row, which exists only while they are needed.
 *
 * A row can exist before its position is known ("not placed"). Such a row only says that the group has something to get
 * there, and means the same as no row.
 *
 * Invariants: one row per (slot, subscription); placed ⇒ −1 ≤ committed < nextOffset of the slot; a claim row exists
 * exactly while one of its fields differs from its rest value.
 */
import { assert } from '../assert.ts';
import type { CursorRecord } from '../record-kinds.ts';
import {
  ColumnGrowth,
  grownFloat64,
  grownInt32,
  grownUint8,
  grownUint32,
  RowAllocator,
  roomToGrow,
  rowsAtFirst,
} from './columns.ts';

/** Bits of `CursorTable.flags`. */
export const cursorBit = {
  /** `committed` is the group's position. */
  placed: 1,
  /** The row was made by a claim, an ack or a seek, so an ack may refer to it. */
  touched: 2,
} as const;

/** Bits of `CursorTable.claimFlags`. */
export const claimBit = {
  /** The lease delivered the newest record alone. */
  conflated: 1,
  /** The last lease had the retry policy `backoff`. */
  backoff: 2,
  /** The claim row belongs to the group's next revisit, not to the record at its position. */
  revisits: 4,
} as const;

/** What a cursor has counted for the message at its position `committed`. */
export type Attempts = Readonly<
  Pick<
    CursorRecord,
    | 'committed'
    | 'backoff'
    | 'conflated'
    | 'retryCount'
    | 'attemptOffset'
    | 'attemptCount'
    | 'lostCount'
    | 'aloneThrough'
    | 'heldUntilUs'
  >
>;

const firstClaims = 256;

/** True when the record holds only rest values, so its cursor needs no claim row. */
function rests(record: CursorRecord): boolean {
  return (
    record.leaseStamp === 0 &&
    record.retryCount === 0 &&
    record.attemptCount === 0 &&
    record.aloneThrough < 0 &&
    record.heldUntilUs === 0
  );
}

/** Sets all fields of a claim row to their rest values. */
function clearClaim(record: CursorRecord): void {
  record.leaseStamp = 0;
  record.leaseEnd = 0;
  record.expiresAtUs = 0;
  record.conflated = false;
  record.revisits = false;
  record.backoff = false;
  record.retryCount = 0;
  record.attemptOffset = -1;
  record.attemptCount = 0;
  record.lostCount = 0;
  record.aloneThrough = -1;
  record.heldUntilUs = 0;
}

/** Changes a record into the one that `read` returns after `write` of this record. */
export function asStored(record: CursorRecord): CursorRecord {
  if (rests(record)) clearClaim(record);
  record.consumed = 0;
  record.batchDone = false;
  return record;
}

export class CursorTable {
  slot: Int32Array;
  /** −1 = the row is free. */
  subscription: Int32Array;
  nextOfSlot: Int32Array;
  flags: Uint8Array;
  committed: Float64Array;
  /** Row of the claim columns; −1 = none. */
  claim: Int32Array;
  memoStamp: Float64Array;
  memoFrom: Float64Array;
  memoCount: Uint32Array;
  totalConsumed: Float64Array;
  batchesConsumed: Uint32Array;
  /** Kept by the schedule: the condition of the row, its ticket, and its place in the deadlines. See schedule.ts. */
  readiness: Uint8Array;
  ticket: Uint32Array;
  heapPlace: Int32Array;
  readonly #rows = new RowAllocator();
  readonly #growth: ColumnGrowth;

  // Claims
  leaseStamp = new Float64Array(firstClaims);
  leaseEnd = new Float64Array(firstClaims);
  expiresAtUs = new Float64Array(firstClaims);
  claimFlags = new Uint8Array(firstClaims);
  retryCount = new Uint32Array(firstClaims);
  attemptOffset = new Float64Array(firstClaims);
  attemptCount = new Uint32Array(firstClaims);
  lostCount = new Uint32Array(firstClaims);
  aloneThrough = new Float64Array(firstClaims);
  heldUntilUs = new Float64Array(firstClaims);
  /** Next cursor under the same lease id; −1 = last. */
  nextOfLease = new Int32Array(firstClaims);
  /** Row of the cursor that a claim row belongs, or belonged, to. */
  #rowOfClaim = new Int32Array(firstClaims);
  readonly #claims = new RowAllocator();
  /** First cursor row under each lease id, live or expired. */
  readonly #firstOfLease = new Map<number, number>();
  /** By claim row: the error of the last failure of the message at `head`. */
  readonly lastErrors = new Map<number, { readonly head: number; readonly error: string }>();
  /** The cursor that was leased last. */
  #lastLeased = 0;

  /** @param rows initial capacity. */
  constructor(rows: number = rowsAtFirst) {
    this.slot = new Int32Array(rows);
    this.subscription = new Int32Array(rows);
    this.nextOfSlot = new Int32Array(rows);
    this.flags = new Uint8Array(rows);
    this.committed = new Float64Array(rows);
    this.claim = new Int32Array(rows);
    this.memoStamp = new Float64Array(rows);
    this.memoFrom = new Float64Array(rows);
    this.memoCount = new Uint32Array(rows);
    this.totalConsumed = new Float64Array(rows);
    this.batchesConsumed = new Uint32Array(rows);
    this.readiness = new Uint8Array(rows);
    this.ticket = new Uint32Array(rows);
    this.heapPlace = new Int32Array(rows);
    this.#growth = this.#growthFrom(rows);
  }

  get count(): number {
    return this.#rows.live;
  }

  get rowLimit(): number {
    return this.#rows.used;
  }

  /** The row of a subscription in the list that starts at `first`, or −1. */
  find(first: number, subscription: number): number {
    for (let row = first; row >= 0; row = this.nextOfSlot[row]) if (this.subscription[row] === subscription) return row;
    return -1;
  }

  /** Adds a row without a position at the head of its slot's list. */
  add(slot: number, subscription: number, nextOfSlot: number): number {
    const usedBefore = this.#rows.used;
    const row = this.#rows.take();
    this.#growth.reach(row);
    this.slot[row] = slot;
    this.subscription[row] = subscription;
    this.nextOfSlot[row] = nextOfSlot;
    this.committed[row] = -1;
    this.claim[row] = -1;
    if (row < usedBefore) {
      this.unplace(row);
      this.readiness[row] = 0;
      this.heapPlace[row] = 0;
    }
    return row;
  }

  /** Clears the position and history of a row without a claim. */
  unplace(row: number): void {
    this.committed[row] = -1;
    this.flags[row] = 0;
    this.memoStamp[row] = 0;
    this.memoFrom[row] = 0;
    this.memoCount[row] = 0;
    this.totalConsumed[row] = 0;
    this.batchesConsumed[row] = 0;
  }

  remove(row: number): void {
    if (this.claim[row] >= 0) this.#dropClaim(row);
    this.subscription[row] = -1;
    this.#rows.give(row);
  }

  /** True when `committed` is the group's position. */
  isPlaced(row: number): boolean {
    return (this.flags[row] & cursorBit.placed) !== 0;
  }

  hasLiveLease(row: number, nowUs: number): boolean {
    const claim = this.claim[row];
    return claim >= 0 && this.leaseStamp[claim] !== 0 && this.expiresAtUs[claim] >= nowUs;
  }

  /** True when the cursor has a lease, attempts or a wait, and they do not belong to a revisit. */
  isClaimedAtPosition(row: number): boolean {
    return this.claim[row] >= 0 && (this.claimFlags[this.claim[row]] & claimBit.revisits) === 0;
  }

  /** True from an ack that suspends the message at `attemptOffset` until its next lease: no other claim names a message without attempts. */
  isSuspension(claim: number): boolean {
    return this.attemptCount[claim] === 0 && this.attemptOffset[claim] >= 0 && this.heldUntilUs[claim] !== 0;
  }

  /** Offset of the message that the claim of a cursor is about. */
  headOf(row: number): number {
    const claim = this.claim[row];
    const standsApart = (this.claimFlags[claim] & (claimBit.conflated | claimBit.revisits)) !== 0;
    return standsApart ? this.attemptOffset[claim] : this.committed[row] + 1;
  }

  setLastError(row: number, error: string | null): void {
    if (error === null) this.lastErrors.delete(this.claim[row]);
    else this.lastErrors.set(this.claim[row], { head: this.headOf(row), error });
  }

  /** True when some cursor has a lease, live or expired. */
  get hasLeases(): boolean {
    return this.#firstOfLease.size > 0;
  }

  /** The ids of the leases, live or expired. */
  leaseStamps(): Iterable<number> {
    return this.#firstOfLease.keys();
  }

  /** One more than the highest claim row ever used. */
  get claimLimit(): number {
    return this.#claims.used;
  }

  /** The cursor that has a claim row; −1 = the claim row is free. */
  rowOfClaim(claim: number): number {
    const row = this.#rowOfClaim[claim];
    return this.claim[row] === claim && this.subscription[row] >= 0 ? row : -1;
  }

  /**
   * False when a claim row counts attempts for a message that is behind the group. `next`: offset of the group's next
   * record.
   */
  isCurrent(claim: number, next: number): boolean {
    return (this.claimFlags[claim] & claimBit.backoff) === 0 || this.attemptOffset[claim] >= next;
  }

  /** First cursor under a lease id, or −1. The others follow by `nextOfLease[claim[row]]`. */
  firstOfLease(leaseStamp: number): number {
    return this.#firstOfLease.get(leaseStamp) ?? -1;
  }

  /** The attempts of the message at a cursor's position, for setting them aside; undefined = it has none. */
  attemptsAtPosition(row: number): Attempts | undefined {
    const claim = this.claim[row];
    if (!this.isClaimedAtPosition(row) || this.attemptCount[claim] + this.retryCount[claim] === 0) return undefined;
    const backoff = (this.claimFlags[claim] & claimBit.backoff) !== 0;
    const conflated = (this.claimFlags[claim] & claimBit.conflated) !== 0;
    // The cursor is claimed again, so its lease has expired.
    const isLost = backoff && this.leaseStamp[claim] !== 0;
    return {
      committed: this.committed[row],
      backoff,
      conflated,
      retryCount: this.retryCount[claim],
      attemptOffset: this.attemptOffset[claim],
      attemptCount: this.attemptCount[claim],
      lostCount: this.lostCount[claim] + (isLost ? 1 : 0),
      aloneThrough: Math.max(this.aloneThrough[claim], isLost && !conflated ? this.leaseEnd[claim] : -1),
      heldUntilUs: this.heldUntilUs[claim],
    };
  }

  /** Copies a row into a record with nothing consumed. A decision changes some fields and emits it. */
  read(row: number, pid: number, into: CursorRecord): CursorRecord {
    into.pid = pid;
    into.subscription = this.subscription[row];
    into.committed = this.committed[row];
    const claim = this.claim[row];
    if (claim >= 0) {
      into.leaseStamp = this.leaseStamp[claim];
      into.leaseEnd = this.leaseEnd[claim];
      into.expiresAtUs = this.expiresAtUs[claim];
      into.conflated = (this.claimFlags[claim] & claimBit.conflated) !== 0;
      into.backoff = (this.claimFlags[claim] & claimBit.backoff) !== 0;
      into.revisits = (this.claimFlags[claim] & claimBit.revisits) !== 0;
      into.retryCount = this.retryCount[claim];
      into.attemptOffset = this.attemptOffset[claim];
      into.attemptCount = this.attemptCount[claim];
      into.lostCount = this.lostCount[claim];
      into.aloneThrough = this.aloneThrough[claim];
      into.heldUntilUs = this.heldUntilUs[claim];
    } else clearClaim(into);
    into.memoStamp = this.memoStamp[row];
    into.memoFrom = this.memoFrom[row];
    into.memoCount = this.memoCount[row];
    into.consumed = 0;
    into.batchDone = false;
    return into;
  }

  /** Writes the values of the record into the row. */
  write(row: number, record: CursorRecord): void {
    this.flags[row] |= cursorBit.placed | cursorBit.touched;
    this.committed[row] = record.committed;
    this.memoStamp[row] = record.memoStamp;
    this.memoFrom[row] = record.memoFrom;
    this.memoCount[row] = record.memoCount;
    if (record.consumed > 0) this.totalConsumed[row] += record.consumed;
    if (record.batchDone) this.batchesConsumed[row]++;
    let claim = this.claim[row];
    if (rests(record)) {
      if (claim >= 0) this.#dropClaim(row);
      return;
    }
    if (claim < 0) claim = this.#addClaim(row);
    if (this.leaseStamp[claim] !== record.leaseStamp) {
      if (this.leaseStamp[claim] !== 0) this.#leaveLease(row, claim);
      this.leaseStamp[claim] = record.leaseStamp;
      if (record.leaseStamp !== 0) this.#joinLease(row, claim);
    }
    this.leaseEnd[claim] = record.leaseEnd;
    this.expiresAtUs[claim] = record.expiresAtUs;
    this.claimFlags[claim] =
      (record.conflated ? claimBit.conflated : 0) |
      (record.backoff ? claimBit.backoff : 0) |
      (record.revisits ? claimBit.revisits : 0);
    this.retryCount[claim] = record.retryCount;
    this.attemptOffset[claim] = record.attemptOffset;
    this.attemptCount[claim] = record.attemptCount;
    this.lostCount[claim] = record.lostCount;
    this.aloneThrough[claim] = record.aloneThrough;
    this.heldUntilUs[claim] = record.heldUntilUs;
    if (this.lastErrors.size > 0 && this.lastErrors.get(claim)?.head !== this.headOf(row))
      this.lastErrors.delete(claim);
  }

  #addClaim(row: number): number {
    const claim = this.#claims.take();
    if (claim >= this.leaseStamp.length) this.#growClaims(this.leaseStamp.length * 2);
    this.leaseStamp[claim] = 0;
    this.nextOfLease[claim] = -1;
    this.claim[row] = claim;
    this.#rowOfClaim[claim] = row;
    return claim;
  }

  #dropClaim(row: number): void {
    const claim = this.claim[row];
    if (this.leaseStamp[claim] !== 0) this.#leaveLease(row, claim);
    this.leaseStamp[claim] = 0;
    this.claim[row] = -1;
    this.#claims.give(claim);
    if (this.lastErrors.size > 0) this.lastErrors.delete(claim);
  }

  /** Cursors of a lease stand in the order in which they were claimed: most are settled in that order, and the first is found at once. */
  #joinLease(row: number, claim: number): void {
    const stamp = this.leaseStamp[claim];
    const first = this.#firstOfLease.get(stamp) ?? -1;
    const before = first < 0 ? -1 : this.claim[this.#lastLeased];
    const isBehind =
      before >= 0 && before !== claim && this.leaseStamp[before] === stamp && this.nextOfLease[before] < 0;
    this.#lastLeased = row;
    if (isBehind) {
      this.nextOfLease[before] = row;
      this.nextOfLease[claim] = -1;
    } else {
      this.nextOfLease[claim] = first;
      this.#firstOfLease.set(stamp, row);
    }
  }

  #leaveLease(row: number, claim: number): void {
    const stamp = this.leaseStamp[claim];
    const next = this.nextOfLease[claim];
    let other = this.#firstOfLease.get(stamp) ?? -1;
    if (other === row) {
      if (next < 0) this.#firstOfLease.delete(stamp);
      else this.#firstOfLease.set(stamp, next);
    } else {
      while (other >= 0 && this.nextOfLease[this.claim[other]] !== row) other = this.nextOfLease[this.claim[other]];
      assert(other >= 0, 'a leased cursor is in the list of its lease');
      this.nextOfLease[this.claim[other]] = next;
    }
    this.nextOfLease[claim] = -1;
  }

  /** Makes room for so many cursors at once, instead of step by step while they are added. Only for a table that was never used. */
  reserve(cursors: number): void {
    assert(this.#rows.used === 0, 'room is reserved before the first cursor');
    if (cursors > this.slot.length) this.#growth.reserve(Math.ceil(cursors * roomToGrow));
  }

  #growthFrom(rows: number): ColumnGrowth {
    return new ColumnGrowth(rows, [
      (capacity) => {
        this.subscription = grownInt32(this.subscription, capacity);
      },
      (capacity) => {
        this.nextOfSlot = grownInt32(this.nextOfSlot, capacity);
      },
      (capacity) => {
        this.flags = grownUint8(this.flags, capacity);
      },
      (capacity) => {
        this.committed = grownFloat64(this.committed, capacity);
      },
      (capacity) => {
        this.claim = grownInt32(this.claim, capacity);
      },
      (capacity) => {
        this.memoStamp = grownFloat64(this.memoStamp, capacity);
      },
      (capacity) => {
        this.memoFrom = grownFloat64(this.memoFrom, capacity);
      },
      (capacity) => {
        this.memoCount = grownUint32(this.memoCount, capacity);
      },
      (capacity) => {
        this.totalConsumed = grownFloat64(this.totalConsumed, capacity);
      },
      (capacity) => {
        this.batchesConsumed = grownUint32(this.batchesConsumed, capacity);
      },
      (capacity) => {
        this.readiness = grownUint8(this.readiness, capacity);
      },
      (capacity) => {
        this.ticket = grownUint32(this.ticket, capacity);
      },
      (capacity) => {
        this.heapPlace = grownInt32(this.heapPlace, capacity);
      },
      (capacity) => {
        this.slot = grownInt32(this.slot, capacity);
      },
    ]);
  }

  #growClaims(capacity: number): void {
    this.leaseStamp = grownFloat64(this.leaseStamp, capacity);
    this.leaseEnd = grownFloat64(this.leaseEnd, capacity);
    this.expiresAtUs = grownFloat64(this.expiresAtUs, capacity);
    this.claimFlags = grownUint8(this.claimFlags, capacity);
    this.retryCount = grownUint32(this.retryCount, capacity);
    this.attemptOffset = grownFloat64(this.attemptOffset, capacity);
    this.attemptCount = grownUint32(this.attemptCount, capacity);
    this.lostCount = grownUint32(this.lostCount, capacity);
    this.aloneThrough = grownFloat64(this.aloneThrough, capacity);
    this.heldUntilUs = grownFloat64(this.heldUntilUs, capacity);
    this.nextOfLease = grownInt32(this.nextOfLease, capacity);
    this.#rowOfClaim = grownInt32(this.#rowOfClaim, capacity);
  }
}
