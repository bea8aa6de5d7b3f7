/** Recognizes instances of classes from another copy of a package. */
import type { LaneError } from '@lanemq/client';

/** An application can have the SDK as an ES module and as CommonJS, so `instanceof` would miss some. */
export const isLaneError = (error: unknown): error is LaneError => (error as Error | null)?.name === 'LaneError';

/** Makes `instanceof` also accept the instances of another copy of the package. */
export function shareClass(type: { readonly prototype: object }, name: string): void {
  const brand = Symbol.for(`lanemq.${name}`);
  Object.defineProperty(type.prototype, brand, { value: true });
  Object.defineProperty(type, Symbol.hasInstance, {
    value(this: unknown, value: unknown): boolean {
      return this === type ? brand in Object(value) : Function.prototype[Symbol.hasInstance].call(this, value);
    },
  });
}
