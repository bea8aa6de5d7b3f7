/** A broker in virtual time with a bucket. */
import assert from 'node:assert/strict';
import { createHasher } from '../../../src/codec/mod.ts';
import { deletePartition } from '../../../src/features/partitions/operations.ts';
import { framesOf } from '../../../src/storage/folder/repair/sorted-pieces.ts';
import { contentOf } from '../../../src/storage/packs/frames.ts';
import { SimulatedBucket } from '../../simulation/host/simulated-bucket.ts';
import type { ProcessHost } from '../../simulation/host/simulated-process.ts';
import { SimulatedRandom } from '../../simulation/host/simulated-random.ts';
import { PackMachine, partitionNames } from '../upkeep/pack-machine.ts';

const codec = { checksum: await createHasher(0, 0) };

export const keepSeconds = 60;
export const customers = partitionNames(10);

export class TierMachine extends PackMachine {
  /** Lines of all levels. */
  readonly lines: string[];
  /** Read at each start. */
  readonly tier: { bucket: SimulatedBucket; localBytes: number; keepUs: number; takeOverBeforeUs: number };

  constructor(host: Partial<ProcessHost> = {}, localBytes = 256 * 1024) {
    const lines: string[] = [];
    const tier = {
      bucket: null as unknown as SimulatedBucket,
      localBytes,
      keepUs: keepSeconds * 1e6,
      takeOverBeforeUs: 0,
    };
    super(16_384, {
      tier,
      random: new SimulatedRandom(1),
      log: (level, text) => lines.push(`${level}: ${text}`),
      ...host,
    });
    this.lines = lines;
    this.tier = tier;
    tier.bucket = new SimulatedBucket(this.scheduler);
  }

  get bucket(): SimulatedBucket {
    return this.tier.bucket;
  }

  get errors(): string[] {
    return this.lines.filter((line) => line.startsWith('error'));
  }

  liveKeys(): string[] {
    return this.store.state.tier.ranges.flatMap(({ object }) => object?.key ?? []);
  }

  /** Pushes rounds of messages, at a pace that lets the broker cut and upload. */
  async fill(to = 120, from = 0, queue = 'q'): Promise<void> {
    for (let round = from; round < to; round += 10) {
      await this.pushRounds(customers, round, round + 10, queue);
      await this.pass(1.5);
    }
    await this.pass(10);
  }

  async filled(): Promise<this> {
    await this.start();
    await this.fill();
    assert.ok(this.liveKeys().length >= 2);
    return this;
  }

  deletePartition(partition: string): Promise<void> {
    const request = { queue: 'q', partition, dryRun: false, force: true };
    return this.call(
      (reply) => this.shard.run(deletePartition, request, reply),
      () => undefined,
    );
  }

  /** The objects that hold a text, once inflated. */
  objectsWith(text: string): string[] {
    return this.bucket.packs().filter((key) => {
      const frames = framesOf(new Uint8Array(this.bucket.objects.get(key) ?? []), codec);
      return Buffer.concat(frames.map((frame) => contentOf(frame) ?? assert.fail(key))).includes(text);
    });
  }
}
