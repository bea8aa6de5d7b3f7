/** Rules for streams on spread queues: the acks, state and results of a cycle must be in one shard. */
import type { TransactionRequest } from '../transaction.ts';
import type { DecisionContext } from './decision.ts';
import type { Refusal } from './outcomes.ts';
import { footprintOf, otherShard, placingSeparator, unequalSeparators, widthOf } from './spread.ts';
import type { StreamDescription } from './streams.ts';

/** Refuses a queue that is not spread like the stream's source. */
export function streamQueueRefusal(context: DecisionContext, source: string, queue: string | null): Refusal | null {
  if (queue === null) return null;
  if (widthOf(context, queue) === widthOf(context, source)) {
    const fault = unequalSeparators([source, queue], (name) => placingSeparator(context, name));
    return fault === null ? null : otherShard(fault);
  }
  const described = (name: string): string => {
    const width = widthOf(context, name);
    return `${name} is ${width === 0 ? 'not spread' : `spread over ${width} shards`}`;
  };
  return otherShard(
    `the queues of a stream must be created with the same spread, but ${described(source)} and ${described(queue)}`,
  );
}

/** Checks a request without a partition. `shard` is the one that it names, if any. */
export function streamShardRefusal(
  context: DecisionContext,
  { source }: StreamDescription,
  shard: number | null,
): Refusal | null {
  if (shard !== null) {
    return shard === context.state.identity.shard
      ? null
      : otherShard(`the queue ${source} has no partitions in shard ${shard}`);
  }
  if (widthOf(context, source) === 0) return null;
  return otherShard(`a stream on the spread queue ${source} has no query-wide state: send partition_id or shard`);
}

/** Checks the acks and pushes of a cycle. `slot` is its partition; −1 = it names none. */
export function cycleItemsRefusal(
  context: DecisionContext,
  { source }: StreamDescription,
  slot: number,
  items: Pick<TransactionRequest, 'acks' | 'push'>,
): Refusal | null {
  const { state } = context;
  if (state.spreadQueues.size === 0) return null;
  const { widths, partitions, unspread } = footprintOf(context, items);
  for (const queue of widths.keys()) {
    const refusal = streamQueueRefusal(context, source, queue);
    if (refusal !== null) return refusal;
  }
  if (widthOf(context, source) === 0) return null;
  if (unspread !== null) return otherShard(`a stream on the spread queue ${source} cannot use ${unspread}`);
  if (slot < 0 || [...partitions].every((name) => name === state.partitions.nameText(slot))) return null;
  return otherShard(`a stream on the spread queue ${source} must keep the partition name in its sink`);
}
