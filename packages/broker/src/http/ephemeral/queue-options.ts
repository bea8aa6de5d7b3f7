/** The options in the body of an ephemeral configure. The list is closed: a misspelt bound would be no bound. */
import { type EphemeralOptions, type EphemeralWindow, limits } from '@lanemq/protocol';
import { isObject, type JsonObject } from '../exchange/small-body.ts';
import { unknownName } from '../exchange/unknown-names.ts';
import { BadEphemeralRequest } from './names.ts';

const anyNumber = Number.MAX_SAFE_INTEGER;

/** Bounds of the options that are numbers. */
const bounds = {
  maxBytes: [0, anyNumber],
  maxLength: [0, anyNumber],
  ttlSeconds: [0, limits.ephemeralTtlSecondsMax],
  leaseSeconds: [1, limits.ephemeralLeaseSecondsMax],
  retryLimit: [1, limits.ephemeralRetryLimitMax],
} as const satisfies { readonly [Name in keyof EphemeralOptions]: readonly [number, number] };

const names = [...Object.keys(bounds), 'policy', 'windowBuffer'];
const windowBounds = {
  ms: [0, limits.ephemeralWindowMsMax],
  count: [1, limits.ephemeralBatchMax],
} as const satisfies { readonly [Name in keyof EphemeralWindow]: readonly [number, number] };

function readWhole(name: string, value: unknown, [min, max]: readonly [number, number]): number {
  if (Number.isSafeInteger(value) && (value as number) >= min && (value as number) <= max) return value as number;
  const upTo = max === anyNumber ? 'from' : `${min} to ${max}`;
  throw new BadEphemeralRequest(
    `${name} must be a whole number ${max === anyNumber ? `of at least ${min}` : `of ${upTo}`}`,
  );
}

function refuseUnknown(source: JsonObject, known: readonly string[], what: string): void {
  const unknown = unknownName(Object.keys(source), known);
  if (unknown === null) return;
  throw new BadEphemeralRequest(`${unknown} is not a valid ${what}; expected one of ${known.join(', ')}`);
}

/** Reads the options, which stay as they were sent. Throws BadEphemeralRequest. */
export function readEphemeralOptions(source: unknown): EphemeralOptions {
  if (source === undefined || source === null) return {};
  if (!isObject(source)) throw new BadEphemeralRequest('options must be an object');
  refuseUnknown(source, names, 'option of an ephemeral queue');
  for (const [name, range] of Object.entries(bounds)) {
    if (source[name] !== undefined) readWhole(name, source[name], range);
  }
  const { policy, windowBuffer } = source;
  if (policy !== undefined && policy !== 'reject' && policy !== 'dropOldest') {
    throw new BadEphemeralRequest('policy must be reject or dropOldest');
  }
  if (windowBuffer !== undefined) {
    if (!isObject(windowBuffer)) throw new BadEphemeralRequest('windowBuffer must be an object with ms and count');
    refuseUnknown(windowBuffer, Object.keys(windowBounds), 'field of windowBuffer');
    for (const [name, range] of Object.entries(windowBounds)) {
      readWhole(`windowBuffer.${name}`, windowBuffer[name], range);
    }
  }
  return source as EphemeralOptions;
}
