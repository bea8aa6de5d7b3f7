/** The deduplication keys of `lanemq push --id`. */

import { type LaneClient, LaneError } from '@lanemq/client';
import { UsageError } from './values.ts';

/** The transactionId of each message of the input, by its index. */
export type ImportIds = (index: number) => string;

/** The first message gets the ID itself, so the suffix of the others must not be one that an ID can have. @throws UsageError */
export function importIds(id: string, separator = '#item-'): ImportIds {
  if (/#item-\d+$/.test(id)) throw new UsageError('--id must not end in #item-N, which is added for later messages');
  return (index) => (index === 0 ? id : `${id}${separator}${index}`);
}

/** As `importIds`, but an import that an earlier release began goes on with its keys: `ID`, `ID-1`, `ID-2`. */
export async function resumedImportIds(
  client: LaneClient,
  queue: string,
  lane: string,
  id: string,
): Promise<ImportIds> {
  const ids = importIds(id);
  try {
    const { partitionId } = await client.admin.peek(queue, lane, { limit: 1 });
    const second = await client.admin.getMessage(partitionId, `${id}-1`);
    const first = await client.admin.getMessage(partitionId, id);
    return second.offset === Number(first.offset) + 1 ? importIds(id, '-') : ids;
  } catch (error) {
    // No such messages, or the token may only push.
    if (error instanceof LaneError && (error.status ?? 0) >= 400 && !error.retriable) return ids;
    throw error;
  }
}
