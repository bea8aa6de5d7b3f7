/** Raw deflate (RFC 1951), with which packs of version 2 are compressed. */
import { constants, deflateRawSync, inflateRawSync } from 'node:zlib';

export function deflate(bytes: Uint8Array): Uint8Array {
  return deflateRawSync(bytes, { level: 1 });
}

/** Undefined unless `bytes` inflate to exactly `length` bytes. */
export function inflate(bytes: Uint8Array, length: number): Uint8Array | undefined {
  try {
    // With a spare byte, zlib neither allocates a second buffer nor joins two.
    const plain = inflateRawSync(bytes, { chunkSize: Math.max(length + 1, constants.Z_MIN_CHUNK) });
    // The output may lie in the pool that Node shares, and the caller may free the result.
    return plain.length === length ? new Uint8Array(plain) : undefined;
  } catch {
    return undefined;
  }
}
