/** Requests that wait for the final state of a message, by the slot of its partition. */
import type { Operation } from '../loop/operations.ts';
import { ParkedRequests, type Wait } from '../loop/parked.ts';

export interface WaitingStatus extends Operation {
  /** Does not change while the request is parked. */
  readonly slot: number;
  readonly followsProgress: boolean;
  /** Called in the middle of a state change, so it may only read columns. */
  mayBeFinal(): boolean;
}

export class StatusWaiters extends ParkedRequests<WaitingStatus> {
  readonly #bySlot = new Map<number, Set<Wait<WaitingStatus>>>();

  override add(wait: Wait<WaitingStatus>): void {
    super.add(wait);
    const { slot } = wait.request;
    this.#bySlot.set(slot, (this.#bySlot.get(slot) ?? new Set<Wait<WaitingStatus>>()).add(wait));
  }

  override remove(wait: Wait<WaitingStatus>): void {
    super.remove(wait);
    const waiting = this.#bySlot.get(wait.request.slot);
    waiting?.delete(wait);
    if (waiting?.size === 0) this.#bySlot.delete(wait.request.slot);
  }

  progressed(slot: number): void {
    for (const wait of [...(this.#bySlot.get(slot) ?? [])]) if (wait.request.followsProgress) wait.wake();
  }

  slotChanged(slot: number, isRemoved: boolean): void {
    const waiting = this.#bySlot.size === 0 ? undefined : this.#bySlot.get(slot);
    if (waiting === undefined) return;
    for (const wait of [...waiting]) if (isRemoved || wait.request.mayBeFinal()) wait.wake();
  }
}
