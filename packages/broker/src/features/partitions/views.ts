/** Inputs and outputs of the operations on one partition. */
import type { DeliveryStatus } from '@lanemq/protocol';

export interface PartitionName {
  readonly queue: string;
  readonly partition: string;
}

export interface DeletionRequest extends PartitionName {
  readonly dryRun: boolean;
  readonly force: boolean;
}

export interface RateRequest extends PartitionName {
  readonly maxPerSecond: number | null;
}

export interface MessageName extends PartitionName {
  /** A transactionId or a message ID. */
  readonly id: string;
}

export interface StatusRequest extends MessageName {
  readonly group: string;
  readonly waitMs: number;
}

/** `nextDeliveryUs`: a stamp; 0 = not known. */
export type StatusView = Pick<DeliveryStatus, 'state' | 'offset' | 'attempts' | 'lastError'> & {
  readonly nextDeliveryUs: number;
};
