/** The state of a message for a group, as a shape and a word. */
import type { MessageOutcome, PeekRecord } from '@lanemq/protocol';
import { byPeekState, type State } from './mark.tsx';

interface GroupPlace {
  readonly group: string;
  /** Offset of the first message that the group has not settled; null: it has settled all. */
  readonly head: number | null;
  readonly reasons?: readonly { readonly kind: string }[];
}

type Shown = { readonly state: State; readonly word: string };

/** Other outcomes speak for themselves. */
const byOutcome: Partial<Record<MessageOutcome, Shown>> = {
  dropped: { state: 'dead', word: 'failed, dropped' },
  purged: { state: 'dead', word: 'failed, dead letter deleted' },
  replayed: { state: 'dead', word: 'failed, pushed again' },
  unknown: { state: 'cancelled', word: 'outcome unknown' },
};

export function messageState({ states, offset }: PeekRecord, { group, head, reasons }: GroupPlace): Shown {
  const { state: found = 'ready', outcome } = states.find((each) => each.group === group) ?? {};
  if (outcome !== undefined) return byOutcome[outcome] ?? { state: 'cancelled', word: outcome };
  // Messages behind one that waits for its retry wait for that one alone.
  if (found === 'held' && offset !== head) return { state: 'ready', word: 'queued' };
  // A message is also held while it sleeps or waits for an event.
  if (found === 'held' && !reasons?.some(({ kind }) => kind === 'retrying')) return { state: 'due', word: 'waiting' };
  return byPeekState[found];
}
