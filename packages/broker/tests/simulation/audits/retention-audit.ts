/** Retention: records and partitions that the broker removes by itself, with no answer to anybody. */
import type { BrokerState } from '../../../src/core/mod.ts';
import { firstLeft } from '../expected/expected-again.ts';
import type { ExpectedBroker } from '../expected/expected-broker.ts';
import { mayBeCleaned, trimObjection } from '../expected/expected-retention.ts';
import type { ExpectedCursor, ExpectedPartition, ExpiryTimes } from '../expected/expected-state.ts';
import type { Positions } from './positions.ts';
import { queueIn } from './state-audit.ts';
import { ensure } from './violation.ts';

export interface RetentionAuditHost {
  readonly expected: ExpectedBroker;
  readonly positions: Positions;
  readonly expiryTimes: ExpiryTimes;
  /** Age at which an empty partition may be removed, microseconds; 0 = never. */
  readonly cleanupUs: number;
}

export class RetentionAudit {
  readonly #host: RetentionAuditHost;
  readonly counts = {
    /** Records. */
    removed: 0,
    /** Partitions. */
    cleaned: 0,
  };

  constructor(host: RetentionAuditHost) {
    this.#host = host;
  }

  /** Takes over removals that the state shows, if the rules of retention allow them. */
  takeOverRemovals(state: BrokerState, nowUs: number): void {
    const { changes, partitions } = this.#host.expected;
    for (const partition of partitions.values()) {
      const { queue } = partition;
      if (queueIn(state, queue.name) === undefined) continue;
      const slot = state.partitions.findPid(partition.pid);
      if (slot < 0) {
        this.#cleaned(state, partition, nowUs);
        continue;
      }
      const logStart = state.partitions.logStart[slot];
      if (logStart === partition.logStart) continue;
      const reason = trimObjection(partition, logStart, nowUs, (at, group) =>
        this.#host.positions.candidates(at, group, nowUs).map((cursor) => consumedThrough(at, cursor, nowUs)),
      );
      ensure(reason === null, `${placeOf(partition)} may not begin at ${logStart} at ${nowUs}: ${reason}`);
      const before = partition.logStart;
      this.counts.removed += logStart - before;
      partition.logStart = logStart;
      changes.did(() => {
        partition.logStart = before;
      });
    }
  }

  #cleaned(state: BrokerState, partition: ExpectedPartition, nowUs: number): void {
    const { expiryTimes, cleanupUs, expected } = this.#host;
    const { changes, partitions, deadLetters } = expected;
    const isAwaited = [...partition.cursors.values()].some((cursors) =>
      cursors.every(({ again }) => again.some(({ isLetter }) => isLetter)),
    );
    const isFiled = isAwaited || [...deadLetters.values()].some(({ pid }) => pid === partition.pid);
    ensure(
      !isFiled && mayBeCleaned(partition, expiryTimes.lastExpiryUs(nowUs), cleanupUs),
      `${placeOf(partition)} exists, at ${nowUs}`,
    );
    for (const [group, cursors] of partition.cursors) {
      const subscription = queueIn(state, partition.queue.name)?.subscription(group);
      const hadPosition = cursors.every(({ memo }) => memo !== null);
      if (subscription === undefined || subscription.number !== partition.queue.subscriptions.get(group)?.number)
        continue;
      const startUs = subscription.registered ? subscription.sinceUs : subscription.positionDroppedUs;
      ensure(
        !hadPosition || startUs <= nowUs,
        `${group} gets the next message of ${placeOf(partition)}, which was deleted`,
      );
    }
    changes.delete(partition.queue.partitions, partition.name);
    changes.delete(partitions, partition.pid);
    this.counts.cleaned++;
  }
}

function placeOf({ queue, name, pid }: ExpectedPartition): string {
  return `${queue.name}/${name} (pid ${pid})`;
}

/** Offset up to which a group has consumed a partition; dead letters that it gets again do not count. */
function consumedThrough(partition: ExpectedPartition, { committed, again }: ExpectedCursor, nowUs: number): number {
  const range = again.find(({ isLetter }) => !isLetter);
  return range === undefined ? committed : Math.min(committed, firstLeft(partition, range, nowUs) - 1);
}
