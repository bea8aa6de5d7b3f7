/**
 * Builds JSON answers as bytes, without intermediate strings: constants are encoded once, texts are copied as bytes,
 * numbers, ids and times are written digit by digit.
 *
 * The writer checks no grammar; each method only guarantees its own piece.
 */
import { type BrokerIdentity, idTextLength, writeId } from '../core/mod.ts';
import { ascii, notPlain } from './json-scanner.ts';
import { utf8BytesMax, writeUtf8 } from './utf8.ts';

/** Largest buffer that a writer keeps after `take` and `reset`. */
export const keptBytesMax = 1024 * 1024;

/** Up to these lengths a loop is faster than `set`, which has a fixed cost that is higher for a part of an array. */
const loopWholeMax = 8;
const loopPartMax = 24;

/** From this length on checking a source four bytes at a time pays, if there is a DataView of it. */
const fourAtATimeMin = 16;
/** From this length on making the DataView pays for one text alone. It takes as long as some hundred bytes. */
const newViewMin = 128;

const noBytes = new Uint8Array(0);

const hex = Uint8Array.from('0123456789abcdef', (digit) => digit.charCodeAt(0));

/** Form of a byte inside a string: 0 = as it is, 1 = \u00XX, else a backslash and this letter. */
const escapeLetter = new Uint8Array(256).fill(1, 0, ascii.space);
escapeLetter[8] = 'b'.charCodeAt(0);
escapeLetter[ascii.tab] = 't'.charCodeAt(0);
escapeLetter[ascii.lineFeed] = 'n'.charCodeAt(0);
escapeLetter[12] = 'f'.charCodeAt(0);
escapeLetter[ascii.carriageReturn] = 'r'.charCodeAt(0);
escapeLetter[ascii.quote] = ascii.quote;
escapeLetter[ascii.backslash] = ascii.backslash;

/** The bytes of an ASCII text, for constants that are written often. */
export function asciiBytes(text: string): Uint8Array {
  return Uint8Array.from(text, (letter) => {
    const code = letter.charCodeAt(0);
    if (code > 127) throw new RangeError(`not ASCII: ${text}`);
    return code;
  });
}

/** A short ASCII text that is written for every message. */
export interface Literal {
  /** Its bytes, four in each number, and zeros after them. */
  readonly words: Int32Array;
  readonly length: number;
}

export function literal(text: string): Literal {
  const view = new DataView(asciiBytes(`${text}\0\0\0`).buffer);
  const words = Int32Array.from({ length: Math.ceil(text.length / 4) }, (_, word) => view.getInt32(4 * word, true));
  return { words, length: text.length };
}

const epochText = asciiBytes('1970-01-01T00:00:00.000000Z');

/** A growing array of bytes. */
export class ByteWriter {
  /**
   * The written bytes are [0, length). A full array is replaced by a larger one, so read this field again after each
   * call.
   */
  bytes: Uint8Array;
  length = 0;
  private readonly capacity: number;
  private view: DataView;
  /** The last source of `jsonBytes`, and its view; null = it had only one short text so far. */
  private source: Uint8Array = noBytes;
  private sourceView: DataView | null = null;
  /** The time that `timeText` shows, and its whole seconds. */
  private timeUs = -1;
  private timeSecond = -1;
  private readonly timeText = epochText.slice();

  /**
   * @param capacity initial bytes
   * @param bytes the initial buffer, of `capacity` bytes; it belongs to the writer from now on
   */
  constructor(capacity = 4096, bytes: Uint8Array = new Uint8Array(capacity)) {
    this.capacity = capacity;
    this.bytes = bytes;
    this.view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
  }

  /** Discards the written bytes. */
  reset(): void {
    this.length = 0;
    this.source = noBytes;
    this.sourceView = null;
    if (this.bytes.length > keptBytesMax) this.use(new Uint8Array(this.capacity));
  }

  /** Guarantees room for `count` bytes behind `length`. */
  ensure(count: number): void {
    if (this.length + count > this.bytes.length) this.grow(count);
  }

  /** Returns the written bytes, which belong to the caller, and empties the writer. */
  take(): Uint8Array {
    // Handing over a large buffer is cheaper than copying it, unless it is mostly empty.
    const isGiven = this.bytes.length > keptBytesMax && this.length * 2 > this.bytes.length;
    const taken = isGiven ? this.bytes.subarray(0, this.length) : this.bytes.slice(0, this.length);
    this.reset();
    return taken;
  }

  byte(value: number): void {
    this.ensure(1);
    this.bytes[this.length++] = value;
  }

  /** Writes all of `source`, unescaped. */
  raw(source: Uint8Array): void {
    const count = source.length;
    this.ensure(count);
    const bytes = this.bytes;
    if (count <= loopWholeMax) {
      let p = this.length;
      for (let i = 0; i < count; i++) bytes[p++] = source[i];
    } else {
      bytes.set(source, this.length);
    }
    this.length += count;
  }

  /** Like `raw`, without the fixed cost of a call that copies memory. */
  literal({ words, length }: Literal): void {
    this.ensure(length + 3);
    const { view, length: at } = this;
    for (let word = 0; word < words.length; word++) view.setInt32(at + 4 * word, words[word], true);
    this.length = at + length;
  }

  /** Writes a text in UTF-8, unescaped. */
  text(text: string): void {
    this.ensure(utf8BytesMax(text));
    this.length = writeUtf8(this.bytes, this.length, text);
  }

  /** Writes source[start, end), unescaped. */
  copy(source: Uint8Array, start: number, end: number): void {
    const count = end - start;
    this.ensure(count);
    const bytes = this.bytes;
    if (count <= loopPartMax) {
      let p = this.length;
      for (let i = start; i < end; i++) bytes[p++] = source[i];
    } else {
      // `subarray` of the host's Buffer is slower.
      bytes.set(new Uint8Array(source.buffer, source.byteOffset + start, count), this.length);
    }
    this.length += count;
  }

  /** A non-negative integer below 2^53 as `count` bytes, the lowest first. */
  number(value: number, count: number): void {
    this.ensure(count);
    const { bytes } = this;
    const low = Math.min(count, 4);
    for (let shift = 0; shift < low * 8; shift += 8) bytes[this.length++] = value >>> shift;
    if (count <= 4) return;
    const high = Math.floor(value / 0x1_0000_0000);
    for (let shift = 0; shift < (count - 4) * 8; shift += 8) bytes[this.length++] = high >>> shift;
  }

  /** A non-negative integer below 2^53, in decimal digits. */
  integer(value: number): void {
    this.ensure(16);
    if (value < 10) {
      this.bytes[this.length++] = ascii.zero + value;
      return;
    }
    if (value < 1_000_000_000) {
      this.digits(value, digitCount(value));
      return;
    }
    const high = Math.floor(value / 1_000_000_000);
    this.digits(high, digitCount(high));
    this.digits(value - high * 1_000_000_000, 9);
  }

  /** A JSON string, quotes included, from the UTF-8 bytes source[start, end). */
  jsonBytes(source: Uint8Array, start: number, end: number): void {
    // Room for a text without escapes. Six times as much is needed only from the first escaped byte on.
    this.ensure(end - start + 2);
    const bytes = this.bytes;
    let p = this.length;
    let i = start;
    bytes[p++] = ascii.quote;
    const isRepeated = source === this.source;
    if (!isRepeated) {
      this.source = source;
      this.sourceView = null;
    }
    if (end - start >= (isRepeated ? fourAtATimeMin : newViewMin)) {
      const view = this.view;
      this.sourceView ??= new DataView(source.buffer, source.byteOffset, source.length);
      const { sourceView } = this;
      for (const last = end - 4; i <= last; i += 4, p += 4) {
        const four = sourceView.getInt32(i, true);
        if (notPlain(four) !== 0) break;
        view.setInt32(p, four, true);
      }
    }
    for (; i < end; i++) {
      const c = source[i];
      if (escapeLetter[c] !== 0) {
        this.length = p;
        this.jsonBytesEscaped(source, i, end);
        return;
      }
      bytes[p++] = c;
    }
    bytes[p++] = ascii.quote;
    this.length = p;
  }

  private jsonBytesEscaped(source: Uint8Array, start: number, end: number): void {
    this.ensure((end - start) * 6 + 1);
    for (let i = start; i < end; i++) {
      const c = source[i];
      if (escapeLetter[c] === 0) this.bytes[this.length++] = c;
      else this.escaped(c);
    }
    this.bytes[this.length++] = ascii.quote;
  }

  /** A JSON string, quotes included. Half of a surrogate pair is written as an escape, as JSON.stringify does. */
  jsonText(text: string): void {
    this.ensure(text.length * 6 + 2);
    const bytes = this.bytes;
    bytes[this.length++] = ascii.quote;
    for (let i = 0; i < text.length; i++) {
      const unit = text.charCodeAt(i);
      if (unit < 0x80) {
        if (escapeLetter[unit] === 0) bytes[this.length++] = unit;
        else this.escaped(unit);
      } else if (unit < 0xd800 || unit > 0xdfff) {
        this.codePoint(unit);
      } else {
        const next = i + 1 < text.length ? text.charCodeAt(i + 1) : 0;
        if (unit < 0xdc00 && next >= 0xdc00 && next <= 0xdfff) {
          this.codePoint(0x1_0000 + ((unit - 0xd800) << 10) + (next - 0xdc00));
          i++;
        } else {
          this.unicodeEscape(unit);
        }
      }
    }
    bytes[this.length++] = ascii.quote;
  }

  /** The UTF-8 of a Unicode scalar value, unescaped. */
  codePoint(value: number): void {
    this.ensure(4);
    const bytes = this.bytes;
    let p = this.length;
    if (value < 0x80) {
      bytes[p++] = value;
    } else if (value < 0x800) {
      bytes[p++] = 0xc0 | (value >>> 6);
      bytes[p++] = 0x80 | (value & 63);
    } else if (value < 0x1_0000) {
      bytes[p++] = 0xe0 | (value >>> 12);
      bytes[p++] = 0x80 | ((value >>> 6) & 63);
      bytes[p++] = 0x80 | (value & 63);
    } else {
      bytes[p++] = 0xf0 | (value >>> 18);
      bytes[p++] = 0x80 | ((value >>> 12) & 63);
      bytes[p++] = 0x80 | ((value >>> 6) & 63);
      bytes[p++] = 0x80 | (value & 63);
    }
    this.length = p;
  }

  /** The 36 characters of an id, without quotes. */
  id(identity: BrokerIdentity, stampUs: number, number: number, index: number): void {
    this.ensure(idTextLength);
    this.length = writeId(this.bytes, this.length, identity, stampUs, number, index);
  }

  /** Microseconds since 1970, below 2^53, as `2026-10-02T09:14:03.512887Z`, without quotes. */
  timestamp(us: number): void {
    if (us !== this.timeUs) this.fillTime(us);
    this.raw(this.timeText);
  }

  private fillTime(us: number): void {
    const second = Math.floor(us / 1_000_000);
    if (second !== this.timeSecond) this.fillSecond(second);
    putDigits(this.timeText, 20, 6, us - second * 1_000_000);
    this.timeUs = us;
  }

  private fillSecond(second: number): void {
    const days = Math.floor(second / 86_400);
    const rest = second - days * 86_400;
    // Days are counted from 1 March of year 0 in eras of 400 years, so that the leap day is the last of its year.
    const sinceMarch = days + 719_468;
    const era = Math.floor(sinceMarch / 146_097);
    const dayOfEra = sinceMarch - era * 146_097;
    const yearOfEra = Math.floor(
      (dayOfEra - Math.floor(dayOfEra / 1460) + Math.floor(dayOfEra / 36_524) - Math.floor(dayOfEra / 146_096)) / 365,
    );
    const dayOfYear = dayOfEra - (365 * yearOfEra + Math.floor(yearOfEra / 4) - Math.floor(yearOfEra / 100));
    const marchMonth = Math.floor((5 * dayOfYear + 2) / 153);
    const month = marchMonth < 10 ? marchMonth + 3 : marchMonth - 9;
    const year = yearOfEra + era * 400 + (month <= 2 ? 1 : 0);
    const text = this.timeText;
    putDigits(text, 0, 4, year);
    putDigits(text, 5, 2, month);
    putDigits(text, 8, 2, dayOfYear - Math.floor((153 * marchMonth + 2) / 5) + 1);
    putDigits(text, 11, 2, Math.floor(rest / 3600));
    putDigits(text, 14, 2, Math.floor(rest / 60) % 60);
    putDigits(text, 17, 2, rest % 60);
    this.timeSecond = second;
  }

  /** Writes `value`, below 2^31, with leading zeros to `count` digits. The caller has ensured the room. */
  private digits(value: number, count: number): void {
    putDigits(this.bytes, this.length, count, value);
    this.length += count;
  }

  /** Writes a byte that needs an escape in a string. The caller has ensured room for six bytes. */
  private escaped(code: number): void {
    const letter = escapeLetter[code];
    if (letter === 1) {
      this.unicodeEscape(code);
      return;
    }
    this.bytes[this.length++] = ascii.backslash;
    this.bytes[this.length++] = letter;
  }

  private unicodeEscape(unit: number): void {
    const bytes = this.bytes;
    let p = this.length;
    bytes[p++] = ascii.backslash;
    bytes[p++] = ascii.lowerU;
    bytes[p++] = hex[unit >>> 12];
    bytes[p++] = hex[(unit >>> 8) & 15];
    bytes[p++] = hex[(unit >>> 4) & 15];
    bytes[p++] = hex[unit & 15];
    this.length = p;
  }

  private grow(count: number): void {
    const needed = this.length + count;
    const doubled = Math.max(needed, this.bytes.length * 2);
    // Doubling alone would keep overshooting the size that `reset` keeps.
    const larger = new Uint8Array(needed <= keptBytesMax ? Math.min(doubled, keptBytesMax) : doubled);
    larger.set(this.bytes.subarray(0, this.length));
    this.use(larger);
  }

  private use(bytes: Uint8Array): void {
    this.bytes = bytes;
    this.view = new DataView(bytes.buffer);
  }
}

function putDigits(bytes: Uint8Array, at: number, count: number, value: number): void {
  let rest = value | 0;
  for (let p = at + count - 1; p >= at; p--) {
    const next = (rest / 10) | 0;
    bytes[p] = ascii.zero + rest - next * 10;
    rest = next;
  }
}

/** Number of decimal digits of an integer below 2^31. */
function digitCount(value: number): number {
  if (value < 10_000) return value < 100 ? (value < 10 ? 1 : 2) : value < 1000 ? 3 : 4;
  if (value < 1_000_000) return value < 100_000 ? 5 : 6;
  if (value < 100_000_000) return value < 10_000_000 ? 7 : 8;
  return value < 1_000_000_000 ? 9 : 10;
}
