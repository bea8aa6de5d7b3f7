/** Words of the contract in refusals of requests about keys, locks and timers, for codes that have another name in the error table. */
import type { ErrorCode, KvRefusalReason } from '@lanemq/protocol';

export interface RefusalWords {
  /** In `error`. */
  readonly classes: { readonly [Code in ErrorCode]?: string };
  /** In `reason`. */
  readonly reasons: { readonly [Code in ErrorCode]?: string };
}

/** For keys and locks. */
export const keyWords: RefusalWords = {
  classes: {
    retry: 'kv_unavailable',
    stopping: 'kv_unavailable',
    no_leader: 'kv_unavailable',
    outcome_unknown: 'kv_unavailable',
    overloaded: 'rate_limited',
  },
  reasons: {
    retry: 'kv_retry',
    stopping: 'kv_retry',
    no_leader: 'kv_no_leader',
    outcome_unknown: 'kv_timeout',
    kv_bad_request: 'kv_bad_body',
    locks_bad_request: 'locks_bad_body',
  },
};

export const timerWords: RefusalWords = {
  classes: {
    retry: 'timers_unavailable',
    stopping: 'timers_unavailable',
    no_leader: 'timers_unavailable',
    outcome_unknown: 'timers_unavailable',
    overloaded: 'rate_limited',
    internal: 'timers_error',
  },
  reasons: { timers_bad_request: 'timers_bad_body' },
};

export function kvErrorCode(reason: KvRefusalReason): 'kv_bad_request' | 'payload_too_large' {
  return reason === 'kv_value_too_large' || reason === 'kv_key_too_large' ? 'payload_too_large' : 'kv_bad_request';
}
