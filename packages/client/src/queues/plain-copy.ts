/** A deep copy that cannot be told from its original. `structuredClone` would turn an instance of a class into a plain object. */

class NotPlain extends Error {}

/** Null if the value has anything but primitives, plain objects, arrays, maps, sets and dates. */
export function plainCopy<T>(value: T): { readonly value: T } | null {
  try {
    return { value: copyOf(value, new Map()) as T };
  } catch (error) {
    // A long chain of objects overflows the stack.
    if (error instanceof NotPlain || error instanceof RangeError) return null;
    throw error;
  }
}

function copyOf(value: unknown, copies: Map<object, object>): unknown {
  if (typeof value === 'function') throw new NotPlain();
  if (typeof value !== 'object' || value === null) return value;
  const known = copies.get(value);
  if (known !== undefined) return known;
  const copy = emptyLike(value);
  copies.set(value, copy);
  if (value instanceof Map)
    for (const [key, each] of value) (copy as typeof value).set(copyOf(key, copies), copyOf(each, copies));
  if (value instanceof Set) for (const each of value) (copy as typeof value).add(copyOf(each, copies));
  for (const key of Reflect.ownKeys(value)) {
    const property = Object.getOwnPropertyDescriptor(value, key) as PropertyDescriptor;
    if (!('value' in property)) throw new NotPlain();
    property.value = copyOf(property.value, copies);
    // An assignment is several times as fast.
    if (property.writable && property.enumerable && property.configurable && key !== '__proto__')
      (copy as Record<PropertyKey, unknown>)[key] = property.value;
    else Object.defineProperty(copy, key, property);
  }
  return Object.isExtensible(value) ? copy : Object.preventExtensions(copy);
}

function emptyLike(value: object): object {
  switch (Object.getPrototypeOf(value)) {
    case Object.prototype:
      return {};
    case null:
      return Object.create(null);
    case Array.prototype:
      return [];
    case Map.prototype:
      return new Map();
    case Set.prototype:
      return new Set();
    case Date.prototype:
      return new Date(value as Date);
    default:
      throw new NotPlain();
  }
}
