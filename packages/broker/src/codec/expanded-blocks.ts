/** The compressed blocks that this thread has expanded last. A consumer that takes one message at a time reads each many times. */
import { expand } from './compressed-block.ts';
import { block, readU64 } from './format.ts';

const cachedBytesMax = 8 * 1024 * 1024;

interface Expanded {
  readonly bytes: Uint8Array;
  readonly view: DataView;
}

/** By checksum, the oldest first. Nobody writes to these blocks, so a reader may keep one that has left the cache. */
const cache = new Map<number, Expanded>();
let cachedBytes = 0;

/** The plain form of the compressed block at `at`. */
export function expandedBlock(bytes: Uint8Array, view: DataView, at: number): Expanded {
  const checksum = view.getInt32(at + block.checksumAt, true);
  const known = cache.get(checksum);
  const isSame = (field: number): boolean => readU64((known as Expanded).view, field) === readU64(view, at + field);
  if (known !== undefined && isSame(block.stampAt) && isSame(block.pidAt) && isSame(block.firstOffsetAt)) return known;
  forget(checksum);
  const plain = expand(bytes, view, at);
  const expanded = { bytes: plain, view: new DataView(plain.buffer, plain.byteOffset, plain.length) };
  for (const oldest of cache.keys()) {
    if (cachedBytes + plain.length <= cachedBytesMax) break;
    forget(oldest);
  }
  cache.set(checksum, expanded);
  cachedBytes += plain.length;
  return expanded;
}

function forget(checksum: number): void {
  cachedBytes -= cache.get(checksum)?.bytes.length ?? 0;
  cache.delete(checksum);
}
