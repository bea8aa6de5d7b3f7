/** A task gets the copy of a step's error. Once that leaves the task, `retryOn`, hooks and logs get the original. */

interface Source {
  readonly original: object;
  /** The copy's properties before the task got it. */
  readonly before: Record<string, PropertyDescriptor>;
}

const sources = new WeakMap<object, Source>();
const causesMax = 10;

export function withCauses(error: unknown, depth = causesMax): unknown[] {
  const { cause, errors } = Object(error);
  const causes = depth === 0 ? [] : [cause, ...(Array.isArray(errors) ? Object.values(errors) : [])].filter(Boolean);
  return [error, ...causes.flatMap((each) => withCauses(each, depth - 1))];
}

/** Returns the copy. */
export function noteOriginal(copy: unknown, original: unknown): unknown {
  if (copy === Object(copy) && original === Object(original))
    sources.set(Object(copy), { original: Object(original), before: Object.getOwnPropertyDescriptors(copy) });
  return copy;
}

/** The original gets what the task has assigned to the copy, as in `error.message += …`. */
function originalOf(error: unknown): unknown {
  const source = sources.get(Object(error));
  if (source === undefined) return error;
  for (const [key, property] of Object.entries(Object.getOwnPropertyDescriptors(error)))
    if (!Object.is(property.value, source.before[key]?.value)) Reflect.defineProperty(source.original, key, property);
  return source.original;
}

/** Also replaces the copies among the causes of `thrown`, in place. */
export function withOriginals(thrown: unknown, depth = causesMax): unknown {
  const error = originalOf(thrown);
  const replace = (owner: object, key: PropertyKey): void => {
    const value = Object.getOwnPropertyDescriptor(owner, key)?.value;
    const original = withOriginals(value, depth - 1);
    if (!Object.is(original, value)) Reflect.set(owner, key, original);
  };
  if (depth === 0 || error !== Object(error)) return error;
  replace(Object(error), 'cause');
  const errors = Object.getOwnPropertyDescriptor(error, 'errors')?.value;
  if (Array.isArray(errors)) for (const index of Object.keys(errors)) replace(errors, index);
  return error;
}
