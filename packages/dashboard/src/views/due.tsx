/** Messages that wait for their time: what comes next, giving one another time, and cancelling one. */

import type { DueMessage, TimerRow } from '@lanemq/protocol';
import { ask } from '../frame/dialog.tsx';
import { act } from '../frame/notices.tsx';
import { laneLink, linkTo, messageLink, place } from '../frame/place.ts';
import { client } from '../live/client.ts';
import { useLive } from '../live/poller.ts';
import { Allowed } from '../live/rights.tsx';
import { Failure } from '../parts/failure.tsx';
import { Heading } from '../parts/heading.tsx';
import { Mark } from '../parts/mark.tsx';
import { useRowLimit } from '../parts/row-limit.ts';
import { RowLink } from '../parts/row-link.tsx';
import { Table } from '../parts/table.tsx';
import { Time } from '../parts/time.tsx';
import { timeInput, typedTime } from '../parts/time-field.ts';
import { counted } from '../parts/words.ts';

const pageSize = 100;

function move({ queue, id, dueAt, partition, offset }: DueMessage): void {
  ask({
    title: `Reschedule message ${offset} of ${partition}`,
    button: 'Reschedule',
    body: (
      <label>
        Due
        <input name="at" required {...timeInput(Date.parse(dueAt))} />
      </label>
    ),
    run: async (fields) => {
      const at = typedTime(fields.get('at')).toISOString();
      return act(
        () => client.value.queue(queue).moveDue(id, { dueAt: at }),
        'The message is rescheduled.',
        () => client.value.queue(queue).moveDue(id, { dueAt }),
      );
    },
  });
}

function cancel({ queue, id, partition, offset }: DueMessage): void {
  ask({
    title: `Cancel message ${offset} of ${partition}`,
    button: 'Cancel the message',
    body: <p>It is never delivered. This cannot be undone.</p>,
    run: () => act(() => client.value.queue(queue).cancelDue(id), 'The message is cancelled.'),
  });
}

function cancelTimer({ queue, partition, timerKey, cron, everyMs }: TimerRow): void {
  ask({
    title: `Cancel the timer ${timerKey}`,
    button: 'Cancel the timer',
    body: <p>{cron || everyMs ? 'It never fires again.' : 'Its message is never pushed.'} This cannot be undone.</p>,
    run: () =>
      act(
        () => client.value.timers.cancel(client.value.queue(queue).partition(partition), timerKey),
        ({ cancelled }) =>
          cancelled ? 'The timer is cancelled.' : 'Nothing changed: the timer has fired or was cancelled.',
      ),
  });
}

function Timers() {
  const limit = useRowLimit('timers', pageSize);
  const timers = useLive(`timers ${limit.rows}`, () => client.value.timers.upcoming({ limit: limit.rows }));
  const rows = timers.value.value?.rows;
  if (limit.rows === pageSize && !rows?.length) return null;
  return (
    <Table
      title="Timers"
      rows={rows}
      limit={limit}
      keyOf={({ queue, partition, timerKey }) => JSON.stringify([queue, partition, timerKey])}
      columns={[
        {
          name: 'Timer',
          cell: ({ timerKey }: TimerRow) => (
            <span class="state">
              <Mark state="due" /> {timerKey}
            </span>
          ),
        },
        {
          name: 'Pushes to',
          kind: 'text',
          cell: ({ queue, partition }) => <a href={laneLink(queue, partition)}>{`${queue} ${partition}`}</a>,
        },
        { name: 'Fires', cell: ({ deliverAt }) => <Time at={deliverAt} /> },
        {
          name: 'Headers',
          kind: 'text',
          cell: ({ headers }) => (headers ? <code class="glimpse">{JSON.stringify(headers)}</code> : '–'),
        },
        { name: 'Last error', kind: 'text', cell: ({ lastError }) => lastError ?? '–' },
        {
          name: 'Actions',
          cell: (timer) => (
            <Allowed right="read-write" on={timer.queue}>
              <button type="button" onClick={() => cancelTimer(timer)}>
                Cancel …
              </button>
            </Allowed>
          ),
        },
      ]}
      empty={null}
    />
  );
}

export function DueView() {
  const { queue } = place.value.query;
  const limit = useRowLimit('messages', pageSize);
  const due = useLive(JSON.stringify(['due', queue, limit.rows]), ({ admin }) =>
    admin.listDue({ queue, limit: limit.rows }),
  );
  const { messages, waiting = 0 } = due.value.value ?? {};
  return (
    <>
      <Heading up={queue === undefined ? [] : [['All queues', linkTo(['due'])]]} title="Delayed messages" />
      <Failure of={due} />
      <Table
        title={messages === undefined ? 'Messages' : `${counted(waiting, 'message')} in all queues`}
        rows={messages}
        limit={limit}
        keyOf={({ id }) => id}
        columns={[
          {
            name: 'Message',
            cell: ({ queue: of, partition, offset }: DueMessage) => (
              <span class="state">
                <Mark state="due" />{' '}
                <RowLink to={messageLink(of, partition, offset)}>{`${partition} ${offset}`}</RowLink>
              </span>
            ),
          },
          { name: 'Queue', cell: ({ queue: of }) => <a href={linkTo(['due'], { queue: of })}>{of}</a> },
          { name: 'Due', cell: ({ dueAt }) => <Time at={dueAt} /> },
          { name: 'Pushed', cell: ({ createdAt }) => <Time at={createdAt} /> },
          {
            name: 'Actions',
            cell: (message) => (
              <Allowed right="read-write" on={message.queue}>
                <span class="buttons">
                  <button type="button" onClick={() => move(message)}>
                    Reschedule …
                  </button>
                  <button type="button" onClick={() => cancel(message)}>
                    Cancel …
                  </button>
                </span>
              </Allowed>
            ),
          },
        ]}
        empty="No delayed messages."
      />
      <Timers />
    </>
  );
}
