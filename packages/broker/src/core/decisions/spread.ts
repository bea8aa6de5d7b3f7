/**
 * Queues whose partitions are spread over the shards of a broker. Each shard has a queue of that name, with the partitions whose names fall to
 * it. Partitions of one name are together in all queues that are spread over the same shards.
 */
import type { BrokerState } from '../state/broker-state.ts';
import type { Queue } from '../state/queue.ts';
import { shardOfPartition } from '../state/spread-place.ts';
import type { TransactionRequest } from '../transaction.ts';
import { pushSlice } from './commands.ts';
import { type DecisionContext, findPartition, findQueue } from './decision.ts';
import type { Refusal } from './outcomes.ts';

const decoder = new TextDecoder('utf-8', { ignoreBOM: true });

/** Refuses to make a partition of a spread queue in a shard to which its name does not fall. */
export function partitionElsewhere(
  { identity }: BrokerState,
  { name, spread }: Queue,
  bytes: Uint8Array,
  start: number,
  end: number,
): Refusal | null {
  if (spread < 2 || shardOfPartition(bytes, start, end, spread) === identity.shard) return null;
  return {
    ok: false,
    code: 'other_shard',
    message: `the queue ${name} is spread, and has a partition of this request in another shard: nothing was done`,
  };
}

/**
 * Refuses a transaction with spread queues that is not about one partition name. Others would work as long as their partitions happen to be in
 * one shard, and fail with the next customer.
 */
export function severalLanesRefusal(context: DecisionContext, request: TransactionRequest): Refusal | null {
  const { state } = context;
  if (state.spreadQueues.size === 0) return null;
  const lanes = new Set<string>();
  let spread = '';
  let others = request.kv.length + request.timers.length;
  const note = (queue: Queue | undefined, partition: () => string): void => {
    if (queue === undefined || queue.spread === 0) others++;
    else {
      spread = queue.name;
      lanes.add(partition());
    }
  };
  for (const { items } of request.acks) {
    for (const pid of items.pids.subarray(0, items.count)) {
      const slot = pid < 0 ? -1 : findPartition(context, pid);
      // An unknown partition is reported by the ack.
      if (slot >= 0) note(state.queueOfSlot(slot), () => state.partitions.nameText(slot));
    }
  }
  const { bytes, slices, count } = request.push ?? { bytes: new Uint8Array(0), slices: new Int32Array(0), count: 0 };
  const text = (start: number, end: number): string => decoder.decode(bytes.subarray(start, end));
  for (let row = 0; row < count * pushSlice.stride; row += pushSlice.stride) {
    const queue = text(slices[row + pushSlice.queueStart], slices[row + pushSlice.queueEnd]);
    note(findQueue(context, queue), () =>
      text(slices[row + pushSlice.partitionStart], slices[row + pushSlice.partitionEnd]),
    );
  }
  for (const { queue, partition } of request.positions)
    note(findQueue(context, queue), () => decoder.decode(partition));
  if (spread === '' || (lanes.size === 1 && others === 0)) return null;
  const what = others > 0 ? 'something else' : 'several partitions';
  return {
    ok: false,
    code: 'other_shard',
    message:
      `the transaction changes ${what} besides a partition of ${spread}, which is spread over several shards: it ` +
      'must use one partition name and only spread queues',
  };
}
