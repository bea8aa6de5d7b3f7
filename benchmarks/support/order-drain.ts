import type { QueueBuilder } from '@lanemq/client';
import type { OrderEvent } from './order-events.ts';

export type Orders = QueueBuilder<OrderEvent>;

export const concurrency = 32;

/** Consumes order events from the beginning, and checks the order. Event `n` must be in the same partition as event `n + partitions`. */
export async function drain(group: Orders, messages: number, partitions: number, firstOffset = 0): Promise<void> {
  const stop = new AbortController();
  const next = new Float64Array(partitions).fill(firstOffset);
  let handled = 0;
  const handle = ({ data: { number }, offset }: { data: OrderEvent; offset: number }): void => {
    if (offset !== next[number % partitions]++) throw new Error(`message ${number} is out of order`);
    if (++handled === messages) stop.abort();
  };
  await group.subscriptionMode('all').concurrency(concurrency).each().consume(handle, { signal: stop.signal });
}
