/** The frame around every view: navigation, search, and what the page knows about the broker itself. */
import { useComputed } from '@preact/signals';
import { useEffect, useRef } from 'preact/hooks';
import { useApplication } from '../jobs/questions.ts';
import { tokenWanted } from '../live/broker.ts';
import { answeredAt, isReached, outage } from '../live/poller.ts';
import { escapeControls } from '../parts/control-characters.ts';
import { exactTime } from '../parts/time.tsx';
import { viewOf } from '../views/table-of-views.tsx';
import { CopyCommand } from './command.tsx';
import { Dialog } from './dialog.tsx';
import { type Entry, leadsTo, useEntries } from './entries.ts';
import { keptScroll } from './kept-state.ts';
import { showKeys } from './keys.tsx';
import { Notices } from './notices.tsx';
import { linkTo, place } from './place.ts';
import { Search } from './search.tsx';
import { clock, light } from './settings.ts';
import { SignIn } from './sign-in.tsx';

const themeNames = { auto: 'system', day: 'light', night: 'dark' } as const;
const nextLight = { auto: 'day', day: 'night', night: 'auto' } as const;

function EntryLink({ entry, isCurrent }: { readonly entry: Entry; readonly isCurrent: boolean }) {
  return (
    <a href={linkTo([entry.path])} aria-current={isCurrent ? 'page' : undefined}>
      {entry.name}
    </a>
  );
}

function Rail() {
  const { daily, further, unused } = useEntries();
  const current = place.value.path[0] ?? daily[0].path;
  return (
    <nav class="rail" aria-label="Views">
      <a class="brand" href="#/" aria-label="LaneMQ">
        <svg viewBox="0 0 24 16" aria-hidden="true">
          <path d="M0 0h6v4H0zM8 0h6v4H8zM5 12h6v4H5zM13 12h6v4h-6z" />
          <path class="held" d="M0 6h6v4H0z" />
        </svg>
        <span>LaneMQ</span>
      </a>
      <ul>
        {daily.map((entry) => (
          <li key={entry.path}>
            <EntryLink entry={entry} isCurrent={leadsTo(entry, current)} />
          </li>
        ))}
        {further.map((entry) => (
          <li key={entry.path} class="further">
            <EntryLink entry={entry} isCurrent={leadsTo(entry, current)} />
          </li>
        ))}
        <li>
          <EntryLink
            entry={{ name: 'More', path: 'more' }}
            isCurrent={current === 'more' || unused.some((entry) => leadsTo(entry, current))}
          />
        </li>
      </ul>
      <div class="settings">
        <button
          type="button"
          class="plain"
          onClick={() => {
            light.value = nextLight[light.value];
          }}
        >
          Theme: {themeNames[light.value]}
        </button>
        <button
          type="button"
          class="plain"
          onClick={() => {
            clock.value = clock.value === 'UTC' ? 'local' : 'UTC';
          }}
        >
          Time zone: {clock.value}
        </button>
        <button type="button" class="plain shortcuts" onClick={showKeys}>
          Shortcuts
        </button>
      </div>
    </nav>
  );
}

/** Says how old everything is while the broker does not answer, or that a part could not be read. */
function Age() {
  if (isReached.value && outage.value === null) return null;
  const at = answeredAt.value;
  return (
    <p class="age" role="alert">
      {isReached.value
        ? `A part of this page is missing or outdated: ${outage.value}`
        : `The broker is not responding.${at === null ? '' : ` Showing data from ${exactTime(new Date(at).toISOString())}.`}`}
    </p>
  );
}

/** The view of the address `#/`; undefined = not known yet. Only a change of it renders the app again. */
function useHome(): 'jobs' | 'overview' | undefined {
  const { value, failure } = useApplication();
  return useComputed(() =>
    value.value?.queues.length ? 'jobs' : value.value || failure.value ? 'overview' : undefined,
  ).value;
}

export function App() {
  const main = useRef<HTMLElement>(null);
  const { title, content } = viewOf(place.value, useHome());
  const isFirst = useRef(true);
  useEffect(() => {
    if (title === '') return;
    document.title = `${escapeControls(title)} · LaneMQ`;
    // A reader of the screen begins with the new view, as after loading a page.
    if (!isFirst.current) main.current?.focus({ preventScroll: true });
    if (!isFirst.current) scrollTo(0, keptScroll());
    isFirst.current = false;
    // A drawer opens beside its view, which keeps title and place.
  }, [title]);
  if (tokenWanted.value !== null) return <SignIn />;
  return (
    <>
      <button type="button" class="skip" onClick={() => main.current?.focus()}>
        Skip to content
      </button>
      <Rail />
      <div class="page">
        <header class="top">
          <Search />
          <CopyCommand />
        </header>
        <Age />
        <main id="main" ref={main} tabIndex={-1}>
          {content}
        </main>
      </div>
      <Notices />
      <Dialog />
    </>
  );
}
