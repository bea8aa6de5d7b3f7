import type { Disk } from '../platform/ports/mod.ts';

/**
 * Replaces a small file as a whole, so that a crash leaves either the old one or the new one. Resolves when the new one is on disk.
 *
 * @param folder '' = the data folder itself
 */
export async function replaceFile(disk: Disk, folder: string, name: string, bytes: Uint8Array): Promise<void> {
  const path = folder === '' ? name : `${folder}/${name}`;
  const temporary = `${path}.tmp`;
  const file = await disk.open(temporary, 'create');
  try {
    await file.write(bytes, 0);
    await file.sync();
  } finally {
    await file.close();
  }
  await disk.rename(temporary, path);
  await disk.syncFolder(folder);
}
