/**
 * Which frames of a shared log count. A frame counts only if its epoch is that of the newest claim and its number is the next one;
 * a claim counts if its epoch is newer. All brokers skip the others, so all read the same history.
 *
 * The condition with which a frame is appended (its place) is not enough. A sends frames 5, 6 and 7 at once. The claim of B takes the place of
 * 5, which is refused. 6 and 7 then fit behind the claim and are stored: their epoch is old, so they do not count. They take the
 * places of B's first two frames, which are refused; B's third one is stored: its number is not the next one, so it does not count either.
 */
import type { ReadMark } from '../storage/folder/membership.ts';
import { type Frame, frameKind } from './frame.ts';

export class FrameRule {
  place: number;
  epoch: number;
  #number: number;

  constructor({ place, epoch, number }: ReadMark) {
    this.place = place;
    this.epoch = epoch;
    this.#number = number;
  }

  get mark(): ReadMark {
    return { place: this.place, epoch: this.epoch, number: this.#number };
  }

  /** True when the frame at the next place counts. Must be asked for every frame, in order. */
  counts(place: number, { kind, epoch, number }: Pick<Frame, 'kind' | 'epoch' | 'number'>): boolean {
    this.place = place;
    // Whoever proves that entries are lost need not own the log.
    if (kind === frameKind.halt) return true;
    if (kind === frameKind.claim) {
      if (epoch <= this.epoch) return false;
      this.epoch = epoch;
      this.#number = 1;
      return true;
    }
    if (epoch !== this.epoch || number !== this.#number) return false;
    // Behind a release no number is the next one.
    this.#number = kind === frameKind.release ? -1 : number + 1;
    return true;
  }
}
