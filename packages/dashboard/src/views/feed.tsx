/** The messages of all queues in the order of their commits: live, or from a time. */
import { stringifyJson } from '@lanemq/protocol';
import type { ComponentChildren } from 'preact';
import { useState } from 'preact/hooks';
import { ask } from '../frame/dialog.tsx';
import { useKept } from '../frame/kept-state.ts';
import { changeQuery, linkTo, messageLink, place } from '../frame/place.ts';
import { type Live, useLive } from '../live/poller.ts';
import { useQueues } from '../live/questions.ts';
import { Choice } from '../parts/choice.tsx';
import { Heading } from '../parts/heading.tsx';
import { filtersOf } from '../parts/ignored-filters.tsx';
import { SearchField, WhereField } from '../parts/message-search.tsx';
import { RowLink } from '../parts/row-link.tsx';
import { Table } from '../parts/table.tsx';
import { Time } from '../parts/time.tsx';
import { timeInput, typedTime } from '../parts/time-field.ts';
import { count } from '../parts/words.ts';
import { type Commit, commitKey, type FeedFilter, type FeedPart, readLive, readPage } from './feed-model.ts';

const messagesShown = 10;
const glimpseLength = 200;
const beginning = new Date(0).toISOString();

function askForTime(since: string | undefined): void {
  const millis = Date.parse(since ?? '') || new Date().setMinutes(0, 0, 0);
  ask({
    title: 'Show the feed from a time',
    button: 'Show the feed',
    body: (
      <label>
        Committed since
        <input name="since" required {...timeInput(millis)} />
      </label>
    ),
    run: async (fields) => {
      changeQuery({ since: typedTime(fields.get('since')).toISOString() });
      return true;
    },
  });
}

export function FeedView() {
  const [queue, lane, where, since] = filtersOf('queue', 'lane', 'where', 'since');
  // The feed has the messages of a reading queue only in its sources.
  const queues = useQueues().value.value?.flatMap(({ name, route }) => (route?.from.length ? [] : name)) ?? [];
  const filter: FeedFilter = {
    ...(queue && { queues: [queue] }),
    ...(lane && { partitions: [lane] }),
    ...(where && { where }),
    ...(since && { since }),
  };
  const tab = (text: string, start: string | undefined) => (
    <a
      href={linkTo(['feed'], { ...place.value.query, since: start })}
      aria-current={start === since ? 'true' : undefined}
    >
      {text}
    </a>
  );
  const Commits = since === undefined ? LiveCommits : PagedCommits;
  return (
    <>
      <Heading title="Feed">
        <Choice name="queue" all="All queues" choices={queues} />
        <SearchField label="Lane" value={lane} search={(text) => changeQuery({ lane: text })} />
        <WhereField where={where} search={(text) => changeQuery({ where: text })} />
        <button type="button" onClick={() => askForTime(since)}>
          From a time …
        </button>
      </Heading>
      <nav class="tabs" aria-label="Start">
        {tab('Live', undefined)}
        {tab('From the start', beginning)}
        {since !== undefined && since !== beginning && tab('From the chosen time', since)}
      </nav>
      <Commits key={JSON.stringify(filter)} filter={filter} />
    </>
  );
}

function LiveCommits({ filter }: { readonly filter: FeedFilter }) {
  const live: Live<FeedPart> = useLive(JSON.stringify(['live feed', filter]), () =>
    readLive(filter, live.value.peek()),
  );
  const since = live.value.value?.unreadFrom;
  return (
    <>
      {since && (
        <p class="narrowed" role="alert">
          Messages have arrived faster than this page reads them, so it has skipped to the present.{' '}
          <a href={linkTo(['feed'], { ...place.value.query, since })}>Read on from the first skipped message</a>
        </p>
      )}
      <CommitTable live={live} title="Newest first" empty="Waiting for new messages." />
    </>
  );
}

function PagedCommits({ filter }: { readonly filter: FeedFilter }) {
  const [cursors, setCursors] = useKept<readonly string[]>('feed pages', []);
  // Unlike `earliest`, the first position makes the broker report what retention has removed.
  const from = cursors.at(-1) ?? '1';
  // A search is much work, so it is not repeated.
  const live = useLive(JSON.stringify(['feed', filter, from]), () => readPage(filter, from), Number.POSITIVE_INFINITY);
  const part = live.value.value;
  const isComplete = part?.unreadFrom === null;
  return (
    <CommitTable
      key={from}
      live={live}
      title={cursors.length === 0 ? 'Oldest first' : `Page ${cursors.length + 1}`}
      empty={isComplete ? 'No messages match.' : 'No match so far. Later searches further.'}
    >
      {isComplete && <span class="quiet">End of the feed</span>}
      <button type="button" disabled={cursors.length === 0} onClick={() => setCursors(cursors.slice(0, -1))}>
        Earlier
      </button>
      <button
        type="button"
        disabled={part === undefined || isComplete}
        onClick={() => part && setCursors([...cursors, part.cursor])}
      >
        Later
      </button>
    </CommitTable>
  );
}

interface TableFacts {
  readonly live: Live<FeedPart>;
  readonly title: string;
  readonly empty: string;
  readonly children?: ComponentChildren;
}

function CommitTable({ live, title, empty, children }: TableFacts) {
  const { commits, missed = [] } = live.value.value ?? {};
  return (
    <>
      {live.failure.value !== null && (
        <p class="narrowed" role="alert">
          {live.failure.value}
        </p>
      )}
      {missed.length > 0 && (
        <p class="narrowed">Retention has removed messages of {missed.join(', ')} from this part.</p>
      )}
      <Table
        title={title}
        rows={commits}
        keyOf={commitKey}
        beside={<span class="pages">{children}</span>}
        columns={[
          { name: 'Committed', cell: ([{ ts }]: Commit) => <Time at={ts} /> },
          { name: 'Messages', kind: 'text', cell: (commit) => <Messages commit={commit} /> },
        ]}
        empty={empty}
      />
    </>
  );
}

function Messages({ commit }: { readonly commit: Commit }) {
  const [limit, setLimit] = useState(messagesShown);
  return (
    <div class="names">
      {commit.length > 1 && <strong>{count(commit.length)} messages of one transaction or push</strong>}
      {commit.slice(0, limit).map(({ id, queue, partition, offset, payload, cancelled }) => (
        <div key={id}>
          <RowLink to={messageLink(queue, partition, offset)}>{`${partition} ${offset}`}</RowLink>{' '}
          <span class="quiet">
            in {queue}
            {cancelled && ', cancelled'}
          </span>
          <code class="glimpse">{stringifyJson(payload)?.slice(0, glimpseLength)}</code>
        </div>
      ))}
      {commit.length > limit && (
        <div>
          <button type="button" onClick={() => setLimit(limit * 10)}>
            Show more
          </button>
        </div>
      )}
    </div>
  );
}
