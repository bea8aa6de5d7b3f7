/** `GET /api/v1/series`: metrics over time that survive a restart of the broker. */

/** The metrics of a series, in the order in which they are stored. */
export const seriesFigures = [
  'pushed',
  'delivered',
  'completed',
  'failed',
  'dead',
  'pending',
  'waitingPops',
  'lagMs',
] as const;

export type SeriesFigure = (typeof seriesFigures)[number];

/**
 * Metrics of one interval. `pushed`, `delivered`, `completed`, `failed` and `dead` count messages in the interval, once
 * per group; `failed` ones are redelivered. `pending` is the backlog of all groups at its end, and `waitingPops` the
 * open long polls. `lagMs` is the longest time in milliseconds between the push of a message and its first delivery.
 */
export type SeriesPoint = { readonly [Name in SeriesFigure]: number } & {
  /** ISO time at which the interval begins. */
  readonly at: string;
};

/** A time series of one queue, or of all queues. */
export interface QueueSeries {
  /** Name of the queue; null: the whole broker. */
  readonly queue: string | null;
  /** Length of an interval: 60 for the last 6 hours, 900 for the last 3 days. */
  readonly stepSeconds: 60 | 900;
  /** Oldest first, up to the last whole minute, so the last quarter of an hour may be partial. Intervals in which the broker was down are omitted. */
  readonly points: readonly SeriesPoint[];
  /** False: 200 other queues have a series already, so this one has none. */
  readonly isKept: boolean;
}
