/** Credentials in files that are replaced while a command runs. */
import { readFileSync, statSync } from 'node:fs';
import { decodeText, reloading } from '../platform/config/mod.ts';
import { UsageError } from './values.ts';

/** @param name the flag or variable. The path is not quoted, in case it is the secret itself. @throws UsageError */
function readText(name: string, path: string): string {
  let bytes: Buffer;
  try {
    bytes = readFileSync(path);
  } catch (error) {
    throw new UsageError(`${name} must name a file that can be read (${(error as NodeJS.ErrnoException).code})`);
  }
  return decodeText(bytes);
}

/**
 * Reads files now, and returns a function that gives their current value. While they are missing or invalid, as in the
 * middle of a rotation, it gives the last valid one.
 *
 * @param files paths by the flag or variable that names them
 * @param rereadMs least time between two reads
 * @throws what the first read or `parse` throws
 */
export function rotatingFiles<Value>(
  files: Readonly<Record<string, string>>,
  parse: (texts: Readonly<Record<string, string | undefined>>) => Value,
  warn: (text: string) => void = () => {},
  rereadMs = 0,
): () => Value {
  const entries = Object.entries(files);
  let texts = Object.fromEntries(entries.map(([name, path]) => [name, readText(name, path)]));
  const initial = parse(texts);
  // A pipe can be read only once.
  const regular = entries.filter(([, path]) => statSync(path, { throwIfNoEntry: false })?.isFile() !== false);
  const reload = (current: Value): Value => {
    const next = { ...texts, ...Object.fromEntries(regular.map(([name, path]) => [name, readText(name, path)])) };
    const value = regular.some(([name]) => next[name] !== texts[name]) ? parse(next) : current;
    texts = next;
    return value;
  };
  return reloading(initial, reload, rereadMs, (message) =>
    warn(`warning: ${message}; the previous content stays in use`),
  );
}
