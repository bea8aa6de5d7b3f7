/** Compresses and decompresses zstd data, into memory that the caller owns and may transfer. */
import { constants, zstdCompressSync, zstdDecompressSync } from 'node:zlib';

/**
 * zlib refers to its output buffer until the next full garbage collection, so a busy broker would need one for every few
 * hundred frames. Transferring the memory to a new ArrayBuffer lets a minor collection free it.
 */
function takeOutput(output: Uint8Array<ArrayBuffer>, chunkSize: number): Uint8Array {
  const { buffer, byteOffset, length } = output;
  // A small output lies in Node's shared pool, which must not be transferred.
  const isExclusive = buffer.byteLength === chunkSize;
  return isExclusive ? new Uint8Array(buffer.transfer(), byteOffset, length) : new Uint8Array(output);
}

export function packZstd(bytes: Uint8Array, level = 1): Uint8Array {
  const params = { [constants.ZSTD_c_compressionLevel]: level };
  const chunkSize = Math.max(bytes.length, constants.Z_MIN_CHUNK);
  return takeOutput(zstdCompressSync(bytes, { chunkSize, params }), chunkSize);
}

/**
 * Unpacks all frames of `packed` into at most `bytesMax` bytes, which take memory whatever the result is. Undefined when the
 * data is damaged, or larger.
 */
export function unpackZstd(packed: Uint8Array, bytesMax: number): Uint8Array | undefined {
  // zlib refuses this limit.
  if (bytesMax === 0) return new Uint8Array(0);
  // With a spare byte, zlib neither allocates a second buffer nor joins two.
  const chunkSize = Math.max(bytesMax + 1, constants.Z_MIN_CHUNK);
  try {
    return takeOutput(zstdDecompressSync(packed, { chunkSize, maxOutputLength: bytesMax }), chunkSize);
  } catch {
    return undefined;
  }
}

/** Like `unpackZstd`, for data whose size is known. */
export function unpackWholeZstd(packed: Uint8Array, bytes: number): Uint8Array | undefined {
  const unpacked = unpackZstd(packed, bytes);
  return unpacked?.length === bytes ? unpacked : undefined;
}

/** Frees a result at once, so that the next call gets the same memory, and no collection is needed. */
export function discard({ buffer }: Uint8Array): void {
  if (buffer instanceof ArrayBuffer) buffer.transfer(0);
}
