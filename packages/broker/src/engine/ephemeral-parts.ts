/**
 * In a cluster, a hash sorts the partitions of an ephemeral queue into parts. Each part is placed and handed over like a
 * queue of its own. Part 0, the home, has the queue's name. All of this belongs to the peer protocol.
 */

/** Divides evenly among two, three or six members. A request about the whole queue costs a call per part. */
export const allParts = [0, 1, 2, 3, 4, 5] as const;

/** Each part numbers its messages in its own range, so an ID tells where its ack belongs. */
export const sequencesPerPart = 1e15;

/** A queue that never names a partition stays whole. */
export function partOfPartition(partition: string | null): number {
  return partition === null || partition === 'Default' ? 0 : placementHash(partition) % allParts.length;
}

export function partOfSequence(sequence: number): number {
  return allParts[Math.floor(sequence / sequencesPerPart)] ?? 0;
}

/** Queue names have no control characters. */
export function partName(queue: string, part: number): string {
  return part === 0 ? queue : `${queue}\t${part}`;
}

export function partOfName(name: string): number {
  return name.at(-2) === '\t' ? Number(name.at(-1)) : 0;
}

export function homeName(name: string): string {
  return partOfName(name) === 0 ? name : name.slice(0, -2);
}

/** FNV-1a. */
export function placementHash(text: string): number {
  let hash = 0x811c9dc5;
  for (let i = 0; i < text.length; i++) hash = Math.imul(hash ^ text.charCodeAt(i), 0x01000193);
  return mixHash(hash);
}

/** The finalizer of MurmurHash3. */
export function mixHash(value: number): number {
  let hash = Math.imul(value ^ (value >>> 16), 0x85ebca6b);
  hash = Math.imul(hash ^ (hash >>> 13), 0xc2b2ae35);
  return (hash ^ (hash >>> 16)) >>> 0;
}
