/** Rebuilds a stored error. The copy reports where it cannot act as the original did. */
import { type Copied, conversions, isCopying, requestField, type StoredError, typesOf } from './stored-error.ts';

interface Replay {
  /** The copy is to have no HTTP requests, instead of parts of them. */
  readonly isBare: boolean;
  lacks(key: string, isInRequest: boolean): void;
  /** Fails the run, and returns the error to throw. */
  fail(fault: string): Error;
}
type Class = { readonly name: string; readonly prototype: object };

/** Decides `instanceof` for an error whose prototypes lack the class. */
const classTestKey = Symbol.for('lanemq.errorClassTest');

/**
 * JavaScript cannot find a class by its name, but `instanceof` names it, and every error class inherits this method.
 * It changes the result only for restored errors, which get their class at that moment.
 */
function hasInstance(this: Class, value: unknown): boolean {
  if (Function.prototype[Symbol.hasInstance].call(this, value)) return true;
  return Object.getOwnPropertyDescriptor(Object(value), classTestKey)?.value(this) === true;
}

/** `test` gets the classes that have the name of one of `types`, and also the names of all its base classes. */
function onInstanceOf(error: object, types: readonly string[], test: (type: Class) => boolean): void {
  if (!Object.hasOwn(Error, Symbol.hasInstance)) hide(Error, Symbol.hasInstance, hasInstance);
  hide(error, classTestKey, (type: Class) => `,${types}`.endsWith(`,${typesOf(type.prototype)}`) && test(type));
}

const hide = (owner: object, key: PropertyKey, value: unknown): boolean =>
  Reflect.defineProperty(owner, key, { value, configurable: true, writable: true });

function builtInPrototype(types: readonly string[]): object | undefined {
  const prototype = Reflect.get(globalThis, types[0])?.prototype;
  return String(typesOf(prototype)) === String(types) ? prototype : undefined;
}

/** Two libraries may each have a `TimeoutError extends Error`. Only the original shows that it is not of the other's. */
export function watchForNamesakes(original: unknown, onNamesake: () => void): void {
  const types = typesOf(original);
  if (!(original instanceof Error) || builtInPrototype(types) || Object.hasOwn(original, classTestKey)) return;
  onInstanceOf(original, types, () => {
    onNamesake();
    return false;
  });
}

let isPrinting = false;

function printing(print: () => unknown): unknown {
  const before = isPrinting;
  isPrinting = true;
  try {
    return print();
  } finally {
    isPrinting = before;
  }
}

function assignFields(copy: object, stored: Copied, replay: Replay, isInRequest = false): object {
  const { _types, _marks = [], _omitted = [], _methods = [], ...fields } = stored;
  const requests = replay.isBare ? Object.keys(fields).filter((key) => requestField.test(key)) : [];
  for (const key of requests) Reflect.deleteProperty(fields, key);
  const omitted = [..._omitted, ...requests];
  const lacks = (key: string): void => {
    if (isPrinting) return;
    if (isCopying) throw new TypeError(`${key} was not stored`);
    replay.lacks(key, isInRequest || requestField.test(key));
  };
  const define = (target: object, key: string, get: () => unknown): object =>
    Object.defineProperty(target, key, { get, set: (value) => hide(copy, key, value), configurable: true });
  for (const [key, field] of Object.entries(fields))
    Reflect.set(copy, key, restoredValue(field, replay, isInRequest || requestField.test(key)));
  for (const mark of _marks) Reflect.set(copy, Symbol.for(mark), true);
  // Loggers read all own properties of an error, so it inherits these.
  const owner = copy instanceof Error && omitted.length + _methods.length > 0 ? Object.create(Error.prototype) : copy;
  if (owner !== copy) Object.setPrototypeOf(copy, owner);
  for (const key of omitted) {
    define(owner, key, () => {
      lacks(key);
      return Reflect.get(Object.getPrototypeOf(owner), key, copy);
    });
  }
  for (const [name, depth, response] of _methods) {
    const method = () => {
      const prototype = Object.getPrototypeOf(owner);
      // `instanceof` may have supplied only a base class, whose method the original has overridden.
      if (depth === null || typesOf(prototype).length < depth || !(name in prototype)) lacks(`${name}()`);
      return prototype[name];
    };
    const call = (...args: unknown[]): unknown =>
      response !== undefined && args.length === 0 ? response : method()?.apply(copy, args);
    // A task that guards only against a missing request, as in `error.request?.getHeader(name)`, must not throw.
    if (response !== undefined || isInRequest) hide(copy, name, call);
    else define(owner, name, method);
  }
  return copy;
}

function restoredValue(value: unknown, replay: Replay, isInRequest = false): unknown {
  if (typeof value !== 'object' || value === null) return value;
  if (Array.isArray(value)) return value.map((each) => restoredValue(each, replay));
  const { _types: types = [] } = value as Copied;
  if (types.includes('Error')) return restoredError({ types, fields: value }, replay, false);
  const fields = assignFields({}, value, replay, isInRequest);
  return conversions.get(types[0])?.[1](Object(fields)) ?? fields;
}

/** @param isAmbiguous the task has tested the original against a namesake of its class */
export function restoredError({ types, marks, fields }: StoredError, replay: Replay, isAmbiguous: boolean): unknown {
  if (types === undefined) return restoredValue(fields, replay);
  const error = assignFields(new Error(Object(fields).message), { _marks: marks, ...Object(fields) }, replay);
  const heir = Object.getPrototypeOf(error) === Error.prototype ? error : Object.getPrototypeOf(error);
  const builtIn = builtInPrototype(types);
  // For `error.constructor.name`, until `instanceof` supplies the class.
  const standIn = Object.defineProperty(class extends Error {}, 'name', { value: types[0] });
  Object.setPrototypeOf(heir, builtIn ?? standIn.prototype);
  if (builtIn !== undefined) return error;
  let known: object = Error.prototype;
  onInstanceOf(error, types, ({ name, prototype }) => {
    if (isAmbiguous || !Object.prototype.isPrototypeOf.call(known, prototype))
      throw replay.fail(`cannot tell two classes named ${name} apart`);
    known = prototype;
    // Loggers call it, and it may list a field that was not stored.
    const { toJSON } = Object(prototype);
    if (toJSON) hide(error, 'toJSON', (...args: unknown[]) => printing(() => toJSON.apply(error, args)));
    return Reflect.setPrototypeOf(heir, prototype);
  });
  return error;
}
