/** The broker's state, live or recovered: its partitions, cursors and counters against the expected ones, field by field. */
import { type BrokerState, cursorBit, defaultTenant, type Queue } from '../../../src/core/mod.ts';
import { firstLeft } from '../expected/expected-again.ts';
import type { ExpectedBroker } from '../expected/expected-broker.ts';
import {
  distinct,
  type ExpectedAgain,
  type ExpectedCursor,
  type ExpectedPartition,
} from '../expected/expected-state.ts';
import type { Positions } from './positions.ts';
import { ensure } from './violation.ts';

/** The queue of this name in the broker's state. */
export function queueIn({ queues }: BrokerState, name: string): Queue | undefined {
  return queues.get(defaultTenant, name);
}

export interface StateAuditHost {
  readonly expected: ExpectedBroker;
  readonly positions: Positions;
  /** True while an open seek may make or move the group's cursor. */
  isSought(partition: ExpectedPartition, group: string): boolean;
}

export class StateAudit {
  readonly #host: StateAuditHost;

  constructor(host: StateAuditHost) {
    this.#host = host;
  }

  /** `nowUs`: expired records may have been passed over up to then. */
  comparePartitions(state: BrokerState, nowUs: number): void {
    const { partitions } = this.#host.expected;
    const others = state.tenants
      .all()
      .reduce((sum, tenant) => sum + tenant.partitions, -state.tenants.default.partitions);
    const count = state.partitions.count - others;
    ensure(count === partitions.size, `${partitions.size} partitions exist, not ${count}`);
    for (const partition of partitions.values()) {
      this.#comparePartition(state, partition);
      this.#compareCursors(state, partition, nowUs);
    }
  }

  #comparePartition(state: BrokerState, partition: ExpectedPartition): void {
    const place = placeOf(partition);
    const { partitions } = state;
    const slot = partitions.findPid(partition.pid);
    ensure(slot >= 0, `${place} (pid ${partition.pid}) exists`);
    ensure(
      partitions.nextOffset[slot] === partition.last + 1,
      `${place} ends with ${partition.last}, not ${partitions.nextOffset[slot] - 1}`,
    );
    ensure(
      partitions.lastStampUs[slot] === partition.newestStampUs,
      `${place} was written at ${partition.newestStampUs}`,
    );
    ensure(state.pausedPartitions.has(partition.pid) === partition.isPaused, `${place} is paused when it was`);
  }

  #compareCursors(state: BrokerState, partition: ExpectedPartition, nowUs: number): void {
    const { positions, expected } = this.#host;
    const { partitions, cursors } = state;
    const place = placeOf(partition);
    const seen = new Set<string>();
    const first = partitions.firstCursor[partitions.findPid(partition.pid)];
    for (let row = first; row >= 0; row = cursors.nextOfSlot[row]) {
      const group = state.subscriptions.get(cursors.subscription[row])?.group;
      // Rows of deleted groups are given back by and by.
      if (group === undefined) continue;
      ensure(!seen.has(group), `a group has one cursor in ${place}`);
      seen.add(group);
      if ((cursors.flags[row] & cursorBit.placed) === 0) continue;
      const text = textOfRow(state, row);
      const candidates = positions.candidates(partition, group, nowUs);
      const again = againOf(state, cursors.subscription[row], partition.pid);
      const matching = candidates
        .filter((cursor) => textOf(cursor) === text && isSameAgain(partition, cursor.again, again, nowUs))
        .map((cursor) => ({ ...cursor, again: again.map((each, i) => ({ ...cursor.again[i], ...each })) }));
      ensure(
        matching.length > 0,
        `${group} is in ${place} at ${text} and gets ${JSON.stringify(again)} again, expected ${[
          ...new Set(candidates.map((cursor) => `${textOf(cursor)} ${JSON.stringify(cursor.again)}`)),
        ].join(' or ')}`,
      );
      // The state settles which of the candidates is right.
      const isKnown = partition.cursors.has(group) || this.#host.isSought(partition, group);
      if (isKnown) expected.changes.set(partition.cursors, group, distinct(matching));
    }
    for (const [group, candidates] of partition.cursors) {
      ensure(seen.has(group), `${group} has a cursor in ${place}: ${textOf(candidates[0])}`);
    }
  }
}

function placeOf({ queue, name }: ExpectedPartition): string {
  return `${queue.name}/${name}`;
}

/** A cursor row of the state, as `textOf` gives an expected cursor. */
function textOfRow({ cursors }: BrokerState, row: number): string {
  const claim = cursors.claim[row];
  const isLeased = claim >= 0 && cursors.leaseStamp[claim] !== 0;
  const lease = isLeased
    ? { stampUs: cursors.leaseStamp[claim], end: cursors.leaseEnd[claim], expiresAtUs: cursors.expiresAtUs[claim] }
    : null;
  return JSON.stringify({
    committed: cursors.committed[row],
    lease,
    retryCount: claim < 0 ? 0 : cursors.retryCount[claim],
    attempt: claim < 0 ? 0 : cursors.attemptCount[claim],
    lost: claim < 0 ? 0 : cursors.lostCount[claim],
    alone: claim < 0 ? -1 : cursors.aloneThrough[claim],
  });
}

/** The fields of a cursor that a state shows. */
function textOf({ committed, lease, retryCount, attemptCount, lostCount, aloneThrough }: ExpectedCursor): string {
  return JSON.stringify({
    committed,
    lease: lease === null ? null : { stampUs: lease.stampUs, end: lease.end, expiresAtUs: lease.expiresAtUs },
    retryCount,
    attempt: attemptCount,
    lost: lostCount,
    alone: aloneThrough,
  });
}

/** Records that a group gets again in a partition, as the state has them. */
function againOf({ revisits }: BrokerState, subscription: number, pid: number): ExpectedAgain[] {
  const again: ExpectedAgain[] = [];
  for (const row of revisits.all()) {
    if (revisits.subscriptionOf(row) !== subscription || revisits.pidOf(row) !== pid) continue;
    again.push({ from: revisits.fromOf(row), to: revisits.toOf(row), isLetter: revisits.isLetter(row) });
  }
  return again;
}

/** True when both are the same; the actual ranges may have passed over records at their start. */
function isSameAgain(
  partition: ExpectedPartition,
  expected: readonly ExpectedAgain[],
  actual: readonly ExpectedAgain[],
  nowUs: number,
): boolean {
  return (
    expected.length === actual.length &&
    expected.every((each, i) => {
      const { from, to, isLetter } = actual[i];
      const isOfIt = from >= each.from && from <= firstLeft(partition, each, nowUs);
      return isOfIt && to === each.to && isLetter === each.isLetter;
    })
  );
}

/** Compares the counters that the broker keeps with a new count of its tables. Returns the first difference, or null. */
export function miscount(state: BrokerState): string | null {
  const { partitions, cursors } = state;
  for (const tenant of state.tenants.all()) {
    const queues = [...state.queues.of(tenant.number).values()];
    const sum = (of: (queue: Queue) => number): number => queues.reduce((total, queue) => total + of(queue), 0);
    const messages = sum(({ retainedRecords }) => retainedRecords);
    if (tenant.messages !== messages)
      return `the tenant ${tenant.name} has ${messages} messages, not ${tenant.messages}`;
    const held = sum(({ slotCount }) => slotCount);
    if (tenant.partitions !== held) return `the tenant ${tenant.name} has ${held} partitions, not ${tenant.partitions}`;
  }
  for (const queue of state.queues.values()) {
    let records = 0;
    let bytes = 0;
    const pending = new Map<number, number>();
    const placedRecords = new Map<number, number>();
    for (let i = 0; i < queue.slotCount; i++) {
      const slot = queue.slots[i];
      if (i > 0 && partitions.pid[slot] <= partitions.pid[queue.slots[i - 1]])
        return `${queue.name} lists its partitions out of order`;
      const kept = partitions.nextOffset[slot] - partitions.logStart[slot];
      if (kept === 0 && partitions.retainedBytes[slot] !== 0)
        return `an empty partition of ${queue.name} retains bytes`;
      records += kept;
      bytes += partitions.retainedBytes[slot];
      for (let row = partitions.firstCursor[slot]; row >= 0; row = cursors.nextOfSlot[row]) {
        if ((cursors.flags[row] & 1) === 0) continue;
        const subscription = cursors.subscription[row];
        const left = partitions.nextOffset[slot] - 1 - Math.max(cursors.committed[row], partitions.logStart[slot] - 1);
        pending.set(subscription, (pending.get(subscription) ?? 0) + left);
        placedRecords.set(subscription, (placedRecords.get(subscription) ?? 0) + kept);
      }
    }
    if (queue.retainedRecords !== records)
      return `${queue.name} retains ${records} records, not ${queue.retainedRecords}`;
    if (queue.retainedBytes !== bytes) return `${queue.name} retains ${bytes} bytes, not ${queue.retainedBytes}`;
    for (const { number, group, placedPending, placedRecords: placed } of queue.subscriptions) {
      if (placedPending !== (pending.get(number) ?? 0)) {
        return `${group} has ${pending.get(number) ?? 0} records to do in ${queue.name}, not ${placedPending}`;
      }
      if (placed !== (placedRecords.get(number) ?? 0)) {
        return `${group} is placed before ${placedRecords.get(number) ?? 0} records of ${queue.name}, not ${placed}`;
      }
    }
  }
  return null;
}
