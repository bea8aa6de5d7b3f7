/**
 * Stamps, and their distance from the time, from the clocks of the host.
 *
 * Stamps start at the wall clock and then follow the monotonic clock, so setting the wall clock does not move them at
 * once. Differences below a second are slewed away, by at most 0.05 % of the elapsed time. A larger difference stays
 * between stamps and time, and is reported in `facts`: at once when the wall clock is earlier than expected, and after
 * more than five minutes when it is later. So a time server that is wrong for a moment delivers no message before its
 * date.
 *
 * The monotonic clock of some systems leaves out the time that the machine slept. That time is found by comparison with
 * the time since boot, and added. So is the time between two processes in the same run of the machine.
 */
import { readFileSync } from 'node:fs';
import { uptime } from 'node:os';
import type { Clock, ClockFacts } from '../ports/mod.ts';

/** The clocks of a host, in microseconds. */
export interface ClockSources {
  /** Time since 1970; may jump. */
  wallUs(): number;
  /** Never jumps; may stand still while the machine sleeps. */
  monotonicUs(): number;
  /** Time since boot, sleep included; coarse. Read once per second, and when the wall clock was set back. */
  uptimeUs(): number;
  /** A text that changes with each start of the machine; '' = not known. */
  boot(): string;
  /** A shard catches up with another by at most this. One that is further ahead has yet to notice a step of the wall clock. */
  catchUpUsMax?: number;
}

const slewShareMax = 0.0005;
/**
 * Interval at which rate, sleep and a wall clock that is ahead are checked. A rate is applied to no more than this much
 * time, even when no stamp is requested for longer.
 */
const checkIntervalUs = 1_000_000;
/** Smaller differences are ignored, because the wall clock is read in milliseconds. */
const differenceUsMin = 2_000;
/** Time in which a difference is slewed away, if the limit on the rate allows. */
const correctionUs = 10_000_000;
/** Smaller differences are not taken for sleep: time since boot is read in steps of 10 ms, and at another moment. */
const sleepUsMin = 1_000_000;
/** From this difference on the wall clock counts as set, and the difference is not slewed. */
const stepUsMin = 1_000_000;
/**
 * Minutes, the current one included, for which the smallest lead of the wall clock is kept. A wall clock that is ahead
 * is believed once it has been ahead for more than five minutes. Time servers are asked about once a minute.
 */
const minutesKept = 6;
const minuteUs = 60_000_000;
/** Lead of the wall clock that cannot be a difference between the clocks of two machines. */
const outageUsMin = 5 * minuteUs;

function bootId(): string {
  try {
    return readFileSync('/proc/sys/kernel/random/boot_id', 'utf8').trim();
  } catch {
    // Not on Linux: each process counts as another run of the machine.
    return '';
  }
}

/** The default sources. End-to-end tests replace their methods to control the time of a broker process. */
export const hostSources: ClockSources = {
  wallUs: () => Date.now() * 1000,
  monotonicUs: () => performance.now() * 1000,
  uptimeUs: () => uptime() * 1_000_000,
  boot: bootId,
  catchUpUsMax: 100_000,
};

/** The time that each shard of a standalone broker has read last, in shared memory. */
export interface ShardTimes {
  readonly timesUs: Float64Array;
  readonly shard: number;
}

export class SystemClock implements Clock {
  readonly #sources: ClockSources;
  readonly #shards: ShardTimes | null;
  /** The stamp was #anchorUs when the monotonic clock showed #monotonicUs and the time since boot #uptimeUs. */
  #anchorUs: number;
  #monotonicUs: number;
  #uptimeUs: number;
  /** Time by which the clock since boot was ahead of the monotonic clock, including all sleep added so far. */
  #sleptUs: number;
  /** Share by which stamps run faster than the monotonic clock, −0.0005 to 0.0005. */
  #rate = 0;
  #lastUs = 0;
  #originUs = performance.timeOrigin * 1000;
  #facts: ClockFacts;
  #hasStarted = false;
  /** Smallest lead of the wall clock over the stamps in each of the last minutes, newest first. */
  #leastUs: number[] = [0];
  /** Stamp at which the newest of these minutes began. */
  #minuteUs: number;

  /** @param shards with it, no stamp has an earlier time than one that another shard has given before */
  constructor(sources: ClockSources = hostSources, shards: ShardTimes | null = null) {
    this.#sources = sources;
    this.#shards = shards;
    this.#anchorUs = sources.wallUs();
    this.#monotonicUs = sources.monotonicUs();
    this.#uptimeUs = sources.uptimeUs();
    this.#sleptUs = this.#uptimeUs - this.#monotonicUs;
    this.#minuteUs = this.#anchorUs;
    this.#facts = { sinceUs: 0, aheadUs: 0, boot: sources.boot(), bootUs: this.#bootUs() };
  }

  get facts(): ClockFacts {
    return this.#facts;
  }

  nowUs(): number {
    if (this.#shards === null) return this.#ownUs();
    const { timesUs, shard } = this.#shards;
    // Read before the clock, so that a pause of this thread does not look like a lag of its clock.
    let latestUs = 0;
    for (const timeUs of timesUs) latestUs = Math.max(latestUs, timeUs);
    const behindUs = latestUs - (this.#ownUs() - this.#facts.aheadUs);
    if (behindUs > 0 && behindUs <= (this.#sources.catchUpUsMax ?? 0)) {
      this.#anchorUs += behindUs;
      this.#lastUs += behindUs;
    }
    timesUs[shard] = this.#lastUs - this.#facts.aheadUs;
    return this.#lastUs;
  }

  #ownUs(): number {
    const monotonicUs = this.#sources.monotonicUs();
    const isDue = monotonicUs - this.#monotonicUs >= checkIntervalUs;
    if (isDue || this.#wasSetBack(monotonicUs)) this.#check(monotonicUs);
    return this.#advance(this.#timeAt(monotonicUs));
  }

  startAt(lastStampUs: number, known: ClockFacts | null): void {
    // Called first, because it may move the anchor.
    const nowUs = this.nowUs();
    if (!this.#hasStarted && known !== null) this.#goOn(lastStampUs, known);
    else if (lastStampUs >= nowUs) this.#anchorUs += lastStampUs + 1 - nowUs;
    this.#hasStarted = true;
    this.#advance(lastStampUs + 1);
  }

  takeOver(stampUs: number, known: ClockFacts): void {
    this.#readMonotonic();
    this.#begin(stampUs, known);
  }

  resume(stampUs: number, known: ClockFacts): void {
    this.#readMonotonic();
    const { byWallUs, byBootUs, isSameRun, wasSet } = this.#compareWith(known, stampUs);
    if (isSameRun) {
      // Since the facts were stored, stamps may have been slewed from one towards the other.
      const nowUs = wasSet ? byBootUs : Math.min(byBootUs, byWallUs);
      this.#begin(Math.max(stampUs, Math.floor(nowUs)), known, true);
      return;
    }
    const aheadUs = Math.floor(byWallUs) - stampUs;
    if (aheadUs > outageUsMin) this.#begin(stampUs + aheadUs, known);
    else this.#begin(stampUs, aheadUs < stepUsMin ? known : { ...known, aheadUs: known.aheadUs - aheadUs });
  }

  elapsedUs(): number {
    return this.#sources.monotonicUs();
  }

  /** The wall clock is read in milliseconds, so the finer value is corrected only as far as a reading contradicts it. */
  originUs(): number {
    const beforeUs = this.elapsedUs();
    const wallUs = this.#sources.wallUs();
    this.#originUs = Math.min(Math.max(this.#originUs, wallUs - this.elapsedUs()), wallUs + 1000 - beforeUs);
    return this.#originUs;
  }

  /** Continues the stamps of an earlier process. */
  #goOn(lastStampUs: number, known: ClockFacts): void {
    this.#readMonotonic();
    const { byWallUs, byBootUs, isSameRun, wasSet } = this.#compareWith(known, lastStampUs);
    this.#begin(Math.max(lastStampUs + 1, Math.floor(wasSet ? byBootUs : byWallUs)), known, isSameRun);
  }

  #readMonotonic(): void {
    this.#monotonicUs = this.#sources.monotonicUs();
    this.#uptimeUs = this.#sources.uptimeUs();
    this.#sleptUs = this.#uptimeUs - this.#monotonicUs;
  }

  /** The stamp of this moment by the facts that are stored in the log, and by each clock. */
  #compareWith(known: ClockFacts, lastStampUs: number) {
    const { boot } = this.#facts;
    const byWallUs = this.#sources.wallUs() + known.aheadUs;
    const byBootUs = this.#uptimeUs + known.bootUs;
    const isSameRun = boot !== '' && boot === known.boot && byBootUs > lastStampUs - stepUsMin;
    // The time since boot is coarse: it only tells whether the wall clock was set in the meantime.
    const wasSet = isSameRun && Math.abs(byWallUs - byBootUs) >= stepUsMin;
    return { byWallUs, byBootUs, isSameRun, wasSet };
  }

  /** Begins stamps at `stampUs`. Time is measured without a break only in the same run of the machine. */
  #begin(stampUs: number, known: ClockFacts, isSameRun = false): void {
    const { boot } = this.#facts;
    this.#anchorUs = stampUs;
    // Stamps given until now were not used for anything.
    this.#lastUs = 0;
    this.#rate = 0;
    this.#minuteUs = this.#anchorUs;
    this.#leastUs = [-known.aheadUs];
    this.#facts = isSameRun ? known : { sinceUs: this.#anchorUs, aheadUs: known.aheadUs, boot, bootUs: this.#bootUs() };
    this.#compare();
  }

  /** Stamp of the machine's start. Leaves out sleep that is not added yet, so that the next process adds it. */
  #bootUs(): number {
    return Math.floor(this.#anchorUs - this.#monotonicUs - this.#sleptUs);
  }

  #advance(us: number): number {
    this.#lastUs = Math.max(this.#lastUs, Math.floor(us));
    return this.#lastUs;
  }

  #timeAt(monotonicUs: number): number {
    const elapsedUs = monotonicUs - this.#monotonicUs;
    return this.#anchorUs + elapsedUs + this.#rate * Math.min(elapsedUs, checkIntervalUs);
  }

  /**
   * True when the wall clock was set back. Checked before each stamp, so that a date sent right afterwards is converted
   * correctly.
   */
  #wasSetBack(monotonicUs: number): boolean {
    return this.#sources.wallUs() + this.#facts.aheadUs < this.#timeAt(monotonicUs) - stepUsMin;
  }

  #check(monotonicUs: number): void {
    const uptimeUs = this.#sources.uptimeUs();
    this.#anchorUs = this.#timeAt(monotonicUs);
    const sleptUs = uptimeUs - monotonicUs - this.#sleptUs;
    if (sleptUs >= sleepUsMin) {
      this.#anchorUs += sleptUs;
      this.#sleptUs += sleptUs;
    }
    this.#monotonicUs = monotonicUs;
    this.#uptimeUs = uptimeUs;
    this.#compare();
  }

  /** Compares the wall clock with the stamps at the anchor, and updates facts and rate. */
  #compare(): void {
    const aheadUs = Math.round(this.#sources.wallUs() - this.#anchorUs);
    // Starts one new minute per call: minutes without a check prove nothing.
    if (this.#anchorUs - this.#minuteUs >= minuteUs) {
      this.#minuteUs = this.#anchorUs;
      this.#leastUs = [aheadUs, ...this.#leastUs.slice(0, minutesKept - 1)];
    }
    this.#leastUs[0] = Math.min(this.#leastUs[0], aheadUs);
    const believedUs = Math.min(...this.#leastUs);
    const bootUs = this.#bootUs();
    if (Math.abs(believedUs + this.#facts.aheadUs) >= stepUsMin) {
      // Sleep that is not added yet will be added to the stamps, so it must not count as distance too.
      const sleptUs = Math.round(this.#uptimeUs - this.#monotonicUs - this.#sleptUs);
      this.#facts = { ...this.#facts, aheadUs: sleptUs - believedUs, bootUs };
    } else if (Math.abs(bootUs - this.#facts.bootUs) >= stepUsMin) {
      // Differences slewed away since the last facts would look like a step after a restart.
      this.#facts = { ...this.#facts, bootUs };
    }
    const differenceUs = aheadUs + this.#facts.aheadUs;
    const isSlewed = Math.abs(differenceUs) >= differenceUsMin && Math.abs(differenceUs) < stepUsMin;
    this.#rate = isSlewed ? Math.max(-slewShareMax, Math.min(slewShareMax, differenceUs / correctionUs)) : 0;
  }
}
