/** Frames: the checksummed and compressed parts of a sorted pack. docs/internals/formats.md shows the layout. */
import { deflate, inflate } from '../../codec/deflate.ts';
import { readU64, writeU64 } from '../../codec/format.ts';
import { discard, packZstd, unpackWholeZstd } from '../../codec/zstd.ts';
import { joinBytes } from '../../platform/base/join-bytes.ts';
import type { ReadableFile } from '../../platform/ports/mod.ts';
import type { Checksum } from '../segments/log-checksum.ts';

export const frameHead = {
  bytes: 32,
  magic: 0x46514d4c, // "LMQF"
  /** u32 */ magicAt: 0,
  /** u64 as two u32: xxh64, seed 0, of all behind it */ checksumAt: 4,
  /** u32: of the whole frame */ lengthAt: 12,
  /** u8 */ kindAt: 16,
  /** u8 */ codecAt: 17,
  /** u32: of the content before compression */ plainLengthAt: 20,
  /** u64: content bytes of all earlier chunks */ blockBytesBeforeAt: 24,
} as const;

export const frameKind = { chunk: 1, page: 2, directory: 3, pids: 4, object: 5 } as const;
export type FrameKind = (typeof frameKind)[keyof typeof frameKind];

const codec = { plain: 0, deflate: 1, zstd: 2 } as const;
/** Content that does not shrink to this share, such as encrypted payloads, is stored plain. */
const compressedShareMax = 0.9;

/** Most bytes of blocks in a chunk. Chunk n has the positions from n × chunkBytes on, whatever its length. */
export const chunkBytes = 32 * 1024;

export interface FrameCodec {
  readonly checksum: Checksum;
  /** False or missing: new frames are deflated, because the data has a format that release 0.10 opens. */
  readonly usesZstd?: boolean;
}

export function viewOf(bytes: Uint8Array): DataView {
  return new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
}

/** @param isCompressed the content consists mostly of compressed blocks, so it is stored as it is */
export function encodeFrame(
  { checksum, usesZstd }: FrameCodec,
  kind: FrameKind,
  content: Uint8Array,
  blockBytesBefore: number,
  isCompressed = false,
): Uint8Array {
  const h = frameHead;
  const packed = isCompressed ? content : usesZstd ? packZstd(content) : deflate(content);
  const stored = packed.length <= content.length * compressedShareMax ? packed : content;
  const frame = new Uint8Array(h.bytes + stored.length);
  const view = viewOf(frame);
  view.setUint32(h.magicAt, h.magic, true);
  view.setUint32(h.lengthAt, frame.length, true);
  frame[h.kindAt] = kind;
  frame[h.codecAt] = stored === content ? codec.plain : usesZstd ? codec.zstd : codec.deflate;
  view.setUint32(h.plainLengthAt, content.length, true);
  writeU64(view, h.blockBytesBeforeAt, blockBytesBefore);
  frame.set(stored, h.bytes);
  checksum.checksum(frame, h.lengthAt, frame.length);
  view.setUint32(h.checksumAt, checksum.low, true);
  view.setUint32(h.checksumAt + 4, checksum.high, true);
  return frame;
}

/** The intact frame at the start of `bytes`; null when there is none. */
export function frameAt(bytes: Uint8Array, checksum: Checksum): Uint8Array | null {
  const h = frameHead;
  const view = viewOf(bytes);
  if (bytes.length < h.bytes || view.getUint32(h.magicAt, true) !== h.magic) return null;
  const length = view.getUint32(h.lengthAt, true);
  if (length < h.bytes || length > bytes.length) return null;
  checksum.checksum(bytes, h.lengthAt, length);
  const isIntact =
    view.getUint32(h.checksumAt, true) === checksum.low && view.getUint32(h.checksumAt + 4, true) === checksum.high;
  return isIntact ? bytes.subarray(0, length) : null;
}

/** True when `bytes` consist of intact frames. */
export function areFrames(bytes: Uint8Array, checksum: Checksum): boolean {
  let rest = bytes;
  for (let frame = frameAt(rest, checksum); frame !== null; frame = frameAt(rest, checksum)) {
    rest = rest.subarray(frame.length);
  }
  return rest.length === 0;
}

/** The content of an intact frame; null when it cannot be decoded. */
export function contentOf(frame: Uint8Array): Uint8Array | null {
  const stored = frame.subarray(frameHead.bytes);
  const length = plainLengthOf(frame);
  switch (frame[frameHead.codecAt]) {
    case codec.plain:
      return stored;
    case codec.deflate:
      return inflate(stored, length) ?? null;
    case codec.zstd:
      return unpackWholeZstd(stored, length) ?? null;
    default:
      return null;
  }
}

/**
 * Passes on the `contentOf` each frame, which is valid during that call. To set zstd up takes nearly as long as to decode a chunk,
 * so its frames are decoded together.
 */
export function visitContents(
  frames: readonly (Uint8Array | null)[],
  visit: (content: Uint8Array | null, index: number) => void,
): void {
  const isZstd = (frame: Uint8Array | null): frame is Uint8Array => frame?.[frameHead.codecAt] === codec.zstd;
  const packed = frames.filter(isZstd);
  const joined = joinBytes(packed.map((frame) => frame.subarray(frameHead.bytes)));
  const plainBytes = packed.reduce((sum, frame) => sum + plainLengthOf(frame), 0);
  const plain = unpackWholeZstd(joined, plainBytes);
  let end = 0;
  for (const [index, frame] of frames.entries()) {
    if (plain !== undefined && isZstd(frame)) {
      const start = end;
      end += plainLengthOf(frame);
      visit(plain.subarray(start, end), index);
    } else visit(frame && contentOf(frame), index);
  }
  if (plain !== undefined) discard(plain);
}

function plainLengthOf(frame: Uint8Array): number {
  return viewOf(frame).getUint32(frameHead.plainLengthAt, true);
}

export function blockBytesBefore(frame: Uint8Array): number {
  return readU64(viewOf(frame), frameHead.blockBytesBeforeAt);
}

const scanBytes = 1024 * 1024;

/** Visits the frames from `from` to `end` of a file. Resolves with the position of the first that is not intact, or `end`. */
export async function scanFrames(
  file: Pick<ReadableFile, 'read'>,
  from: number,
  end: number,
  checksum: Checksum,
  visit: (frame: Uint8Array) => Promise<void> | void,
): Promise<number> {
  let position = from;
  let buffer = new Uint8Array(Math.min(scanBytes, end - from));
  while (position < end) {
    const count = await file.read(buffer.subarray(0, end - position), position);
    let rest = buffer.subarray(0, count);
    for (let frame = frameAt(rest, checksum); frame !== null; frame = frameAt(rest, checksum)) {
      await visit(frame);
      rest = rest.subarray(frame.length);
      position += frame.length;
    }
    if (rest.length < count) continue;
    const length = count < frameHead.bytes ? 0 : viewOf(rest).getUint32(frameHead.lengthAt, true);
    if (length <= buffer.length || length > end - position) break;
    buffer = new Uint8Array(length);
  }
  return position;
}
