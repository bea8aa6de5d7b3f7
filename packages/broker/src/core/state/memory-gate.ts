/** What decisions ask before they let the state grow. Replay never asks: what was accepted is always applied. */
import type { Refusal } from '../decisions/outcomes.ts';

export interface MemoryGate {
  /**
   * Null = the growth fits. The sizes are upper estimates, for the JavaScript heap and for typed arrays.
   *
   * @param isForConsumer it may use a reserve, so that a backlog can be drained
   */
  admit(heapBytes: number, tableBytes: number, isForConsumer?: boolean): Refusal | null;
  /** Set once the reserve is used up too, by index entries or dead letters: no more messages are stored. */
  readonly exhausted: Refusal | null;
  /** `exhausted`, if the shard's dead letters, of which there are `count`, are a cause of it. */
  exhaustedByDeadLetters(count: number): Refusal | null;
  /** The message of the last refusal, without the name of any queue. */
  readonly detail: string;
  /** Used share of the budget. */
  readonly usedRatio: number;
}

export const unlimitedMemory: MemoryGate = {
  admit: () => null,
  exhausted: null,
  exhaustedByDeadLetters: () => null,
  detail: '',
  usedRatio: 0,
};
