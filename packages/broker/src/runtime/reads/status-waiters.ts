/** Requests that wait for the final state of a message, by the slot of its partition, or for its push, by name. */
import type { PartitionScope, Queue } from '../../core/mod.ts';
import type { Operation } from '../loop/operations.ts';
import { ParkedRequests, type Wait } from '../loop/parked.ts';

export interface WaitingStatus extends Operation {
  /** Does not change while the request is parked. */
  readonly slot: number;
  /** Where the message is expected, while it is missing. Does not change while the request is parked. */
  readonly awaited: PartitionScope | null;
  /** Called after a progress report or an append to a log in its partition. */
  mayHaveNews(): boolean;
  /** Called in the middle of a state change, so it may only read columns. */
  mayBeFinal(): boolean;
  /** The same holds for this. */
  hasNewEntries(): boolean;
}

type Waits<Key> = Map<Key, Set<Wait<WaitingStatus>>>;

export class StatusWaiters extends ParkedRequests<WaitingStatus> {
  readonly #bySlot: Waits<number> = new Map();
  /** By the name of the queue, then of the partition. A push wakes namesakes of other tenants too, which wait on. */
  readonly #byName = new Map<string, Waits<string>>();
  readonly #partitionName: (slot: number) => string;

  constructor(partitionName: (slot: number) => string) {
    super();
    this.#partitionName = partitionName;
  }

  override add(wait: Wait<WaitingStatus>): void {
    super.add(wait);
    const { slot, awaited } = wait.request;
    if (awaited === null) addTo(this.#bySlot, slot, wait);
    else {
      const partitions: Waits<string> = this.#byName.get(awaited.queue) ?? new Map();
      this.#byName.set(awaited.queue, partitions);
      addTo(partitions, awaited.partition, wait);
    }
  }

  override remove(wait: Wait<WaitingStatus>): void {
    super.remove(wait);
    const { slot, awaited } = wait.request;
    if (awaited === null) removeFrom(this.#bySlot, slot, wait);
    else {
      const partitions = this.#byName.get(awaited.queue) as Waits<string>;
      removeFrom(partitions, awaited.partition, wait);
      if (partitions.size === 0) this.#byName.delete(awaited.queue);
    }
  }

  appended(queue: Queue, slot: number): void {
    const waiting = this.#byName.size === 0 ? undefined : this.#byName.get(queue.name)?.get(this.#partitionName(slot));
    if (waiting !== undefined) for (const wait of [...waiting]) wait.wake();
  }

  progressed(slot: number): void {
    for (const wait of [...(this.#bySlot.get(slot) ?? [])]) if (wait.request.mayHaveNews()) wait.wake();
  }

  slotChanged(slot: number, isRemoved: boolean): void {
    const waiting = this.#bySlot.size === 0 ? undefined : this.#bySlot.get(slot);
    if (waiting === undefined) return;
    for (const wait of [...waiting])
      if (isRemoved || wait.request.mayBeFinal() || wait.request.hasNewEntries()) wait.wake();
  }
}

function addTo<Key>(waits: Waits<Key>, key: Key, wait: Wait<WaitingStatus>): void {
  waits.set(key, (waits.get(key) ?? new Set<Wait<WaitingStatus>>()).add(wait));
}

function removeFrom<Key>(waits: Waits<Key>, key: Key, wait: Wait<WaitingStatus>): void {
  const waiting = waits.get(key);
  waiting?.delete(wait);
  if (waiting?.size === 0) waits.delete(key);
}
