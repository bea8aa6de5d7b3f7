/** Messages that groups gave up: why, how many, and sending them back to the groups, one or all. */

import { firstLine } from '@lanemq/client/operator';
import { type DeadLetter, limits } from '@lanemq/protocol';
import { useLayoutEffect } from 'preact/hooks';
import { changeQuery, linkTo, messageLink, place, redirect } from '../frame/place.ts';
import { useRetryWord } from '../jobs/questions.ts';
import { useLive } from '../live/poller.ts';
import { useQueues } from '../live/questions.ts';
import { Allowed } from '../live/rights.tsx';
import { ActionButton } from '../parts/action-button.tsx';
import { Failure } from '../parts/failure.tsx';
import { Heading } from '../parts/heading.tsx';
import { filtersOf, IgnoredFilters, ignoredFilters } from '../parts/ignored-filters.tsx';
import { Mark } from '../parts/mark.tsx';
import { SearchField, taskColumns, WhereField } from '../parts/message-search.tsx';
import { useRowLimit } from '../parts/row-limit.ts';
import { RowLink } from '../parts/row-link.tsx';
import { Table } from '../parts/table.tsx';
import { Time } from '../parts/time.tsx';
import { count, counted, groupName } from '../parts/words.ts';
import {
  askToDelete,
  askToDeleteLetter,
  askToRedrive,
  type Filter,
  narrowingOf,
  replayLetter,
  useLetterNoun,
} from './dead-letter-actions.tsx';
import { Redrives } from './redrives.tsx';

const pageSize = 50;
const causesShown = 8;
const causesMillis = 10_000;

export function DeadLettersView() {
  const [queue, consumerGroup, partition, error, cause] = filtersOf(
    'queue',
    'consumerGroup',
    'partition',
    'error',
    'cause',
  );
  const queues = useQueues();
  const withDead = queues.value.value
    ?.filter(({ name, messages }) => messages.deadLetter > 0 || name === queue)
    .toSorted((a, b) => b.messages.deadLetter - a.messages.deadLetter);
  // The queue goes into the URL, or the filters would move on to whichever has the most dead letters.
  useLayoutEffect(() => {
    if (queue !== undefined || !withDead?.length) return;
    const given = place.value.parameters.map(([name, value]) => [name, value]);
    redirect(`#/dead?${new URLSearchParams([...given, ['queue', withDead[0].name]])}`);
  });
  return (
    <>
      <Heading title="Dead letters" />
      <Failure of={queues} />
      {withDead?.length === 0 && queue === undefined && <p class="empty">No dead letters.</p>}
      {withDead !== undefined && withDead.length > 0 && (
        <nav class="tabs" aria-label="Queues with dead letters">
          {withDead.map(({ name, messages }) => (
            <a key={name} href={linkTo(['dead'], { queue: name })} aria-current={name === queue ? 'true' : undefined}>
              {name} <span class="quiet">{count(messages.deadLetter)}</span>
            </a>
          ))}
        </nav>
      )}
      {queue !== undefined && <OfQueue key={queue} {...{ queue, consumerGroup, partition, error, cause }} />}
    </>
  );
}

function OfQueue(filter: Filter) {
  const { queue } = filter;
  const [where, skipped] = filtersOf('where', 'offset');
  const offset = /^\d+$/.test(skipped ?? '') ? Number(skipped) : 0;
  const verb = useRetryWord(queue);
  const nounOf = useLetterNoun();
  const nameOf = (letter: DeadLetter): string =>
    `${letter.partition} ${nounOf(letter) === 'match' ? 'match ' : ''}${letter.offset}`;
  const applied = { ...filter, where, offset: String(offset) };
  const letters = useLive(
    JSON.stringify(['letters', applied]),
    ({ admin }) => admin.listDeadLetters({ ...applied, limit: pageSize }),
    where === undefined ? undefined : Number.POSITIVE_INFINITY,
  );
  const { messages = [], total, totalIsExact: isExact = true } = letters.value.value ?? {};
  const end = offset + messages.length;
  const hasOlder = end < (total ?? 0);
  const narrowed = [...narrowingOf(filter), ...(where === undefined ? [] : [`where ${where}`])];
  const turnTo = (first: number): void => changeQuery({ offset: first > 0 ? String(first) : undefined });
  return (
    <>
      <IgnoredFilters applied={applied} />
      <Redrives queue={queue} />
      <Causes queue={queue} />
      {narrowed.length > 0 && (
        <p class="narrowed">
          Only those {narrowed.join(', ')}. <a href={linkTo(['dead'], { queue })}>Show all</a>
        </p>
      )}
      <Failure of={letters} />
      <Table
        title={total === undefined ? 'Messages' : `${isExact ? '' : 'At least '}${counted(total, 'message')}`}
        rows={letters.value.value?.messages}
        keyOf={({ id }) => id}
        beside={
          <span class="buttons">
            <SearchField
              label="Error contains"
              value={filter.error}
              search={(text) => changeQuery({ error: text, offset: undefined })}
            />
            <WhereField where={where} search={(text) => changeQuery({ where: text, offset: undefined })} />
            {/* Neither a redrive nor a deletion takes `where`. */}
            {Boolean(total) && where === undefined && ignoredFilters(applied).length === 0 && (
              <>
                <Allowed right="read-write" on={queue}>
                  <button type="button" class="main" onClick={() => askToRedrive(filter, verb)}>
                    {verb} all …
                  </button>
                </Allowed>
                <Allowed right="admin" on={queue}>
                  <button type="button" onClick={() => askToDelete(filter)}>
                    Delete all …
                  </button>
                </Allowed>
              </>
            )}
          </span>
        }
        columns={[
          {
            name: 'Message',
            cell: (letter: DeadLetter) => (
              <span class="state">
                <Mark state="dead" />{' '}
                <RowLink to={messageLink(queue, letter.partition, letter.offset, letter.consumerGroup)}>
                  {nameOf(letter)}
                </RowLink>
              </span>
            ),
          },
          ...taskColumns(letters.value.value?.messages),
          { name: 'Group', cell: ({ consumerGroup: group }) => groupName(group) },
          { name: 'Failed', cell: ({ failedAt }) => <Time at={failedAt} /> },
          { name: 'Error', kind: 'text', cell: ({ errorMessage }) => firstLine(errorMessage) || '–' },
          {
            name: 'Actions',
            cell: (letter) => (
              <span class="buttons">
                <Allowed right="read-write" on={queue}>
                  <ActionButton run={() => replayLetter(letter, nounOf(letter))}>{verb}</ActionButton>
                </Allowed>
                <Allowed right="admin" on={queue}>
                  <button type="button" onClick={() => askToDeleteLetter(letter, nounOf(letter))}>
                    Delete …
                  </button>
                </Allowed>
              </span>
            ),
          },
        ]}
        empty={offset > 0 ? 'No older ones.' : isExact ? 'None match.' : 'No match in the newest 10,000 dead letters.'}
      />
      {(offset > 0 || hasOlder) && (
        <div class="pages">
          <button
            type="button"
            disabled={offset === 0}
            onClick={() => turnTo(Math.min(offset, total ?? offset) - pageSize)}
          >
            Newer
          </button>
          <button type="button" disabled={!hasOlder} onClick={() => turnTo(end)}>
            Older
          </button>
          {messages.length > 0 && <span>{`Messages ${count(offset + 1)} to ${count(end)}`}</span>}
        </div>
      )}
    </>
  );
}

function Causes({ queue }: Pick<Filter, 'queue'>) {
  const limit = useRowLimit('causes', causesShown);
  const causes = useLive(
    `causes ${queue}`,
    ({ admin }) => admin.getDeadLetterCauses(queue, { keepStatusCodes: true, top: limits.causesPageMax }),
    causesMillis,
  ).value.value;
  if (causes === undefined || causes.signatures.length === 0) return null;
  const rows = causes.signatures.slice(0, limit.rows);
  return (
    <Table
      title={
        causes.sample >= causes.rowsNow
          ? `Causes in ${queue}`
          : `Causes of the newest ${count(causes.sample)} in ${queue}`
      }
      rows={rows}
      limit={limit}
      hasMore={rows.reduce((sum, { n }) => sum + n, 0) < causes.sample}
      keyOf={({ text }) => text}
      columns={[
        { name: 'Error', kind: 'text', cell: ({ text }) => text },
        { name: 'Messages', kind: 'figure', cell: ({ n }) => count(n) },
        {
          name: 'Share',
          cell: ({ share }) => <meter value={share} aria-label={`${Math.round(share * 100)} %`} />,
        },
        {
          name: 'Show',
          cell: ({ text }) => (
            <button type="button" onClick={() => changeQuery({ cause: text, error: undefined, offset: undefined })}>
              Only these
            </button>
          ),
        },
      ]}
      empty={null}
    />
  );
}
