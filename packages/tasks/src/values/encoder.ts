/** Converts a value to JSON and its hints. */
import { LaneError, type StandardSchema } from '@lanemq/client';
import { parseJson, partsAt, stringifyJson } from '@lanemq/protocol';
import { define, escapedKey, firstObject, type Hint, isObject, markKey, type Path, type Stored } from './hints.ts';
import { isValidator } from './json.ts';

/**
 * Arguments and events are input, which costs nothing to refuse. A step's value and a result are work that is already
 * done. Output is treated like input.
 */
type Use = 'input' | 'output' | 'step' | 'result';

/** A getter's string of this length is stored as a path if the value has it already. */
const sharedLengthMin = 64;

function tagOf(value: unknown): string {
  if (!isObject(value)) return typeof value;
  if (Array.isArray(value)) return 'Array';
  const text = Object.prototype.toString.call(value);
  return text === '[object Object]' ? 'Object' : text.slice(8, -1);
}

const isRawJson = (value: unknown): value is { readonly rawJSON: string } => Object(JSON).isRawJSON?.(value) === true;

/** `1.50e3` and `1500` both have the digits `15`. */
const digitsOf = (number: string): string => number.replace(/e.*|\D/gi, '').replace(/^0+|0+$/g, '');

/** Also works for the objects of another realm, as under Jest. */
const isInstance = (value: object): boolean => Object.getPrototypeOf(Object.getPrototypeOf(value) ?? value) !== null;

const distinct = (hints: readonly Hint[]): Hint[] => [
  ...new Map(hints.map((hint) => [stringifyJson(hint), hint])).values(),
];

const withPath = ([, ...rest]: Hint, path: Path): Hint => [path, ...rest];

/** Makes the hint of a missing property cover every object at its depth, such as the values of a map. */
const widened = (hint: Hint): Hint =>
  hint[1] === 'missing' ? withPath(hint, [...hint[0].slice(1).fill(null), ...hint[0].slice(-1)]) : hint;

const withoutIndexes = (path: Path): Path => path.map((part) => (typeof part === 'number' ? null : part));

const forEveryIndex = (hint: Hint): Hint => (hint[1] === 'missing' ? withPath(hint, withoutIndexes(hint[0])) : hint);

/** Gives the items of an array one hint if it applies to all of them. */
function merged(hints: readonly Hint[], value: unknown): Hint[] {
  const groups = new Map<string, Hint[]>();
  const groupOfHint = hints.map((hint) => {
    const key = JSON.stringify(forEveryIndex(hint));
    const group = groups.get(key) ?? [];
    groups.set(key, group);
    group.push(hint);
    return group;
  });
  const uniform = new Set(
    [...groups.values()].filter((group) => {
      const [path] = forEveryIndex(group[0]);
      return group.length > 1 && group.length === partsAt(value, path.slice(0, -1)).filter(isObject).length;
    }),
  );
  return distinct(hints.map((hint, index) => (uniform.has(groupOfHint[index]) ? forEveryIndex(hint) : hint)));
}

const bytesOf = (value: unknown): number => new TextEncoder().encode(stringifyJson(value)).length;

const toBase64 = (bytes: Uint8Array): string => bytes.toBase64({ alphabet: 'base64url' });

const jsonForms = new Map<string, (value: never) => unknown>([
  ['undefined', () => null],
  ['number', String],
  ['bigint', String],
  ['Date', (date: Date) => date.toJSON() ?? 'Invalid Date'],
  ['Error', (error: Error) => ({ name: error.name, message: error.message })],
  ['Uint8Array', toBase64],
  ['ArrayBuffer', (buffer: ArrayBuffer) => toBase64(new Uint8Array(buffer))],
  ...['Map', 'Set', 'Float32Array', 'Float64Array'].map((tag) => [tag, Array.from] as const),
]);

/** The properties that JSON leaves out, apart from methods. */
function hiddenProperties(value: object): Map<string, PropertyDescriptor> {
  const found = new Map<string, PropertyDescriptor>();
  const seen = new Set(Object.keys(value));
  for (let owner = value; Object.getPrototypeOf(owner) !== null; owner = Object.getPrototypeOf(owner)) {
    for (const [key, property] of Object.entries(Object.getOwnPropertyDescriptors(owner))) {
      const isData = property.get !== undefined || (owner === value && typeof property.value !== 'function');
      if (isData && !seen.has(key)) found.set(key, property);
      seen.add(key);
    }
  }
  return found;
}

class Encoder {
  readonly hints: Hint[] = [];
  /** The hints without the values of getters. */
  readonly #briefHints: Hint[] = [];
  /** The first object that has hints of its own. No reader takes it for a map, so it can hold a mark. */
  instance: object | undefined;
  /** Why the JSON is wrong without the hints. */
  loss: LaneError | undefined;
  readonly #use: Use;
  readonly #allowsToJson: boolean;
  readonly #subject: string;
  readonly #isMarked: boolean;
  readonly #paths = new Map<unknown, Path>();
  readonly #ancestors: unknown[] = [];
  #isInGetter = false;
  #isGetterLost = false;
  /** Inside a `Map` or the like, where no path leads once it is restored. */
  #isInForm = false;

  constructor(use: Use, allowsToJson: boolean, subject: string, isMarked = false) {
    this.#use = use;
    this.#isMarked = isMarked;
    this.#allowsToJson = allowsToJson;
    this.#subject = subject;
  }

  get #keepsAll(): boolean {
    return this.#use === 'step' || this.#use === 'result';
  }

  encode(value: unknown, parent: Path, key?: string | number): unknown {
    if (value === null || typeof value === 'boolean') return value;
    // JSON has no -0.
    if (Number.isFinite(value)) return value || 0;
    if (typeof value === 'string' && value.length < sharedLengthMin) return value;
    if (value === undefined && typeof key === 'string') return value;
    const path = key === undefined ? parent : [...parent, key];
    if (typeof value === 'bigint' && !this.#keepsAll) {
      // A small one would arrive as a number.
      if (Number.isSafeInteger(Number(value))) this.#lose(path, 'a small bigint', [path, 'bigint'], '', true);
      return value;
    }
    const earlier = this.#paths.get(value);
    if (this.#ancestors.includes(value) || (earlier && this.#isInGetter)) {
      this.#lose(path, 'a circular reference', earlier ? [path, 'same', earlier] : undefined);
      return null;
    }
    if (!(earlier || this.#isInForm)) this.#paths.set(value, path);
    if (typeof value === 'string') return value;
    this.#ancestors.push(value);
    try {
      return this.#convert(value, path);
    } finally {
      this.#ancestors.pop();
    }
  }

  #convert(value: unknown, path: Path): unknown {
    if (isRawJson(value)) return this.#raw(value.rawJSON, path);
    const tag = tagOf(value);
    const item =
      typeof Object(value).toJSON === 'function' ? Object(value).toJSON.call(value, String(path.at(-1) ?? '')) : value;
    if (Object.is(item, value)) {
      // An instance behind a getter is often a client or connection, which holds credentials.
      if (tag === 'Array' || (tag === 'Object' && !(this.#isInGetter && isInstance(item))))
        return this.#members(item, path);
      if (tag === 'Promise' && this.#isInGetter) item.catch(() => {});
    } else if (tag === 'Uint8Array' && item?.type === 'Buffer' && this.#keepsAll) {
      if (!this.#isInGetter) this.instance ??= item;
      this.#add([path, 'Buffer']);
      return item;
    } else if (Number.isFinite(item)) {
      // An amount whose JSON is a number stays usable, so it passes even under `typed()`.
      return item || 0;
    } else if (item === undefined || !isObject(value) || (this.#allowsToJson && item !== null)) {
      // As in JSON.stringify, the result of toJSON is not converted again.
      return tagOf(item) === 'Object' && !isRawJson(item)
        ? this.#members(item, path)
        : this.encode(item, path.slice(0, -1), path.at(-1) ?? undefined);
    }
    const form = this.#keepsAll ? jsonForms.get(tag) : undefined;
    const wasInForm = this.#isInForm;
    this.#isInForm = true;
    const data = form && this.encode(form(value as never), path);
    this.#isInForm = wasInForm;
    const what =
      tag === 'number' || tag === 'undefined' ? String(value) : `a ${tag === 'Object' ? 'value with toJSON' : tag}`;
    const needsSchema = this.#use === 'input' && !this.#allowsToJson && !Object.is(item, value);
    const advice = needsSchema ? '. Pass plain JSON, or give the task an input schema that reads its JSON' : '';
    this.#lose(path, what, form && [path, tag], advice);
    // An object in an error is often the request, with its credentials.
    for (const key of tag === 'Error' ? Object.keys(value as Error) : []) {
      if (!(key in Object(data))) this.#getter(value as Error, key, path, !isObject(Object(value)[key]));
    }
    return data;
  }

  /** The receiver parses the text, so a number must survive that. */
  #raw(text: string, path: Path): unknown {
    const parsed = parseJson(text);
    if (typeof parsed !== 'number' || digitsOf(String(parsed)) === digitsOf(text)) return parsed;
    this.#lose(path, 'a number with more digits than a double', undefined, '. Pass it as a string');
    return undefined;
  }

  #members(value: object, path: Path): unknown {
    if (Array.isArray(value)) return [...value].map((item, index) => this.encode(item, path, index) ?? null);
    const data: Record<string, unknown> = {};
    const keys = Object.keys(value);
    for (const key of keys) {
      const item = this.encode(Reflect.get(value, key), path, key);
      if (key === '__proto__') define(data, key, item);
      else if (item !== undefined) data[this.#isMarked ? escapedKey(key) : key] = item;
    }
    const isPlain =
      Object.getPrototypeOf(value) === Object.prototype && Object.getOwnPropertyNames(value).length === keys.length;
    if (isPlain) return data;
    for (const [key, { get, set }] of hiddenProperties(value)) {
      if (get === undefined && this.#use !== 'step') continue;
      if (!this.#isInGetter) this.instance ??= data;
      // An ORM adds accessors for lazy relations, and reading one starts a query. Declared getters have this name.
      const isAdded = set !== undefined && get?.name !== `get ${key}`;
      if (isAdded) this.#add([[...path, key], 'missing', 'lazy']);
      else this.#getter(value, key, path, true);
    }
    return data;
  }

  /** Only a step calls it. Other values leave the job, and a getter may return a secret. */
  #getter(owner: object, key: string, parent: Path, isRead: boolean): void {
    const path = [...parent, key];
    // A getter may return a new object with the same getter.
    if (this.#isInGetter) {
      this.hints.push([path, 'missing']);
      return;
    }
    this.#briefHints.push([path, 'missing']);
    const count = this.hints.push([path, 'missing']);
    if (!(isRead && this.#use === 'step')) return;
    const wasInForm = this.#isInForm;
    this.#isInGetter = this.#isInForm = true;
    this.#isGetterLost = false;
    try {
      const data = this.encode(Reflect.get(owner, key), parent, key);
      if (this.#isGetterLost) this.hints.length = count;
      else this.hints[count - 1] = data === undefined ? [path, 'getter'] : [path, 'getter', data];
    } catch {
      this.hints.length = count;
    } finally {
      this.#isInGetter = false;
      this.#isInForm = wasInForm;
    }
  }

  /** Without a `hint`, the part cannot be stored, and reading it throws. A whole value cannot be left out like that. */
  #lose(path: Path, what: string, hint: Hint | undefined, advice = '', isKept = this.#keepsAll): void {
    const key = path.at(-1);
    const message = `${this.#subject}: ${key ?? 'it'} is ${what}, which JSON cannot express${advice}`;
    const error = (): LaneError => new LaneError({ code: 'bad_payload', message });
    // With a promise or a stream, the work is not done yet.
    const isFatal = hint === undefined && (typeof key !== 'string' || /Promise|Stream|Generator/.test(what));
    // In a getter the walk goes on, to handle the rejection of each promise that it has made.
    if (this.#isInGetter) this.#isGetterLost ||= isFatal;
    else if (isFatal || !isKept) throw error();
    else this.loss ??= error();
    this.#add(hint ?? [path, 'missing']);
  }

  #add(hint: Hint): void {
    this.hints.push(hint);
    if (!this.#isInGetter) this.#briefHints.push(hint);
  }

  /** The fullest hints that fit. JSON that is right without them is never refused for their size. */
  hintsWithin(bytesMax: number, value: unknown): readonly Hint[] | undefined {
    const bytesLeft = bytesMax - envelopeBytes - bytesOf(value);
    if (this.#use === 'step' && bytesOf(this.hints) <= bytesLeft) return this.hints;
    const exact = merged(this.#briefHints, value);
    if (bytesOf(exact) <= bytesLeft) return exact;
    const brief = distinct(exact.map(forEveryIndex));
    if (bytesOf(brief) <= bytesLeft) return brief;
    const wide = distinct(brief.map(widened));
    return bytesOf(wide) <= bytesLeft || this.loss ? wide : undefined;
  }
}

/** For the members around the value and its hints. */
const envelopeBytes = 64;

/** With `typed()`, the compiler expects the original value, and not that of its `toJSON`. */
export const allowsToJson = (schema: StandardSchema | undefined): boolean =>
  schema === undefined || isValidator(schema);

/** Returns a copy. @throws LaneError `bad_payload` for a value that would change silently. */
export function encode(
  original: unknown,
  use: Use,
  allowsToJson: boolean,
  subject: string,
  bytesMax = 2 ** 20,
): Stored {
  const encoder = new Encoder(use, allowsToJson, subject);
  const value = encoder.encode(original, []);
  if (encoder.hints.length === 0) return { value };
  return { value, js: encoder.hintsWithin(bytesMax, value) };
}

/** Like `encode`, for a result or event. It has no place beside it, so one of its objects holds the hints. */
export function encodeMarked(
  original: unknown,
  use: Use,
  allowsToJson: boolean,
  subject: string,
  bytesMax = 2 ** 20,
): unknown {
  const encoder = new Encoder(use, allowsToJson, subject, true);
  const value = encoder.encode(original, []);
  if (encoder.hints.length === 0) return value;
  const js = encoder.hintsWithin(bytesMax, value);
  const host = encoder.loss ? firstObject(value) : encoder.instance;
  if (!isObject(host)) {
    // No object can carry the hints. A large `bigint` needs none as a JSON number, and any other loss throws.
    if (use === 'result') return encodeMarked(original, 'output', allowsToJson, subject, bytesMax);
    throw encoder.loss;
  }
  if (js !== undefined) host[markKey] = [{ js }];
  return value;
}
