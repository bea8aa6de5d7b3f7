/** Records of reading queues and links. The links themselves are stored in blocks: see docs/internals/links.md. */
import type { Condition } from './conditions.ts';

/** Null = no filter. */
export type Conditions = readonly Condition[] | null;

export interface RouteSource {
  readonly queue: number;
  readonly where: Conditions;
  /** The reader was not offered messages with lower stamps. Missing = 0. */
  readonly sinceUs?: number;
}

/** Sets what a queue reads. */
export interface RouteRecord {
  readonly queue: number;
  /** Null detaches the queue. */
  readonly from: readonly RouteSource[] | null;
  /** For sources without a filter of their own. */
  readonly where: Conditions;
  readonly partitionBy: string;
}

export interface BackfillProgress {
  /** Source blocks with lower stamps are done. */
  readonly nextUs: number;
  readonly read: number;
  readonly total: number;
  /** For sources that were added to a reader: its earlier sources, which were routed live below the stamp `untilUs`. */
  readonly routed?: { readonly queues: readonly number[]; readonly untilUs: number };
}

/** Starts, advances or ends a backfill. It shares an entry with the links that it accounts for. */
export interface BackfillRecord {
  readonly queue: number;
  /** Null = caught up: pushes are routed to the queue from now on. */
  readonly progress: BackfillProgress | null;
}

/** Queue `holder` has links to payloads in queue `origin`. Replaces the hold that differs only in `untilUs`. */
export interface HoldRecord {
  readonly origin: number;
  readonly holder: number;
  /** The payloads are at most this much older than their links. */
  readonly reachUs: number;
  /** Each link is in the partition with the name of its payload's partition. */
  readonly isAligned: boolean;
  /** No such link has a later stamp. */
  readonly untilUs: number;
}

/** The place of the message that has a link's payload. */
export interface OriginPlace {
  readonly originPid: number;
  readonly originOffset: number;
}

/** Makes a link findable from its origin while it is a dead letter or delayed. */
export interface PinRecord extends OriginPlace {
  readonly pid: number;
  readonly offset: number;
  /** The origin is gone, so an earlier pin must not come back into force. */
  readonly isRemoved?: true;
}
