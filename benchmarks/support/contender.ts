/** A system that does the same work as others in the same run, in turns with them. */
import { execFile } from 'node:child_process';
import { setTimeout as delay } from 'node:timers/promises';
import { promisify } from 'node:util';
import type { Latency } from './latency.ts';
import { processUsage, writtenBytes } from './process-usage.ts';

export interface RoundWork {
  readonly messages: number;
  /** Seconds until all messages were stored. */
  readonly pushSeconds: number;
  /** Of requests that store 100 messages; null = the load does not tell. */
  readonly latency: Latency | null;
}

export interface Contender {
  readonly name: string;
  /** Its processes, in groups that have a figure each. */
  readonly processes: Readonly<Record<string, readonly number[]>>;
  /** True if its processes stay busy without a load, so that there is no rest to wait for after a round. */
  readonly isRestless?: boolean;
  /** Stores messages, then consumes and acknowledges them all. */
  round(): Promise<RoundWork>;
  end(): Promise<void>;
}

/** After a round, processes may write what they gathered, build an index, or reserve room on the disk. */
const rest = {
  /** A process that used less than this share of a core for that long has done it. */
  coresMax: 0.05,
  lookMs: 2000,
  /** Longest wait. */
  endMs: 60_000,
} as const;

/** What a contender used in its rounds. */
export class ContenderFigures {
  readonly contender: Contender;
  readonly #cpuUs = new Map<string, number>();
  #writtenBytes = 0;
  #messages = 0;
  #pushSeconds = 0;
  #latencies: RoundWork['latency'][] = [];

  constructor(contender: Contender) {
    this.contender = contender;
  }

  /** Runs a round; `counts` = false for one that only warms up. */
  async round(counts: boolean): Promise<void> {
    const groups = Object.entries(this.contender.processes);
    const before = groups.map(([, pids]) => cpuUs(pids));
    const bytesBefore = this.#bytesSoFar();
    const { messages, pushSeconds, latency } = await this.contender.round();
    await this.#rest();
    // Pages left dirty would be flushed in another contender's turn, and would not count when the next round writes to them.
    await promisify(execFile)('sync');
    if (!counts) return;
    this.#writtenBytes += this.#bytesSoFar() - bytesBefore;
    for (const [i, [name, pids]] of groups.entries())
      this.#cpuUs.set(name, (this.#cpuUs.get(name) ?? 0) + cpuUs(pids) - before[i]);
    this.#messages += messages;
    this.#pushSeconds += pushSeconds;
    this.#latencies.push(latency);
  }

  #bytesSoFar(): number {
    const pids = Object.values(this.contender.processes).flat();
    return pids.reduce((sum, pid) => sum + writtenBytes(pid), 0);
  }

  async #rest(): Promise<void> {
    const pids = Object.values(this.contender.processes).flat();
    for (const endMs = performance.now() + rest.endMs; performance.now() < endMs;) {
      const before = pids.map((pid) => processUsage(pid).cpuUs);
      await delay(rest.lookMs);
      const isBusy = (pid: number, i: number): boolean =>
        processUsage(pid).cpuUs - before[i] > rest.coresMax * rest.lookMs * 1000;
      if (this.contender.isRestless || !pids.some(isBusy)) return;
    }
  }

  /** CPU time of each group of processes, in microseconds per message. */
  get cpuPerMessage(): ReadonlyMap<string, number> {
    return new Map([...this.#cpuUs].map(([name, us]) => [name, us / this.#messages]));
  }

  /** Of all its processes together. */
  get writtenBytesPerMessage(): number {
    return this.#writtenBytes / this.#messages;
  }

  get pushedPerSecond(): number {
    return this.#messages / this.#pushSeconds;
  }

  /** Mean over the rounds of a percentile of each, in milliseconds; null = not measured. */
  pushMs(percentile: 'p50Ms' | 'p99Ms'): number | null {
    const found = this.#latencies.map((latency) => latency?.figures()?.[percentile] ?? null);
    if (found.includes(null)) return null;
    return (found as number[]).reduce((sum, ms) => sum + ms, 0) / found.length;
  }
}

function cpuUs(pids: readonly number[]): number {
  return pids.reduce((sum, pid) => sum + processUsage(pid).cpuUs, 0);
}
