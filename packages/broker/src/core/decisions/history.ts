/**
 * A history is a queue whose messages every reader sees alike, and whose offsets are never used again. Only a truncation or the
 * deletion of the whole queue removes anything.
 */
import type { QueueOptionName } from '@lanemq/protocol';
import { mayRaiseFormat } from '../kinds/data-format.ts';
import type { Queue } from '../state/queue.ts';
import type { DecisionContext } from './decision.ts';
import type { PlannedQueue } from './option-faults.ts';
import { type Refusal, refusal } from './outcomes.ts';

/** They remove, skip or hold back messages, or delete partitions. */
const refusedOptions: readonly QueueOptionName[] = [
  'retentionSeconds',
  'completedRetentionSeconds',
  'maxWaitTimeSeconds',
  'forgetAfterSeconds',
  'partitionIdleSeconds',
  'ttl',
  'delayedProcessing',
  'windowBuffer',
];

/** Null unless the queue is a history. `what` completes "…, which refuses". */
export function historyRefusal(queue: Queue | undefined, what: string): Refusal | null {
  return queue?.isHistory ? refuses(queue.name, what) : null;
}

function refuses(name: string, what: string): Refusal {
  return refusal('bad_request', `queue ${name} is a history, which refuses ${what}`);
}

export function historyOptionsRefusal(
  context: DecisionContext,
  { name, options, setOptions }: PlannedQueue,
  existing: Queue | undefined,
  isReading: boolean,
): Refusal | null {
  if (options.kind !== 'history') return historyRefusal(existing, 'another kind: export it into another queue');
  // A ttl is shown for every queue, and applies only if it is set.
  const refused = refusedOptions.filter((each) => options[each] && (each !== 'ttl' || setOptions.includes(each)));
  if (refused.length > 0) return refuses(name, `${refused.join(', ')}: reset that, and erase with a truncation`);
  if (isReading) return refuses(name, 'to be a reading queue');
  if (existing?.isHistory) return null;
  if (context.state.timers.queue(context.tenant, name) !== undefined) return refuses(name, 'timers: cancel them first');
  const obstacle = existing && obstacleIn(context, existing);
  if (obstacle)
    return refusal('conflict', `queue ${name} cannot become a history, because ${obstacle}: import it into a new one`);
  return mayRaiseFormat(context.state) ? null : refusal('retry', 'a history needs all brokers to be upgraded');
}

function obstacleIn({ state: { due, partitions }, nowUs }: DecisionContext, queue: Queue): string | undefined {
  if (queue.isTaskQueue || queue.hasExpiringJobs) return 'it has jobs';
  // Its shards are configured in turn, and one could refuse after another has changed for good.
  if (queue.spread > 0) return 'it is spread';
  if (queue.origins.length > 0 || queue.route !== null) return 'it has links';
  const isUneven = (slot: number): boolean => {
    const [pid, from] = [partitions.pid[slot], partitions.logStart[slot]];
    return (
      due.cancelledIn(pid, from, partitions.nextOffset[slot] - 1) > 0 ||
      Number.isFinite(due.firstWaiting(pid, from, nowUs, 0))
    );
  };
  if (due.size > 0 && queue.slots.subarray(0, queue.slotCount).some(isUneven))
    return 'it has cancelled or delayed messages';
  return undefined;
}
