/** The options in the body of an ephemeral configure. The list is closed: a misspelt bound would be no bound. */

import { type EphemeralOptions, type EphemeralWindow, limits } from '@lanemq/protocol';
import * as v from 'valibot';
import * as field from '../exchange/body-schema.ts';

function whole(min: number, max?: number, name = '{name}') {
  return field.range(`${name} must be a whole number of ${max ? `${min} to ${max}` : `at least ${min}`}`, min, max);
}

const notA = (what: string) => (name: string, known: readonly string[]) =>
  `${name} is not a valid ${what}; expected one of ${known.join(', ')}`;

const windowBuffer = field.object(
  {
    ms: whole(0, limits.ephemeralWindowMsMax, 'windowBuffer.ms'),
    count: whole(1, limits.ephemeralBatchMax, 'windowBuffer.count'),
  } satisfies field.Entries<EphemeralWindow>,
  { message: 'windowBuffer must be an object with ms and count', unknown: notA('field of windowBuffer') },
);

export const ephemeralOptions = field.object(
  {
    maxBytes: v.exactOptional(whole(0)),
    maxLength: v.exactOptional(whole(0)),
    ttlSeconds: v.exactOptional(whole(0, limits.ephemeralTtlSecondsMax)),
    leaseSeconds: v.exactOptional(whole(1, limits.ephemeralLeaseSecondsMax)),
    retryLimit: v.exactOptional(whole(1, limits.ephemeralRetryLimitMax)),
    policy: v.exactOptional(v.picklist(['reject', 'dropOldest'], 'policy must be reject or dropOldest')),
    windowBuffer: v.exactOptional(windowBuffer),
  } satisfies field.Entries<EphemeralOptions>,
  { message: 'options must be an object', unknown: notA('option of an ephemeral queue'), extras: ['namespace'] },
);
