/** Polls that wait, by table and partition. */
import type { Operation } from '../loop/operations.ts';
import { ParkedRequests, type Wait } from '../loop/parked.ts';

export interface WaitingPoll extends Operation {
  readonly table: number;
  readonly partition: number;
}

type PollWait = Wait<WaitingPoll>;

export class PollWaiters extends ParkedRequests<WaitingPoll> {
  readonly #byTable = new Map<number, Map<number, Set<PollWait>>>();

  override add(wait: PollWait): void {
    super.add(wait);
    const { table, partition } = wait.request;
    let partitions = this.#byTable.get(table);
    if (partitions === undefined) {
      partitions = new Map();
      this.#byTable.set(table, partitions);
    }
    const waiting = partitions.get(partition);
    if (waiting === undefined) partitions.set(partition, new Set([wait]));
    else waiting.add(wait);
  }

  override remove(wait: PollWait): void {
    super.remove(wait);
    const { table, partition } = wait.request;
    const partitions = this.#byTable.get(table);
    const waiting = partitions?.get(partition);
    waiting?.delete(wait);
    if (waiting?.size === 0) partitions?.delete(partition);
    if (partitions?.size === 0) this.#byTable.delete(table);
  }

  /** Wakes the polls of partitions that messages came into. */
  wake(table: number, partitions: Iterable<number>): void {
    if (this.count === 0) return;
    const waiting = this.#byTable.get(table);
    if (waiting === undefined) return;
    for (const partition of new Set(partitions)) for (const wait of [...(waiting.get(partition) ?? [])]) wait.wake();
  }

  /** Wakes all polls of a table that was changed. */
  wakeTable(table: number): void {
    this.wake(table, [...(this.#byTable.get(table)?.keys() ?? [])]);
  }
}
