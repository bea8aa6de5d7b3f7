/**
 * Counts of pushed, delivered, acked and dead-lettered messages for each of the last minutes, since the process began.
 * The first turn after the end of a minute takes its sample, so sampling costs one comparison per turn.
 */

/** Counts of one minute. */
export interface MinuteSample {
  /** Start of the minute. */
  readonly atUs: number;
  readonly pushed: number;
  readonly delivered: number;
  readonly acked: number;
  readonly deadLettered: number;
}

const usPerMinute = 60_000_000;

/** A day. */
const samplesKept = 1440;

export interface Counted {
  readonly pushedRecords: number;
  readonly deliveredRecords: number;
  readonly ackedItems: number;
}

export class MinuteSamples {
  #samples: MinuteSample[] = [];
  #atUs = 0;
  #pushed = 0;
  #delivered = 0;
  #acked = 0;
  #deadLetters = 0;
  #endUs = 0;
  sinceUs = 0;

  /** Called when a turn begins, with what was counted before it. */
  turnBegins(nowUs: number, counted: Counted, deadLetters: number): void {
    if (nowUs < this.#endUs) return;
    if (this.#endUs === 0) this.sinceUs = nowUs;
    else this.#samples.push(this.running(counted, deadLetters));
    // The list grows to twice its size before it is cut, so that it is not copied every minute.
    if (this.#samples.length >= samplesKept * 2) this.#samples = this.#samples.slice(-samplesKept);
    this.#atUs = Math.floor(nowUs / usPerMinute) * usPerMinute;
    this.#endUs = this.#atUs + usPerMinute;
    this.#pushed = counted.pushedRecords;
    this.#delivered = counted.deliveredRecords;
    this.#acked = counted.ackedItems;
    this.#deadLetters = deadLetters;
  }

  /** Sample of the minute that has not ended. */
  running(counted: Counted, deadLetters: number): MinuteSample {
    return {
      atUs: this.#atUs,
      pushed: counted.pushedRecords - this.#pushed,
      delivered: counted.deliveredRecords - this.#delivered,
      acked: counted.ackedItems - this.#acked,
      // The number of dead letters also falls, when some are replayed or deleted.
      deadLettered: Math.max(0, deadLetters - this.#deadLetters),
    };
  }

  /** Samples of minutes that begin in [fromUs, toUs), newest first. */
  between(fromUs: number, toUs: number, counted: Counted, deadLetters: number): MinuteSample[] {
    const all = [...this.#samples, this.running(counted, deadLetters)].slice(-samplesKept);
    return all.filter(({ atUs }) => atUs > 0 && atUs + usPerMinute > fromUs && atUs < toUs).reverse();
  }
}
