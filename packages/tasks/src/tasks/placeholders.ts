/** Finds keys and names that look like templates, such as `{doc}`. They are never filled in, since they can be a user's text. */

interface Job {
  readonly args: unknown;
  /** The payload. */
  readonly json: string;
  /** Its account and lane, as one text. */
  readonly place: string;
}

const placeholder = /\{(\w+(?:\.\w+)*)\}/g;

/** Throws if different jobs would share one of the `keys`, and so be dropped. In doubt, and for `names`, it warns. */
export function checkPlaceholders(
  task: string,
  keys: readonly unknown[],
  names: readonly unknown[],
  { args, json, place }: Job,
  warn: (text: string) => void,
): void {
  for (const text of [...keys, ...names]) {
    if (typeof text !== 'string' || !text.includes('{')) continue;
    for (const [found, path] of text.matchAll(placeholder)) {
      const value = path
        .split('.')
        .reduce((at, name) => (Object.hasOwn(Object(at), name) ? Object(at)[name] : undefined), args);
      if (value === undefined || json.includes(found)) continue;
      const message = `task ${task}: ${found} in a key, account or lane is not filled in: pass the value itself, as in \`\${${path}}\``;
      const isDistinct = `${place} ${text}`.replace(placeholder, '').includes(String(value));
      if (keys.includes(text) && !isDistinct) throw new TypeError(message);
      warn(message);
    }
  }
}
