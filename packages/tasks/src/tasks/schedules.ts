/** Schedules are repeating timers with the key `schedule:TASK:ID`. The Python SDK writes the same. */
import { type LaneClient, LaneError, type MessageHeaders, type TimerRow } from '@lanemq/client';
import { jobHeaders, limits, parseScheduleKey, scheduleConflict, type TimerPage } from '@lanemq/protocol';
import { checkOptions } from '../values/options.ts';
import type { Duration } from '../values/time.ts';
import { accountOf, escapeAccount, idHeaders, separator } from './job-format.ts';
import { type JobDefaults, type JobKey, type JobOptions, keyText, positiveMillis } from './job-options.ts';

export type ScheduleTime =
  | {
      /** Five fields, or six with seconds first. */
      readonly cron: string;
      /** Default: UTC. */
      readonly timeZone?: string;
      readonly every?: never;
    }
  | { readonly every: Duration; readonly cron?: never; readonly timeZone?: never };

export type ScheduleOptions = ScheduleTime &
  Pick<JobDefaults<never>, 'priority' | 'expires' | 'headers'> &
  Pick<JobOptions, 'retries' | 'backoff' | 'timeout'> & {
    /** At most one run waits, so a night without workers leaves one job. Default: true. */
    readonly coalesce?: boolean;
    readonly account?: JobKey;
    readonly lane?: JobKey;
  };

export interface Schedule {
  readonly id: string;
  readonly task: string;
  readonly account: string | null;
  /** As JSON. Null if the queue is encrypted. */
  readonly args: unknown;
  /** Null for an interval, as is `timeZone`. */
  readonly cron: string | null;
  readonly timeZone: string | null;
  /** In milliseconds. */
  readonly every: number | null;
  readonly nextRunAt: Date;
}

/** What a timer pushes. */
export interface TimerJob {
  readonly partition: string;
  readonly value: unknown;
  readonly headers: MessageHeaders;
}

interface Source {
  readonly name: string;
  readonly app: { readonly client: LaneClient };
  readonly options: { readonly spread?: unknown };
}

type TimerFilter = { readonly keyPrefix?: string; readonly partitionPrefix?: string; readonly after?: string };

export const schedulePrefix = `schedule${separator}`;
const jobOptionNames = ['priority', 'expires', 'headers', 'retries', 'backoff', 'timeout', 'account', 'lane'];

const prefixOf = (task: string): string => schedulePrefix + escapeAccount(task) + separator;

export const scheduleKey = (task: string, id: JobKey): string => prefixOf(task) + keyText('the ID of a schedule', id);

export function timeOf(options: ScheduleOptions): { cron: string; timeZone: string } | { every: string } {
  checkOptions('a schedule', options ?? {}, ['cron', 'timeZone', 'every', 'coalesce', ...jobOptionNames]);
  const { cron, timeZone, every, expires } = options ?? {};
  if (typeof expires === 'object') throw new TypeError('expires of a schedule must be a duration, for each run');
  if (typeof cron === 'string' && every === undefined) return { cron, timeZone: timeZone ?? 'UTC' };
  if (every === undefined || cron !== undefined) throw new TypeError('a schedule needs either cron or every');
  if (timeZone !== undefined) throw new TypeError('an interval has no timeZone: use cron for a time of day');
  return { every: `${positiveMillis('every', every)}ms` };
}

/** A run keeps the key that its task declares. It is not debounced, since the next run could postpone it for ever. */
export function headersOfRuns(given: MessageHeaders, timerKey: string, coalesce: boolean): MessageHeaders {
  if (typeof coalesce !== 'boolean') throw new TypeError('coalesce must be true or false');
  const { [jobHeaders.maxWait]: _, ...headers } = given;
  const mode = headers[jobHeaders.uniqueMode];
  if (mode === 'finished' || (mode === undefined && !coalesce)) return headers;
  return { [jobHeaders.unique]: timerKey, ...headers, ...idHeaders, [jobHeaders.uniqueMode]: 'started' };
}

/** In the order of their keys. */
export async function* timersOf(client: LaneClient, queue: string, filter: TimerFilter): AsyncGenerator<TimerRow> {
  for (const fields = { ...filter, limit: limits.timerPageDefault }; ;) {
    const query = Object.entries(fields).map(([name, value]) => `${name}=${encodeURIComponent(value)}`);
    const path = `/api/v1/timers/${encodeURIComponent(queue)}?${query.join('&')}`;
    const { rows, nextAfter } = await client.jobs.request<TimerPage>({ method: 'GET', path });
    yield* rows;
    if (nextAfter === null) return;
    fields.after = nextAfter;
  }
}

/** A spread queue can have one for each partition. The newest comes first. */
async function timersNamed(client: LaneClient, queue: string, key: string): Promise<TimerRow[]> {
  const rows: TimerRow[] = [];
  for await (const row of timersOf(client, queue, { keyPrefix: key })) {
    if (row.timerKey !== key) break;
    rows.push(row);
  }
  return rows.sort((a, b) => b.createdAt.localeCompare(a.createdAt));
}

export const laneOfTimer = (client: LaneClient, { queue, partition }: TimerRow) =>
  client.queue(queue).partition(partition);

export const cancelTimer = async (client: LaneClient, row: TimerRow): Promise<boolean> =>
  (await client.timers.cancel(laneOfTimer(client, row), row.timerKey)).cancelled;

/** Resolves with the next run, which an unchanged time keeps. */
export async function putTimer(
  client: LaneClient,
  { name, options }: Source,
  key: string,
  { partition, value, headers }: TimerJob,
  time: ReturnType<typeof timeOf>,
): Promise<Date> {
  const lane = client.queue(name).partition(partition);
  const { deliverAt, status } = await client.timers.schedule(lane, key, value, {
    ...time,
    headers,
    transactionId: key,
  });
  // On a spread queue, the timer has not replaced one of another account or lane.
  const named = await timersNamed(client, name, key).catch((error) =>
    error.status === 403 && !options.spread ? [] : Promise.reject(error),
  );
  const own = named.findIndex((row) => row.partition === partition);
  const older = status === 'scheduled' && own >= 0 ? named.slice(own + 1) : [];
  for (const row of older) {
    const message = scheduleConflict(key, row.partition, partition);
    if (message === undefined) continue;
    await cancelTimer(client, named[own]);
    throw new LaneError({ code: 'conflict', status: 409, message });
  }
  // A call for another account removes its own timer.
  for (const row of named.slice(1))
    if (!scheduleConflict(key, row.partition, named[0].partition)) await cancelTimer(client, row);
  return new Date(deliverAt);
}

export async function removeTimer({ app: { client }, name }: Source, key: string): Promise<boolean> {
  try {
    return (await client.timers.cancel(client.queue(name), key)).cancelled;
  } catch (error) {
    // A spread queue needs the partition.
    if (Object(error).status !== 400) throw error;
    const rows = await timersNamed(client, name, key);
    return (await Promise.all(rows.map((row) => cancelTimer(client, row)))).includes(true);
  }
}

/** `account` is escaped already. */
export async function* listSchedules(
  { app: { client }, name }: Source,
  { account, task }: { readonly account?: string; readonly task?: string },
): AsyncGenerator<Schedule, void, undefined> {
  const keyPrefix = task === undefined ? schedulePrefix : prefixOf(task);
  const filter = { keyPrefix, ...(account && { partitionPrefix: account + separator }) };
  for await (const row of timersOf(client, name, filter)) {
    const timer = await client.timers.get(laneOfTimer(client, row), row.timerKey);
    const names = parseScheduleKey(row.timerKey);
    if (timer === null || names === null) continue;
    yield {
      ...names,
      account: accountOf(timer.partition),
      args: Object(timer.value).args ?? null,
      cron: timer.cron ?? null,
      timeZone: timer.timeZone ?? null,
      every: timer.everyMs ?? null,
      nextRunAt: new Date(timer.deliverAt),
    };
  }
}
