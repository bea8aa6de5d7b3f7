/**
 * Parser of query strings. Names and values are percent-decoded once and `+` is a space, as the clients' URL classes
 * write them. The readers throw `BadParameter` for a value of the wrong type; the route clamps or refuses values out of
 * bounds.
 */

import { withHint } from '../../codec/mod.ts';
import { BadParameter } from './bad-input.ts';

const none: string[] = [];
/** Most unknown parameters named in the warnings of one request. */
const warningsMax = 5;

/** Characters of a value shown in a message. */
const shownLengthMax = 64;

export function shown(text: string): string {
  return JSON.stringify(text.length > shownLengthMax ? `${text.slice(0, shownLengthMax)}…` : text);
}

function decode(text: string, part: string): string {
  if (!text.includes('%') && !text.includes('+')) return text;
  try {
    return decodeURIComponent(text.replaceAll('+', ' '));
  } catch {
    throw new BadParameter(`${part} ${shown(text)} is not valid percent-encoding of UTF-8`);
  }
}

export class QueryParameters {
  readonly #values = new Map<string, string>();
  /** Names that the route has read so far. */
  readonly #asked: string[] = [];

  /** @param query text behind the `?`. Throws BadParameter when it cannot be decoded or has a parameter twice. */
  constructor(query: string) {
    let at = 0;
    while (at < query.length) {
      const ampersand = query.indexOf('&', at);
      const end = ampersand < 0 ? query.length : ampersand;
      if (end > at) this.#add(query.slice(at, end));
      at = end + 1;
    }
  }

  /** The value, or null when the parameter was not sent. */
  text(name: string): string | null {
    this.#asked.push(name);
    return this.#values.get(name) ?? null;
  }

  /** Like `text`, but an empty value counts as not sent. */
  name(name: string): string | null {
    return this.text(name) || null;
  }

  /** Like `name`, for a parameter that must be sent. */
  required(name: string): string {
    const value = this.name(name);
    if (value === null) throw new BadParameter(`${name} is required`);
    return value;
  }

  /** Exactly `true` or `false`; false when not sent. */
  flag(name: string): boolean {
    const text = this.text(name);
    if (text === null || text === 'false') return false;
    if (text === 'true') return true;
    throw new BadParameter(`${name} must be true or false, got ${shown(text)}`);
  }

  /** A whole number in decimal digits, or null when not sent. Above 2^53 the number is rounded. */
  integer(name: string): number | null {
    const text = this.text(name);
    if (text === null) return null;
    if (!/^[+-]?\d{1,40}$/.test(text)) throw new BadParameter(`${name} must be a whole number, got ${shown(text)}`);
    return Number(text);
  }

  /** Warnings about parameters that the route does not read. Call this after all parameters were read. */
  warnings(): readonly string[] {
    let warnings: string[] = none;
    for (const name of this.#values.keys()) {
      if (this.#asked.includes(name)) continue;
      if (warnings.length === warningsMax) break;
      if (warnings === none) warnings = [];
      warnings.push(`the parameter ${withHint(name, this.#asked)} is ignored here`);
    }
    return warnings;
  }

  #add(pair: string): void {
    const equals = pair.indexOf('=');
    const name = decode(equals < 0 ? pair : pair.slice(0, equals), 'parameter name');
    if (this.#values.has(name)) throw new BadParameter(`${shown(name)} is given twice`);
    this.#values.set(name, equals < 0 ? '' : decode(pair.slice(equals + 1), 'parameter value'));
  }
}
