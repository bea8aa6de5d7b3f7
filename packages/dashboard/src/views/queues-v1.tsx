/** Queues of the API queue/v1: numbered partitions, from which messages are read and committed. */

import { mapInTurns } from '@lanemq/client/operator';
import type { QueueV1Row } from '@lanemq/protocol';
import { changeQuery, linkTo, place } from '../frame/place.ts';
import { useLive } from '../live/poller.ts';
import { Failure } from '../parts/failure.tsx';
import { Filter } from '../parts/filter.tsx';
import { Heading } from '../parts/heading.tsx';
import { Mark } from '../parts/mark.tsx';
import { useRowLimit } from '../parts/row-limit.ts';
import { RowLink } from '../parts/row-link.tsx';
import { Table } from '../parts/table.tsx';
import { count, duration } from '../parts/words.ts';

export { QueueV1View } from './queue-v1.tsx';

/** Namespaces whose queues are read; each is a request. */
const namespacesMax = 20;

export function QueuesV1View() {
  const text = place.value.query['name'] ?? '';
  const namespaces = useRowLimit('namespaces', namespacesMax);
  const found = useLive(`queues of queue/v1 ${namespaces.rows}`, async ({ admin }) => {
    const databases = await admin.listDatabasesV1();
    const lists = await mapInTurns(databases.slice(0, namespaces.rows), ({ database }) => admin.listQueuesV1(database));
    return { queues: lists.flatMap(({ queues }) => queues), missing: databases.length - lists.length };
  });
  const { queues, missing = 0 } = found.value.value ?? {};
  const rows = queues
    ?.filter(({ queue, namespace }) => `${namespace}/${queue}`.includes(text))
    .sort((a, b) => b.lagMs - a.lagMs || b.depth - a.depth);
  return (
    <>
      <Heading title="Queues of queue/v1" />
      <Failure of={found} />
      <Table
        title={missing === 0 ? 'Queues, the longest wait first' : `Queues of the first ${namespaces.rows} namespaces`}
        limit={namespaces}
        hasMore={missing > 0}
        rows={rows}
        keyOf={({ namespace, queue }) => `${namespace}/${queue}`}
        beside={<Filter label="Filter by name" value={text} change={(name) => changeQuery({ name })} />}
        columns={[
          {
            name: 'Queue',
            cell: ({ namespace, queue, active }: QueueV1Row) => (
              <span class="state">
                {!active && <Mark state="paused" />}
                <RowLink to={linkTo(['v1', namespace, queue])}>{queue}</RowLink>
                {!active && <span class="quiet">disabled</span>}
              </span>
            ),
          },
          { name: 'Namespace', cell: ({ namespace }) => namespace },
          { name: 'Partitions', kind: 'figure', cell: ({ partitions }) => count(partitions) },
          {
            name: 'Longest wait',
            kind: 'figure',
            cell: ({ lagMs, depth }) => (depth === 0 ? '–' : duration(lagMs / 1000)),
          },
          { name: 'Messages', kind: 'figure', cell: ({ depth }) => count(depth) },
        ]}
        empty={text === '' ? 'No queues. Create one through the /queue/v1 API.' : 'No matching queues.'}
      />
    </>
  );
}
