/** Blanks what links keep of a deleted origin. Lengths stay, because indexes and counts of bytes depend on them. */
import { BlockReader } from './block-reader.ts';
import { block } from './format.ts';
import type { Hasher } from './hasher.ts';

const [dash, space, openBrace, closeBrace] = [0x2d, 0x20, 0x7b, 0x7d];
const reader = new BlockReader();

/** True if the selected link was blanked. A real transactionId may be all dashes, but then it has a fingerprint. */
export function isBlankLink(link: BlockReader, index: number): boolean {
  const { bytes, idStart, idEnd, headersStart, headersEnd } = link;
  return (
    link.hashHigh(index) === 0 &&
    link.hashLow(index) === 0 &&
    bytes.subarray(idStart, idEnd).every((byte) => byte === dash) &&
    bytes.subarray(headersStart + 1, Math.max(0, headersEnd - 1)).every((byte) => byte === space)
  );
}

/** Overwrites the transactionId, trace ID, producer and headers of the links to these partitions, in the block at `at`. */
export function blankLinks(
  bytes: Uint8Array,
  view: DataView,
  at: number,
  originPids: ReadonlySet<number>,
  hasher: Hasher,
): void {
  const link = reader.open(bytes, view, at);
  let isChanged = false;
  for (let index = 0; link.hasLinks && index < link.count; index++) {
    if (!originPids.has(link.select(index).originPid)) continue;
    isChanged = true;
    const row = at + block.tableAt + index * block.rowBytes;
    bytes.fill(0, row + 4, row + block.rowBytes);
    bytes.fill(dash, link.idStart, link.idEnd);
    if (link.traceStart >= 0) bytes.fill(0, link.traceStart, link.traceStart + 16);
    if (link.subjectStart >= 0) bytes.fill(dash, link.subjectStart, link.subjectEnd);
    if (link.headersStart < 0) continue;
    bytes.fill(space, link.headersStart, link.headersEnd);
    bytes[link.headersStart] = openBrace;
    bytes[link.headersEnd - 1] = closeBrace;
  }
  if (!isChanged) return;
  hasher.checksum(bytes, at + block.tableAt, at + link.length);
  view.setUint32(at + block.checksumAt, hasher.low, true);
}
