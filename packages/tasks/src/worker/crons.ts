/**
 * Schedules an app's cron jobs, and stops those that its code no longer has. The Python worker follows the same rules.
 *
 * A cron job's timer names the tasks of the app that has declared it. A worker cancels the timer only if:
 * - it has at least half of the others, so it is a later version of that app, and not a worker for other tasks;
 * - nobody has declared the timer since the worker started, so it is not the old side of a rolling deploy;
 * - no live worker has had the cron job during a whole wait, in which this worker could always reach the broker.
 */
import { createHash } from 'node:crypto';
import type { TimerRow } from '@lanemq/client';
import type { WorkerList } from '@lanemq/protocol';
import type { Queue } from '../tasks/queue.ts';
import { cancelTimer, laneOfTimer, putTimer, removeTimer, schedulePrefix, timersOf } from '../tasks/schedules.ts';
import type { Task } from '../tasks/task.ts';
import type { RunnerContext } from './queue-runner.ts';
import { runnablesOf } from './scheduler.ts';

const tasksHeader = 'lanemq-cron-tasks';
/** Its keys are the queues with cron jobs, since the code may lose a whole queue. */
const namespace = 'lanemq-crons';
const keyPrefix = 'queue:';
const afterSchedules = 'schedule;';
const namedTasksMax = 16;
/** After a restart of the broker, its list of workers is complete within this time. */
const waitMsMin = 5000;

const hashOf = (queue: string, task: string): string =>
  createHash('sha256').update(`${queue}\n${task}`).digest('hex').slice(0, 8);

/** Their timers must go, or a renamed cron job would run twice. */
const formerCronsOf = ({ crons, tasks }: Queue): string[] =>
  [...crons.keys()].flatMap((name) => tasks.get(name)?.declaration.formerNames ?? []);

const unlessForbidden = (error: unknown): void => {
  if (Object(error).status !== 403) throw error;
};

export class Crons {
  readonly #context: Pick<RunnerContext, 'app' | 'control' | 'log'>;
  readonly #waitMs: number;
  readonly #tasks: string[];
  readonly #scheduled = new Set<Queue>();
  /** The cron jobs that this code lacks, and when a worker last had each. Null until they are read. */
  #others: Map<TimerRow, number> | null = null;
  #contactAtMs = performance.now();
  #sweepAtMs = 0;
  #wasCutOff = false;
  #formerCheckedAtMs = performance.now();

  constructor(context: Pick<RunnerContext, 'app' | 'control' | 'log'>, waitMs: number) {
    this.#context = context;
    this.#waitMs = Math.max(waitMs, waitMsMin);
    const queues = [...context.app.queues.values()];
    this.#tasks = queues.flatMap((queue) => runnablesOf(queue).map(({ name }) => hashOf(queue.name, name))).sort();
  }

  async schedule(queue: Queue, onlyMissing = false): Promise<void> {
    const { control } = this.#context;
    for (const [name, { coalesce, ...time }] of queue.crons) {
      const job = await (queue.tasks.get(name) as Task).timerJob(name, undefined, {}, coalesce);
      if (onlyMissing && (await control.timers.get(control.queue(queue.name).partition(job.partition), name))) continue;
      const others = this.#tasks.filter((hash) => hash !== hashOf(queue.name, name)).slice(0, namedTasksMax);
      await putTimer(
        control,
        queue,
        name,
        { ...job, headers: { ...job.headers, [tasksHeader]: others.join(' ') } },
        time,
      );
    }
    for (const name of formerCronsOf(queue)) await this.#remove(queue, name);
    if (queue.crons.size === 0 || this.#scheduled.has(queue)) return;
    this.#scheduled.add(queue);
    // Without the key, the cron jobs still stop as long as the code declares their queue.
    await control.kv.putIfAbsent(namespace, keyPrefix + queue.name, true, { forever: true }).catch(() => {});
  }

  /** Call it after each heartbeat that has arrived. Never rejects. */
  async onHeartbeat(): Promise<void> {
    const nowMs = performance.now();
    this.#wasCutOff ||= nowMs - this.#contactAtMs > Math.max(waitMsMin, this.#waitMs / 2);
    this.#contactAtMs = nowMs;
    if (nowMs < this.#sweepAtMs) return;
    this.#sweepAtMs = Number.POSITIVE_INFINITY;
    // The consumers report an outage, and the next sweep tries again.
    await this.#sweep(nowMs).catch(() => {});
    this.#sweepAtMs = nowMs + this.#waitMs / 30;
  }

  async #sweep(nowMs: number): Promise<void> {
    this.#others ??= await this.#findOthers();
    const others = this.#others;
    if (this.#wasCutOff) {
      for (const row of others.keys()) others.set(row, nowMs);
      // Another worker may have taken this one for gone.
      for (const queue of this.#scheduled) await this.schedule(queue, true);
      this.#wasCutOff = false;
    }
    // An old worker that starts during a rolling deploy declares the former name again.
    const renamed = [...this.#scheduled].filter((queue) => formerCronsOf(queue).length > 0);
    const checksFormer = renamed.length > 0 && nowMs - this.#formerCheckedAtMs >= this.#waitMs / 5;
    if (others.size === 0 && !checksFormer) return;
    const call = { method: 'GET', path: '/api/v1/workers' } as const;
    const { workers } = await this.#context.control.jobs.request<WorkerList>(call);
    const served = workers.flatMap(({ queues }) => queues);
    const isLive = (queue: string, name: string): boolean =>
      served.some((each) => each.queue === queue && each.crons?.includes(name));
    for (const [row, seenAtMs] of others) {
      if (isLive(row.queue, row.timerKey)) others.set(row, nowMs);
      else if (nowMs - seenAtMs >= this.#waitMs) await this.#stop(row).then(() => others.delete(row));
    }
    if (!checksFormer) return;
    this.#formerCheckedAtMs = nowMs;
    for (const queue of renamed)
      for (const name of formerCronsOf(queue)) if (!isLive(queue.name, name)) await this.#remove(queue, name);
  }

  async #remove({ name, options }: Queue, key: string): Promise<void> {
    await removeTimer({ name, options, app: { client: this.#context.control } }, key);
  }

  async #findOthers(): Promise<Map<TimerRow, number>> {
    const { app, control } = this.#context;
    const names = new Set(app.queues.keys());
    const others = new Map<TimerRow, number>();
    const readNames = async (): Promise<void> => {
      for await (const { key } of control.kv.list(namespace, keyPrefix)) names.add(key.slice(keyPrefix.length));
    };
    const readTimers = async (name: string, from: { after?: string }): Promise<void> => {
      const queue = app.queues.get(name);
      for await (const row of timersOf(control, name, from)) {
        if (row.timerKey.startsWith(schedulePrefix)) return await readTimers(name, { after: afterSchedules });
        const isKnown = queue?.crons.has(row.timerKey) || queue?.tasks.get(row.timerKey)?.runnable === null;
        if (row.headers?.[tasksHeader] !== undefined && !isKnown) others.set(row, performance.now());
      }
    };
    await readNames().catch(unlessForbidden);
    for (const name of names) await readTimers(name, {}).catch(unlessForbidden);
    return others;
  }

  async #stop(row: TimerRow): Promise<void> {
    const { app, control, log } = this.#context;
    const { queue, timerKey, headers, createdAt } = row;
    const timer = await control.timers.get(laneOfTimer(control, row), timerKey);
    if (timer?.headers?.[tasksHeader] === undefined) return;
    const named = (headers?.[tasksHeader] || hashOf(queue, timerKey)).split(' ');
    const isSameApp = 2 * named.filter((hash) => this.#tasks.includes(hash)).length >= named.length;
    const subject = `the cron job ${timerKey} of queue ${queue}`;
    if (
      isSameApp &&
      timer.createdAt === createdAt &&
      (await cancelTimer(control, row).catch(unlessForbidden)) !== undefined
    )
      log('warn', `${subject} was stopped, since the code no longer has it`);
    else if (isSameApp || app.queues.has(queue))
      log('warn', `no worker has ${subject}. To stop it, run: lanemq timers ${queue} --cancel ${timerKey}`);
  }
}
