/** Converts the values of a job's log to JSON and back. A retry would find the same fault, so each ends the job. */
import { DeadLetter } from '../tasks/errors.ts';
import { isLaneError } from '../values/classes.ts';
import { pathOf, toJson } from '../values/json.ts';

export function storable(value: unknown, allowsToJson: boolean, subject: string): string {
  try {
    return toJson(value ?? null, allowsToJson, `${subject} cannot be stored`);
  } catch (cause) {
    throw new DeadLetter((cause as Error).message, { cause });
  }
}

/** A schema's messages may quote the value, and whoever reads a job's output can read its error, so only paths are kept. */
export async function decoded(subject: string, decoding: Promise<unknown>): Promise<unknown> {
  try {
    return await decoding;
  } catch (error) {
    if (!(isLaneError(error) && error.code === 'bad_payload')) throw error;
    const places = [...new Set(error.issues.map(pathOf))].filter((path) => path !== '');
    throw new DeadLetter(`${subject} has another type${places.length > 0 ? ` at ${places.join(', ')}` : ''}`);
  }
}
