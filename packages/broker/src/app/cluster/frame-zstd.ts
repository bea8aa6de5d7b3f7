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

export const frameZstd: Zstd = {
  compress: zstdCompressSync && ((bytes) => zstdCompressSync(bytes, { chunkSize: bytes.length, params })),
  decompress(bytes, length) {
    if (zstdDecompressSync === undefined) return unpackWholeZstd(bytes, length);
    try {
      // With a spare byte, zlib neither allocates a second buffer nor joins two.
      const chunkSize = Math.max(length + 1, constants['Z_MIN_CHUNK']);
      const plain = zstdDecompressSync(bytes, { chunkSize, maxOutputLength: length });
      return plain.length === length ? new Uint8Array(plain.buffer, plain.byteOffset, length) : undefined;
    } catch {
      return undefined;
    }
  },
};
