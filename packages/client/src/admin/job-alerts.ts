/** The alerts of task queues. Failures are grouped by task and cause, from the newest jobs of each queue. */
import {
  counted,
  decodeJobId,
  defaultGroupName,
  foldError,
  type GroupRow,
  type JobPhase,
  messageNameOf,
  type WorkerList,
} from '@lanemq/protocol';
import { type JobAdmin, mapInTurns, type ShownJob } from './job-admin.ts';
import { failureText, lacksHandler } from './job-reasons.ts';

const sampledJobs = 100;
const statusesMax = 1000;

export interface JobAlert {
  /** Tells apart the alerts of one filter. */
  readonly key: string;
  readonly state: 'unattended' | 'retrying' | 'dead';
  /** Selects the jobs. */
  readonly filter: { readonly queue: string; readonly task?: string | undefined; readonly phase?: JobPhase };
  readonly text: string;
  readonly since: string | null;
}

type SampledJob = Pick<ShownJob, 'queue' | 'task' | 'attempts' | 'lastError' | 'enqueuedAt' | 'finishedAt'>;

/** Any consumer can send a heartbeat, with any string as an ID. */
function isJobOf(queue: string, jobId: string): boolean {
  try {
    return decodeJobId(jobId).queue === queue;
  } catch {
    return false;
  }
}

/** The unfinished jobs that workers have met and cannot run, for the tasks that `newest` does not show. */
async function reportedUnknown(
  admin: JobAdmin,
  application: WorkerList,
  queue: string,
  newest: ShownJob[],
): Promise<SampledJob[]> {
  const reported = application.workers
    .flatMap(({ queues }) => queues.find((each) => each.queue === queue)?.unknownTasks ?? [])
    .filter(({ task, jobId }) => isJobOf(queue, jobId) && !newest.some((job) => job.task === task))
    .filter(({ task }) => lacksHandler({ queue, task }, application));
  const jobs = [...new Map(reported.map((job) => [job.jobId, job])).values()].slice(0, statusesMax);
  const statuses = await admin.statuses(jobs.map(({ jobId }) => messageNameOf(decodeJobId(jobId))));
  return statuses.flatMap((status, at) => (status.final ? [] : { ...status, task: jobs[at].task }));
}

export async function readJobAlerts(
  admin: JobAdmin,
  application: WorkerList & { readonly queues: readonly string[] },
  groups: readonly GroupRow[],
): Promise<JobAlert[]> {
  const groupOf = (queue: string) =>
    groups.find(({ name, queueName }) => name === defaultGroupName && queueName === queue);
  const alerts = (
    await mapInTurns(application.queues, (queue) => alertsOf(admin, application, queue, groupOf(queue)))
  ).flat();
  return alerts.sort((a, b) => Number(a.state === 'dead') - Number(b.state === 'dead'));
}

async function alertsOf(
  admin: JobAdmin,
  application: WorkerList,
  queue: string,
  group: GroupRow | undefined,
): Promise<JobAlert[]> {
  const counts = await admin.counts({ queues: [queue] });
  const alerts: JobAlert[] = [];
  const add = async (
    phase: JobPhase,
    state: JobAlert['state'],
    describe: (job: SampledJob) => string | null,
  ): Promise<void> => {
    if (!counts[phase]) return;
    const pages = admin.list({ queues: [queue], phase });
    const causes = new Map<string, SampledJob[]>();
    const newest = await pages.next(sampledJobs);
    const older = phase === 'queued' && !pages.isDone ? await reportedUnknown(admin, application, queue, newest) : [];
    for (const job of [...newest, ...older]) {
      const text = describe(job);
      const key = JSON.stringify([job.task, foldError(text ?? '', true)]);
      if (text !== null) causes.set(key, [...(causes.get(key) ?? []), job]);
    }
    for (const [key, jobs] of causes) {
      const [{ task, finishedAt, enqueuedAt }] = jobs;
      const text = `${pages.isDone ? '' : 'At least '}${counted(jobs.length, 'job')} ${describe(jobs[0])}`;
      const filter = { queue, task: task ?? undefined, phase };
      alerts.push({ key, filter, state, text, since: finishedAt ?? enqueuedAt ?? null });
    }
  };
  const isServed = application.workers.some(({ queues }) => queues.some((each) => each.queue === queue));
  const ready = (counts.queued ?? 0) + (counts.retrying ?? 0);
  if (isServed)
    await add('queued', 'unattended', (job) =>
      lacksHandler(job, application) ? 'cannot start: no worker has this task.' : null,
    );
  else if (ready > 0 && !group?.members && !group?.lagIsHeld) {
    const text = `${ready.toLocaleString('en-US')} ${ready === 1 ? 'job' : 'jobs'} cannot start: no worker serves this queue.`;
    const seconds = group?.maxTimeLag ?? (await admin.unreadWait(queue)).seconds;
    const since = new Date(Date.now() - seconds * 1000).toISOString();
    alerts.push({ key: '', filter: { queue }, state: 'unattended', text, since });
  }
  if (group?.failing)
    await add('retrying', 'retrying', ({ attempts, lastError }) =>
      (attempts ?? 0) > 1 ? `failed repeatedly: ${failureText(lastError)}` : null,
    );
  await add('failed', 'dead', ({ lastError }) => `failed: ${failureText(lastError)}`);
  return alerts;
}
