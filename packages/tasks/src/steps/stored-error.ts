/** Stores an error that a task has caught, so that the `catch` of a later run decides as the first did. */
import { isSecretField, isSkippedField } from '@lanemq/protocol';
import { ChildrenFailed } from '../tasks/errors.ts';
import { isRequest, requestField, requestShape, withoutCredentials } from './request-shape.ts';

export interface StoredError {
  /** The name of its class, and those of the base classes. Absent if `fields` is the thrown value itself. */
  readonly types?: readonly string[];
  /** The registered symbols by which libraries recognize their errors. */
  readonly marks?: readonly string[];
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
const childErrorsLengthMax = 100_000;
/** Like a getter, such a method without parameters is called once, and its response is stored. */
const predicate = /^(is|has|can|should)[A-Z]/;

/** What a copied object has beside its fields. */
export interface Copied {
  /** The classes that it stands for. */
  readonly _types?: readonly string[];
  readonly _marks?: readonly string[];
  _requests?: Record<string, object>;
  _predicates?: Record<string, boolean>;
}

export function typesOf(value: unknown): string[] {
  const types: string[] = [];
  for (let each = Object(value); each !== null; each = Object.getPrototypeOf(each))
    if (Object.hasOwn(each, 'constructor')) types.push(String(each.constructor?.name));
  return types;
}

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
  [...conversions].find(([name]) => Object(value) instanceof Reflect.get(globalThis, name));

/** The output of a program often has the reason at its end. */
const shortened = (text: string, max: number): string =>
  text.length <= max ? text : `${text.slice(0, max / 2)}...${text.slice(-max / 2)}`;

function keysOf(value: object): string[] {
  // These are often getters, or not enumerable.
  const keys = ['name', 'message', 'code', 'status', 'cause', 'errors', 'issues', ...Object.keys(value)];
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

/** A copy of limited size. The short fields at the top, such as `code`, come first. */
function fieldsOf(thrown: unknown): unknown {
  const root: { value?: unknown } = {};
  const todo: [target: object, key: string, value: unknown, depth: number][] = [[root, 'value', thrown, 0]];
  let requests = 0;
  let length = 0;
  for (const [target, key, original, depth] of todo) {
    const [type, [toFields]] = conversionOf(original) ?? [null, []];
    const value = toFields ? toFields(original as never) : original;
    const isObject = typeof value === 'object' && value !== null;
    if (isObject ? !isCopied(value, depth) : /^(function|symbol)$/.test(typeof value)) continue;
    if (isSecret(key, original)) continue;
    const types = type ? [type] : depth > 0 && value instanceof Error && typesOf(value);
    const empty = Array.isArray(value) ? [] : { ...(types && { _types: types, _marks: marksOf(value) }) };
    // A long text leaves space for the fields after it.
    const textLengthMax = Math.min(textMax, Math.max(100, (fieldsLengthMax - length) / 2));
    const copy = isObject ? empty : typeof value === 'string' ? shortened(value, textLengthMax) : value;
    length += key.length + String(copy).length + 6;
    if (length > fieldsLengthMax) break;
    Reflect.set(target, key, copy);
    if (!isObject) continue;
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
  }
  return root.value;
}

export function storedError(error: unknown): StoredError {
  if (error instanceof ChildrenFailed) {
    const failed = [...error.outcomes.entries()].filter(([, { succeeded }]) => !succeeded);
    const length = childErrorsLengthMax / failed.length;
    return { children: failed.map(([index, child]) => [index, child.outcome, String(child.error).slice(0, length)]) };
  }
  const types = typesOf(error);
  return { ...(types.includes('Error') && { types, marks: marksOf(error) }), fields: fieldsOf(error) };
}
