/** Runs jobs in child processes, which can be killed. A child is started on demand and reused, a job at a time. */

import { type ChildProcess, spawn } from 'node:child_process';
import { createInterface } from 'node:readline';
import type { Readable } from 'node:stream';
import { parseJson, stringifyJson } from '@lanemq/protocol';
import { JobLog } from '../steps/job-log.ts';
import type { Pause } from '../steps/job-run.ts';
import { type OutputSink, OutputWriter } from '../steps/output-writer.ts';
import type { App, Connection } from '../tasks/app.ts';
import { ChildProcessError } from '../tasks/errors.ts';
import { applyOutputCall, type OutputReply, outputFd } from './child-output.ts';
import { machineMs } from './machine-clock.ts';
import { programPath } from './program-path.ts';
import type { Outcome } from './run.ts';
import type { RunningJob } from './running-job.ts';

export type ChildRequest =
  | { readonly type: 'ping' }
  | OutputReply
  | {
      readonly type: 'load';
      readonly module: string;
      /** The queue and name of each task that the child must have. */
      readonly tasks: readonly (readonly [string, string])[];
      readonly testConnection: Connection | null;
    }
  | {
      readonly type: 'run';
      readonly task: string;
      /** As JSON, since Node cannot send a `bigint`. */
      readonly message: string;
      /** By `machineMs`. */
      readonly leaseEndMs: number;
      readonly resultBytesMax: number;
      readonly failures: number;
      readonly retriesLeft: number;
      readonly traceHeaders: Record<string, string>;
    };

export type ChildEvent =
  | { readonly type: 'ready' }
  | { readonly type: 'error'; readonly error: string }
  | { readonly type: 'progress'; readonly json: string }
  | { readonly type: 'pause'; readonly pause: Pause }
  | {
      readonly type: 'outcome';
      readonly outcome: Outcome;
      readonly rssBytes: number;
      /** The job may run again, and programs are still running. */
      readonly mustEnd: boolean;
    };

export interface ProcessSettings {
  readonly module: string;
  readonly tasks: readonly (readonly [string, string])[];
  readonly maxTasks: number;
  readonly maxMemoryBytes: number;
}

export type ExitReason = 'max_tasks' | 'max_memory' | 'crashed' | 'killed';

const startMsMax = 60_000;
const pingMsMax = 5000;
const exitMsMax = 2000;

export class Child {
  /** Resolves with a description of the exit. */
  readonly exited: Promise<string>;
  jobs = 0;
  /** Why the process is ending; null while it should live. */
  reason: ExitReason | 'stopped' | null = null;
  /** Gives the writer of the running job's output. */
  output: (() => Promise<OutputSink>) | null = null;
  readonly #process: ChildProcess;
  #replies: Promise<unknown> = Promise.resolve();
  #onEvent: (event: ChildEvent) => void = () => {};
  #onExit: (how: string) => void = () => {};

  constructor() {
    const args = [...inheritedFlags(process.execArgv), programPath('./child.js'), String(process.pid)];
    // In its own process group, the child misses a terminal's Ctrl-C, and is killed with the programs that it starts.
    const detached = process.platform !== 'win32';
    // With `fork`, Turbopack would try to bundle the program, and fail the build of any Next.js application with a worker.
    const child = spawn(process.execPath, args, { detached, stdio: ['ignore', 1, 2, 'ipc', 'pipe'] });
    this.#process = child;
    // A process that could not be started may have no pipes.
    const input = child.stdio?.[outputFd] as Readable | undefined;
    if (input)
      createInterface({ input })
        .on('line', (line) => this.#onOutput(line))
        .on('error', () => {});
    child.on('message', (message: { readonly lanemq?: ChildEvent } | null) => {
      if (message?.lanemq !== undefined) this.#onEvent(message.lanemq);
      // Under `node --watch`, the child reports the files that it imports.
      else if (Object.keys(Object(message))[0]?.startsWith('watch:')) process.send?.(message);
    });
    this.exited = new Promise<string>((resolve) => {
      child.on('error', ({ message }) => child.pid === undefined && resolve(`could not be started: ${message}`));
      child.once('exit', (code, signal) => {
        this.#killGroup();
        resolve(signal === null ? `exited with code ${code}` : `was killed by signal ${signal}`);
      });
    });
    void this.exited.then((how) => this.#onExit(how));
  }

  /** Resolves with the child's reply. Rejects with a ChildProcessError, but only once the process has ended. */
  ask(request: ChildRequest, job?: RunningJob): Promise<ChildEvent> {
    return new Promise((resolve, reject) => {
      this.#onEvent = (event) => {
        if (event.type === 'progress') job?.progress(parseJson(event.json));
        else if (event.type === 'pause') job?.notePause(event.pause);
        else if (this.reason === null) resolve(event);
      };
      this.#onExit = (how) => reject(new ChildProcessError(`the task's process ${how}`));
      this.#process.send?.(request, () => {});
    });
  }

  /** False if the child has crashed or frozen since its last job, or has had an uncaught error. It has then ended. */
  async responds(): Promise<boolean> {
    const timer = setTimeout(() => this.kill(), pingMsMax);
    const reply = await this.ask({ type: 'ping' }).catch(() => null);
    clearTimeout(timer);
    return reply !== null;
  }

  kill(reason: ExitReason | 'stopped' = 'killed'): void {
    this.reason ??= reason;
    if (this.#process.kill('SIGKILL')) this.#killGroup();
  }

  /** Gives the child time for its exit handlers. */
  retire(reason: ExitReason | 'stopped'): void {
    this.reason ??= reason;
    if (this.#process.connected) this.#process.disconnect();
    const timer = setTimeout(() => this.kill(), exitMsMax);
    void this.exited.then(() => clearTimeout(timer));
  }

  #onOutput(line: string): void {
    if (this.output === null) return;
    const applied = applyOutputCall(line, this.output);
    this.#replies = this.#replies.then(() => applied).then((reply) => reply && this.#process.send(reply, () => {}));
  }

  #killGroup(): void {
    try {
      process.kill(-(this.#process.pid as number), 'SIGKILL');
    } catch {
      // The group is empty, or the system has none.
    }
  }
}

/** Node's flags carry TypeScript loaders over. Those that name the program or start a debugger are the worker's alone. */
function inheritedFlags(execArgv: readonly string[]): string[] {
  let isKept = true;
  return execArgv.filter((word) => {
    // Any other word is the value of the flag before it.
    if (word.startsWith('-'))
      isKept = !/^(-e|-p|-pe|--eval|--print|--input[-_]type|--debug[-_]port|--inspect[\w-]*)(=|$)/.test(word);
    return isKept;
  });
}

export class ProcessPool {
  readonly #app: App;
  readonly #settings: ProcessSettings;
  readonly #onExit: (reason: ExitReason) => void;
  readonly #children = new Set<Child>();
  /** Children that a job is waiting for, because they are starting or being pinged. */
  readonly #awaited = new Set<Child>();
  #idle: Child[] = [];
  #isStopping = false;

  constructor(app: App, settings: ProcessSettings, onExit: (reason: ExitReason) => void) {
    this.#app = app;
    this.#settings = settings;
    this.#onExit = onExit;
  }

  /** An idle child, or a new one that has loaded the tasks. Rejects if that fails. */
  async acquire(): Promise<Child> {
    for (let idle = this.#idle.pop(); idle !== undefined; idle = this.#idle.pop()) {
      if (await this.#waitFor(idle, idle.responds())) return idle;
    }
    if (this.#isStopping) throw new ChildProcessError('the worker has stopped');
    const child = new Child();
    this.#children.add(child);
    void child.exited.then(() => {
      this.#children.delete(child);
      this.#idle = this.#idle.filter((each) => each !== child);
      if (child.reason !== 'stopped') this.#onExit(child.reason ?? 'crashed');
    });
    const { module, tasks } = this.#settings;
    const timer = setTimeout(() => child.kill(), startMsMax);
    const loaded = child.ask({ type: 'load', module, tasks, testConnection: this.#app.testConnection });
    const event = await this.#waitFor(child, loaded).finally(() => clearTimeout(timer));
    if (event.type !== 'error') return child;
    child.kill('crashed');
    throw new ChildProcessError(`the task's process could not load its tasks: ${event.error}`);
  }

  #waitFor<T>(child: Child, reply: Promise<T>): Promise<T> {
    this.#awaited.add(child);
    return reply.finally(() => this.#awaited.delete(child));
  }

  /** Fails the pending calls of `acquire`, so that their jobs are returned before the grace time ends. */
  stopAcquiring(): void {
    this.#isStopping = true;
    for (const child of [...this.#awaited, ...this.#idle.splice(0)]) child.retire('stopped');
  }

  release(child: Child, rssBytes = 0): void {
    if (child.jobs >= this.#settings.maxTasks) child.retire('max_tasks');
    else if (rssBytes > this.#settings.maxMemoryBytes) child.retire('max_memory');
    else this.#idle.push(child);
  }

  /** Rejects with a ChildProcessError if the child crashes, or is killed because the job is interrupted. */
  async run(child: Child, job: RunningJob): Promise<Outcome> {
    const message = stringifyJson({ ...job.message, queue: job.message.queue }) as string;
    const log = new JobLog(this.#app.jobClient, job);
    let writer: Promise<OutputSink> | undefined;
    child.output = () => (writer ??= log.load().then(() => new OutputWriter(log)));
    const reply = child.ask(
      {
        type: 'run',
        task: job.task,
        message,
        leaseEndMs: machineMs() + job.leaseLeftMs,
        resultBytesMax: job.resultBytesMax,
        failures: job.failures,
        retriesLeft: job.retriesLeft,
        traceHeaders: this.#app.traceHeaders(),
      },
      job,
    );
    job.onInterrupt = () => child.kill();
    job.watchLease();
    const event = await reply.catch(async (error: unknown) => {
      child.kill('crashed');
      child.output = null;
      await writer?.then((output) => output.flush()).catch(() => {});
      throw error;
    });
    job.onInterrupt = null;
    child.output = null;
    child.jobs += 1;
    if (event.type !== 'outcome') {
      child.kill('crashed');
      throw new ChildProcessError(`the task's process failed: ${event.type === 'error' ? event.error : event.type}`);
    }
    if (event.mustEnd) {
      // Other jobs may share such a program, so the child cannot go on without it. The ack waits, as the retry must.
      child.retire('killed');
      await child.exited;
    } else this.release(child, event.rssBytes);
    return event.outcome;
  }

  /** Ends all children: the idle ones with time for their exit handlers, and the others at once. */
  async close(): Promise<void> {
    for (const child of this.#children) {
      if (this.#idle.includes(child)) child.retire('stopped');
      else if (child.reason === null) child.kill('stopped');
    }
    this.#idle = [];
    await Promise.all([...this.#children].map(({ exited }) => exited));
  }
}
