/** Hints travel beside a value's JSON, and restore what JSON lacks: getters, and values such as a `bigint` or a `Map`. */
import { parseJson, partsAt, stringifyJson } from '@lanemq/protocol';
import { relationGetter, throwMissing } from './missing-getter.ts';

/** Null stands for every index or key. */
export type Path = readonly (string | number | null)[];

/** `getter` has the getter's value, `same` the path of an equal part, and `missing` may have `lazy`. Other kinds name a type. */
export type Hint = readonly [path: Path, kind: string, detail?: unknown];

export interface Stored {
  readonly value: unknown;
  readonly js?: readonly Hint[] | undefined;
}

/** In a result or event, it lists the unset fields of a Python model, and hints. */
export const markKey = 'lanemq-unset';

const isReserved = (key: string): boolean => key.startsWith(markKey) && /^~*$/.test(key.slice(markKey.length));

/** Keeps a key of the application's data from being read as a mark. */
export const escapedKey = (key: string): string => (isReserved(key) ? `${key}~` : key);

export const isObject = (value: unknown): value is Record<string, unknown> =>
  typeof value === 'object' && value !== null;

/** Unlike an assignment, it is safe for the key `__proto__`. */
export function define(owner: object, key: string | number, value: unknown, enumerable = true): void {
  Object.defineProperty(owner, key, { value, enumerable, writable: true, configurable: true });
}

/** Like the getter of a class, it is not enumerable. */
function defineGetter(owner: object, key: string | number, get: () => unknown): void {
  const accessors = {
    get [key](): unknown {
      return get();
    },
    set [key](value: unknown) {
      define(owner, key, value);
    },
  };
  const property = Object.getOwnPropertyDescriptor(accessors, key);
  Object.defineProperty(owner, key, { ...property, enumerable: false });
}

/** It takes both alphabets. */
const fromBase64 = (text: string): Uint8Array => Uint8Array.fromBase64(text.replaceAll('-', '+').replaceAll('_', '/'));

const toBuffer = ({ data }: { readonly data: readonly number[] }): Uint8Array =>
  (Object(globalThis).Buffer ?? Uint8Array).from([...data]);

const revivers = new Map<string, (data: never) => unknown>([
  ['undefined', () => undefined],
  ['number', Number],
  ['bigint', BigInt],
  ['Date', (text: string) => new Date(text)],
  ['Map', (entries: [unknown, unknown][]) => new Map(entries)],
  ['Set', (items: unknown[]) => new Set(items)],
  ['Error', (fields: object) => Object.defineProperties(new Error(), Object.getOwnPropertyDescriptors(fields))],
  ['Buffer', toBuffer],
  ['Uint8Array', fromBase64],
  ['ArrayBuffer', (text: string) => fromBase64(text).buffer],
  ['Float32Array', (items: number[]) => new Float32Array([...items])],
  ['Float64Array', (items: number[]) => new Float64Array([...items])],
]);

/** `await`, `JSON.stringify` and string conversion read these, although the program does not. */
const isImplicit = (key: string | number): boolean => key === 'then' || key === 'toJSON' || key in Object.prototype;

function apply(root: { value: unknown }, [path, kind, detail]: Hint): void {
  const key = path.at(-1) ?? 'value';
  if (isImplicit(key) && (kind === 'missing' || (kind === 'getter' && detail === undefined))) return;
  for (const owner of partsAt(root, ['value', ...path].slice(0, -1)).filter(isObject)) {
    const revive = revivers.get(kind);
    if (kind === 'missing') {
      if (Object.getOwnPropertyDescriptor(owner, key)?.enumerable || (Array.isArray(owner) && key in owner)) continue;
      defineGetter(owner, key, () => throwMissing(key));
      if (detail === 'lazy') Object.defineProperty(owner, key, { get: relationGetter(key) });
    } else if (kind === 'getter') {
      defineGetter(owner, key, () => detail);
    } else if (Object.hasOwn(owner, key) && (revive !== undefined || kind === 'same')) {
      const value = revive ? revive(owner[key] as never) : partsAt(root.value, detail as Path)[0];
      if (Object.getOwnPropertyDescriptor(owner, key)?.enumerable) define(owner, key, value);
      else defineGetter(owner, key, () => value);
    }
  }
}

/** Unlike `structuredClone`, it creates objects of the caller's realm under Jest. */
export const copyOf = <Data>(data: Data): Data => parseJson(stringifyJson(data) as string) as Data;

/** Leaves `stored` unchanged. */
export function restored({ value, js }: Stored): unknown {
  if (!Array.isArray(js)) return value;
  const root = copyOf({ value, js });
  try {
    for (const hint of root.js) apply(root, hint);
    return root.value;
  } catch {
    // Another program has written the hints.
    return value;
  }
}

const hasMark = (value: unknown): boolean =>
  Array.isArray(value)
    ? value.some(hasMark)
    : isObject(value) && Object.keys(value).some((key) => isReserved(key) || hasMark(value[key]));

export const firstObject = (data: unknown): unknown => [data].flat(Number.POSITIVE_INFINITY).find(isObject);

/** Separates a result or event from its marks, and leaves it unchanged. */
export function unmarked(marked: unknown): Stored {
  if (!hasMark(marked)) return { value: marked };
  const outermost = firstObject(marked);
  let js: Stored['js'];
  function clean(part: unknown): unknown {
    if (Array.isArray(part)) return part.map(clean);
    if (!isObject(part)) return part;
    const { [markKey]: mark, ...members } = part;
    const hints = Object(mark)[0]?.js;
    // Other writers do not escape the key, and an inner object may be a customer's, so it cannot replace data.
    if (Array.isArray(hints))
      js ??= part === outermost ? hints : hints.filter((hint) => ['missing', 'Buffer'].includes(hint?.[1]));
    return Object.fromEntries(
      Object.entries(members).map(([key, item]) => [isReserved(key) ? key.slice(0, -1) : key, clean(item)]),
    );
  }
  return { value: clean(marked), js };
}
