/** Pushes any number of messages, whatever the broker's body limit is. */
import type { PushEntry } from '@lanemq/client';
import { sendInParts } from '@lanemq/protocol';

/** Removes each batch from `entries` once it is stored, so that a repeated call goes on from there. */
export function pushInBatches(
  entries: PushEntry<unknown>[],
  push: (batch: readonly PushEntry<unknown>[]) => PromiseLike<unknown>,
): Promise<void> {
  return sendInParts([...entries], (batch) => push(batch).then(() => entries.splice(0, batch.length)), {
    itemsMax: 1000,
  });
}
