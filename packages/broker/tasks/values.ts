/** Durations, options, schemas and JSON. */
import { LaneError, type StandardSchema } from '@lanemq/client';
import { parseDuration } from '@lanemq/protocol';

/** Milliseconds, or a string such as `250ms`, `15m` or `1h30m`. */
export type Duration = number | string;

type PlainJson = string | number | boolean | null | readonly PlainJson[] | { readonly [key: string]: PlainJson };

/** The first case ends the recursion of a recursive type. */
type JsonValue<T> = T extends PlainJson
  ? T
  : T extends { toJSON(): infer Converted }
    ? Converted
    : T extends object
      ? { [Key in keyof T]: JsonValue<T[Key]> }
      : T;

/** A result after its way through JSON: a `Date` is a string, and no result is null. */
export type Json<T> = T extends void ? null : JsonValue<T>;

export function millis(name: string, duration: Duration): number {
  const value = typeof duration === 'string' ? parseDuration(duration) : duration;
  if (value !== undefined && Number.isFinite(value) && value >= 0) return value;
  throw new TypeError(`${name} must be milliseconds or a duration such as '1h30m', got ${String(duration)}`);
}

export function wholeNumber(name: string, value: number, min: number): number {
  if (Number.isInteger(value) && value >= min) return value;
  throw new TypeError(`${name} must be a whole number of at least ${min}, got ${String(value)}`);
}

export function checkOptions(subject: string, options: object, known: readonly string[]): void {
  const unknown = Object.keys(options).find((name) => !known.includes(name));
  if (unknown !== undefined) throw new TypeError(`${subject} has no option ${unknown}, only ${known.join(', ')}`);
}

/** `setTimeout` fires at once when its delay overflows 32 bits. */
export const startTimer = (work: () => void, delayMs: number): ReturnType<typeof setTimeout> =>
  setTimeout(work, Math.min(delayMs, 2 ** 31 - 1));

export const sleep = (delayMs: number): Promise<void> => new Promise((resolve) => startTimer(resolve, delayMs));

/** An application can have the SDK as an ES module and as CommonJS, so `instanceof` would miss some. */
export const isLaneError = (error: unknown): error is LaneError => (error as Error | null)?.name === 'LaneError';

/** Makes `instanceof` also accept the instances of another copy of the package. */
export function shareClass(type: { readonly prototype: object }, name: string): void {
  const brand = Symbol.for(`lanemq.${name}`);
  Object.defineProperty(type.prototype, brand, { value: true });
  Object.defineProperty(type, Symbol.hasInstance, {
    value(this: unknown, value: unknown): boolean {
      return this === type ? brand in Object(value) : Function.prototype[Symbol.hasInstance].call(this, value);
    },
  });
}

/** Takes the place of a schema, to give an `input` or `output` a type that only the compiler checks. */
export function typed<T>(): StandardSchema<T> {
  return { '~standard': { version: 1, vendor: 'lanemq', validate: (value) => ({ value: value as T }) } };
}

/** False for no schema and for `typed()`, which cannot turn a string back into a `Date`. */
export const isValidator = (schema: StandardSchema | undefined): schema is StandardSchema =>
  schema !== undefined && schema['~standard'].vendor !== 'lanemq';

/** @throws LaneError `bad_payload`, with the schema's issues. */
export async function validate(schema: StandardSchema, value: unknown, subject: string): Promise<unknown> {
  return checkedValue(await schema['~standard'].validate(value), subject);
}

/** Like `validate`, for a value that is stored as null also if it was undefined. */
export function validateStored(schema: StandardSchema, value: unknown, subject: string): Promise<unknown> {
  return validate(schema, value, subject).catch((error: unknown) =>
    value === null ? validate(schema, undefined, subject) : Promise.reject(error),
  );
}

type SchemaResult = Awaited<ReturnType<StandardSchema['~standard']['validate']>>;

/** The place of a schema's issue, such as `pages.0.text`; empty for the value itself. */
export const pathOf = ({ path = [] }: NonNullable<SchemaResult['issues']>[number]): string =>
  path.map((part) => String(typeof part === 'object' ? part.key : part)).join('.');

/** @throws LaneError `bad_payload` if the result has issues. */
export function checkedValue(result: SchemaResult, subject: string): unknown {
  if (result.issues === undefined) return result.value;
  const texts = result.issues.map((issue) => {
    const path = pathOf(issue);
    return path === '' ? issue.message : `${path}: ${issue.message}`;
  });
  throw new LaneError({ code: 'bad_payload', message: `${subject}: ${texts.join('; ')}`, issues: result.issues });
}

/** What JSON would lose or change in a value, if anything. `item` is the value after its `toJSON`. */
function lossOf(original: unknown, item: unknown, isInArray: boolean, allowsToJson: boolean): string | null {
  if (typeof item === 'number') return Number.isFinite(item) ? null : String(item);
  if (item === undefined) return isInArray ? 'undefined' : null;
  if (['bigint', 'function', 'symbol'].includes(typeof item)) return `a ${typeof item}`;
  if (typeof original !== 'object' || original === null) return null;
  const tag = Object.prototype.toString.call(original).slice(8, -1);
  const isKept = original === item ? tag === 'Object' || tag === 'Array' : allowsToJson && item !== null;
  return isKept ? null : `a ${tag === 'Object' ? 'value with toJSON' : tag}`;
}

/** @throws LaneError `bad_payload` where `JSON.stringify` would silently change the value. */
export function toJson(value: unknown, allowsToJson: boolean, subject: string): string {
  return JSON.stringify(value, function (this: Record<string, unknown>, key, item) {
    const loss = lossOf(this[key], item, Array.isArray(this), allowsToJson);
    if (loss === null) return item;
    const message = `${subject}: ${key === '' ? 'it' : key} is ${loss}, which JSON cannot express`;
    throw new LaneError({ code: 'bad_payload', message });
  });
}
