/**
 * Keys of the latest writes, for watches. Versions rise by one with every write, of whatever key. Writes of keys that nobody
 * can watch have a version and no place here, so that they do not push the others out. Snapshots do not hold the history: after
 * a start it begins where the snapshot ends.
 */
export const kvHistoryMax = 65_536;

/** Writes that have left the history are kept by tenant, so that a busy tenant does not end the watches of the others. */
const olderMax = 16_384;

interface OlderWrites {
  /** The first version from which on all writes of the tenant are known. */
  readonly from: number;
  readonly places: string[];
  readonly versions: number[];
}

export class KvHistory {
  /** The writes, in the order of their versions: write number n is at n % kvHistoryMax. */
  readonly #places: string[] = [];
  readonly #versions = new Float64Array(kvHistoryMax);
  /** Number of writes that were added. */
  #added = 0;
  readonly #older = new Map<number, OlderWrites>();
  #olderCount = 0;
  #firstVersion = 1;
  /** One more than the last version. */
  next = 1;

  /** Begins anew with the version `next`. */
  startAt(next: number): void {
    this.#places.length = 0;
    this.#added = 0;
    this.#older.clear();
    this.#olderCount = 0;
    this.#firstVersion = next;
    this.next = next;
  }

  /** The first version from which on all writes of the tenant are known. */
  from(tenant: number): number {
    return this.#older.get(tenant)?.from ?? this.#firstVersion;
  }

  add(place: string): void {
    const at = this.#added % kvHistoryMax;
    if (this.#added >= kvHistoryMax) this.#keepOlder(this.#places[at], this.#versions[at]);
    this.#places[at] = place;
    this.#versions[at] = this.next++;
    this.#added++;
  }

  /** Gives the next version to a write that no watch is told of. */
  pass(): void {
    this.next++;
  }

  /** Beyond `olderMax`, the tenants with the most lose theirs. */
  #keepOlder(place: string, version: number): void {
    const tenant = Number.parseInt(place, 10);
    let older = this.#older.get(tenant);
    if (older === undefined) {
      older = { from: this.#firstVersion, places: [], versions: [] };
      this.#older.set(tenant, older);
    }
    older.places.push(place);
    older.versions.push(version);
    if (++this.#olderCount <= olderMax) return;
    const holders = [...this.#older].filter(([, { versions }]) => versions.length > 0);
    for (const [holder, { versions }] of holders) {
      if (versions.length <= olderMax / 2 / holders.length) continue;
      this.#older.set(holder, { from: versions[versions.length - 1] + 1, places: [], versions: [] });
      this.#olderCount -= versions.length;
    }
  }

  /** Like `forEachAfter`, for a tenant's writes that precede those. */
  forEachOlder(tenant: number, after: number, visit: (place: string, version: number) => void): void {
    const older = this.#older.get(tenant);
    if (older === undefined) return;
    const first = older.versions.findLastIndex((version) => version <= after) + 1;
    for (let at = first; at < older.versions.length; at++) visit(older.places[at], older.versions[at]);
  }

  /** Visits the latest writes with a greater version than `after`, in order, with the places of their keys. */
  forEachAfter(after: number, visit: (place: string, version: number) => void): void {
    const oldest = Math.max(0, this.#added - kvHistoryMax);
    let first = this.#added;
    while (first > oldest && this.#versions[(first - 1) % kvHistoryMax] > after) first--;
    for (let write = first; write < this.#added; write++) {
      visit(this.#places[write % kvHistoryMax], this.#versions[write % kvHistoryMax]);
    }
  }
}
