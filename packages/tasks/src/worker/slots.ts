/**
 * Divides a worker's slots among its queues. Each queue has a consumer that can fill them all, so a job may have to wait
 * for one. The queue that occupies the fewest goes first: with plain turns, the slowest jobs would end up in every slot.
 */
import { startTimer } from '../values/time.ts';

/** After this time, a job goes back to the broker for other workers. */
const jobWaitMs = 1000;
/** Below the time after which the client warns of a handler. */
const turnWaitMs = 30_000;
/** Time for the pop of a queue whose turn has come. */
const reservationMs = 1000;

type Waiter = (hasSlot: boolean) => void;

export interface Share {
  /** Including the reserved slots. */
  used: number;
  readonly reservations: ReturnType<typeof setTimeout>[];
  readonly jobs: Set<Waiter>;
  /** Handlers whose jobs were returned. While they wait, their consumer pops no others. */
  readonly turns: Set<Waiter>;
}

function dismiss(waiters: ReadonlySet<Waiter>): void {
  for (const waiter of waiters) waiter(false);
}

export class Slots {
  readonly #stopping: AbortSignal;
  /** The one that was least recently given a slot comes first. */
  readonly #shares = new Set<Share>();
  #free: number;
  #waiters = 0;

  constructor(count: number, stopping: AbortSignal) {
    this.#free = count;
    this.#stopping = stopping;
    stopping.addEventListener('abort', () => {
      for (const { reservations, jobs, turns } of this.#shares) {
        for (const timer of reservations.splice(0)) clearTimeout(timer);
        for (const waiters of [jobs, turns]) dismiss(waiters);
      }
    });
  }

  addQueue(): Share {
    const share: Share = { used: 0, reservations: [], jobs: new Set(), turns: new Set() };
    this.#shares.add(share);
    return share;
  }

  /** False if no slot is free. */
  take(share: Share): boolean {
    if (share.reservations.length > 0) clearTimeout(share.reservations.shift());
    else if (this.#free === 0) return false;
    else {
      this.#free -= 1;
      share.used += 1;
    }
    return true;
  }

  /** Resolves false if the job has got no slot, and must be returned. */
  wait(share: Share): Promise<boolean> {
    return this.#waitIn(share.jobs, jobWaitMs);
  }

  /** Resolves when the queue should pop again, usually because a slot is reserved for it. */
  async waitForTurn(share: Share): Promise<void> {
    if (this.#free > 0 || !(await this.#waitIn(share.turns, turnWaitMs))) return;
    const expire = (): void => {
      share.reservations.shift();
      // Other workers have taken the queue's jobs.
      dismiss(share.turns);
      this.release(share);
    };
    share.reservations.push(startTimer(expire, reservationMs));
  }

  release(share: Share): void {
    share.used -= 1;
    if (this.#waiters === 0) {
      this.#free += 1;
      return;
    }
    const waiting = [...this.#shares].filter(({ jobs, turns }) => jobs.size + turns.size > 0);
    const next = waiting.reduce((best, each) => (each.used < best.used ? each : best));
    this.#shares.delete(next);
    this.#shares.add(next);
    next.used += 1;
    const [waiter] = next.jobs.size > 0 ? next.jobs : next.turns;
    waiter(true);
  }

  #waitIn(waiters: Set<Waiter>, limitMs: number): Promise<boolean> {
    if (this.#stopping.aborted) return Promise.resolve(false);
    return new Promise((resolve) => {
      const waiter: Waiter = (hasSlot) => {
        clearTimeout(timer);
        waiters.delete(waiter);
        this.#waiters -= 1;
        resolve(hasSlot);
      };
      const timer = startTimer(() => waiter(false), limitMs);
      waiters.add(waiter);
      this.#waiters += 1;
    });
  }
}
