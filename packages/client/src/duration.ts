/** Durations as strings: `'250ms'`, `'90s'`, `'1h30m'`, `'1w'`. */
import { parseDuration } from '@lanemq/protocol';
import { badArgument, shown } from './transport/answers.ts';

/** The length in milliseconds. `name`: of the option that has the text. */
export function durationMillis(name: string, text: string): number {
  const ms = parseDuration(String(text));
  if (ms !== undefined) return ms;
  throw badArgument(`${name} must be a duration such as '90s' or '1h30m', got ${shown(text)}`);
}

/** The same in whole seconds, rounded up. */
export function durationSeconds(name: string, text: string): number {
  return Math.ceil(durationMillis(name, text) / 1000);
}
