/** What one pop has claimed so far, and what room it has left. */
import { limits } from '@lanemq/protocol';
import { assert } from '../assert.ts';
import type { DeliveredRun, GivenUp, PopNotes } from './outcomes.ts';
import type { MissingRow } from './pop-command.ts';

/** Partitions without a deliverable message that one decision checks at most. */
const partitionsPassedMax = 5000;

export class PopResponse {
  readonly runs: DeliveredRun[] = [];
  /** As in `PopDecision`. */
  readonly missing: MissingRow[] = [];
  unfinished = false;
  isLimited = false;
  /** As in `PopNotes`. */
  readonly givenUp: GivenUp[] = [];
  passedOver: PopNotes['passedOver'] = null;
  leftOut: PopNotes['leftOut'] = null;
  expiredIn: PopNotes['expiredIn'];
  /** Length of the shortest lease; 0 = none. */
  leaseUs = 0;
  /** A message that must be alone in its response was left to the next pop. */
  hasLeftSuspect = false;
  mayCrashWorker = false;
  accountSeparator = '';
  deadLetters = 0;
  messagesLeft: number;
  bytesLeft: number = limits.popBytesMax;
  #partitionsPassed = 0;

  constructor(batch: number) {
    this.messagesLeft = batch;
  }

  get notes(): PopNotes | null {
    const { givenUp, passedOver, leftOut, expiredIn } = this;
    const isNothing = givenUp.length === 0 && passedOver === null && leftOut === null && expiredIn === undefined;
    return isNothing ? null : { givenUp, passedOver, leftOut, ...(expiredIn && { expiredIn }) };
  }

  hasRoom(runsMax: number, missingMax: number): boolean {
    return this.runs.length < runsMax && this.missing.length < missingMax && this.messagesLeft > 0;
  }

  limitTo(messages: number): void {
    this.messagesLeft = Math.min(this.messagesLeft, messages);
  }

  add(run: DeliveredRun, count: number): void {
    assert(count > 0 && count <= this.messagesLeft, 'a response has no more messages than its pop asked for');
    this.runs.push(run);
    this.messagesLeft -= count;
  }

  /** Counts a partition that gave no message. Those do not fill the response, so they need a limit of their own. */
  passPartition(): void {
    if (++this.#partitionsPassed >= partitionsPassedMax) this.unfinished = true;
  }
}
