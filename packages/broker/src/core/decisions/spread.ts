/**
 * Queues whose partitions are spread over the shards of a broker. Each shard has a queue of that name, with the partitions whose names fall to
 * it. Partitions of one name are together in all queues that are spread over the same shards.
 */

import { shardOfPartition } from '@lanemq/protocol';
import type { BrokerState } from '../state/broker-state.ts';
import type { Queue } from '../state/queue.ts';
import type { TransactionRequest } from '../transaction.ts';
import { pushSlice } from './commands.ts';
import { type DecisionContext, findPartition, findQueue } from './decision.ts';
import type { Refusal } from './outcomes.ts';

const decoder = new TextDecoder('utf-8', { ignoreBOM: true });

/** The shard of the partition `bytes[start, end)` of a spread queue. */
export function shardInQueue(queue: Queue, bytes: Uint8Array, start: number, end: number): number {
  return queue.firstShard + shardOfPartition(bytes, start, end, queue.spread, queue.accountSeparator);
}

/** Refuses to make a partition of a spread queue in a shard to which its name does not fall. */
export function partitionElsewhere(
  { identity }: BrokerState,
  queue: Queue,
  bytes: Uint8Array,
  start: number,
  end: number,
): Refusal | null {
  if (queue.spread < 2 || shardInQueue(queue, bytes, start, end) === identity.shard) return null;
  return {
    ok: false,
    code: 'other_shard',
    message: `the queue ${queue.name} is spread, and has a partition of this request in another shard: nothing was done`,
  };
}

type Items = Partial<Pick<TransactionRequest, 'acks' | 'push' | 'kv' | 'timers' | 'positions'>>;

/** What a command touches. */
export interface Footprint {
  /** Widths of its spread queues, by name. */
  readonly widths: ReadonlyMap<string, number>;
  /** Partition names in those queues. */
  readonly partitions: ReadonlySet<string>;
  /** Describes an item that lives in the tenant's home shard; null = there is none. */
  readonly unspread: string | null;
}

export function footprintOf(
  context: DecisionContext,
  { acks = [], push, kv = [], timers = [], positions = [] }: Items,
): Footprint {
  const { state } = context;
  const widths = new Map<string, number>();
  const partitions = new Set<string>();
  let unspread: string | null = null;
  const note = (queue: string, partition: () => string): void => {
    const width = widthOf(context, queue);
    if (width === 0)
      unspread ??= `the queue ${queue}, which ${findQueue(context, queue) ? 'is not spread' : 'does not exist'}`;
    else {
      widths.set(queue, width);
      partitions.add(partition());
    }
  };
  for (const { items } of acks) {
    for (const pid of items.pids.subarray(0, items.count)) {
      const slot = pid < 0 ? -1 : findPartition(context, pid);
      // An unknown partition is reported by the ack.
      if (slot >= 0) note(state.queueOfSlot(slot).name, () => state.partitions.nameText(slot));
    }
  }
  for (let row = 0; push && row < push.count * pushSlice.stride; row += pushSlice.stride) {
    const text = (field: number): string =>
      decoder.decode(push.bytes.subarray(push.slices[row + field], push.slices[row + field + 1]));
    note(text(pushSlice.queueStart), () => text(pushSlice.partitionStart));
  }
  for (const origin of push?.links?.origins ?? []) {
    const slot = origin === undefined ? -1 : state.slotOf(origin.originPid);
    if (slot >= 0) note(state.queueOfSlot(slot).name, () => state.partitions.nameText(slot));
  }
  for (const { queue, partition } of positions) note(queue, () => decoder.decode(partition));
  for (const { scope } of kv) {
    if (scope === undefined) unspread ??= 'tenant-wide keys or locks';
    else note(scope.queue, () => scope.partition);
  }
  for (const { queue, partition } of timers) {
    // A missing partition is reported by the cancellation.
    if (partition !== undefined || widthOf(context, queue) === 0) note(queue, () => partition ?? '');
  }
  return { widths, partitions, unspread };
}

/** The number of shards that a queue is spread over; 0 = it is not spread, or does not exist. */
export function widthOf(context: Pick<DecisionContext, 'state' | 'tenant'>, queue: string): number {
  return findQueue(context, queue)?.spread ?? 0;
}

/** The separator by which the partitions of a queue are placed; '' = by their whole names, or it is not spread. */
export function placingSeparator(context: Pick<DecisionContext, 'state' | 'tenant'>, name: string): string {
  const queue = findQueue(context, name);
  return queue?.spread ? queue.accountSeparator : '';
}

/** Explains why spread queues keep partitions of one name in different shards; null = they have the same separator. */
export function unequalSeparators(queues: Iterable<string>, separatorOf: (queue: string) => string): string | null {
  const [first, ...others] = queues;
  const other = others.find((each) => separatorOf(each) !== separatorOf(first));
  if (other === undefined) return null;
  return `the spread queues ${first} and ${other} keep partitions of one name in different shards: create them with the same accountSeparator`;
}

export function otherShard(message: string): Refusal {
  return { ok: false, code: 'other_shard', message };
}

export const atomicRule =
  'with spread queues it must use one partition name, only spread queues and only partition-scoped keys';

/**
 * Refuses an atomic command with spread queues that is not about one partition name. Others would work as long as their partitions
 * happen to be in one shard, and fail with the next customer.
 */
export function severalLanesRefusal({ widths, partitions, unspread }: Footprint): Refusal | null {
  if (widths.size === 0 || (partitions.size === 1 && unspread === null)) return null;
  const [spread] = widths.keys();
  return otherShard(
    `the request combines a partition of the spread queue ${spread} with ${unspread ?? 'other partitions'}: ${atomicRule}`,
  );
}

/** Explains why queues cannot be combined; null = they have the same width. */
export function unequalWidths(widths: ReadonlyMap<string, number>): string | null {
  if (widths.size < 2) return null;
  const examples = new Map([...widths].map(([queue, width]) => [width, `${queue} over ${width} shards`]));
  if (examples.size < 2) return null;
  return `queues are spread with different widths (${[...examples.values()].join(', ')}), so transactions across them fail for most partitions: create them with the same spread`;
}
