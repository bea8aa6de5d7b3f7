/** Messages that groups gave up: why, how many, and sending them back to the groups, one or all. */

import { firstLine } from '@lanemq/client/operator';
import type { DeadLetter, DeadLetterCauses, Redrive } from '@lanemq/protocol';
import { signal } from '@preact/signals';
import { ask } from '../frame/dialog.tsx';
import { act } from '../frame/notices.tsx';
import { changeQuery, linkTo, messageLink } from '../frame/place.ts';
import { useRetryWord } from '../jobs/questions.ts';
import { broker } from '../live/broker.ts';
import { client } from '../live/client.ts';
import { useLive } from '../live/poller.ts';
import { useQueues } from '../live/questions.ts';
import { Allowed } from '../live/rights.tsx';
import { Failure } from '../parts/failure.tsx';
import { Heading } from '../parts/heading.tsx';
import { filtersOf, IgnoredFilters, ignoredFilters } from '../parts/ignored-filters.tsx';
import { Mark } from '../parts/mark.tsx';
import { taskColumns, WhereField } from '../parts/message-search.tsx';
import { RowLink } from '../parts/row-link.tsx';
import { Table } from '../parts/table.tsx';
import { Time } from '../parts/time.tsx';
import { count, counted, groupName } from '../parts/words.ts';

const pageSize = 50;
const causesMillis = 10_000;
/** Messages a second that most services take besides their usual work. */
const gentlePace = 50;

/** Redrives that were begun in this tab. */
const begun = signal<readonly string[]>([]);

interface Filter {
  readonly queue: string;
  readonly consumerGroup: string | undefined;
  readonly partition: string | undefined;
  readonly error: string | undefined;
}

export function DeadLettersView() {
  const [queue, consumerGroup, partition, error] = filtersOf('queue', 'consumerGroup', 'partition', 'error');
  const queues = useQueues();
  const withDead = queues.value.value
    ?.filter(({ messages }) => messages.deadLetter > 0)
    .toSorted((a, b) => b.messages.deadLetter - a.messages.deadLetter);
  const chosen = queue ?? withDead?.[0]?.name;
  return (
    <>
      <Heading title="Dead letters" />
      <Failure of={queues} />
      {withDead?.length === 0 && queue === undefined && <p class="empty">No dead letters.</p>}
      {withDead !== undefined && withDead.length > 0 && (
        <nav class="tabs" aria-label="Queues with dead letters">
          {withDead.map(({ name, messages }) => (
            <a key={name} href={linkTo(['dead'], { queue: name })} aria-current={name === chosen ? 'true' : undefined}>
              {name} <span class="quiet">{count(messages.deadLetter)}</span>
            </a>
          ))}
        </nav>
      )}
      {chosen !== undefined && <OfQueue queue={chosen} {...{ consumerGroup, partition, error }} />}
    </>
  );
}

function OfQueue(filter: Filter) {
  const { queue, consumerGroup, partition, error } = filter;
  const [where] = filtersOf('where');
  const verb = useRetryWord(queue);
  const applied = { ...filter, where };
  const key = JSON.stringify([queue, consumerGroup, partition, error, where]);
  const causes = useLive(
    `causes ${queue}`,
    ({ admin }) => admin.getDeadLetterCauses(queue, { keepStatusCodes: true }),
    causesMillis,
  );
  const letters = useLive(
    `letters ${key}`,
    ({ admin }) => admin.listDeadLetters({ queue, consumerGroup, partition, error, where, limit: pageSize }),
    where === undefined ? undefined : Number.POSITIVE_INFINITY,
  );
  const isExact = letters.value.value?.totalIsExact !== false;
  const total = letters.value.value?.total;
  const narrowed = [
    consumerGroup !== undefined && `of ${groupName(consumerGroup)}`,
    partition !== undefined && `in the lane ${partition}`,
    error !== undefined && `with “${error}”`,
    where !== undefined && `where ${where}`,
  ].filter((part) => part !== false);
  return (
    <>
      <IgnoredFilters applied={applied} />
      <Redrives />
      <Causes causes={causes.value.value} />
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
            <WhereField where={where} search={(text) => changeQuery({ queue, where: text })} />
            {/* Neither a redrive nor a deletion takes `where`. */}
            {Boolean(total) && where === undefined && ignoredFilters(applied).length === 0 && (
              <>
                <Allowed right="read-write" on={queue}>
                  <button type="button" class="main" onClick={() => void askToRedrive(filter, verb)}>
                    {verb} all …
                  </button>
                </Allowed>
                <Allowed right="admin" on={queue}>
                  <button type="button" onClick={() => void askToDelete(filter)}>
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
                <button type="button" onClick={() => void replay(letter)}>
                  {verb}
                </button>
              </Allowed>
            ),
          },
        ]}
        empty={isExact ? 'None match.' : 'No match in the newest 10,000 dead letters.'}
      />
    </>
  );
}

/** Joins the causes that differ only in their stack traces, from JavaScript or Python. */
function withoutStacks(signatures: DeadLetterCauses['signatures']): DeadLetterCauses['signatures'] {
  const byText = new Map<string, (typeof signatures)[number]>();
  for (const signature of signatures) {
    const [text] = signature.text.split(/\n +at |\n\nTraceback/);
    const { n = 0, share = 0 } = byText.get(text) ?? {};
    byText.set(text, { ...signature, text, n: n + signature.n, share: share + signature.share });
  }
  return [...byText.values()].sort((a, b) => b.n - a.n);
}

function Causes({ causes }: { readonly causes: DeadLetterCauses | undefined }) {
  if (causes === undefined || causes.signatures.length === 0) return null;
  const isWhole = causes.sample >= causes.rowsNow;
  return (
    <Table
      title={isWhole ? 'Causes' : `Causes of the newest ${count(causes.sample)}`}
      rows={withoutStacks(causes.signatures)}
      keyOf={({ text }) => text}
      columns={[
        { name: 'Error', kind: 'text', cell: ({ text }) => text || 'no error message' },
        { name: 'Messages', kind: 'figure', cell: ({ n }) => count(n) },
        {
          name: 'Share',
          cell: ({ share }) => <meter value={share} aria-label={`${Math.round(share * 100)} %`} />,
        },
        {
          name: 'Show',
          cell: ({ example, text }) => (
            <button
              type="button"
              disabled={example === ''}
              onClick={() => changeQuery({ error: commonPart(text, example) })}
            >
              Only these
            </button>
          ),
        },
      ]}
      empty={null}
    />
  );
}

/** The longest part of an error text that all texts of its cause share: what stands between the places for ids and numbers. */
export function commonPart(text: string, example: string): string {
  const parts = text.split(/<(?:id|date|n)>/).filter((part) => example.includes(part));
  return parts.reduce((longest, part) => (part.length > longest.length ? part : longest), '').trim() || example;
}

function replay({ id, queue, consumerGroup, partition, offset }: DeadLetter): Promise<boolean> {
  return act(
    () => client.value.queue(queue).dlq(consumerGroup).replay(id),
    `${groupName(consumerGroup)} gets message ${offset} of ${partition} again.`,
  );
}

function wordsOf({ queue, consumerGroup, partition, error }: Filter): string {
  const parts = [
    consumerGroup === undefined ? '' : ` of ${groupName(consumerGroup)}`,
    partition === undefined ? '' : ` in the lane ${partition}`,
    error === undefined ? '' : ` with “${error}”`,
  ];
  return `${queue}${parts.join('')}`;
}

function lettersOf({ queue, consumerGroup, partition, error }: Filter) {
  const calls = client.value.queue(queue);
  const letters = (partition === undefined ? calls : calls.partition(partition)).dlq(consumerGroup);
  return error === undefined ? letters : letters.error(error);
}

async function askToRedrive(filter: Filter, verb: string): Promise<void> {
  const matched = await lettersOf(filter).countRedrive();
  ask({
    title: `${verb} dead letters`,
    button: `${verb} ${count(matched)}`,
    body: (
      <>
        <p>
          <strong>{counted(matched, 'message')}</strong> {matched === 1 ? 'goes' : 'go'} back to the consumer groups
          that failed, oldest first: {wordsOf(filter)}.
        </p>
        <label>
          Messages per second (empty for no limit)
          <input type="number" name="pace" min={1} value={gentlePace} />
        </label>
      </>
    ),
    run: (fields) => {
      const pace = Number(fields.get('pace'));
      return act(
        async () => {
          const { id } = await lettersOf(filter).redrive(pace > 0 ? { perSecond: pace } : {});
          begun.value = [id, ...begun.value];
        },
        `The ${verb.toLowerCase()} of ${counted(matched, 'message')} has started.`,
      );
    },
  });
}

async function askToDelete(filter: Filter): Promise<void> {
  const matched = await lettersOf(filter).countPurge();
  ask({
    title: 'Delete dead letters',
    button: `Delete ${count(matched)}`,
    typed: signal(filter.queue),
    body: (
      <p>
        <strong>{counted(matched, 'message')}</strong> that {matched === 1 ? 'was' : 'were'} never handled{' '}
        {matched === 1 ? 'is' : 'are'} permanently deleted: {wordsOf(filter)}.
      </p>
    ),
    run: () =>
      act(
        () => lettersOf(filter).purge(),
        (deleted) => `${counted(deleted, 'dead letter')} deleted.`,
      ),
  });
}

function Redrives() {
  if (begun.value.length === 0) return null;
  return (
    <ul class="redrives" aria-label="Replays">
      {begun.value.map((id) => (
        <Progress key={id} id={id} />
      ))}
    </ul>
  );
}

const stateWords: Readonly<Record<Redrive['state'], string>> = {
  running: 'running',
  done: 'done',
  cancelled: 'cancelled',
  failed: 'ended early',
};

function Progress({ id }: { readonly id: string }) {
  const redrive = useLive(`redrive ${id}`, ({ admin }) => admin.getRedrive(id)).value.value;
  const verb = useRetryWord(redrive?.queue ?? '');
  if (redrive === undefined) return null;
  const { queue, state, moved, failed, lastError } = redrive;
  return (
    <li>
      <span>
        {verb} of {queue}: {stateWords[state]}, {counted(moved, 'message')} moved
        {failed > 0 && `, ${count(failed)} failed: ${lastError}`}.
      </span>
      {state === 'running' ? (
        <button
          type="button"
          onClick={() =>
            void act(() => broker.value.admin.cancelRedrive(id), 'Cancelled. Messages already moved are not affected.')
          }
        >
          Cancel
        </button>
      ) : (
        <button
          type="button"
          onClick={() => {
            begun.value = begun.value.filter((each) => each !== id);
          }}
        >
          Dismiss
        </button>
      )}
    </li>
  );
}
