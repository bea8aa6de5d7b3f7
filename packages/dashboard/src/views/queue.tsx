/** One queue: what came and went, its groups, its worst lanes, and its options. */

import type { QueueDetail, SeriesPoint } from '@lanemq/protocol';
import { ask } from '../frame/dialog.tsx';
import { act } from '../frame/notices.tsx';
import { linkTo, place } from '../frame/place.ts';
import { JobTable } from '../jobs/job-table.tsx';
import { jobsLink, useApplication } from '../jobs/questions.ts';
import { TwoDays } from '../jobs/two-days.tsx';
import { broker } from '../live/broker.ts';
import { client } from '../live/client.ts';
import { useLive } from '../live/poller.ts';
import { useGroups, useQueue } from '../live/questions.ts';
import { Allowed } from '../live/rights.tsx';
import { type QueueWait, useWaits, waitText } from '../live/waits.ts';
import { ActionButton } from '../parts/action-button.tsx';
import { Chart, type Line } from '../parts/chart.tsx';
import { Failure } from '../parts/failure.tsx';
import { Figure } from '../parts/figure.tsx';
import { Heading } from '../parts/heading.tsx';
import { Mark } from '../parts/mark.tsx';
import { Time } from '../parts/time.tsx';
import { count, counted, duration, groupName, size } from '../parts/words.ts';
import { AccountTable } from './accounts.tsx';
import { GroupTable } from './group-table.tsx';
import { LaneTable } from './lane-table.tsx';
import { askToPause, resume } from './pausing.tsx';
import { QueueOptions } from './queue-options.tsx';
import { dependentsOf, RouteTables, readersText } from './queue-route.tsx';

const seriesMillis = 20_000;
const pointsShown = 60;
/** Minutes from which the pace is taken. */
const paceMinutes = 5;

const lines: readonly Line[] = [
  { figure: 'pushed', name: 'pushed', colour: '--ink', dash: [] },
  { figure: 'completed', name: 'settled', colour: '--moving', dash: [6, 4] },
  { figure: 'dead', name: 'dead', colour: '--dead', dash: [2, 3] },
];

const ranges = [
  { range: undefined, name: 'Last hour', step: 60, points: pointsShown },
  { range: '6h', name: 'Last 6 hours', step: 60, points: 360 },
  { range: '3d', name: 'Last 3 days', step: 900, points: 288 },
] as const;

function useSeries(queue: string, step: 60 | 900, length: number): SeriesPoint[] | undefined {
  const live = useLive(
    JSON.stringify(['series', queue, step]),
    ({ admin }) => admin.getSeries(queue, step),
    seriesMillis,
  );
  // The quarter of an hour that is still running would look like a drop.
  return live.value.value?.points
    .filter(({ at }) => step === 60 || Date.parse(at) + step * 1000 <= Date.now())
    .slice(-length);
}

function History({ queue }: { readonly queue: string }) {
  const chosen = ranges.find(({ range }) => range === place.value.query['range']) ?? ranges[0];
  const points = useSeries(queue, chosen.step, chosen.points);
  const title = `Messages per ${chosen.step === 60 ? 'minute' : '15 minutes'}, ${chosen.name.toLowerCase()}`;
  return (
    <>
      <nav class="tabs ranges" aria-label="Time range">
        {ranges.map(({ range, name }) => (
          <a
            key={name}
            href={linkTo(place.value.path, { ...place.value.query, range })}
            aria-current={range === chosen.range ? 'true' : undefined}
          >
            {name}
          </a>
        ))}
      </nav>
      {points !== undefined &&
        (points.length > 1 ? (
          <Chart title={title} points={points} lines={lines} />
        ) : (
          <p class="quiet narrowed">There is too little history for a chart.</p>
        ))}
      {chosen.range === '3d' && <TwoDays queues={[queue]} />}
    </>
  );
}

function askToDelete(queue: string): void {
  ask({
    title: `Delete ${queue}`,
    button: 'Delete the queue',
    preview: async () => {
      const { messages, partitions, deadLetters, groups } = await broker.value.admin.countQueueDeletion(queue);
      const { route } = await broker.value.admin.getQueue(queue, { partitionsLimit: 1 });
      const others = (route ? dependentsOf(route) : []).filter((each) => each.queue !== queue);
      return {
        lines: [
          `${counted(messages, 'message')} in ${counted(partitions, 'lane')} and ${counted(deadLetters, 'dead letter')} are permanently deleted, with any repeating timers.`,
          readersText(others),
          ...groups.map(({ group, unread }) => unread > 0 && `${groupName(group)} has not read ${count(unread)}.`),
        ],
        typed: queue,
        run: () =>
          act(
            () => client.value.queue(queue).delete({ force: others.length > 0 }),
            `The queue ${queue} is deleted.`,
            null,
            linkTo(['queues']),
          ),
      };
    },
  });
}

/** When nothing waits any more, if the number of waiting messages goes on falling as in the last minutes. */
function timeToEmpty(points: readonly SeriesPoint[], lag = 0): { readonly value: string; readonly unit: string } {
  const recent = points.slice(-paceMinutes);
  const first = recent[0];
  const last = recent.at(-1);
  if (last === undefined || last === first) return { value: '–', unit: 'not known yet' };
  // The series is up to a minute old.
  if (last.pending === 0) return lag === 0 ? { value: 'now', unit: '' } : { value: '–', unit: 'not known yet' };
  const perMinute = (first.pending - last.pending) / (recent.length - 1);
  if (perMinute <= 0) return { value: '–', unit: 'not at this rate' };
  return { value: duration((last.pending / perMinute) * 60), unit: 'at this rate' };
}

export function QueueView({ queue }: { readonly queue: string }) {
  const detail = useQueue(queue);
  const groups = useGroups();
  const application = useApplication().value.value;
  const shown = detail.value.value;
  const readers = groups.value.value?.filter(({ queueName }) => queueName === queue);
  const points = useSeries(queue, 60, pointsShown) ?? [];
  const wait = useWaits([queue])?.get(queue);
  return (
    <>
      <Heading up={[['Queues', linkTo(['queues'])]]} title={queue} isName>
        <a class="button" href={linkTo(['queues', queue, 'messages'])}>
          Search messages
        </a>
        {!shown?.route?.from.length && (
          <a class="button" href={linkTo(['feed'], { queue })}>
            Follow live
          </a>
        )}
        <Allowed right="read-write" on={queue}>
          {shown?.paused === true ? (
            <ActionButton class="main" run={() => resume({ queue })}>
              Resume
            </ActionButton>
          ) : (
            <button type="button" onClick={() => askToPause({ queue })}>
              Pause …
            </button>
          )}
        </Allowed>
        <Allowed right="admin" on={queue}>
          <button type="button" onClick={() => askToDelete(queue)}>
            Delete …
          </button>
        </Allowed>
      </Heading>
      <Failure of={detail} />
      {shown?.paused === true && (
        <p class="sentence">
          <Mark state="paused" />
          <span>
            Paused <Time at={shown.pausedAt} />. Delivery is stopped for all groups.
          </span>
        </p>
      )}
      {shown !== undefined && <Figures {...{ shown, wait, points }} />}
      {shown !== undefined && <History queue={queue} />}
      <GroupTable
        title="Groups"
        groups={readers}
        showsQueue={false}
        empty="No consumer groups. The first pop creates one."
      />
      {shown?.options.accountSeparator && <AccountTable queue={queue} />}
      {shown?.route && <RouteTables route={shown.route} />}
      {application?.queues.includes(queue) ? (
        <JobTable application={application} selection={{ queues: [queue] }} filter={{ queue }} title="Jobs">
          <a href={jobsLink({ queue })}>Filter and change jobs</a>
        </JobTable>
      ) : (
        <LaneTable queue={queue} />
      )}
      {shown !== undefined && <QueueOptions detail={shown} />}
    </>
  );
}

interface FiguresFacts {
  readonly shown: QueueDetail;
  readonly wait: QueueWait | undefined;
  readonly points: readonly SeriesPoint[];
}

function Figures({ shown, wait, points }: FiguresFacts) {
  const { name, totals, retainedBytes } = shown;
  return (
    <dl class="figures">
      <Figure
        name="Lag"
        value={wait && (wait.hasGroup || wait.messages > 0) ? count(wait.messages) : undefined}
        unit={wait?.hasGroup === false ? 'no group reads it' : 'messages'}
        past={points.map(({ pending }) => pending)}
      />
      {wait?.hasGroup === false ? (
        <Figure name="Longest wait" value={waitText(wait)} />
      ) : (
        <Figure name="Caught up in" {...timeToEmpty(points, wait?.messages)} />
      )}
      <Figure name="Retained" value={count(totals.total)} unit={size(retainedBytes)} />
      <Figure name="Dead letters" value={count(totals.deadLetter)} to={linkTo(['dead'], { queue: name })} />
    </dl>
  );
}
