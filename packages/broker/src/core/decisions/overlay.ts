/**
 * Planned changes of a command with several operations. Each operation is planned on the state as the earlier
 * operations will leave it, before any of them has written anything. A command with a single operation needs no
 * overlay.
 */
import { CursorRecord } from '../record-kinds.ts';
import type { BrokerState } from '../state/broker-state.ts';
import { asStored } from '../state/cursor-table.ts';
import { defaultGroup, type PendingChange, type Subscription } from '../state/queue.ts';
import { PlannedKeys } from './kv.ts';
import { leaveRevisit } from './revisit.ts';
import type { Move, PassReason } from './write-cursor.ts';

/** A cursor after the planned operations. */
export interface PlannedCursor {
  /** The future contents of its row. */
  readonly record: CursorRecord;
  /** Last offset of the group's next revisit that will be settled; −1 = none. */
  readonly settledAgain: number;
}

export class Overlay {
  readonly cursors = new Map<number, PlannedCursor>();
  readonly pending = new Map<Subscription, PendingChange>();
  /** Messages that planned acks settle, by cursor row. Only of queues with accounts. */
  readonly settledByRow = new Map<number, number>();
  readonly #newPartitions = new Set<string>();
  /** Number of positions that registered groups get in these partitions. */
  newPositions = 0;
  /** Number of planned acknowledgement calls. */
  ackCalls = 0;
  /** Number of dead letters that planned operations file; also the index of the next one. */
  deadLetters = 0;
  /** The ranges that planned acks pass, by cursor row. The offsets are inclusive. */
  readonly #passed = new Map<number, { from: number; to: number; reason: PassReason }[]>();
  readonly keys = new PlannedKeys();
  /** An ack that is repeated after it released its lease is a success, as it is outside of a transaction. */
  acceptsRepeats = false;

  /**
   * Notes that an operation will make a partition, if no earlier one does. `nameHash`: the keyed hash of its name;
   * `registrations`: the registered groups of the queue.
   */
  makePartition(queueName: string, nameHash: number, registrations: number): void {
    const before = this.#newPartitions.size;
    this.#newPartitions.add(`${nameHash >>> 0} ${queueName}`);
    if (this.#newPartitions.size > before) this.newPositions += registrations;
  }

  /** Number of partitions that planned operations make. */
  get newPartitions(): number {
    return this.#newPartitions.size;
  }

  /** The planned state of a cursor row; undefined when no planned operation changes it. */
  cursor(row: number): PlannedCursor | undefined {
    return this.cursors.get(row);
  }

  notePassed(row: number, { start, count, lasts, reasons }: Move): void {
    const ranges = this.#passed.get(row) ?? [];
    this.#passed.set(row, ranges);
    for (let i = 0; i < count; i++)
      ranges.push({ from: (i === 0 ? start : lasts[i - 1]) + 1, to: lasts[i], reason: reasons[i] });
  }

  /** Why planned acks pass the message; undefined when they do not. */
  reasonOf(row: number, offset: number): PassReason | undefined {
    return this.#passed.get(row)?.findLast(({ from, to }) => from <= offset && offset <= to)?.reason;
  }

  /** True when a planned ack of the default group ends the unfinished job at this offset. */
  endsJob(state: BrokerState, slot: number, offset: number): boolean {
    const { cursors, partitions } = state;
    const group = state.queueOfSlot(slot).subscription(defaultGroup);
    const row = cursors.find(partitions.firstCursor[slot], group?.number ?? 0);
    const planned = this.cursors.get(row);
    if (planned === undefined) return false;
    return offset === planned.settledAgain || (offset > cursors.committed[row] && offset <= planned.record.committed);
  }

  /** Notes that an operation will pass `written` to `writeCursor`. The row must exist. `nowUs`: the command's stamp. */
  writeCursor(state: BrokerState, row: number, written: CursorRecord, nowUs: number): void {
    const { pid, subscription: number } = written;
    const earlier = this.cursors.get(row);
    const before = earlier?.record ?? state.cursors.read(row, pid, asItWas);
    const record = Object.assign(new CursorRecord(), written);
    let settledAgain = earlier?.settledAgain ?? -1;
    let settled = 0;
    if (record.revisits) {
      const from = Math.max(state.revisits.fromOf(state.revisits.next(number, pid)), settledAgain + 1);
      settled = Math.max(0, record.committed - from + 1);
      settledAgain = record.committed;
      leaveRevisit(state, record);
    }
    this.cursors.set(row, { record: asStored(record), settledAgain });
    const gone = state.partitions.logStart[state.cursors.slot[row]] - 1;
    settled += Math.max(record.committed, gone) - Math.max(before.committed, gone);
    const leases = (isLeased(record, nowUs) ? 1 : 0) - (isLeased(before, nowUs) ? 1 : 0);
    const subscription = state.subscriptions.get(number) as Subscription;
    if (subscription.queue.accountSeparator !== '')
      this.settledByRow.set(row, settled + (this.settledByRow.get(row) ?? 0));
    const sum = this.pending.get(subscription);
    this.pending.set(subscription, {
      settled: settled + (sum?.settled ?? 0),
      consumed: written.consumed + (sum?.consumed ?? 0),
      leases: leases + (sum?.leases ?? 0),
    });
  }
}

/** A cursor before the planned operations. Reused. */
const asItWas = new CursorRecord();

function isLeased({ leaseStamp, expiresAtUs }: CursorRecord, nowUs: number): boolean {
  return leaseStamp !== 0 && expiresAtUs >= nowUs;
}
