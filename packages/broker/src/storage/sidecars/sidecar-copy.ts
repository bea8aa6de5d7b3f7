/**
 * Second copies of sidecars: `segments/<base, 16 hex digits>.idx.copy`. A sidecar can be built again only while its
 * segment exists. So before a segment is given up, its sidecar is checked and copied page by page: its ids then survive
 * damage to either file.
 */
import type { Disk, LogAddress } from '../../platform/ports/mod.ts';
import type { Checksum } from '../segments/log-checksum.ts';
import { segmentFolder } from '../segments/segment-format.ts';
import { readSidecarPages } from './sidecar-check.ts';
import { SidecarDamage, sidecarCopyPath, sidecarCopyTemporaryPath, sidecarPath } from './sidecar-format.ts';

/** Copies the sidecar of the segment at `base`. Rejects with SidecarDamage or the disk's error. */
export function copySidecar(disk: Disk, checksum: Checksum, base: LogAddress): Promise<void> {
  return copyFile(disk, checksum, base, sidecarPath(base), sidecarCopyPath(base));
}

/** Replaces the sidecar by its copy; false when the copy is missing or damaged. */
export async function restoreSidecar(disk: Disk, checksum: Checksum, base: LogAddress): Promise<boolean> {
  try {
    await copyFile(disk, checksum, base, sidecarCopyPath(base), sidecarPath(base));
    return true;
  } catch (error) {
    if (error instanceof SidecarDamage || isMissing(error)) return false;
    throw error;
  }
}

/** Removes a sidecar and its copy, if they exist. */
export function removeSidecar(disk: Disk, base: LogAddress): Promise<void> {
  return removeFiles(disk, [sidecarCopyPath(base), sidecarPath(base)]);
}

async function removeFiles(disk: Disk, paths: readonly string[]): Promise<void> {
  for (const path of paths) {
    await disk.remove(path).catch((error: unknown) => {
      if (!isMissing(error)) throw error;
    });
  }
  await disk.syncFolder(segmentFolder);
}

function isMissing(error: unknown): boolean {
  return error instanceof Error && (error as { code?: unknown }).code === 'ENOENT';
}

async function copyFile(disk: Disk, checksum: Checksum, base: LogAddress, from: string, to: string): Promise<void> {
  const temporary = sidecarCopyTemporaryPath(base);
  const target = await disk.open(temporary, 'create');
  try {
    await readSidecarPages(disk, checksum, base, from, (bytes, at) => target.write(bytes, at));
    await target.sync();
  } finally {
    await target.close();
  }
  await disk.rename(temporary, to);
  await disk.syncFolder(segmentFolder);
}
