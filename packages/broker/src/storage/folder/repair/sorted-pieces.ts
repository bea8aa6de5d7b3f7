/** Finds the blocks of a sorted pack without relying on its header or directory: a frame describes itself. */
import type { LogAddress } from '../../../platform/ports/mod.ts';
import {
  blockBytesBefore,
  chunkBytes,
  contentOf,
  type FrameCodec,
  frameAt,
  frameHead,
  frameKind,
} from '../../packs/frames.ts';
import { packHeader } from '../../segments/pack-format.ts';
import { type Piece, viewOf } from './pieces.ts';

/** A search for a flipped bit can take seconds, and damage in more frames than this is not a stray bit. */
const searchesMax = 8;

/** The frame at the start of `bytes`, if flipping one bit makes it intact; that bit stays flipped. */
function correctedFrame(bytes: Uint8Array, { checksum }: FrameCodec): Uint8Array | null {
  if (bytes.length < frameHead.bytes) return null;
  const claimed = viewOf(bytes).getUint32(frameHead.lengthAt, true);
  const isChunk = claimed <= Math.min(bytes.length, frameHead.bytes + chunkBytes);
  for (let bit = 0; bit < 8 * (isChunk ? claimed : 0) || bit < 8 * frameHead.bytes; bit++) {
    bytes[bit >>> 3] ^= 1 << (bit & 7);
    const frame = frameAt(bytes, checksum);
    if (frame !== null) return frame;
    bytes[bit >>> 3] ^= 1 << (bit & 7);
  }
  return null;
}

/** The intact frames of a file, in order. */
export function framesOf(file: Uint8Array, codec: FrameCodec): Uint8Array[] {
  const frames: Uint8Array[] = [];
  const view = viewOf(file);
  let searches = 0;
  let expected: number = packHeader.bytes;
  for (let at = expected; at + frameHead.bytes <= file.length;) {
    const isLikely = at === expected || view.getUint32(at, true) === frameHead.magic;
    let frame = isLikely ? frameAt(file.subarray(at), codec.checksum) : null;
    if (frame === null && isLikely && searches++ < searchesMax) frame = correctedFrame(file.subarray(at), codec);
    at += frame?.length ?? 1;
    if (frame === null) continue;
    frames.push(frame);
    expected = at;
  }
  return frames;
}

/**
 * The blocks in some frames, back to back from `base` on. Those addresses only keep their order, and leave room for the
 * placeholders of lost chunks; values may have the same ones.
 */
export function sortedPieces(frames: readonly Uint8Array[], base: LogAddress, isDamaged: boolean): Piece[] {
  const chunks = frames.filter((frame) => frame[frameHead.kindAt] === frameKind.chunk);
  const data = new Uint8Array(chunks.length * chunkBytes);
  const pieces: Piece[] = [];
  let filled = 0;
  let reached = base;
  for (const chunk of chunks) {
    const content = contentOf(chunk);
    const address = base + blockBytesBefore(chunk);
    if (content === null || address < reached) continue;
    const before = address === reached ? (pieces.pop()?.bytes.length ?? 0) : 0;
    data.set(content, filled);
    const bytes = data.subarray(filled - before, filled + content.length);
    pieces.push({ kind: isDamaged ? 'suspect' : 'blocks', address: address - before, bytes });
    filled += content.length;
    reached = address + content.length;
  }
  return pieces;
}
