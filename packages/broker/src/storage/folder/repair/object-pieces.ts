/** Finds the blocks that a file of a damaged log has in the bucket. */
import type { TierRange } from '../../../core/mod.ts';
import { type ObjectStore, ObjectStoreError } from '../../../platform/ports/mod.ts';
import type { FrameCodec } from '../../packs/frames.ts';
import { indexPosition, readObjectFacts } from '../../packs/run-index.ts';
import type { NamedSegment } from '../../segments/segment-list.ts';
import type { Piece } from './pieces.ts';
import { framesOf, sortedPieces } from './sorted-pieces.ts';

export interface BucketObjects {
  readonly objects: ObjectStore;
  /** Of the salvaged state. */
  readonly ranges: readonly TierRange[];
}

const getBytes = 1024 * 1024;

/**
 * A head names its object. The catalogue names those of heads that are unreadable, or missing after the file. Null = none.
 *
 * @param frames the intact frames of the file
 * @param hasOwnPieces true when blocks or values were found in the file itself
 */
export async function objectPieces(
  { objects, ranges }: BucketObjects,
  { base, end, pack, isDamaged }: NamedSegment & { readonly end: number; readonly isDamaged: boolean },
  frames: readonly Uint8Array[],
  hasOwnPieces: boolean,
  codec: FrameCodec,
): Promise<Piece[] | null> {
  const own = frames.length === 0 ? null : readObjectFacts(frames[0], codec);
  const sources = own === null ? [] : [{ base, key: own.key, indexAt: indexPosition(own.blocks) }];
  const from = own !== null || hasOwnPieces ? (pack?.end ?? end) : base;
  for (const { object, ...range } of isDamaged ? ranges : []) {
    if (object !== null && range.base >= from && range.end <= end) sources.push({ ...object, base: range.base });
  }
  if (sources.length === 0) return null;
  const pieces: Piece[] = [];
  for (const source of sources) {
    const bytes = await readObject(objects, source.key, source.indexAt);
    pieces.push(...sortedPieces(framesOf(bytes, codec), source.base, isDamaged));
  }
  return pieces;
}

/** As much as the bucket has of it. */
async function readObject(objects: ObjectStore, key: string, length: number): Promise<Uint8Array> {
  const bytes = new Uint8Array(length);
  for (let at = 0; at < length; at += getBytes) {
    try {
      await objects.get(key, bytes.subarray(at, at + getBytes), at);
    } catch (error) {
      if (error instanceof ObjectStoreError && error.fault === 'missing') return bytes.subarray(0, at);
      throw error;
    }
  }
  return bytes;
}
