/** Records of timers: messages that are pushed later. Their kinds are in record-kinds.ts. */

/** When a timer runs again: after every `everyMs` milliseconds, or at the times of a cron expression. */
export interface TimerRepeat {
  /** 0 = `cron` tells the times. */
  readonly everyMs: number;
  readonly cron: string;
  /** Name of the time zone of `cron`. */
  readonly timeZone: string;
  /**
   * What becomes of runs whose time passed while the broker could not fire.
   *
   *   skip  a run that is more than a minute late is left out
   *   once  one message stands for all of them
   *   all   each has its message
   */
  readonly missed: 'skip' | 'once' | 'all';
}

/** Facts that only timers have which repeat, have failed, or were scheduled with a token or headers. */
export interface TimerNotes {
  readonly repeat: TimerRepeat | null;
  /** Milliseconds that name the next run in its transactionId; 0 = the timer does not repeat. */
  readonly runMs: number;
  /** True when the timer repeats and has run before. */
  readonly hasRun: boolean;
  /** Failed tries of the next run. */
  readonly attempts: number;
  /** Why the last try failed; null = none did. */
  readonly error: string | null;
  /** Stamp for which the run was planned that failed; 0 = none did. */
  readonly runUs: number;
  /** Stamp of the last run or try; 0 = there was none. */
  readonly changedUs: number;
  /** Name of whoever scheduled the timer, which is stored with its messages; missing = not known. */
  readonly subject?: string;
  /** Headers of its messages, as JSON. */
  readonly headers?: string;
}

/** Facts that a new timer and a stored one have alike. */
interface TimerFacts {
  /** Number of the tenant that owns the timer. */
  readonly tenant: number;
  /** Stamp of the operation. */
  readonly scheduledUs: number;
  /** Place among the timers of the operation, from 0. */
  readonly index: number;
  /** Stamp that the timer waits for. */
  readonly dueUs: number;
  /** As in DueChangedRecord. */
  readonly isDate: boolean;
  /** True when the payload is stored encrypted. */
  readonly isEncrypted: boolean;
  /** Null = there are none. */
  readonly notes: TimerNotes | null;
}

/** UTF-8 of queue, key, partition and transactionId of the future message, one directly behind the other in `bytes`. */
export interface TimerTexts {
  readonly bytes: Uint8Array;
  readonly queueStart: number;
  readonly keyStart: number;
  readonly partitionStart: number;
  readonly txnStart: number;
  readonly textsEnd: number;
}

/** A timer to store, in place of the one with the same queue and key. */
export interface NewTimer extends TimerFacts {
  readonly texts: TimerTexts;
  readonly payload: Uint8Array;
  /** As in PushItems. */
  readonly isOwnPush?: boolean;
}

/** A timer as it is read from the log or from a snapshot. The bytes are valid during the call that hands it over. */
export interface StoredTimer extends TimerFacts, TimerTexts {
  /** The payload in the log. In a record the address is relative to `recordBase`. */
  readonly address: number;
  readonly length: number;
  readonly checksum: number;
}

/** Ends timers: they fired for the last time, or were cancelled. */
export interface TimersEndedRecord {
  readonly tenant: number;
  readonly queue: string;
  readonly timerKeys: readonly string[];
  /** True: they fired, and their messages are in the same entry, unless they were duplicates. False: they were cancelled. */
  readonly fired: boolean;
}

/** Makes a timer wait again: for its next run, or after a failure. */
export interface TimerWaitsRecord {
  readonly tenant: number;
  readonly queue: string;
  readonly timerKey: string;
  /** Stamp that the timer waits for. */
  readonly dueUs: number;
  readonly isDate: boolean;
  readonly notes: TimerNotes;
}

/** Features that an operator has switched off; what is missing is on. */
export interface SwitchesRecord {
  /** Calls about keys and values. */
  readonly kv: boolean;
  readonly timersSchedule: boolean;
  readonly timersFire: boolean;
  /** Everything about ephemeral queues but status reads; missing = on. */
  readonly ephemeral?: boolean;
}
