/** Inputs and outputs of the reads of messages and traces. Times in microseconds. */

import type { Block, FilterCondition, MessageOutcome, MessageStatus, PeekState, QueueOptions } from '@lanemq/protocol';
import type { RecordView } from '../../runtime/reads/record-view.ts';

export type { RecordView };

export interface MessageFilter {
  readonly queue: string | null;
  readonly partition: string | null;
  readonly namespace: string | null;
  readonly task: string | null;
  readonly status: MessageStatus | null;
  readonly transactionId: string | null;
  readonly account?: string;
  readonly where?: readonly FilterCondition[];
  /** First stamp that matches. */
  readonly fromUs: number;
  /** First stamp that does not match any more; null = the end of the current minute. */
  readonly toUs: number | null;
  readonly limit: number;
  readonly offset: number;
}

/** A record with facts about its partition and queue. */
export interface MessageView extends RecordView, DueFacts {
  readonly queue: string;
  readonly partition: string;
  readonly partitionId: string;
  readonly namespace: string;
  readonly task: string;
  readonly priority: number;
  readonly status: MessageStatus;
  /** Status in queue mode; null when nobody consumes the queue without a group. */
  readonly queueStatus: MessageStatus | null;
  /** Number of named groups that have passed the record, of `totalGroups` named groups. */
  readonly consumedBy: number;
  readonly totalGroups: number;
  /** End of the live lease that covers the record; 0 = none. */
  readonly leaseExpiresAtUs: number;
}

export interface ConsumptionMode {
  readonly hasQueueMode: boolean;
  readonly busGroupsCount: number;
}

export interface MessagePage {
  readonly rows: readonly MessageView[];
  readonly total: number;
  /** False: the search ended early, `total` counts the matches until then, and there may be more. */
  readonly totalIsExact: boolean;
  readonly mode: ConsumptionMode;
}

export interface MessageDetail extends MessageView {
  readonly errorMessage: string | null;
  readonly retryCount: number;
  readonly options: QueueOptions;
  readonly mode: ConsumptionMode;
  readonly groups: readonly {
    readonly name: string;
    readonly committed: number;
    readonly consumed: boolean;
    readonly leaseExpiresAtUs: number;
  }[];
}

export interface PeekRequest {
  readonly queue: string;
  readonly partition: string;
  /** First offset to show; null = the oldest that is kept. */
  readonly offset: number | null;
  readonly limit: number;
  /** null = all groups. */
  readonly group: string | null;
}

export interface PeekGroup {
  readonly group: string;
  /** Offset of the last consumed record; −1 = none. */
  readonly committed: number;
  readonly lease: {
    readonly id: string;
    readonly sinceUs: number;
    readonly from: number;
    readonly to: number;
    readonly expiresAtUs: number;
  } | null;
  readonly retryCount: number;
  /** Charged failures after which the next one makes a dead letter; null = nothing is leased, charged or held back. */
  readonly retriesMax: number | null;
  readonly nextRetryDelayMs: number | null;
  readonly attemptCount: number;
  /** Leases of the next message that ended without an answer, under the retry policy `backoff`. */
  readonly lostCount: number;
  /** Messages up to this offset are delivered one by one; −1 = none. */
  readonly aloneThrough: number;
  readonly heldUntilUs: number;
  readonly delayedUntilUs: number;
  /** Reasons why the group gets nothing of the partition now, even if messages are ready. */
  readonly blockedBy: readonly Block[];
}

/** Due time of a message, if it has one. */
export interface DueFacts {
  /** Time until which the message waits; 0 = it has no due time. */
  readonly dueUs: number;
  /** Time that a job was rescheduled to; 0 = none. */
  readonly movedUs: number;
  readonly isCancelled: boolean;
}

export interface PeekRecord extends RecordView, DueFacts {
  readonly isDeadLetter: boolean;
  /** One per group of the answer, in the same order. `untilUs`: when the state ends by itself; 0 = it does not. */
  readonly states: readonly {
    readonly state: PeekState;
    readonly untilUs: number;
    readonly outcome?: MessageOutcome;
  }[];
}

export interface PeekView {
  readonly queue: string;
  readonly partition: string;
  readonly pid: number;
  readonly partitionId: string;
  readonly logStart: number;
  readonly nextOffset: number;
  readonly groups: readonly PeekGroup[];
  readonly records: readonly PeekRecord[];
  /** Offset of the next page; null = this was the last page. */
  readonly next: number | null;
}

export interface TraceView {
  readonly id: string;
  readonly traceId: string;
  readonly transactionId: string;
  /** 0 = the trace names no partition. */
  readonly pid: number;
  /** Current names; null when the partition is deleted. */
  readonly queue: string | null;
  readonly partition: string | null;
  readonly partitionId: string | null;
  readonly group: string | null;
  readonly eventType: string;
  readonly names: readonly string[];
  /** JSON text. */
  readonly data: string;
  readonly worker: string | null;
  readonly messageId: string | null;
  readonly createdAtUs: number;
}

export interface TracePage {
  readonly rows: readonly TraceView[];
  readonly total: number;
}

export interface TraceNameRow {
  readonly name: string;
  traces: number;
  messages: number;
  lastSeenUs: number;
}

export interface TraceNamePage {
  readonly rows: readonly TraceNameRow[];
  readonly total: number;
}
