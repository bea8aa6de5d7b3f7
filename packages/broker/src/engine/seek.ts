/** The input and output of a seek, which the router also sends as a dry run. */
import type { AfterReplay, SeekTarget } from '../core/mod.ts';

export interface SeekRequest {
  readonly group: string;
  readonly queue: string;
  /** Null = every partition that the queue has when the seek begins. */
  readonly partition: string | null;
  readonly target: SeekTarget;
  /** A replay: the group gets the records before this time again, then goes on as `after` says. Null = a lasting move. */
  readonly until: { readonly stampUs: number; readonly after: AfterReplay } | null;
  /** True: nothing is changed; the outcome says what the seek would do. */
  readonly dryRun?: boolean;
}

export interface SeekOutcome {
  /** The part of the request that does not exist; null = all exists. */
  readonly missing: 'queue' | 'partition' | null;
  readonly partitions: number;
  /** Number of messages that the group gets again; counted for replays up to a time, and in dry runs. */
  readonly messages: number;
  /** Number of unsettled messages that the group never gets; counted in dry runs. */
  readonly skipped: number;
}
