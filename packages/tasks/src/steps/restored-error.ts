/**
 * Rebuilds a stored error. Every run gets this copy, also the one in which the step has failed, so a `catch` takes the
 * same branch in all of them. Where the copy cannot act as the original would, it throws, so the task fails in that first run.
 */
import { inspect } from 'node:util';
import { classTestKey, hasInstance, isUnlinked, lackedClassesKey, typesOf, watchClasses } from './class-tests.ts';
import { noteOriginal } from './original-errors.ts';
import { hide, restoredRequest } from './request-shape.ts';
import { bodyHash, type Copied, conversions, type StoredError } from './stored-error.ts';

const lacking = (what: string, options?: ErrorOptions): TypeError =>
  new TypeError(
    `a catch gets only a stored copy of a step's error, which ${what}. Move the catch inside the step, and return what you need`,
    options,
  );

/** Two libraries may each have a `DatabaseError`, with other base classes. But a deploy may also change a base class. */
function isStoredClass(prototype: object, types: readonly string[], bodies: readonly string[] = []): boolean {
  const theirs = typesOf(prototype);
  const index = types.indexOf(theirs[0]);
  if (index < 0) return false;
  const ours = types.slice(index);
  if (String(ours) === String(theirs)) return true;
  const isExtended = ours.every((name) => theirs.includes(name)) || theirs.every((name) => ours.includes(name));
  return isExtended && bodies[index] === bodyHash(prototype);
}

/** The nearest built-in class, extended by empty classes with the stored names, as for `error.constructor.name`. */
function standIn(types: readonly string[]): { readonly prototype: object; readonly builtIn: object } {
  // An error that Python has stored has none of JavaScript's classes.
  const global = Reflect.get(globalThis, types[0] ?? 'Error')?.prototype;
  if (global === Error.prototype || String(typesOf(global)) === String(types))
    return { prototype: global, builtIn: global };
  const { prototype, builtIn } = standIn(types.slice(1));
  const type = Object.defineProperty(class extends Object(prototype).constructor {}, 'name', { value: types[0] });
  return { prototype: type.prototype, builtIn };
}

function refuseReads(owner: object, keys: readonly string[] = []): void {
  for (const key of keys) {
    Reflect.defineProperty(owner, key, {
      configurable: true,
      get(): never {
        throw lacking(`lacks ${key}`);
      },
      set(value: unknown): void {
        Object.defineProperty(this, key, { value, configurable: true, writable: true, enumerable: true });
      },
    });
  }
}

/** Reads no getter. */
const partOf = (original: unknown, key: PropertyKey): unknown =>
  Object.getOwnPropertyDescriptor(Object(original), key)?.value;

/** `JSON.stringify` calls no `toJSON` on what another has returned. */
const asJson = (copy: unknown): unknown => Object(copy).toJSON?.() ?? copy;

function assignFields(copy: object, stored: Copied, original: unknown): object {
  const { _types, _lackedClasses, _keys, _bodies, _lacks, _methods, ...rest } = stored;
  const { _marks = [], _requests = {}, _predicates = {}, _json, ...fields } = rest;
  if (_json !== undefined) hide(copy, 'toJSON', () => asJson(restoredValue(_json, undefined)));
  for (const [key, field] of Object.entries(fields))
    Reflect.set(copy, key, restoredValue(field, partOf(original, key)));
  for (const mark of _marks) Reflect.set(copy, Symbol.for(mark), true);
  for (const [key, shape] of Object.entries(_requests)) hide(copy, key, restoredRequest(shape));
  for (const [key, response] of Object.entries(_predicates))
    hide(copy, key, (...args: unknown[]) =>
      args.length === 0 ? response : Object.getPrototypeOf(copy)[key].apply(copy, args),
    );
  return copy;
}

/** Makes these the copy's `Object.keys`. JSON has dropped those whose value is undefined. */
function listKeys(copy: object, keys: readonly string[] | undefined): void {
  if (keys === undefined) return;
  for (const key of Object.keys(copy)) Reflect.defineProperty(copy, key, { enumerable: false });
  for (const key of keys) {
    const property = Object.getOwnPropertyDescriptor(copy, key) ?? { configurable: true, writable: true };
    Reflect.deleteProperty(copy, key);
    Reflect.defineProperty(copy, key, { ...property, enumerable: true });
  }
}

/** The items that were not copied are holes, so reading one reaches the prototype. */
function restoredList(stored: readonly unknown[], original: unknown): unknown[] {
  const { _listLength: length }: Copied = Object(stored.at(-1));
  const items = length === undefined ? stored : stored.slice(0, -1);
  const list = items.map((each, index) => restoredValue(each, partOf(original, index)));
  if (length === undefined) return list;
  const isLacking = (key: string | symbol): boolean => /^\d+$/.test(String(key)) && Number(key) < length;
  const rest = new Proxy([], {
    has: (target, key) => isLacking(key) || key in target,
    get(target, key): unknown {
      if (isLacking(key)) throw lacking(`lacks item ${String(key)} of a list`);
      return Reflect.get(target, key);
    },
  });
  return Object.setPrototypeOf(Object.assign(list, { length }), rest);
}

function restoredValue(value: unknown, original: unknown): unknown {
  if (typeof value !== 'object' || value === null) return value;
  if (Array.isArray(value)) return restoredList(value, original);
  const { _types: types = [], _lackedClasses: classes } = value as Copied;
  if (types.includes('Error')) return restoredError({ types, fields: value }, original);
  const copy = restoredObject(value, original);
  if (classes === undefined) return copy;
  hide(copy, lackedClassesKey, classes);
  hide(copy, classTestKey, (tested: object): boolean => {
    if (classes.includes(typesOf(tested)[0])) throw lacking(`lacks its class ${typesOf(tested)[0]}`);
    return false;
  });
  return copy;
}

/** The copy of a value that is no error has only its nearest global class. */
function restoredObject(stored: Copied, original: unknown): object {
  const { _types: [type] = [], _lacks = [], _keys } = stored;
  const copy = assignFields({}, stored, original);
  const conversion = conversions.get(type);
  if (conversion !== undefined) return (conversion[1](Object(copy)) ?? copy) as object;
  const fields = { ...copy };
  refuseReads(copy, _lacks);
  listKeys(copy, _keys);
  // So that it can be logged.
  if (_keys?.some((key) => _lacks.includes(key)) && !Object.hasOwn(copy, 'toJSON'))
    hide(copy, 'toJSON', () => Object.fromEntries(Object.keys(copy).map((key) => [key, partOf(copy, key)])));
  const prototype = type === undefined ? undefined : Reflect.get(globalThis, type)?.prototype;
  if (prototype === undefined) return copy;
  // The method of the class needs a real instance.
  hide(copy, inspect.custom, (_: number, options: object) => `${type} ${inspect(fields, options)}`);
  return Object.setPrototypeOf(copy, prototype);
}

/**
 * Gives the copy these prototypes: first one that stands for its missing fields and its methods, and then the most
 * derived of its classes that an `instanceof` has named so far, or else a stand-in.
 */
function assignClass(copy: object, types: readonly string[], stored: Copied, original: unknown): void {
  const { _lacks = [], _methods = {}, _bodies } = stored;
  const { prototype, builtIn } = standIn(types);
  const hasGaps = _lacks.length > 0 || Object.keys(_methods).length > 0;
  const gaps: object | null = hasGaps ? Object.create(prototype) : null;
  Object.setPrototypeOf(copy, gaps ?? prototype);
  let known = builtIn;
  if (gaps !== null) {
    refuseReads(gaps, _lacks);
    for (const [key, owner] of Object.entries(_methods))
      hide(gaps, key, (...args: unknown[]) => callMethod(copy, known, owner, key, args));
  }
  if (prototype === builtIn) return;
  // Under `--frozen-intrinsics` this has no effect: see `hidesClass`.
  hide(Error, Symbol.hasInstance, hasInstance);
  // A later run would not notice an `instanceof` with one of these, so the first run must refuse it.
  const unlinked = watchClasses(original, builtIn);
  hide(copy, classTestKey, (tested: object): boolean => {
    if (unlinked.includes(tested)) throw lacking(`lacks its class ${typesOf(tested)[0]}`);
    if (isUnlinked(tested)) return false;
    if (!Object.prototype.isPrototypeOf.call(known, tested) || !isStoredClass(tested, types, _bodies)) return false;
    // The original may itself be a copy, which a later step has thrown.
    if (original !== undefined && !hasInstance.call(tested.constructor, original))
      throw lacking(`cannot tell its class ${typesOf(tested)[0]} from another of that name`);
    known = tested;
    return Reflect.setPrototypeOf(gaps ?? copy, tested);
  });
}

/** True if `instanceof` cannot find the class of a copy, or of an error in it, because `Error` is frozen. */
export function hidesClass(value: unknown, depth = 5): boolean {
  if (!Object.isFrozen(Error) || typeof value !== 'object' || value === null || depth === 0) return false;
  const parts = Object.values(Object.getOwnPropertyDescriptors(value));
  const isHidden = value instanceof Error && Object.hasOwn(value, classTestKey);
  return isHidden || parts.some((part) => hidesClass(part.value, depth - 1));
}

/** `owner` names the class whose method the original has. That of a base class could give another result. */
function callMethod(copy: object, known: object, owner: string, key: string, args: unknown[]): unknown {
  if (!typesOf(known).includes(owner)) throw lacking(`has ${key}() only after instanceof ${owner}`);
  try {
    return Reflect.get(known, key).apply(copy, args);
  } catch (cause) {
    // As for a private field.
    throw cause instanceof TypeError ? lacking(`lacks what ${key}() needs`, { cause }) : cause;
  }
}

/** @param original known in the run in which the step has failed. It decides no branch. */
export function restoredError({ types, marks, stack, fields }: StoredError, original?: unknown): unknown {
  if (types === undefined) return noteOriginal(restoredValue(fields, original), original);
  const copy = assignFields(new Error(Object(fields).message), { _marks: marks, ...Object(fields) }, original);
  if (stack !== undefined) hide(copy, 'stack', stack);
  const { _keys, _lacks }: Copied = Object(fields);
  // Loggers read every key of an error, so it does not list those that would throw.
  listKeys(
    copy,
    _keys?.filter((key) => !_lacks?.includes(key)),
  );
  assignClass(copy, types, Object(fields), original);
  return noteOriginal(copy, original);
}
