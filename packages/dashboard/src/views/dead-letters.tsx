/** Messages that groups gave up: why, how many, and sending them back to the groups, one or all. */

import { firstLine } from '@lanemq/client/operator';
import { type DeadLetter, limits } from '@lanemq/protocol';
import { useLayoutEffect } from 'preact/hooks';
import { ask, type Preview } from '../frame/dialog.tsx';
import { act } from '../frame/notices.tsx';
import { changeQuery, linkTo, messageLink, place, redirect } from '../frame/place.ts';
import { useRetryWord } from '../jobs/questions.ts';
import { client } from '../live/client.ts';
import { useLive } from '../live/poller.ts';
import { useQueues } from '../live/questions.ts';
import { Allowed } from '../live/rights.tsx';
import { ActionButton } from '../parts/action-button.tsx';
import { Failure } from '../parts/failure.tsx';
import { Heading } from '../parts/heading.tsx';
import { filtersOf, IgnoredFilters, ignoredFilters } from '../parts/ignored-filters.tsx';
import { Mark } from '../parts/mark.tsx';
import { taskColumns, WhereField } from '../parts/message-search.tsx';
import { useRowLimit } from '../parts/row-limit.ts';
import { RowLink } from '../parts/row-link.tsx';
import { Table } from '../parts/table.tsx';
import { Time } from '../parts/time.tsx';
import { count, counted, groupName } from '../parts/words.ts';
import { Redrives } from './redrives.tsx';

const pageSize = 50;
const causesShown = 8;
const causesMillis = 10_000;
/** Messages a second that most services take besides their usual work. */
const gentlePace = 50;

interface Filter {
  readonly queue: string;
  readonly consumerGroup: string | undefined;
  readonly partition: string | undefined;
  /** A part of the error. */
  readonly error: string | undefined;
  readonly cause: string | undefined;
}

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

function narrowingOf({ consumerGroup, partition, error, cause }: Filter): string[] {
  return [
    consumerGroup !== undefined && `of ${groupName(consumerGroup)}`,
    partition !== undefined && `in the lane ${partition}`,
    error !== undefined && `whose error contains “${error}”`,
    cause !== undefined && `with the cause “${cause}”`,
  ].filter((part) => part !== false);
}

function OfQueue(filter: Filter) {
  const { queue } = filter;
  const [where, skipped] = filtersOf('where', 'offset');
  const offset = /^\d+$/.test(skipped ?? '') ? Number(skipped) : 0;
  const verb = useRetryWord(queue);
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
            cell: ({ partition: lane, offset, consumerGroup }: DeadLetter) => (
              <span class="state">
                <Mark state="dead" />{' '}
                <RowLink to={messageLink(queue, lane, offset, consumerGroup)}>{`${lane} ${offset}`}</RowLink>
              </span>
            ),
          },
          ...taskColumns(letters.value.value?.messages),
          { name: 'Group', cell: ({ consumerGroup: group }) => groupName(group) },
          { name: 'Failed', cell: ({ failedAt }) => <Time at={failedAt} /> },
          { name: 'Error', kind: 'text', cell: ({ errorMessage }) => firstLine(errorMessage) || '–' },
          {
            name: verb,
            cell: (letter) => (
              <Allowed right="read-write" on={queue}>
                <ActionButton run={() => replayLetter(letter)}>{verb}</ActionButton>
              </Allowed>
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
  const limit = useRowLimit(causesShown);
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

export function replayLetter({ id, queue, consumerGroup, partition, offset }: DeadLetter): Promise<boolean> {
  return act(
    () => client.value.queue(queue).dlq(consumerGroup).replay(id),
    `${groupName(consumerGroup)} gets message ${offset} of ${partition} again.`,
  );
}

/** The dead letters that match now, without those that fail later. Null if there are none. */
async function selectNow({ queue, consumerGroup, partition, error, cause }: Filter) {
  const calls = client.value.queue(queue);
  let letters = (partition === undefined ? calls : calls.partition(partition)).dlq(consumerGroup);
  if (error !== undefined) letters = letters.error(error);
  if (cause !== undefined) letters = letters.cause(cause);
  const { messages, total } = await letters.limit(1).get();
  return messages.length === 0 ? null : { letters: letters.to(messages[0].failedAt), total };
}

const noMatch: Preview = { lines: ['No dead letter matches.'] };
const wordsOf = (filter: Filter): string => `those in ${[filter.queue, ...narrowingOf(filter)].join(', ')}`;

function askToRedrive(filter: Filter, verb: string): void {
  ask({
    title: `${verb} dead letters`,
    button: verb,
    body: (
      <label>
        Messages per second (empty for no limit)
        <input type="number" name="pace" min={1} value={gentlePace} />
      </label>
    ),
    preview: async (fields) => {
      const selected = await selectNow(filter);
      if (selected === null) return noMatch;
      const { letters, total } = selected;
      const perSecond = Number(fields.get('pace'));
      return {
        lines: [
          `${counted(total, 'message goes', 'messages go')} back to the consumer groups that failed, oldest first: ${wordsOf(filter)}.`,
        ],
        button: `${verb} ${count(total)}`,
        run: () =>
          act(
            () => letters.redrive(perSecond > 0 ? { perSecond } : {}),
            `The ${verb.toLowerCase()} of ${counted(total, 'message')} has started.`,
          ),
      };
    },
  });
}

function askToDelete(filter: Filter): void {
  ask({
    title: 'Delete dead letters',
    button: 'Delete',
    preview: async () => {
      const selected = await selectNow(filter);
      if (selected === null) return noMatch;
      const { letters, total } = selected;
      return {
        lines: [`${counted(total, 'dead letter is', 'dead letters are')} permanently deleted: ${wordsOf(filter)}.`],
        button: `Delete ${count(total)}`,
        typed: filter.queue,
        run: () =>
          act(
            () => letters.purge(),
            (deleted) => `${counted(deleted, 'dead letter')} deleted.`,
          ),
      };
    },
  });
}
