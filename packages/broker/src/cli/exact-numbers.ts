/**
 * Numbers that change when JavaScript reads them, such as integers above 2^53. While a command works with an answer they are texts
 * with a mark in front; the printer removes the mark, so that they are printed as they came.
 */
import { randomUUID } from 'node:crypto';

/** Nobody can guess it, so that no text of a message passes for a number. */
const mark = `${randomUUID()}=`;
const textOrNumber = /"[^"\\]*(?:\\.[^"\\]*)*"|-?\d[\d.eE+-]*/g;
const marked = new RegExp(`"${mark}([^"]*)"|${mark}`, 'g');

/** As `JSON.parse`, with marks. */
export function parseExactly(json: string): unknown {
  const isKept = (token: string): boolean => token.startsWith('"') || String(Number(token)) === token;
  return JSON.parse(json.replace(textOrNumber, (token) => (isKept(token) ? token : `"${mark}${token}"`)));
}

/** A text for the user, with the numbers as they came. */
export function withExactNumbers(text: string): string {
  return text.replace(marked, (_, digits = '') => digits);
}

/** As `JSON.stringify`, for values from `parseExactly`. */
export function stringifyExactly(value: unknown, indent = 0): string {
  return withExactNumbers(JSON.stringify(value, null, indent));
}
