/**
 * Ends the programs that running jobs have started, if the worker dies: they would go on beside the jobs' next runs. A second
 * process does that. It spares detached programs. Jobs in child processes have a process group instead.
 *
 * Node reports only programs that are started asynchronously. The others, and those whose parent has ended, are found by a mark
 * in the environment that they inherit. In an application that embeds the worker, only the programs of jobs get the mark.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { existsSync, readFileSync } from 'node:fs';
import type { Socket } from 'node:net';
import { current } from '../steps/step-runner.ts';

/** Acts on the last line of its input. Without /proc, it finds only the listed programs, and not their descendants. */
const program = `
const { readdirSync, readFileSync } = require('node:fs');
const attempt = (work) => { try { return work(); } catch {} };
const read = (pid, file) => attempt(() => readFileSync('/proc/' + pid + '/' + file, 'latin1')) ?? '';
const stat = (pid, field) => Number(read(pid, 'stat').split(') ').pop().split(' ')[field]);
const all = () => (attempt(() => readdirSync('/proc')) ?? []).map(Number).filter(Boolean);
let last = { pids: [] };
function kill(pid) {
  const isDetached = last.session === null ? attempt(() => process.kill(-pid, 0)) : stat(pid, 3) !== last.session;
  if (isDetached) return;
  attempt(() => process.kill(pid, 'SIGSTOP'));
  for (const other of all()) if (stat(other, 1) === pid) kill(other);
  attempt(() => process.kill(pid, 'SIGKILL'));
}
process.on('SIGTERM', () => {});
require('node:readline').createInterface({ input: process.stdin })
  .on('line', (line) => { last = JSON.parse(line); })
  .on('close', () => {
    last.pids.forEach(kill);
    for (const pid of last.mark ? all() : [])
      if (stat(pid, 3) === last.session && read(pid, 'environ').includes(last.mark)) kill(pid);
  });`;
/** An idle shell needs far less memory than Node. */
const shell = ['/bin/sh', '-c', `trap '' TERM; while read -r line; do last=$line; done; echo "$last" | "$@"`, 'lanemq'];

/** Null without /proc. */
function ownSession(): number | null {
  try {
    return Number(readFileSync('/proc/self/stat', 'utf8').split(') ').at(-1)?.split(' ')[3]);
  } catch {
    return null;
  }
}

/** Makes one of Node's internal `spawn` methods add to the environment. Returns a function that undoes that. */
function addVariables(target: object, pairs: () => string[]): () => void {
  const start = Reflect.get(target, 'spawn');
  const wrapper = (options: { envPairs?: string[] }): unknown => {
    options.envPairs?.push(...pairs());
    return start.call(target, options);
  };
  Reflect.set(target, 'spawn', wrapper);
  return () => {
    if (Reflect.get(target, 'spawn') === wrapper) Reflect.set(target, 'spawn', start);
  };
}

/** Every synchronous start passes through this object, however its function was imported. Null if Node withholds it. */
function syncBinding(): object | null {
  const { noDeprecation } = process;
  try {
    // Under --pending-deprecation, the application would get a warning that it cannot act on.
    Reflect.set(process, 'noDeprecation', true);
    return Reflect.get(process, 'binding')('spawn_sync');
  } catch {
    return null;
  } finally {
    Reflect.set(process, 'noDeprecation', noDeprecation);
  }
}

export class Reaper {
  readonly #isRunning: (job: object) => boolean;
  /** Each program with its job. */
  readonly #programs = new Map<ChildProcess, object>();
  readonly #session = ownSession();
  readonly #ownsProcess: boolean;
  /** The name of a variable, since a process can have several workers. */
  readonly #mark = `_LANEMQ_WORKER_${randomUUID().replaceAll('-', '')}`;
  readonly #stopMarking: (() => void) | undefined;
  #process: ChildProcess | null = null;

  constructor(isRunning: (job: object) => boolean, ownsProcess: boolean) {
    this.#isRunning = isRunning;
    subscribe('child_process', this.#onProgram);
    this.#ownsProcess = ownsProcess;
    if (this.#session === null) return;
    if (ownsProcess) process.env[this.#mark] = '1';
    else this.#stopMarking = addVariables(syncBinding() ?? {}, this.#marks);
    this.#send();
  }

  /** Forgets the programs of jobs that have ended. */
  update(): void {
    const { size } = this.#programs;
    for (const [child, job] of this.#programs) if (!this.#isRunning(job)) this.#programs.delete(child);
    if (this.#programs.size < size) this.#send();
  }

  /** The programs of a job that could not be stopped stay watched until this process exits. */
  close(hasRunningJobs: boolean): void {
    unsubscribe('child_process', this.#onProgram);
    this.update();
    if (hasRunningJobs) return;
    delete process.env[this.#mark];
    this.#stopMarking?.();
    this.#process?.kill('SIGKILL');
  }

  #currentJob(): object | null {
    const job = current.getStore()?.job;
    return job !== undefined && this.#isRunning(job) ? job : null;
  }

  readonly #marks = (): string[] => (this.#currentJob() === null ? [] : [`${this.#mark}=1`]);

  readonly #onProgram = (message: unknown): void => {
    const { process: child } = message as { readonly process: ChildProcess };
    const job = this.#currentJob();
    if (job === null) return;
    // Node reports a program just before it calls its `spawn`.
    if (!this.#ownsProcess) addVariables(child, this.#marks);
    child.once('spawn', () => {
      this.#programs.set(child, job);
      this.#send();
    });
    child.once('exit', () => {
      if (this.#programs.delete(child)) this.#send();
    });
  };

  #send(): void {
    this.#process ??= this.#start();
    const pids = [...this.#programs.keys()].map(({ pid }) => pid);
    this.#process?.stdin?.write(`${JSON.stringify({ pids, session: this.#session, mark: this.#mark })}\n`);
  }

  #start(): ChildProcess | null {
    const env = { ...process.env, NODE_OPTIONS: '' };
    // The reaper is no program of the job in whose context it starts.
    unsubscribe('child_process', this.#onProgram);
    try {
      const [file, ...args] = [...(existsSync(shell[0]) ? shell : []), process.execPath, '--eval', program];
      const reaper = spawn(file, args, {
        cwd: '/',
        env,
        detached: true,
        stdio: ['pipe', 'ignore', 'ignore'],
      });
      reaper.on('error', () => {}).unref();
      (reaper.stdin as Socket).on('error', () => {}).unref();
      return reaper;
    } catch {
      // The system is out of processes or memory. The next change tries again.
      return null;
    } finally {
      subscribe('child_process', this.#onProgram);
    }
  }
}
