/**
 * Building blocks for the valibot schemas of request bodies. An error message may start with `{name}` or `{path}`, which
 * `parseBody` replaces with the name or the full path of the invalid field.
 */
import * as v from 'valibot';
import { parseIsoTime } from '../../answers/mod.ts';
import { isObject, type JsonObject } from './small-body.ts';
import { unknownName, unreadWarnings } from './unknown-names.ts';

/** One schema for each field of a wire type. */
export type Entries<Body> = Record<keyof Body, v.GenericSchema>;

/** Runs `first` before `schema`. Unlike a pipe, the result converts to the JSON Schema of `schema`. */
function after<Schema extends v.GenericSchema>(first: v.GenericSchema, schema: Schema): Schema {
  return { ...schema, '~run': v.pipe(first, schema as v.GenericSchema)['~run'] };
}

interface ObjectOptions {
  /** The error for a value that is not an object. */
  readonly message?: string;
  /** The error for an unknown field. Without it, unknown fields are ignored; see `noteIgnored`. */
  readonly unknown?: (name: string, known: readonly string[]) => string;
  /** Resolves aliases before validation. */
  readonly normalize?: (sent: JsonObject) => JsonObject;
  /** Names that `normalize` reads beside those of the fields. */
  readonly aliases?: readonly string[];
}

const warningsMax = 5;
/** Null outside of `noteIgnored`. Valibot gives a schema no other way to report what is not an error. */
let ignored: IgnoredFields | null = null;

interface IgnoredFields {
  /** About the first few. */
  readonly warnings: string[];
  readonly fields: [name: string, value: unknown][];
}

/** Runs a parser, and returns its result with the fields that it ignored. */
export function noteIgnored<Body>(parse: () => Body): [Body, IgnoredFields] {
  const noted: IgnoredFields = { warnings: [], fields: [] };
  ignored = noted;
  try {
    return [parse(), noted];
  } finally {
    ignored = null;
  }
}

function warnOfIgnored(sent: JsonObject, known: readonly string[], aliases: readonly string[]): void {
  for (const name in sent) {
    if (ignored === null || known.includes(name) || aliases.includes(name)) continue;
    if (ignored.fields.push([name, sent[name]]) <= warningsMax) ignored.warnings.push(...unreadWarnings([name], known));
  }
}

/** Unlike `v.object`, rejects arrays, reports a misspelt field first, and gives a missing field its own message. */
export function object<const Fields extends Record<string, v.GenericSchema>>(
  entries: Fields,
  { message = '{name} must be a JSON object', unknown, normalize = (sent) => sent, aliases = [] }: ObjectOptions = {},
): v.GenericSchema<unknown, v.InferOutput<v.ObjectSchema<Fields, undefined>>> {
  const known = Object.keys(entries);
  const missing = ({ path }: v.BaseIssue<unknown>): string =>
    v.safeParse(entries[String(path?.[0].key)], undefined).issues?.[0].message ?? '{name} is required';
  const first = v.pipe(
    v.custom<JsonObject>(isObject, message),
    v.rawTransform(({ dataset: { value }, addIssue }) => {
      const name = unknown ? unknownName(Object.keys(value), known) : null;
      if (name !== null) addIssue({ message: unknown?.(name, known) });
      if (!unknown) warnOfIgnored(value, known, aliases);
      return normalize(value);
    }),
  );
  return after(first, unknown ? v.strictObject(entries, missing) : v.object(entries, missing));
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
