/** Converts the values of a job's log to JSON and back. A retry would find the same fault, so each ends the job. */

import type { StandardSchema } from '@lanemq/client';
import { DeadLetter } from '../tasks/errors.ts';
import { isLaneError } from '../values/classes.ts';
import { allowsToJson, encode } from '../values/encoder.ts';
import type { Stored } from '../values/hints.ts';
import { placesOf } from '../values/json.ts';

export function storable(value: unknown, use: 'step' | 'output', subject: string, schema?: StandardSchema): Stored {
  try {
    return encode(value ?? null, use, allowsToJson(schema), `${subject} cannot be stored`);
  } catch (cause) {
    throw new DeadLetter((cause as Error).message, { cause });
  }
}

export async function decoded(subject: string, decoding: Promise<unknown>): Promise<unknown> {
  try {
    return await decoding;
  } catch (error) {
    if (!(isLaneError(error) && error.code === 'bad_payload')) throw error;
    const places = placesOf(error);
    throw new DeadLetter(`${subject} has another type${places && ` at ${places}`}`);
  }
}
