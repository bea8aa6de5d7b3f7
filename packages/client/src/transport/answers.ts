/** Helpers of all calls: parts of answers, paths and queries. */
import { LaneError } from '../errors.ts';
import type { Answer } from './transport.ts';

/** A list in an answer. @throws LaneError `bad_answer` when `value` is no list, or a list of another length. */
export function arrayIn<Row>(answer: Answer, value: unknown, length?: number): Row[] {
  if (Array.isArray(value) && (length === undefined || value.length === length)) return value;
  const expected = length === undefined ? 'a list' : `a list of ${length}`;
  const message = `invalid response: expected ${expected}`;
  throw new LaneError({ code: 'bad_answer', status: answer.status, message });
}

/** The body of an answer as an object. @throws LaneError `bad_answer` when the body is none. */
export function objectIn<Shape>(answer: Answer): Shape {
  if (typeof answer.body === 'object' && answer.body !== null) return answer.body as Shape;
  throw new LaneError({ code: 'bad_answer', status: answer.status, message: 'the response is not a JSON object' });
}

/**
 * Percent-encodes a name for a path. fetch cannot send the names `.` and `..`: it removes them from the path in every
 * spelling, and would then call another route.
 *
 * @throws LaneError `bad_argument` for `.` and `..`, for an empty name, and for half of a surrogate pair.
 */
export function pathSegment(name: string): string {
  try {
    if (name != null && name !== '' && name !== '.' && name !== '..') return encodeURIComponent(name);
  } catch {
    // Half of a surrogate pair: there is no UTF-8 for it.
  }
  throw badArgument(`the name ${JSON.stringify(name)} cannot be used in a path`);
}

/** Query such as `?a=1&b=2`, without undefined and null values; empty when no value is left. */
export function queryOf(parameters: Readonly<Record<string, string | number | boolean | null | undefined>>): string {
  const query = new URLSearchParams();
  for (const [name, value] of Object.entries(parameters)) {
    if (value !== undefined && value !== null) query.set(name, String(value));
  }
  return query.size === 0 ? '' : `?${query}`;
}

/** @throws LaneError `bad_argument` when `name` is no string: without its name, a call would reach another place. */
export function checkName(what: string, name: unknown): void {
  if (typeof name === 'string') return;
  throw badArgument(`${what} must be a string, got ${shown(name)}`);
}

/** Short text of any value, for error messages. */
export function shown(value: unknown): string {
  if (typeof value === 'function') return 'a function';
  if (typeof value === 'bigint') return `the BigInt ${value}`;
  if (typeof value !== 'object' || value === null) return String(value);
  const tag = tagOf(value);
  if (tag === 'Date' && Number.isNaN(Number(value))) return 'an invalid Date';
  return tag === 'Array' || tag === 'Object' ? `an ${tag.toLowerCase()}` : `an instance of ${tag}`;
}

/** `Map`, `Date` and so on. Unlike `instanceof`, it works for values of another realm, as under Jest. */
export function tagOf(value: unknown): string {
  return Object.prototype.toString.call(value).slice(8, -1);
}

export function badArgument(message: string): LaneError {
  return new LaneError({ code: 'bad_argument', message });
}
