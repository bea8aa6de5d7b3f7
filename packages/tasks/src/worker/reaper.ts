/**
 * Ends the programs that running jobs have started, if the worker dies: they would go on beside the jobs' next runs. A second
 * process does that, and is started with the first such program. Jobs in child processes have a process group instead.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import type { Socket } from 'node:net';
import { current } from '../steps/step-runner.ts';

/** Each line of its input lists process IDs. At the end of the input, it kills the last list, and on Linux their descendants. */
const program = `
const { readdirSync, readFileSync } = require('node:fs');
const attempt = (work) => { try { return work(); } catch {} };
const parentOf = (pid) => attempt(() => Number(readFileSync('/proc/' + pid + '/stat', 'utf8').split(') ').pop().split(' ')[1]));
function kill(pid) {
  attempt(() => process.kill(pid, 'SIGSTOP'));
  for (const other of attempt(() => readdirSync('/proc')) ?? []) if (parentOf(other) === pid) kill(Number(other));
  attempt(() => process.kill(pid, 'SIGKILL'));
}
let pids = [];
process.on('SIGTERM', () => {});
require('node:readline').createInterface({ input: process.stdin })
  .on('line', (line) => { pids = JSON.parse(line); })
  .on('close', () => pids.forEach(kill));`;

export class Reaper {
  readonly #isRunning: (job: object) => boolean;
  /** Each program with its job. */
  readonly #programs = new Map<ChildProcess, object>();
  #input: Socket | null = null;

  constructor(isRunning: (job: object) => boolean) {
    this.#isRunning = isRunning;
    subscribe('child_process', this.#onProgram);
  }

  /** Spares the programs of jobs that have ended, such as a server that is meant to stay. */
  update(): void {
    const { size } = this.#programs;
    for (const [child, job] of this.#programs) if (!this.#isRunning(job)) this.#programs.delete(child);
    if (this.#programs.size < size) this.#send();
  }

  /** The programs of a job that could not be stopped stay watched until this process exits. */
  close(): void {
    unsubscribe('child_process', this.#onProgram);
    this.update();
    if (this.#programs.size === 0) this.#input?.end();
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
    this.#input ??= this.#start();
    this.#input?.write(`${JSON.stringify([...this.#programs.keys()].map(({ pid }) => pid))}\n`);
  }

  #start(): Socket | null {
    const env = { ...process.env, NODE_OPTIONS: '' };
    // The reaper is no program of the job in whose context it starts.
    unsubscribe('child_process', this.#onProgram);
    try {
      const reaper = spawn(process.execPath, ['--eval', program], {
        env,
        detached: true,
        stdio: ['pipe', 'ignore', 'ignore'],
      });
      reaper.on('error', () => {}).unref();
      return (reaper.stdin as Socket).on('error', () => {}).unref();
    } catch {
      // The system is out of processes or memory. The next change tries again.
      return null;
    } finally {
      subscribe('child_process', this.#onProgram);
    }
  }
}
