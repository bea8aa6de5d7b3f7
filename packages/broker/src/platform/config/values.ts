/** Converts option values from and to text. */

import { parseBoolean, parseDuration, parseSize } from '@lanemq/protocol';
import type { OptionFacts } from './option-table.ts';
import { redactCredentials } from './redact.ts';

export type GivenValue = number | string | readonly string[] | Uint8Array;

export type ParsedValue =
  { readonly ok: true; readonly value: GivenValue } | { readonly ok: false; readonly message: string };

const byteUnits: readonly { readonly suffix: string; readonly bytes: number }[] = [
  { suffix: 'GiB', bytes: 1024 ** 3 },
  { suffix: 'MiB', bytes: 1024 ** 2 },
  { suffix: 'KiB', bytes: 1024 },
];

function accept(value: GivenValue): ParsedValue {
  return { ok: true, value };
}

/** `source`: the flag or variable that gave the value. */
function refuse(source: string, text: string, wanted: string): ParsedValue {
  return { ok: false, message: refusalText(source, text, wanted) };
}

/** Explains why a value is invalid, without printing credentials that it may contain. */
export function refusalText(source: string, text: string, wanted: string): string {
  const isNatsLogin = text.includes('@') && (source === '--cluster' || source === 'LANEMQ_CLUSTER');
  const hint = isNatsLogin ? '; put the credentials in a file and name it with --cluster-credentials' : '';
  return `${source} is ${JSON.stringify(redactCredentials(text))}, but must be ${wanted}${hint}`;
}

const unitMs: Readonly<Record<string, number>> = { ms: 1, s: 1000, days: 86_400_000 };

/** A whole number of `unit`. A size is accepted for `bytes`, and a duration for `ms`, `s` and `days`. */
export function parseInUnit(text: string, unit: string): number | undefined {
  if (/^-?\d{1,16}$/.test(text)) return Number(text);
  if (unit === 'bytes') return parseSize(text);
  const count = (parseDuration(text) ?? Number.NaN) / unitMs[unit];
  return Number.isInteger(count) ? count : undefined;
}

const switchWords: Readonly<Record<string, boolean>> = { tokens: true, allowed: true, refused: false };

/** Ignores case. A switch also takes any spelling of a boolean. */
function readChoice(choices: readonly string[], text: string): string | undefined {
  const isOn = parseBoolean(text);
  return choices.find((choice) =>
    isOn === undefined
      ? choice.toLowerCase() === text.toLowerCase()
      : (switchWords[choice] ?? parseBoolean(choice)) === isOn,
  );
}

function readShare(text: string): number | undefined {
  return /^\d*\.?\d+$/.test(text) ? Number(text) : undefined;
}

function readKey(text: string): Uint8Array {
  const key = new Uint8Array(text.length / 2);
  for (let i = 0; i < key.length; i++) key[i] = Number.parseInt(text.slice(2 * i, 2 * i + 2), 16);
  return key;
}

/** A number of bytes in the largest unit that divides it. */
export function bytesText(bytes: number): string {
  const unit = byteUnits.find((each) => bytes >= each.bytes && bytes % each.bytes === 0);
  return unit === undefined ? String(bytes) : `${bytes / unit.bytes} ${unit.suffix}`;
}

/** A rounded number of bytes, such as `12.3 MiB`. */
export function sizeText(bytes: number): string {
  const unit = byteUnits.find((each) => bytes >= each.bytes);
  return unit === undefined ? `${bytes} bytes` : `${(bytes / unit.bytes).toFixed(1)} ${unit.suffix}`;
}

/** The accepted values in words: `a number of bytes from 1 KiB to 96 MiB`. */
export function boundsText(facts: OptionFacts): string {
  switch (facts.kind) {
    case 'integer':
      return `a whole number from ${facts.min} to ${facts.max}`;
    case 'bytes':
      return `a number of bytes from ${bytesText(facts.min)} to ${bytesText(facts.max)}`;
    case 'share':
      return `a fraction from ${facts.min} to ${facts.max}`;
    case 'choice':
      return facts.choices.join(' or ');
    case 'list':
      return `${facts.each}, separated by commas`;
    case 'file':
      return 'the path of a file';
    case 'key':
      return `a file of ${facts.bytes * 2} hexadecimal digits`;
    case 'text':
      return 'a non-empty string';
    case 'content':
      return 'a non-empty file';
  }
}

/** Only a duration needs its unit. */
function integerText(value: number, unit: string): string {
  if (!(unit in unitMs)) return String(value);
  const days = value / unitMs['days'];
  return unit === 'ms' && days > 0 && Number.isInteger(days) ? `${days}d` : `${value} ${unit}`;
}

/** The default as shown in help and documents. */
export function defaultText(facts: OptionFacts): string {
  switch (facts.kind) {
    case 'bytes':
      return bytesText(facts.default);
    case 'list':
      return facts.default.length === 0 ? 'none' : facts.default.join(',');
    case 'file':
    case 'key':
    case 'content':
      return 'none';
    case 'integer':
      return integerText(facts.default, facts.unit);
    case 'text':
      return facts.default === '' ? 'none' : facts.default;
    case 'share':
    case 'choice':
      return String(facts.default);
  }
}

/** Reads one value. A refusal names the source, the value (unless it is a secret) and the accepted values. */
export function parseValue(facts: OptionFacts, source: string, text: string): ParsedValue {
  switch (facts.kind) {
    case 'integer':
    case 'bytes':
    case 'share': {
      const value = facts.kind === 'share' ? readShare(text.trim()) : parseInUnit(text.trim(), facts.unit);
      if (value === undefined || value < facts.min || value > facts.max) return refuse(source, text, boundsText(facts));
      return accept(value);
    }
    case 'choice': {
      const choice = readChoice(facts.choices, text.trim());
      return choice === undefined ? refuse(source, text, boundsText(facts)) : accept(choice);
    }
    case 'key':
      if (text.length === facts.bytes * 2 && /^[0-9a-fA-F]*$/.test(text)) return accept(readKey(text));
      return {
        ok: false,
        message: `${source} must hold ${facts.bytes * 2} hexadecimal digits; what was given is ${text.length} characters`,
      };
    case 'content':
      return text === '' ? { ok: false, message: `${source} must hold a non-empty string` } : accept(text);
    case 'list': {
      const texts = text.split(',').map((each) => each.trim());
      return texts.every((each) => facts.pattern.test(each)) ? accept(texts) : refuse(source, text, boundsText(facts));
    }
    case 'file':
    case 'text':
      return text === '' || text.includes('\0') ? refuse(source, text, boundsText(facts)) : accept(text);
  }
}
