/** When queues were reset or deleted while a member had failed. The copies that it returns with are older, and are dropped. */
import type { EphemeralName } from '../../engine/mod.ts';

/** As long as a cluster remembers a silent member. */
const keepUs = 3_600_000_000;
/** Beyond this, the oldest are forgotten. */
const countMax = 10_000;

function keyOf({ number, queue }: EphemeralName): string {
  return `${number}\n${queue}`;
}

export class Tombstones {
  readonly #all = new Map<string, { readonly name: EphemeralName; readonly clearedUs: number }>();

  get size(): number {
    return this.#all.size;
  }

  names(): EphemeralName[] {
    return [...this.#all.values()].map(({ name }) => name);
  }

  set({ number, queue }: EphemeralName, clearedUs: number): void {
    const name = { number, queue };
    this.take(name);
    this.#all.set(keyOf(name), { name, clearedUs });
    const [oldest] = this.#all.keys();
    if (this.#all.size > countMax) this.#all.delete(oldest);
  }

  /** Removes a tombstone and returns its timestamp; 0 = there is none. */
  take(name: EphemeralName): number {
    const key = keyOf(name);
    const clearedUs = this.#all.get(key)?.clearedUs ?? 0;
    this.#all.delete(key);
    return clearedUs;
  }

  expire(nowUs: number): void {
    for (const [key, { clearedUs }] of this.#all) if (nowUs - clearedUs > keepUs) this.#all.delete(key);
  }
}
