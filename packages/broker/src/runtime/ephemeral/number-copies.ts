/**
 * The home of a split queue makes copies only while somebody follows, so it may have numbered newer messages of its own
 * already. Their IDs must not change. To keep the order of the pushes, older copies get fractions between those numbers.
 */
import type { MessageList } from './message-list.ts';
import type { CopiedMessage } from './part-calls.ts';

interface Numbering {
  readonly incarnation: string;
  readonly messages: MessageList;
  readonly last: number;
  readonly orderedThrough: number | null;
}

/** Returns ascending sequences. `originMs` converts the home's arrival times to times of day. */
export function numberCopies(
  { incarnation, messages, last, orderedThrough }: Numbering,
  copies: readonly CopiedMessage[],
  originMs: number,
): [sequence: number, CopiedMessage][] {
  // Messages from before the split return to their old places.
  const hasPlace = ({ origin }: CopiedMessage): boolean =>
    orderedThrough === null && origin.incarnation === incarnation && origin.sequence <= last;
  const numbered = copies.filter(hasPlace).map((copy): [number, CopiedMessage] => [copy.origin.sequence, copy]);
  numbered.sort((a, b) => a[0] - b[0]);
  const rest = copies.filter((copy) => !hasPlace(copy)).sort((a, b) => a.atMs - b.atMs);
  // Fractions begin at a half, since a tiny number would be printed with an exponent.
  const step = 0.5 / rest.length;
  let next = 0;
  if (step > last * Number.EPSILON) {
    messages.visit((numbered.at(-1)?.[0] ?? orderedThrough ?? 0) + 1, ({ sequence, arrivedMs }) => {
      for (; next < rest.length && rest[next].atMs < originMs + arrivedMs; next++)
        numbered.push([sequence - 0.5 + next * step, rest[next]]);
      return next < rest.length;
    });
  }
  for (const [i, copy] of rest.slice(next).entries()) numbered.push([last + 1 + i, copy]);
  return numbered;
}
