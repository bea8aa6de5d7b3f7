/** Collects JSON texts of a body that have no effect, such as misspelt names and unknown words, for warnings. */
import { ascii } from './json-scanner.ts';
import { sameBytes } from './json-text.ts';
import { textOf } from './utf8.ts';

const textsMax = 5;
/** Longer texts are cut, because clients choose them. */
const shownLengthMax = 64;

const none: readonly string[] = [];

/** True if bytes [start, end) are a spelling of `dryRun`. Most names are ruled out without being decoded. */
function isDryRunAt(body: Uint8Array, start: number, end: number): boolean {
  const [lowerCaseBit, r, y] = [0x20, 0x72, 0x79];
  for (let at = start; at < end - 1; at++) {
    if ((body[at] | lowerCaseBit) === r && (body[at + 1] | lowerCaseBit) === y)
      return end - start <= shownLengthMax && /^[^a-z]*dry[^a-z]*run[^a-z]*$/i.test(textOf(body, start, end));
  }
  return false;
}

/** True if an unknown field, whose value begins at `valueAt`, asks for nothing: it is null, or `dryRun: false`. */
export function isUnset(body: Uint8Array, nameStart: number, nameEnd: number, valueAt: number): boolean {
  if (body[valueAt] === ascii.lowerN) return true;
  return body[valueAt] === ascii.lowerF && isDryRunAt(body, nameStart, nameEnd);
}

/** The first few distinct texts of a body, and `dryRun`, for which routes refuse it. Costs nothing for a body without any. */
export class NotedTexts {
  private readonly places: number[] = [];
  private body: Uint8Array = new Uint8Array(0);

  /** Notes bytes [start, end) of the body, which are one JSON text. */
  note(body: Uint8Array, start: number, end: number): void {
    const { places } = this;
    this.body = body;
    for (let i = 0; i < places.length; i += 2) {
      if (sameBytes(body, start, end, body, places[i], places[i + 1])) return;
    }
    if (places.length < 2 * textsMax || (places.length === 2 * textsMax && isDryRunAt(body, start, end)))
      places.push(start, end);
  }

  /** Returns the texts as sent, cut when they are long, and forgets them. */
  take(): readonly string[] {
    const { places, body } = this;
    if (places.length === 0) return none;
    const texts: string[] = [];
    for (let i = 0; i < places.length; i += 2) {
      const text = textOf(body, places[i], Math.min(places[i + 1], places[i] + 4 * shownLengthMax));
      texts.push(text.length > shownLengthMax ? `${text.slice(0, shownLengthMax)}…` : text);
    }
    places.length = 0;
    this.body = new Uint8Array(0);
    return texts;
  }
}
