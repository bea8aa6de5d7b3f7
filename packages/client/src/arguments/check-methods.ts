/** Makes the public methods of a class read their arguments by the table in signatures.ts. */
import { badArgument } from '../transport/answers.ts';
import { described, readArgument, type Shape } from './read-argument.ts';

/**
 * By method: its parameters, and the type of its result if that delivers errors later. The name of a parameter that may
 * be undefined or null ends in `?`.
 */
export type Signatures = Readonly<Record<string, readonly [Readonly<Record<string, Shape>>, string?]>>;

type Method = (this: unknown, ...values: unknown[]) => unknown;
type Operation = new (run: () => Promise<never>) => unknown;

/** @param operations the subclasses of `Promise` that the methods return, by name */
export function checkMethods(
  { prototype }: { readonly prototype: object },
  signatures: Signatures,
  operations: Readonly<Record<string, Operation>> = {},
): void {
  for (const [name, [declared, result]] of Object.entries(signatures)) {
    const method: Method = Reflect.get(prototype, name);
    const readers = Object.entries(declared).map(([key, shape]) => readerOf(`${name}()`, key, shape, result));
    const { [name]: checked } = {
      [name](this: unknown, ...values: unknown[]): unknown {
        try {
          for (let at = 0; at < readers.length; at++) values[at] = readers[at](values[at]);
        } catch (error) {
          if (result === undefined) throw error;
          if (result in operations) return new operations[result](() => Promise.reject(error));
          return result === 'Promise' ? Promise.reject(error) : failingIterator(error);
        }
        return method.apply(this, values);
      },
    };
    Object.defineProperty(prototype, name, { value: checked, writable: true, configurable: true });
  }
}

function readerOf(call: string, key: string, shape: Shape, result: string | undefined): (value: unknown) => unknown {
  const name = key.replace('?', '');
  const kinds = typeof shape === 'string' ? shape : (shape.or ?? '');
  const isOptions = typeof shape !== 'string' && shape.fields !== undefined;
  return (value) => {
    if (value !== undefined && value !== null) return readArgument(call, name, value, shape);
    if (kinds.includes('any')) return value;
    // The method says which options it needs.
    if (isOptions) return key === name ? {} : undefined;
    // A builder takes a missing value for its default.
    if (key !== name || (result === undefined && typeof shape === 'string')) return value;
    throw badArgument(`${call}: ${name} must be ${described(shape)}, got ${value}`);
  };
}

async function* failingIterator(error: unknown): AsyncGenerator<never> {
  yield await Promise.reject(error);
}
