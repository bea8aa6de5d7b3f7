/** Queues that live in memory alone: what they hold, and what they have dropped. */
import type { EphemeralQueueRow } from '@lanemq/protocol';
import { ask } from '../frame/dialog.tsx';
import { act } from '../frame/notices.tsx';
import { changeQuery, place } from '../frame/place.ts';
import { client } from '../live/client.ts';
import { useLive } from '../live/poller.ts';
import { Allowed } from '../live/rights.tsx';
import { Failure } from '../parts/failure.tsx';
import { Filter } from '../parts/filter.tsx';
import { Heading } from '../parts/heading.tsx';
import { Table } from '../parts/table.tsx';
import { count, counted, size } from '../parts/words.ts';

function dropped({ drops }: EphemeralQueueRow): number {
  return drops.bounds + drops.ttl + drops.retry;
}

function askToEmpty({ queue }: EphemeralQueueRow): void {
  ask({
    title: `Purge ${queue}`,
    button: 'Drop its messages',
    preview: async () => {
      const { depth = 0 } = (await client.value.ephemeral.queues()).queues.find((row) => row.queue === queue) ?? {};
      return {
        lines: [`${counted(depth, 'message')} will be deleted for all groups.`, 'The queue keeps its options.'],
        run: () =>
          act(
            () => client.value.ephemeral.reset(queue),
            (outcome) => `${counted(outcome.dropped, 'message')} of ${queue} dropped.`,
          ),
      };
    },
  });
}

export function EphemeralView() {
  const text = place.value.query['name'] ?? '';
  const list = useLive('ephemeral queues', () => client.value.ephemeral.queues());
  const found = list.value.value;
  return (
    <>
      <Heading title="Ephemeral queues" />
      <Failure of={list} />
      <Table
        title={`In memory: ${size(found?.cellBytes ?? 0)}`}
        rows={found?.queues.filter(({ queue }) => queue.includes(text)).sort((a, b) => b.depth - a.depth)}
        keyOf={({ queue }) => queue}
        beside={<Filter label="Filter by name" value={text} change={(name) => changeQuery({ name })} />}
        columns={[
          { name: 'Queue', cell: ({ queue }: EphemeralQueueRow) => queue },
          { name: 'Messages', kind: 'figure', cell: ({ depth }) => count(depth) },
          { name: 'Size', kind: 'figure', cell: ({ bytes }) => size(bytes) },
          { name: 'Groups', kind: 'figure', cell: ({ groups }) => count(groups) },
          { name: 'Followers', kind: 'figure', cell: ({ followers }) => count(followers) },
          { name: 'Dropped', kind: 'figure', cell: (row) => count(dropped(row)) },
          {
            name: 'Actions',
            cell: (row) => (
              <Allowed right="read-write" on={row.queue}>
                <button type="button" onClick={() => askToEmpty(row)}>
                  Purge …
                </button>
              </Allowed>
            ),
          },
        ]}
        empty={text === '' ? 'No ephemeral queues. The first push creates one.' : 'No matching ephemeral queues.'}
      />
    </>
  );
}
