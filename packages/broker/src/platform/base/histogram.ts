/** Counts durations by size, for metrics: how many took at most so long. */

/** Upper bounds of the buckets in seconds. A last bucket has everything that took longer. */
export const histogramBounds = [0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10] as const;

export class Histogram {
  /** One count per bound, and one for what took longer. */
  readonly counts: number[] = Array.from({ length: histogramBounds.length + 1 }, () => 0);
  /** Sum of all durations in seconds. */
  sum = 0;

  observe(seconds: number): void {
    let bucket = 0;
    while (bucket < histogramBounds.length && seconds > histogramBounds[bucket]) bucket++;
    this.counts[bucket]++;
    this.sum += seconds;
  }
}
