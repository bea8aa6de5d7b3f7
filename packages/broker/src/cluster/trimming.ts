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

/** Place of the oldest frame that must stay; null = too few brokers have the log on disk, and nothing may be removed. */
export function trimBefore(
  { first, last, bytes }: SharedLogEnds,
  readers: readonly TrimReader[],
  { copies, keepBytes }: TrimRule,
): number | null {
  const live = readers.filter(({ isLive }) => isLive);
  if (live.length < copies) return null;
  // Frames differ in length: what is kept is an estimate.
  const surplus = bytes <= keepBytes ? 0 : Math.floor(((last - first + 1) * (bytes - keepBytes)) / bytes);
  return Math.max(first, Math.min(first + surplus, ...live.map(({ place }) => place + 1)));
}
