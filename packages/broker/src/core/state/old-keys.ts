/**
 * Plain idempotency keys whose responses were dropped, in 20 bytes each. They are kept in runs that are sorted by key and
 * expire as a whole.
 *
 * A row is five i32: the first 12 characters of the key in base64url (30, 30 and 12 bits, the last below the index of its
 * owner), the fingerprint, and the stamp relative to the run's.
 */
import type { Owner } from './request-usage.ts';

export const oldKeyBytes = 20;
/** Characters of a key that are kept. Keys are hashes, so 72 bits tell them apart. */
export const oldKeyLength = 12;

/** A run takes further keys for this long, which is also how much longer than the others its first keys stay. */
const openUs = 30_000_000;
const runRowsMax = 262_144;
/** Keys that are added or listed at once. It also bounds the owners of a run. */
const batchRowsMax = 16_384;
const firstWords = 2 ** 30;
const alphabet = 'ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_';

export interface OldKey extends Owner {
  readonly key: string;
  readonly fingerprint: number;
  readonly usedUs: number;
}

export interface KeyRun {
  readonly openedUs: number;
  newestUs: number;
  readonly owners: (Owner & { count: number })[];
  rows: DataView;
}

function bitsOf(key: string, from: number, to: number): number {
  let bits = 0;
  for (let at = from; at < to; at++) bits = (bits << 6) | (alphabet.indexOf(key[at]) & 63);
  return bits;
}

function wordsOf(key: string): [number, number, number] {
  return [bitsOf(key, 0, 5), bitsOf(key, 5, 10), bitsOf(key, 10, oldKeyLength)];
}

function textOf(bits: number, length: number): string {
  return Array.from({ length }, (_, at) => alphabet[(bits >> (6 * (length - 1 - at))) & 63]).join('');
}

/** The position of the first row whose first word is at least `word`. */
function search(rows: DataView, word: number): number {
  let [low, high] = [0, rows.byteLength / oldKeyBytes];
  while (low < high) {
    const middle = (low + high) >> 1;
    if (rows.getInt32(middle * oldKeyBytes, true) < word) low = middle + 1;
    else high = middle;
  }
  return low * oldKeyBytes;
}

function keyAt({ openedUs, owners, rows }: KeyRun, at: number): OldKey {
  const word = (index: number): number => rows.getInt32(at + 4 * index, true);
  const { tenant, callerId } = owners[word(2) >>> 12];
  const key = textOf(word(0), 5) + textOf(word(1), 5) + textOf(word(2), 2);
  return { tenant, callerId, key, fingerprint: word(3) >>> 0, usedUs: openedUs + word(4) };
}

export function bytesOf({ buffer, byteOffset, byteLength }: DataView): Uint8Array {
  return new Uint8Array(buffer, byteOffset, byteLength);
}

function insert(run: KeyRun, keys: readonly OldKey[]): void {
  const indexes = new Map(run.owners.map(({ tenant, callerId }, index) => [`${tenant} ${callerId}`, index]));
  const added = keys.map(({ tenant, callerId, key, fingerprint, usedUs }) => {
    const name = `${tenant} ${callerId}`;
    const owner = indexes.get(name) ?? run.owners.push({ tenant, callerId, count: 0 }) - 1;
    indexes.set(name, owner);
    run.owners[owner].count++;
    run.newestUs = Math.max(run.newestUs, usedUs);
    const [first, second, third] = wordsOf(key);
    return [first, second, third | (owner << 12), fingerprint, usedUs - run.openedUs];
  });
  const before = bytesOf(run.rows);
  const bytes = new Uint8Array(before.length + added.length * oldKeyBytes);
  const rows = new DataView(bytes.buffer);
  let [from, to] = [0, 0];
  for (const row of added.sort((a, b) => a[0] - b[0])) {
    const end = search(run.rows, row[0]);
    bytes.set(before.subarray(from, end), to);
    to += end - from;
    from = end;
    for (const word of row) {
      rows.setInt32(to, word, true);
      to += 4;
    }
  }
  bytes.set(before.subarray(from), to);
  run.rows = rows;
}

export class OldKeys {
  /** In the order in which they were opened. */
  runs: KeyRun[] = [];

  get bytes(): number {
    return this.runs.reduce((sum, { rows }) => sum + rows.byteLength, 0);
  }

  find(tenant: number, key: string): OldKey | undefined {
    if (this.runs.length === 0) return undefined;
    const [first, second, third] = wordsOf(key);
    for (let index = this.runs.length - 1; index >= 0; index--) {
      const { owners, rows } = this.runs[index];
      for (let at = search(rows, first); at < rows.byteLength && rows.getInt32(at, true) === first; at += oldKeyBytes) {
        const last = rows.getInt32(at + 8, true);
        const isSame = rows.getInt32(at + 4, true) === second && (last & 0xfff) === third;
        if (isSame && owners[last >>> 12].tenant === tenant) return keyAt(this.runs[index], at);
      }
    }
    return undefined;
  }

  /** The keys must have been used within the last 35 minutes, so that their stamps fit into a row. */
  add(keys: readonly OldKey[], nowUs: number): void {
    for (let from = 0; from < keys.length; from += batchRowsMax) {
      const last = this.runs.at(-1);
      const isOpen =
        last !== undefined &&
        nowUs - last.openedUs < openUs &&
        last.owners.length < batchRowsMax &&
        last.rows.byteLength < runRowsMax * oldKeyBytes;
      const run = isOpen ? last : { openedUs: nowUs, newestUs: 0, owners: [], rows: new DataView(new ArrayBuffer(0)) };
      if (!isOpen) this.runs.push(run);
      insert(run, keys.slice(from, from + batchRowsMax));
    }
  }

  expire(beforeUs: number): void {
    this.runs = this.runs.filter(({ newestUs }) => newestUs >= beforeUs);
  }

  /** Some of a tenant's keys that sort after the key `after`, in order. '' = from the first on. Empty at the end. */
  page(tenant: number, after: string): OldKey[] {
    const width = Math.ceil(firstWords / (1 + this.bytes / oldKeyBytes / batchRowsMax));
    const keys: OldKey[] = [];
    for (let from = after === '' ? 0 : wordsOf(after)[0] + 1; from < firstWords && keys.length === 0; from += width) {
      for (const run of this.runs.filter(({ owners }) => owners.some((owner) => owner.tenant === tenant))) {
        const end = search(run.rows, from + width);
        for (let at = search(run.rows, from); at < end; at += oldKeyBytes) {
          if (run.owners[run.rows.getUint32(at + 8, true) >>> 12].tenant === tenant) keys.push(keyAt(run, at));
        }
      }
    }
    return keys
      .map((key) => ({ key, word: wordsOf(key.key)[0] }))
      .sort((a, b) => a.word - b.word)
      .map(({ key }) => key);
  }
}
