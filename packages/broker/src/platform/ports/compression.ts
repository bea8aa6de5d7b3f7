/** Raw deflate (RFC 1951). */
export interface Compression {
  deflate(bytes: Uint8Array): Uint8Array;
  /** Throws unless `bytes` inflate to exactly `length` bytes. */
  inflate(bytes: Uint8Array, length: number): Uint8Array;
}
