/** Makes the public methods of a class read their arguments by the table in signatures.ts. */
import { noSuchOption } from '@lanemq/protocol';
import type { Log } from '../log.ts';
import { badArgument, tagOf } from '../transport/answers.ts';
import { mistakeIn, refuseMistake } from './mistakes.ts';
import { described, readArgument, type Shape } from './read-argument.ts';

/**
 * By method: its parameters, the type of its result if that delivers errors later, and true if it is
 * destructive. The name of a parameter that may be undefined or null ends in `?`.
 */
export type Signatures = Readonly<
  Record<string, readonly [Readonly<Record<string, Shape>>, (string | undefined)?, true?]>
>;

type Method = (this: unknown, ...values: unknown[]) => unknown;
/** An object that `Queen` also uses has its client's log. */
type Owner = { readonly log?: Log; readonly context?: { readonly log: Log } };
type Operation = new (run: () => Promise<never>) => unknown;

/** @param operations the subclasses of `Promise` that the methods return, by name */
export function checkMethods(
  { prototype }: { readonly prototype: object },
  signatures: Signatures,
  operations: Readonly<Record<string, Operation>> = {},
): void {
  for (const [name, [declared, result, isDestructive]] of Object.entries(signatures)) {
    const method: Method = Reflect.get(prototype, name);
    const readers = Object.entries(declared).map(([key, shape]) => readerOf(`${name}()`, key, shape, result));
    const shapes = Object.values(declared);
    const isSettling = settlingMethod.test(name);
    const [call, keys] = [`${name}()`, Object.keys(declared).map((key) => key.replace('?', ''))];
    const { [name]: checked } = {
      [name](this: Owner, ...values: unknown[]): unknown {
        try {
          for (let at = 0; at < readers.length; at++) values[at] = readers[at](values[at]);
          if (isDestructive) refuseIgnoredOptions(name, values, shapes);
          if (isSettling) refuseDryRun(name, values, shapes);
          let mistake: string | undefined;
          for (let at = 0; at < shapes.length; at++) mistake ??= mistakeIn(call, keys[at], values[at], shapes[at]);
          const extra = values[shapes.length];
          if (extra !== undefined && tagOf(extra) === 'Object') mistake ??= mistakeIn(call, '', extra, { fields: {} });
          if (typeof extra === 'function' && shapes.length === 0)
            mistake ??= `${call} takes no function, and would never call it`;
          if (mistake !== undefined) refuseMistake(this.log ?? this.context?.log, mistake);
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

/**
 * An option that a destructive method ignored could make it change more, so even `Queen` refuses one that is undeclared
 * or null. Checks the last parameter, and any argument after it.
 *
 * @throws LaneError `bad_argument`
 */
function refuseIgnoredOptions(method: string, values: readonly unknown[], shapes: readonly Shape[]): void {
  for (let at = Math.max(0, shapes.length - 1); at < values.length; at++) {
    const options = values[at];
    const fields = at < shapes.length ? (shapes[at] as Exclude<Shape, string>).fields : {};
    if (fields === undefined || tagOf(options) !== 'Object') continue;
    for (const [name, value] of Object.entries(options as object)) {
      const isDeclared = Object.hasOwn(fields, name);
      // A flag that is null is off, which never changes more.
      if (value === undefined || (isDeclared && (value !== null || fields[name] === 'boolean'))) continue;
      const fault = isDeclared
        ? `got null for ${name}: give it a value, or omit it`
        : noSuchOption(name, Object.keys(fields));
      throw badArgument(`${method}() ${fault}. Nothing was changed`);
    }
  }
}

/** These take objects that earlier calls returned, so they let undeclared fields pass. */
const settlingMethod = /^(ack|release|commit)$/;

/** No returned object has `dryRun`, and to ignore it would do what the caller only wants to try. @throws LaneError `bad_argument` */
function refuseDryRun(method: string, values: readonly unknown[], shapes: readonly Shape[]): void {
  for (let at = Math.max(0, shapes.length - 1); at < values.length; at++) {
    if ((values[at] as { readonly dryRun?: unknown } | null | undefined)?.dryRun)
      throw badArgument(`${method}() has no option dryRun. Nothing was changed`);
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
    if (key !== name || (result === undefined && (typeof shape === 'string' || shape.words))) return value;
    throw badArgument(`${call}: ${name} must be ${described(shape)}, got ${value}`);
  };
}

async function* failingIterator(error: unknown): AsyncGenerator<never> {
  yield await Promise.reject(error);
}
