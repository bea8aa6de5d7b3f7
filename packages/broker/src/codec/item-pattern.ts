/**
 * The text of a JSON object, with holes for the values that vary. The items of a batch mostly differ only in an ID, a partition and
 * a payload. So a parser reads one item field by field, notes it here, and compares the next ones with it, four bytes at a time.
 */
import { ascii, type JsonScanner } from './json-scanner.ts';

const holesMax = 3;

export class ItemPattern {
  /** By the parser's number of a hole: where its value is in the item that matched last. A string is without its quotes. */
  readonly starts = new Int32Array(holesMax);
  readonly ends = new Int32Array(holesMax);
  /** For each hole of the noted item, in the order of the text: its number, its start and its end. */
  readonly #holes = new Int32Array(3 * holesMax);
  #holeFields = 0;
  #start = 0;
  /** −1 = no item is noted. */
  #end = -1;
  #hasEscapes = false;
  readonly #valueHole: number;
  readonly #skipValue: (at: number) => number;

  /** @param valueHole the number of the hole that holds any value, which `skipValue` passes. The others hold strings without escapes. */
  constructor(valueHole = -1, skipValue: (at: number) => number = () => -1) {
    this.#valueHole = valueHole;
    this.#skipValue = skipValue;
  }

  /** Forgets the noted item, and begins to note the one at `at`. */
  begin(at: number): void {
    this.#start = at;
    this.#end = -1;
    this.#holeFields = 0;
    this.#hasEscapes = false;
  }

  /** Notes a hole for the string, or whatever else is the JSON text [from, to). */
  addString(scanner: JsonScanner, hole: number, from: number, to: number): void {
    const isPlain = scanner.bytes[from] === ascii.quote && scanner.plain(from + 1) === to - 1;
    if (isPlain) this.add(hole, from + 1, to - 1);
    else this.#hasEscapes = true;
  }

  add(hole: number, start: number, end: number): void {
    const holes = this.#holes;
    holes[this.#holeFields++] = hole;
    holes[this.#holeFields++] = start;
    holes[this.#holeFields++] = end;
  }

  /** Completes the noted item, which ends before `after`. */
  complete(after: number): void {
    if (!this.#hasEscapes) this.#end = after;
  }

  /** Returns the position behind the item at `at` if it fits the pattern, else −1. A hole that the pattern lacks starts at −1. Throws JsonError. */
  match(scanner: JsonScanner, at: number): number {
    if (this.#end < 0) return -1;
    const { starts, ends } = this;
    const holes = this.#holes;
    for (let hole = 0; hole < holesMax; hole++) starts[hole] = -1;
    let noted = this.#start;
    let p = at;
    for (let field = 0; field < this.#holeFields; field += 3) {
      const hole = holes[field];
      if (!scanner.repeats(p, noted, holes[field + 1])) return -1;
      p += holes[field + 1] - noted;
      noted = holes[field + 2];
      starts[hole] = p;
      // The closing quote of a string is compared with the text that follows the hole.
      if (hole !== this.#valueHole) p = scanner.plain(p);
      else if (scanner.bytes[p] > ascii.space) p = this.#skipValue(p);
      else return -1;
      ends[hole] = p;
    }
    return scanner.repeats(p, noted, this.#end) ? p + this.#end - noted : -1;
  }
}
