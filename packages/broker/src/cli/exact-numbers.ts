/**
 * Numbers that change when JavaScript reads them, such as integers above 2^53. While a command works with an answer they are texts
 * with a mark in front; the printer removes the mark, so that they are printed as they came.
 */
import { randomBytes } from 'node:crypto';
import { outsideStrings } from './json-tokens.ts';

/** Nobody can guess it, so that no text of a message passes for a number. Short, because a response may hold millions. */
const mark = `${randomBytes(8).toString('base64url')}=`;
const marked = new RegExp(`"${mark}([^"]*)"|${mark}`, 'g');

/** As `JSON.parse`, with marks. */
export function parseExactly(json: string): unknown {
  const pieces: string[] = [];
  let copied = 0;
  for (const { 0: number, index } of outsideStrings(json, /-?\d[\d.eE+-]*/)) {
    if (String(Number(number)) === number) continue;
    pieces.push(`${json.slice(copied, index)}"${mark}${number}"`);
    copied = index + number.length;
  }
  return JSON.parse(pieces.join('') + json.slice(copied));
}

/** A text for the user, with the numbers as they came. */
export function withExactNumbers(text: string): string {
  return text.replace(marked, (_, digits = '') => digits);
}

/** As `JSON.stringify`, for values from `parseExactly`. */
export function stringifyExactly(value: unknown, indent = 0): string {
  try {
    return withExactNumbers(JSON.stringify(value, null, indent));
  } catch (error) {
    // Indentation can make a deep value longer than the longest string.
    if (indent === 0 || !(error instanceof RangeError)) throw error;
    return stringifyExactly(value);
  }
}
