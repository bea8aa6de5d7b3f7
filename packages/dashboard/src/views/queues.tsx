/** All queues, those in trouble first. */

import type { LaneError } from '@lanemq/client/operator';
import type { QueueOperations, QueueRow } from '@lanemq/protocol';
import { ask } from '../frame/dialog.tsx';
import { act } from '../frame/notices.tsx';
import { changeQuery, place, queueLink } from '../frame/place.ts';
import { client } from '../live/client.ts';
import { useLive } from '../live/poller.ts';
import { useQueues } from '../live/questions.ts';
import { Allowed } from '../live/rights.tsx';
import { type QueueWait, useWaits, waitText } from '../live/waits.ts';
import { Failure } from '../parts/failure.tsx';
import { Filter } from '../parts/filter.tsx';
import { Heading } from '../parts/heading.tsx';
import { Mark } from '../parts/mark.tsx';
import { useRowLimit } from '../parts/row-limit.ts';
import { RowLink } from '../parts/row-link.tsx';
import { Table } from '../parts/table.tsx';
import { count, rate } from '../parts/words.ts';

const ratesMillis = 10_000;
const rowsShown = 200;
const minuteMillis = 60_000;
/** The broker records a minute shortly after its end. */
const recordingMillis = 5000;

interface Row {
  readonly queue: QueueRow;
  readonly wait: QueueWait;
  readonly pushedPerSecond: number | null;
}

function rowsOf(
  queues: readonly QueueRow[],
  waits: ReadonlyMap<string, QueueWait>,
  operations: QueueOperations | undefined,
): Row[] {
  // A minute in which a queue was idle has no row.
  const minuteOf = (at: string, millis = 0): number => Math.floor((Date.parse(at) - millis) / minuteMillis);
  const recent = operations?.series.filter(
    ({ bucket }) => minuteOf(bucket) >= minuteOf(operations.timeRange.to, recordingMillis) - 1,
  );
  const newest = new Map(recent?.map((row) => [row.queueName, row]));
  return queues
    .map((queue) => ({
      queue,
      wait: waits.get(queue.name) as QueueWait,
      pushedPerSecond: newest.get(queue.name)?.pushPerSecond ?? (recent ? 0 : null),
    }))
    .sort(
      (a, b) =>
        (b.wait.seconds ?? 0) - (a.wait.seconds ?? 0) ||
        b.wait.messages - a.wait.messages ||
        a.queue.name.localeCompare(b.queue.name),
    );
}

function create(): void {
  ask({
    title: 'Create a queue',
    button: 'Create',
    body: (
      <>
        <p>A push creates its queue by itself. Create it here to set options first.</p>
        <label>
          Name
          <input name="name" required autocomplete="off" spellcheck={false} />
        </label>
      </>
    ),
    run: async (fields) => {
      const name = String(fields.get('name')).trim();
      const existing = await client.value.admin
        .getQueue(name, { partitionsLimit: 1 })
        .catch((error: LaneError) => (error.status === 404 ? null : Promise.reject(error)));
      if (existing !== null) throw new Error(`The queue ${name} exists already.`);
      return act(() => client.value.queue(name).create(), `The queue ${name} was created.`, null, queueLink(name));
    },
  });
}

export function QueuesView() {
  const queues = useQueues();
  const waits = useWaits();
  const operations = useLive('operations', ({ admin }) => admin.getQueueOperations(), ratesMillis);
  const text = place.value.query['name'] ?? '';
  const limit = useRowLimit('queues', rowsShown);
  const all = waits && rowsOf(queues.value.value ?? [], waits, operations.value.value);
  const rows = all?.filter(({ queue }) => queue.name.includes(text));
  return (
    <>
      <Heading title="Queues">
        <Allowed right="read-write" on="">
          <button type="button" onClick={create}>
            Create …
          </button>
        </Allowed>
      </Heading>
      <Failure of={queues} />
      <Table
        title={rows === undefined ? 'Queues' : `${count(rows.length)} of ${count(all?.length ?? 0)}`}
        rows={rows?.slice(0, limit.rows)}
        limit={limit}
        keyOf={({ queue }) => queue.id}
        beside={<Filter label="Filter by name" value={text} change={(text) => changeQuery({ name: text })} />}
        columns={[
          {
            name: 'Queue',
            cell: ({ queue }) => (
              <span class="state">
                {queue.paused === true && <Mark state="paused" />}{' '}
                <RowLink to={queueLink(queue.name)}>{queue.name}</RowLink>
                {queue.paused === true && <span class="quiet">paused</span>}
                {!!queue.route?.from.length && <span class="quiet">reading queue</span>}
              </span>
            ),
          },
          { name: 'Lanes', kind: 'figure', cell: ({ queue }) => count(queue.partitions) },
          {
            name: 'Pushed per second, last minute',
            kind: 'figure',
            cell: ({ pushedPerSecond }) => (pushedPerSecond === null ? '–' : rate(pushedPerSecond)),
          },
          {
            name: 'Longest wait',
            kind: 'figure',
            cell: ({ wait }) => waitText(wait),
          },
          {
            name: 'Lag',
            kind: 'figure',
            cell: ({ wait: { messages, hasGroup } }) =>
              hasGroup ? count(messages) : `${messages > 0 ? `${count(messages)}, ` : ''}no group`,
          },
          { name: 'Dead letters', kind: 'figure', cell: ({ queue }) => count(queue.messages.deadLetter) },
        ]}
        empty={text === '' ? 'There are none. The first push to a queue creates it.' : 'No matching queues.'}
      />
    </>
  );
}
