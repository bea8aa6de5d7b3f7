/** Hints about names in a request that the route does not know and therefore ignores or refuses. */
import { closestName } from '@lanemq/protocol';

/** Longer names are cut, because clients choose them. */
const shownLengthMax = 64;

/** The first given name that is not known, with a hint at the closest known name; null when all names are known. */
export function unknownName(given: Iterable<string>, known: readonly string[]): string | null {
  for (const name of given) if (!known.includes(name)) return withHint(name, known);
  return null;
}

/** `retentionSecs (did you mean retentionSeconds?)` */
export function withHint(name: string, known: readonly string[]): string {
  if (name.length > shownLengthMax) return `${name.slice(0, shownLengthMax)}…`;
  const closest = closestName(name, known);
  return closest === undefined ? name : `${name} (did you mean ${closest}?)`;
}

/** Warnings about ignored fields of a body. */
export function unreadWarnings(unread: readonly string[], known: readonly string[]): string[] {
  return unread.map((name) =>
    known.includes(name) ? `the field ${name} is ignored here` : `the field ${withHint(name, known)} is ignored`,
  );
}
