/** Inputs and outputs of the operations on dead letters. Those of replays and redrives are in engine/replay.ts. */

import type { FilterCondition, MessageHeaders } from '@lanemq/protocol';
import type { LetterFilter, PartitionRef } from '../../engine/mod.ts';

/** Address of a message. All its dead letters, one per group, share it. */
export interface DeadLetterAddress {
  /** Null when the client's text was no partition id: such an address matches nothing. */
  readonly partition: PartitionRef | null;
  readonly transactionId: string;
}

export interface DeadLetterFilter extends LetterFilter {
  readonly queue: string | null;
  /** Only queues with this label; '' = those without one. */
  readonly namespace?: string;
  readonly where?: readonly FilterCondition[];
  readonly limit: number;
  readonly offset: number;
}

export interface DeadLetterView {
  readonly id: string;
  readonly queue: string;
  readonly partition: string;
  readonly pid: number;
  readonly group: string;
  readonly offset: number;
  readonly messageId: string;
  readonly transactionId: string;
  readonly createdAtUs: number;
  readonly failedAtUs: number;
  readonly retryCount: number;
  readonly error: string;
  readonly headers: MessageHeaders | null;
  /** The payload is stored encrypted. Older brokers omit it. */
  readonly isEncrypted?: boolean;
  /** The payload's JSON text as it was pushed, decrypted. */
  readonly payload: Uint8Array;
}

export interface DeadLetterPage {
  readonly rows: readonly DeadLetterView[];
  readonly total: number;
  /** Present for a search with `where`. False: it ended early, and there may be more matches. */
  readonly totalIsExact?: boolean;
}

/** Why messages of a queue became dead letters. */
export interface LetterCauses {
  /** Dead letters of the queue, and those of them that were examined. */
  readonly total: number;
  readonly examined: number;
  /** Numbers of dead letters by failures, by group, and by the day of the failure. */
  readonly byRetryCount: ReadonlyMap<number, number>;
  readonly byGroup: ReadonlyMap<string, number>;
  readonly byDay: ReadonlyMap<string, number>;
  /** Stamps of the oldest and the newest failure; 0 = none. */
  readonly oldestUs: number;
  readonly newestUs: number;
  /** Most frequent first. */
  readonly causes: readonly { readonly text: string; readonly count: number; readonly example: string }[];
}
