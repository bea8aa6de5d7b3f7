/** Which shard has a partition or a lease, as learned from responses. It is a hint: the broker forwards misrouted requests. */
import { shardHints, shardOfPartition } from '@lanemq/protocol';
import type { Answer } from './transport.ts';

interface Placement {
  /** The header that it was read from. */
  readonly text: string;
  /** The queue has the shards from `first` on, `width` in all. */
  readonly first: number;
  readonly width: number;
  readonly separator: string;
  /** By consumer group. */
  readonly turns: Map<string | null, Turns>;
}

interface Turns {
  /** The shard at which the latest pop started. Both fields count from the queue's first shard. */
  last: number;
  /** By shard: how many pops in a row have found it empty. At least one is 0. */
  readonly misses: number[];
}

const shardsName = shardHints.shards.toLowerCase();
const leadsName = shardHints.leads.toLowerCase();
const placementPattern = /^(\d{1,3})(?:-(\d{1,3}))?(?:; separator=(\S+))?$/;
/** Of queues, of leases, and of groups per queue. */
const entriesMax = 4096;
/** The broker stops asking a shard that has been empty so often. Under an even load, a shard is empty only now and then. */
const missesMin = 4;
const encoder = new TextEncoder();

/** Sets an entry, and drops the oldest one if the map is full. */
export function remember<Key, Value>(map: Map<Key, Value>, key: Key, value: Value): void {
  if (map.size >= entriesMax && !map.has(key)) map.delete(map.keys().next().value as Key);
  map.set(key, value);
}

/** What it does not know is in shard 0. */
export class ShardMap {
  /** True if the broker is a member of a cluster, or has several shards. It then copies each push further. */
  areHinted = false;
  readonly #queues = new Map<string, Placement>();
  readonly #leases = new Map<string, number>();

  /** Takes the response to a push to the queue, or to a pop of it. */
  learn(queue: string, { headers }: Answer): void {
    this.areHinted ||= headers.get(leadsName) !== null;
    const text = headers.get(shardsName);
    if (text === (this.#queues.get(queue)?.text ?? null)) return;
    const [, first, last = first, separator = ''] = placementPattern.exec(text ?? '') ?? [];
    const width = Number(last) - Number(first) + 1;
    if (text === null || !(width > 0)) this.#queues.delete(queue);
    else remember(this.#queues, queue, { text, first: Number(first), width, separator, turns: new Map() });
  }

  isSpread(queue: string): boolean {
    return (this.#queues.get(queue)?.width ?? 1) > 1;
  }

  ofPartition(queue: string, partition: string): number {
    const placement = this.#queues.get(queue);
    if (placement === undefined || placement.width === 1) return placement?.first ?? 0;
    const name = encoder.encode(partition || 'Default');
    return placement.first + shardOfPartition(name, 0, name.length, placement.width, placement.separator);
  }

  ofLease(leaseId: string | undefined): number {
    return this.#leases.get(leaseId ?? '') ?? 0;
  }

  /**
   * The shard at which the group's next pop of a spread queue starts, and the one in which it is expected to end; nothing for any other
   * queue. It starts after the expected end of the latest pop, which would otherwise also get the turns of the empty shards before it.
   */
  takeTurn(queue: string, group: string | null): readonly [first?: number, expected?: number] {
    const placement = this.#queues.get(queue);
    if (placement === undefined || placement.width === 1) return [];
    const { first, width } = placement;
    const turns = placement.turns.get(group) ?? {
      last: Math.floor(Math.random() * width),
      misses: Array(width).fill(0),
    };
    remember(placement.turns, group, turns);
    const endFrom = (shard: number, misses: number): number =>
      turns.misses[shard] >= misses ? endFrom((shard + 1) % width, misses) : shard;
    turns.last = (endFrom(turns.last, 1) + 1) % width;
    return [first + turns.last, first + endFrom(turns.last, missesMin)];
  }

  /** Notes where a pop got its messages, and which shards it passed on the way there. */
  delivered(queue: string, group: string | null, partition: string, leaseId: string, asked: number | undefined): void {
    const shard = this.ofPartition(queue, partition);
    if (shard > 0 && leaseId !== '') remember(this.#leases, leaseId, shard);
    const placement = this.#queues.get(queue);
    const turns = placement?.turns.get(group);
    if (placement === undefined || turns === undefined || asked === undefined) return;
    const { first, width } = placement;
    const end = shard - first;
    for (let passed = Math.max(0, asked - first) % width; passed !== end; passed = (passed + 1) % width)
      turns.misses[passed]++;
    turns.misses[end] = 0;
  }
}
