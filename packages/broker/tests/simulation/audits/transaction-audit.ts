/**
 * Transactions: what was committed is audited as an ack and a push of the same moment, so that both survive a crash or neither
 * does; what was rolled back has a reason, and changes nothing of what is expected.
 */
import { type AckOutcome, itemStatus, type RolledBack } from '../../../src/core/mod.ts';
import type { ExpectedBroker } from '../expected/expected-broker.ts';
import type { AckAudit, AckedItem } from './ack-audit.ts';
import type { DedupWindow } from './dedup-window.ts';
import type { GroupAudit, OpenSeek } from './group-audit.ts';
import type { Begin, Moment } from './moment.ts';
import type { PushAudit, PushedItem, PushedResult } from './push-audit.ts';
import { ensure } from './violation.ts';

/** The queue to which all transactions push, and in which they set positions. */
export const resultsQueue = 'results';

export interface AskedTransaction {
  readonly group: string;
  readonly acked: readonly AckedItem[];
  readonly pushed: readonly PushedItem[];
}

export interface TransactionAuditHost {
  readonly expected: ExpectedBroker;
  readonly dedup: DedupWindow;
  readonly acks: AckAudit;
  readonly pushes: PushAudit;
  readonly groups: GroupAudit;
  readonly begin: Begin;
}

export class TransactionAudit {
  readonly #host: TransactionAuditHost;
  readonly counts = { committed: 0, rolledBack: 0, doneBefore: 0 };

  constructor(host: TransactionAuditHost) {
    this.#host = host;
  }

  committed(
    moment: Moment,
    { group, acked, pushed }: AskedTransaction,
    outcome: AckOutcome,
    results: readonly PushedResult[],
  ): void {
    const { acks, pushes, begin } = this.#host;
    begin(moment, new Set(pushed.map(({ queue }) => queue)));
    ensure(
      outcome.errors.subarray(0, outcome.count).every((error) => error === 0),
      'a transaction is committed only when each of its acks is accepted',
    );
    ensure(
      results.every(({ status, stampUs }) => status === itemStatus.queued || stampUs === moment.nowUs),
      `a transaction is committed only when nothing it pushes is known: ${JSON.stringify(results)}`,
    );
    acks.decided(moment, group, acked, outcome);
    pushes.decided(moment, pushed, results);
    this.counts.committed++;
  }

  /** A position of the transaction that was committed at this moment. It creates a missing partition, under `newestPid`. */
  moved(moment: Moment, seek: OpenSeek, newestPid: number): void {
    const { queue: name, partition } = seek.request;
    const queue = this.#host.expected.queues.get(name);
    ensure(queue !== undefined, `a position in the unknown queue ${name} is refused`);
    if (!queue.partitions.has(partition ?? '')) this.#host.pushes.newPartition(queue, partition ?? '', newestPid);
    this.#host.groups.seekDecided(moment, seek, { missing: null, partitions: 1, messages: 0, skipped: 0 });
  }

  rolledBack(moment: Moment, { group, acked, pushed }: AskedTransaction, why: RolledBack): void {
    const { acks, begin, expected } = this.#host;
    begin(moment);
    if (why.reason === 'queue_not_found') {
      ensure(!expected.queues.has(resultsQueue), `the queue ${resultsQueue} is there`);
    } else if (why.reason === 'rejected_ack') {
      ensure(
        acks.mayRefuse(moment, group, acked, why.item, why.error),
        `nothing is wrong with ack ${why.item} of ${JSON.stringify(acked)}, refused with error ${why.error}`,
      );
    } else {
      ensure(why.reason === 'duplicate', `nobody asked for what is refused as ${why.reason}`);
      const offset = this.#knownOffset(moment, pushed[why.item]);
      ensure(offset === why.offset, `${JSON.stringify(pushed[why.item])} is known at ${offset}, not at ${why.offset}`);
    }
    if (why.reason === 'duplicate') {
      const arePushed = pushed.every((item) => this.#knownOffset(moment, item) !== undefined);
      ensure(why.wasPushed === arePushed, `all messages are stored: ${arePushed}, not ${why.wasPushed}`);
    }
    if (why.wasDone) {
      ensure(
        pushed.every((item) => this.#knownOffset(moment, item) !== undefined) && acks.maySettled(moment, group, acked),
        `a transaction that was done has all its messages stored and settled: ${JSON.stringify([acked, pushed])}`,
      );
      this.counts.doneBefore++;
    }
    this.counts.rolledBack++;
  }

  #knownOffset({ nowUs }: Moment, { queue, partition: name, id }: PushedItem): number | undefined {
    const partition = this.#host.expected.queues.get(queue)?.partitions.get(name);
    return partition === undefined ? undefined : this.#host.dedup.original(partition, id, nowUs)?.offset;
  }
}
