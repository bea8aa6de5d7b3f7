/** The records of job options. A cluster writes them once every member has the feature `job-options`. */

export interface UniqueJob {
  /** From `uniqueKeyHash`. */
  readonly key: number;
  /** The message of the job's first call. Its stamp and its index in its append give the job's ID. */
  readonly firstOffset: number;
  readonly firstUs: number;
  readonly firstIndex: number;
  /** Of the job's current message, which is a later one after a debounced call. */
  readonly stampUs: number;
}

/** Sets all options of a job. For a new message, it comes before the block. */
export interface JobOptionsRecord {
  readonly pid: number;
  readonly offset: number;
  readonly priority: number;
  /** 0 = never. */
  readonly expiresUs: number;
  readonly unique?: UniqueJob | undefined;
  /** The offset of the job's previous message, whose logs move to this one. */
  readonly replaces?: number | undefined;
  /** Hashes of transactionIds that name the unique job, from `uniqueKeyHash`. They are added to its earlier aliases. */
  readonly aliases?: readonly number[];
  /** Only in a snapshot. In the log, `dueChanged` has it. */
  readonly movedUs?: number | undefined;
}

/** `merged`: the message was one call of a unique job, which is another message. */
export type WithdrawalReason = 'merged' | 'expired';

/** No group gets the messages at [from, to], as if they were cancelled. */
export interface MessagesWithdrawnRecord {
  readonly pid: number;
  readonly from: number;
  readonly to: number;
  readonly reason: WithdrawalReason;
}
