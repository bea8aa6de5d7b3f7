/** The live workers, and the jobs that they are running. */
import type { WorkerRow } from '@lanemq/protocol';
import { useLive } from '../live/poller.ts';
import { Heading } from '../parts/heading.tsx';
import { Name } from '../parts/name.tsx';
import { Table } from '../parts/table.tsx';
import { count, counted } from '../parts/words.ts';
import { Duration } from './phase.tsx';
import { type Application, jobAdmin, jobLink, jobsLink } from './questions.ts';

const runningJobsMax = 500;
const jobsPerWorker = 10;

const busySlots = ({ queues }: WorkerRow): number => queues.reduce((sum, { running }) => sum + running, 0);

export function WorkersView({ application: { workers, queues } }: { readonly application: Application }) {
  const running = useLive(JSON.stringify(['running jobs', queues]), () =>
    jobAdmin.value.list({ queues, phase: 'running' }).next(runningJobsMax),
  );
  const jobsOf = (worker: WorkerRow) => {
    const own = (running.value.value ?? []).filter(
      (job) => job.worker === worker.name && worker.queues.some(({ queue }) => queue === job.queue),
    );
    const shown = own.slice(-jobsPerWorker).reverse();
    return (
      <div class="names">
        {shown.map((job) => (
          <span key={job.id}>
            <Name text={job.task} to={jobLink(job.id)} /> <Name text={job.account} />{' '}
            <span class="quiet">
              for <Duration job={job} />
            </span>
          </span>
        ))}
        {busySlots(worker) > shown.length && <a href={jobsLink({ phase: 'running' })}>All running jobs</a>}
      </div>
    );
  };
  return (
    <>
      <Heading title="Workers" />
      <Table
        title={counted(workers.length, 'worker')}
        rows={workers}
        keyOf={(worker) => `${worker.name} ${workers.filter(({ name }) => name === worker.name).indexOf(worker)}`}
        columns={[
          { name: 'Worker', cell: ({ name }) => name },
          {
            name: 'Queues',
            cell: (worker) => (
              <div class="names">
                {worker.queues.map(({ queue }) => (
                  <Name key={queue} text={queue} to={jobsLink({ queue })} />
                ))}
              </div>
            ),
          },
          {
            name: 'Busy slots',
            kind: 'figure',
            cell: (worker) => `${count(busySlots(worker))} of ${count(worker.slots)}`,
          },
          { name: 'Running jobs', kind: 'text', cell: jobsOf },
        ]}
        empty="No worker is running."
      />
    </>
  );
}
