/** The stored cursors of the sweeps for failure handlers: the ISO time up to which every failure has its handler's job. */
import type { KvEntry, LaneClient } from '@lanemq/client';

const namespace = 'lanemq-on-failure';
const clockKey = 'lanemq:clock';
/** A new handler does not run for months of old failures. */
const firstLookBackMs = 86_400_000;
/** Cursors lag by this time, because the shards of a spread queue can commit out of order. */
export const cursorLagMs = 5000;

/** With microseconds, as the broker writes times, so that cursors compare as text. */
export const cursorAt = (ms: number): string => new Date(ms).toISOString().replace('Z', '000Z');

export class FailureCursors {
  readonly #keys: ReturnType<LaneClient['kv']['of']>;

  constructor(client: LaneClient, queue: string) {
    this.#keys = client.kv.of({ queue, partition: '_:cursors' });
  }

  async read(name: string): Promise<string> {
    const { value } = await this.#keys.get<string>(namespace, name);
    if (value !== undefined) return value;
    const first = cursorAt((await this.brokerTimeMs()) - firstLookBackMs);
    await this.#keys.putIfAbsent(namespace, name, first, { forever: true });
    return first;
  }

  async write(name: string, cursor: string): Promise<void> {
    await this.#keys.put(namespace, name, cursor, { forever: true });
  }

  /** This machine's clock may be wrong, or faked by a test, so the broker's is read from a key. */
  async brokerTimeMs(): Promise<number> {
    await this.#keys.put(namespace, clockKey, 0, { ttl: '1h' });
    return Date.parse(((await this.#keys.get(namespace, clockKey)) as KvEntry).updatedAt);
  }
}
