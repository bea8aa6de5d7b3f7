/** What a pop asks for, and what its decision returns. */
import type { Conditions } from '../links/link-records.ts';
import type { Worker } from '../readiness/claim-notes.ts';
import type { Subscription } from '../state/queue.ts';
import type { PopOutcome } from './outcomes.ts';

/** Where a pop looks for messages. */
export type PopTarget =
  | { readonly kind: 'queue'; readonly queue: string }
  | {
      readonly kind: 'partition';
      readonly queue: string;
      readonly partition: string;
      /** UTF-8 of `partition` and its keyed hash. */
      readonly partitionBytes: Uint8Array;
      readonly partitionHash: number;
    }
  | { readonly kind: 'discover'; readonly namespace: string | null; readonly task: string | null };

export interface PopCommand {
  readonly target: PopTarget;
  readonly group: string;
  readonly groupBytes: number;
  readonly queueBytes: number;
  readonly batch: number | null;
  readonly partitions: number | null;
  readonly leaseSeconds: number | null;
  readonly subscriptionMode: 'new' | 'all';
  readonly subscriptionFrom: number | 'now' | null;
  /** False: `subscriptionMode` is only the broker's default. Missing = true. */
  readonly namesStart?: boolean | undefined;
  /** See `skipRefusal`. */
  readonly refusesSkips?: boolean | undefined;
  readonly commitOnDelivery: boolean;
  readonly conflation: boolean;
  /** True when the lease has the retry policy `backoff`. */
  readonly backoff: boolean;
  /** The client handles each partition by itself, so a failure there cannot fail the others. */
  readonly each?: boolean | undefined;
  /** Most messages from one partition. */
  readonly perPartition?: number | undefined;
  /** The worker extends its lease before it starts a job with a deadline. */
  readonly confirms?: boolean | undefined;
  readonly autopilot: boolean;
  /** Stamp of the first decision on this pop. The mode `new` starts there, however long the pop waits. */
  readonly arrivedUs: number;
  /** Of a pop by labels: stamp since which its client has been polling them. */
  readonly continuedUs?: number | undefined;
  readonly where?: Conditions;
  readonly worker?: Worker | null;
}

/** A row whose next block must be read before the row can be claimed. */
export interface MissingRow {
  readonly row: number;
  readonly slot: number;
  readonly pid: number;
  readonly offset: number;
  /** Number of records wanted from `offset` on. */
  readonly count: number;
  /** > 0: the position itself is unknown; it is before the first append with a stamp ≥ this one. */
  readonly seekUs: number;
}

export interface PopDecision {
  readonly outcome: PopOutcome;
  readonly missing: readonly MissingRow[];
  /** True when the walk over a backlog is not finished: decide again in the next turn. */
  readonly unfinished: boolean;
  /** True when the group has reached a limit of the queue: ready records are claimed when there is room again. */
  readonly isLimited: boolean;
  /** The subscription that a waiting pop waits for; null = the partition does not exist, or it is a discover pop. */
  readonly subscription: Subscription | null;
}
