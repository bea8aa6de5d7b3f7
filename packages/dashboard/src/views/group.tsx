/** One group on one queue: how far behind it is, who works for it, and moving, pausing or deleting it. */

import type { ConsumerRow } from '@lanemq/protocol';
import { ask } from '../frame/dialog.tsx';
import { act } from '../frame/notices.tsx';
import { laneLink, linkTo, queueLink } from '../frame/place.ts';
import { broker } from '../live/broker.ts';
import { client } from '../live/client.ts';
import { useLive } from '../live/poller.ts';
import { useGroups } from '../live/questions.ts';
import { Allowed } from '../live/rights.tsx';
import { ActionButton } from '../parts/action-button.tsx';
import { Failure } from '../parts/failure.tsx';
import { Figure } from '../parts/figure.tsx';
import { Heading } from '../parts/heading.tsx';
import { Mark } from '../parts/mark.tsx';
import { useRowLimit } from '../parts/row-limit.ts';
import { RowLink } from '../parts/row-link.tsx';
import { Table } from '../parts/table.tsx';
import { Sentence, Time } from '../parts/time.tsx';
import { count, counted, duration, groupName } from '../parts/words.ts';
import { standingOf } from './group-table.tsx';
import { LaneTable } from './lane-table.tsx';
import { askToPause, resume } from './pausing.tsx';
import { askToSeek } from './seeking.tsx';

const workersShown = 100;

interface Facts {
  readonly group: string;
  readonly queue: string;
}

function askToDelete({ group, queue }: Facts, isFiltered: boolean): void {
  ask({
    title: `Delete ${groupName(group)} from ${queue}`,
    button: 'Delete the group',
    preview: async () => {
      const { partitions, unread } = await broker.value.admin.countGroupDeletion(group, queue);
      return {
        lines: [
          `The group loses its position in ${counted(partitions, 'lane')}. It has not read ${counted(unread, 'message')}.`,
          `The messages stay, and so do the other groups.${isFiltered ? ' Its filter and dead letters are deleted.' : ''}`,
        ],
        typed: unread > 0 ? groupName(group) : undefined,
        run: () =>
          act(
            () => broker.value.admin.deleteConsumerGroupForQueue(group, queue),
            `${groupName(group)} is deleted from ${queue}.`,
            null,
            queueLink(queue),
          ),
      };
    },
  });
}

function askForFilter({ group, queue }: Facts, current: string): void {
  const replace = async (where: string) => await client.value.queue(queue).group(group).where(where).replaceFilter();
  ask({
    title: `Filter of ${group}`,
    button: 'Save',
    body: (
      <>
        <p>The new filter applies to later pushes. Workers that still send the old one stop with an error.</p>
        <label>
          Filter
          <input name="where" defaultValue={current} required autocomplete="off" spellcheck={false} />
        </label>
      </>
    ),
    run: (fields) => act(() => replace(String(fields.get('where'))), 'Filter saved.'),
  });
}

async function tryAllNow({ group, queue }: Facts): Promise<void> {
  await act(
    () => broker.value.admin.tryAllNow(group, queue),
    ({ lanes }) => `${groupName(group)} is retrying ${counted(lanes, 'lane')} now.`,
  );
}

export function GroupView({ group, queue }: Facts) {
  const groups = useGroups();
  const row = groups.value.value?.find((each) => each.name === group && each.queueName === queue);
  const limit = useRowLimit('workers', workersShown);
  const consumers = useLive(JSON.stringify(['consumers', queue, group, limit.rows]), ({ admin }) =>
    admin.listConsumers({ queue, group, limit: limit.rows }),
  );
  return (
    <>
      <Heading
        up={[
          ['Groups', linkTo(['groups'])],
          [queue, queueLink(queue)],
        ]}
        title={groupName(group)}
        isName
      >
        <Allowed right="read-write" on={queue}>
          {row?.paused === true ? (
            <ActionButton class="main" run={() => resume({ queue, group })}>
              Resume
            </ActionButton>
          ) : (
            <button type="button" onClick={() => askToPause({ queue, group })}>
              Pause …
            </button>
          )}
          {row !== undefined && row.failing !== null && (
            <ActionButton run={() => tryAllNow({ group, queue })}>Retry all now</ActionButton>
          )}
          <button type="button" onClick={() => askToSeek({ group, queue, lane: null })}>
            Seek …
          </button>
          {row?.filtered && (
            <button type="button" onClick={() => askForFilter({ group, queue }, row.where ?? '')}>
              Edit filter …
            </button>
          )}
        </Allowed>
        <Allowed right="admin" on={queue}>
          {row && (
            <button type="button" onClick={() => askToDelete({ group, queue }, row.filtered === true)}>
              Delete …
            </button>
          )}
        </Allowed>
      </Heading>
      <Failure of={groups} />
      {groups.value.value !== undefined && row === undefined && (
        <p class="empty">The queue {queue} has no such group.</p>
      )}
      {row !== undefined && (
        <>
          <p class="sentence">
            <Mark state={standingOf(row).state} />
            <span>
              {row.paused && row.pausedAt !== null ? (
                <>
                  Paused <Time at={row.pausedAt} />.
                </>
              ) : row.failing !== null ? (
                <Sentence text={row.failing.text} />
              ) : (
                sentenceOf(row.members, row.totalLag)
              )}
            </span>
          </p>
          {row.filtered && (
            <p>
              Receives only messages where <code>{row.where}</code>.
              {row.catchingUp && ' Still backfilling, so the lag is incomplete.'}
            </p>
          )}
          <dl class="figures">
            <Figure name="Lag" value={`${row.lagIsExact ? '' : '≥ '}${count(row.totalLag)}`} unit="messages" />
            <Figure name="In" value={count(row.partitionsWithLag)} unit="lanes" />
            <Figure name="Oldest" value={row.maxTimeLag === 0 ? '–' : duration(row.maxTimeLag)} />
            <Figure name="Workers" value={consumers.value.value && count(consumers.value.value.total)} />
          </dl>
        </>
      )}
      <Table
        title="Workers"
        rows={consumers.value.value?.consumers}
        keyOf={({ consumer, address }) => `${consumer} ${address}`}
        columns={[
          { name: 'Worker', cell: ({ consumer, address }: ConsumerRow) => consumer ?? address ?? 'unknown' },
          { name: 'Since', cell: ({ since }) => <Time at={since} /> },
          { name: 'Long polls', kind: 'figure', cell: ({ waiting }) => count(waiting) },
          {
            name: 'Leased lanes',
            kind: 'text',
            cell: ({ lanes, leasedLanes }) => <Held {...{ queue, group, lanes, leasedLanes }} />,
          },
        ]}
        empty="No active workers."
        limit={limit}
      />
      <LaneTable queue={queue} group={group} />
    </>
  );
}

function sentenceOf(members: number, behind: number): string {
  if (behind === 0) return 'The group has caught up.';
  if (members === 0) return `No active workers. Lag: ${counted(behind, 'message')}.`;
  return `Active. Lag: ${counted(behind, 'message')}.`;
}

interface HeldFacts extends Facts, Pick<ConsumerRow, 'lanes' | 'leasedLanes'> {}

function Held({ queue, group, lanes, leasedLanes }: HeldFacts) {
  if (leasedLanes === 0) return <span class="quiet">–</span>;
  return (
    <span class="names">
      {lanes.map(({ partition, until }) => (
        <span key={partition}>
          <RowLink to={laneLink(queue, partition, group)}>{partition}</RowLink> <span class="quiet">until</span>{' '}
          <Time at={until} />
        </span>
      ))}
      {leasedLanes > lanes.length && <span class="quiet">and {count(leasedLanes - lanes.length)} more</span>}
    </span>
  );
}
