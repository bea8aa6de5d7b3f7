/** The state of a message for a group, as a shape and a word. */
import type { PeekRecord } from '@lanemq/protocol';
import { byPeekState, type State } from './mark.tsx';

interface GroupPlace {
  readonly group: string;
  /** Offset of the first message that the group has not settled; null: it has settled all. */
  readonly head: number | null;
  /** Messages of the lane that the group gave up; null: not known. */
  readonly deadLetters: number | null;
}

/**
 * A peek tells that some group gave the message up, and `why` which groups gave up any. With several such groups, a message
 * counts as given up by all of them.
 */
export function messageState(
  { states, deadLetter, offset }: PeekRecord,
  { group, head, deadLetters }: GroupPlace,
): { readonly state: State; readonly word: string } {
  const found = states.find((each) => each.group === group)?.state ?? 'ready';
  if (found === 'consumed' && deadLetter && deadLetters !== 0) return { state: 'dead', word: 'dead-lettered' };
  // Messages behind one that waits for its retry wait for that one alone.
  if (found === 'held' && offset !== head) return { state: 'ready', word: 'queued' };
  return byPeekState[found];
}
