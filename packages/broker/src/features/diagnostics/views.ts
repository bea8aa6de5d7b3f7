/** Inputs and outputs of the diagnostics. */
import type { FilteredGroup, LaneSort, Verdict, WaitReason, Why } from '@lanemq/protocol';
import type { Worker } from '../../core/mod.ts';

/** A reason with stamps instead of times, and without its sentence. 0 = not known, or no end. */
type Stamped<Reason> = Reason extends WaitReason
  ? Omit<Reason, 'since' | 'until' | 'text'> & { readonly sinceUs: number; readonly untilUs: number }
  : never;
export type ReasonView = Stamped<WaitReason>;

/** How a group stands in a partition. */
export interface StandingView {
  readonly filter?: FilteredGroup & { readonly partitionId: string };
  readonly inflow?: NonNullable<Why['groups'][number]['inflow']>;
  readonly group: string;
  /** The default group of a task queue. */
  readonly runsJobs?: true;
  readonly verdict: Verdict;
  /** The reason to clear first is the first. */
  readonly reasons: readonly ReasonView[];
  /** Offset of the first record that is not settled; −1 = the group has caught up. */
  readonly head: number;
  /** Unsettled records behind the head. */
  readonly behind: number;
  /** Stamp of the head; 0 = not known. */
  readonly headUs: number;
  readonly headAgeUs: number;
  /** Of a stuck lane: the stamp of the head's first delivery, if it has had one. */
  readonly triedSinceUs?: number;
  readonly deadLetters: number;
}

export interface LanePlace {
  readonly queue: string;
  readonly partition: string;
  readonly pid: number;
}

export interface WhyRequest {
  readonly queue: string;
  readonly partition: string;
  /** Null = all groups. */
  readonly group: string | null;
}

export interface WhyView extends LanePlace {
  readonly rate?: Why['rate'];
  readonly account?: string;
  readonly enqueuedAs?: string;
  readonly unmatched?: Why['unmatched'];
  readonly logStart: number;
  readonly nextOffset: number;
  readonly groups: readonly StandingView[];
}

export interface RankingRequest {
  readonly queue: string;
  readonly sort: LaneSort;
  /** Begin of the name; '' = any. */
  readonly prefix: string;
  readonly group: string | null;
  readonly limit: number;
}

export interface RankingView {
  /** `sinceUs` rises from lane to lane: since when it is in its state, or when it was created; 0 for lanes in line. */
  readonly lanes: readonly (LanePlace & { readonly standing: StandingView | null; readonly sinceUs: number })[];
  readonly total: number;
  readonly isTotalExact: boolean;
}

/** A worker that waits for messages or holds leases. */
export interface WorkerView extends Worker {
  readonly queue: string;
  readonly group: string;
  /** Stamp of its oldest lease or waiting pop. */
  readonly sinceUs: number;
  readonly waiting: number;
  readonly leasedLanes: number;
  readonly lanes: readonly {
    readonly partition: string;
    readonly sinceUs: number;
    readonly untilUs: number;
    readonly from: number;
    readonly to: number;
  }[];
}

export interface WorkersFilter {
  /** Null = any queue, any group. */
  readonly queue: string | null;
  readonly group: string | null;
  readonly limit: number;
}

export interface WorkersView {
  readonly workers: readonly WorkerView[];
  readonly total: number;
  readonly leasesNotKnown: number;
}

export interface FoundView {
  readonly queues: readonly string[];
  readonly groups: readonly { readonly group: string; readonly queue: string }[];
  readonly lanes: readonly LanePlace[];
  readonly isComplete: boolean;
}

export interface LaneChange {
  readonly group: string;
  readonly queue: string;
  readonly partition: string;
}

export interface LaneChangeOutcome {
  readonly missing: 'queue' | 'partition' | 'group' | null;
  readonly nextOffset: number;
  readonly endedLease: boolean;
}

export interface TriedLanes {
  readonly missing: 'queue' | 'group' | null;
  /** Partitions whose next record waited for a retry, and does not any more. */
  readonly lanes: number;
}
