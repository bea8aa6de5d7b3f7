/**
 * Building blocks for the valibot schemas of request bodies. An error message may start with `{name}` or `{path}`, which
 * `parseBody` replaces with the name or the full path of the invalid field.
 */
import * as v from 'valibot';
import { parseIsoTime } from '../../answers/mod.ts';
import { undeclaredText, withHint } from '../../codec/mod.ts';
import { isEmptyList, isObject, type JsonObject } from './small-body.ts';

/** One schema for each field of a wire type. */
export type Entries<Body> = Record<keyof Body, v.GenericSchema>;

/** Runs `first` before `schema`. Unlike a pipe, the result converts to the JSON Schema of `schema`. */
function after<Schema extends v.GenericSchema>(first: v.GenericSchema, schema: Schema): Schema {
  return { ...schema, '~run': v.pipe(first, schema as v.GenericSchema)['~run'] };
}

interface ObjectOptions {
  /** The error for a value that is not an object. */
  readonly message?: string;
  /** The error for an undeclared field, given with a hint. With it, a route that only reads refuses such a field too. */
  readonly unknown?: (name: string, known: readonly string[]) => string;
  /** Resolves aliases before validation. */
  readonly normalize?: (sent: JsonObject) => JsonObject;
  /** Fields that are accepted beside the entries: aliases that `normalize` reads, and those of a returned object. */
  readonly extras?: readonly string[] | ((sent: JsonObject) => readonly string[]);
}

const warningsMax = 5;
/** Null outside of `tolerating`. Valibot gives a schema no other way to report what is not an error. */
let warnings: string[] | null = null;

/** Runs a parser for a route that only reads. Its undeclared fields cause warnings instead of an error. */
export function tolerating<Body>(parse: () => Body): [Body, warnings: string[]] {
  const noted: string[] = [];
  warnings = noted;
  try {
    return [parse(), noted];
  } finally {
    warnings = null;
  }
}

/**
 * Declares the fields of an object, and refuses any other that is not null. Unlike `v.strictObject`, it rejects arrays,
 * reports a misspelt field first, and gives a missing field its own message.
 */
export function object<const Fields extends Record<string, v.GenericSchema>>(
  entries: Fields,
  { message = '{name} must be a JSON object', unknown, normalize = (sent) => sent, extras = [] }: ObjectOptions = {},
): v.GenericSchema<unknown, v.InferOutput<v.ObjectSchema<Fields, undefined>>> {
  const known = Object.keys(entries);
  const missing = ({ path }: v.BaseIssue<unknown>): string =>
    v.safeParse(entries[String(path?.[0].key)], undefined).issues?.[0].message ?? '{name} is required';
  const first = v.pipe(
    v.custom<JsonObject>(isObject, message),
    v.rawTransform(({ dataset: { value }, addIssue, NEVER }) => {
      for (const name in value) {
        if (known.includes(name) || (value[name] === null && unknown === undefined)) continue;
        if ((typeof extras === 'function' ? extras(value) : extras).includes(name)) continue;
        if (warnings === null || unknown !== undefined) {
          addIssue({ message: unknown?.(withHint(name, known), known) ?? undeclaredText('{path}', name, known) });
          return NEVER;
        }
        if (warnings.length < warningsMax) warnings.push(`the field ${withHint(name, known)} is ignored`);
      }
      return normalize(value);
    }),
  );
  return after(first, unknown ? v.strictObject(entries, missing) : v.object(entries, missing));
}

/** For an object without required fields: see `isEmptyList`. */
export function orEmptyList<Schema extends v.GenericSchema>(schema: Schema): Schema {
  const asObject = v.transform((sent: unknown) => (isEmptyList(sent) ? {} : sent));
  return after(v.pipe(v.unknown(), asObject), schema);
}

/** Checks the length before the items, so that an oversized array is cheap to reject. */
export function list<Item extends v.GenericSchema>(item: Item, max: number, tooLong: (length: number) => string) {
  const bounded = v.custom(
    (sent) => !Array.isArray(sent) || sent.length <= max,
    ({ input }) => tooLong((input as unknown[]).length),
  );
  return after(bounded, v.pipe(v.array(item, '{name} must be an array'), v.maxLength(max)));
}

/** Converts a value; `read` returns undefined for an invalid one. */
export function convert<Input, Output>(read: (value: Input) => Output | undefined, message: string) {
  return v.rawTransform<Input, Output>(({ dataset, addIssue, NEVER }) => {
    const value = read(dataset.value);
    if (value !== undefined) return value;
    addIssue({ message });
    return NEVER;
  });
}

export const string = v.string('{name} must be a string');
export const boolean = v.boolean('{name} must be true or false');

/** Null when missing, null or empty. */
export const optionalString = v.nullish(
  v.pipe(
    string,
    v.transform((value) => value || null),
  ),
  null,
);

/** Null when missing or null. An empty one is usually a variable that was not set, and must not widen the request. */
export const filter = v.nullish(v.pipe(string, v.nonEmpty('{name} is empty. Give it a value, or omit it')), null);

export function nonEmpty(message: string) {
  return v.pipe(v.string(message), v.nonEmpty(message));
}

/** `missing` is the error for a field that is missing, null or empty. */
export function requiredString(missing: string) {
  const message = ({ input }: v.StringIssue) => (input == null ? missing : string.message);
  return v.pipe(v.string(message), v.nonEmpty(missing));
}

export function shortString(bytesMax: number) {
  const message = `{name} must be a string of at most ${bytesMax} bytes`;
  return v.pipe(v.string(message), v.maxBytes(bytesMax, message));
}

export function integer(message: string) {
  return v.pipe(v.number(message), v.integer(message));
}

export function range(message: string, min: number, max = Number.MAX_SAFE_INTEGER) {
  return v.pipe(v.number(message), v.integer(message), v.minValue(min, message), v.maxValue(max, message));
}

const notATime = '{name} must be an ISO-8601 time, such as 2026-10-02T09:14:03Z';

/** Converted to microseconds since 1970. */
export const isoTime = v.pipe(v.string(notATime), convert(parseIsoTime, notATime));
