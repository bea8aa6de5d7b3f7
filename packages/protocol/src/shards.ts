/** How partitions are placed in shards, and the headers with which a client finds the thread that leads one. */

/** Hints: a request that ignores them, or follows outdated ones, is forwarded. */
export const shardHints = {
  /** In responses to pushes, pops and acks: the shards that this broker leads, such as `0,3`, or `none`. */
  leads: 'LaneMQ-Leads',
  /** In the same responses: the shards of the thread that holds this connection, such as `1,4`, if every thread accepts connections. */
  thread: 'LaneMQ-Thread',
  /** In responses to pushes and pops: the shards of the queue, such as `2`, `1-11` or `0-11; separator=:`. Missing: shard 0. */
  shards: 'LaneMQ-Shards',
  /** Between broker and SDK only, and subject to change: another member owns the ephemeral partition. */
  relayed: 'LaneMQ-Relayed',
  /** In a pop of a spread queue: the shard to try first. */
  firstShard: 'LaneMQ-First-Shard',
} as const;

/** Where the account ends in the partition name `bytes[start, end)`. Like `accountOf`; '' = the whole name. */
export function accountEnd(bytes: Uint8Array, start: number, end: number, separator: string): number {
  const { length } = separator;
  if (length === 0) return end;
  for (let at = start + 1; at + length <= end; at++) {
    let same = 0;
    while (same < length && bytes[at + same] === separator.charCodeAt(same)) same++;
    if (same === length) return at;
  }
  return end;
}

/**
 * The shard of the partition with the name `bytes[start, end)` in a queue that is spread over `shards`, counted from the queue's first shard.
 * Partitions are found by this function again, so that it never changes. With a `separator`, only the account counts.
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
