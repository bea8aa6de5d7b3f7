/** Turns the error of a step into JSON, from which every run builds the copy that the task gets. */
import { createHash } from 'node:crypto';
import { isSecretField, isSkippedField } from '@lanemq/protocol';
import { ChildrenFailed } from '../tasks/errors.ts';
import { classPrototypes, isGlobalClass, lackedClasses, typesOf } from './class-tests.ts';
import { isRequest, publicKeys, requestField, requestShape, withoutCredentials } from './request-shape.ts';

export interface StoredError {
  /** The name of its class, and those of the base classes. Absent if `fields` is the thrown value itself. */
  readonly types?: readonly string[];
  /** The registered symbols by which libraries recognize their errors. */
  readonly marks?: readonly string[];
  readonly stack?: string;
  readonly fields?: unknown;
  /** Of a gather: the children that did not succeed. */
  readonly children?: readonly (readonly [index: number, outcome: string, error: string])[];
}

const depthMax = 12;
/** Lower than for plain data, since an instance may lead to a whole client or application. */
const instanceDepthMax = 4;
const keysMax = 1000;
const textMax = 16_000;
const fieldsLengthMax = 48_000;
const requestsMax = 4;
const stackLengthMax = 4000;
const gapsLengthMax = 8000;
/** The runtime, loggers and the SDK read these from any value, so reading them must not throw. */
const probedKey = /^(name|message|stack|cause|errors|then|toJSON|toString|inspect|constructor)$/;
const childErrorsLengthMax = 100_000;
/** Like a getter, such a method without parameters is called once, and its response is stored. */
const predicate = /^(is|has|can|should)[A-Z]/;

const copiedKey = /^_(types|marks|lackedClasses|requests|predicates|json|lacks|methods|bodies)$/;

/** What a copied object has beside its fields. */
export interface Copied {
  /** The classes that it stands for. */
  readonly _types?: readonly string[];
  readonly _marks?: readonly string[];
  /** The classes of the original that it does not stand for. */
  readonly _lackedClasses?: readonly string[];
  /** The original's `Object.keys`, if they are not those of the stored fields. */
  _keys?: string[];
  _requests?: Record<string, object>;
  _predicates?: Record<string, boolean | string>;
  /** What its own `toJSON` has returned. */
  readonly _json?: unknown;
  /** Of the last item of a list, which stands for all the rest: the length of the original. */
  readonly _listLength?: number;
  /** The members of the original that were not copied. */
  _lacks?: string[];
  /** Of an error: its methods, each with the name of the class that defines it. */
  _methods?: Record<string, string>;
  /** Of an error: the `bodyHash` of each of its classes below `Error`. */
  _bodies?: string[];
}

/** The classes that the copy of a value stands for. Of a value that is no error, that is only its nearest global class. */
function copiedTypes(value: unknown, depth: number): string[] | false {
  if (value instanceof Error) return depth > 0 && typesOf(value);
  const global = typeof value === 'object' && classPrototypes(value).find(isGlobalClass);
  return global && global !== Object.prototype ? typesOf(global).slice(0, 1) : false;
}

/** Identifies the source of a class, apart from its name and base class. */
export const bodyHash = (prototype: object): string =>
  createHash('sha256')
    .update(String(prototype.constructor).replace(/^[^{]*/, ''))
    .digest('hex')
    .slice(0, 8);

function marksOf(error: unknown): string[] {
  const marks: string[] = [];
  for (let each = Object(error); each !== null; each = Object.getPrototypeOf(each)) {
    const symbols = Object.getOwnPropertySymbols(each);
    const flags = symbols.filter((symbol) => Object.getOwnPropertyDescriptor(each, symbol)?.value === true);
    marks.push(...flags.flatMap((symbol) => Symbol.keyFor(symbol) ?? []));
  }
  return marks;
}

const isPublicEntry = ([key, value]: readonly unknown[]): boolean =>
  typeof key !== 'string' || !(isSkippedField(key) || isSecret(key, value));

/** The values that JSON would lose, by class: how to turn each into fields, and back. */
export const conversions = new Map<
  string,
  readonly [(value: never) => object, (fields: Record<string, string>) => unknown]
>([
  ['Date', [(date: Date) => ({ ms: String(date.getTime()) }), ({ ms }) => new Date(Number(ms))]],
  ['BigInt', [(number: bigint) => ({ text: String(number) }), ({ text }) => text && BigInt(text)]],
  ['Number', [(number: number) => ({ text: String(number) }), ({ text }) => Number(text)]],
  ['URL', [(url: URL) => ({ href: withoutCredentials(url.href) }), ({ href }) => URL.parse(href)]],
  ['Set', [(set: Set<unknown>) => ({ ...[...set] }), (fields) => new Set(Object.values(fields))]],
  [
    'Map',
    [
      (map: Map<unknown, unknown>) => ({ ...[...map].filter(isPublicEntry) }),
      (fields) => new Map(Object.values<never>(Object(fields))),
    ],
  ],
  ['Buffer', [(bytes: Buffer) => ({ text: bytes.toString('latin1') }), ({ text = '' }) => Buffer.from(text, 'latin1')]],
  ['Headers', [Object.fromEntries, (fields) => new Headers(fields)]],
]);

const conversionOf = (value: unknown) =>
  Number.isFinite(value)
    ? undefined
    : [...conversions].find(([name]) => Object(value) instanceof Reflect.get(globalThis, name));

/** The output of a program often has the reason at its end. */
const shortened = (text: string, max: number): string =>
  text.length <= max ? text : `${text.slice(0, max / 2)}...${text.slice(-max / 2)}`;

function keysOf(value: object): string[] {
  // These are often getters, or not enumerable.
  const common = ['name', 'message', 'code', 'status', 'cause', 'errors', 'issues'];
  const keys = value instanceof Error ? [...common, ...Object.keys(value)] : [...Object.keys(value), ...common];
  if (typesOf(value).includes('Response')) keys.push('ok', 'statusText', 'headers', 'url');
  for (let each = value; each instanceof Error; each = Object.getPrototypeOf(each)) {
    for (const [key, { get }] of Object.entries(Object.getOwnPropertyDescriptors(each)))
      if (get || predicate.test(key) || requestField.test(key)) keys.push(key);
  }
  return [...new Set(keys)]
    .filter((key) => key in value && (requestField.test(key) || !isSkippedField(key)))
    .slice(0, keysMax);
}

const isSecret = (key: string, value: unknown): boolean =>
  (typeof value === 'string' || Buffer.isBuffer(value)) && isSecretField(key);

const isCopied = (value: object, depth: number): boolean =>
  !ArrayBuffer.isView(value) &&
  depth < (Array.isArray(value) || value instanceof Error || typesOf(value).length <= 1 ? depthMax : instanceDepthMax);

const hasOwnText = ({ toString: method }: object): boolean =>
  typeof method === 'function' && method !== Object.prototype.toString && method !== Error.prototype.toString;

/** Names what the copy of an object lacks, so that reading it can throw instead of giving `undefined`. */
function gapsOf(value: object, copy: Copied): Copied {
  const types = typesOf(value);
  const classes = classPrototypes(value).slice(0, Math.max(0, types.indexOf('Error')));
  const methods = new Map<string, string>();
  const lacks = hasOwnText(value) && !Object.hasOwn(copy._predicates ?? {}, 'toString') ? ['toString'] : [];
  for (const key of new Set([...Object.getOwnPropertyNames(value), ...publicKeys(Object.getPrototypeOf(value))])) {
    if (probedKey.test(key) || Object.hasOwn(copy, key) || copy._requests?.[key]) continue;
    const owner = [value, ...classPrototypes(value)].find((each) => Object.hasOwn(each, key));
    const { get, value: member } = Object.getOwnPropertyDescriptor(owner ?? {}, key) ?? {};
    if (typeof member === 'function' && classes.includes(Object(owner))) methods.set(key, typesOf(owner)[0]);
    else if ((get || member != null) && copy._predicates?.[key] === undefined) lacks.push(key);
  }
  return {
    ...(lacks.length > 0 && { _lacks: lacks }),
    ...(methods.size > 0 && { _methods: Object.fromEntries(methods) }),
    ...(classes.length > 0 && { _bodies: classes.map(bodyHash) }),
  };
}

/** Returns the copies for whose gaps there is no space. */
function noteGaps(copies: readonly (readonly [value: object, copy: Copied])[]): object[] {
  const unnoted: object[] = [];
  let length = 0;
  for (const [value, copy] of copies) {
    const gaps = gapsOf(value, copy);
    const added = JSON.stringify(gaps).length - 2;
    if (length + added > gapsLengthMax) unnoted.push(copy);
    else {
      length += added;
      Object.assign(copy, gaps);
    }
  }
  return unnoted;
}

/** Where a copy is, and what it stands for. */
interface Place {
  readonly parent: object;
  readonly key: string;
  readonly value: object;
  /** The outermost `Set`, `Map` or `Buffer` that it is, or that it is in. */
  readonly collection?: object;
}

/** Leaves out an object, and names it among the gaps of its parent. */
function markLacking(places: ReadonlyMap<object, Place>, copy: object): void {
  const { parent, key } = places.get(copy) as Place;
  if (!places.has(parent) || probedKey.test(key)) return;
  Reflect.deleteProperty(parent, key);
  Object.assign(parent, { _lacks: [...((parent as Copied)._lacks ?? []), key] });
}

/** Leaves no part that seems whole but is not. A list ends at its first gap, and a `Set`, `Map` or `Buffer` with one is left out. */
function markGaps(places: ReadonlyMap<object, Place>, copies: Parameters<typeof noteGaps>[0]): void {
  const remove = (place?: Place) => place && Reflect.deleteProperty(place.parent, place.key);
  const firstGap = (copy: object, value: object) => Object.keys(value).find((key) => !Object.hasOwn(copy, key));
  for (const [copy, { value, collection }] of places) {
    const isList = copy === collection || Array.isArray(copy);
    if (collection && isList && firstGap(copy, value)) remove(places.get(collection));
  }
  for (const copy of noteGaps(copies)) {
    let place = places.get(copy);
    while (place && !Array.isArray(place.parent)) place = places.get(place.parent);
    if (place === undefined) markLacking(places, copy);
    else if (!place.collection) remove(place);
  }
  for (const [copy, { value }] of places) {
    if (!Array.isArray(copy)) continue;
    const index = Number(firstGap(copy, value));
    if (index >= 0) copy.splice(0, copy.length, ...copy.slice(0, index), { _listLength: Object(value).length });
  }
  for (const [value, copy] of copies) {
    const stored = Object.entries(copy).filter(([key, field]) => field !== undefined && !copiedKey.test(key));
    const keys = Object.keys(value);
    if (keys.length <= keysMax && String(keys) !== String(stored.map(([key]) => key))) copy._keys = keys;
  }
}

/** A copy of limited size. The short fields at the top, such as `code`, come first. */
function fieldsOf(thrown: unknown): unknown {
  const root: { value?: unknown } = {};
  const todo: [target: object, key: string, value: unknown, depth: number][] = [[root, 'value', thrown, 0]];
  const copies: [value: object, copy: Copied][] = [];
  const places = new Map<object, Place>();
  let requests = 0;
  let length = 0;
  for (const [target, key, original, depth] of todo) {
    const [type, [toFields]] = conversionOf(original) ?? [null, []];
    const value = toFields ? toFields(original as never) : original;
    const isObject = typeof value === 'object' && value !== null;
    if (isObject ? !isCopied(value, depth) : /^(function|symbol)$/.test(typeof value)) continue;
    if (isSecret(key, original)) continue;
    const types = type ? [type] : copiedTypes(value, depth);
    const classes = Array.isArray(value) ? [] : lackedClasses(original);
    const empty = Array.isArray(value)
      ? []
      : {
          ...(types && { _types: types, _marks: marksOf(value) }),
          ...(classes.length > 0 && { _lackedClasses: classes }),
        };
    // A long text leaves space for the fields after it.
    const textLengthMax = Math.min(textMax, Math.max(100, (fieldsLengthMax - length) / 2));
    const copy = isObject ? empty : typeof value === 'string' ? shortened(value, textLengthMax) : value;
    // Only a message may be cut, because logs need it.
    if (typeof value === 'string' && copy !== value && depth > 0 && !probedKey.test(key)) continue;
    length += key.length + String(copy).length + String(classes).length + 6;
    if (length > fieldsLengthMax) break;
    Reflect.set(target, key, copy);
    if (!isObject) continue;
    const collection =
      places.get(target)?.collection ?? (type === 'Set' || type === 'Map' || type === 'Buffer' ? empty : undefined);
    places.set(empty, { parent: target, key, value, ...(collection && { collection }) });
    if (!type && !Array.isArray(value)) copies.push([value, empty as Copied]);
    // Zod's classes have their own `instanceof`, which reads this.
    if (value instanceof Error && '_zod' in value)
      todo.push([empty, '_zod', { traits: Object(value._zod).traits }, depth]);
    for (const each of keysOf(value)) {
      try {
        const [member, stored] = [Reflect.get(value, each), empty as Copied];
        const isPredicate =
          value instanceof Error && predicate.test(each) && typeof member === 'function' && member.length === 0;
        const field = isPredicate ? member.call(value) : member;
        // A getter may have started it, and an unhandled rejection would end the worker.
        if (field instanceof Promise) field.catch(() => {});
        else if (isPredicate) {
          if (typeof field === 'boolean') stored._predicates = { ...stored._predicates, [each]: field };
        } else if (requestField.test(each)) {
          if (isRequest(each, field) && ++requests <= requestsMax)
            stored._requests = { ...stored._requests, [each]: requestShape(field) };
        } else {
          const isUrl = each === 'url' && typesOf(value).includes('Response');
          todo.push([empty, each, isUrl ? withoutCredentials(field) : field, depth + 1]);
        }
      } catch {
        // A getter has thrown.
      }
    }
    if (type || Array.isArray(value) || key === '_json') continue;
    try {
      // The text of any other object, such as headers, could have credentials.
      if (hasOwnText(value) && (depth === 0 || value instanceof Error)) {
        const [stored, text] = [empty as Copied, shortened(String(value), textLengthMax)];
        stored._predicates = { ...stored._predicates, toString: text };
        length += text.length;
      }
      if (typeof Object(value).toJSON === 'function') todo.push([empty, '_json', Object(value).toJSON(), depth]);
    } catch {
      // The method has thrown.
    }
  }
  markGaps(places, copies);
  return root.value;
}

export function storedError(error: unknown): StoredError {
  if (error instanceof ChildrenFailed) {
    const failed = [...error.outcomes.entries()].filter(([, { succeeded }]) => !succeeded);
    const length = childErrorsLengthMax / failed.length;
    return { children: failed.map(([index, child]) => [index, child.outcome, String(child.error).slice(0, length)]) };
  }
  const types = typesOf(error);
  const fields = fieldsOf(error);
  if (!types.includes('Error')) return { fields };
  return { types, marks: marksOf(error), stack: shortened(String(Object(error).stack), stackLengthMax), fields };
}
