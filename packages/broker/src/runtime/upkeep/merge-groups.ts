/** Chooses the neighbouring packs that are merged, so that the number of files stays small however old the log is. */
import type { StoredSegment } from '../store/store.ts';

interface GroupLimits {
  readonly bytes: number;
  readonly blocks: number;
}

const mib = 1024 * 1024;
const small: GroupLimits = { bytes: 64 * mib, blocks: 1024 * 1024 };
const large: GroupLimits = { bytes: 512 * mib, blocks: 2 * 1024 * 1024 };
/** The newest packs are merged only while they are small: retention may soon remove them. */
const newestLeftAlone = 64;
/** A merge has all its inputs open. */
const inputsMax = 32;
/** Neighbours are merged when the smaller ones have this share of the largest, or when there are so many. */
const worthwhile = { share: 0.25, count: 16 } as const;

/**
 * Groups without a common member, the small ones first.
 * @param isFirst true for a pack that must not be merged with the one before it
 */
export function mergeGroups(
  sealed: readonly StoredSegment[],
  isFree: (pack: StoredSegment) => boolean,
  isFirst: (pack: StoredSegment) => boolean = () => false,
): StoredSegment[][] {
  const smallGroups = neighbours(sealed, small, isFree, isFirst).filter(isWorthwhile);
  const taken = new Set(smallGroups.flat());
  const old = sealed.slice(0, Math.max(0, sealed.filter(({ isPacked }) => isPacked).length - newestLeftAlone));
  // The last group is still growing. Merging it now would rewrite its bytes again and again.
  const largeGroups = neighbours(old, large, isFree, isFirst).filter((group) => group.at(-1) !== old.at(-1));
  return [
    ...smallGroups,
    ...largeGroups.filter((group) => isWorthwhile(group) && !group.some((each) => taken.has(each))),
  ];
}

function neighbours(
  segments: readonly StoredSegment[],
  limits: GroupLimits,
  isFree: (pack: StoredSegment) => boolean,
  isFirst: (pack: StoredSegment) => boolean,
): StoredSegment[][] {
  const groups: StoredSegment[][] = [];
  let group: StoredSegment[] = [];
  let bytes = 0;
  let blocks = 0;
  for (const segment of segments) {
    const isMember = segment.isPacked && isFree(segment);
    bytes += segment.storedBytes;
    blocks += segment.sortedBlocks;
    if (
      !isMember ||
      group.length === 0 ||
      isFirst(segment) ||
      group.length === inputsMax ||
      bytes > limits.bytes ||
      blocks > limits.blocks
    ) {
      group = [];
      bytes = segment.storedBytes;
      blocks = segment.sortedBlocks;
      if (isMember) groups.push(group);
    }
    if (isMember) group.push(segment);
  }
  return groups;
}

function isWorthwhile(group: readonly StoredSegment[]): boolean {
  const largest = Math.max(...group.map(({ storedBytes }) => storedBytes));
  const others = group.reduce((sum, { storedBytes }) => sum + storedBytes, 0) - largest;
  return group.length > 1 && (others >= largest * worthwhile.share || group.length >= worthwhile.count);
}
