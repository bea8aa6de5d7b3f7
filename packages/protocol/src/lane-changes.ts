/** `…/partitions/{partition}/give-up` and `…/try-now`: unblocking a stuck partition. */

/** The body of a give-up. */
export interface GiveUpBody {
  /** Offset of the message to dead-letter: `head` in the response of `why`. Refused if the head has moved. */
  readonly offset: number;
  /** Error of the dead letter. Default: that of the last failure, if known. */
  readonly reason?: string | null;
}

/** Response to `give-up`: the message is dead-lettered, and the group continues after it. */
export interface GiveUpResult {
  /** Always true. */
  readonly success: true;
  readonly consumerGroup: string;
  readonly queueName: string;
  readonly partitionName: string;
  /** The message that was dead-lettered. */
  readonly offset: number;
  /** Offset of the group's next message. */
  readonly nextOffset: number;
}

/** Response to `try-now`: the lease, retry delay and failure count are cleared, and the next pop gets the message. */
export interface TryNowResult {
  /** Always true. */
  readonly success: true;
  readonly consumerGroup: string;
  readonly queueName: string;
  readonly partitionName: string;
  /** Offset of the group's next message. */
  readonly nextOffset: number;
  /** True: a worker had leased the message, and may still be processing it. */
  readonly endedLease: boolean;
}

/** Response to `try-now` for all partitions of a queue. */
export interface TryAllNowResult {
  /** Always true. */
  readonly success: true;
  readonly consumerGroup: string;
  readonly queueName: string;
  /** Partitions whose retry delay was ended. */
  readonly lanes: number;
}
