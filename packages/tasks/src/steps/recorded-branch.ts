/**
 * The copy of an error may lead a task elsewhere than the original did. The log has the calls that followed the original, so the
 * first run with the copy must make them too. That run comes at once, before a deploy can change the calls. Later runs are free.
 */
import { entryName, splitEntryName } from '@lanemq/protocol';
import { sleep } from '../values/time.ts';
import { type Call, type Endings, type Failure, keptFailures } from './endings.ts';
import { GraceClock, graceMs } from './grace-clock.ts';
import type { JobLog } from './job-log.ts';

const pollMs = 20;

export class RecordedBranch {
  readonly #log: JobLog;
  readonly #endings: Endings;
  readonly #attempt: number;
  /** The failures whose inexact copies no run has checked. */
  #unchecked: Failure[] = [];
  /** The calls that earlier runs have begun. */
  readonly #known = new Set<string>();
  /** Those that this run has yet to make, the last first. */
  #missing: string[] = [];
  #isEarly = false;
  readonly #clock = new GraceClock();
  #grace = { calls: -1, untilMs: 0 };

  constructor(log: JobLog, endings: Endings, attempt: number) {
    this.#log = log;
    this.#endings = endings;
    this.#attempt = attempt;
  }

  load(): void {
    const checkedSeq = Number(this.#log.values('checked').at(-1) ?? 0);
    this.#unchecked = keptFailures(this.#log).filter(({ seq, inexact }) => inexact && seq > checkedSeq);
    // A redrive accepts the departure that has dead-lettered the job.
    if (this.#seq === 0 || (this.#attempt === 1 && this.#log.get(entryName('departed', this.#seq)))) return;
    const calls: string[] = [];
    const places = new Map<number, number>();
    for (const [key, entry] of this.#log.checkpoints()) {
      const [[prefix, name], value] = [splitEntryName(key), Object(entry.value)];
      const isWait = prefix === 'sleep' || prefix === 'wait' || prefix === 'gather';
      if (prefix === 'failed') places.set(value.seq, calls.push(value.name));
      if (prefix === 'failed' && value.next) calls.push(value.next);
      if (isWait || prefix === 'ended' || (prefix === 'step' && value.outer)) calls.push(name);
      // A step that is repeated may rightly lead elsewhere.
      if (prefix === 'retried') calls.fill('', places.get(value[0]));
      if (isWait) this.#known.add(name);
    }
    this.#missing = calls
      .slice(Number(places.get(this.#unchecked[0].seq)) - 1)
      .filter(Boolean)
      .reverse();
    this.#isEarly = this.#known.has(this.#missing[0]);
    for (const name of calls) this.#known.add(name);
  }

  /** Set while the run is behind the one that had the original. */
  get fault(): string | undefined {
    // A run that comes before the end of a wait must not skip that wait, even if it skips the error.
    if (!this.#isBehind || !(this.#isEarly || this.#endings.hasCalled(this.#unchecked[0].name))) return undefined;
    const { name } = this.#unchecked.findLast((each) => this.#endings.hasCalled(each.name)) ?? this.#unchecked[0];
    return `the task called ${this.#missing.at(-1)} after the error of ${name}, but not after the stored copy of that error`;
  }

  /** A parallel branch may still be on its way to a recorded call, so new calls and a suspension wait for it. */
  isCatchingUp(): boolean {
    const calls = this.#endings.callsOutsideSteps;
    if (calls !== this.#grace.calls) this.#grace = { calls, untilMs: this.#clock.now() + graceMs };
    return this.fault !== undefined && this.#clock.now() < this.#grace.untilMs;
  }

  async isLeftBy({ name, isInStep, isStored }: Call): Promise<boolean> {
    if (isInStep || isStored || this.#known.has(name)) return false;
    while (this.isCatchingUp()) await sleep(pollMs);
    return this.fault !== undefined;
  }

  /** The entry to store, once, if the run has passed the check. */
  takePass(isEnding: boolean): [name: string, value: number][] {
    const seq = this.#seq;
    if (seq === 0 || (isEnding ? this.fault : this.#isBehind)) return [];
    [this.#unchecked, this.#missing] = [[], []];
    return [[entryName('checked', seq), seq]];
  }

  async storeDeparture(): Promise<void> {
    await this.#log.store(entryName('departed', this.#seq), null);
  }

  get #seq(): number {
    return this.#unchecked.at(-1)?.seq ?? 0;
  }

  get #isBehind(): boolean {
    while (this.#missing.length > 0 && this.#hasCalled(String(this.#missing.at(-1)))) this.#missing.pop();
    return this.#missing.length > 0;
  }

  /** A task may put its attempt into a name, to have a step run in each. */
  #hasCalled(name: string): boolean {
    const places = [...name.matchAll(/\d+/g)].filter(([digits]) => digits === String(this.#unchecked[0].inexact));
    const renamed = places.map(
      ({ 0: digits, index }) => name.slice(0, index) + this.#attempt + name.slice(index + digits.length),
    );
    return [name, ...renamed].some((each) => this.#endings.hasCalled(each));
  }
}
