/** When queues were reset or deleted while a member had failed. The copies that it returns with are older, and are dropped. */
import { TenantNames } from '../../core/mod.ts';
import type { EphemeralName } from '../../engine/mod.ts';

/** As long as a cluster remembers a silent member. */
const keepUs = 3_600_000_000;
/** Beyond this, the oldest of the tenant with the most are forgotten. */
const countMax = 10_000;

export class Tombstones {
  readonly #all = new TenantNames<{ readonly name: EphemeralName; readonly clearedUs: number }>();

  get size(): number {
    return this.#all.size;
  }

  names(): EphemeralName[] {
    return [...this.#all.values()].map(({ name }) => name);
  }

  set({ number, queue }: EphemeralName, clearedUs: number): void {
    const name = { number, queue };
    this.take(name);
    this.#all.set(number, queue, { name, clearedUs });
    if (this.#all.size > countMax) this.#all.evict();
  }

  /** Removes a tombstone and returns its timestamp; 0 = there is none. */
  take({ number, queue }: EphemeralName): number {
    const clearedUs = this.#all.get(number, queue)?.clearedUs ?? 0;
    this.#all.delete(number, queue);
    return clearedUs;
  }

  expire(nowUs: number): void {
    for (const { name, clearedUs } of this.#all.values()) if (nowUs - clearedUs > keepUs) this.take(name);
  }
}
