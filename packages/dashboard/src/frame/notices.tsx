/**
 * What came of a change, with a way back. The element is the page's one polite live region, so that a screen reader says it
 * when it has finished what it is saying.
 */
import type { LaneError } from '@lanemq/client/operator';
import { signal } from '@preact/signals';
import { refresh } from '../live/poller.ts';
import { go } from './place.ts';

interface Notice {
  readonly id: number;
  readonly text: string;
  readonly undo: (() => Promise<unknown>) | null;
}

const shownMillis = 20_000;
/** Why the last change was not done; null: it was. Dialogs show it, because they cover the notices. */
export const refusal = signal<string | null>(null);
const notices = signal<readonly Notice[]>([]);
let lastId = 0;

function dismiss(id: number): void {
  notices.value = notices.value.filter((notice) => notice.id !== id);
}

export function say(text: string, undo: (() => Promise<unknown>) | null = null): void {
  const id = ++lastId;
  notices.value = [...notices.value.slice(-2), { id, text, undo }];
  setTimeout(() => dismiss(id), shownMillis);
}

/**
 * Does something at once, says what was done, and offers to undo it. `done` is the text, or makes it from the answer. `next`
 * leads to another view afterwards, unless the user has left. False: the broker refused, and the notice says why.
 */
export async function act<Answer>(
  change: () => Promise<Answer>,
  done: string | ((answer: Answer) => string),
  undo: ((answer: Answer) => Promise<unknown>) | null = null,
  next: string | ((answer: Answer) => string) | null = null,
): Promise<boolean> {
  const { hash } = location;
  let isDone = false;
  let link: string | null = null;
  try {
    const answer = await change();
    isDone = true;
    link = typeof next === 'function' ? next(answer) : next;
    refusal.value = null;
    say(typeof done === 'string' ? done : done(answer), undo === null ? null : () => undo(answer));
  } catch (error) {
    const { message, outcomeUnknown } = error as LaneError;
    refusal.value = outcomeUnknown ? `It may or may not have taken effect: ${message}` : message;
    say(outcomeUnknown ? refusal.value : `Failed: ${message}`);
  }
  // A view reads what it shows when it appears.
  if (link !== null && location.hash === hash) go(link);
  else await refresh();
  return isDone;
}

export function Notices() {
  return (
    <div class="notices" role="status" aria-live="polite">
      {notices.value.map(({ id, text, undo }) => (
        <div key={id} class="notice">
          <span>{text}</span>
          {undo !== null && (
            <button
              type="button"
              onClick={() => {
                dismiss(id);
                // One that fails is offered again.
                void act(undo, 'Undone.').then((isDone) => isDone || say(text, undo));
              }}
            >
              Undo
            </button>
          )}
          <button type="button" class="plain" aria-label="Dismiss" onClick={() => dismiss(id)}>
            ×
          </button>
        </div>
      ))}
    </div>
  );
}
