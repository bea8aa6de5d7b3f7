/** Lists the tasks with their durations, and the schedules. */

import {
  JobAdmin,
  mapInTurns,
  readJobDuration,
  readScheduleHealth,
  readSchedules,
  tasksOf,
} from '@lanemq/client/operator';
import { callCommand, limitFlag } from '../call.ts';
import { age, lengthText, shortName } from '../printer.ts';
import { customerFlag, queueFlag, queuesOf } from './jobs.ts';

function millisText(ms: number): string {
  if (ms < 1000) return `${Math.round(ms)}ms`;
  return ms < 100_000 ? `${(ms / 1000).toFixed(1)}s` : lengthText(ms / 1000);
}

export const tasks = callCommand({
  name: 'tasks',
  topic: 'tasks',
  summary: 'List the tasks with their runs and durations in the last hour, slowest first.',
  details: 'FAILED counts attempts. Workers report these figures, and they start again when the broker restarts.',
  flags: [queueFlag],
  run: async (call) => {
    const { client, given, printer } = call;
    const admin = new JobAdmin(client.admin);
    const queues = given.has('--queue') ? await queuesOf(call, admin) : null;
    const list = await admin.requireWorkers();
    const isAsked = ({ queue }: { readonly queue: string }): boolean => queues?.includes(queue) ?? true;
    const durations = await mapInTurns(list.tasks, async (task) =>
      isAsked(task) ? readJobDuration(admin, task) : null,
    );
    const rows = tasksOf(list, (task) => durations[list.tasks.indexOf(task)]).filter(isAsked);
    if (rows.length === 0) printer.say('no worker has reported a task');
    printer.rows(rows, {
      TASK: ({ task }) => task,
      QUEUE: ({ queue }) => shortName(queue),
      SUCCEEDED: ({ succeeded }) => succeeded,
      FAILED: ({ failed }) => failed,
      AVERAGE: ({ averageMs }) => (averageMs === null ? null : millisText(averageMs)),
      LONGEST: ({ runs, longestMs }) => (runs === 0 ? null : millisText(longestMs)),
      WORKERS: ({ workers }) => workers,
      ...(rows.some(({ jobMs, averageMs }) => jobMs !== averageMs) && {
        'WITH WAITS': ({ jobMs }: (typeof rows)[number]) => (jobMs === null ? null : millisText(jobMs)),
      }),
    });
  },
});

export const schedules = callCommand({
  name: 'schedules',
  topic: 'tasks',
  summary: 'List the schedules and cron jobs of tasks, with their last and next runs.',
  flags: [queueFlag, customerFlag, { ...limitFlag, meaning: 'Maximum number of rows. Default 100.' }],
  run: async (call) => {
    const { client, given, printer } = call;
    const [admin, limit] = [new JobAdmin(client.admin), given.number('--limit', 1, 1_000_000) ?? 100];
    const selection = { queues: await queuesOf(call, admin), account: given.text('--account') };
    const { rows } = await readSchedules(admin, selection, limit + 1);
    const health = await readScheduleHealth(admin, rows.slice(0, limit));
    const shown = health.map((each, at) => ({ ...rows[at], ...each }));
    const errorOf = ({ lastError, failure, obstacle }: (typeof shown)[number]): string | null =>
      lastError ?? (failure && `${failure.phase}: ${failure.error}`) ?? obstacle?.text ?? null;
    printer.rows(shown, {
      TASK: ({ task }) => shortName(task),
      ID: ({ id }) => shortName(id),
      ACCOUNT: ({ account }) => shortName(account),
      QUEUE: ({ queue }) => shortName(queue),
      RUNS: ({ cron, timeZone, everyMs }) => (everyMs === null ? `${cron} ${timeZone}` : `every ${everyMs / 1000}s`),
      TRIGGERED: ({ lastRunAt }) => lastRunAt && `${age(lastRunAt)} ago`,
      NEXT: ({ nextRunAt }) => `${nextRunAt.slice(0, 19)}Z`,
      ...(shown.some(errorOf) && { ERROR: errorOf }),
    });
    if (rows.length === 0) printer.say('no schedule matches');
    if (rows.length > limit) printer.say('there are more: raise --limit');
  },
});
