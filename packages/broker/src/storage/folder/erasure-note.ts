/** `erasure.json` in a data directory: the last complete erasure pass, so that restarts cannot postpone the next. */
import type { Disk } from '../../platform/ports/mod.ts';
import type { ErasureNote } from '../../runtime/mod.ts';
import { replaceFile } from '../replace-file.ts';

const fileName = 'erasure.json';
const bytesMax = 1024;

/** Null when there is none. An unreadable note says that no pass was ever completed. */
export async function readErasureNote(disk: Disk): Promise<ErasureNote | null> {
  const file = await disk.open(fileName, 'read').catch((error: { code?: unknown }) => {
    if (error.code !== 'ENOENT') throw error;
  });
  if (file === undefined) return null;
  const bytes = new Uint8Array(bytesMax);
  const length = await file.read(bytes, 0).finally(() => file.close());
  try {
    const { beganUs, deletions } = JSON.parse(new TextDecoder().decode(bytes.subarray(0, length))) as ErasureNote;
    return { beganUs: Number(beganUs) || 0, deletions: Number(deletions) || 0 };
  } catch {
    return { beganUs: 0, deletions: 0 };
  }
}

export function writeErasureNote(disk: Disk, note: ErasureNote): Promise<void> {
  return replaceFile(disk, '', fileName, new TextEncoder().encode(`${JSON.stringify(note)}\n`));
}
