/**
 * The expected state of a broker, as a simple model: arrays of records, cursors as plain values. The model shares nothing
 * with the production code but the table of option defaults.
 *
 * Some changes have no reply (a claim that was handed back, expired records that were passed over while nothing could be
 * delivered). A cursor is therefore a list of candidates; every reply strikes out those it contradicts.
 */
import type { ExpectedOptions } from './expected-options.ts';
import { ageUsOf, completedUsOf } from './expected-retention.ts';

export interface ExpectedRecord {
  readonly offset: number;
  /** The transactionId, or the message id of a record that was pushed without one. */
  readonly id: string;
  readonly hasOwnId: boolean;
  readonly messageId: string;
  /** The message had its id before it was stored, as that of a timer has. */
  readonly wasPromised: boolean;
  /** The JSON text that was pushed. */
  readonly payload: string;
  readonly stampUs: number;
  /** Index of the record in its append. */
  readonly index: number;
}

export interface ExpectedAppend {
  readonly first: number;
  /** Offset of the last record. */
  readonly last: number;
  readonly stampUs: number;
}

/** Microseconds that stamps are ahead of dates, as far as the broker knows. */
export interface ExpectedClock {
  aheadUs: number;
}

/** Times at which records may expire: never in the first minutes after a start of the machine. */
export interface ExpiryTimes {
  /** The last moment up to `nowUs` at which a record may have expired. */
  lastExpiryUs(nowUs: number): number;
  /** True when every record that is old enough has certainly expired. */
  isSettled(nowUs: number): boolean;
}

/** The due time of a record, or its cancellation. */
export class ExpectedDue {
  readonly isCancelled: boolean;
  readonly #clock: ExpectedClock;
  /** A date, or a stamp when `isDate` is false. */
  #atUs: number;
  #isDate: boolean;

  /** @param dueUs the stamp that the record waits for, by the present clock; 0 = cancelled */
  constructor(clock: ExpectedClock, dueUs: number, isDate: boolean) {
    this.#clock = clock;
    this.isCancelled = dueUs === 0;
    this.#isDate = isDate && dueUs > 0;
    this.#atUs = this.#isDate ? dueUs - clock.aheadUs : dueUs;
  }

  get isDate(): boolean {
    return this.#isDate;
  }

  /** The stamp that the record waits for. */
  get dueUs(): number {
    return this.#isDate ? this.#atUs + this.#clock.aheadUs : this.#atUs;
  }

  /** The clock is corrected at this stamp: a date that has passed stays passed. */
  beforeCorrection(stampUs: number): void {
    const { dueUs } = this;
    if (dueUs > stampUs) return;
    this.#isDate = false;
    this.#atUs = dueUs;
  }
}

export class ExpectedPartition {
  readonly pid: number;
  readonly name: string;
  readonly queue: ExpectedQueue;
  readonly records: ExpectedRecord[] = [];
  readonly appends: ExpectedAppend[] = [];
  /** Offsets by id, ascending. */
  readonly offsets = new Map<string, number[]>();
  /** Offset of the first record that is kept. */
  logStart = 0;
  /** By group. */
  readonly cursors = new Map<string, readonly ExpectedCursor[]>();
  isPaused = false;
  resumedAtUs = 0;
  /** Due times and cancellations, by offset. */
  readonly due = new Map<number, ExpectedDue>();
  /** Time of the last move or cancellation of a due message. */
  dueChangedAtUs = 0;

  constructor(pid: number, name: string, queue: ExpectedQueue) {
    this.pid = pid;
    this.name = name;
    this.queue = queue;
  }

  get last(): number {
    return this.records.length - 1;
  }

  /** They do not count as lag. */
  cancelledAfter(committed: number): number {
    const from = Math.max(committed + 1, this.logStart);
    return [...this.due].filter(([offset, { isCancelled }]) => isCancelled && offset >= from).length;
  }

  /** The append that holds an offset. */
  appendOf(offset: number): ExpectedAppend {
    let low = 0;
    let high = this.appends.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (this.appends[middle].last >= offset) high = middle;
      else low = middle + 1;
    }
    if (low === this.appends.length) throw new Error(`pid ${this.pid} has no offset ${offset}`);
    return this.appends[low];
  }

  get newestStampUs(): number {
    return this.appends.length === 0 ? 0 : this.appends[this.appends.length - 1].stampUs;
  }
}

export interface ExpectedSubscription {
  readonly number: number;
  readonly registered: boolean;
  /** From when on messages are new to the group, while it is not registered. */
  readonly existsSinceUs: number;
  /** A seek has registered it, and no pop has chosen `conflation` yet. */
  readonly awaitsPop: boolean;
  readonly mode: 'all' | 'new' | 'timestamp';
  readonly sinceUs: number;
  readonly conflation: boolean;
  /** When an idle partition was first deleted with a position of this group, which is not registered. */
  readonly positionDroppedUs?: number;
  /** Time at which the state first showed these facts. */
  readonly seenAtUs: number;
  readonly isPaused?: boolean;
  readonly resumedAtUs?: number;
  /** Earlier starts, before an operator moved the start: they may have given the group positions already. */
  readonly earlier?: readonly { readonly mode: 'all' | 'new' | 'timestamp'; readonly sinceUs: number }[];
}

/** The `ttl` and the retention ages in force since `fromUs`; 0 = none. */
interface TtlPeriod {
  readonly fromUs: number;
  /** Older records are not delivered: the shorter of the ttl and `ageUs`. */
  readonly ttlUs: number;
  /** Older appends are removed. */
  readonly ageUs: number;
  readonly completedUs: number;
}

/** The period that begins when these options come into force. */
export function periodOf(options: ExpectedOptions, fromUs: number): TtlPeriod {
  return { fromUs, ttlUs: ttlUsOf(options), ageUs: ageUsOf(options), completedUs: completedUsOf(options) };
}

export class ExpectedQueue {
  readonly number: number;
  readonly name: string;
  options: ExpectedOptions;
  namespace: string;
  task: string;
  changedAtUs: number;
  isPaused = false;
  resumedAtUs = 0;
  ttls: readonly TtlPeriod[];
  readonly partitions = new Map<string, ExpectedPartition>();
  readonly subscriptions = new Map<string, ExpectedSubscription>();

  readonly #times: ExpiryTimes;

  constructor(number: number, name: string, options: ExpectedOptions, nowUs: number, times: ExpiryTimes) {
    this.#times = times;
    this.number = number;
    this.name = name;
    this.options = options;
    this.namespace = '';
    this.task = '';
    this.changedAtUs = nowUs;
    this.ttls = [periodOf(options, 0)];
  }

  /** True when an append may have been removed for its age at some moment up to now. */
  mayHaveGone(stampUs: number, nowUs: number): boolean {
    return this.#isOlder(stampUs, nowUs, ({ ageUs }) => ageUs);
  }

  /** True when an append may have been removed once it was completed. */
  mayBeCompleted(stampUs: number, nowUs: number): boolean {
    return this.#isOlder(stampUs, nowUs, ({ completedUs }) => completedUs);
  }

  #isOlder(stampUs: number, nowUs: number, agesOf: (period: TtlPeriod) => number): boolean {
    return this.ttls.some((period, i) => {
      const untilUs = this.#times.lastExpiryUs(this.ttls[i + 1]?.fromUs ?? nowUs);
      return agesOf(period) > 0 && untilUs >= period.fromUs && stampUs < untilUs - agesOf(period);
    });
  }

  /** True when a record may have been passed over as expired at some moment up to now. */
  mayHaveExpired(stampUs: number, nowUs: number): boolean {
    return this.#isOlder(stampUs, nowUs, ({ ttlUs }) => ttlUs);
  }

  isExpired(stampUs: number, nowUs: number): boolean {
    const ttlUs = ttlUsOf(this.options);
    return ttlUs > 0 && stampUs < nowUs - ttlUs && this.#times.isSettled(nowUs);
  }

  /** Records of all partitions that were not removed. */
  get keptRecords(): number {
    let total = 0;
    for (const { records, logStart } of this.partitions.values()) total += records.length - logStart;
    return total;
  }

  get delayUs(): number {
    return this.options.delayedProcessing * 1_000_000;
  }

  get windowUs(): number {
    return this.options.windowBuffer * 1_000_000;
  }
}

/** Age at which records are not delivered any more; 0 = never. Only a `ttl` that a client set counts, not the default. */
export function ttlUsOf(options: ExpectedOptions): number {
  const ttlUs = options.asked.has('ttl') ? options.ttl * 1_000_000 : 0;
  const ageUs = ageUsOf(options);
  return ttlUs === 0 || ageUs === 0 ? ttlUs + ageUs : Math.min(ttlUs, ageUs);
}

export function retryDelayUsOf(options: ExpectedOptions): number {
  return options.asked.has('retryDelay') ? options.retryDelay * 1000 : 0;
}

export interface ExpectedLease {
  readonly stampUs: number;
  /** Last leased offset. */
  readonly end: number;
  readonly expiresAtUs: number;
  readonly conflated: boolean;
  /** The client of the lease is gone: the broker may hand the lease back at any time. */
  readonly mayVanish?: boolean;
}

/** Records that a group gets again: a dead letter that came back, or a range. Offsets, both inclusive. */
export interface ExpectedAgain {
  readonly from: number;
  readonly to: number;
  readonly isLetter: boolean;
  /** The counts of the record at the group's position, which it has again after this. */
  readonly suspended?: Partial<ExpectedCursor> | undefined;
}

/** A group's position in a partition, with lease and counts. Immutable. */
export interface ExpectedCursor {
  readonly committed: number;
  /** Live or expired. */
  readonly lease: ExpectedLease | null;
  /** The last lease had the retry policy `backoff`: the counts are those of the record at `attemptOffset`. */
  readonly backoff: boolean;
  readonly retryCount: number;
  readonly attemptOffset: number;
  readonly attemptCount: number;
  /** Leases that ended without an answer while that record was their first. */
  readonly lostCount: number;
  /** Last offset that is delivered alone. */
  readonly aloneThrough: number;
  readonly heldUntilUs: number;
  /** The last lease that an ack released or shortened, and its offsets. */
  readonly memo: {
    readonly stampUs: number;
    readonly from: number;
    readonly end: number;
    /** The committed offset after its last ack; −1 after a seek. */
    readonly settled?: number;
  } | null;
  /** Records that the group gets again before it goes on, in the order of `inOrder`. */
  readonly again: readonly ExpectedAgain[];
  /** Lease, retries, attempts and hold belong to the first entry of `again`, not to the position. */
  readonly isAgain: boolean;
  readonly changedAtUs: number;
}

export function freshCursor(committed: number, nowUs: number): ExpectedCursor {
  return {
    committed,
    lease: null,
    backoff: false,
    ...nothingCounted,
    aloneThrough: -1,
    memo: null,
    again: [],
    isAgain: false,
    changedAtUs: nowUs,
  };
}

/** The position at which a group with this start begins. */
export function startOf(partition: ExpectedPartition, mode: 'all' | 'new' | 'timestamp', sinceUs: number): number {
  if (mode === 'all') return -1;
  const first = partition.appends.find(({ stampUs }) => stampUs >= sinceUs);
  return first === undefined ? partition.last : first.first - 1;
}

/**
 * The position of a group that is not registered and has no cursor in the partition, for a change by an operator: the start
 * that its first pop of the queue asked for. Empty when the group is registered, unknown, or has a cursor.
 */
export function startUnregistered(
  partition: ExpectedPartition,
  group: string,
  subscription = partition.queue.subscriptions.get(group),
): readonly ExpectedCursor[] {
  if (subscription === undefined || subscription.registered || partition.cursors.has(group)) return [];
  return [freshCursor(startOf(partition, subscription.mode, noLaterThanDrop(subscription, subscription.sinceUs)), 0)];
}

export function noLaterThanDrop(subscription: ExpectedSubscription | undefined, sinceUs: number): number {
  return Math.min(sinceUs, subscription?.positionDroppedUs ?? sinceUs);
}

export const nothingCounted = {
  retryCount: 0,
  attemptOffset: -1,
  attemptCount: 0,
  lostCount: 0,
  heldUntilUs: 0,
} as const;

/** The cursor moved forward. Counts of records that it has passed are dropped. */
export function movedTo(cursor: ExpectedCursor, committed: number): ExpectedCursor {
  const isPast = cursor.backoff && cursor.attemptOffset <= committed;
  const aloneThrough = cursor.aloneThrough > committed ? cursor.aloneThrough : -1;
  return { ...cursor, ...(isPast ? nothingCounted : {}), aloneThrough, committed };
}

export function hasLiveLease(cursor: ExpectedCursor, nowUs: number): boolean {
  return cursor.lease !== null && cursor.lease.expiresAtUs >= nowUs;
}

/** True when the group has no lease, retry or hold in progress. */
export function rests({ lease, retryCount, attemptCount, aloneThrough, heldUntilUs }: ExpectedCursor): boolean {
  return lease === null && retryCount === 0 && attemptCount === 0 && aloneThrough < 0 && heldUntilUs === 0;
}

/** The cursor after its claim was handed back, as if the delivery had not happened. */
export function handedBack(cursor: ExpectedCursor): ExpectedCursor {
  const attemptCount = Math.max(0, cursor.attemptCount - 1);
  const attemptOffset = attemptCount === 0 ? -1 : cursor.attemptOffset;
  const after = { ...cursor, lease: null, attemptCount, attemptOffset };
  const isAgain = cursor.isAgain && !rests(after);
  return { ...after, isAgain, again: inOrder(cursor.again, isAgain) };
}

/** Sorts the range first, then letters by offset. `isBegun`: the first entry is in progress and keeps its place. */
export function inOrder(again: readonly ExpectedAgain[], isBegun: boolean): readonly ExpectedAgain[] {
  const first = isBegun ? again.slice(0, 1) : [];
  const rest = again.slice(first.length).sort((a, b) => Number(a.isLetter) - Number(b.isLetter) || a.from - b.from);
  return [...first, ...rest];
}

/** Equal for cursors that differ in their position alone. */
export function shapeOf(cursor: ExpectedCursor): string {
  return JSON.stringify({ ...cursor, committed: 0 });
}

/** The cursors without repeats. */
export function distinct(cursors: readonly ExpectedCursor[]): readonly ExpectedCursor[] {
  if (cursors.length < 2) return cursors;
  const byText = new Map(cursors.map((cursor) => [JSON.stringify(cursor), cursor]));
  return [...byText.values()];
}

export interface ExpectedDeadLetter {
  readonly queue: string;
  readonly queueNumber: number;
  readonly pid: number;
  readonly group: string;
  readonly offset: number;
  readonly error: string;
  readonly retryCount: number;
  readonly stampUs: number;
}
