/**
 * Keys and their values, in the order of the keys' bytes. Values are kept in memory, as JSON text.
 *
 * Look-ups (`find`, `forEachFrom`) get a stamp and leave out keys that have expired by then, whether or not their rows were
 * removed. A sweep removes such rows: it walks along the column of expiry stamps, so no index of these stamps is needed. A
 * sweep removes only keys that had expired by the last stamp in the log, so the state means the same with and without it.
 */

import { grownFloat64, RowAllocator, rowsAtFirst } from './columns.ts';
import { KvHistory } from './kv-history.ts';
import { OrderedRows } from './ordered-rows.ts';
import { isScopedNamespace, scopedNamespace } from './scoped-names.ts';

/** Memory of a row beside its key and its value, in bytes. */
export const kvRowBytes = 104;
/** Pause between two sweeps, so that constant expiry does not mean constant sweeping. */
const sweepPauseUs = 1_000_000;
const droppedPerSweep = 2000;

export interface KvEntry {
  /** JSON text. */
  readonly value: string;
  /** Greater than that of every earlier write. */
  readonly version: number;
  readonly updatedUs: number;
  /** Stamp at which the key is gone; 0 = never. */
  readonly expiresUs: number;
}

const encoder = new TextEncoder();
const decoder = new TextDecoder('utf-8', { ignoreBOM: true });
const beyondAscii = /[^\0-\x7f]/;
const beyondLatin = /[^\0-\xff]/;

/**
 * Place of a key in the order of all keys: a text with one character for each byte, so that texts compare as the bytes do.
 * The place of a prefix is where the keys with this prefix begin.
 */
export function kvPlace(tenant: number, namespace: string, key: string): string {
  const bytes = beyondAscii.test(key) ? byteString(encoder.encode(key)) : key;
  // A joined text lies in one piece, unlike one of a template: V8 compares it several times faster.
  return [tenant, namespace, bytes].join('\0');
}

function queuePlace(tenant: number, queueNumber: number): string {
  return `${tenant}\0${scopedNamespace(queueNumber, '')}`;
}

/** More arguments than this could overflow the stack. */
const argumentsMax = 4096;

function byteString(bytes: Uint8Array): string {
  let text = '';
  for (let at = 0; at < bytes.length; at += argumentsMax)
    text += String.fromCharCode(...bytes.subarray(at, at + argumentsMax));
  return text;
}

export interface KvNames {
  readonly tenant: number;
  readonly namespace: string;
  readonly key: string;
}

/** Tenant, namespace and name of the key at a place. */
export function namesOfPlace(place: string): KvNames {
  const [tenant, namespace] = place.split('\0', 2);
  const key = place.slice(tenant.length + namespace.length + 2);
  const text = beyondAscii.test(key) ? decoder.decode(Uint8Array.from(key, (byte) => byte.charCodeAt(0))) : key;
  return { tenant: Number(tenant), namespace, key: text };
}

/** Bytes of memory that a text takes. */
export function textBytes(text: string): number {
  return beyondLatin.test(text) ? text.length * 2 : text.length;
}

/** Share of a key with this value in `KvTable.bytes`. */
export function kvWeight(place: string, value: string): number {
  return kvRowBytes + place.length + textBytes(value);
}

export class KvTable {
  readonly #rows = new RowAllocator();
  /** Row of no key: it holds the place that is searched. */
  readonly #probe = this.#rows.take();
  readonly #places: string[] = [''];
  readonly #values: string[] = [''];
  #versions: Float64Array<ArrayBuffer> = new Float64Array(rowsAtFirst);
  #updatedUs: Float64Array<ArrayBuffer> = new Float64Array(rowsAtFirst);
  /** Infinity = never. Rows of no key have Infinity, too. */
  #expiresUs: Float64Array<ArrayBuffer> = new Float64Array(rowsAtFirst).fill(Number.POSITIVE_INFINITY);
  readonly #sorted = new OrderedRows((a, b) => {
    const left = this.#places[a];
    const right = this.#places[b];
    return left < right ? -1 : left === right ? 0 : 1;
  });
  /** The place that was looked up last, and its row: a write follows the look-ups of its decision. −1 = no such key. */
  #foundPlace = '';
  #foundRow = -1;
  /** By the place at which they begin. */
  readonly #namespaces = new Map<string, { keys: number; bytes: number }>();
  /** Memory by tenant. */
  readonly #tenantBytes = new Map<number, number>();
  /** Prefixes of the places of deleted queues' keys, until they are swept. Nothing can address these keys. */
  readonly #dropped = new Set<string>();
  /** Keys of the latest writes. */
  readonly history = new KvHistory();
  /** Memory of keys and values, including expired keys that are not removed yet. */
  bytes = 0;
  /** Number of keys with a TTL, including locks, and expired keys that are not removed yet. */
  expiring = 0;
  /** No key expires before this stamp. */
  #firstExpiryUs = Number.POSITIVE_INFINITY;
  /** Next row to be looked at by the sweep; −1 = none is running. */
  #sweepAt = -1;
  #sweepAfterUs = 0;

  get nextVersion(): number {
    return this.history.next;
  }

  /** Number of keys, including expired keys that are not removed yet. */
  get count(): number {
    return this.#sorted.size;
  }

  #rowOf(place: string): number {
    if (this.#foundPlace === place) return this.#foundRow;
    this.#places[this.#probe] = place;
    const row = this.#sorted.atOrAfter(this.#probe);
    this.#foundPlace = place;
    this.#foundRow = row >= 0 && this.#places[row] === place ? row : -1;
    return this.#foundRow;
  }

  #entry(row: number): KvEntry {
    const expiresUs = this.#expiresUs[row];
    return {
      value: this.#values[row],
      version: this.#versions[row],
      updatedUs: this.#updatedUs[row],
      expiresUs: expiresUs === Number.POSITIVE_INFINITY ? 0 : expiresUs,
    };
  }

  /** The value of a key at the stamp `nowUs`; null = the key does not exist, or has expired. */
  find(place: string, nowUs: number): KvEntry | null {
    const row = this.#rowOf(place);
    return row >= 0 && this.#expiresUs[row] > nowUs ? this.#entry(row) : null;
  }

  /**
   * Visits the keys from a place on, in order, until `visit` returns false. `entry` is null for a key that has expired at
   * the stamp `nowUs`.
   */
  forEachFrom(place: string, nowUs: number, visit: (place: string, entry: KvEntry | null) => boolean): void {
    this.#places[this.#probe] = place;
    this.#sorted.forEachFrom(this.#probe, (row) =>
      visit(this.#places[row], this.#expiresUs[row] > nowUs ? this.#entry(row) : null),
    );
  }

  /** All keys that have not expired at the stamp `nowUs`, in order. */
  *all(nowUs: number): Generator<readonly [place: string, entry: KvEntry]> {
    for (const row of this.#sorted.all()) {
      const place = this.#places[row];
      if (this.#expiresUs[row] > nowUs && !this.#isDropped(place)) yield [place, this.#entry(row)];
    }
  }

  /** Up to `max` keys of a tenant that have not expired at the stamp `nowUs`. */
  someOf(tenant: number, nowUs: number, max: number): KvNames[] {
    const start = `${tenant}\0`;
    const found: KvNames[] = [];
    if (max <= 0) return found;
    this.forEachFrom(start, nowUs, (place, entry) => {
      if (!place.startsWith(start)) return false;
      if (entry !== null && !this.#isDropped(place)) found.push(namesOfPlace(place));
      return found.length < max;
    });
    return found;
  }

  /** True when a partition of the queue has a key that has not expired at `nowUs`. */
  hasScoped(tenant: number, queueNumber: number, nowUs: number): boolean {
    return this.#placesFrom(queuePlace(tenant, queueNumber), nowUs, 1).length > 0;
  }

  /** Leaves the keys of a deleted queue to `collectGarbage`. */
  dropScoped(tenant: number, queueNumber: number): void {
    if (this.hasScoped(tenant, queueNumber, 0)) this.#dropped.add(queuePlace(tenant, queueNumber));
  }

  #isDropped(place: string): boolean {
    return this.#dropped.size > 0 && this.#dropped.has(place.slice(0, place.indexOf('.') + 1));
  }

  #placesFrom(prefix: string, nowUs: number, max: number): string[] {
    const places: string[] = [];
    this.forEachFrom(
      prefix,
      nowUs,
      (place, entry) => place.startsWith(prefix) && (entry === null || places.push(place) < max),
    );
    return places;
  }

  /** Expired keys that are not removed yet count. */
  hasNamespace(tenant: number, namespace: string): boolean {
    return this.#namespaces.has(`${tenant}\0${namespace}\0`);
  }

  /** Tenant-wide namespaces with keys, in order of their names; expired keys that are not removed yet count. */
  namespacesOf(tenant: number): { readonly namespace: string; readonly keys: number; readonly bytes: number }[] {
    const start = `${tenant}\0`;
    return [...this.#namespaces]
      .filter(([place]) => place.startsWith(start))
      .map(([place, sums]) => ({ namespace: place.slice(start.length, -1), ...sums }))
      .filter(({ namespace }) => !isScopedNamespace(namespace))
      .sort((a, b) => (a.namespace < b.namespace ? -1 : 1));
  }

  put(place: string, entry: KvEntry): void {
    let row = this.#rowOf(place);
    if (row < 0) {
      row = this.#rows.take();
      if (row === this.#versions.length) this.#grow(row * 2);
      this.#places[row] = place;
      this.#sorted.add(row);
      this.#foundRow = row;
      this.#count(place, 1, kvWeight(place, entry.value));
    } else {
      this.#count(place, 0, kvWeight(place, entry.value) - kvWeight(place, this.#values[row]));
      if (Number.isFinite(this.#expiresUs[row])) this.expiring--;
    }
    if (entry.expiresUs !== 0) this.expiring++;
    this.#values[row] = entry.value;
    this.#versions[row] = entry.version;
    this.#updatedUs[row] = entry.updatedUs;
    this.#expiresUs[row] = entry.expiresUs === 0 ? Number.POSITIVE_INFINITY : entry.expiresUs;
    this.#firstExpiryUs = Math.min(this.#firstExpiryUs, this.#expiresUs[row]);
  }

  #grow(rows: number): void {
    this.#versions = grownFloat64(this.#versions, rows);
    this.#updatedUs = grownFloat64(this.#updatedUs, rows);
    this.#expiresUs = grownFloat64(this.#expiresUs, rows);
  }

  /** Memory of a tenant's keys and values, including expired keys that are not removed yet. */
  bytesOf(tenant: number): number {
    return this.#tenantBytes.get(tenant) ?? 0;
  }

  #count(place: string, keys: number, bytes: number): void {
    this.bytes += bytes;
    const tenantEnd = place.indexOf('\0');
    const tenant = Number(place.slice(0, tenantEnd));
    const tenantBytes = this.bytesOf(tenant) + bytes;
    if (tenantBytes === 0) this.#tenantBytes.delete(tenant);
    else this.#tenantBytes.set(tenant, tenantBytes);
    const namespace = place.slice(0, place.indexOf('\0', tenantEnd + 1) + 1);
    const sums = this.#namespaces.get(namespace);
    if (sums === undefined) this.#namespaces.set(namespace, { keys, bytes });
    else {
      sums.keys += keys;
      sums.bytes += bytes;
      if (sums.keys === 0) this.#namespaces.delete(namespace);
    }
  }

  delete(place: string): void {
    const row = this.#rowOf(place);
    if (row >= 0) this.#remove(row);
  }

  #remove(row: number): void {
    const place = this.#places[row];
    this.#sorted.remove(row);
    this.#count(place, -1, -kvWeight(place, this.#values[row]));
    if (Number.isFinite(this.#expiresUs[row])) this.expiring--;
    this.#places[row] = '';
    this.#values[row] = '';
    this.#expiresUs[row] = Number.POSITIVE_INFINITY;
    this.#rows.give(row);
    if (this.#foundRow === row) this.#foundRow = -1;
  }

  /** True when a row may be left whose key has expired at the stamp `nowUs`. */
  mayHaveExpired(nowUs: number): boolean {
    return this.#firstExpiryUs <= nowUs;
  }

  /** True while `collectGarbage` has something to do at the stamp `lastStampUs`. */
  hasGarbage(lastStampUs: number): boolean {
    if (this.#dropped.size > 0) return true;
    return this.#sweepAt >= 0 || (this.mayHaveExpired(lastStampUs) && lastStampUs >= this.#sweepAfterUs);
  }

  /** Removes keys that have expired at the stamp `lastStampUs`, among the next `max` rows. */
  collectGarbage(lastStampUs: number, max: number): void {
    if (!this.hasGarbage(lastStampUs)) return;
    const [dropped] = this.#dropped;
    if (dropped !== undefined) {
      const places = this.#placesFrom(dropped, 0, Math.min(max, droppedPerSweep));
      for (const place of places) this.delete(place);
      if (places.length === 0) this.#dropped.delete(dropped);
      return;
    }
    if (this.#sweepAt < 0) {
      this.#sweepAt = 0;
      this.#firstExpiryUs = Number.POSITIVE_INFINITY;
    }
    const end = Math.min(this.#rows.used, this.#sweepAt + max);
    for (let row = this.#sweepAt; row < end; row++) {
      const expiresUs = this.#expiresUs[row];
      if (expiresUs <= lastStampUs) this.#remove(row);
      else if (expiresUs < this.#firstExpiryUs) this.#firstExpiryUs = expiresUs;
    }
    this.#sweepAt = end;
    if (end < this.#rows.used) return;
    this.#sweepAt = -1;
    this.#sweepAfterUs = lastStampUs + sweepPauseUs;
  }
}
