/** Finds keys and names that look like templates, such as `{doc}`. They are never filled in, since they can be a user's text. */

interface Job {
  readonly args: unknown;
  /** The payload. */
  readonly json: string;
  /** Its account and lane, as one text, which is blank if it has neither. */
  readonly place: string;
}

const placeholder = /\{(\w+(?:\.\w+)*)\}/g;
/** Only fixed words, as in `index-{doc}`. A digit or a space suggests a value that tells the jobs apart. */
const fixedWords = /^[a-z$:_.-]*$/i;
const valuesMax = 1000;

export class Placeholders {
  /** The value that each recent key was first used for. */
  readonly #values = new Map<string, string>();

  /**
   * Jobs with different values must not share one of the `keys`, since one would be dropped. If an account, a lane or the rest
   * of the key may tell them apart, this only warns until it has seen two such jobs. Otherwise it throws at once.
   */
  check(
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
        const shown = JSON.stringify(value, (_, part) => (typeof part === 'bigint' ? String(part) : part));
        // The key of a schedule also has the name of its task.
        const rest = text.replace(placeholder, '').replace(task, '');
        const isShared =
          place.trim() === '' && fixedWords.test(rest) && !(typeof value === 'string' && rest.includes(value));
        if (keys.includes(text) && (isShared || this.#firstValue(`${place} ${found} ${text}`, shown) !== shown))
          throw new TypeError(message);
        warn(message);
      }
    }
  }

  #firstValue(key: string, value: string): string {
    const first = this.#values.get(key) ?? value;
    if (this.#values.size >= valuesMax) this.#values.clear();
    this.#values.set(key, first);
    return first;
  }
}
