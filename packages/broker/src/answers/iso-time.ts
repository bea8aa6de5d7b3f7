/** ISO-8601 times in microseconds since 1970-01-01 UTC, as responses show them. */

const usPerSecond = 1_000_000;

/** The form of every time in an answer: UTC, six fractional digits, `Z`. `us` lies between the years 0 and 9999. */
export function isoTime(us: number): string {
  const second = Math.floor(us / usPerSecond);
  const fraction = String(us - second * usPerSecond).padStart(6, '0');
  if (second !== lastSecond) {
    lastText = new Date(second * 1000).toISOString().slice(0, 19);
    lastSecond = second;
  }
  return `${lastText}.${fraction}Z`;
}

/** The second that was written last: times of one answer are often close together, and a date takes most of the work. */
let lastSecond = Number.NaN;
let lastText = '';

/** The part of the engine that converts between stamps and times. */
export interface TimeSource {
  readonly timeline: { timeOf(stampUs: number): number; stampFrom(timeUs: number): number };
  nowUs(): number;
}

/** Converts between the stamps that the broker counts in and the times that clients send and see. Both are microseconds. */
export class Times {
  readonly #source: TimeSource;

  constructor(source: TimeSource) {
    this.#source = source;
  }

  of(stampUs: number): number {
    return this.#source.timeline.timeOf(stampUs);
  }

  now(): number {
    return this.of(this.#source.nowUs());
  }

  /** The first stamp at or after a time. */
  stampFrom(timeUs: number): number {
    return this.#source.timeline.stampFrom(timeUs);
  }

  text(stampUs: number): string {
    return isoTime(this.of(stampUs));
  }

  /** A time with three fractional digits, which some fields of the contract have. */
  msText(stampUs: number): string {
    return `${this.text(stampUs).slice(0, 23)}Z`;
  }

  /** 0 = there is none. */
  textOrNull(stampUs: number): string | null {
    return stampUs > 0 ? this.text(stampUs) : null;
  }
}
