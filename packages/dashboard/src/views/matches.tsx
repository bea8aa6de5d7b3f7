/** The newest messages of a queue that match a filter. */

import { type MessageRow, stringifyJson } from '@lanemq/protocol';
import { changeQuery, linkTo, messageLink, place, queueLink } from '../frame/place.ts';
import { useLive } from '../live/poller.ts';
import { Failure } from '../parts/failure.tsx';
import { Heading } from '../parts/heading.tsx';
import { taskColumns, WhereField } from '../parts/message-search.tsx';
import { useRowLimit } from '../parts/row-limit.ts';
import { RowLink } from '../parts/row-link.tsx';
import { Table } from '../parts/table.tsx';
import { Time } from '../parts/time.tsx';

const pageSize = 50;

export function MatchesView({ queue }: { readonly queue: string }) {
  const { where } = place.value.query;
  const limit = useRowLimit('messages', pageSize);
  // A search is much work, so it is not repeated.
  const found = useLive(
    JSON.stringify(['matches', queue, where, limit.rows]),
    ({ admin }) => admin.listMessages({ queue, where, from: '1970-01-01T00:00:00Z', limit: limit.rows }),
    Number.POSITIVE_INFINITY,
  );
  const page = found.value.value;
  return (
    <>
      <Heading
        up={[
          ['Queues', linkTo(['queues'])],
          [queue, queueLink(queue)],
        ]}
        title="Messages"
      />
      <Failure of={found} />
      <Table
        title="Newest first"
        rows={page?.messages}
        limit={limit}
        hasMore={
          page !== undefined && page.messages.length > 0 && (page.total > page.messages.length || !page.totalIsExact)
        }
        keyOf={({ id }) => id}
        beside={<WhereField where={where} search={(text) => changeQuery({ where: text })} />}
        columns={[
          {
            name: 'Message',
            cell: ({ partition, offset = 0 }: MessageRow) => (
              <RowLink to={messageLink(queue, partition, offset)}>{`${partition} ${offset}`}</RowLink>
            ),
          },
          ...taskColumns(page?.messages),
          { name: 'Pushed', cell: ({ createdAt }) => <Time at={createdAt} /> },
          {
            name: 'Payload',
            kind: 'text',
            cell: ({ data }) => <code class="glimpse">{stringifyJson(data)?.slice(0, 200)}</code>,
          },
        ]}
        empty={page?.totalIsExact ? 'None match.' : 'No match in the newest 10,000 messages.'}
      />
    </>
  );
}
