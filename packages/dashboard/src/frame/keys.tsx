/** Keys for the whole page, and the dialog that lists them. */
import { ask } from './dialog.tsx';
import { go, linkTo, place } from './place.ts';
import { letters } from './settings.ts';

const list = [
  ['/', 'search'],
  ['j  k', 'next and previous row'],
  ['Enter', 'open the row'],
  ['Esc', 'close, or go up one level'],
  ['?', 'this list'],
] as const;

export function showKeys(): void {
  ask({
    title: 'Shortcuts',
    body: <KeyList />,
    button: 'Close',
    run: async () => true,
  });
}

function KeyList() {
  return (
    <>
      <dl class="keys">
        {list.map(([key, meaning]) => (
          <div key={key}>
            <dt>
              <kbd>{key}</kbd>
            </dt>
            <dd>{meaning}</dd>
          </div>
        ))}
      </dl>
      <label class="choice">
        <input
          type="checkbox"
          checked={letters.value === 'on'}
          onChange={(event) => {
            letters.value = event.currentTarget.checked ? 'on' : 'off';
          }}
        />
        Enable single-key shortcuts
      </label>
    </>
  );
}

function isTyping(target: EventTarget | null): boolean {
  // The focus may be outside an open dialog, whose button was disabled, or still in one that has just closed.
  if (document.querySelector('dialog[open]') !== null) return true;
  return target instanceof HTMLElement && target.matches(':is(input, textarea, select):not(dialog *)');
}

/** Moves the focus to the next or previous row of the view. */
function walk(step: 1 | -1): void {
  const rows = [...document.querySelectorAll<HTMLElement>('main [data-row]')];
  const at = rows.indexOf(document.activeElement as HTMLElement);
  const next = rows[at < 0 ? (step > 0 ? 0 : rows.length - 1) : Math.min(rows.length - 1, Math.max(0, at + step))];
  next?.focus();
}

function goUp(): void {
  const { path, parameters } = place.value;
  const close = document.querySelector<HTMLElement>('.drawer .close');
  // Losing a list's filters would widen its next bulk action.
  if (close !== null || (path.length === 1 && parameters.length > 0)) {
    close?.click();
    return;
  }
  // Lanes are below their queue; groups, and queues of queue/v1, below the list of all.
  const isBelowList = path[0] === 'groups' || (path[0] === 'v1' && path.length === 3);
  const up = isBelowList ? 1 : path[0] === 'queues' && path.length === 4 ? 2 : path.length - 1;
  if (path.length > 0) go(linkTo(path.slice(0, up)));
}

function onKey(event: KeyboardEvent): void {
  if (event.ctrlKey || event.metaKey || event.altKey || event.defaultPrevented || isTyping(event.target)) return;
  if (event.key === 'Escape') {
    goUp();
    return;
  }
  if (letters.value === 'off') return;
  if (event.key === '/') document.querySelector<HTMLInputElement>('#search')?.focus();
  else if (event.key === '?') showKeys();
  else if (event.key === 'j') walk(1);
  else if (event.key === 'k') walk(-1);
  else return;
  event.preventDefault();
}

addEventListener('keydown', onKey);
