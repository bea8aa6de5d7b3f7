/**
 * Ends the programs that running jobs have started, if the worker dies: they would go on beside the jobs' next runs. A second
 * process does that. It spares detached programs. Jobs in child processes have a process group instead.
 *
 * Node reports only programs that are started asynchronously. A worker that owns its process finds the others, and those whose
 * parent has ended, by a mark in the environment that they inherit. Inside an application, only the programs of jobs get a mark.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { existsSync, readFileSync } from 'node:fs';
import type { Socket } from 'node:net';
import { current } from '../steps/step-runner.ts';

const variable = '_LANEMQ_WORKER';

/** Acts on the last line of its input. Without /proc, it finds only the listed programs, and not their descendants. */
const program = `
const { readdirSync, readFileSync } = require('node:fs');
const attempt = (work) => { try { return work(); } catch {} };
const read = (pid, file) => attempt(() => readFileSync('/proc/' + pid + '/' + file, 'latin1')) ?? '';
const stat = (pid, field) => Number(read(pid, 'stat').split(') ').pop().split(' ')[field]);
const all = () => (attempt(() => readdirSync('/proc')) ?? []).map(Number).filter(Boolean);
let last = { pids: [], marks: [] };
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
    for (const pid of last.marks.length > 0 ? all() : [])
      if (stat(pid, 3) === last.session && last.marks.some((mark) => read(pid, 'environ').includes(mark))) kill(pid);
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

export class Reaper {
  readonly #isRunning: (job: object) => boolean;
  /** Each program with its job. */
  readonly #programs = new Map<ChildProcess, object>();
  readonly #session = ownSession();
  readonly #jobVariable = `_LANEMQ_JOB_${randomUUID().slice(0, 8)}`;
  readonly #jobMarks = new Map<object, string>();
  #mark: string | null = null;
  #process: ChildProcess | null = null;

  constructor(isRunning: (job: object) => boolean, ownsProcess: boolean) {
    this.#isRunning = isRunning;
    subscribe('child_process', this.#onProgram);
    if (this.#session === null) return;
    if (ownsProcess) this.#markProcess();
    else this.#markJobs();
  }

  #markProcess(): void {
    this.#mark = randomUUID();
    process.env[variable] = this.#mark;
    this.#send();
  }

  /** Node gives a program the inherited properties of `process.env` too, and only those can be getters. */
  #markJobs(): void {
    const get = (): string => {
      const job = current.getStore()?.job;
      if (job === undefined || !this.#isRunning(job)) return '';
      if (!this.#jobMarks.has(job)) {
        this.#jobMarks.set(job, randomUUID());
        this.#send();
      }
      return this.#jobMarks.get(job) as string;
    };
    // An application may have replaced `process.env` with a plain object.
    if (Object.getPrototypeOf(Object.getPrototypeOf(process.env) ?? process.env) === null)
      Object.setPrototypeOf(process.env, {});
    Object.defineProperty(Object.getPrototypeOf(process.env), this.#jobVariable, {
      get,
      enumerable: true,
      configurable: true,
    });
  }

  /** Forgets the programs of jobs that have ended. */
  update(): void {
    const size = this.#programs.size + this.#jobMarks.size;
    for (const [child, job] of this.#programs) if (!this.#isRunning(job)) this.#programs.delete(child);
    for (const job of this.#jobMarks.keys()) if (!this.#isRunning(job)) this.#jobMarks.delete(job);
    if (this.#programs.size + this.#jobMarks.size < size) this.#send();
  }

  /** The programs of a job that could not be stopped stay watched until this process exits. */
  close(hasRunningJobs: boolean): void {
    unsubscribe('child_process', this.#onProgram);
    this.update();
    if (hasRunningJobs) return;
    delete Object.getPrototypeOf(process.env)?.[this.#jobVariable];
    if (process.env[variable] === this.#mark) delete process.env[variable];
    this.#process?.kill('SIGKILL');
  }

  readonly #onProgram = (message: unknown): void => {
    const { process: child } = message as { readonly process: ChildProcess };
    const job = current.getStore()?.job;
    if (job === undefined || !this.#isRunning(job)) return;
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
    const marks = this.#mark === null ? [...this.#jobMarks.values()] : [this.#mark];
    this.#process?.stdin?.write(`${JSON.stringify({ pids, session: this.#session, marks })}\n`);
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
