/** Corrects a single wrong byte in a log entry by trying values until both of its checksums hold. */
import { entryHeader, type Hasher } from '../../../codec/mod.ts';
import { entryChecksumHolds } from '../../segments/log-entry.ts';

export interface Correction {
  /** Index in the entry. */
  readonly at: number;
  readonly value: number;
}

const anyChange = Array.from({ length: 255 }, (_, index) => index + 1);
const bitFlips = [1, 2, 4, 8, 16, 32, 64, 128];

/** The search is quadratic. Each of these sizes means hashing about 8 GB in the worst case. */
const anyChangeBytesMax = 6 * 1024;
const bitFlipBytesMax = 32 * 1024;

/**
 * Leaves `bytes` unchanged. With under 2^22 trials against a 64-bit checksum, a false match is out of the question.
 *
 * @param bytes begin with the entry
 */
export function findCorrection(bytes: Uint8Array, hasher: Hasher): Correction | null {
  if (bytes.length < entryHeader.bytes) return null;
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
  const length = (): number => view.getUint32(entryHeader.lengthAt, true);
  const isFramed = (): boolean =>
    view.getUint32(entryHeader.magicAt, true) === entryHeader.magic &&
    length() >= entryHeader.bytes &&
    length() <= bytes.length;
  const search = (from: number, to: number, masks: readonly number[]): Correction | null => {
    for (let at = from; at < to; at++) {
      const stored = bytes[at];
      const mask = masks.find((each) => {
        bytes[at] = stored ^ each;
        return isFramed() && entryChecksumHolds(bytes, view, 0, length(), hasher);
      });
      bytes[at] = stored;
      if (mask !== undefined) return { at, value: stored ^ mask };
    }
    return null;
  };
  const { sequenceAt } = entryHeader;
  const inFrame = search(0, sequenceAt, anyChange);
  if (inFrame !== null || !isFramed()) return inFrame;
  return (
    search(sequenceAt, length() <= bitFlipBytesMax ? length() : entryHeader.bytes, bitFlips) ??
    (length() <= anyChangeBytesMax ? search(sequenceAt, length(), anyChange) : null)
  );
}
