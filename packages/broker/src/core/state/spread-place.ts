import { accountEnd } from '../accounts/account-settings.ts';

/**
 * The shard of the partition with the name `bytes[start, end)` in a queue that is spread over `shards`. Partitions are found by this function again,
 * so that it never changes. With a `separator`, only the account counts.
 */
export function shardOfPartition(
  bytes: Uint8Array,
  start: number,
  end: number,
  shards: number,
  separator = '',
): number {
  // FNV-1a, with the last steps of MurmurHash3, because the remainder of a division depends on the lowest bits.
  let hash = 0x811c9dc5;
  const hashedEnd = accountEnd(bytes, start, end, separator);
  for (let i = start; i < hashedEnd; i++) hash = Math.imul(hash ^ bytes[i], 0x01000193);
  hash = Math.imul(hash ^ (hash >>> 16), 0x85ebca6b);
  hash = Math.imul(hash ^ (hash >>> 13), 0xc2b2ae35);
  return ((hash ^ (hash >>> 16)) >>> 0) % shards;
}
