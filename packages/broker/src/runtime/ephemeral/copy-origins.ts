/**
 * The home of a split queue numbers its copies like its own messages, but followers get the IDs of the originals.
 * This table translates both ways. A follower may resume after a copy that is gone, so entries can outlive their copies.
 */
import { allParts, type EphemeralPlace, type EphemeralSnapshot, partOfSequence } from '../../engine/mod.ts';
import type { MessageList } from './message-list.ts';

export class CopyOrigins {
  /** By the sequence of the copy, ascending. */
  readonly places: Map<number, EphemeralPlace>;
  /** Where the parts ended when this table began. An earlier home may have sent those messages in another order. */
  readonly earlier: readonly EphemeralPlace[];
  #compactedSize = 0;

  constructor({ places, earlier }: NonNullable<EphemeralSnapshot['origins']>) {
    this.places = new Map(places);
    this.earlier = earlier;
  }

  /** The sequence after which a follower continues that has last seen `id`; undefined = unknown. */
  sequenceOf(id: EphemeralPlace): number | undefined {
    const covers = ({ incarnation, sequence }: EphemeralPlace): boolean =>
      incarnation === id.incarnation &&
      partOfSequence(sequence) === partOfSequence(id.sequence) &&
      sequence >= id.sequence;
    if (this.earlier.some(covers)) return undefined;
    for (const [sequence, place] of this.places) {
      const justBefore = sequence * (1 - Number.EPSILON);
      if (covers(place)) return place.sequence === id.sequence ? sequence : justBefore;
    }
    return undefined;
  }

  /** Of the copies that are gone between two messages, keeps the last entry of each part. */
  compact(messages: MessageList): void {
    if (this.places.size <= 2 * Math.min(this.#compactedSize, allParts.length * messages.size) + 16) return;
    const lastGone = new Map<number, number>();
    let nextLive = 0;
    for (const [sequence, place] of this.places) {
      if (sequence > nextLive) {
        lastGone.clear();
        nextLive = Number.POSITIVE_INFINITY;
        messages.visit(sequence, (message) => {
          nextLive = message.sequence;
          return false;
        });
      }
      if (sequence === nextLive) continue;
      const part = partOfSequence(place.sequence);
      this.places.delete(lastGone.get(part) ?? 0);
      lastGone.set(part, sequence);
    }
    this.#compactedSize = this.places.size;
  }
}
