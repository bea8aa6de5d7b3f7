/** Finds keys and names that look like templates, such as `{doc}`. They are never filled in, since they can be a user's text. */
import type { LaneClient } from '@lanemq/client';
import { absorbingPayload } from './find-job.ts';

/** A placeholder in a key: the path of its argument, and the error for a second value. */
export type Suspect = readonly [path: string, message: string];

interface Job {
  readonly args: unknown;
  /** The payload. */
  readonly json: string;
  /** Its account and lane, as one text. */
  readonly place: string;
}

const placeholder = /\{(\w+(?:\.\w+)*)\}/g;
const valuesMax = 1000;

function argumentAt(args: unknown, path: string): string | undefined {
  const value = path
    .split('.')
    .reduce((at, name) => (Object.hasOwn(Object(at), name) ? Object(at)[name] : undefined), args);
  return JSON.stringify(value, (_, part) => (typeof part === 'bigint' ? String(part) : part));
}

/** Another process may have used the key. Throws if the job that would absorb this one has another value. */
export async function checkStoredJob(
  client: LaneClient,
  name: { readonly queue: string; readonly partition: string; readonly id: string },
  isUnique: boolean,
  json: string,
  suspects: readonly Suspect[],
): Promise<void> {
  const stored = Object(await absorbingPayload(client, name, isUnique)).args;
  for (const [path, message] of stored === undefined ? [] : suspects)
    if (argumentAt(stored, path) !== argumentAt(JSON.parse(json).args, path)) throw new TypeError(message);
}

export class Placeholders {
  /** The value that each recent key was first used for. */
  readonly #values = new Map<string, string>();

  /** Warns of each. Throws once jobs with different values share one of the `keys`, since one would be dropped. */
  check(
    task: string,
    keys: readonly unknown[],
    names: readonly unknown[],
    { args, json, place }: Job,
    warn: (text: string) => void,
  ): Suspect[] {
    const suspects: Suspect[] = [];
    for (const text of [...keys, ...names]) {
      if (typeof text !== 'string' || !text.includes('{')) continue;
      for (const [found, path] of text.matchAll(placeholder)) {
        const value = argumentAt(args, path);
        if (value === undefined || json.includes(found)) continue;
        const message = `task ${task}: ${found} in a key, account or lane is not filled in: pass the value itself, as in \`\${${path}}\``;
        if (keys.includes(text) && this.#firstValue(`${task} ${place} ${found} ${text}`, value) !== value)
          throw new TypeError(message);
        warn(message);
        if (keys.includes(text)) suspects.push([path, message]);
      }
    }
    return suspects;
  }

  /** After a push, the stored job shows whether its key is still in use. A removed schedule uses none. */
  forget(): void {
    if (this.#values.size > 0) this.#values.clear();
  }

  #firstValue(key: string, value: string): string {
    const first = this.#values.get(key) ?? value;
    if (this.#values.size >= valuesMax) this.#values.clear();
    this.#values.set(key, first);
    return first;
  }
}
