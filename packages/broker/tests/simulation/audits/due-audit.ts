/** Due messages: the times they wait for, their changes and cancellations, and the list of them. */

import type { BrokerState } from '../../../src/core/mod.ts';
import type { ChangedDue, DueChangeRequest, DuePage } from '../../../src/features/delayed/views.ts';
import type { ExpectedBroker } from '../expected/expected-broker.ts';
import { isWaiting } from '../expected/expected-due.ts';
import { type ExpectedClock, ExpectedDue, type ExpectedPartition } from '../expected/expected-state.ts';
import type { Begin, Moment } from './moment.ts';
import { ensure } from './violation.ts';

export interface DueAuditHost {
  readonly expected: ExpectedBroker;
  readonly begin: Begin;
}

export class DueAudit {
  readonly #host: DueAuditHost;
  readonly #clock: ExpectedClock = { aheadUs: 0 };
  readonly counts = { due: 0, moved: 0, cancelled: 0, tooLate: 0 };

  constructor(host: DueAuditHost) {
    this.#host = host;
  }

  /** Takes over a correction of the clock: dates belong to other stamps afterwards. */
  followClock({ timeline, clockFacts }: BrokerState): void {
    if (timeline.aheadUs === this.#clock.aheadUs) return;
    for (const { due } of this.#host.expected.partitions.values()) {
      for (const each of due.values()) each.beforeCorrection(clockFacts?.stampUs ?? 0);
    }
    this.#clock.aheadUs = timeline.aheadUs;
  }

  /** A record was stored that was pushed with a delay; 0 = none. `dueUs`: due time in the answer, 0 = at once. */
  stored(partition: ExpectedPartition, offset: number, delayMs: number, nowUs: number, dueUs: number): void {
    const expected = delayMs > 0 ? nowUs + delayMs * 1000 : 0;
    ensure(dueUs === expected, `a delay of ${delayMs} ms from ${nowUs} ends at ${expected}, not ${dueUs}`);
    if (expected === 0) return;
    this.#host.expected.changes.set(partition.due, offset, new ExpectedDue(this.#clock, expected, false));
    this.counts.due++;
  }

  changed(moment: Moment, request: DueChangeRequest, { pid, offset, dueUs, changed }: ChangedDue): void {
    const { changes, partitions } = this.#host.expected;
    this.#host.begin(moment);
    const { nowUs } = moment;
    const partition = partitions.get(pid);
    const record = partition?.records[offset];
    const text = `${JSON.stringify(request)} at ${nowUs}`;
    ensure(partition !== undefined && record !== undefined, `there is a message to change for ${text}`);
    ensure(
      record.id === request.name || record.messageId === request.name,
      `the message that is named is meant: ${text}`,
    );
    const before = partition.due.get(offset);
    if (request.due === null && before?.isCancelled === true) {
      ensure(!changed, `a message is cancelled once: ${text}`);
      return;
    }
    ensure(isWaiting(partition, offset, nowUs), `only a message that waits is changed: ${text}`);
    const isDate = request.due !== null && request.due >= 0;
    const askedUs = isDate ? (request.due ?? 0) + this.#clock.aheadUs : nowUs - (request.due ?? 0) - 1;
    const expected = request.due === null ? 0 : Math.max(askedUs, nowUs);
    ensure(dueUs === expected, `the message waits until ${expected}, not ${dueUs}: ${text}`);
    const isOther = expected !== before?.dueUs || isDate !== before.isDate;
    ensure(changed === isOther, `the answer says whether something changed: ${text}`);
    changes.set(partition.due, offset, new ExpectedDue(this.#clock, expected, isDate));
    const { dueChangedAtUs } = partition;
    partition.dueChangedAtUs = nowUs;
    changes.did(() => {
      partition.dueChangedAtUs = dueChangedAtUs;
    });
    if (request.due === null) this.counts.cancelled++;
    else this.counts.moved++;
  }

  /** A change by message id was refused as too late, at some time before `nowUs`. */
  tooLate(request: DueChangeRequest, nowUs: number): void {
    for (const partition of this.#host.expected.partitions.values()) {
      const record = partition.records.find(({ messageId }) => messageId === request.name);
      if (record === undefined) continue;
      const waits = isWaiting(partition, record.offset, nowUs) && record.offset >= partition.logStart;
      ensure(!waits, `a message that waits can be changed: ${JSON.stringify(request)} at ${nowUs}`);
      this.counts.tooLate++;
    }
  }

  /** Checks a list without filters. The broker made its one page at some time before now. */
  listed(page: DuePage): void {
    for (const row of page.rows) {
      const partition = this.#host.expected.partitions.get(row.pid);
      const record = partition?.records[row.offset];
      // The queue may have been deleted since the page was made.
      if (record === undefined) continue;
      const isIt = record.id === row.transactionId && record.messageId === row.messageId;
      ensure(isIt, `a message is listed under its ids: ${JSON.stringify(row)}`);
      ensure(partition?.due.has(row.offset) === true, `what is listed has a time: ${JSON.stringify(row)}`);
    }
    const times = page.rows.map(({ dueUs }) => dueUs);
    ensure(
      times.every((dueUs, i) => i === 0 || dueUs >= times[i - 1]),
      'the list is in the order of the times',
    );
  }

  /** Compares the due messages of the state with the expected ones. */
  compare(state: BrokerState): void {
    for (const partition of this.#host.expected.partitions.values()) comparePartition(state, partition);
  }
}

function comparePartition(state: BrokerState, partition: ExpectedPartition): void {
  const { due } = state;
  const place = `${partition.queue.name}/${partition.name}`;
  for (const [offset, expected] of partition.due) {
    if (offset < partition.logStart) continue;
    const row = due.find(partition.pid, offset);
    if (expected.isCancelled) {
      ensure(row >= 0 && due.isCancelled(row), `${place} at ${offset} stays cancelled`);
    } else if (expected.dueUs > state.lastStampUs) {
      const actual = row >= 0 && !due.isCancelled(row) ? due.dueUsOf(row) : 0;
      ensure(actual === expected.dueUs, `${place} at ${offset} waits until ${expected.dueUs}, not ${actual}`);
    }
  }
  for (let row = due.next(partition.pid, 0); row >= 0; row = due.next(partition.pid, due.offsetOf(row) + 1)) {
    const offset = due.offsetOf(row);
    const expected = partition.due.get(offset);
    const isIt =
      expected !== undefined &&
      expected.isCancelled === due.isCancelled(row) &&
      (expected.isCancelled || expected.dueUs === due.dueUsOf(row));
    ensure(isIt || offset < partition.logStart, `${place} at ${offset} has no other time than it was given`);
  }
}
