/** Inputs and outputs of the operations on timers. */
import type { TimerRepeat } from '../../core/mod.ts';

/** A timer that has not fired yet. Times are stamps. */
export interface TimerView {
  readonly queue: string;
  readonly timerKey: string;
  readonly partition: string;
  readonly txn: string;
  /** Null: the message gets its id when it is stored. */
  readonly messageId: string | null;
  readonly deliverUs: number;
  readonly place: TimerPlace;
  readonly attempts: number;
  /** Why the last try failed; null = none did. */
  readonly error: string | null;
  /** Its payload is shown as ciphertext. That of a plain queue is decrypted. */
  readonly isEncrypted: boolean;
  readonly createdUs: number;
  readonly updatedUs: number;
  /** 0 or missing = not known. */
  readonly lastRunUs?: number;
  /** Null = it does not repeat. */
  readonly repeat: TimerRepeat | null;
  /** Who scheduled it; null = not known. */
  readonly subject: string | null;
  /** As JSON; null = none. */
  readonly headers: string | null;
}

export interface TimerPageRequest {
  readonly queue: string;
  /** Only timers whose keys lie behind this one; null = from the first on. */
  readonly after: string | null;
  readonly limit: number;
  readonly keyPrefix?: string;
  readonly partitionPrefix?: string;
}

export interface TimerPageView {
  readonly rows: readonly TimerView[];
  /** Null on the last page. */
  readonly nextAfter: string | null;
}

/** Place in the order of times. The next page starts behind it. */
export interface TimerPlace {
  readonly dueUs: number;
  readonly scheduledUs: number;
  readonly index: number;
}

export interface TimerAgendaView {
  readonly rows: readonly TimerView[];
  /** Null on the last page. */
  readonly next: TimerPlace | null;
}

export interface TimerPeekView {
  readonly timer: TimerView | null;
  readonly values: Uint8Array;
}

/** The first timers of a queue in the order of their keys, and the number of all. */
export interface QueueTimers {
  readonly queue: string;
  readonly count: number;
  readonly rows: readonly TimerView[];
}
