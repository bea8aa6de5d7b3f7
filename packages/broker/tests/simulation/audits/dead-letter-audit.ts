/** Dead letters: who filed them, what operators read, delete and replay, and those that go back to their group. */

import { type BrokerState, itemStatus, parseId } from '../../../src/core/mod.ts';
import type { ReplayOutcome, ReplayTarget } from '../../../src/engine/mod.ts';
import type { DeadLetterPage, DeadLetterView } from '../../../src/features/dead-letters/views.ts';
import { Sealer } from '../../../src/runtime/loop/sealed-journal.ts';
import { firstLeft } from '../expected/expected-again.ts';
import { deadLetterKey, type ExpectedBroker } from '../expected/expected-broker.ts';
import { type FiledRow, givenUp, isGivenUp } from '../expected/expected-limits.ts';
import {
  distinct,
  type ExpectedDeadLetter,
  type ExpectedPartition,
  type ExpectedRecord,
  inOrder,
  startUnregistered,
} from '../expected/expected-state.ts';
import { SimulatedCipher } from '../host/simulated-cipher.ts';
import type { Begin, Moment } from './moment.ts';
import type { Positions } from './positions.ts';
import type { PushAudit } from './push-audit.ts';
import { ensure } from './violation.ts';

export interface DeadLetterAuditHost {
  readonly expected: ExpectedBroker;
  readonly positions: Positions;
  readonly pushes: PushAudit;
  readonly begin: Begin;
  /** True when the group went back at least once: it may give the same record up again. */
  isRewound(queueNumber: number, group: string): boolean;
}

/** A dead letter of a pop. */
interface GivenUpRow extends FiledRow {
  readonly pid: number;
  readonly group: string;
  readonly stampUs: number;
}

// A state that was just recovered has no session yet, which would give it the key.
const cipher = new SimulatedCipher();
const lettersOf = (state: BrokerState) =>
  [...state.deadLetters.all()].map((row) => ({ ...row, error: new Sealer(state, { cipher }).open(row.error) }));

export class DeadLetterAudit {
  readonly #host: DeadLetterAuditHost;
  /** Dead letters that are gone: a page that was made before may still show them. */
  readonly #gone = new Set<string>();
  readonly counts = {
    deadLetters: 0,
    /** Filed by pops, after too many deliveries. */
    givenUp: 0,
    /** Pushed once more for all groups. */
    replayed: 0,
    /** Given back to their group alone. */
    givenBack: 0,
  };

  constructor(host: DeadLetterAuditHost) {
    this.#host = host;
  }

  filed(
    partition: ExpectedPartition,
    group: string,
    { offset, error, retryCount }: Pick<ExpectedDeadLetter, 'offset' | 'error' | 'retryCount'>,
    stampUs: number,
  ): void {
    const { changes, deadLetters } = this.#host.expected;
    const { pid, queue } = partition;
    const key = deadLetterKey(pid, group, offset);
    const isAgain = deadLetters.has(key);
    ensure(!isAgain || this.#host.isRewound(queue.number, group), `a group gives a record up once: ${key}`);
    if (isAgain) this.#forget(key);
    const row = { queue: queue.name, queueNumber: queue.number, pid, group, offset, error, retryCount, stampUs };
    changes.set(deadLetters, key, row);
    this.counts.deadLetters++;
  }

  #forget(key: string): void {
    const { changes, deadLetters } = this.#host.expected;
    const row = deadLetters.get(key);
    if (row !== undefined) this.#gone.add(filingText(row.pid, row.group, row.offset, row.stampUs));
    changes.delete(deadLetters, key);
  }

  /** Forgets the dead letters that have gone because their records succeeded after the group went back. */
  takeOverSucceeded({ state }: Moment): void {
    const { cursors, partitions, revisits, jobs, deadLetters } = state;
    for (const [key, { pid, offset, group, queueNumber }] of [...this.#host.expected.deadLetters]) {
      if (
        !this.#host.isRewound(queueNumber, group) ||
        deadLetters.rowsAt(pid, offset).some((row) => row.group === group)
      )
        continue;
      const subscription = state.queueByNumber.get(queueNumber)?.subscription(group)?.number;
      const slot = state.slotOf(pid);
      if (subscription === undefined || slot < 0 || revisits.holds(subscription, pid, offset)) continue;
      const row = cursors.find(partitions.firstCursor[slot], subscription);
      const isPassed = row >= 0 && cursors.committed[row] >= offset;
      // A group that was deleted and created again has no rows.
      const outcome = jobs.outcomes.at({ pid, subscription, offset }) ?? 'succeeded';
      if (isPassed && outcome === 'succeeded') this.#forget(key);
    }
  }

  /** Takes over records that pops gave up since the last decision: no answer tells of them. */
  takeOverGivenUp({ state, nowUs }: Moment): void {
    for (const row of lettersOf(state)) if (isGivenUp(row)) this.#takeOver(row, nowUs);
  }

  /** The same, but it leaves those for later that the model cannot explain yet. */
  takeOverExplained({ state, nowUs }: Moment): void {
    for (const row of lettersOf(state)) if (isGivenUp(row)) this.#takeOver(row, nowUs, true);
  }

  #takeOver(row: GivenUpRow, nowUs: number, mayWait = false): void {
    const { changes, deadLetters, partitions } = this.#host.expected;
    // A group that was moved back gives the same record up again: its newer row takes the place of the earlier one.
    const known = deadLetters.get(deadLetterKey(row.pid, row.group, row.offset));
    if (known?.stampUs === row.stampUs) return;
    const partition = partitions.get(row.pid);
    ensure(partition !== undefined, `a dead letter belongs to a partition: pid ${row.pid}`);
    const cursors = this.#host.positions.candidates(partition, row.group, row.stampUs);
    const conflation = partition.queue.subscriptions.get(row.group)?.conflation === true;
    const after = givenUp(cursors, row, conflation, row.stampUs);
    if (mayWait && after.length === 0) return;
    ensure(
      after.length > 0,
      `${row.group} may not give up offset ${row.offset} of pid ${row.pid} at ${row.stampUs}: "${row.error}" with ${JSON.stringify(cursors)}, now ${nowUs}`,
    );
    changes.set(partition.cursors, row.group, distinct(after));
    this.filed(partition, row.group, row, row.stampUs);
    this.counts.givenUp++;
  }

  replayDecided(moment: Moment, row: DeadLetterView, target: ReplayTarget, outcome: ReplayOutcome): void {
    this.#host.begin(moment, new Set(target.toAllGroups && target.queue !== null ? [target.queue] : []));
    const { deadLetters, partitions } = this.#host.expected;
    const key = deadLetterKey(row.pid, row.group, row.offset);
    // A row that was filed after the last decision has left the state already.
    const filed = { ...row, stampUs: row.failedAtUs };
    if (outcome.result !== 'gone' && isGivenUp(filed)) this.#takeOver(filed, moment.nowUs);
    const isThere = deadLetters.get(key)?.stampUs === row.failedAtUs;
    ensure(isThere === (outcome.result !== 'gone'), `a dead letter is gone exactly when it was removed: ${key}`);
    if (outcome.result === 'gone') return;
    const partition = partitions.get(row.pid);
    const record = partition?.records[row.offset];
    ensure(partition !== undefined && record !== undefined, `a dead letter is of a record: ${key}`);
    if (!target.toAllGroups) {
      this.#givenBack(moment, partition, record, row.group, outcome);
      return;
    }
    const item = {
      queue: target.queue ?? row.queue,
      partition: target.partition ?? row.partition,
      id: `dlq:${row.id}`,
      payload: record.payload,
    };
    if (outcome.result === 'refused') {
      if (outcome.refusal.code === 'queue_full') this.#host.pushes.refused([item]);
      return;
    }
    ensure(outcome.queue === item.queue && outcome.partition === item.partition, `a replay goes where it was sent`);
    ensure(outcome.originalTransactionId === record.id && outcome.group === row.group, `a replay names its origin`);
    const parts = { stampUs: 0, number: 0, index: 0 };
    const bytes = new TextEncoder().encode(outcome.messageId);
    ensure(parseId(moment.state.identity, bytes, 0, bytes.length, parts), 'a replay answers a message id');
    const status = outcome.result === 'moved' ? itemStatus.queued : itemStatus.duplicate;
    const { stampUs, number: pid, index } = parts;
    this.#host.pushes.decided(moment, [item], [{ status, offset: outcome.offset, pid, stampUs, index, dueUs: 0 }]);
    if (outcome.result === 'moved') {
      this.#forget(key);
      this.counts.replayed++;
    }
  }

  /** A dead letter went back to the group that had given it up, or the group is gone. */
  #givenBack(
    { nowUs }: Moment,
    partition: ExpectedPartition,
    record: ExpectedRecord,
    group: string,
    outcome: ReplayOutcome,
  ): void {
    const { queue, logStart } = partition;
    const { offset, id, messageId, stampUs } = record;
    const key = deadLetterKey(partition.pid, group, offset);
    if (outcome.result !== 'moved') {
      const isKnown = queue.subscriptions.has(group);
      ensure(outcome.result === 'refused' && !isKnown, `${group} gets its dead letter ${key} back`);
      return;
    }
    ensure(
      outcome.offset === offset && outcome.transactionId === id && outcome.messageId === messageId,
      `a dead letter comes back as itself: ${key}`,
    );
    const letter = { from: offset, to: offset, isLetter: true };
    const begun = startUnregistered(partition, group);
    const candidates = [...begun, ...this.#host.positions.candidates(partition, group, nowUs)];
    const next = candidates.flatMap((cursor) => {
      const isBehind = offset > Math.max(cursor.committed, logStart - 1) && !queue.isExpired(stampUs, nowUs);
      const range = cursor.again.find(({ from, to }) => offset >= from && offset <= to);
      const again = inOrder([...cursor.again, letter], cursor.isAgain);
      const withLetter = { ...cursor, again, changedAtUs: nowUs };
      if (isBehind) return [cursor];
      if (range === undefined) return [withLetter];
      // The range may have passed over the record without a reply.
      return offset < firstLeft(partition, range, nowUs) ? [cursor, withLetter] : [cursor];
    });
    this.#host.expected.changes.set(partition.cursors, group, distinct(next));
    this.#forget(key);
    this.counts.givenBack++;
  }

  /** An operator deleted all dead letters for which `isMeant` holds, and no other. */
  deleted(
    moment: Moment,
    isMeant: (row: ExpectedDeadLetter, transactionId: string) => boolean,
    deletedCount: number,
  ): void {
    this.#host.begin(moment);
    const { deadLetters, partitions } = this.#host.expected;
    let count = 0;
    for (const [key, row] of [...deadLetters]) {
      const record = partitions.get(row.pid)?.records[row.offset];
      if (!isMeant(row, record?.id ?? '')) continue;
      this.#forget(key);
      count++;
    }
    ensure(count === deletedCount, `${count} dead letters are deleted, not ${deletedCount}`);
  }

  /** `isWhole`: no other client is at work, so the page must be exactly what is expected. */
  read(queue: string | null, group: string | null, page: DeadLetterPage, isWhole: boolean): void {
    const { deadLetters, partitions } = this.#host.expected;
    for (const row of page.rows) {
      const expected = deadLetters.get(deadLetterKey(row.pid, row.group, row.offset));
      // Since the page was made, the dead letter may have gone back or been deleted, with its queue or alone. Records that
      // a pop gives up are taken over with the next decision.
      if (expected?.stampUs !== row.failedAtUs) {
        const wasThere = this.#gone.has(filingText(row.pid, row.group, row.offset, row.failedAtUs));
        ensure(
          !isWhole && (!partitions.has(row.pid) || wasThere || isGivenUp(row)),
          `a dead letter was filed by somebody: ${JSON.stringify(row)}`,
        );
        continue;
      }
      const record = partitions.get(row.pid)?.records[row.offset];
      ensure(
        record !== undefined && new TextDecoder().decode(row.payload) === record.payload,
        `a dead letter shows the payload that was pushed: pid ${row.pid} offset ${row.offset}`,
      );
      ensure(
        row.transactionId === record.id && row.messageId === record.messageId && row.error === expected.error,
        `a dead letter shows ids and error: ${JSON.stringify(row)}`,
      );
      ensure(
        row.retryCount === expected.retryCount,
        `a dead letter shows ${expected.retryCount} retries, not ${row.retryCount}`,
      );
    }
    if (!isWhole) return;
    const count = [...deadLetters.values()].filter(
      (row) => (queue === null || row.queue === queue) && (group === null || row.group === group),
    ).length;
    ensure(
      page.total === count && page.rows.length === Math.min(count, page.rows.length),
      `${count} dead letters exist, not ${page.total}`,
    );
  }

  /** Compares the dead letters of the state with the expected ones, field by field. */
  compare(state: BrokerState): void {
    const { deadLetters } = this.#host.expected;
    const rows = lettersOf(state);
    ensure(rows.length === deadLetters.size, `${deadLetters.size} dead letters exist, not ${rows.length}`);
    for (const { pid, group, offset, error, stampUs, retryCount } of rows) {
      const expected = deadLetters.get(deadLetterKey(pid, group, offset));
      ensure(
        expected !== undefined &&
          expected.error === error &&
          expected.stampUs === stampUs &&
          expected.retryCount === retryCount,
        `the dead letter of pid ${pid} at ${offset} for ${group} is as it was filed`,
      );
    }
  }
}

/** Names one filing of a dead letter. */
function filingText(pid: number, group: string, offset: number, stampUs: number): string {
  return `${deadLetterKey(pid, group, offset)} ${stampUs}`;
}
