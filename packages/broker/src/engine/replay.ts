/** Replays and redrives of dead letters. Redrive jobs outlive a session, so the shard keeps them. */
import type { RedriveState } from '@lanemq/protocol';
import type { Refusal } from '../core/mod.ts';

/** Receiver of a replayed message: the group that had given it up, or every group of a partition. */
export type ReplayTarget =
  | { readonly toAllGroups: false }
  | {
      readonly toAllGroups: true;
      /** The request omitted `toAllGroups`. */
      readonly isDefault?: boolean;
      /** Null = the message's original queue or partition. */
      readonly queue: string | null;
      readonly partition: string | null;
    };

export const toItsGroup: ReplayTarget = { toAllGroups: false };

/** Outcome of a replay: the message was moved, or the destination already had it. */
export interface Replayed {
  readonly result: 'moved' | 'duplicate';
  /** The dead letter's row id. */
  readonly id: string;
  readonly queue: string;
  readonly partition: string;
  readonly group: string;
  readonly originalTransactionId: string;
  /** transactionId of the message that is delivered: new, already at the destination, or the original. */
  readonly transactionId: string;
  readonly messageId: string;
  readonly offset: number;
}

export type ReplayOutcome =
  Replayed | { readonly result: 'gone' } | { readonly result: 'refused'; readonly refusal: Refusal };

/** Which dead letters are meant, the same for lists, deletions and redrives. Null or missing = any. */
export interface LetterFilter {
  readonly group: string | null;
  readonly partition?: string | null;
  /** Part of the error text. */
  readonly error?: string | null;
  /** The whole error text, folded with its status codes. */
  readonly cause?: string;
  /** Bounds of the time of failure, inclusive, microseconds. */
  readonly fromUs?: number | null;
  readonly toUs?: number | null;
}

export interface QueueLetterFilter extends LetterFilter {
  readonly queue: string;
}

/** Selects the dead letters of a redrive, their destination, and its speed. */
export interface RedriveRequest extends QueueLetterFilter {
  /** Most messages to move; null = all. */
  readonly max: number | null;
  /** Most messages per second; null = no limit. */
  readonly perSecond: number | null;
  readonly target: ReplayTarget;
}

/** The part of a redrive that one of several shards does. The view of a redrive repeats the whole request. */
export interface RedrivePart {
  /** Id of the whole; null = this part gives it one. */
  readonly id: string | null;
  readonly max: number | null;
  /** May be a fraction. */
  readonly perSecond: number | null;
}

/** A redrive and its progress. */
export interface RedriveView {
  readonly id: string;
  readonly state: RedriveState;
  readonly request: RedriveRequest;
  /** Messages replayed and durable. */
  readonly moved: number;
  /** Messages that the destination already had; their dead letters stay. */
  readonly duplicates: number;
  /** Messages refused for good; their dead letters stay. */
  readonly failed: number;
  readonly startedAtUs: number;
  /** 0 = not ended. */
  readonly endedAtUs: number;
  /** The last refusal's text; '' = there was none. */
  readonly lastError: string;
}
