/**
 * The accounts of one queue that have partitions, one row each. Derived from the names of the partitions. A hidden queue
 * has its own table, with the settings of its base.
 */
import { grownFloat64, grownInt32, RowAllocator } from '../state/columns.ts';
import { NameArena } from '../state/name-arena.ts';
import type { Queue } from '../state/queue.ts';
import { type AccountRules, accountRules } from './account-settings.ts';

const rowsAtFirst = 16;

const encoder = new TextEncoder();
const decoder = new TextDecoder('utf-8', { ignoreBOM: true });

export class AccountTable {
  readonly queue: Queue;
  readonly separator: string;
  partitions = new Int32Array(rowsAtFirst);
  /** Retained messages. */
  messages = new Float64Array(rowsAtFirst);
  #hash = new Int32Array(rowsAtFirst);
  /** Open addressing with linear probing, at most half full: row + 1, or 0. */
  #buckets = new Int32Array(2 * rowsAtFirst);
  readonly #names = new NameArena(rowsAtFirst);
  readonly #rows = new RowAllocator();
  readonly #seed: number;
  #defaults: AccountRules;
  /** Of the rows with settings or a pause. */
  readonly #overridden = new Map<number, AccountRules>();

  /** @param seed a secret, so that clients cannot choose names that collide. */
  constructor(queue: Queue, seed: number) {
    this.queue = queue;
    this.separator = queue.accountSeparator;
    this.#seed = seed;
    this.#defaults = accountRules(queue.options);
  }

  /** One more than the highest row ever used. */
  get rowLimit(): number {
    return this.#rows.used;
  }

  rulesOf(row: number): AccountRules {
    return this.#overridden.size === 0 ? this.#defaults : (this.#overridden.get(row) ?? this.#defaults);
  }

  /** Reads the settings of one account again. */
  refresh(row: number): void {
    const { records } = this.queue.base.accountOverrides;
    const record = records.size === 0 ? undefined : records.get(this.nameOf(row));
    if (record === undefined) this.#overridden.delete(row);
    else this.#overridden.set(row, accountRules(this.queue.options, record));
  }

  /** Reads the options of the queue again. */
  refreshAll(): void {
    this.#defaults = accountRules(this.queue.options);
    for (const row of this.#overridden.keys()) this.refresh(row);
  }

  isLive(row: number): boolean {
    return this.#names.length(row) > 0;
  }

  nameOf(row: number): string {
    const start = this.#names.start(row);
    return decoder.decode(this.#names.bytes.subarray(start, start + this.#names.length(row)));
  }

  /** The row of the account, or −1. */
  named(account: string): number {
    const bytes = encoder.encode(account);
    return this.find(bytes, 0, bytes.length);
  }

  /** The row of the account `bytes[start, end)`, or −1. */
  find(bytes: Uint8Array, start: number, end: number): number {
    const hash = this.#hashOf(bytes, start, end);
    const mask = this.#buckets.length - 1;
    for (let bucket = hash & mask; ; bucket = (bucket + 1) & mask) {
      const row = this.#buckets[bucket] - 1;
      if (row < 0 || (this.#hash[row] === hash && this.#hasName(row, bytes, start, end))) return row;
    }
  }

  /** Adds an account that is not there yet. */
  add(bytes: Uint8Array, start: number, end: number): number {
    const row = this.#rows.take();
    if (row === this.#hash.length) this.#grow(row * 2);
    this.#names.add(row, bytes, start, end);
    this.#names.step();
    this.#hash[row] = this.#hashOf(bytes, start, end);
    this.#insert(row);
    this.refresh(row);
    return row;
  }

  /** Removes an account without partitions. */
  remove(row: number): void {
    const buckets = this.#buckets;
    const mask = buckets.length - 1;
    let hole = this.#hash[row] & mask;
    while (buckets[hole] !== row + 1) hole = (hole + 1) & mask;
    // Shift back entries that a search would no longer find behind the hole.
    for (let bucket = (hole + 1) & mask; buckets[bucket] !== 0; bucket = (bucket + 1) & mask) {
      const home = this.#hash[buckets[bucket] - 1] & mask;
      if (((bucket - home) & mask) < ((bucket - hole) & mask)) continue;
      buckets[hole] = buckets[bucket];
      hole = bucket;
    }
    buckets[hole] = 0;
    this.#overridden.delete(row);
    this.#names.remove(row);
    this.#names.step();
    this.#rows.give(row);
  }

  #hashOf(bytes: Uint8Array, start: number, end: number): number {
    let hash = this.#seed;
    for (let at = start; at < end; at++) {
      hash = Math.imul(hash ^ bytes[at], 0x85ebca6b);
      hash ^= hash >>> 15;
    }
    return hash;
  }

  #hasName(row: number, bytes: Uint8Array, start: number, end: number): boolean {
    const names = this.#names.bytes;
    if (this.#names.length(row) !== end - start) return false;
    for (let at = start, own = this.#names.start(row); at < end; at++) if (bytes[at] !== names[own++]) return false;
    return true;
  }

  #insert(row: number): void {
    const mask = this.#buckets.length - 1;
    let bucket = this.#hash[row] & mask;
    while (this.#buckets[bucket] !== 0) bucket = (bucket + 1) & mask;
    this.#buckets[bucket] = row + 1;
  }

  /** Called when every row is in use. */
  #grow(capacity: number): void {
    const rows = this.#hash.length;
    this.partitions = grownInt32(this.partitions, capacity);
    this.messages = grownFloat64(this.messages, capacity);
    this.#hash = grownInt32(this.#hash, capacity);
    this.#names.growRows(capacity);
    this.#buckets = new Int32Array(2 * capacity);
    for (let row = 0; row < rows; row++) this.#insert(row);
  }
}
