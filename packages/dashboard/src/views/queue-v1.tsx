/** One queue of queue/v1: its partitions, and the messages of one of them. */

import type { PartitionDepthV1 } from '@lanemq/client';
import type { MessageV1, QueueV1Row } from '@lanemq/protocol';
import { ask } from '../frame/dialog.tsx';
import { act } from '../frame/notices.tsx';
import { linkTo, place } from '../frame/place.ts';
import { client } from '../live/client.ts';
import { useLive } from '../live/poller.ts';
import { Allowed } from '../live/rights.tsx';
import { ActionButton } from '../parts/action-button.tsx';
import { Drawer } from '../parts/drawer.tsx';
import { Failure } from '../parts/failure.tsx';
import { Figure } from '../parts/figure.tsx';
import { Heading } from '../parts/heading.tsx';
import { Mark } from '../parts/mark.tsx';
import { RowLink } from '../parts/row-link.tsx';
import { Table } from '../parts/table.tsx';
import { Value } from '../parts/value.tsx';
import { count, counted, duration } from '../parts/words.ts';

const pageSize = 50;
/** Characters of a value in the table. */
const glimpseLength = 200;

interface Facts {
  readonly namespace: string;
  readonly queue: string;
  /** The partition whose messages are shown; null: none. */
  readonly partition: number | null;
  /** Id of the message in the drawer; undefined: none is open. */
  readonly open: string | undefined;
}

export function QueueV1View({ namespace, queue, partition, open }: Facts) {
  const list = useLive(JSON.stringify(['queues of namespace', namespace]), ({ admin }) =>
    admin.listQueuesV1(namespace),
  );
  const depth = useLive(JSON.stringify(['depth of queue/v1', namespace, queue]), () =>
    client.value.v1(namespace).queue(queue).depth(),
  );
  const row = list.value.value?.queues.find((each) => each.queue === queue);
  return (
    <>
      <Heading up={[['Queues of queue/v1', linkTo(['v1'])]]} title={`${namespace}/${queue}`} isName>
        {row !== undefined && <Buttons row={row} />}
      </Heading>
      <Failure of={depth} />
      {row?.active === false && (
        <p class="sentence">
          <Mark state="paused" />
          <span>Disabled: clients cannot enqueue or poll. Existing messages are retained.</span>
        </p>
      )}
      {row !== undefined && (
        <dl class="figures">
          <Figure name="Messages" value={count(row.depth)} />
          <Figure name="Longest wait" value={row.depth === 0 ? '–' : duration(row.lagMs / 1000)} />
          <Figure name="Partitions" value={count(row.partitions)} />
        </dl>
      )}
      {partition !== null && <Messages key={partition} {...{ namespace, queue, partition, open }} />}
      <Table
        title="Partitions with messages"
        rows={depth.value.value?.byPartition.toSorted((a, b) => b.lagMs - a.lagMs)}
        keyOf={(each) => String(each.partition)}
        columns={[
          {
            name: 'Partition',
            cell: (each: PartitionDepthV1) => (
              <RowLink to={linkTo(['v1', namespace, queue, String(each.partition)])}>{each.partition}</RowLink>
            ),
          },
          { name: 'Messages', kind: 'figure', cell: (each) => count(each.depth) },
          { name: 'Longest wait', kind: 'figure', cell: ({ lagMs }) => duration(lagMs / 1000) },
          { name: 'First seq', kind: 'figure', cell: ({ firstSeq }) => String(firstSeq) },
          { name: 'Last seq', kind: 'figure', cell: ({ lastSeq }) => String(lastSeq) },
        ]}
        empty="The queue is empty."
      />
    </>
  );
}

function Buttons({ row: { namespace, queue, active } }: { readonly row: QueueV1Row }) {
  const calls = () => client.value.v1(namespace).queue(queue);
  const messagesText = async (): Promise<string> => {
    const { queues } = await client.value.admin.listQueuesV1(namespace);
    return counted(queues.find((each) => each.queue === queue)?.depth ?? 0, 'uncommitted message');
  };
  const purge = (): void =>
    ask({
      title: `Purge ${queue}`,
      button: 'Delete the messages',
      preview: async () => ({
        lines: [`This permanently deletes ${await messagesText()}.`],
        typed: queue,
        run: () =>
          act(
            () => calls().purge(),
            (purged) => `${counted(purged, 'message')} deleted.`,
          ),
      }),
    });
  const remove = (): void =>
    ask({
      title: `Delete ${queue}`,
      button: 'Delete the queue',
      preview: async () => ({
        lines: [`This permanently deletes the queue and its ${await messagesText()}.`],
        typed: queue,
        run: () => act(() => calls().delete(), `The queue ${queue} is deleted.`, null, linkTo(['v1'])),
      }),
    });
  const enable = () => calls().enable();
  const disable = () => calls().disable();
  return (
    <>
      <Allowed right="read-write" on={queue}>
        {active ? (
          <ActionButton run={() => act(disable, `The queue ${queue} is disabled.`, enable)}>Disable</ActionButton>
        ) : (
          <ActionButton class="main" run={() => act(enable, `The queue ${queue} is enabled.`, disable)}>
            Enable
          </ActionButton>
        )}
      </Allowed>
      <Allowed right="admin" on={queue}>
        {/* The broker empties only enabled queues, and deletes only disabled ones. */}
        <button type="button" onClick={active ? purge : remove}>
          {active ? 'Empty …' : 'Delete …'}
        </button>
      </Allowed>
    </>
  );
}

interface MessagesFacts extends Facts {
  readonly partition: number;
}

function Messages({ namespace, queue, partition, open }: MessagesFacts) {
  const { offset } = place.value.query;
  const peek = useLive(JSON.stringify(['messages of queue/v1', namespace, queue, partition, offset]), ({ admin }) =>
    admin.peekV1(namespace, queue, partition, { offset, limit: pageSize }),
  );
  const page = peek.value.value;
  const texts = new Map(page?.messages.map(({ id }, index) => [id, page.texts[index]]));
  const linkOf = (id: string): string => linkTo(['v1', namespace, queue, String(partition), id], { offset });
  const opened = page?.messages.find(({ id }) => id === open);
  return (
    <>
      <Failure of={peek} />
      <Table
        title={`Messages of partition ${partition}`}
        isOpened
        rows={page?.messages}
        keyOf={({ id }) => id}
        beside={
          <span class="pages">
            {offset !== undefined && (
              <a class="button" href={linkTo(['v1', namespace, queue, String(partition)])}>
                First
              </a>
            )}
            {page?.hasNext === true && (
              <a
                class="button"
                href={linkTo(['v1', namespace, queue, String(partition)], { offset: page.offset ?? undefined })}
              >
                Later
              </a>
            )}
            <a class="button" href={linkTo(['v1', namespace, queue])}>
              Close
            </a>
          </span>
        }
        columns={[
          { name: 'Seq', cell: ({ id, seq }: MessageV1<unknown, string>) => <RowLink to={linkOf(id)}>{seq}</RowLink> },
          {
            name: 'Value',
            kind: 'text',
            cell: ({ id }) => <code class="glimpse">{texts.get(id)?.slice(0, glimpseLength)}</code>,
          },
          { name: 'Id', cell: ({ id }) => <code>{id}</code> },
        ]}
        empty="No more messages."
      />
      {open !== undefined && page !== undefined && (
        <Drawer
          label={`Message ${open}`}
          row={linkOf(open)}
          title={
            <>
              Message <code>{opened?.seq}</code>
            </>
          }
          close={linkTo(['v1', namespace, queue, String(partition)], { offset })}
        >
          {opened === undefined ? (
            <p class="empty">This page has no such message. It may have been committed.</p>
          ) : (
            <Value title="Value" text={texts.get(opened.id) ?? 'null'} />
          )}
        </Drawer>
      )}
    </>
  );
}
