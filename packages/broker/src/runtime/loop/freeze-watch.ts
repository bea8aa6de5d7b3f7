/** Notices that the process was frozen while leases ran, as by SIGSTOP or a paused virtual machine: its timer is then late. */
import type { Session } from './session.ts';

const intervalMs = 500;
/** A longer time since the last tick or turn counts as an outage. */
const gapUsMax = 1_500_000;

export class FreezeWatch {
  readonly #session: Session;
  #tickUs = 0;
  #reportedUs: number | null = null;
  /** Null = no timer is armed. */
  #cancel: (() => void) | null = null;

  constructor(session: Session) {
    this.#session = session;
  }

  /** Arms the timer if there are leases. Call it after each turn. */
  watch(nowUs: number): void {
    const { schedule, host } = this.#session;
    // At the next deadline a turn runs, and calls this again.
    if (this.#cancel !== null || schedule.leasedCount === 0 || schedule.deadlines.minKey <= nowUs) return;
    this.#tickUs = nowUs;
    this.#cancel = host.scheduler.after(intervalMs, () => this.#tick());
  }

  /** Reports a freeze that has just ended, and may have been too short for the timer. */
  report(sinceUs: number): void {
    // Turns do run if the thread pool wrote the entry after all. The leases that they saw expire must stay expired.
    this.#reportedUs = Math.max(sinceUs, this.#tickUs);
    this.#session.turns.request();
  }

  /** The start of a freeze that has just ended, once; otherwise null. */
  takeFreeze(nowUs: number): number | null {
    const sinceUs = this.#isLate(nowUs) ? this.#tickUs : this.#reportedUs;
    if (sinceUs !== null) {
      this.#reportedUs = null;
      this.stop();
      return sinceUs;
    }
    // This turn may treat leases as expired, so no later one may revive them for a gap that lies before it.
    this.#tickUs = nowUs;
    return null;
  }

  stop(): void {
    this.#cancel?.();
    this.#cancel = null;
  }

  #isLate(nowUs: number): boolean {
    return this.#cancel !== null && nowUs - this.#tickUs > gapUsMax;
  }

  #tick(): void {
    const nowUs = this.#session.host.clock.nowUs();
    if (this.#isLate(nowUs)) this.#session.turns.request();
    else {
      this.#cancel = null;
      this.watch(nowUs);
    }
  }
}
