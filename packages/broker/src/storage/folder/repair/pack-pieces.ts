/** Splits a packed segment into pieces without relying on its header or directory: a chunk describes itself. */
import { type Hasher, readU64 } from '../../../codec/mod.ts';
import { type PackChunk, type PackName, packChunk, packHeader, visitRuns } from '../../segments/pack-format.ts';
import { type Piece, viewOf } from './pieces.ts';

/** The chunk at `at`, when its table of runs is consistent and within the addresses `from` to `to`. */
function chunkAt(file: Uint8Array, view: DataView, at: number, from: number, to: number): PackChunk | null {
  const length = view.getUint32(at + packChunk.lengthAt, true);
  const runs = view.getUint32(at + packChunk.runsAt, true);
  let dataBytes = length - packChunk.headBytes - runs * packChunk.runBytes;
  if (dataBytes <= 0 || dataBytes > packChunk.dataBytesMax || at + length > file.length) return null;
  let reached = from;
  for (let run = 0; run < runs; run++) {
    const row = at + packChunk.headBytes + run * packChunk.runBytes;
    if (readU64(view, row) < reached) return null;
    reached = readU64(view, row) + view.getUint32(row + 8, true);
    dataBytes -= view.getUint32(row + 8, true);
  }
  const bytes = file.subarray(at, at + length);
  return dataBytes === 0 && reached <= to ? { number: 0, bytes, view: viewOf(bytes), runs } : null;
}

/** All pieces of a damaged pack are suspect, because a run may begin or end in the middle of a block. */
export function packPieces(file: Uint8Array, { base, end }: PackName, isDamaged: boolean, hasher: Hasher): Piece[] {
  const view = viewOf(file);
  const data = new Uint8Array(file.length);
  const pieces: Piece[] = [];
  let filled = 0;
  let trusted = base;
  for (let at: number = packHeader.bytes; at + packChunk.headBytes < file.length;) {
    const chunk = chunkAt(file, view, at, trusted, end);
    at += chunk?.bytes.length ?? 1;
    if (chunk === null) continue;
    hasher.checksum(chunk.bytes, packChunk.lengthAt, chunk.bytes.length);
    const isIntact = hasher.low === chunk.view.getUint32(packChunk.checksumAt, true);
    visitRuns(chunk, (address, length, runKind, from) => {
      // A damaged chunk may have claimed addresses that belong to this one.
      while (pieces.length > 0 && reachOf(pieces) > address) pieces.pop();
      const kind = isDamaged ? 'suspect' : runKind;
      const last = pieces.at(-1);
      const isContinued =
        last?.kind === kind && reachOf(pieces) === address && last.bytes.byteOffset + last.bytes.length === filled;
      const before = isContinued ? (pieces.pop() as Piece).bytes.length : 0;
      data.set(chunk.bytes.subarray(from, from + length), filled);
      pieces.push({ kind, address: address - before, bytes: data.subarray(filled - before, filled + length) });
      filled += length;
      if (isIntact) trusted = address + length;
    });
  }
  return pieces;
}

function reachOf(pieces: readonly Piece[]): number {
  const { address, bytes } = pieces[pieces.length - 1];
  return address + bytes.length;
}
