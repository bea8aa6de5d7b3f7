import zlib from 'node:zlib';
import type { Zstd } from '../../cluster/frame-codec.ts';
import { unpackWholeZstd } from '../../http/exchange/zstd.ts';

/** Node has these from 22.15 on. */
const { zstdCompressSync, zstdDecompressSync, constants } = zlib as {
  readonly zstdCompressSync?: (bytes: Uint8Array, options: object) => Uint8Array;
  readonly zstdDecompressSync?: (bytes: Uint8Array, options: object) => Uint8Array;
  readonly constants: Readonly<Record<string, number>>;
};
const params = { [constants['ZSTD_c_compressionLevel']]: 1 };

/**
 * From Node 24 on, zlib refers to its output buffer until the next full garbage collection, so a busy broker would need one
 * for every few hundred frames. Transferring the memory to a new ArrayBuffer lets a minor collection free it.
 */
function takeOutput({ buffer, byteOffset, length }: Uint8Array, chunkSize: number): Uint8Array {
  // A small output lies in Node's shared pool, which must not be transferred.
  const isExclusive = buffer.byteLength === chunkSize;
  const own = isExclusive ? (buffer as ArrayBuffer & { transfer(): ArrayBuffer }).transfer() : buffer;
  return new Uint8Array(own, byteOffset, length);
}

export const frameZstd: Zstd = {
  compress:
    zstdCompressSync &&
    ((bytes) => takeOutput(zstdCompressSync(bytes, { chunkSize: bytes.length, params }), bytes.length)),
  decompress(bytes, length) {
    if (zstdDecompressSync === undefined) return unpackWholeZstd(bytes, length);
    try {
      // With a spare byte, zlib neither allocates a second buffer nor joins two.
      const chunkSize = Math.max(length + 1, constants['Z_MIN_CHUNK']);
      const plain = zstdDecompressSync(bytes, { chunkSize, maxOutputLength: length });
      return plain.length === length ? takeOutput(plain, chunkSize) : undefined;
    } catch {
      return undefined;
    }
  },
};
