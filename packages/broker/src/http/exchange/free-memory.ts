/**
 * Returns the memory of buffers to the allocator at once. The garbage collector would take seconds, or never run in a broker that is
 * idle afterwards, so a few large bodies and answers would occupy gigabytes. In a busy broker, the dead buffers of a second are
 * enough to cause a full collection.
 */

/** Smaller buffers are left to the garbage collector. */
const freedBytesMin = 16 * 1024;

/** Frees the buffers of the arrays, which are empty afterwards. No other array may share them, and the kernel must be done with them. */
export function freeMemory(...arrays: readonly ArrayBufferView[]): void {
  for (const { buffer } of arrays) {
    if (buffer.byteLength >= freedBytesMin && buffer instanceof ArrayBuffer) buffer.transfer(0);
  }
}
