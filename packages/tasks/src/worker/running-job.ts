/** The `Job` that a handler gets, in the worker or in a child process. */
import { createHash } from 'node:crypto';
import type { MessageHeaders } from '@lanemq/client';
import { entryName, limits } from '@lanemq/protocol';
import { JobLog } from '../steps/job-log.ts';
import type { Pause } from '../steps/job-run.ts';
import type { OutputSink } from '../steps/output-writer.ts';
import { heldLanes, laneHash } from '../steps/parents.ts';
import { StepRunner, type Suspension } from '../steps/step-runner.ts';
import type { App } from '../tasks/app.ts';
import { accountOf, addressOf, encodeId, type JobAddress } from '../tasks/job-format.ts';
import type { Job } from '../tasks/task.ts';

/** What a job needs from the holder of its lease. In a child process, it sends messages to the worker. */
export interface JobHost {
  /** Aborts when the job is cancelled or its lease is lost. */
  readonly signal: AbortSignal;
  readonly progress: (value: unknown) => unknown;
  /** The lease lasts at least this much longer. Default: unknown. */
  readonly leaseLeftMs?: number;
  /** Default: the job stores its output itself. */
  readonly output?: OutputSink;
  readonly onPause?: (pause: Pause) => void;
}

const noPauses: readonly Pause[] = [];

/** Signals are created only on demand, since one costs more than the rest of an empty job. */
export class RunningJob implements Job {
  readonly task: string;
  readonly message: Job['message'];
  failures = 0;
  retriesLeft = 0;
  caughtErrors: string | undefined;
  deadlineMs = Infinity;
  readonly startedAtMs = performance.now();
  /** Why and when the job was told to stop. */
  interruption: { readonly reason: unknown; readonly atMs: number } | null = null;
  onInterrupt: (() => void) | null = null;
  /** Called when the handler will never settle. */
  onSuspend: ((reason: Error) => void) | null = null;
  /** Null until the job uses steps. */
  steps: StepRunner | null = null;
  /** Set once the handler is suspended and its output is stored. */
  suspension: Suspension | null = null;
  hasEnded = false;
  /** Hooks may write output after the handler has ended. */
  isInHooks = false;
  /** A child process may have written to the log since the delivery. */
  hasRunInChild = false;
  resultBytesMax: number = limits.resultBytesMax;
  /** The longest pause of each scope that a step has asked for. The worker begins them if the run fails. */
  pauses: readonly Pause[] = noPauses;
  readonly #app: App;
  readonly #host: JobHost;
  #controller: AbortController | null = null;
  #isWatching = false;

  constructor(app: App, task: string, message: Job['message'], host: JobHost) {
    this.#app = app;
    this.task = task;
    this.message = message;
    this.#host = host;
  }

  get id(): string {
    return encodeId(addressOf(this.message));
  }

  get account(): string | null {
    return accountOf(this.message.partition);
  }

  get attempt(): number {
    return this.message.deliveryAttempt;
  }

  get headers(): MessageHeaders {
    return this.message.headers ?? {};
  }

  get progress(): (value: unknown) => void {
    return (value) => void this.#host.progress(value);
  }

  get step(): Job['step'] {
    return this.#runner().step.bind(this.steps) as Job['step'];
  }

  get sleep(): Job['sleep'] {
    return this.#runner().sleep.bind(this.steps) as Job['sleep'];
  }

  get waitFor(): Job['waitFor'] {
    return this.#runner().waitFor.bind(this.steps) as Job['waitFor'];
  }

  get gather(): Job['gather'] {
    return this.#runner().gather.bind(this.steps) as Job['gather'];
  }

  get write(): Job['write'] {
    return this.#runner().write.bind(this.steps);
  }

  get stepKey(): Job['stepKey'] {
    return (name) => createHash('sha256').update(`${this.message.id}:${name}`).digest('hex').slice(0, 32);
  }

  get signal(): AbortSignal {
    if (this.#controller === null) {
      this.watchLease();
      this.#controller = new AbortController();
      if (this.interruption !== null) this.#controller.abort(this.interruption.reason);
    }
    return this.#controller.signal;
  }

  /** True if the handler may have returned early because of an interruption. */
  get mayHaveStopped(): boolean {
    return this.interruption !== null && this.#controller !== null;
  }

  get leaseLeftMs(): number {
    return this.#host.leaseLeftMs ?? 0;
  }

  /** From now on, a cancellation or a lost lease interrupts the job. */
  watchLease(): void {
    if (this.#isWatching) return;
    this.#isWatching = true;
    const { signal } = this.#host;
    if (signal.aborted) this.interrupt(signal.reason);
    else signal.addEventListener('abort', () => this.interrupt(signal.reason));
  }

  /** Only one error ends the run, but a service that has refused a step still needs its pause. */
  notePause({ delayMs, message, pause }: Pause): void {
    if (this.pauses.some((each) => each.pause === pause && each.delayMs >= delayMs)) return;
    // A child process can send only a short message before it crashes.
    const longest = { delayMs, message: message.slice(0, limits.errorTextBytesMax), pause };
    this.pauses = [...this.pauses.filter((each) => each.pause !== pause), longest];
    this.#host.onPause?.(longest);
  }

  throwIfInterrupted(): void {
    if (this.interruption !== null) throw this.interruption.reason;
  }

  /** The operator's client waits for this entry before it cancels the old job. */
  async confirmCorrection(): Promise<void> {
    const name = entryName('checked', 'arguments');
    await new JobLog(this.#app.jobClient, this).append({ kind: 'checkpoint', name, value: null });
  }

  holdsLane(address: JobAddress): boolean {
    return !this.hasEnded && heldLanes(this.message).includes(laneHash(address));
  }

  needsApp(app: object): boolean {
    return app === this.#app && (!this.hasEnded || this.isInHooks);
  }

  /** Stores what is left of the run's steps and output. Undefined if there is nothing. */
  end(hasSucceeded: boolean): Promise<void> | undefined {
    const hasSteps = this.steps !== null;
    const runner = hasSteps || (hasSucceeded && this.message.hasLog) ? this.#runner() : null;
    this.hasEnded ||= !hasSteps;
    return runner?.end(hasSucceeded).finally(() => {
      this.hasEnded = true;
    });
  }

  suspend(reason: Error): void {
    this.onSuspend?.(reason);
    this.#controller?.abort(reason);
  }

  #runner(): StepRunner {
    if (this.steps !== null) return this.steps;
    this.steps = new StepRunner(this.#app, this, this.#host.output);
    if (this.hasEnded) void this.steps.end(false);
    return this.steps;
  }

  interrupt(reason: unknown): void {
    if (this.interruption !== null) return;
    this.interruption = { reason, atMs: performance.now() };
    this.#controller?.abort(reason);
    this.onInterrupt?.();
  }
}
