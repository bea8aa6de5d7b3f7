/** How long jobs take. A status has only the start of the latest run, and a job with sleeps or waits has several. */
import { decodeJobId, type LogEntry, messageNameOf, splitEntryName, type TaskStats } from '@lanemq/protocol';
import { unlessAbsent } from './admin-requests.ts';
import { type JobAdmin, mapInTurns, type ShownJob } from './job-admin.ts';

const sampledJobs = 10;
/** Requests for the jobs of one task. Each examines up to 5,000. */
const roundsMax = 2;
const knownMax = 2000;

/** What was read of a job's log holds until its run or phase changes. */
const known = new Map<string, Pick<ShownJob, 'firstStartedAt'>>();

/** A step is stored when it ends. */
const startMsOf = ({ name, at, value }: LogEntry): number =>
  Date.parse(at) - (splitEntryName(name)[0] === 'step' ? Number(Object(value).ms) || 0 : 0);

async function readFirstStart(admin: JobAdmin, job: ShownJob): Promise<Pick<ShownJob, 'firstStartedAt'>> {
  const { queue, partition, id } = messageNameOf(decodeJobId(job.id));
  const { entries, next } = await admin.broker.getMessageLog(queue, partition, id);
  const starts = entries.filter(({ kind }) => kind === 'checkpoint').map(startMsOf);
  if (starts.length === 0) return entries.length < next ? { firstStartedAt: null } : {};
  const latestMs = job.startedAt === undefined ? Number.POSITIVE_INFINITY : Date.parse(job.startedAt);
  return { firstStartedAt: new Date(starts.reduce((a, b) => Math.min(a, b), latestMs)).toJSON() };
}

export function withFirstStarts(admin: JobAdmin, jobs: readonly ShownJob[]): Promise<ShownJob[]> {
  if (known.size > knownMax) known.clear();
  return mapInTurns(jobs, async (job) => {
    if (job.log === undefined) return job;
    const key = JSON.stringify([job.id, job.startedAt, job.phase]);
    const start = known.get(key) ?? (await readFirstStart(admin, job).catch(unlessAbsent)) ?? { firstStartedAt: null };
    known.set(key, start);
    return { ...job, ...start };
  });
}

/**
 * The average duration of a task's newest succeeded jobs, with their waits, or else of those that still wait or have failed.
 * Null if each of its runs is a whole attempt, or no job is found.
 */
export async function readJobDuration(admin: JobAdmin, row: TaskStats): Promise<number | null> {
  const { queue, task, runs, succeeded, failed } = row;
  if (runs <= succeeded + failed) return null;
  let jobs: ShownJob[] = [];
  for (const phase of ['succeeded', 'waiting', 'failed'] as const)
    if (jobs.length === 0) jobs = await admin.list({ queues: [queue], task, phase }).next(sampledJobs, roundsMax);
  const endMsOf = ({ final, finishedAt }: ShownJob): number => (final ? Date.parse(finishedAt ?? '') : Date.now());
  const durations = (await withFirstStarts(admin, jobs))
    .map((job) => endMsOf(job) - Date.parse(job.firstStartedAt ?? job.startedAt ?? ''))
    .filter(Number.isFinite);
  return durations.length === 0 ? null : durations.reduce((sum, ms) => sum + ms) / durations.length;
}
