/** The tasks and schedules of an application, as the CLI and the dashboard list them. */
import {
  escapeAccount,
  jobAccountOf,
  parseScheduleKey,
  type TaskStats,
  type TimerRow,
  type WorkerList,
} from '@lanemq/protocol';
import type { JobAdmin, JobSelection } from './job-admin.ts';

const pageTimers = 100;
const noRuns = { runs: 0, succeeded: 0, failed: 0, totalMs: 0, longestMs: 0, perMinute: [] };

export interface TaskRow extends TaskStats {
  /** Null without a run. */
  readonly averageMs: number | null;
  /** The average duration of a job: that of a run, unless `tasksOf` was told a longer one. */
  readonly jobMs: number | null;
  /** The number of live workers that have it. */
  readonly workers: number;
}

/**
 * The tasks that a worker has, or has run in the last hour, slowest first.
 * @param jobMsOf what `readJobDuration` has found
 */
export function tasksOf(
  { workers, tasks }: WorkerList,
  jobMsOf: (task: TaskStats) => number | null | undefined = () => null,
): TaskRow[] {
  const rows = new Map<string, TaskRow>();
  for (const stats of tasks) {
    const averageMs = stats.runs > 0 ? stats.totalMs / stats.runs : null;
    const jobMs = averageMs === null ? null : Math.max(averageMs, jobMsOf(stats) ?? 0);
    rows.set(JSON.stringify([stats.queue, stats.task]), { ...stats, averageMs, jobMs, workers: 0 });
  }
  for (const { queue, tasks: names } of workers.flatMap(({ queues }) => queues)) {
    for (const task of names) {
      const key = JSON.stringify([queue, task]);
      const row = rows.get(key) ?? { queue, task, ...noRuns, averageMs: null, jobMs: null, workers: 0 };
      rows.set(key, { ...row, workers: row.workers + 1 });
    }
  }
  return [...rows.values()].sort((a, b) => (b.jobMs ?? -1) - (a.jobMs ?? -1));
}

export interface ScheduleRow extends Pick<TimerRow, 'queue' | 'partition' | 'timerKey' | 'lastError'> {
  readonly task: string;
  /** Null for a cron job. */
  readonly id: string | null;
  readonly account: string | null;
  readonly cron: string | null;
  readonly timeZone: string | null;
  readonly everyMs: number | null;
  readonly lastRunAt: string | null;
  readonly nextRunAt: string;
}

/** The queue and key at which a page begins. */
export type ScheduleStart = { readonly from?: string | undefined; readonly after?: string | undefined };

function scheduleOf(timer: TimerRow): ScheduleRow {
  const {
    queue,
    partition,
    timerKey,
    lastError,
    cron = null,
    timeZone = null,
    everyMs = null,
    lastRunAt = null,
  } = timer;
  const { task, id } = parseScheduleKey(timerKey) ?? { task: timerKey, id: null };
  const times = { cron, timeZone, everyMs, lastRunAt, nextRunAt: timer.deliverAt };
  return { task, id, account: jobAccountOf(partition), queue, partition, timerKey, ...times, lastError };
}

/** Reads repeating timers until it has at least `wanted`, or has made `requestsMax` requests. */
export async function readSchedules(
  admin: JobAdmin,
  { queues, account }: JobSelection,
  wanted: number,
  start: ScheduleStart = {},
  requestsMax = Number.POSITIVE_INFINITY,
): Promise<{ rows: ScheduleRow[]; next: ScheduleStart | null }> {
  const rows: ScheduleRow[] = [];
  const partitionPrefix = account ? `${escapeAccount(account)}:` : undefined;
  let { after } = start;
  for (let at = Math.max(0, queues.indexOf(start.from ?? '')), requests = 0; at < queues.length; requests++) {
    if (rows.length >= wanted || requests === requestsMax) return { rows, next: { from: queues[at], after } };
    const page = await admin.timers(queues[at], { after, partitionPrefix, limit: pageTimers });
    rows.push(...page.rows.filter(({ cron, everyMs }) => cron || everyMs).map(scheduleOf));
    after = page.nextAfter ?? undefined;
    if (after === undefined) at++;
  }
  return { rows, next: null };
}
