/** Pops that wait for messages of an ephemeral queue, first come, first served within a group. */

import type { Refusal } from '../../core/mod.ts';
import type { Caller, EphemeralDelivered, EphemeralPopRequest } from '../../engine/mod.ts';
import { LinkedList, ListNode } from '../../platform/base/linked-list.ts';

export class WaitingPop extends ListNode<WaitingPop> {
  readonly caller: Caller;
  readonly request: EphemeralPopRequest;
  readonly answer: (outcome: EphemeralDelivered | Refusal) => void;
  /** Cancels the timer that ends the wait. */
  cancelEnd: () => void = () => undefined;
  /** Cancels the timer for messages that are there, while the pop lingers to get more; null = it does not linger. */
  cancelLinger: (() => void) | null = null;
  /** It has lingered for long enough, and takes what there is. */
  isRipe = false;
  /** At the home of a split queue: the answer if the next round finds nothing; null = it goes on waiting. */
  ifEmpty: EphemeralDelivered | Refusal | null = null;
  /** Messages from the parts are on their way, so nobody else may answer it. */
  isTaking = false;

  constructor(caller: Caller, request: EphemeralPopRequest, answer: (outcome: EphemeralDelivered | Refusal) => void) {
    super();
    this.caller = caller;
    this.request = request;
    this.answer = answer;
  }
}

/** Waiting pops of one group for the same partition, or for any. */
type Line = LinkedList<WaitingPop>;

/** Lines that may stay although nobody waits in them, beside as many as there are others: mostly the same consumers come again. */
const emptyMax = 16;

export class WaitingPops {
  count = 0;
  /** By partition, null = any, and by group. */
  readonly #lines = new Map<string | null, Map<string, Line>>();
  #lineCount = 0;
  #emptyCount = 0;

  add(pop: WaitingPop): void {
    const { partition, group } = pop.request;
    let groups = this.#lines.get(partition);
    if (groups === undefined) {
      groups = new Map();
      this.#lines.set(partition, groups);
    }
    let line = groups.get(group);
    if (line === undefined) {
      line = new LinkedList();
      groups.set(group, line);
      this.#lineCount++;
    } else if (line.size === 0) this.#emptyCount--;
    line.add(pop);
    this.count++;
  }

  /** Ends the wait of a pop, without an answer. False when it does not wait. */
  remove(pop: WaitingPop): boolean {
    const { partition, group } = pop.request;
    const line = this.#lines.get(partition)?.get(group);
    if (line === undefined || !line.remove(pop)) return false;
    pop.cancelEnd();
    pop.cancelLinger?.();
    this.count--;
    if (line.size === 0) {
      this.#emptyCount++;
      if (2 * this.#emptyCount > this.#lineCount + emptyMax) this.#forgetEmpty();
    }
    return true;
  }

  #forgetEmpty(): void {
    for (const [partition, groups] of this.#lines) {
      for (const [group, line] of groups) if (line.size === 0) groups.delete(group);
      if (groups.size === 0) this.#lines.delete(partition);
    }
    this.#lineCount -= this.#emptyCount;
    this.#emptyCount = 0;
  }

  /** The lines that a message of the partition concerns; null = all lines. */
  linesFor(partition: string | null): Line[] {
    if (partition === null) return [...this.#lines.values()].flatMap((groups) => [...groups.values()]);
    return [...(this.#lines.get(partition)?.values() ?? []), ...(this.#lines.get(null)?.values() ?? [])];
  }

  ofAnyPartition(): WaitingPop[] {
    return [...(this.#lines.get(null)?.values() ?? [])].flatMap((line) => [...line]);
  }

  all(): WaitingPop[] {
    return this.linesFor(null).flatMap((line) => [...line]);
  }
}
