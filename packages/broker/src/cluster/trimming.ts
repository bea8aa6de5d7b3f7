import type { SharedLogEnds } from '../platform/ports/mod.ts';

/** A broker, as far as trimming the shared log concerns it. */
export interface TrimReader {
  /** From here on it would read the log again after a crash. */
  readonly place: number;
  /** False = nothing was heard of it for a while. */
  readonly isLive: boolean;
}

export interface TrimRule {
  /** Brokers that must have on disk what is removed. */
  readonly copies: number;
  /** Bytes that stay in the log all the same, for a broker that was away. */
  readonly keepBytes: number;
}

/**
 * Place of the oldest frame that must stay; null = too few brokers have the log on disk, and nothing may be removed. Frames up to
 * `expiredPlace` are not kept for a broker that is away.
 */
export function trimBefore(
  { first, last, bytes }: SharedLogEnds,
  readers: readonly TrimReader[],
  { copies, keepBytes }: TrimRule,
  expiredPlace = 0,
): number | null {
  const live = readers.filter(({ isLive }) => isLive);
  if (live.length < copies) return null;
  // Frames differ in length: what is kept is an estimate.
  const surplus = bytes <= keepBytes ? 0 : Math.floor(((last - first + 1) * (bytes - keepBytes)) / bytes);
  return Math.max(first, Math.min(Math.max(first + surplus, expiredPlace + 1), ...live.map(({ place }) => place + 1)));
}

/** Ends of the shared log that are remembered per period. */
const samplesPerPeriod = 64;

/** Tells which frames are older than a period, from the ends that the log had. Frames from before the first sample count from then. */
export class FrameAges {
  /** Place of the newest frame that is known to be older; 0 = none. */
  expiredPlace = 0;
  readonly #periodMs: number;
  readonly #samples: { readonly atMs: number; readonly last: number }[] = [];

  /** @param periodMs 0 = frames never expire */
  constructor(periodMs: number) {
    this.#periodMs = periodMs;
  }

  note(nowMs: number, last: number): void {
    if (this.#periodMs === 0) return;
    const samples = this.#samples;
    if (nowMs - (samples.at(-1)?.atMs ?? Number.NEGATIVE_INFINITY) >= this.#periodMs / samplesPerPeriod) {
      samples.push({ atMs: nowMs, last });
    }
    while (nowMs - samples[0].atMs >= this.#periodMs) {
      this.expiredPlace = samples[0].last;
      samples.shift();
    }
  }
}
