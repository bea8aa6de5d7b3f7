/** Collects JSON texts of a body for warnings, such as the unknown statuses of acks. */
import { sameBytes } from './json-text.ts';
import { textOf } from './utf8.ts';

const textsMax = 5;
/** Longer texts are cut, because clients choose them. */
const shownLengthMax = 64;

const none: readonly string[] = [];

/** The first few distinct texts of a body. Costs nothing for a body without any. */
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
    if (places.length < 2 * textsMax) places.push(start, end);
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
