/** `/api/v1/timers…`: messages that are pushed later. */
import type { MessageHeaders } from './push.ts';

/** Names of the operations on timers. `reschedule` does the same as `schedule`. */
export type TimerOperationName = 'schedule' | 'reschedule' | 'cancel';

/** What becomes of the runs of a timer whose time passed while the broker could not fire: see `missed` below. */
export type TimerMissedRuns = 'skip' | 'once' | 'all';

/** One timer operation. A timer is identified by its queue and key. */
export interface TimerOperationBody {
  readonly op: TimerOperationName;
  /** The queue that receives the message. It is created when the timer fires, if needed. */
  readonly queue: string;
  /** Names the timer within the queue: 1 to 512 bytes. */
  readonly timerKey: string;
  /** Whole milliseconds from now; 0 or less = at once. Scheduling needs this, `dueAt`, `everyMs` or `cron`. */
  readonly delayMs?: number;
  /** ISO time, or milliseconds since 1970; a time that has passed = at once. Instead of `delayMs`. */
  readonly dueAt?: string | number;
  /** Repeats the timer at this interval in milliseconds, at least 1,000. */
  readonly everyMs?: number;
  /** The timer runs at the times of this cron expression: five fields, or six with seconds first. */
  readonly cron?: string;
  /** Time zone of `cron`, such as `Europe/Rome`. Default: `UTC`. */
  readonly timeZone?: string;
  /**
   * What a repeating timer does with missed runs. `skip` omits runs that are more than a minute late. `once`, the
   * default, pushes one message for all of them. `all` pushes one for each.
   */
  readonly missed?: TimerMissedRuns;
  /**
   * The message's `transactionId`, by which it is deduplicated when the timer fires. A repeating timer appends `@` and
   * the time of the run in milliseconds since 1970. Default: the message ID.
   */
  readonly txn?: string;
  /** The JSON payload in base64; at most 1 MiB of JSON. */
  readonly payload?: string;
  /** True: `payload` is the base64 of zstd-compressed JSON. Default false. */
  readonly payloadZstd?: boolean;
  /** Name of the partition; missing = `Default`. */
  readonly partition?: string;
  /** Headers of the message, as in a push. */
  readonly headers?: MessageHeaders;
}

/** Result of an operation on a timer. */
export interface TimerResult {
  /** False only for `absent`. */
  readonly ok: boolean;
  /**
   * `scheduled`: the timer is new. `rescheduled`: it replaced one with the same queue and key. `cancelled`: it will not
   * fire. `absent`: there is no such timer; it may have fired already.
   */
  readonly status: 'scheduled' | 'rescheduled' | 'cancelled' | 'absent';
  readonly queue: string;
  readonly timerKey: string;
  /** transactionId of the message; of an absent timer the one that was sent, if any. */
  readonly txn?: string;
  /** ID that the message will have; for a repeating timer, that of the next message. */
  readonly messageId?: string;
  /** ISO time before which the timer does not fire. */
  readonly deliverAt?: string;
}

/** Response to `POST /api/v1/timers`. */
export interface TimerResults {
  /** One for each operation, in the same order. */
  readonly results: readonly TimerResult[];
}

/** A timer that has not fired yet. */
export interface TimerRow {
  readonly queue: string;
  readonly timerKey: string;
  /** Name of the partition. */
  readonly partition: string;
  /** ISO time before which it does not fire. */
  readonly deliverAt: string;
  readonly txn: string;
  /** Null for later runs of a repeating timer, whose messages get their IDs when they are stored. */
  readonly messageId: string | null;
  /** Failed attempts to fire. */
  readonly attempts: number;
  /** The error of the last attempt. */
  readonly lastError: string | null;
  /** True: the payload is stored encrypted. */
  readonly encrypted: boolean;
  /** Always false: the broker decompresses payloads before it stores them. */
  readonly payloadZstd: false;
  /** Subject of the token that scheduled the timer, or null. The message inherits it. */
  readonly producerSub: string | null;
  /** Always false: a timer fires in one step. */
  readonly claimed: false;
  readonly createdAt: string;
  readonly updatedAt: string;
  /** Headers of the message; absent when there are none. */
  readonly headers?: MessageHeaders;
  /** Present for a repeating timer. */
  readonly everyMs?: number;
  readonly cron?: string;
  readonly timeZone?: string;
  readonly missed?: TimerMissedRuns;
  /** ISO time at which a repeating timer last fired, or skipped a missed run. Absent before that, and while it fails to fire. */
  readonly lastRunAt?: string;
}

/** Response to `GET /api/v1/timers/{queue}/{timerKey}`. */
export type TimerPeek =
  | { readonly found: false }
  | ({
      readonly found: true;
      /** As it is stored, in base64. */
      readonly payload: string;
    } & TimerRow);

/** Response to `GET /api/v1/timers/{queue}`: timers in the order of their keys' bytes. */
export interface TimerPage {
  readonly rows: readonly TimerRow[];
  /** True when more timers follow. */
  readonly truncated: boolean;
  /** `after` of the next page; null on the last one. */
  readonly nextAfter: string | null;
}

/** Response to `GET /api/v1/timers`: timers of all queues, earliest first. */
export interface TimerAgenda {
  readonly rows: readonly TimerRow[];
  /** `after` of the next page; null on the last one. */
  readonly next: string | null;
}

/** Response to `GET /api/v1/timers/{queue}?mode=count`. */
export interface TimerCount {
  readonly count: number;
}

/** Codes of errors of these calls, in `reason`. */
export type TimerRefusalReason =
  | 'timers_bad_body'
  | 'timers_bad_op'
  | 'timers_queue_required'
  | 'timers_key_required'
  | 'timers_key_too_large'
  | 'timers_txn_too_large'
  | 'timers_delay_required'
  | 'timers_bad_time'
  | 'timers_bad_repeat'
  | 'timers_payload_required'
  | 'timers_payload_not_base64'
  | 'timers_payload_not_json'
  | 'timers_payload_too_large'
  | 'timers_payload_not_zstd'
  | 'timers_too_many_ops'
  | 'timers_duplicate_in_call'
  | 'timers_server_owned_field'
  | 'timers_count_prefix_too_large'
  | 'timers_count_takes_no_page'
  | 'timers_read_mode_unknown';

/** Response to `GET /api/v1/system/kv-timers`: features that an operator can disable for all tenants. */
export interface FeatureSwitches {
  /** The key-value store, including locks. */
  readonly kvEnabled: boolean;
  /** Scheduling of timers. Cancelling always works. */
  readonly timersScheduleEnabled: boolean;
  /** Firing of timers. While it is off, timers wait, and then fire late. */
  readonly timersFireEnabled: boolean;
  /** Always 0; for Queen MQ clients. */
  readonly quotaTenants: 0;
  readonly quotaAgeMs: null;
  readonly quotaHot: 0;
}

/** Body of `POST /api/v1/system/kv-timers`: at least one of its fields; what is missing stays as it is. */
export interface FeatureSwitchesBody {
  readonly kv?: boolean;
  readonly timersSchedule?: boolean;
  readonly timersFire?: boolean;
}
