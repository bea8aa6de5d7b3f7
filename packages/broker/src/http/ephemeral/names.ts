/** Names of ephemeral queues, partitions and groups in requests. */

import { limits } from '@lanemq/protocol';
import * as v from 'valibot';
import * as field from '../exchange/body-schema.ts';

/** What a client has to mend in its request. */
export class BadEphemeralRequest extends Error {
  override readonly name = 'BadEphemeralRequest';
}

// biome-ignore lint/suspicious/noControlCharactersInRegex: names must not have any
const controlCharacter = /[\x00-\x1f\x7f]/;

const bytesMax = limits.ephemeralNameBytesMax;
const rule = `must be a string of 1 to ${bytesMax} bytes without control characters`;

export function isName(value: unknown): value is string {
  if (typeof value !== 'string' || value === '') return false;
  return !controlCharacter.test(value) && (value.length * 3 <= bytesMax || Buffer.byteLength(value) <= bytesMax);
}

export const ephemeralName = v.pipe(
  field.nonEmpty(`{name} ${rule}`),
  v.check((name) => isName(name), `{name} ${rule}`),
);

/** The name in a path, query or scanned body. Throws BadEphemeralRequest when it cannot be one. */
export function readName(what: 'queue' | 'partition' | 'group', value: unknown): string {
  if (isName(value)) return value;
  throw new BadEphemeralRequest(`${what} ${rule}`);
}
