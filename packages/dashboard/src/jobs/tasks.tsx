/** The tasks, with the runs that workers have reported in the last hour. */
import { mapInTurns, readJobDuration, tasksOf } from '@lanemq/client/operator';
import type { TaskStats } from '@lanemq/protocol';
import { useLive } from '../live/poller.ts';
import { Sparkline } from '../parts/figure.tsx';
import { Heading } from '../parts/heading.tsx';
import { Name } from '../parts/name.tsx';
import { RowLink } from '../parts/row-link.tsx';
import { Table } from '../parts/table.tsx';
import { count, millis } from '../parts/words.ts';
import { type Application, jobAdmin, jobsLink } from './questions.ts';
import { TwoDays } from './two-days.tsx';

const durationsMillis = 30_000;

const keyOf = ({ queue, task }: TaskStats): string => JSON.stringify([queue, task]);

/** Until a job has finished or waited, only its first runs are known, which say nothing about its duration. */
function jobDurationText({ jobMs, averageMs, succeeded, failed }: ReturnType<typeof tasksOf>[number]): string {
  if (jobMs === null) return '–';
  return succeeded + failed === 0 && jobMs === averageMs ? 'none finished' : millis(jobMs);
}

export function TasksView({ application }: { readonly application: Application }) {
  const waiting = application.tasks.filter(({ runs, succeeded, failed }) => runs > succeeded + failed);
  const durations = useLive(
    JSON.stringify(['job durations', waiting.map((task) => [keyOf(task), task.succeeded > 0])]),
    async () => {
      const found = await mapInTurns(waiting, (task) => readJobDuration(jobAdmin.value, task));
      return new Map(waiting.map((task, at) => [keyOf(task), found[at]]));
    },
    durationsMillis,
  ).value.value;
  return (
    <>
      <Heading title="Tasks" />
      <Table
        title="Last hour, slowest first"
        rows={tasksOf(application, (task) => durations?.get(keyOf(task)))}
        keyOf={keyOf}
        columns={[
          { name: 'Task', cell: ({ queue, task }) => <RowLink to={jobsLink({ queue, task })}>{task}</RowLink> },
          { name: 'Queue', cell: ({ queue }) => <Name text={queue} /> },
          { name: 'Per minute', cell: ({ perMinute }) => perMinute.length > 0 && <Sparkline values={perMinute} /> },
          { name: 'Succeeded', kind: 'figure', cell: ({ succeeded }) => count(succeeded) },
          { name: 'Failed attempts', kind: 'figure', cell: ({ failed }) => count(failed) },
          { name: 'Average job', kind: 'figure', cell: jobDurationText },
          {
            name: 'Average run',
            kind: 'figure',
            cell: ({ averageMs }) => (averageMs === null ? '–' : millis(averageMs)),
          },
          { name: 'Longest run', kind: 'figure', cell: ({ runs, longestMs }) => (runs ? millis(longestMs) : '–') },
          { name: 'Workers', kind: 'figure', cell: ({ workers }) => workers },
        ]}
        empty="No worker has reported a task."
      />
      <p class="quiet narrowed">
        A job with sleeps or waits has several runs, and its average is that of the ten newest that succeeded, or else
        that still wait or have failed. These figures start again when the broker restarts.
      </p>
      <TwoDays queues={application.queues} />
    </>
  );
}
