/** The world of a broker with several shards that belongs to a seed. */
import { SimulatedRandom } from '../host/simulated-random.ts';

export interface ShardsFaults {
  readonly kills: boolean;
  readonly powerCuts: boolean;
  readonly stops: boolean;
  /** The thread of one shard ends, and the process a moment later. */
  readonly lostThreads: boolean;
  /** An operation on the disk of one shard fails. */
  readonly failingOperations: boolean;
  /** The disk of one shard is full for a while. */
  readonly fullDisks: boolean;
}

export interface ShardsOptions {
  readonly seed: number;
  readonly shards: number;
  /** The lowest shard for the partitions of spread queues, as in a large cluster. */
  readonly firstShard: number;
  readonly durationMs: number;
  /** Mean time between two faults. */
  readonly faultEveryMs: number;
  /** Named tenants, beside the default one. */
  readonly tenants: number;
  /** Queue names that each tenant uses. */
  readonly queues: number;
  /** Partition names of each queue. */
  readonly partitions: number;
  readonly senders: number;
  readonly workers: number;
  /** Clients that make queues. */
  readonly operators: number;
  /** They delete queues and tenants, too. */
  readonly deletes: boolean;
  /** All queues are spread before others use them. */
  readonly spreadsFirst: boolean;
  /** Mean time between two requests of a client. */
  readonly thinkMs: number;
  readonly itemsMax: number;
  readonly networkDelayMsMax: number;
  readonly lossShare: number;
  readonly threadDelayMsMax: number;
  readonly turnDelayMsMax: number;
  readonly diskLatencyMsMax: number;
  readonly segmentBytes: number;
  readonly snapshotLogBytes: number;
  readonly faults: ShardsFaults;
}

export function drawShards(seed: number): ShardsOptions {
  const random = new SimulatedRandom(seed, 70);
  const one = <Value>(...values: readonly Value[]): Value => values[random.integer(values.length)];
  const faultShare = one(0, 0.4, 0.7);
  const often = (): boolean => random.chance(faultShare);
  return {
    seed,
    shards: 3,
    firstShard: seed % 4 === 2 ? 1 : 0,
    durationMs: one(3000, 6000, 10_000),
    faultEveryMs: one(300, 1000, 3000),
    tenants: one(0, 1, 2, 4),
    queues: one(1, 2, 3),
    partitions: one(2, 6, 20),
    senders: one(1, 2, 4),
    workers: one(1, 3, 5),
    operators: one(1, 1, 3),
    deletes: random.chance(0.7),
    spreadsFirst: random.chance(0.5),
    thinkMs: one(10, 40, 100),
    itemsMax: one(1, 4, 12),
    networkDelayMsMax: one(0, 1, 10),
    lossShare: one(0, 0.02, 0.1),
    threadDelayMsMax: one(0, 0.2, 5),
    turnDelayMsMax: one(0, 1, 5),
    diskLatencyMsMax: one(0.2, 1, 5),
    segmentBytes: one(4096, 16_384, 65_536),
    snapshotLogBytes: one(8192, 65_536, 1_000_000),
    faults: {
      kills: often(),
      powerCuts: often(),
      stops: often(),
      lostThreads: often(),
      failingOperations: often(),
      fullDisks: often(),
    },
  };
}
