/** Finds and decompresses the zstd frames of compressed blocks, without the broker's readers. */
import { zstdDecompressSync } from 'node:zlib';
import { u32 } from './binary-bodies.ts';

const magic = u32(0xfd2fb528);

/** The frames that lie anywhere in the bytes. They must have neither a dictionary nor a checksum. */
export function zstdFramesIn(bytes: Buffer): Buffer[] {
  const frames: Buffer[] = [];
  for (let start = bytes.indexOf(magic); start >= 0; start = bytes.indexOf(magic, start + 1)) {
    const isSingleSegment = (bytes[start + 4] & 32) !== 0;
    let at = start + (isSingleSegment ? 5 : 6) + [isSingleSegment ? 1 : 0, 2, 4, 8][bytes[start + 4] >>> 6];
    for (let isLast = false; !isLast;) {
      const header = bytes.readUIntLE(at, 3);
      isLast = (header & 1) === 1;
      at += 3 + ((header & 6) === 2 ? 1 : header >>> 3);
    }
    frames.push(bytes.subarray(start, at));
  }
  return frames;
}

/** A framed answer of a pop, with each packed block replaced by its records. */
export function withPlainBlocks(answer: Buffer): Buffer {
  const parts: Buffer[] = [];
  let copied = 0;
  for (const frame of zstdFramesIn(answer)) {
    const at = frame.byteOffset - answer.byteOffset;
    const records = zstdDecompressSync(frame);
    // A flag and a length precede the frame.
    parts.push(answer.subarray(copied, at - 5), Buffer.of(0), u32(records.length), records);
    copied = at + frame.length;
  }
  return Buffer.concat([...parts, answer.subarray(copied)]);
}
