/** Evaluates the conditions of a filter on field values. */
import type { FilterCondition, FilterValue } from '@lanemq/protocol';
import { type Condition, exactCondition } from './conditions.ts';

/** Stands for any object or array: it exists, and equals no literal. */
export const structured = Symbol('structured');

export type FieldValue = FilterValue | typeof structured;

export interface Predicate {
  readonly field: string;
  /** Not called for an absent field, which never matches. */
  readonly test: (found: FieldValue) => boolean;
}

const isNumber = (value: unknown): value is number | bigint => typeof value === 'number' || typeof value === 'bigint';

/** Orders a field's value against a literal: numbers, or strings by their UTF-8 bytes. NaN for any other pair. */
function compare(a: FieldValue, b: unknown): number {
  if (typeof b === 'number' && isNumber(a)) return Number(a) - b;
  if (typeof b === 'bigint' && isNumber(a)) return Number(a > b) - Number(a < b);
  if (typeof a !== 'string' || typeof b !== 'string') return Number.NaN;
  let i = 0;
  while (i < a.length && a.charCodeAt(i) === b.charCodeAt(i)) i++;
  return (a.codePointAt(i) ?? -1) - (b.codePointAt(i) ?? -1);
}

const equals = (found: FieldValue, value: unknown): boolean =>
  found === value || (isNumber(value) && compare(found, value) === 0);

function testOf({ op, value }: FilterCondition): Predicate['test'] {
  switch (op) {
    case '=':
    case '==':
      return (found) => equals(found, value);
    case '!=':
    case '<>':
      return (found) => !equals(found, value);
    case '<':
      return (found) => compare(found, value) < 0;
    case '<=':
      return (found) => compare(found, value) <= 0;
    case '>':
      return (found) => compare(found, value) > 0;
    case '>=':
      return (found) => compare(found, value) >= 0;
    case 'in':
      return (found) => (value as readonly FilterValue[]).some((each) => equals(found, each));
    case 'exists':
      return () => true;
    case 'prefix':
    case '!prefix':
      return (found) => typeof found === 'string' && found.startsWith(value as string) === (op === 'prefix');
  }
}

/** The value of a JSON number. It is a `bigint` if a double would round its digits. */
export function numberOf(text: string): number | bigint {
  const rounded = Number(text);
  return Math.abs(rounded) > Number.MAX_SAFE_INTEGER && /^-?\d{1,308}\s*$/.test(text) ? BigInt(text) : rounded;
}

/** The number or boolean whose JSON is exactly this text. Otherwise the text itself, as for `042`. */
function literalOf(text: FieldValue): FieldValue {
  if (typeof text !== 'string') return text;
  const literal = text === 'true' || text === 'false' ? text === 'true' : numberOf(text);
  return String(literal) === text ? literal : text;
}

/** True if the condition compares a name or a header with a number or a boolean. */
export function comparesTextWithLiteral({ field, value }: Pick<Condition, 'field' | 'value'>): boolean {
  return !/^data\b/.test(field) && [value ?? ''].flat().some((each) => typeof each !== 'string');
}

export function predicateOf(condition: Condition): Predicate {
  const { field, op, value } = exactCondition(condition);
  const test = testOf({ field, op, value: value ?? null });
  if (!comparesTextWithLiteral(condition)) return { field, test };
  // Names and headers are always text, so `partition = 42` can only mean the partition that is called 42.
  return { field, test: (found) => (op === 'in' && test(found)) || test(literalOf(found)) };
}
