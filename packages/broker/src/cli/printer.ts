/** Results of commands: a table with a sentence above it for people, the API's own rows as JSON for programs. */

import stringWidth from 'string-width';
import { oneLine, terminalJson } from '../platform/config/mod.ts';
import type { Terminal } from './terminal.ts';

export const outputFormats = ['table', 'json', 'jsonl'] as const;
export type OutputFormat = (typeof outputFormats)[number];

/** Heading and text of a column. */
export type Columns<Row> = Readonly<Record<string, (row: Row) => unknown>>;

/** Longest text of a cell; more is cut. Rows of JSON are never cut. */
const cellCharsMax = 100;

/** Makes control characters visible: names and payloads must not be able to steer the terminal. */
export function plainText(value: unknown): string {
  const text = typeof value === 'string' ? value : value == null ? '-' : (JSON.stringify(value) ?? '-');
  return oneLine(text);
}

/** Cuts between characters as people see them, so that no emoji or accent is split. */
export function cut(text: string, charsMax: number): string {
  if (text.length <= charsMax) return text;
  return `${text.slice(0, characterStart(text, charsMax - 1))}…`;
}

function characterStart(text: string, at: number): number {
  return new Intl.Segmenter().segment(text).containing(at)?.index ?? at;
}

/** For a name that must leave space for the rest of its row. Keeps the end, where the tasks of one module differ. */
export const shortName = (name: string | null): string | null =>
  name && name.length > 40 ? cut(name, 13) + name.slice(characterStart(name, name.length - 27)) : name;

/** Aligned lines: figures to the right, everything else to the left. */
export function tableLines<Row>(rows: readonly Row[], columns: Columns<Row>, charsMax = cellCharsMax): string[] {
  const titles = Object.keys(columns);
  const cells = rows.map((row) => Object.values(columns).map((value) => value(row)));
  const lines = [titles, ...cells.map((line) => line.map((value) => cut(plainText(value), charsMax)))];
  const used = lines.map((line) => line.map((text) => stringWidth(text)));
  const widths = titles.map((_, column) => used.reduce((width, line) => Math.max(width, line[column]), 0));
  const isFigure = titles.map((_, column) => cells.some((line) => typeof line[column] === 'number'));
  return lines.map((line, row) =>
    line
      .map((text, column) => {
        const padding = ' '.repeat(widths[column] - used[row][column]);
        if (isFigure[column]) return padding + text;
        // The last column may hold whole payloads.
        return column === titles.length - 1 ? text : text + padding;
      })
      .join('  ')
      .trimEnd(),
  );
}

export class Printer {
  readonly #terminal: Terminal;
  readonly #format: OutputFormat;

  constructor(terminal: Terminal, format: OutputFormat) {
    this.#terminal = terminal;
    this.#format = format;
  }

  get isForPeople(): boolean {
    return this.#format === 'table';
  }

  /** A sentence for people; programs do not get it. */
  say(sentence: string): void {
    if (this.isForPeople) this.#terminal.out(plainText(sentence));
  }

  /** Rows under a heading. For people, nothing is printed when there are none: a sentence says so. */
  rows<Row>(rows: readonly Row[], columns: Columns<Row>, charsMax = cellCharsMax): void {
    if (this.#format === 'json') this.#json(rows, 2);
    else if (this.#format === 'jsonl') for (const row of rows) this.#json(row);
    else if (rows.length > 0) for (const line of tableLines(rows, columns, charsMax)) this.#terminal.out(line);
  }

  /** A result that is one object: for people, the sentence that says it. */
  result(value: object, sentence: string): void {
    if (this.isForPeople) this.say(sentence);
    else this.#json(value, this.#format === 'json' ? 2 : 0);
  }

  /** One of many results that come as time goes on: for programs always a line of JSON. */
  event(value: object, sentence: string): void {
    if (this.isForPeople) this.say(sentence);
    else this.#json(value);
  }

  #json(value: unknown, indent = 0): void {
    this.#terminal.out(terminalJson(jsonText(value, indent)));
  }
}

function jsonText(value: unknown, indent: number): string {
  try {
    return JSON.stringify(value, null, indent);
  } catch (error) {
    // Indentation can make a deep value longer than the longest string.
    if (indent === 0 || !(error instanceof RangeError)) throw error;
    return JSON.stringify(value);
  }
}

/** `1 message`, `12,400 messages`. */
export function count(number: number, noun: string, plural = `${noun}s`): string {
  return `${number.toLocaleString('en-US')} ${number === 1 ? noun : plural}`;
}

/** Age of an ISO time in its largest unit, `5m`; `-` without a time. */
export function age(time: string | null | undefined): string {
  return time == null ? '-' : lengthText((Date.now() - Date.parse(time)) / 1000);
}

/** `40s`, `5m`, `2h`, `3d`. */
export function lengthText(seconds: number): string {
  const positive = Math.max(0, seconds);
  if (positive < 100) return `${Math.floor(positive)}s`;
  if (positive < 100 * 60) return `${Math.floor(positive / 60)}m`;
  return positive < 72 * 3600 ? `${Math.floor(positive / 3600)}h` : `${Math.floor(positive / 86_400)}d`;
}

/** A group for people. */
export function groupText(group: string): string {
  return group === '__QUEUE_MODE__' ? 'default group' : group;
}
