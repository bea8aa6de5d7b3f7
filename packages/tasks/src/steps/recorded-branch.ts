/** A task may read a field that the copy of an error lacks just to log it. That is a fault only if it then takes another branch. */
import { splitEntryName } from '@lanemq/protocol';
import { sleep } from '../values/time.ts';
import type { Call, Endings } from './endings.ts';
import { GraceClock, graceMs } from './grace-clock.ts';
import type { JobLog } from './job-log.ts';

const pollMs = 20;

export class RecordedBranch {
  /** Describes each such read. */
  readonly gaps = new Set<string>();
  readonly #endings: Endings;
  /** The calls that earlier runs have made outside steps. */
  readonly #names = new Set<string>();
  #last: string | undefined;

  constructor(endings: Endings) {
    this.#endings = endings;
  }

  load(log: JobLog): void {
    for (const [key, { value }] of log.checkpoints()) {
      const [prefix, rest] = splitEntryName(key);
      // A step that is repeated may rightly lead elsewhere.
      if (prefix === 'retried') this.#last = undefined;
      const isWait = prefix === 'sleep' || prefix === 'wait' || prefix === 'gather' || prefix === 'ended';
      if (!(isWait || prefix === 'failed' || (prefix === 'step' && !Object(value).inner))) continue;
      const name = prefix === 'failed' ? Object(value).name : rest;
      if (!this.#names.has(name)) this.#last = name;
      this.#names.add(name);
    }
  }

  /** Set from such a read until the run has come as far as the earlier ones. */
  get fault(): string | undefined {
    if (this.gaps.size === 0 || this.#last === undefined || this.#endings.hasCalled(this.#last)) return undefined;
    return `${[...this.gaps].slice(-3).join(', ')}, and the run has not reached ${this.#last} as an earlier one did`;
  }

  /** The new call may belong to a parallel branch, so the others get time to catch up. */
  async isLeftBy(call: Call): Promise<boolean> {
    if (call.isInStep || this.#names.has(call.name)) return false;
    const clock = new GraceClock();
    for (let seq = -1, untilMs = 0; this.fault !== undefined; await sleep(pollMs)) {
      if (seq !== this.#endings.lastSeq) [seq, untilMs] = [this.#endings.lastSeq, clock.now() + graceMs];
      if (clock.now() >= untilMs) return true;
    }
    return false;
  }
}
