/** What must hold between the catalogue and the bucket, whichever broker leads. */
import type { BrokerState } from '../../../src/core/mod.ts';
import type { Store } from '../../../src/runtime/mod.ts';
import { Violation } from '../audits/violation.ts';
import type { SimulatedBucket } from '../host/simulated-bucket.ts';

const liveKeys = ({ tier }: BrokerState): string[] => tier.ranges.flatMap(({ object }) => object?.key ?? []);

export class TierAudit {
  readonly #bucket: SimulatedBucket;
  readonly #keepMs: number;
  /** When each object was last known to be live. */
  readonly #liveAtMs = new Map<string, number>();
  /** Objects that were deleted after they had been live. */
  deleted = 0;

  constructor(bucket: SimulatedBucket, keepMs: number) {
    this.#bucket = bucket;
    this.#keepMs = keepMs;
  }

  /** Takes the state of a leader that can commit. */
  see(state: BrokerState, nowMs: number): void {
    for (const key of liveKeys(state)) {
      if (!this.#bucket.objects.has(key)) throw new Violation(`the live object ${key} is not in the bucket`);
      this.#liveAtMs.set(key, nowMs);
    }
  }

  deletes(key: string, nowMs: number): void {
    const liveAtMs = this.#liveAtMs.get(key);
    if (liveAtMs === undefined) return;
    this.deleted++;
    // The clocks of two leaders differ by the time that a frame travels.
    if (nowMs - liveAtMs < this.#keepMs / 2)
      throw new Violation(`${key} is deleted ${nowMs - liveAtMs} ms after its use`);
  }

  /** '' once every member has adopted every object, and nothing else is left in the bucket. */
  unsettled(stores: readonly Store[]): string {
    const { state } = stores[0];
    const live = liveKeys(state).sort().join();
    const held = stores.map(({ segments }) => segments.sealed().flatMap(({ object }) => object?.key ?? []));
    if (held.some((keys) => keys.sort().join() !== live)) return 'a member has other heads than the catalogue lists';
    return this.#bucket.packs().sort().join() === live ? '' : 'the bucket has objects that are not live';
  }
}
