/** Reads one field of JSON text that is known to be valid, without parsing the rest. */
import { type FieldValue, numberOf, structured } from '../core/mod.ts';
import { ascii } from './json-scanner.ts';
import { sameBytes } from './json-text.ts';
import { textOf } from './utf8.ts';

const encoder = new TextEncoder();
const blank = 32;
const notUtf8 = Uint8Array.of(0xff);

export interface PathStep {
  readonly name: string;
  readonly bytes: Uint8Array;
  /** −1 if the step is not an array index. */
  readonly index: number;
}

export function pathStep(name: string): PathStep {
  // JSON has an unpaired surrogate only as an escape. The encoder would turn it into U+FFFD, which is another key.
  const bytes = /\p{Cs}/u.test(name) ? notUtf8 : encoder.encode(name);
  return { name, bytes, index: /^(0|[1-9]\d*)$/.test(name) ? Number(name) : -1 };
}

/** Whether the string that was skipped last has an escape. */
let hasEscape = false;

function skipSpace(bytes: Uint8Array, at: number, end: number): number {
  let p = at;
  while (p < end && bytes[p] <= blank) p++;
  return p;
}

function skipString(bytes: Uint8Array, at: number, end: number): number {
  hasEscape = false;
  for (let p = at + 1; p < end; p++) {
    const byte = bytes[p];
    if (byte === ascii.quote) return p + 1;
    if (byte !== ascii.backslash) continue;
    hasEscape = true;
    p++;
  }
  return end;
}

/** Up to this distance a loop finds a quote sooner than `indexOf`. */
const nearBytes = 16;

/** Like `skipString`, but fast for long text; it does not set `hasEscape`. */
function skipText(bytes: Uint8Array, at: number, end: number): number {
  for (let p = at + 1; p < end;) {
    for (const near = Math.min(end, p + nearBytes); p < near; p++) {
      if (bytes[p] === ascii.quote) return p + 1;
      if (bytes[p] === ascii.backslash) p++;
    }
    const quote = bytes.indexOf(ascii.quote, p);
    if (quote < 0 || quote >= end) break;
    let backslashes = 0;
    while (bytes[quote - backslashes - 1] === ascii.backslash) backslashes++;
    p = quote + 1;
    if (backslashes % 2 === 0) return p;
  }
  return end;
}

/** The position of the comma or bracket that follows a value. */
function skipValue(bytes: Uint8Array, at: number, end: number): number {
  let depth = 0;
  for (let p = at; p < end; p++) {
    const byte = bytes[p];
    if (byte === ascii.quote) p = skipText(bytes, p, end) - 1;
    else if (byte === ascii.braceOpen || byte === ascii.bracketOpen) depth++;
    else if (byte === ascii.braceClose || byte === ascii.bracketClose) depth--;
    if (depth < 0 || (depth === 0 && byte === ascii.comma)) return p;
  }
  return end;
}

/** Of members with the same name the last one counts, as it does for the consumer's parser. */
function findMember(bytes: Uint8Array, at: number, end: number, step: PathStep): number {
  let found = -1;
  let p = at;
  do {
    p = skipSpace(bytes, p + 1, end);
    if (bytes[p] !== ascii.quote) break;
    const after = skipString(bytes, p, end);
    const isIt = hasEscape
      ? JSON.parse(textOf(bytes, p, after)) === step.name
      : sameBytes(bytes, p + 1, after - 1, step.bytes, 0, step.bytes.length);
    p = skipSpace(bytes, skipSpace(bytes, after, end) + 1, end);
    if (isIt) found = p;
    p = skipValue(bytes, p, end);
  } while (p < end && bytes[p] === ascii.comma);
  return found;
}

function findElement(bytes: Uint8Array, at: number, end: number, index: number): number {
  let p = at;
  for (let passed = 0; passed < index; passed++) {
    p = skipValue(bytes, p + 1, end);
    if (p === end || bytes[p] !== ascii.comma) return -1;
  }
  p = skipSpace(bytes, p + 1, end);
  return bytes[p] === ascii.bracketClose ? -1 : p;
}

/** Faster than a decoder for the short values that filters compare. */
function shortText(bytes: Uint8Array, start: number, end: number): string {
  if (end - start > 12) return textOf(bytes, start, end);
  let text = '';
  for (let p = start; p < end; p++) {
    if (bytes[p] > 127) return textOf(bytes, start, end);
    text += String.fromCharCode(bytes[p]);
  }
  return text;
}

/** The position of the value at a path; −1 if it is absent. */
export function findField(bytes: Uint8Array, start: number, end: number, path: readonly PathStep[]): number {
  let at = skipSpace(bytes, start, end);
  if (at >= end) return -1;
  for (const step of path) {
    if (bytes[at] === ascii.braceOpen) at = findMember(bytes, at, end, step);
    else at = bytes[at] === ascii.bracketOpen && step.index >= 0 ? findElement(bytes, at, end, step.index) : -1;
    if (at < 0) break;
  }
  return at;
}

/** The value at a position. With `asKey`, a number is returned as it was written. */
export function fieldAt(bytes: Uint8Array, at: number, end: number, asKey = false): FieldValue {
  const first = bytes[at];
  if (first === ascii.braceOpen || first === ascii.bracketOpen) return structured;
  if (first === ascii.quote) {
    const after = skipString(bytes, at, end);
    return hasEscape ? (JSON.parse(textOf(bytes, at, after)) as string) : shortText(bytes, at + 1, after - 1);
  }
  if (first === ascii.lowerN) return null;
  if (first === ascii.lowerT || first === ascii.lowerF) return first === ascii.lowerT;
  const text = shortText(bytes, at, skipValue(bytes, at, end));
  return asKey ? text.trimEnd() : numberOf(text);
}
