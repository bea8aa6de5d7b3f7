/**
 * Rebuilds a stored error. Every run gets this copy, also the one in which the step has failed, so a `catch` takes the
 * same branch in all of them. Where the copy cannot act as the original would, it throws, so the task fails in that first run.
 */
import { noteOriginal } from './original-errors.ts';
import { hide, restoredRequest } from './request-shape.ts';
import {
  bodyHash,
  type Copied,
  classPrototypes,
  conversions,
  isGlobalClass,
  type StoredError,
  typesOf,
} from './stored-error.ts';

/** Decides `instanceof` for a copy whose prototypes lack the class. */
const classTestKey = Symbol.for('lanemq.errorClassTest');

const lacking = (what: string, options?: ErrorOptions): TypeError =>
  new TypeError(
    `a catch gets only a stored copy of a step's error, which ${what}. Move the catch inside the step, and return what you need`,
    options,
  );

/** JavaScript cannot find a class by its name, but `instanceof` names it, and every error class inherits this method. */
function hasInstance(this: { readonly prototype: object }, value: unknown): boolean {
  if (Function.prototype[Symbol.hasInstance].call(this, value)) return true;
  return Object.getOwnPropertyDescriptor(Object(value), classTestKey)?.value(this.prototype) ?? false;
}

/** True for the prototype of a class that inherits no static method of `Error`, as after `util.inherits`. */
const isUnlinked = ({ constructor: type }: object): boolean => !Object.prototype.isPrototypeOf.call(Error, type);

/** A later run would not notice an `instanceof` with one of these, so the first run must refuse it. */
function unlinkedClasses(original: unknown, builtIn: object): object[] {
  const isOurs = (type: object): boolean =>
    [hasInstance, Function.prototype[Symbol.hasInstance]].includes(Reflect.get(type, Symbol.hasInstance));
  return classPrototypes(original).filter(
    (each) => Object.prototype.isPrototypeOf.call(builtIn, each) && isUnlinked(each) && isOurs(each.constructor),
  );
}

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

/** The properties are not enumerable, so loggers pass them by. */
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

function assignFields(copy: object, stored: Copied, original: unknown): object {
  const { _types, _bodies, _lacks, _methods, _marks = [], _requests = {}, _predicates = {}, _json, ...fields } = stored;
  if (_json !== undefined) hide(copy, 'toJSON', () => restoredValue(_json, undefined));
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
  const { _types: types = [], _lacks } = value as Copied;
  if (types.includes('Error')) return restoredError({ types, fields: value }, original);
  const fields = assignFields({}, value, original);
  refuseReads(fields, _lacks);
  const conversion = conversions.get(types[0]);
  if (conversion !== undefined) return conversion[1](Object(fields)) ?? fields;
  const prototype = types.length === 0 ? undefined : Reflect.get(globalThis, types[0])?.prototype;
  if (prototype === undefined) return fields;
  // The method of the class needs a real instance.
  hide(fields, Symbol.for('nodejs.util.inspect.custom'), undefined);
  return Object.setPrototypeOf(fields, prototype);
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
  const unlinked = unlinkedClasses(original, builtIn);
  for (const { constructor: type } of unlinked) hide(type, Symbol.hasInstance, hasInstance);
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
  return Object.hasOwn(value, classTestKey) || parts.some((part) => hidesClass(part.value, depth - 1));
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

/** The copy of a thrown value that is no error has only its global classes. */
function refuseClasses(copy: unknown, original: unknown): unknown {
  if (typeof copy !== 'object' || copy === null) return copy;
  const classes = unlinkedClasses(original, Object.prototype).filter((each) => !isGlobalClass(each));
  if (classes.length === 0) return copy;
  for (const { constructor: type } of classes) hide(type, Symbol.hasInstance, hasInstance);
  hide(copy, classTestKey, (tested: object): boolean => {
    if (classes.includes(tested)) throw lacking(`lacks its class ${typesOf(tested)[0]}`);
    return false;
  });
  return copy;
}

/** @param original known in the run in which the step has failed. It decides no branch. */
export function restoredError({ types, marks, stack, fields }: StoredError, original?: unknown): unknown {
  if (types === undefined) return noteOriginal(refuseClasses(restoredValue(fields, original), original), original);
  const copy = assignFields(new Error(Object(fields).message), { _marks: marks, ...Object(fields) }, original);
  if (stack !== undefined) hide(copy, 'stack', stack);
  assignClass(copy, types, Object(fields), original);
  return noteOriginal(copy, original);
}
