/** How the runs of schedules fare. A timer knows only that it has fired, so this asks the lane of its jobs. */
import { defaultGroupName, type LaneStanding, type Why, type WorkerList } from '@lanemq/protocol';
import { unlessAbsent } from './admin-requests.ts';
import { type JobAdmin, mapInTurns, type PausedCustomer } from './job-admin.ts';
import { failureText, hasWorker, pauseText } from './job-reasons.ts';
import type { ScheduleRow } from './task-lists.ts';

/** More than one, because the newest dead letters of the lane may be those of other jobs. */
const lettersSearched = 20;

interface ScheduleFailure {
  readonly phase: 'retrying' | 'failed';
  readonly error: string;
  /** ISO time; null if it is not known. */
  readonly at: string | null;
}

/** What keeps the runs of a schedule from starting. */
interface ScheduleObstacle {
  readonly state: 'paused' | 'unattended' | 'ready';
  readonly text: string;
  /** ISO time since which a run has been waiting; null if none is. */
  readonly since: string | null;
}

export interface ScheduleHealth {
  /** The run that is being retried, or else the newest one that has failed and not been retried or cancelled. */
  readonly failure: ScheduleFailure | null;
  readonly obstacle: ScheduleObstacle | null;
}

/** What holds a schedule even before it has fired. */
interface Surroundings {
  /** Null if the token may not see them. */
  readonly workers: WorkerList['workers'] | null;
  readonly pausedQueues: readonly string[];
  readonly pauses: readonly PausedCustomer[];
}

async function failureOf(
  admin: JobAdmin,
  { queue, partition, timerKey }: ScheduleRow,
  standing: LaneStanding | undefined,
): Promise<ScheduleFailure | null> {
  const retry = standing?.reasons.find((reason) => reason.kind === 'retrying');
  if (retry !== undefined) return { phase: 'retrying', error: failureText(retry.lastError), at: retry.since };
  if (!standing?.deadLetters) return null;
  const filter = { queue, partition, consumerGroup: defaultGroupName, limit: lettersSearched };
  const { messages } = await admin.broker.listDeadLetters(filter);
  const letter = messages.find(({ transactionId }) => transactionId.startsWith(`${timerKey}@`));
  return letter === undefined
    ? null
    : { phase: 'failed', error: failureText(letter.errorMessage), at: letter.failedAt };
}

/** Before the queue's first worker, no group tells the age of the lane's first job. */
async function waitingSince(admin: JobAdmin, why: Why | null, standing?: LaneStanding): Promise<string | null> {
  if (why === null || standing !== undefined) return standing?.oldestAt ?? null;
  const { records } = await admin.broker.peekTexts(why.queue, why.partition, { limit: 1 });
  return records.at(0)?.createdAt ?? null;
}

function obstacleOf(
  { queue, task, account, lastRunAt }: ScheduleRow,
  { workers, pausedQueues, pauses }: Surroundings,
  standing: LaneStanding | undefined,
  since: string | null,
): ScheduleObstacle | null {
  const reasons = standing?.reasons ?? [];
  const pause = pauses.find(({ customer, queues }) => customer === account && queues.includes(queue));
  const pausedText = pausedQueues.includes(queue)
    ? `The queue ${queue} is paused.`
    : (pause && pauseText(pause)) || reasons.find(({ kind }) => kind.endsWith('paused'))?.text;
  if (pausedText !== undefined) return { state: 'paused', text: pausedText, since };
  const seemsServed = standing ? !reasons.some(({ kind }) => kind === 'no_worker') : since === null;
  if (!(workers === null ? seemsServed : hasWorker(workers, queue, task)))
    return { state: 'unattended', text: `No worker has the task ${task}.`, since };
  const [reason] = reasons;
  const isOvertaken = since !== null && Date.parse(lastRunAt ?? '') - Date.parse(since) > 1000;
  return isOvertaken && reason !== undefined && reason.kind !== 'retrying'
    ? { state: 'ready', text: `Runs are being skipped. ${reason.text}`, since }
    : null;
}

async function readSurroundings(admin: JobAdmin, queues: readonly string[]): Promise<Surroundings> {
  const { broker } = admin;
  const details = await mapInTurns(queues, (queue) =>
    broker.getQueue(queue, { partitionsLimit: 1 }).catch(unlessAbsent),
  );
  const groups = (await broker.listConsumerGroups().catch(unlessAbsent)) ?? [];
  return {
    workers: (await admin.requireWorkers().catch(unlessAbsent))?.workers ?? null,
    pausedQueues: [
      ...queues.filter((_, at) => details[at]?.paused),
      ...groups.flatMap(({ name, queueName, paused }) => (paused && name === defaultGroupName ? queueName : [])),
    ],
    pauses: await admin.pausedCustomers(queues.filter((_, at) => details[at]?.options.accountSeparator === ':')),
  };
}

/** In the order of `rows`. */
export async function readScheduleHealth(admin: JobAdmin, rows: readonly ScheduleRow[]): Promise<ScheduleHealth[]> {
  if (rows.length === 0) return [];
  const surroundings = await readSurroundings(admin, [...new Set(rows.map(({ queue }) => queue))]);
  return mapInTurns(rows, async (row) => {
    const why = row.lastRunAt === null ? null : await admin.broker.why(row.queue, row.partition).catch(unlessAbsent);
    const standing = why?.groups.find(({ group }) => group === defaultGroupName);
    const since = await waitingSince(admin, why, standing).catch(unlessAbsent);
    return {
      failure: await failureOf(admin, row, standing).catch(unlessAbsent),
      obstacle: obstacleOf(row, surroundings, standing, since),
    };
  });
}
