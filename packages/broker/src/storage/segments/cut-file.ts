/** Saves the bytes that recovery cuts from the end of the log, as `segments/<address>.<number>.cut`. Nothing reads them back. */
import type { Disk, LogAddress, ReadableFile } from '../../platform/ports/mod.ts';
import { isOutOfRoom } from '../reserve.ts';
import { segmentFolder } from './segment-format.ts';

export const cutTemporaryPath = `${segmentFolder}/cut.tmp`;

export interface CutBytes {
  readonly address: LogAddress;
  /** Position in the segment file. */
  readonly position: number;
  readonly bytes: number;
  /** True when an entry with a valid checksum is among them. */
  readonly holdsEntry: boolean;
}

/**
 * Resolves with the path of the copy once it is durable; null when the disk is full.
 *
 * A full disk is the usual cause of a torn write, and only a running broker can free space. So a mere fragment neither
 * blocks the start nor uses up the reserve. Bytes that hold an intact entry are saved, or the call rejects.
 */
export async function saveCut(
  disk: Disk,
  segment: ReadableFile,
  cut: CutBytes,
  chunkBytes: number,
): Promise<string | null> {
  if (!cut.holdsEntry && (await disk.space()).freeBytes < 2 * cut.bytes) return null;
  const path = await unusedPath(disk, cut.address);
  try {
    await copy(disk, segment, cut, chunkBytes);
    await disk.rename(cutTemporaryPath, path);
  } catch (error) {
    if (!isOutOfRoom(error)) throw error;
    await disk.remove(cutTemporaryPath).catch(() => undefined);
    if (!cut.holdsEntry) return null;
    (error as Error).message += `: free ${cut.bytes} bytes, so that the torn end of the log can be saved`;
    throw error;
  }
  await disk.syncFolder(segmentFolder);
  return path;
}

/** The log can be cut at one address more than once. */
async function unusedPath(disk: Disk, address: LogAddress): Promise<string> {
  const names = new Set(await disk.list(segmentFolder));
  for (let number = 1; ; number++) {
    const name = `${address.toString(16).padStart(16, '0')}.${number}.cut`;
    if (!names.has(name)) return `${segmentFolder}/${name}`;
  }
}

async function copy(disk: Disk, segment: ReadableFile, cut: CutBytes, chunkBytes: number): Promise<void> {
  const target = await disk.open(cutTemporaryPath, 'create');
  try {
    const buffer = new Uint8Array(Math.min(cut.bytes, chunkBytes));
    for (let done = 0; done < cut.bytes; done += buffer.length) {
      const count = await segment.read(buffer.subarray(0, cut.bytes - done), cut.position + done);
      await target.write(buffer.subarray(0, count), done);
    }
    await target.sync();
  } finally {
    await target.close();
  }
}
