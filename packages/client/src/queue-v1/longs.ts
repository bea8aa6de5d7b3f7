/** Integers of 64 bits: bigints in programs, decimal digits on the wire. */

import { LaneError } from '../errors.ts';
import { badArgument } from '../transport/answers.ts';
import type { Answer } from '../transport/transport.ts';

/**
 * Decimal digits of a value. @throws LaneError `bad_argument` when it exceeds 64 bits, or is a number that is not
 * exact.
 */
export function longText(name: string, value: bigint | number): string {
  const isExact = typeof value === 'bigint' ? BigInt.asIntN(64, value) === value : Number.isSafeInteger(value);
  if (isExact) return String(value);
  throw badArgument(`${name} must be a bigint of 64 bits or a safe integer, got ${value}`);
}

/** An integer in an answer to a request with `longs=string`. @throws LaneError `bad_answer`. */
export function longIn(answer: Answer, value: unknown): bigint {
  if (typeof value === 'string' && /^-?\d+$/.test(value)) return BigInt(value);
  // A server that does not know the parameter sends numbers, which are exact below 2^53.
  if (Number.isSafeInteger(value)) return BigInt(value as number);
  const message = 'invalid response: expected an exact integer';
  throw new LaneError({ code: 'bad_answer', status: answer.status, message });
}
