/** `GET /api/v1/activity`: a sample of recent events, recorded only while a client polls for it. */

/** `failed`: nacked, and redelivered. `dead`: dead-lettered. */
export type ActivityKind = 'pushed' | 'leased' | 'completed' | 'failed' | 'dead';

/** An event that concerns consecutive messages of a partition. */
export interface ActivityEvent {
  /** Increases with each event. */
  readonly sequence: number;
  /** ISO time. */
  readonly at: string;
  readonly kind: ActivityKind;
  readonly queue: string;
  readonly partition: string;
  /** The group; null for `pushed`. */
  readonly group: string | null;
  /** Offset of the first message. */
  readonly offset: number;
  /** Number of messages. */
  readonly count: number;
}

/** Events since the last call: at most 50 per second, from the last ten seconds. */
export interface Activity {
  /**
   * Oldest first. Empty in the first response, which starts the recording. It stops ten seconds after the last call.
   */
  readonly events: readonly ActivityEvent[];
  /** `after` of the next call. */
  readonly next: number;
  /** Events that happened meanwhile and are not in the sample. */
  readonly leftOut: number;
}
