/** Finds keys and names that look like templates, such as `{doc}`. They are never filled in, since they can be a user's text. */
import type { LaneClient, MessageHeaders } from '@lanemq/client';
import { absorbingPayload } from './find-job.ts';
import type { JobAddress } from './job-format.ts';

/** A placeholder in a job's key. */
export interface Placeholder {
  readonly key: string;
  /** True for the key of `unique` or `debounce`. */
  readonly isUnique: boolean;
  /** Equal for all jobs that share the key. */
  readonly scope: string;
  /** That of its argument. */
  readonly path: string;
  readonly value: string;
  /** The error for a second value. */
  readonly message: string;
}

export interface KeyCheck {
  readonly placeholders: readonly Placeholder[];
  readonly address: JobAddress;
  readonly headers: MessageHeaders;
  readonly json: string;
}

interface Job {
  readonly args: unknown;
  /** The payload. */
  readonly json: string;
  /** Where its keys apply: its queue and partition, as one text. */
  readonly place: string;
}

const placeholder = /\{(\w+(?:\.\w+)*)\}/g;

function argumentAt(args: unknown, path: string): string | undefined {
  const value = path
    .split('.')
    .reduce((at, name) => (Object.hasOwn(Object(at), name) ? Object(at)[name] : undefined), args);
  return JSON.stringify(value, (_, part) => (typeof part === 'bigint' ? String(part) : part));
}

/** Warns of each placeholder, and returns those in the `keys`, the first of which is that of `unique` or `debounce`. */
export function findPlaceholders(
  task: string,
  keys: readonly unknown[],
  names: readonly unknown[],
  { args, json, place }: Job,
  warn: (text: string) => void,
): Placeholder[] {
  const inKeys: Placeholder[] = [];
  for (const [kind, key] of [...keys, ...names].entries()) {
    if (typeof key !== 'string' || !key.includes('{')) continue;
    for (const [found, path] of key.matchAll(placeholder)) {
      const value = argumentAt(args, path);
      if (value === undefined || json.includes(found)) continue;
      const message = `task ${task}: ${found} in a key, account or lane is not filled in: pass the value itself, as in \`\${${path}}\``;
      warn(message);
      const scope = JSON.stringify([task, place, kind, key, found]);
      if (kind < keys.length) inKeys.push({ key, isUnique: kind === 0, scope, path, value, message });
    }
  }
  return inKeys;
}

/** Refuses a job that would share a key with one that has another value, since one of them would be dropped. */
export class KeysInUse {
  readonly #held = new Map<string, Placeholder>();

  hold(placeholders: readonly Placeholder[]): void {
    for (const each of placeholders) {
      const first = this.#held.get(each.scope) ?? each;
      if (first.value !== each.value) throw new TypeError(each.message);
      this.#held.set(each.scope, first);
    }
  }

  /** Compares jobs with those that are being pushed, and with stored ones. Call `release` after their push. */
  async admit(client: LaneClient, checks: readonly KeyCheck[]): Promise<void> {
    try {
      for (const { placeholders } of checks) this.hold(placeholders);
      for (const { placeholders, address, headers, json } of checks) {
        for (const { isUnique, path, message } of placeholders) {
          const stored = Object(await absorbingPayload(client, address, isUnique ? headers : {})).args;
          if (stored !== undefined && argumentAt(stored, path) !== argumentAt(JSON.parse(json).args, path))
            throw new TypeError(message);
        }
      }
    } catch (error) {
      this.release(checks);
      throw error;
    }
  }

  release(checks: readonly KeyCheck[]): void {
    for (const each of checks.flatMap(({ placeholders }) => placeholders))
      if (this.#held.get(each.scope) === each) this.#held.delete(each.scope);
  }

  releaseKey(key: string): void {
    for (const each of this.#held.values()) if (each.key === key) this.#held.delete(each.scope);
  }
}
