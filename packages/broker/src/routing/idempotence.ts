/** Which writes may be repeated, and what to report when a write was applied in part. */
import { type ErrorCode, errorTable } from '@lanemq/protocol';
import { type AckItems, ackStatus, type PushItems, pushSlice, type Refusal } from '../core/mod.ts';

const decoder = new TextDecoder('utf-8', { ignoreBOM: true });

/** Every item has a transactionId, in a queue that deduplicates. */
export function isIdempotentPush(
  { bytes, slices, count }: Omit<PushItems, 'hashes'>,
  withoutDedup: ReadonlySet<string> | null,
): boolean {
  if (withoutDedup === null) return false;
  for (let at = 0; at < count * pushSlice.stride; at += pushSlice.stride) {
    if (slices[at + pushSlice.idEnd] <= slices[at + pushSlice.idStart]) return false;
    if (withoutDedup.size === 0) continue;
    const queue = bytes.subarray(slices[at + pushSlice.queueStart], slices[at + pushSlice.queueEnd]);
    if (withoutDedup.has(decoder.decode(queue))) return false;
  }
  return true;
}

/** Every item names its lease or completes its message. Without a lease, a failure would count twice. */
export function isIdempotentAck({ count, leaseStamps, statuses }: AckItems): boolean {
  return statuses.subarray(0, count).every((status, i) => status === ackStatus.completed || leaseStamps[i] !== 0);
}

export function isUncertain({ code }: Refusal): boolean {
  return code === 'outcome_unknown' || code === 'internal';
}

/** Client errors whose documented meaning includes that nothing was changed. */
const promisesNoChange: readonly ErrorCode[] = [
  'other_shard',
  'too_many_due',
  'too_many_paused',
  'encryption_key_missing',
];

/** The error for a write that one shard refused and another applied. It never claims that nothing was done. */
export function partlyApplied(refusal: Refusal, advice: string): Refusal {
  const { code, message } = refusal;
  const keepsCode = errorTable[code].status < 500 && !promisesNoChange.includes(code);
  return {
    ...refusal,
    isStale: false,
    isFinal: false,
    code: keepsCode ? code : 'outcome_unknown',
    message: `${message}; this holds for one shard of the broker (${code}), and another has done its part: ${advice}`,
  };
}
