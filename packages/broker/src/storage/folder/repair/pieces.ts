/** The parts into which a repair splits the files of a log. */
import { block, type Hasher, isWholeBlock, readU64, recordType } from '../../../codec/mod.ts';
import type { LogAddress } from '../../../platform/ports/mod.ts';
import { entryHeaderBytes, type StoredEntry } from '../../segments/log-entry.ts';

export interface Extent {
  readonly address: LogAddress;
  readonly length: number;
}

export interface Piece {
  readonly address: LogAddress;
  readonly bytes: Uint8Array;
  /** `entry`, and the `blocks` and `value` runs of packs, passed their checksums. `suspect` bytes did not. */
  readonly kind: 'entry' | 'blocks' | 'value' | 'suspect';
  readonly entry?: StoredEntry;
}

export interface FoundBlock extends Extent {
  readonly pid: number;
  readonly firstOffset: number;
  readonly count: number;
  readonly stampUs: number;
}

export const viewOf = (bytes: Uint8Array): DataView => new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
export const endOf = ({ address, length }: Extent): LogAddress => address + length;

/** Reads the header of the block record at `at` in a piece. */
export function blockAt(piece: Piece, view: DataView, at: number): FoundBlock {
  return {
    address: piece.address + at,
    length: view.getUint32(at, true),
    pid: readU64(view, at + block.pidAt),
    firstOffset: readU64(view, at + block.firstOffsetAt),
    count: view.getUint32(at + block.countAt, true),
    stampUs: readU64(view, at + block.stampAt),
  };
}

/** The blocks of a piece. Suspect bytes are searched for blocks whose own checksum holds; that does not cover their headers. */
export function* blocksOf(piece: Piece, hasher: Hasher): Generator<FoundBlock> {
  const { bytes, kind } = piece;
  if (kind === 'value') return;
  const view = viewOf(bytes);
  const isWhole = (at: number, { length, pid, firstOffset, stampUs }: FoundBlock): boolean =>
    at + length <= bytes.length && isWholeBlock(bytes, view, at, length, pid, firstOffset, stampUs, hasher);
  for (let at = kind === 'entry' ? entryHeaderBytes : 0; at + block.headerBytes < bytes.length;) {
    const found = bytes[at + 4] === recordType.block ? blockAt(piece, view, at) : null;
    if (kind === 'suspect' && (found === null || !isWhole(at, found))) {
      at++;
      continue;
    }
    if (found !== null) yield found;
    at += view.getUint32(at, true);
  }
}

/** The bytes of an extent; undefined when no piece has all of them. The pieces are in address order. */
export function bytesAt(pieces: readonly Piece[], extent: Extent): Uint8Array | undefined {
  let low = 0;
  for (let high = pieces.length; low < high;) {
    const middle = (low + high) >>> 1;
    if (pieces[middle].address <= extent.address) low = middle + 1;
    else high = middle;
  }
  const piece = pieces[low - 1];
  if (piece === undefined || endOf(extent) > piece.address + piece.bytes.length) return undefined;
  return piece.bytes.subarray(extent.address - piece.address, endOf(extent) - piece.address);
}
