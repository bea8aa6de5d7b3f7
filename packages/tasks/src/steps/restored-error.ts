/** Rebuilds a stored error. */
import { isDeepStrictEqual } from 'node:util';
import { hide, restoredRequest } from './request-shape.ts';
import { type Copied, conversions, type StoredError, typesOf } from './stored-error.ts';

/** Decides `instanceof` for an error whose prototypes lack the class. */
const classTestKey = Symbol.for('lanemq.errorClassTest');

/**
 * JavaScript cannot find a class by its name, but `instanceof` names it, and every error class inherits this method.
 * It changes the result only for restored errors, which get their class at that moment.
 */
function hasInstance(this: ErrorConstructor, value: unknown): boolean {
  if (Function.prototype[Symbol.hasInstance].call(this, value)) return true;
  return Object.getOwnPropertyDescriptor(Object(value), classTestKey)?.value(this.prototype) === true;
}

function builtInPrototype(types: readonly string[]): object | undefined {
  const prototype = Reflect.get(globalThis, types[0])?.prototype;
  return String(typesOf(prototype)) === String(types) ? prototype : undefined;
}

/** True for a plain error whose fields are all stored. Its copy needs no check. */
export function isExact(error: unknown, { types, fields }: StoredError): boolean {
  if (types === undefined) return isDeepStrictEqual(error, fields);
  const isStored = (key: PropertyKey): boolean =>
    key === 'stack' || isDeepStrictEqual(Object.getOwnPropertyDescriptor(error, key)?.value, Object(fields)[key]);
  return Object.getPrototypeOf(error) === builtInPrototype(types) && Reflect.ownKeys(Object(error)).every(isStored);
}

function assignFields(copy: object, stored: Copied): object {
  const { _types, _marks = [], _requests = {}, _predicates = {}, ...fields } = stored;
  for (const [key, field] of Object.entries(fields)) Reflect.set(copy, key, restoredValue(field));
  for (const mark of _marks) Reflect.set(copy, Symbol.for(mark), true);
  for (const [key, shape] of Object.entries(_requests)) hide(copy, key, restoredRequest(shape));
  for (const [key, response] of Object.entries(_predicates))
    hide(copy, key, (...args: unknown[]) =>
      args.length === 0 ? response : Object.getPrototypeOf(copy)[key].apply(copy, args),
    );
  return copy;
}

function restoredValue(value: unknown): unknown {
  if (typeof value !== 'object' || value === null) return value;
  if (Array.isArray(value)) return value.map(restoredValue);
  const { _types: types = [] } = value as Copied;
  if (types.includes('Error')) return restoredError({ types, fields: value });
  const fields = assignFields({}, value);
  return conversions.get(types[0])?.[1](Object(fields)) ?? fields;
}

export function restoredError({ types, marks, fields }: StoredError): unknown {
  if (types === undefined) return restoredValue(fields);
  const error = assignFields(new Error(Object(fields).message), { _marks: marks, ...Object(fields) });
  const builtIn = builtInPrototype(types);
  if (builtIn !== undefined) return Object.setPrototypeOf(error, builtIn);
  if (!Object.hasOwn(Error, Symbol.hasInstance)) hide(Error, Symbol.hasInstance, hasInstance);
  let known: object = Error.prototype;
  hide(error, classTestKey, (prototype: object): boolean => {
    // Two libraries may each have a `RateLimitError`, so the names of the base classes must match too.
    const fits =
      `,${types}`.endsWith(`,${typesOf(prototype)}`) && Object.prototype.isPrototypeOf.call(known, prototype);
    if (fits) known = prototype;
    return fits && Reflect.setPrototypeOf(error, prototype);
  });
  // For `error.constructor.name`, until `instanceof` supplies the class.
  const standIn = Object.defineProperty(class extends Error {}, 'name', { value: types[0] });
  return Object.setPrototypeOf(error, standIn.prototype);
}
