/** A watch tells a router when a group may have messages in a shard. */
import type { GroupOnQueue } from './partition-ref.ts';

export interface ReadyWatchRequest extends GroupOnQueue {
  readonly waitMs: number;
}

export interface ReadyWatchOutcome {
  /** The group had no ready partition for the whole time. */
  readonly stayedEmpty: boolean;
  /**
   * The shard has ended the group's waiting pops: the group or its queue is being deleted, or the shard stops. A new pop
   * could create the group or queue again.
   */
  readonly endsWaits?: boolean;
}
