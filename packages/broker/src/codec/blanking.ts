/**
 * Blanks the erased records of a block that stays: truncated records, and what links keep of an erased origin. Lengths stay,
 * because indexes and counts of bytes depend on them.
 */
import { BlockReader } from './block-reader.ts';
import { isCompressed, withBlankItems } from './compressed-block.ts';
import { block } from './format.ts';
import type { Hasher } from './hasher.ts';

const [dash, space, openBrace, closeBrace] = [0x2d, 0x20, 0x7b, 0x7d];
const reader = new BlockReader();

/** True if the selected record was blanked. A real transactionId may be all dashes, but then it has a fingerprint. */
export function isBlank(record: BlockReader, index: number): boolean {
  const { bytes, idStart, idEnd, headersStart, headersEnd, payloadStart, payloadEnd } = record;
  const isAll = (wanted: number, start: number, end: number): boolean =>
    start < 0 || bytes.subarray(start, end).every((byte) => byte === wanted);
  return (
    record.hashHigh(index) === 0 &&
    record.hashLow(index) === 0 &&
    isAll(dash, idStart, idEnd) &&
    (headersStart < 0 || isAll(space, headersStart + 1, headersEnd - 1)) &&
    isAll(space, payloadStart, payloadEnd)
  );
}

/** Overwrites the transactionId, its fingerprint, the trace ID, producer and headers of the selected record. */
export function blankIdentity(record: BlockReader, index: number): void {
  const { bytes, at, idStart, subjectStart, traceStart, headersStart, headersEnd } = record;
  const row = at + block.tableAt + index * block.rowBytes;
  bytes.fill(0, row + 4, row + block.rowBytes);
  if (idStart >= 0) bytes.fill(dash, idStart, record.idEnd);
  if (traceStart >= 0) bytes.fill(0, traceStart, traceStart + 16);
  if (subjectStart >= 0) bytes.fill(dash, subjectStart, record.subjectEnd);
  if (headersStart < 0) return;
  bytes.fill(space, headersStart, headersEnd);
  bytes[headersStart] = openBrace;
  bytes[headersEnd - 1] = closeBrace;
}

/**
 * Overwrites the identity and payload of the erased records, and of the links to them, in the block at `at`. A compressed block is
 * left as it is, and a changed copy is returned; otherwise null.
 *
 * @param erasedBefore by pid: the offset before which the partition's records are erased
 */
export function blankErased(
  bytes: Uint8Array,
  view: DataView,
  at: number,
  erasedBefore: ReadonlyMap<number, number>,
  hasher: Hasher,
): Uint8Array | null {
  const record = reader.open(bytes, view, at);
  const truncated = (erasedBefore.get(record.pid) ?? 0) - record.firstOffset;
  if (isCompressed(view, at)) {
    if (truncated <= 0) return null;
    const copy = withBlankItems(bytes, view, at, Math.min(truncated, record.count));
    hasher.checksum(copy, block.tableAt, copy.length);
    new DataView(copy.buffer).setUint32(block.checksumAt, hasher.low, true);
    return copy;
  }
  let isChanged = false;
  for (let index = 0; index < record.count && (record.hasLinks || index < truncated); index++) {
    const { originPid, originOffset } = record.select(index);
    if (index >= truncated && originOffset >= (erasedBefore.get(originPid) ?? 0)) continue;
    isChanged = true;
    blankIdentity(record, index);
    bytes.fill(space, record.payloadStart, record.payloadEnd);
  }
  if (!isChanged) return null;
  hasher.checksum(bytes, at + block.tableAt, at + record.length);
  view.setUint32(at + block.checksumAt, hasher.low, true);
  return null;
}
