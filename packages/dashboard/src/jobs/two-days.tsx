/**
 * Compares each queue's last 24 hours with the 24 before. Calendar days would compare a morning with a whole day.
 * The backlog is sampled every 15 minutes, from the queue's first worker on, and a wait at its end, so today also counts what waits now. The minute in which the broker stopped is missing.
 */
import { type Admin, mapInTurns } from '@lanemq/client/operator';
import type { SeriesFigure, SeriesPoint } from '@lanemq/protocol';
import { linkTo } from '../frame/place.ts';
import { useLive } from '../live/poller.ts';
import { type QueueWait, useWaits } from '../live/waits.ts';
import { Failure } from '../parts/failure.tsx';
import { RowLink } from '../parts/row-link.tsx';
import { type Column, Table } from '../parts/table.tsx';
import { count, millis } from '../parts/words.ts';

const [minuteMs, dayMs] = [60_000, 86_400_000];

type Day = readonly SeriesPoint[];

interface Row {
  readonly queue: string;
  readonly today: Day;
  readonly yesterday: Day;
  readonly now?: QueueWait | undefined;
}

async function readDays(admin: Admin, queue: string): Promise<Row> {
  const { points } = await admin.getSeries(queue, 900);
  const nowMs = Math.max(Date.now(), ...points.map(({ at }) => Date.parse(at)));
  const day = (ago: number): Day => points.filter(({ at }) => Math.floor((nowMs - Date.parse(at)) / dayMs) === ago);
  return { queue, today: day(0), yesterday: day(1) };
}

const sum = (day: Day, figure: SeriesFigure): number => day.reduce((total, point) => total + point[figure], 0);
const peak = (day: Day, figure: SeriesFigure): number => Math.max(0, ...day.map((point) => point[figure]));

const figures: Readonly<Record<string, (day: Day, now?: QueueWait) => string>> = {
  Enqueued: (day) => count(sum(day, 'pushed')),
  'Done or cancelled': (day) => count(sum(day, 'completed')),
  Retries: (day) => count(sum(day, 'failed')),
  Failed: (day) => count(sum(day, 'dead')),
  'Sampled peak backlog': (day, now) => count(Math.max(peak(day, 'pending'), now?.messages ?? 0)),
  'Longest wait or delay': (day, now) => millis(Math.max(peak(day, 'lagMs'), (now?.seconds ?? 0) * 1000)),
  // A day has fewer hours if the queue is new, or the broker was down.
  Covers: (day) => `${Math.ceil(day.length / 4)} h`,
};

/** These are known even before the series has a point. */
const figuresWithNow = ['Sampled peak backlog', 'Longest wait or delay'];

const columns = Object.entries(figures).map(
  ([name, text]): Column<Row> => ({
    name,
    kind: 'figure',
    cell: ({ today, yesterday, now }) => (
      <>
        {today.length === 0 && !(now?.messages && figuresWithNow.includes(name)) ? '–' : text(today, now)}{' '}
        <div class="quiet">{yesterday.length === 0 ? 'no data' : `was ${text(yesterday)}`}</div>
      </>
    ),
  }),
);

export function TwoDays({ queues }: { readonly queues: readonly string[] }) {
  const live = useLive(
    JSON.stringify(['two days', queues]),
    ({ admin }) => mapInTurns(queues, (queue) => readDays(admin, queue)),
    minuteMs,
  );
  const waits = useWaits(queues);
  return (
    <>
      <Table
        title="Last 24 hours, compared with the day before"
        rows={live.value.value?.map((row) => ({ ...row, now: waits?.get(row.queue) }))}
        keyOf={({ queue }) => queue}
        columns={[
          {
            name: 'Queue',
            cell: ({ queue }) => <RowLink to={linkTo(['queues', queue], { range: '3d' })}>{queue}</RowLink>,
          },
          ...columns,
        ]}
        empty="No queue has jobs."
      />
      <Failure of={live} />
    </>
  );
}
