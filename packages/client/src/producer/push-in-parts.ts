/** Pushes any number of messages, one request at a time. No later push to one of their partitions comes between the requests. */
import type { PushResult } from '@lanemq/protocol';
import type { ClientContext } from '../context.ts';
import { LaneError } from '../errors.ts';
import { lacksCapacity, notSentBecauseOf } from '../transport/merger.ts';
import type { OpenPush } from './partition-order.ts';
import type { OutgoingItem } from './push.ts';
import { pushItemsMax } from './shared-pushes.ts';

/** It stops at the first failure, so `stored` gets the result of each item that is known to be stored. */
export async function pushInParts(
  { order, producer }: ClientContext,
  items: readonly OutgoingItem[],
  stored: (PushResult | undefined)[],
): Promise<void> {
  const parts: OpenPush[] = [];
  for (let start = 0; start < items.length; start += pushItemsMax) {
    const part = order.beginPush(items[0].item.queue, items.slice(start, start + pushItemsMax));
    if (items.length > pushItemsMax) order.hold(part);
    parts.push(part);
  }
  try {
    for (const part of parts) {
      const outage = part.ready && (await part.ready);
      // As in the merger, a call that has waited through all the retries of another gets none of its own.
      if (outage && part === parts[0]) throw notSentBecauseOf(outage);
      stored.push(...(await producer.sendSplitting(part.items)));
      order.endPush(part);
    }
  } catch (error) {
    const isOutage = error instanceof LaneError && error.retriable && !lacksCapacity(error);
    for (const part of parts) order.endPush(part, isOutage ? error : undefined);
    throw producer.afterParts(error, items, stored);
  }
}
