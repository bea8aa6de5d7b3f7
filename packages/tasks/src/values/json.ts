/** Schemas and JSON. */
import { LaneError, type StandardSchema } from '@lanemq/client';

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
