/**
 * Turns the binary body of a push into the form with one zstd frame per partition. The broker stores, replicates and delivers such a
 * frame as it is, where it would otherwise compress the messages for NATS, and every member again for its disk.
 */
import { zstd } from '../transport/zstd.ts';

const flagsAt = 4;
const groupsAt = 5;
const framedFlag = 8;
/** The flags of an item, and its message ID. Zeros let the broker make the ID. */
const unusedBytes = 17;
/** With fewer bytes per partition, the fixed cost of a frame exceeds what it saves. */
const groupBytesMin = 8 * 1024;
/** Base64, the least compressible of common texts, keeps three quarters. */
const compressedShareMax = 0.7;
/** `ZSTD_c_compressionLevel`, at the fastest of the usual levels. */
const params = { 100: 1 };

/** Null if the body is not worth compressing. `plain`: a result of `binaryPush` with so many items. */
export function compressedPush(plain: Uint8Array, itemCount: number): Uint8Array<ArrayBuffer> | null {
  const view = new DataView(plain.buffer, plain.byteOffset, plain.length);
  const groups = view.getUint32(groupsAt, true);
  const codec = plain.length < groups * groupBytesMin ? null : zstd();
  if (codec === null) return null;
  const body = new Uint8Array(Math.floor(plain.length * compressedShareMax));
  const content = new Uint8Array(plain.length + itemCount * unusedBytes);
  const contentView = new DataView(content.buffer);
  const afterText = (at: number): number => at + 2 + view.getUint16(at, true);
  let length = 0;
  let filled = 0;
  for (let group = 0, at = groupsAt + 4, copied = 0; group < groups; group++, copied = at) {
    const countAt = afterText(afterText(at));
    const contentStart = filled;
    at = countAt + 4;
    for (let left = view.getUint32(countAt, true); left > 0; left--) {
      const idEnd = afterText(at);
      const end = idEnd + 4 + view.getUint32(idEnd, true);
      contentView.setUint32(filled, unusedBytes + end - at - 4, true);
      filled += 4 + unusedBytes;
      for (; at < idEnd; at++) content[filled++] = plain[at];
      content.set(plain.subarray(idEnd + 4, end), filled);
      filled += end - idEnd - 4;
      at = end;
    }
    const frame = codec.zstdCompressSync(content.subarray(contentStart, filled), { params });
    const head = plain.subarray(copied, countAt + 4);
    if (length + head.length + 4 + frame.length > body.length) return null;
    body.set(head, length);
    length += head.length;
    new DataView(body.buffer).setUint32(length, frame.length, true);
    body.set(frame, length + 4);
    length += 4 + frame.length;
  }
  body[flagsAt] = framedFlag;
  return body.subarray(0, length);
}
