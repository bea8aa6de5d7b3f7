/**
 * A budget of a limited resource, shared by many callers. Shares are granted in the order of the requests, so large
 * requests get their turn. A request for more than the whole budget is granted when no share is in use.
 */
import { LinkedList, ListNode } from './linked-list.ts';

/** The part of a scheduler that Room uses: `after` runs a task later, and returns a function that cancels the task. */
interface Timer {
  after(delayMs: number, task: () => void): () => void;
}

class Waiting extends ListNode<Waiting> {
  readonly amount: number;
  readonly enter: () => void;

  constructor(amount: number, enter: () => void) {
    super();
    this.amount = amount;
    this.enter = enter;
  }
}

export class Room {
  readonly #size: number;
  #used = 0;
  readonly #waiting = new LinkedList<Waiting>();

  constructor(size: number) {
    this.#size = size;
  }

  /** Resolves when the share is granted. The caller must return it with `give`. */
  async take(amount: number): Promise<void> {
    if (!this.#takeNow(amount)) await new Promise<void>((enter) => this.#waiting.add(new Waiting(amount, enter)));
  }

  /** Like `take`, but waits at most `waitMs` milliseconds; false = no share was granted. */
  async takeWithin(amount: number, waitMs: number, scheduler: Timer): Promise<boolean> {
    if (this.#takeNow(amount)) return true;
    return new Promise<boolean>((resolve) => {
      const cancel = scheduler.after(waitMs, () => {
        this.#waiting.remove(waiting);
        // The requests behind this one may need less.
        this.#letIn();
        resolve(false);
      });
      const waiting = new Waiting(amount, () => {
        cancel();
        resolve(true);
      });
      this.#waiting.add(waiting);
    });
  }

  give(amount: number): void {
    this.#used -= amount;
    this.#letIn();
  }

  #takeNow(amount: number): boolean {
    if (this.#waiting.oldest !== null || !this.#fits(amount)) return false;
    this.#used += amount;
    return true;
  }

  #letIn(): void {
    for (let first = this.#waiting.oldest; first !== null && this.#fits(first.amount); first = this.#waiting.oldest) {
      this.#waiting.remove(first);
      this.#used += first.amount;
      first.enter();
    }
  }

  #fits(amount: number): boolean {
    return this.#used === 0 || this.#used + amount <= this.#size;
  }
}
