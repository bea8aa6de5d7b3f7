/** Error bodies for things that do not exist. */
import type { ErrorBody } from '@lanemq/protocol';

export const queueMissing: ErrorBody = { error: 'Queue not found', code: 'not_found' };
export const partitionMissing: ErrorBody = { error: 'Partition not found', code: 'not_found' };
export const groupMissing: ErrorBody = { error: 'Consumer group not found', code: 'not_found' };
export const messageMissing: ErrorBody = { error: 'Message not found', code: 'not_found' };

/** The error body of a pause or resumption whose target does not exist. */
export function pauseMissingJson(missing: 'queue' | 'partition' | 'group'): ErrorBody {
  const { error, code } = { queue: queueMissing, partition: partitionMissing, group: groupMissing }[missing];
  return { success: false, error, code };
}
