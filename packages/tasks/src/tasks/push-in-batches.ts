/** Pushes any number of messages, whatever the broker's limits on a body and on a log entry are. */
import type { LaneError, PushEntry, PushResult } from '@lanemq/client';
import { isTooLarge, sendInParts } from '@lanemq/protocol';

const exceedsEntry = (error: unknown): error is LaneError => Object(error).code === 'items_refused';

/** Sets the item of `stored` for each entry that is stored, and skips such entries, so that a repeated call goes on from there. */
export function pushInBatches(
  entries: readonly PushEntry<unknown>[],
  push: (batch: readonly PushEntry<unknown>[]) => PromiseLike<readonly PushResult[]>,
  stored: PushResult[] = [],
): Promise<void> {
  const send = async (part: readonly number[]): Promise<void> => {
    const indexes = part.filter((index) => stored[index] === undefined);
    const note = (results: readonly PushResult[]): void => {
      for (const [at, result] of results.entries()) if (result.status !== 'error') stored[indexes[at]] = result;
    };
    try {
      if (indexes.length > 0) note(await push(indexes.map((index) => entries[index])));
    } catch (error) {
      if (exceedsEntry(error)) note(error.results);
      throw error;
    }
  };
  return sendInParts([...entries.keys()], send, {
    itemsMax: 1000,
    splitsAfter: (error) => isTooLarge(error) || exceedsEntry(error),
  });
}
