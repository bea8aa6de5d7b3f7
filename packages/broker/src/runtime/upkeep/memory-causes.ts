/** Finds what takes much of a shard's memory, and says how to free it. */
import { type BrokerState, defaultTenant, dutiesOf, type Queue } from '../../core/mod.ts';
import type { Store } from '../store/store.ts';
import { rowBytes } from './state-size.ts';

export interface MemoryCause {
  readonly bytes: number;
  /** Names the cause and its cure. */
  readonly advice: string;
  readonly isPartitions?: boolean;
}

export interface LargeQueue extends MemoryCause {
  readonly tenant: number;
}

/** Approximate heap bytes of a queue, or of a group on a queue. */
const queueBytes = 1300;

/** Includes the partitions of the queue's filtered groups. */
export function emptyPartitionsOf(queue: Queue): number {
  return queue.filtered.reduce((sum, hidden) => sum + emptyPartitionsOf(hidden), queue.slotCount - queue.filledSlots);
}

/** The kind of state that takes the most memory. Its advice names no queue, so anybody may see it. */
export function largestKind(store: Store): MemoryCause {
  const { state } = store;
  const { partitions, deadLetters, due, queues, subscriptions } = state;
  const ofKinds = dutiesOf('memory').map((useOf) => useOf(state));
  const kinds: readonly (readonly [name: string, bytes: number, cure: string])[] = [
    [
      'partitions',
      partitions.count * partitionBytes(state),
      'consume the backlog, and set forgetAfterSeconds on job queues',
    ],
    ['dead letters', deadLetters.count * rowBytes.deadLetter + deadLetters.textBytes, 'redrive or purge them'],
    ['delayed and cancelled messages', due.size * rowBytes.delayed, 'shorten delays and retention'],
    ...ofKinds.map(({ name, bytes, cure }) => [name, bytes, cure] as const),
    ['queues and groups', (queues.size + subscriptions.size) * queueBytes, 'delete unused ones'],
    ['message indexes', store.stats()['sidecarBytes'] ?? 0, 'shorten retention and dedupWindowSeconds'],
  ];
  const [name, bytes, cure] = kinds.reduce((largest, kind) => (kind[1] > largest[1] ? kind : largest));
  return { bytes, advice: `${name} take the most: ${cure}`, isPartitions: name === 'partitions' };
}

/** Queues whose partitions and dead letters take at least `tableBytes`, largest first. */
export function largeQueues(state: BrokerState, tableBytes: number): LargeQueue[] {
  const found: LargeQueue[] = [];
  for (const queue of state.queueByNumber.values()) {
    if (queue.group !== null) continue;
    const partitions = queue.filtered.reduce((sum, { slotCount }) => sum + slotCount, queue.slotCount);
    const bytes = partitions * partitionBytes(state) + queue.deadLetterCount * rowBytes.deadLetter;
    if (bytes === 0 || bytes < tableBytes) continue;
    const owner = queue.tenant === defaultTenant ? '' : ` of tenant ${queue.owner.name}`;
    found.push({ tenant: queue.tenant, bytes, advice: `queue ${queue.name}${owner} has ${causeIn(queue)}` });
  }
  return found.sort((a, b) => b.bytes - a.bytes);
}

function partitionBytes({ partitions }: BrokerState): number {
  return rowBytes.partition + rowBytes.position + partitions.liveNameBytes / Math.max(1, partitions.count);
}

/** What keeps most of the queue's partitions. */
function causeIn(queue: Queue): string {
  const { slotCount, deadLetterCount, forgetUs } = queue;
  if (deadLetterCount > slotCount / 2) return `${deadLetterCount} dead letters: redrive or purge them`;
  if (queue.depth() > slotCount / 2 && queue.filledSlots > slotCount / 2) {
    return `${slotCount} partitions with a backlog: add workers, or delete the groups that no longer consume it`;
  }
  const byName = queue.subscriptions.find(
    ({ registered, placedCursors }) => !registered && placedCursors > slotCount / 2,
  );
  if (byName !== undefined && forgetUs > 0 && queue.subscriptions.length + queue.readers.length > 1) {
    return `${slotCount} partitions that keep the positions of group ${byName.group}: delete it, or let it pop the whole queue`;
  }
  const hasLongerPeriod = Math.max(queue.completedUs, queue.keptEmptyUs(0)) > forgetUs;
  const overrides = forgetUs > 0 && hasLongerPeriod ? ', and the options that override it' : '';
  const cure = `${forgetUs === 0 ? 'set' : 'lower'} its forgetAfterSeconds${overrides}`;
  return `${slotCount} partitions: to delete those of finished jobs, ${cure}`;
}
