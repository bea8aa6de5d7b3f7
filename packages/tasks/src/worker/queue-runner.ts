/** Consumes one queue: gives each message to its task, and turns the outcome into an ack. */
import type { AckContext, AckStatus, HandlerContext, LaneClient, Message } from '@lanemq/client';
import { LaneError } from '@lanemq/client';
import { counted, limits, parentHeader } from '@lanemq/protocol';
import { setImmediate } from '../steps/endings.ts';
import { orphanErrors, type Parents } from '../steps/parents.ts';
import type { Suspension } from '../steps/step-runner.ts';
import type { WaitingJobs } from '../steps/waiting-jobs.ts';
import { unlessRefused } from '../steps/watches.ts';
import type { App } from '../tasks/app.ts';
import { TimeoutError } from '../tasks/errors.ts';
import { addressOf, encodeId, forgetSecondsDefault } from '../tasks/job-format.ts';
import { withRunOptions } from '../tasks/job-options.ts';
import { standingFor } from '../tasks/job-spans.ts';
import { throughOutage } from '../tasks/outage.ts';
import type { Runnable } from '../tasks/task.ts';
import { isLaneError } from '../values/classes.ts';
import { startTimer } from '../values/time.ts';
import type { CrashTrials } from './crash-trials.ts';
import type { JobLines } from './job-lines.ts';
import { LateJobs } from './late-jobs.ts';
import type { LeaseThread } from './lease-thread.ts';
import { type RunResult, TaskMetrics } from './metrics.ts';
import type { Child, ProcessPool } from './processes.ts';
import { RetryPolicy } from './retry-policy.ts';
import { describe, type Outcome, run } from './run.ts';
import { RunningJob } from './running-job.ts';
import type { Slots } from './scheduler.ts';
import { UnknownSample, type UnknownTasks } from './unknown-tasks.ts';

export type Log = (level: 'info' | 'warn' | 'error', text: string) => void;

/** What the runners of a worker share. */
export interface RunnerContext {
  readonly app: App;
  /** For requests that a stop may cut off. */
  readonly control: LaneClient;
  readonly stopping: AbortSignal;
  readonly parents: Parents;
  readonly trials: CrashTrials;
  readonly unknownTasks: UnknownTasks;
  /** Null: every task runs in the worker's own process. */
  readonly processes: ProcessPool | null;
  /** Null in tests. */
  readonly leaseThread: LeaseThread | null;
  /** True in tests, where no job waits for its retry. */
  readonly skipsDelays: boolean;
  /** Null except in tests. */
  readonly waitingJobs: WaitingJobs | null;
  readonly log: Log;
  /** Null in tests. */
  readonly jobLines: JobLines | null;
  readonly onOutage: (error: unknown) => void;
  readonly onFatal: (error: unknown) => void;
  readonly onRun: (runner: QueueRunner, result: RunResult, error: string | null) => void;
}

interface Nack extends AckContext {
  readonly status: AckStatus;
  readonly error?: string;
}

interface Lease extends HandlerContext {
  /** False if the job was cancelled or paused since it was fetched. After a promise, ask again. */
  mayStart(): boolean | Promise<void>;
}

interface Admitted {
  readonly task: Runnable;
  /** Of the job's earlier runs. */
  readonly failures: number;
}

/** One run of a job. */
interface Run {
  readonly task: Runnable;
  readonly metrics: TaskMetrics;
  readonly message: Message;
  readonly lease: Lease;
  readonly job: RunningJob;
  /** Of its timeout. */
  readonly timer: ReturnType<typeof setTimeout> | undefined;
  /** In the table of the lease thread. */
  readonly row: number | undefined;
  /** Set when it ends. */
  elapsedMs: number;
}

type Failed = Exclude<Outcome, { type: 'completed' | 'suspended' }>;

const notStarted = { status: 'retry', error: 'the job has not started', unhandled: true } as const;
const startFailuresMax = 5;
/** Fits the smallest body limit that a broker can have. */
const shortErrorLength = 100;

/** Thrown for a failed run that needs no ack from the client's consumer, so that the job's span is marked as failed. */
class Settled extends Error {}

const isCancelled = ({ interruption }: RunningJob): boolean =>
  interruption !== null && Object(interruption.reason).code === 'cancelled';

const isChild = ({ headers }: Message): boolean => headers?.[parentHeader] !== undefined;

/** A job with a deadline is checked in a turn of its own, so that no other handler can block the event loop before it starts. */
async function nextCheck({ expiresAt }: Message, confirmation: Promise<void> | undefined): Promise<void> {
  await confirmation;
  if (expiresAt !== undefined) await new Promise((resolve) => setImmediate(resolve));
}

const subjectOf = (task: unknown, message: RunningJob['message']): string =>
  `task ${task} (job ${encodeId(addressOf(message))} in lane ${message.partition} of queue ${message.queue})`;

export class QueueRunner {
  readonly name: string;
  readonly isFailureQueue: boolean;
  readonly slots: Slots;
  readonly tasks: ReadonlyMap<string, { readonly task: Runnable; readonly metrics: TaskMetrics }>;
  readonly retryPolicy: RetryPolicy;
  readonly running = new Set<RunningJob>();
  /** The names of the tasks that have run in the event loop since the worker last cleared it. */
  readonly recent = new Set<string>();
  readonly unknownSample = new UnknownSample();
  unknownJobs = 0;
  /** Runs whose ack may have taken effect, but which are not reported yet. */
  settling = 0;
  resultSeconds = forgetSecondsDefault;
  /** What every broker stores, until a heartbeat tells the queue's limit. */
  resultBytesMax: number = limits.resultBytesMax;
  /** Whether the queue has `maxDeliveries`. If so, a delivery that a stop interrupts must not count towards it. */
  hasMaxDeliveries = false;
  readonly #context: RunnerContext;
  readonly #client: LaneClient;
  readonly #parents: Parents;
  readonly #lateJobs = new LateJobs();
  #startFailures = 0;

  constructor(context: RunnerContext, name: string, tasks: readonly Runnable[], slots: Slots, isFailureQueue: boolean) {
    this.name = name;
    this.isFailureQueue = isFailureQueue;
    this.tasks = new Map(tasks.map((task) => [task.name, { task, metrics: new TaskMetrics(name, task.name) }]));
    this.#context = context;
    this.#client = context.app.jobClient;
    this.slots = slots;
    const hasDeclaredLimit = context.app.queues.get(name)?.options.retryLimit !== undefined;
    this.retryPolicy = new RetryPolicy(context.control, tasks, hasDeclaredLimit);
    this.#parents = context.parents;
  }

  /** Resolves after a stop, once the running jobs are acked. */
  async consume(): Promise<void> {
    const { stopping, log, onOutage } = this.#context;
    const onTrouble = (error: unknown, messages: readonly unknown[]): void => {
      if (error instanceof Settled || !isLaneError(error)) return;
      if (messages.length === 0 || error.retriable) onOutage(error);
      else log('warn', `queue ${this.name}: ${error.message.replace('an ack', "a job's outcome")}`);
    };
    await this.#client
      .queue(this.name)
      .concurrency(this.slots.count)
      .each()
      .keepResults({ ttl: `${this.resultSeconds}s`, asText: true })
      .abortOnCancel()
      .consume((message, lease) => this.#handle(message, lease as Lease), {
        signal: stopping,
        onTrouble,
        pool: this.slots.pool,
        confirmsStarts: true,
        keeper: this.#context.leaseThread ?? undefined,
      });
  }

  /** Returns the running jobs of a process that is about to exit. The delay keeps their next runs from overlapping. */
  async abandon(): Promise<void> {
    const context = { error: 'interrupted: the worker exited', delayMs: 3000, unhandled: this.hasMaxDeliveries };
    await Promise.allSettled([...this.running].map(({ message }) => this.#client.jobs.nack(message, 'retry', context)));
  }

  /** Resolves with the job's result. The client's consumer completes a job that was not acked here. */
  async #handle(message: Message, lease: Lease): Promise<string | undefined> {
    const { app, processes, stopping, trials } = this.#context;
    const name = (message.data as { readonly task?: unknown } | null)?.task;
    const known = this.tasks.get(name as string);
    if (known === undefined) return await this.#handleUnknown(name, message, lease);
    const admitted = await this.#admit(known.task, message, lease);
    if (admitted === undefined) return undefined;
    const { task, failures } = admitted;
    try {
      const child = task.isInProcess && processes !== null ? await this.#acquire(processes, message, lease) : null;

      // Nothing may be awaited between the last check and the start.
      let mayStart = message.expiresAt === undefined ? lease.mayStart() : undefined;
      while (typeof mayStart !== 'boolean') {
        await nextCheck(message, mayStart);
        mayStart = lease.mayStart();
      }
      if (!mayStart || stopping.aborted || this.#isLate(message))
        return await this.#returnUnstarted(message, lease, child);

      const current = this.#begin(task, known.metrics, message, lease, failures, child);
      const { job } = current;
      const outcome = await (child === null ? run(task, job, app.hooks) : this.#runInChild(child, task, job));
      this.#end(current);

      if (outcome.type === 'suspended') return await this.#suspend(current, outcome);
      this.settling += 1;
      try {
        return await (outcome.type === 'completed'
          ? this.#complete(current, outcome)
          : this.#settleFailure(current, outcome));
      } finally {
        this.settling -= 1;
      }
    } finally {
      trials.leave(message);
    }
  }

  /** Resolves with the task under the job's own options. Undefined: the job must not run now, and has been acked. */
  async #admit(declared: Runnable, message: Message, lease: Lease): Promise<Admitted | undefined> {
    const { waitingJobs, trials } = this.#context;
    const name = Object(message.data).task;
    let task: Runnable;
    try {
      task = withRunOptions(declared, message.headers);
    } catch (error) {
      return await this.#deadLetter(name, message, lease, `invalid headers: ${(error as Error).message}`);
    }
    if (isChild(message) && !(await this.#isAwaited(message, lease))) return undefined;
    if (waitingJobs !== null) await waitingJobs.beforeRun(this.#client, message).catch(() => {});
    const isRedelivery = message.deliveryAttempt > 1;
    const failures = isRedelivery ? await this.retryPolicy.failuresOf(task, message) : 0;
    const crashes = isRedelivery ? await this.retryPolicy.crashesOf(task, message) : 0;
    const isAdmitted = await trials.admit(message, crashes, task.maxCrashes);
    // The client's consumer handles a cancellation or a lost lease.
    if (isRedelivery && lease.signal.aborted) {
      if (isAdmitted) trials.leave(message);
      throw new Settled(notStarted.error);
    }
    if (!isAdmitted) {
      const error = `its worker crashed or froze in ${counted(crashes, 'run')}, the limit of the task's maxCrashes`;
      return await this.#deadLetter(name, message, lease, error);
    }
    return { task, failures };
  }

  #isLate(message: Message): boolean {
    return message.expiresAt !== undefined && this.#lateJobs.mustReturn(message.id, message.expiresAt);
  }

  async #returnUnstarted(message: Message, lease: Lease, child: Child | null): Promise<undefined> {
    if (child !== null) this.#context.processes?.release(child);
    await this.#nack(message, { status: 'retry', unhandled: true }, lease);
    return undefined;
  }

  /** Makes the job known to all that watch running jobs, until `#end`. */
  #begin(
    task: Runnable,
    metrics: TaskMetrics,
    message: Message,
    lease: Lease,
    failures: number,
    child: Child | null,
  ): Run {
    const { app, leaseThread } = this.#context;
    const job = new RunningJob(app, task.name, message, lease);
    job.resultBytesMax = this.resultBytesMax;
    job.failures = failures;
    job.retriesLeft = Math.max(0, this.retryPolicy.limitOf(task) - failures);
    const timer = task.timeoutMs === null ? undefined : this.#limit(job, task.timeoutMs, metrics);
    const row = leaseThread?.addJob(message.leaseId, job.startedAtMs + (task.timeoutMs ?? Infinity));
    this.running.add(job);
    if (child === null) this.recent.add(task.name);
    return { task, metrics, message, lease, job, timer, row, elapsedMs: 0 };
  }

  #end(ended: Run): void {
    this.running.delete(ended.job);
    this.#context.leaseThread?.free(ended.row);
    if (ended.timer !== undefined) clearTimeout(ended.timer);
    ended.elapsedMs = performance.now() - ended.job.startedAtMs;
    ended.metrics.observe(ended.elapsedMs / 1000);
  }

  async #complete(
    { task, metrics, message, job, elapsedMs }: Run,
    { result, resultError }: Extract<Outcome, { type: 'completed' }>,
  ): Promise<string | undefined> {
    const { onRun, log, jobLines } = this.#context;
    if (resultError)
      log('error', `the result of ${subjectOf(Object(message.data).task, message)} was not stored: ${resultError}`);
    // Before the ack, after which the job could be forgotten.
    if (isChild(message)) await this.#parents.notify(message, 'succeeded', result);
    metrics.runs.succeeded += 1;
    jobLines?.add(task.name, message, isCancelled(job) ? 'cancelled' : 'succeeded', elapsedMs);
    onRun(this, 'succeeded', null);
    return result;
  }

  /** Also reaches the children that no sweep can cancel. */
  async interruptAbandoned(): Promise<void> {
    const check = async (job: RunningJob): Promise<void> => {
      if (job.interruption !== null || job.headers[parentHeader] === undefined) return;
      if ((await this.#parents.fateOf(job.message)) !== 'abandoned' || !this.running.has(job)) return;
      await this.#cancel(job.message);
      job.interrupt(new LaneError({ code: 'cancelled', message: orphanErrors.abandoned }));
    };
    await Promise.all([...this.running].map(check));
  }

  async #cancel({ partition, id }: RunningJob['message']): Promise<boolean> {
    return (await this.#client.queue(this.name).partition(partition).cancel(id).catch(unlessRefused)) !== undefined;
  }

  /** Resolves false if the child must not run now, and has been acked. */
  async #isAwaited(message: Message, lease: HandlerContext): Promise<boolean> {
    try {
      const fate = await this.#parents.fateOf(message);
      if (fate === 'wanted') return true;
      const isWithdrawn = fate === 'abandoned' && (await this.#cancel(message));
      await this.#nack(message, { status: isWithdrawn ? 'retry' : 'dlq', error: orphanErrors[fate] }, lease);
    } catch (error) {
      this.#context.onOutage(error);
      await this.#nack(message, { ...notStarted, delayMs: 1000 }, lease);
    }
    return false;
  }

  async #suspend({ message, lease, metrics }: Run, suspension: Suspension): Promise<undefined> {
    const { untilEvents, waits, waitsFor } = suspension;
    const delayMs = this.#context.waitingJobs ? suspension.drainDelayMs : suspension.delayMs;
    this.#context.waitingJobs?.add(message, waits);
    await this.#nack(message, { status: 'retry', suspend: true, delayMs, untilEvents, waitsFor }, lease);
    metrics.runs.suspended += 1;
    this.#context.onRun(this, 'suspended', null);
    return undefined;
  }

  async #settleFailure({ task, job, lease, metrics, elapsedMs }: Run, outcome: Failed): Promise<undefined> {
    const { onRun, log, jobLines } = this.#context;
    const { task: name, message } = job;
    const [intended, nack] = await this.#nackOf(task, job, outcome, lease);
    const isDead = nack !== null && (await this.#nack(message, nack, lease));
    const result = isDead ? 'dead' : intended;
    metrics.runs[result] += 1;
    if (isDead || lease.signal.aborted) await this.#parents.notify(message, 'failed');
    const subject = `${subjectOf(name, message)}, attempt ${job.attempt},`;
    if (result === 'dead') log('error', `${subject} was dead-lettered: ${outcome.error}`);
    if (isDead && intended === 'failed' && task.retries !== undefined)
      log('warn', `${subject} may have had retries left: maxDeliveries ends them`);
    if (result === 'failed') log('warn', `${subject} failed and will be retried: ${outcome.error}`);
    if (result === 'interrupted')
      log('info', `${subject} was interrupted: ${Object(job.interruption?.reason).message ?? outcome.error}`);
    if (result === 'dead' || isCancelled(job))
      jobLines?.add(name, message, result === 'dead' ? 'failed' : 'cancelled', elapsedMs);
    onRun(this, result, outcome.error);
    if (result === 'retry_later' && nack?.status === 'retry') return undefined;
    throw standingFor(outcome, new Settled(outcome.error.split('\n')[0], { cause: outcome.cause }));
  }

  #limit(job: RunningJob, timeoutMs: number, metrics: TaskMetrics): ReturnType<typeof setTimeout> {
    return startTimer(() => {
      if (job.interruption === null) metrics.timeouts += 1;
      job.interrupt(new TimeoutError(`the job ran for more than ${timeoutMs / 1000} s`));
    }, timeoutMs);
  }

  /** A child that cannot start is not the job's fault. Repeated failures stop the worker. */
  async #acquire(processes: ProcessPool, message: Message, lease: HandlerContext): Promise<Child> {
    const { stopping, log, onFatal } = this.#context;
    try {
      const child = await processes.acquire();
      this.#startFailures = 0;
      if (!stopping.aborted) return child;
      processes.release(child);
    } catch (error) {
      this.#startFailures += 1;
      if (!stopping.aborted) log('error', (error as Error).message);
      if (!stopping.aborted && this.#startFailures >= startFailuresMax) onFatal(error);
    }
    await this.#nack(message, { ...notStarted, delayMs: stopping.aborted ? 0 : 1000 }, lease);
    throw new Settled(notStarted.error);
  }

  async #runInChild(child: Child, task: Runnable, job: RunningJob): Promise<Outcome> {
    const { app, processes } = this.#context;
    try {
      return await (processes as ProcessPool).run(child, job);
    } catch (error) {
      const reason = job.interruption?.reason ?? error;
      job.hasRunInChild = true;
      // The hooks in the child could not see its end.
      const hooks = reason === error || reason instanceof TimeoutError ? app.hooks : [];
      return await run(task, job, hooks, () => Promise.reject(reason));
    }
  }

  /** The nack is null if the job was cancelled or its lease is lost: the client's consumer handles both. */
  async #nackOf(
    task: Runnable,
    job: RunningJob,
    outcome: Failed,
    lease: HandlerContext,
  ): Promise<[RunResult, Nack | null]> {
    const { error } = outcome;
    const unhandled = this.hasMaxDeliveries;
    job.watchLease();
    if (lease.signal.aborted) return ['interrupted', null];
    if (job.interruption !== null && !(job.interruption.reason instanceof TimeoutError)) {
      return ['interrupted', { status: 'retry', error: 'interrupted: shutdown', unhandled }];
    }
    for (const each of this.#context.skipsDelays ? [] : job.pauses) {
      const isCovered =
        outcome.type === 'retry_later' && outcome.pause === each.pause && outcome.delayMs >= each.delayMs;
      if (!isCovered) await this.#client.jobs.beginDelay(job.message, each);
    }
    if (outcome.type === 'retry_later') {
      const delay = {
        delayMs: outcome.delayMs,
        message: error,
        pause: this.#context.skipsDelays ? undefined : outcome.pause,
      };
      return ['retry_later', { status: 'retry', ...(await this.#client.jobs.beginDelay(job.message, delay)) }];
    }
    if (outcome.type === 'dead') return ['dead', { status: 'dlq', error }];
    // The stop may be the cause, as when it has closed a connection pool.
    if (this.#context.stopping.aborted)
      return ['interrupted', { status: 'retry', error: `interrupted: ${error}`, delayMs: 1000, unhandled }];
    if (!outcome.isRetried) return ['dead', { status: 'dlq', error }];
    const { isExhausted, ...retry } = await this.retryPolicy.retryOf(task, job.message);
    // The end of a task's own retries leaves a dead letter, even in a queue that would drop the job.
    if (isExhausted && task.retries !== undefined) return ['dead', { status: 'dlq', error }];
    if (!isExhausted) retry.delayMs = outcome.delayMs ?? retry.delayMs;
    return [isExhausted ? 'dead' : 'failed', { status: 'failed', error, ...retry }];
  }

  async #handleUnknown(name: unknown, message: Message, lease: HandlerContext): Promise<undefined> {
    const { unknownTasks, log } = this.#context;
    let error = 'not a job: the payload must be {"task": NAME, "args": {...}}';
    if (typeof name === 'string') {
      this.unknownJobs += 1;
      this.unknownSample.add(name, encodeId(addressOf(message)));
      const state = this.isFailureQueue ? 'waiting' : unknownTasks.see(message);
      if (state === 'first') log('warn', `${subjectOf(name, message)} is unknown here, and waits for another worker`);
      if (state !== 'expired') {
        const delayMs = (unknownTasks.delayMs || 5000) * (0.9 + Math.random() / 5);
        error = `a worker does not know the task '${name}'`;
        await this.#nack(message, { status: 'retry', error, unhandled: true, delayMs }, lease);
        return undefined;
      }
      error = `no worker knows the task '${name}'`;
    }
    return await this.#deadLetter(name, message, lease, error);
  }

  async #deadLetter(name: unknown, message: Message, lease: HandlerContext, error: string): Promise<undefined> {
    const { log, onRun, jobLines } = this.#context;
    this.settling += 1;
    await this.#nack(message, { status: 'dlq', error }, lease);
    await this.#parents.notify(message, 'failed');
    this.settling -= 1;
    log('error', `${subjectOf(name, message)} was dead-lettered: ${error}`);
    jobLines?.add(typeof name === 'string' ? name : '', message, 'failed', 0);
    onRun(this, 'dead', error);
    return undefined;
  }

  /** Resolves true if the job is a dead letter now. Outlasts an outage for as long as the lease may. */
  async #nack(
    message: RunningJob['message'],
    { status, delayMs, ...rest }: Nack,
    lease: HandlerContext,
  ): Promise<boolean> {
    const { stopping, skipsDelays, log, onOutage } = this.#context;
    const isSkipped = skipsDelays && status !== 'dlq' && !rest.unhandled && !rest.suspend;
    const asked = isSkipped ? 0 : (delayMs ?? (status === 'retry' ? 0 : undefined));
    const context = { ...rest, delayMs: asked && Math.min(Math.round(asked), limits.dueDelayMsMax) };
    const waits = (error: LaneError): boolean => {
      if (error.retriable) onOutage(error);
      return error.retriable && !stopping.aborted && !lease.signal.aborted;
    };
    try {
      const ack = await throughOutage(() => this.#client.jobs.nack(message, status, context), waits);
      if (!ack.success)
        log(
          'warn',
          `the outcome of ${subjectOf(Object(message.data).task, message)} was not stored: it has lost its lease`,
        );
      return ack.success && (ack.dlq || status === 'dlq');
    } catch (error) {
      if (isLaneError(error) && error.status === 413 && rest.error && rest.error.length > shortErrorLength) {
        return await this.#nack(message, { status, ...context, error: rest.error.slice(0, shortErrorLength) }, lease);
      }
      log(
        'warn',
        `${subjectOf(Object(message.data).task, message)} runs again when its lease expires: ${describe(error)}`,
      );
      return false;
    }
  }
}
