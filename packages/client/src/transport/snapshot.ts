/** Copies arguments at the call, so that the application can reuse its objects while a request waits or is retried. */
import { LaneError } from '../errors.ts';
import { errorText } from '../log.ts';

/** @throws LaneError `bad_argument` for a value that JSON cannot express, such as a BigInt or a cycle. */
export function jsonOf(value: unknown, what = 'the value'): string | undefined {
  try {
    return JSON.stringify(value);
  } catch (cause) {
    throw new LaneError({
      code: 'bad_argument',
      message: `${what} is not JSON-serializable: ${errorText(cause)}`,
      cause,
    });
  }
}

/** A deep copy of what would be sent as JSON. */
export function snapshot<Value>(value: Value): Value {
  return typeof value === 'object' ? JSON.parse(jsonOf(value) ?? 'null') : value;
}
