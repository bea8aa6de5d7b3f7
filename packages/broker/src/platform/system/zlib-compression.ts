import { constants, deflateRawSync, inflateRawSync } from 'node:zlib';
import type { Compression } from '../ports/mod.ts';

export const zlibCompression: Compression = {
  deflate: (bytes) => deflateRawSync(bytes, { level: 1 }),
  inflate(bytes, length) {
    // With a spare byte, zlib neither allocates a second buffer nor joins two.
    const plain = inflateRawSync(bytes, { chunkSize: Math.max(length + 1, constants.Z_MIN_CHUNK) });
    if (plain.length !== length) throw new Error(`${plain.length} bytes were inflated instead of ${length}`);
    return plain;
  },
};
