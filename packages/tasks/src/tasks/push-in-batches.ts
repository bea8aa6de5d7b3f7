/** Pushes any number of messages, whatever the broker's body limit is. */
import type { PushEntry } from '@lanemq/client';
import { isLaneError } from '../values/classes.ts';

const pushItemsMax = 1000;

/** Removes each batch from `entries` once it is stored. */
export async function pushInBatches(
  entries: PushEntry<unknown>[],
  push: (batch: PushEntry<unknown>[]) => PromiseLike<unknown>,
): Promise<void> {
  for (let size = pushItemsMax; entries.length > 0; ) {
    const batch = entries.slice(0, size);
    try {
      await push(batch);
      entries.splice(0, size);
    } catch (error) {
      if (!(isLaneError(error) && error.status === 413 && batch.length > 1)) throw error;
      size = batch.length >> 1;
    }
  }
}
