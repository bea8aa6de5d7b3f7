/** Inputs and outputs of the operations on one partition. */
import type { AttemptError, DeliveryStatus, StatusPause } from '@lanemq/protocol';

export interface PartitionName {
  readonly queue: string;
  readonly partition: string;
}

export interface DeletionRequest extends PartitionName {
  readonly dryRun: boolean;
  readonly force: boolean;
}

export interface TruncationRequest extends PartitionName {
  readonly before: number;
  readonly force: boolean;
  readonly create?: boolean;
}

export interface RateRequest extends PartitionName {
  readonly maxPerSecond: number | null;
}

export interface MessageName extends PartitionName {
  /** A transactionId, a message ID or a dated key. */
  readonly id: string;
}

export interface CancelRequest extends MessageName {
  readonly unlessStarted?: boolean;
}

export interface GroupMessageName extends MessageName {
  readonly group: string;
}

export interface StatusRequest extends GroupMessageName {
  readonly waitMs: number;
  /** A wait also ends at a progress report with a higher version; null = it does not. */
  readonly progressAfter: number | null;
  /** A missing message is awaited. */
  readonly waitIfUnknown: boolean;
}

export interface ProgressRequest {
  readonly leaseStamp: number;
  readonly pid: number;
  readonly offset: number;
  /** JSON text. */
  readonly text: string;
  readonly ttlSeconds: number;
}

/** `nextDeliveryUs`: a stamp; 0 = not known. `progress`, `result`, `waitsFor` and `data` are JSON texts. */
export type StatusView = Pick<
  DeliveryStatus,
  | 'state'
  | 'final'
  | 'offset'
  | 'attempts'
  | 'lastError'
  | 'progressVersion'
  | 'outcome'
  | 'suspension'
  | 'log'
  | 'phase'
  | 'worker'
  | 'priority'
  | 'messageId'
  | 'resultError'
  | 'headers'
> & {
  readonly progress?: string;
  readonly result?: string;
  readonly waitsFor?: string;
  readonly data?: string;
  readonly pause?: Omit<StatusPause, 'until'> & { readonly untilUs: number };
  readonly nextDeliveryUs: number;
  readonly enqueuedUs?: number;
  readonly startedUs?: number;
  readonly finishedUs?: number;
  readonly errors?: readonly (Omit<AttemptError, 'at'> & { readonly atUs: number })[];
};
