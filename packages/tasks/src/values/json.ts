/** Schemas and JSON. */
import { LaneError, type StandardSchema } from '@lanemq/client';
import { define, isObject, restored, type Stored } from './hints.ts';

type PlainJson =
  string | number | boolean | null | undefined | readonly PlainJson[] | { readonly [key: string]: PlainJson };

/** The first case and the array types end the recursion of a recursive type, which a mapped array would not. */
export type JsonValue<T> = T extends PlainJson
  ? T
  : T extends { toJSON(): infer Converted }
    ? T extends Uint8Array
      ? T
      : JsonParts<Converted>
    : JsonParts<T>;

type JsonParts<T> = T extends PlainJson | Uint8Array | ArrayBuffer | Float32Array | Float64Array
  ? T
  : T extends ReadonlyMap<infer Key, infer Item>
    ? Map<JsonValue<Key>, JsonValue<Item>>
    : T extends ReadonlySet<infer Item>
      ? Set<JsonValue<Item>>
      : T extends readonly (infer Item)[]
        ? Item[] extends T
          ? T extends unknown[]
            ? JsonValue<Item>[]
            : readonly JsonValue<Item>[]
          : { [Index in keyof T]: JsonValue<T[Index]> }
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
async function validate(schema: StandardSchema, value: unknown, subject: string): Promise<unknown> {
  return checkedValue(await schema['~standard'].validate(value), subject);
}

/**
 * Turns each `bigint` into a number if that has the same digits, since `JSON.stringify` writes a number below 1e21 as an
 * integer. Returns `data` itself if it has none.
 */
export function withNumbers(data: unknown): unknown {
  if (typeof data === 'bigint') return String(Number(data)) === String(data) ? Number(data) : data;
  if (!isObject(data)) return data;
  let copy: object | undefined;
  for (const [key, part] of Object.entries(data)) {
    const converted = withNumbers(part);
    if (converted === part) continue;
    copy ??= Array.isArray(data) ? [...data] : { ...data };
    define(copy, key, converted);
  }
  return copy ?? data;
}

/**
 * Restores a value, and converts it by its schema. A schema may also describe the plain JSON, in which undefined is null.
 *
 * @throws LaneError `bad_payload`, with the schema's issues.
 */
export async function read(stored: Stored, schema: StandardSchema | undefined, subject: string): Promise<unknown> {
  if (!isValidator(schema)) return restored(stored);
  try {
    return await validate(schema, restored(stored), subject);
  } catch (error) {
    const value = withNumbers(stored.value);
    if (value !== stored.value) return await read({ ...stored, value }, schema, subject);
    // A schema may list a getter that was not stored as optional.
    const js = Array.isArray(stored.js) ? stored.js.filter((hint) => hint?.[1] !== 'missing') : [];
    if (js.length > 0 && js.length !== stored.js?.length) return await read({ ...stored, js }, schema, subject);
    if (stored.value !== null && stored.js === undefined) throw error;
    return await validate(schema, stored.value ?? undefined, subject);
  }
}

type SchemaResult = Awaited<ReturnType<StandardSchema['~standard']['validate']>>;

/** The place of a schema's issue, such as `pages.0.text`; empty for the value itself. */
const pathOf = ({ path = [] }: NonNullable<SchemaResult['issues']>[number]): string =>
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

/** A schema's messages may quote the value, and whoever reads a job's output can read its error, so only paths are kept. */
export const placesOf = ({ issues }: LaneError): string =>
  [...new Set(issues.map(pathOf))].filter((path) => path !== '').join(', ');
