/** A queue as an edge table: its schema, and the translation between the keys of that schema and its rows. */
import { edgeKeyBytes, joinBytes } from './edge-keys.ts';
import { boundAt, type EdgeBound, type EdgePage, type EdgeRange, seqText, storedValues } from './edge-rows.ts';
import { BadScan } from './edge-scan.ts';
import type { EdgeSchema } from './edge-schema.ts';
import type { KeyedRow, KeyRange } from './keyed-rows.ts';
import { compareTexts, targetText, ulidLength } from './message-ids.ts';

/** Schema of every queue/v1 queue. */
export const queueSchema: EdgeSchema = {
  type: 'IMMUTABLE_EDGE',
  source: { type: 'LONG', comment: 'partition' },
  target: { type: 'STRING', comment: 'message id' },
  properties: [
    { name: 'seq', type: 'LONG', comment: '', nullable: false },
    { name: 'value', type: 'STRING', comment: '', nullable: true },
  ],
  direction: 'OUT',
  indexes: [{ index: 'seq', fields: [{ field: 'seq', order: 'ASC' }] }],
  groups: [],
};

// A key is partition | seq | target. Each begins with a header byte, and the target ends with a zero.
const seqAt = 9;
const targetAt = 18;
const decoder = new TextDecoder('utf-8', { ignoreBOM: true });

/** Big-endian. Bytes behind the end of the key count as 0. */
function unsigned(key: Uint8Array, from: number, to: number): bigint {
  let value = 0n;
  for (let i = from; i < to; i++) value = (value << 8n) | BigInt(key[i] ?? 0);
  return value;
}

function seqBound(seq: bigint): EdgeBound {
  return { high: Number(seq >> 32n), low: Number(seq & 0xffff_ffffn), target: null };
}

export function partitionOfKey(key: Uint8Array): number {
  return Number(unsigned(key, 1, seqAt) - 2n ** 63n);
}

export function boundOfKey(key: Uint8Array): EdgeBound & { readonly target: string } {
  return { ...seqBound(unsigned(key, seqAt + 1, targetAt)), target: decoder.decode(key.subarray(targetAt + 1, -1)) };
}

/** Throws BadScan for an edge that a consumer could not poll or commit. */
export function checkQueueKey(key: Uint8Array, partitions: number, path: string): void {
  const partition = partitionOfKey(key);
  if (partition < 0 || partition >= partitions) {
    throw new BadScan(`${path}.source must be a partition of the queue, in 0..${partitions - 1}`);
  }
  const { high, low, target } = boundOfKey(key);
  if (target === '') throw new BadScan(`${path}.target is the id of a message, and must not be empty`);
  const zeros = '0'.repeat(ulidLength);
  if (high === 0 && low === 0 && compareTexts(target, zeros) <= 0) {
    throw new BadScan(`${path}.target must sort after ${zeros} for the lowest seq, because consumers start there`);
  }
}

/** The rows that a scan selects; null = none. `offset` is the key of a row, and replaces the lower bound. */
export function rowRange(start: Uint8Array, { from, to }: KeyRange, offset: Uint8Array | null): EdgeRange | null {
  if (offset !== null && (offset.length < targetAt + 2 || offset.at(-1) !== 0)) {
    throw new BadScan('offset must come from an earlier scan');
  }
  const lowest = unsigned(joinBytes([start, edgeKeyBytes('LONG', seqText(0, 0), 'ASC')]), 0, targetAt);
  const lastBefore = (key: Uint8Array): EdgeBound | null => {
    const seqs = unsigned(key, 0, targetAt) - lowest;
    return seqs <= 0n ? null : seqBound((seqs < 2n ** 64n ? seqs : 2n ** 64n) - 1n);
  };
  const until = to && lastBefore(to);
  if (to !== null && until === null) return null;
  return { after: offset === null ? lastBefore(from) : boundOfKey(offset), until };
}

export interface ScannedRow extends KeyedRow {
  /** The fields of an enqueued message, of which only the value is stored. */
  readonly message?: { readonly partition: number; readonly seq: string; readonly id: string };
}

export function scannedRows(start: Uint8Array, page: EdgePage): ScannedRow[] {
  const partition = partitionOfKey(start);
  return storedValues(page).map((stored, i) => {
    const { high, low, target } = boundAt(page, i);
    const seq = seqText(high, low);
    const id = targetText(target);
    const key = joinBytes([start, edgeKeyBytes('LONG', seq, 'ASC'), edgeKeyBytes('STRING', JSON.stringify(id), 'ASC')]);
    return typeof target === 'string' ? { ...stored, key } : { ...stored, key, message: { partition, seq, id } };
  });
}
