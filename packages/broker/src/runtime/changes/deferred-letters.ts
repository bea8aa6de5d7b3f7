/** The dead letters that a redrive has passed over, because the account of their destination was full. */
import { accountOf } from '@lanemq/protocol';
import type { FullAccount, LetterPlace } from '../../core/mod.ts';

/** An account's dead letters keep their order: from the first that was refused on, all wait for the next pass. */
export class DeferredLetters {
  /** Dead letters that were passed over in this pass. */
  count = 0;
  #separator = '';
  /** By account: the first dead letter that this pass has deferred. */
  #deferred = new Map<string, LetterPlace>();
  /** The same of the previous pass. Null in the first. */
  #resumed: ReadonlyMap<string, LetterPlace> | null = null;

  defer({ name, separator }: FullAccount, { stampUs, index }: LetterPlace): void {
    this.#separator = separator;
    this.#deferred.set(name, { stampUs, index });
    this.count++;
  }

  /** True if this pass should try the dead letter. Call it once for each. */
  admits(letter: LetterPlace, partitionOf: () => string): boolean {
    if (this.#separator === '') return true;
    const account = accountOf(partitionOf(), this.#separator);
    const first = this.#resumed?.get(account);
    if (this.#resumed !== null && (first === undefined || isBefore(letter, first))) return false;
    if (!this.#deferred.has(account)) return true;
    this.count++;
    return false;
  }

  /** Begins the next pass, and returns the place of its first dead letter. */
  resume(): LetterPlace {
    const [first] = this.#deferred.values();
    this.#resumed = this.#deferred;
    this.#deferred = new Map();
    this.count = 0;
    return first;
  }
}

function isBefore(a: LetterPlace, b: LetterPlace): boolean {
  return a.stampUs < b.stampUs || (a.stampUs === b.stampUs && a.index < b.index);
}
