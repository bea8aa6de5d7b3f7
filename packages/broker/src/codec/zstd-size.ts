/**
 * Says how large zstd data is once it is unpacked, from its headers alone (RFC 8878), so that it can be refused before
 * anything is unpacked.
 */

/** Bounds of the unpacked bytes. They are equal when the frames state their sizes, which encoders of whole texts do. */
export interface ZstdSize {
  readonly least: number;
  readonly most: number;
  readonly frames: number;
}

const frameMagic = 0xfd2fb528;
const skippableMagic = 0x184d2a50;
/** No block unpacks to more. */
const blockBytesMax = 128 * 1024;
/** Blocks of one text; a block can unpack to nothing, and 64 MiB could hold 20 million of them. */
const blocksMax = 1_000_000;

const blockType = { raw: 0, repeated: 1, packed: 2 } as const;

/** Size of a frame's header, and the unpacked size that it states; −1 = it states none. */
interface FrameHeader {
  readonly bytes: number;
  readonly unpackedBytes: number;
}

/** The header of the frame at `at`; undefined when there is none. */
function frameHeader(view: DataView, at: number): FrameHeader | undefined {
  if (at + 6 > view.byteLength || view.getUint32(at, true) !== frameMagic) return undefined;
  const descriptor = view.getUint8(at + 4);
  const isSingleSegment = (descriptor & 32) !== 0;
  const sizeBytes = descriptor >>> 6 === 0 ? (isSingleSegment ? 1 : 0) : 1 << (descriptor >>> 6);
  const sizeAt = at + 5 + (isSingleSegment ? 0 : 1) + [0, 1, 2, 4][descriptor & 3];
  if (sizeAt + sizeBytes > view.byteLength) return undefined;
  return { bytes: sizeAt + sizeBytes - at, unpackedBytes: statedSize(view, sizeAt, sizeBytes) };
}

function statedSize(view: DataView, at: number, bytes: number): number {
  switch (bytes) {
    case 0:
      return -1;
    case 1:
      return view.getUint8(at);
    case 2:
      return view.getUint16(at, true) + 256;
    case 4:
      return view.getUint32(at, true);
    default:
      return view.getUint32(at + 4, true) * 2 ** 32 + view.getUint32(at, true);
  }
}

function viewOf(bytes: Uint8Array): DataView {
  return new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
}

/** The unpacked size that the first frame states; undefined when it states none, or is no frame. */
export function statedZstdSize(packed: Uint8Array): number | undefined {
  const size = frameHeader(viewOf(packed), 0)?.unpackedBytes ?? -1;
  return size < 0 ? undefined : size;
}

/** Bounds for all frames of `packed` together; undefined when they are not whole. */
export function zstdSize(packed: Uint8Array): ZstdSize | undefined {
  const view = viewOf(packed);
  const end = packed.length;
  let least = 0;
  let most = 0;
  let blocks = 0;
  let frames = 0;
  let at = 0;
  while (at < end) {
    if (at + 8 <= end && view.getUint32(at, true) >>> 4 === skippableMagic >>> 4) {
      at += 8 + view.getUint32(at + 4, true);
      frames++;
      continue;
    }
    const header = frameHeader(view, at);
    if (header === undefined) return undefined;
    const hasChecksum = (view.getUint8(at + 4) & 4) !== 0;
    frames++;
    at += header.bytes;
    let known = 0;
    let unknown = 0;
    for (let isLast = false; !isLast;) {
      if (at + 3 > end || ++blocks > blocksMax) return undefined;
      const block = view.getUint16(at, true) | (view.getUint8(at + 2) << 16);
      const size = block >>> 3;
      const type = (block >>> 1) & 3;
      isLast = (block & 1) !== 0;
      if (type > blockType.packed) return undefined;
      if (type === blockType.packed) unknown += blockBytesMax;
      else known += size;
      at += 3 + (type === blockType.repeated ? 1 : size);
    }
    if (hasChecksum) at += 4;
    const { unpackedBytes } = header;
    least += unpackedBytes < 0 ? known : unpackedBytes;
    most += unpackedBytes < 0 ? known + unknown : unpackedBytes;
  }
  return at === end ? { least, most, frames } : undefined;
}

/** RFC 8878 recommends that decoders accept windows of up to 8 MiB, for which this is the descriptor. */
const windowDescriptorMax = 13 << 3;

/** True if `packed` is one frame and nothing else, with a window that every decoder accepts. Only such a frame is passed on to consumers. */
export function isPortableFrame(packed: Uint8Array): boolean {
  const isSingleSegment = (packed[4] & 32) !== 0;
  return zstdSize(packed)?.frames === 1 && (isSingleSegment || packed[5] <= windowDescriptorMax);
}
