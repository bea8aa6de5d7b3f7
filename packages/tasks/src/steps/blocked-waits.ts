/**
 * The waits of a run that are not over, and the decision to suspend it. A wait that the handler is sure to await suspends the
 * job until its end. In doubt, the job goes on for a while, and is then suspended briefly.
 */
import { limits } from '@lanemq/protocol';
import { startTimer } from '../values/time.ts';
import type { AwaitProbe } from './await-probe.ts';
import { type Endings, setImmediate } from './endings.ts';
import { GraceClock, graceMs } from './grace-clock.ts';
import type { JobLog } from './job-log.ts';
import { listWaits, type Wait } from './waits.ts';
import type { WatchedWait } from './watched-promise.ts';

export interface Suspension {
  readonly waits: readonly Wait[];
  readonly waitsFor: readonly object[];
  readonly delayMs: number;
  /** Replaces `delayMs` in `drain`. */
  readonly drainDelayMs: number;
  readonly untilEvents: number | undefined;
}

export interface WaitCall {
  readonly promise: WatchedWait;
  readonly probe: AwaitProbe;
}

interface Run {
  /** Shortly before it times out, by `performance.now`. */
  readonly deadlineMs: number;
  readonly isSuspect: boolean;
  /** The handler is running, and each call in progress is a blocked wait. */
  isIdle(): boolean;
  suspend(suspension: Suspension, name: string): void;
}

const watchMs = 500;
/** A few jobs that are only briefly suspended would take turns, and `drain` would never find them all waiting. */
const drainDoubtMs = 3_600_000;

/** Both grow with the time for which the job has stored nothing, so slow work ends at last, and a real wait takes few runs. */
const doubtfulRunMs = (stalledMs: number): number => Math.max(graceMs, 4000 * Math.sqrt(stalledMs / 1000));
const doubtfulDelayMs = (stalledMs: number): number => Math.max(5000, Math.ceil(2 * stalledMs));

export class BlockedWaits {
  /** Every wait that the run has called, by name. */
  readonly calls = new Map<string, WaitCall>();
  readonly #log: JobLog;
  readonly #endings: Endings;
  readonly #run: Run;
  /** Each with the function that resumes its call. */
  readonly #waits = new Map<Wait, () => void>();
  readonly #clock = new GraceClock();
  #cleanupUntilMs = 0;
  #doubtUntilMs: number | undefined;
  #watch: ReturnType<typeof setTimeout> | undefined;
  #isCheckScheduled = false;

  constructor(log: JobLog, endings: Endings, run: Run) {
    this.#log = log;
    this.#endings = endings;
    this.#run = run;
  }

  get size(): number {
    return this.#waits.size;
  }

  /** Calls `onResume` if the wait may have ended in this run. */
  add(wait: Wait, signal: AbortSignal | undefined, onResume: () => void): void {
    const resume = (): void => {
      signal?.removeEventListener('abort', resume);
      if (this.#waits.delete(wait)) onResume();
    };
    signal?.addEventListener('abort', resume);
    this.#waits.set(wait, resume);
  }

  noteProgress(): void {
    this.#doubtUntilMs = undefined;
  }

  /** The error of a step that is still on its way cannot be told from one that the task has caught, so its time is limited. */
  allowCleanup(): void {
    this.#cleanupUntilMs = this.#clock.now() + graceMs;
  }

  close(): void {
    this.#waits.clear();
    clearTimeout(this.#watch);
  }

  /** The code after a call gets its turn first, and may start another. */
  scheduleCheck(): void {
    if (this.#waits.size === 0 || this.#isCheckScheduled) return;
    this.#isCheckScheduled = true;
    setImmediate(() => void this.#check());
  }

  async #check(): Promise<void> {
    this.#isCheckScheduled = false;
    const maySuspend = this.#clock.now() >= this.#cleanupUntilMs && this.#run.isIdle();
    const used = maySuspend
      ? [...this.#waits.keys()].filter(({ name }) => this.calls.get(name)?.promise.mayBeAwaited)
      : [];
    if (used.length > 0 && !this.#endings.expectsCall()) {
      if (await this.#isAwaited(used)) return this.#suspend(used, Infinity);
      // After two crashes, the children may be suspects too, and the worker gets none until this run has ended.
      if (this.#run.isSuspect && used.some(({ kind }) => kind === 'children'))
        return this.#suspend(used, doubtfulDelayMs(0));
      if (this.#hasDoubtExpired()) return this.#suspend(used, doubtfulDelayMs(this.#log.stalledMs));
    }
    if (this.#waits.size === 0) return;
    const leftMs = Math.ceil(this.#run.deadlineMs - performance.now());
    this.#watch ??= startTimer(
      () => void this.#resume(),
      Math.min(watchMs, this.#delayMs(), leftMs > 0 ? leftMs : watchMs),
    );
  }

  async #isAwaited(waits: readonly Wait[]): Promise<boolean> {
    for (const { name } of waits) if (await this.calls.get(name)?.probe.reachesHandler()) return true;
    return false;
  }

  #hasDoubtExpired(): boolean {
    this.#doubtUntilMs ??= this.#clock.now() + doubtfulRunMs(this.#log.stalledMs);
    return this.#clock.now() >= this.#doubtUntilMs || performance.now() >= this.#run.deadlineMs;
  }

  /** Resumes the waits that end while the job is running, since it may need one of them to finish. */
  async #resume(): Promise<void> {
    if ([...this.#waits.keys()].some(({ kind }) => kind !== 'sleep')) await this.#log.refresh().catch(() => {});
    for (const [wait, resume] of this.#waits) {
      const isOver = this.#log.nowMs >= wait.endMs || this.#log.events >= (wait.untilEvents ?? Infinity);
      if (isOver || this.#log.isInterrupted) resume();
    }
    this.#watch = undefined;
    this.scheduleCheck();
  }

  /** Until the first wait ends. */
  #delayMs(): number {
    const endMs = [...this.#waits.keys()].reduce((first, wait) => Math.min(first, wait.endMs), Infinity);
    return Math.min(limits.dueDelayMsMax, Math.max(0, Math.ceil(endMs - this.#log.nowMs)));
  }

  #suspend(used: readonly Wait[], delayMsMax: number): void {
    const waits = [...this.#waits.keys()];
    const delayMs = Math.min(delayMsMax, this.#delayMs());
    const drainDelayMs = Math.min(delayMsMax + drainDoubtMs, this.#delayMs());
    const [untilEvents] = waits.flatMap((wait) => wait.untilEvents ?? []).sort((a, b) => a - b);
    this.#run.suspend(
      { waits, waitsFor: listWaits(this.#log, used), delayMs, drainDelayMs, untilEvents },
      used[0].name,
    );
  }
}
