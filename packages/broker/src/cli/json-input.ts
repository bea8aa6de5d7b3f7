/** JSON from operands and standard input: JSON Lines, or pretty-printed values one after another. */

import { limits } from '@lanemq/protocol';
import { parseExactly } from './exact-numbers.ts';
import { outsideStrings } from './json-tokens.ts';
import { UsageError } from './values.ts';

/** The source of one value, and the lines it spans. */
export interface InputRecord {
  readonly text: string;
  readonly line: number;
  readonly lastLine: number;
}

/** The body of a push, its array and the item enclose the payload. */
export const payloadDepthMax = limits.jsonDepthMax - 3;

const brackets = /[{[]|[}\]]\s*/;

/** Refuses what the broker would, before it can overflow the stack of `JSON.stringify`. @throws UsageError */
export function checkDepth(json: string, place: string, depthMax: number = limits.jsonDepthMax): void {
  let depth = 0;
  for (const [token] of outsideStrings(json, brackets)) {
    depth += '{['.includes(token) ? 1 : -1;
    if (depth > depthMax) throw new UsageError(`${place}: JSON is nested deeper than ${depthMax} levels`);
  }
}

/** Parses JSON, keeping every digit. @throws UsageError */
export function parseJson(text: string, line?: number, depthMax?: number, remedy = 'use --text for a string'): unknown {
  checkDepth(text, line === undefined ? 'the argument' : `line ${line}`, depthMax);
  try {
    return parseExactly(text.trim());
  } catch (error) {
    const reason = `invalid JSON (${(error as Error).message})`;
    throw new UsageError(line === undefined ? `${reason}; ${remedy}` : `line ${line}: ${reason}`);
  }
}

/** One record per non-empty line. */
export async function* textRecords(lines: AsyncIterable<string>): AsyncGenerator<InputRecord> {
  let line = 0;
  for await (const text of lines) {
    line++;
    if (text !== '') yield { text, line, lastLine: line };
  }
}

/** One record per JSON value. Only finds the boundaries: `parseJson` validates. */
export async function* jsonRecords(lines: AsyncIterable<string>): AsyncGenerator<InputRecord> {
  let open: InputRecord | undefined;
  let depth = 0;
  let lastCharacter = '';
  const extended = (text: string, line: number): InputRecord => ({
    text: open === undefined ? text : `${open.text}\n${text}`,
    line: open?.line ?? line,
    lastLine: line,
  });
  for await (const { text: raw, line } of textRecords(lines)) {
    const text = raw.trim();
    if (text === '') continue;
    // Two values without punctuation between them: a truncated line must not swallow the rest of the input.
    if (open !== undefined && !'{[,:'.includes(lastCharacter) && !'}],:'.includes(text[0])) {
      yield open;
      open = undefined;
    }
    if (open === undefined) depth = 0;
    let start = 0;
    // Objects and arrays may share a line. Other values may not: `1 234` could be one number.
    for (const { 0: token, index } of outsideStrings(text, brackets)) {
      depth += '{['.includes(token) ? 1 : -1;
      if (depth !== 0 || !/[{[]/.test(text.charAt(index + token.length))) continue;
      yield extended(text.slice(start, index + 1), line);
      open = undefined;
      start = index + token.length;
    }
    lastCharacter = text.slice(-1);
    open = extended(text.slice(start), line);
    if (depth > 0) continue;
    yield open;
    open = undefined;
  }
  if (open !== undefined) yield open;
}
