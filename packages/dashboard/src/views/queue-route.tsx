/** The sources of a reading queue, and the queues and filtered groups that depend on a queue. */
import type { QueueRoute, RouteReader } from '@lanemq/protocol';
import { groupLink, queueLink } from '../frame/place.ts';
import { RowLink } from '../parts/row-link.tsx';
import { Table } from '../parts/table.tsx';
import { Time } from '../parts/time.tsx';
import { count, counted } from '../parts/words.ts';

const keyOf = ({ queue, group }: RouteReader): string => JSON.stringify([queue, group]);

/** Readers and holders, each once. */
export function dependentsOf({ readers, holders }: QueueRoute): RouteReader[] {
  return [...new Map([...readers, ...holders].map((each) => [keyOf(each), each])).values()];
}

/** A line of the preview of a deletion; false without readers. */
export function readersText(readers: readonly { readonly queue: string }[]): string | false {
  const names = [...new Set(readers.map(({ queue }) => queue))];
  return names.length > 0 && `Its messages also disappear from ${names.join(', ')}.`;
}

export function RouteTables({ route }: { readonly route: QueueRoute }) {
  const { from, partitionBy, catchUp, readers } = route;
  const dependents = dependentsOf(route);
  const kindOf = (row: RouteReader): string => {
    if (row.group !== undefined) return 'filtered group';
    return readers.some((each) => keyOf(each) === keyOf(row)) ? 'reading queue' : 'holds links';
  };
  return (
    <>
      {from.length > 0 && (
        <Table
          title="Sources"
          rows={from}
          keyOf={({ queue }) => queue}
          beside={
            catchUp && (
              <span>
                Backfilling: {count(catchUp.read)} of {counted(catchUp.total, 'message')}.{' '}
                {catchUp.error && `Stalled: ${catchUp.error}`}
              </span>
            )
          }
          columns={[
            { name: 'Queue', cell: ({ queue }) => <RowLink to={queueLink(queue)}>{queue}</RowLink> },
            {
              name: 'Partitioned by',
              cell: () => (partitionBy === 'same' ? 'source lane' : <code>{partitionBy}</code>),
            },
            { name: 'Filter', kind: 'text', cell: ({ where }) => (where === null ? '–' : <code>{where}</code>) },
          ]}
          empty=""
        />
      )}
      {dependents.length > 0 && (
        <Table
          title="Readers"
          rows={dependents}
          keyOf={keyOf}
          columns={[
            {
              name: 'Reader',
              cell: ({ queue, group }) => (
                <RowLink to={group === undefined ? queueLink(queue) : groupLink(group, queue)}>
                  {group ?? queue}
                </RowLink>
              ),
            },
            { name: 'Kind', cell: kindOf },
            { name: 'Oldest unacked', cell: ({ oldestUnconsumedAt: at }) => (at == null ? '–' : <Time at={at} />) },
            { name: 'Delays retention', cell: ({ holdsRetention }) => (holdsRetention ? 'yes' : 'no') },
          ]}
          empty=""
        />
      )}
    </>
  );
}
