/** Message filters: their text and JSON forms. */
import { parseJson } from './exact-json.ts';
import {
  type FieldPath,
  fieldToken,
  fitsDots,
  keyFault,
  normalField,
  pathOf,
  pathStepsMax,
  pathText,
  readField,
  unquoted,
} from './field-paths.ts';

/** A literal in a filter. Give an integer beyond `Number.MAX_SAFE_INTEGER` as a `bigint`. */
export type FilterValue = string | number | bigint | boolean | null;

const operators = ['=', '!=', '<', '<=', '>', '>=', 'in', 'exists', 'prefix', '!prefix'] as const;

/** How a condition compares. `==` and `<>` are parsed as `=` and `!=`. */
export type FilterOperator = (typeof operators)[number] | '==' | '<>';

/** One condition. A message without the field never matches. Types are not coerced, but a name or header can be compared with a number. */
export interface FilterCondition {
  /** `queue`, `partition`, `transactionId`, `headers.<name>`, `data` or `data.<path>`, such as `data.labels["app.kind"]`. */
  readonly field: string;
  /** The comparison. */
  readonly op: FilterOperator;
  /** A list for `in`; absent for `exists`. */
  readonly value?: FilterValue | readonly FilterValue[];
}

/** Conditions that must all match: text such as `data.n > 5 and headers.type = 'a'`, an array, or a single condition. */
export type Filter =
  | string
  | FilterCondition
  | readonly [field: string, op: FilterOperator, value?: FilterCondition['value']]
  | readonly (FilterCondition | readonly [field: string, op: FilterOperator, value?: FilterCondition['value']])[];

/** Limits of filters and reading queues. */
export const filterLimits = {
  conditions: 16,
  listValues: 64,
  pathSteps: pathStepsMax,
  /** Of the text form. */
  characters: 16_384,
  sources: 16,
  /** Reading queues and filtered groups of one queue. */
  readers: 64,
  /** Reading queues in a chain. */
  depth: 8,
} as const;

/** An invalid filter. */
export class FilterError extends Error {
  override readonly name = 'FilterError';
  /** Character offset in a text filter, or index of the condition in an array; from 0. */
  readonly position: number;

  constructor(fault: string, position: number, unit: 'position' | 'condition' = 'position') {
    super(`invalid filter at ${unit} ${position}: ${fault}`);
    this.position = position;
  }
}

/** Why a field name is invalid; null if it is valid. */
export function filterFieldFault(field: string): string | null {
  const path = readField(field);
  return typeof path === 'string' ? path : null;
}

const operatorFault = `expected one of the operators ${operators.join(', ')}`;
const tooMany = `more than ${filterLimits.conditions} conditions`;
const tooLong = `longer than ${filterLimits.characters} characters`;

function operatorOf(sent: unknown): FilterOperator | undefined {
  const name = sent === '==' ? '=' : sent === '<>' ? '!=' : typeof sent === 'string' && sent.toLowerCase();
  return operators.find((each) => each === name);
}

const isNumber = (value: unknown): boolean => Number.isFinite(typeof value === 'bigint' ? Number(value) : value);

function isValue(value: unknown): value is FilterValue {
  return value === null || typeof value === 'string' || typeof value === 'boolean' || isNumber(value);
}

function valueFault(op: FilterOperator, value: unknown): string | null {
  if (op === 'exists') return value === undefined || value === null ? null : 'exists takes no value';
  if (op === 'in') {
    const isList = Array.isArray(value) && value.length > 0 && value.length <= filterLimits.listValues;
    return isList && value.every(isValue) ? null : `in needs a list of 1 to ${filterLimits.listValues} values`;
  }
  if (!isValue(value)) return `${op} needs a finite number, a string, a boolean or null`;
  if (op === '=' || op === '!=' || typeof value === 'string') return null;
  if (op.endsWith('prefix')) return `${op} needs a string`;
  return isNumber(value) ? null : `${op} needs a number or a string`;
}

function conditionOf(path: FieldPath, op: FilterOperator, value: unknown): FilterCondition {
  const field = normalField(path);
  return op === 'exists' ? { field, op } : { field, op, value: value as FilterValue };
}

function readCondition(sent: unknown, index: number): FilterCondition {
  const fail = (fault: string): never => {
    throw new FilterError(fault, index, 'condition');
  };
  if (index === filterLimits.conditions) fail(tooMany);
  const named = (sent ?? {}) as Partial<FilterCondition>;
  const [field, sentOp, given, ...rest]: unknown[] = Array.isArray(sent) ? sent : [named.field, named.op, named.value];
  if (typeof field !== 'string' || rest.length > 0) return fail('expected {field, op, value} or [field, op, value]');
  const other = Array.isArray(sent) ? undefined : Object.keys(named).find((name) => !/^(field|op|value)$/.test(name));
  if (other !== undefined) return fail(`expected {field, op, value}, without ${other.slice(0, 64)}`);
  const op = operatorOf(sentOp) ?? fail(operatorFault);
  const path = readField(field);
  if (typeof path === 'string') return fail(path);
  const value: unknown = Array.isArray(given) ? [...given] : given;
  const fault = valueFault(op, value);
  return fault === null ? conditionOf(path, op, value) : fail(fault);
}

class TextParser {
  readonly #text: string;
  #at = 0;

  constructor(text: string) {
    this.#text = text;
    this.#take(/\s*/y);
  }

  conditions(): FilterCondition[] {
    const conditions: FilterCondition[] = [];
    do {
      if (conditions.length === filterLimits.conditions) this.#fail(tooMany);
      conditions.push(this.#condition());
    } while (this.#take(/and\b/iy) !== null);
    const at = this.#at;
    if (at === this.#text.length) return conditions;
    return this.#fail(this.#take(/or\b/iy) === null ? 'expected "and"' : '"or" is not supported: use "in"', at);
  }

  #fail(fault: string, at = this.#at): never {
    throw new FilterError(fault, at);
  }

  /** Consumes a token and the white space after it. */
  #take(token: RegExp): string | null {
    token.lastIndex = this.#at;
    const found = token.exec(this.#text)?.[0] ?? null;
    this.#at += found?.length ?? 0;
    while (/\s/.test(this.#text.charAt(this.#at))) this.#at++;
    return found;
  }

  #condition(): FilterCondition {
    const fieldAt = this.#at;
    const dotted = this.#quoted('`');
    const field = dotted ?? this.#take(fieldToken) ?? '';
    const path = readField(field, dotted !== null || !field.includes('['));
    if (typeof path === 'string') return this.#fail(path, fieldAt);
    if (this.#text[this.#at] === '[') this.#fail(keyFault);
    const opAt = this.#at;
    const op = operatorOf(this.#take(/!?[a-z]+|[=!<>]+/iy)) ?? this.#fail(operatorFault, opAt);
    const valueAt = this.#at;
    const value = op === 'exists' ? undefined : op === 'in' ? this.#list() : this.#value();
    const fault = valueFault(op, value);
    return fault === null ? conditionOf(path, op, value) : this.#fail(fault, valueAt);
  }

  #list(): FilterValue[] {
    const isRound = (this.#take(/[([]/y) ?? this.#fail('expected a list in ( ) or [ ]')) === '(';
    const values = [this.#value()];
    while (this.#take(/,/y) !== null) values.push(this.#value());
    if (this.#take(isRound ? /\)/y : /]/y) === null) this.#fail(`expected "," or "${isRound ? ')' : ']'}"`);
    return values;
  }

  #value(): FilterValue {
    const word = this.#take(/(true|false|null|-?(0|[1-9]\d*)(\.\d+)?(e[+-]?\d+)?)(?![\w.])/iy);
    if (word !== null) return parseJson(word.toLowerCase()) as FilterValue;
    return (
      this.#quoted("'") ?? this.#quoted('"') ?? this.#fail('expected a number, a quoted string, true, false or null')
    );
  }

  #quoted(quote: string): string | null {
    if (this.#text[this.#at] !== quote) return null;
    const literal = this.#take(
      new RegExp(String.raw`${quote}([^${quote}\\]|\\.|${quote}{2})*${quote}(?!${quote})`, 'sy'),
    );
    if (literal !== null) return unquoted(literal);
    const hint = this.#text.includes(`\\${quote}`, this.#at) ? ': write a backslash before a quote as \\\\' : '';
    return this.#fail(`the quote is not closed${hint}`);
  }
}

/** Validates a {@link Filter} and returns its conditions. Text that starts with `[` is read as JSON. Throws {@link FilterError}. */
export function parseFilter(filter: unknown): FilterCondition[] {
  if (typeof filter === 'string') {
    if (filter.trimStart().startsWith('[')) return parseFilter(readJson(filter));
    if (filter.length > filterLimits.characters) throw new FilterError(tooLong, filterLimits.characters);
    return new TextParser(filter).conditions();
  }
  const isSingle = Array.isArray(filter) ? operatorOf(filter[1]) !== undefined : 'field' in Object(filter);
  if (isSingle) return parseFilter([filter]);
  if (!Array.isArray(filter) || filter.length === 0) throw new FilterError('expected text or a non-empty array', 0);
  const conditions = Array.from(filter, readCondition);
  if (filterText(conditions).length > filterLimits.characters) throw new FilterError(tooLong, 0);
  return conditions;
}

function readJson(text: string): unknown {
  try {
    return parseJson(text);
  } catch (error) {
    throw new FilterError('invalid JSON', Number(/at position (\d+)/.exec((error as Error).message)?.[1] ?? 0));
  }
}

function quoted(text: string, quote: string): string {
  return `${quote}${text.replaceAll('\\', '\\\\').replaceAll(quote, quote + quote)}${quote}`;
}

function valueText(value: FilterCondition['value']): string {
  if (Array.isArray(value)) return `(${value.map(valueText).join(', ')})`;
  return typeof value === 'string' ? quoted(value, "'") : String(value);
}

/** Uses brackets only where it must, since every broker reads backticks. */
function fieldText(path: FieldPath): string {
  if (!fitsDots(path)) return pathText(path);
  const dotted = path.join('.');
  return /[\s=!<>()[\],'"`]/.test(dotted) ? quoted(dotted, '`') : dotted;
}

/** The canonical text of parsed conditions. Equal filters have equal texts. */
export function filterText(conditions: readonly FilterCondition[]): string {
  const texts = conditions.map(({ field, op, value }) => {
    const name = fieldText(pathOf(field));
    return op === 'exists' ? `${name} exists` : `${name} ${op} ${valueText(value)}`;
  });
  return texts.join(' and ');
}
