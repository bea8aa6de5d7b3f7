/** Groups whose pops wait until a hold of the whole group ends, such as its rate limit. */
import type { Subscription } from '../state/queue.ts';

export class GroupWakeups {
  readonly #at = new Map<Subscription, number>();
  /** The earliest wake-up; Infinity when there is none. */
  nextUs = Number.POSITIVE_INFINITY;

  set(subscription: Subscription, atUs: number): void {
    this.#at.set(subscription, atUs);
    this.nextUs = Math.min(this.nextUs, atUs);
  }

  delete(subscription: Subscription): void {
    this.#at.delete(subscription);
  }

  /** Removes and returns the groups whose time has come. */
  take(nowUs: number): Subscription[] {
    const due: Subscription[] = [];
    this.nextUs = Number.POSITIVE_INFINITY;
    for (const [subscription, atUs] of this.#at) {
      if (atUs <= nowUs) due.push(subscription);
      else this.nextUs = Math.min(this.nextUs, atUs);
    }
    for (const subscription of due) this.#at.delete(subscription);
    return due;
  }
}
