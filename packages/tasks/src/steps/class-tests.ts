/** Lets the copy of a step's error decide an `instanceof` with a class that is not among its prototypes. */
import { EventEmitter } from 'node:events';
import { hide } from './request-shape.ts';

/** The method of a copy that is given the prototype of the tested class. */
export const classTestKey = Symbol.for('lanemq.errorClassTest');
/** Of the copy of a value that is no error: the names of the classes that it lacks. */
export const lackedClassesKey = Symbol.for('lanemq.lackedClasses');

export function classPrototypes(value: unknown): object[] {
  const prototypes: object[] = [];
  for (let each = Object(value); each !== null; each = Object.getPrototypeOf(each))
    if (Object.hasOwn(each, 'constructor')) prototypes.push(each);
  return prototypes;
}

export const typesOf = (value: unknown): string[] =>
  classPrototypes(value).map((each) => String(each.constructor?.name));

/** True for the prototype of a class such as `Response`, which every run can find by its name. */
export const isGlobalClass = ({ constructor: type }: object): boolean => Reflect.get(globalThis, type?.name) === type;

/** JavaScript cannot find a class by its name, but `instanceof` names it, and every error class inherits this method. */
export function hasInstance(this: { readonly prototype: object }, value: unknown): boolean {
  if (Function.prototype[Symbol.hasInstance].call(this, value)) return true;
  return Object.getOwnPropertyDescriptor(Object(value), classTestKey)?.value(this.prototype) ?? false;
}

/** True for the prototype of a class that inherits no static method of `Error`, as after `util.inherits`. */
export const isUnlinked = ({ constructor: type }: object): boolean => !Object.prototype.isPrototypeOf.call(Error, type);

/** Gives `hasInstance` to the classes below `builtIn` that do not inherit it and have none of their own. Returns their prototypes. */
export function watchClasses(original: unknown, builtIn: object): object[] {
  const isWatchable = (each: object): boolean =>
    typeof each.constructor === 'function' &&
    each.constructor.prototype === each &&
    [hasInstance, Function.prototype[Symbol.hasInstance]].includes(each.constructor[Symbol.hasInstance]);
  const classes = classPrototypes(original).filter(
    (each) =>
      Object.prototype.isPrototypeOf.call(builtIn, each) &&
      isUnlinked(each) &&
      !isGlobalClass(each) &&
      isWatchable(each),
  );
  for (const { constructor: type } of classes) hide(type, Symbol.hasInstance, hasInstance);
  return classes;
}

/** The classes of a value that is no error, for which its copy must refuse `instanceof`. Those of streams are left alone, since Node itself tests them. */
export function lackedClasses(value: unknown): readonly string[] {
  if (typeof value !== 'object' || value === null || value instanceof Error || value instanceof EventEmitter) return [];
  // The value may itself be a copy, which a later step has thrown.
  return Object(value)[lackedClassesKey] ?? watchClasses(value, Object.prototype).map((each) => typesOf(each)[0]);
}
