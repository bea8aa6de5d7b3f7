/** The leader deletes retired objects after the keep period. A key that cannot be deleted holds up no other. */
import { ObjectStoreError } from '../../platform/ports/mod.ts';
import type { Ownership } from './ownership.ts';
import type { LeaderWork } from './tier-work.ts';
import type { Uploads } from './uploads.ts';

const deletesPerPass = 256;
const retryUs = { min: 2_000_000, max: 120_000_000 } as const;

export class RetiredObjects {
  readonly #work: LeaderWork;
  readonly #ownership: Ownership;
  readonly #uploads: Uploads;
  /** By key. */
  readonly #failures = new Map<
    string,
    { readonly text: string; readonly delayUs: number; readonly retryAtUs: number }
  >();

  constructor(work: LeaderWork, ownership: Ownership, uploads: Uploads) {
    this.#work = work;
    this.#ownership = ownership;
    this.#uploads = uploads;
  }

  /** '' = no deletion has failed. */
  get problem(): string {
    const [first] = this.#failures.values();
    return first?.text ?? '';
  }

  async deleteDue(): Promise<void> {
    const { host, tier, catalogue, steps, leader } = this.#work;
    const nowUs = host.clock.nowUs();
    const retryAtUs = (key: string): number => this.#failures.get(key)?.retryAtUs ?? 0;
    const due = [...catalogue.retired.values()]
      .filter((object) => object.sinceUs <= nowUs - tier.options.keepUs && !this.#uploads.holds(object))
      .map(({ key }) => key)
      .filter((key) => catalogue.owns(key) && retryAtUs(key) <= nowUs)
      .sort((a, b) => retryAtUs(a) - retryAtUs(b));
    const isUp = (): boolean => (tier.bucket.faultOf('get') ?? tier.bucket.faultOf('delete')) === undefined;
    // This leader awaits each of its records, so all that retired these objects are durable.
    if (due.length === 0 || !isUp() || !(await this.#ownership.mayDelete())) return;
    const keys: string[] = [];
    try {
      for (const key of due.slice(0, deletesPerPass)) if (isUp() && (await this.#delete(key))) keys.push(key);
    } finally {
      if (keys.length > 0) await steps.decide(() => leader.context.journal.tierDeleted({ keys }));
    }
  }

  async #delete(key: string): Promise<boolean> {
    const { host, tier, watcher } = this.#work;
    try {
      await watcher.until(tier.bucket.delete(key));
      this.#failures.delete(key);
      return true;
    } catch (error) {
      if (!(error instanceof ObjectStoreError)) throw error;
      const text = `retired objects cannot be deleted: ${error.message}`;
      if (this.#failures.size === 0) host.log('error', text);
      const delayUs = Math.min(2 * (this.#failures.get(key)?.delayUs ?? retryUs.min / 2), retryUs.max);
      this.#failures.set(key, { text, delayUs, retryAtUs: host.clock.nowUs() + delayUs });
      return false;
    }
  }
}
