/** The tasks, with the runs that workers have reported in the last hour. */
import { tasksOf } from '@lanemq/client/operator';
import { Sparkline } from '../parts/figure.tsx';
import { Heading } from '../parts/heading.tsx';
import { Name } from '../parts/name.tsx';
import { RowLink } from '../parts/row-link.tsx';
import { Table } from '../parts/table.tsx';
import { count, millis } from '../parts/words.ts';
import { type Application, jobsLink } from './questions.ts';
import { TwoDays } from './two-days.tsx';

export function TasksView({ application }: { readonly application: Application }) {
  return (
    <>
      <Heading title="Tasks" />
      <Table
        title="Last hour, slowest first"
        rows={tasksOf(application)}
        keyOf={({ queue, task }) => JSON.stringify([queue, task])}
        columns={[
          { name: 'Task', cell: ({ queue, task }) => <RowLink to={jobsLink({ queue, task })}>{task}</RowLink> },
          { name: 'Queue', cell: ({ queue }) => <Name text={queue} /> },
          { name: 'Per minute', cell: ({ perMinute }) => perMinute.length > 0 && <Sparkline values={perMinute} /> },
          { name: 'Succeeded', kind: 'figure', cell: ({ succeeded }) => count(succeeded) },
          { name: 'Failed attempts', kind: 'figure', cell: ({ failed }) => count(failed) },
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
      <p class="quiet narrowed">These figures start again when the broker restarts.</p>
      <TwoDays queues={application.queues} />
    </>
  );
}
