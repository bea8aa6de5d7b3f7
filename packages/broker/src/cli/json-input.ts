/** JSON from operands and standard input: JSON Lines, or pretty-printed values one after another. */

import { parseExactly } from './exact-numbers.ts';
import { UsageError } from './values.ts';

/** The source of one value, and the lines it spans. */
export interface InputRecord {
  readonly text: string;
  readonly line: number;
  readonly lastLine: number;
}

/** Parses JSON, keeping every digit. @throws UsageError */
export function parseJson(text: string, line?: number): unknown {
  try {
    // parseExactly alone would accept malformed numbers.
    JSON.parse(text.trim());
  } catch (error) {
    const reason = `invalid JSON (${(error as Error).message})`;
    throw new UsageError(line === undefined ? `${reason}; use --text for a string` : `line ${line}: ${reason}`);
  }
  return parseExactly(text.trim());
}

/** One record per non-empty line. */
export async function* textRecords(lines: AsyncIterable<string>): AsyncGenerator<InputRecord> {
  let line = 0;
  for await (const text of lines) {
    line++;
    if (text !== '') yield { text, line, lastLine: line };
  }
}

function depthChange(text: string): number {
  let change = 0;
  for (const [token] of text.matchAll(/"[^"\\]*(?:\\.[^"\\]*)*"?|[{}[\]]/g)) {
    if (!token.startsWith('"')) change += '{['.includes(token) ? 1 : -1;
  }
  return change;
}

/** One record per JSON value. Only finds the boundaries: `parseJson` validates. */
export async function* jsonRecords(lines: AsyncIterable<string>): AsyncGenerator<InputRecord> {
  let open: InputRecord | undefined;
  let depth = 0;
  let lastCharacter = '';
  for await (const { text: raw, line } of textRecords(lines)) {
    const text = raw.trim();
    if (text === '') continue;
    // Two values without punctuation between them: a truncated line must not swallow the rest of the input.
    if (open !== undefined && !'{[,:'.includes(lastCharacter) && !'}],:'.includes(text[0])) {
      yield open;
      open = undefined;
    }
    depth = (open === undefined ? 0 : depth) + depthChange(text);
    lastCharacter = text.slice(-1);
    open = { text: open === undefined ? text : `${open.text}\n${text}`, line: open?.line ?? line, lastLine: line };
    if (depth > 0) continue;
    yield open;
    open = undefined;
  }
  if (open !== undefined) yield open;
}
