/** Decoded directories and index pages of sorted packs. The least recently used leave first. */
import { LinkedList, ListNode } from '../../platform/base/linked-list.ts';

export type Tables = readonly Float64Array[];

/** Memory of an entry beyond its cells. */
const entryBytes = 400;

class Entry extends ListNode<Entry> {
  readonly key: number;
  readonly tables: Tables;
  readonly bytes: number;

  constructor(key: number, tables: Tables) {
    super();
    this.key = key;
    this.tables = tables;
    this.bytes = tables.reduce((sum, { byteLength }) => sum + byteLength, entryBytes);
  }
}

export class TableCache {
  bytes = 0;
  readonly #bytesMax: number;
  readonly #entries = new Map<number, Entry>();
  readonly #order = new LinkedList<Entry>();
  readonly #reading = new Map<number, Promise<Tables>>();
  #nextKey = 0;

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  /** The first of `count` keys that nobody else has. */
  reserveKeys(count: number): number {
    this.#nextKey += count;
    return this.#nextKey - count;
  }

  get(key: number): Tables | undefined {
    const entry = this.#entries.get(key);
    if (entry === undefined) return undefined;
    this.#order.remove(entry);
    this.#order.add(entry);
    return entry.tables;
  }

  /** For a key that `get` does not have. Concurrent callers share one read. */
  load(key: number, read: () => Promise<Tables>): Promise<Tables> {
    const reading = this.#reading.get(key) ?? this.#read(key, read).finally(() => this.#reading.delete(key));
    this.#reading.set(key, reading);
    return reading;
  }

  async #read(key: number, read: () => Promise<Tables>): Promise<Tables> {
    const entry = new Entry(key, await read());
    this.#entries.set(key, entry);
    this.#order.add(entry);
    this.bytes += entry.bytes;
    // A lookup needs a directory and a page.
    while (this.bytes > this.#bytesMax && this.#entries.size > 2) {
      const oldest = this.#order.oldest as Entry;
      this.#order.remove(oldest);
      this.#entries.delete(oldest.key);
      this.bytes -= oldest.bytes;
    }
    return entry.tables;
  }
}
