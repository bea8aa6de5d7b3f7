/** Schedules and cron jobs: the repeating timers of task queues. */
import { readScheduleHealth, readSchedules, type ScheduleRow, type ScheduleStart } from '@lanemq/client/operator';
import { useKept } from '../frame/kept-state.ts';
import { place } from '../frame/place.ts';
import { useLive } from '../live/poller.ts';
import { Choice } from '../parts/choice.tsx';
import { Failure } from '../parts/failure.tsx';
import { Heading } from '../parts/heading.tsx';
import { Mark } from '../parts/mark.tsx';
import { Name } from '../parts/name.tsx';
import { RowLink } from '../parts/row-link.tsx';
import { Table } from '../parts/table.tsx';
import { Ago, Sentence, Time } from '../parts/time.tsx';
import { exactDuration } from '../parts/words.ts';
import { CustomerFilter } from './jobs.tsx';
import { Phase } from './phase.tsx';
import { type Application, jobAdmin, jobsLink } from './questions.ts';

const pageRows = 100;
const requestsMax = 100;
const healthMillis = 10_000;

const keyOf = ({ queue, timerKey, partition }: ScheduleRow): string => JSON.stringify([queue, timerKey, partition]);

function TaskLink({ row: { queue, task, account } }: { readonly row: ScheduleRow }) {
  return <RowLink to={jobsLink({ queue, task, account: account ?? undefined })}>{task}</RowLink>;
}

export function SchedulesView({ application }: { readonly application: Application }) {
  const { queue, account } = place.value.query;
  const queues = queue ? [queue] : application.queues;
  return (
    <>
      <Heading title="Schedules">
        <Choice name="queue" all="All queues" choices={application.queues} />
        <CustomerFilter />
      </Heading>
      <ScheduleTable key={JSON.stringify([queue, account])} queues={queues} account={account} />
    </>
  );
}

function ScheduleTable({
  queues,
  account,
}: {
  readonly queues: readonly string[];
  readonly account: string | undefined;
}) {
  const [starts, setStarts] = useKept<readonly ScheduleStart[]>('schedule pages', []);
  const start = starts.at(-1) ?? {};
  const live = useLive(JSON.stringify(['schedules', queues, account, start]), () =>
    readSchedules(jobAdmin.value, { queues, account }, pageRows, start, requestsMax),
  );
  const { rows, next } = live.value.value ?? {};
  const health = useLive(
    JSON.stringify(['schedule health', rows?.map((row) => [keyOf(row), row.lastRunAt !== null])]),
    async () => {
      const found = await readScheduleHealth(jobAdmin.value, rows ?? []);
      return new Map(rows?.map((row, at) => [keyOf(row), found[at]]));
    },
    healthMillis,
  ).value.value;
  const problemsOf = (row: ScheduleRow) => {
    const { failure, obstacle } = health?.get(keyOf(row)) ?? {};
    if (!failure && !obstacle) return row.lastError ?? (health && '–');
    return (
      <div class="names">
        {row.lastError}
        {obstacle && (
          <span class="state">
            <Mark state={obstacle.state} />
            <span>
              <Sentence text={obstacle.text} />
              {obstacle.since && (
                <>
                  {' '}
                  A run was triggered <Ago at={obstacle.since} />, and has not ended.
                </>
              )}
            </span>
          </span>
        )}
        {failure && (
          <div>
            <Phase phase={failure.phase} /> {failure.at && <Ago at={failure.at} />}
            <span class="glimpse note" title={failure.error}>
              {failure.error}
            </span>
          </div>
        )}
      </div>
    );
  };
  return (
    <>
      <Failure of={live} />
      <Table
        key={starts.length}
        title="Schedules and cron jobs"
        rows={rows}
        keyOf={keyOf}
        columns={[
          { name: 'Task', cell: (row) => <TaskLink row={row} /> },
          { name: 'ID', cell: ({ id }) => <Name text={id} /> },
          { name: 'Customer', cell: ({ account }) => <Name text={account} /> },
          { name: 'Queue', cell: ({ queue }) => <Name text={queue} /> },
          {
            name: 'Runs',
            cell: ({ cron, timeZone, everyMs }) =>
              cron ? (
                <>
                  <code>{cron}</code>, {timeZone}
                </>
              ) : (
                `every ${exactDuration(everyMs ?? 0)}`
              ),
          },
          {
            name: 'Last triggered',
            cell: ({ lastRunAt }) => <Time at={lastRunAt} />,
          },
          { name: 'Problems', kind: 'text', cell: problemsOf },
          { name: 'Next run', cell: ({ nextRunAt }) => <Time at={nextRunAt} /> },
        ]}
        empty={next ? 'No match so far.' : 'No schedules match.'}
      />
      {(starts.length > 0 || next) && (
        <div class="pages">
          <button type="button" disabled={starts.length === 0} onClick={() => setStarts(starts.slice(0, -1))}>
            Previous
          </button>
          <button type="button" disabled={!next} onClick={() => next && setStarts([...starts, next])}>
            Next
          </button>
        </div>
      )}
    </>
  );
}
