/**
 * `backup.json`, the manifest of a backup. It is written last, so a folder without it is no backup. It lists every file with
 * its length, so that a backup that lost files on the way to another machine is recognised as incomplete.
 */
import { readFile, stat } from 'node:fs/promises';
import { join } from 'node:path';

export const manifestName = 'backup.json';

export interface BackupManifest {
  readonly format: 1;
  /** Release of the program that made the backup. */
  readonly version: string;
  /** Start of the backup, ISO 8601. */
  readonly beganAt: string;
  /** Of a cluster member, which may lag: this shard has every change that was acknowledged up to this time, ISO 8601. */
  readonly completeAt?: string;
  /** Sequence of the last entry of the log; 0 when the log is empty. */
  readonly lastSequence: number;
  readonly files: readonly BackupFile[];
  /** Numbers of the shards beside the first one, each with a manifest of its own in `shards/N`; missing = there are none. */
  readonly shards?: readonly number[];
  /** Shards that exist, but that the data directory did not hold; missing = there are none. */
  readonly missingShards?: readonly number[];
  /** Identifies the shared log of which this shard is a replica; missing = the backup cannot be combined with others. */
  readonly history?: number;
  /** The ledger of built-in tokens. Earlier releases neither write nor restore it. */
  readonly tokens?: readonly object[];
  /** The data directory of `tokens`, in which a restore looks for later revocations. */
  readonly source?: string;
}

export interface BackupFile {
  /** Path relative to the backup's folder. */
  readonly path: string;
  readonly bytes: number;
  /**
   * A checksum in the file that is unique to the file's content: its position, and its 8 bytes as hexadecimal digits. Later
   * backups compare it to see whether the file is unchanged. For a segment it is the last entry's, else the header's.
   */
  readonly mark: { readonly position: number; readonly value: string };
}

/** A backup or restore that cannot be done. The message says what to do. */
export class BackupError extends Error {
  readonly code = 'EBACKUP';
  override readonly name = 'BackupError';
}

/** The manifest in a folder; null when there is none. Rejects with BackupError when it is damaged or of another format. */
export async function readManifest(folder: string): Promise<BackupManifest | null> {
  const path = join(folder, manifestName);
  let text: string;
  try {
    text = await readFile(path, 'utf8');
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return null;
    throw error;
  }
  const manifest = parse(text);
  if (manifest === null) throw new BackupError(`${path} is damaged: use another backup`);
  if (manifest.format !== 1)
    throw new BackupError(`${path} was written by another release, ${manifest.version}: use that one`);
  return manifest;
}

function parse(text: string): BackupManifest | null {
  try {
    const manifest = JSON.parse(text) as BackupManifest | null;
    return Array.isArray(manifest?.files) ? manifest : null;
  } catch {
    return null;
  }
}

/** Files of a backup that are missing or have another length, each with a sentence about it. */
export async function missingFiles(
  folder: string,
  manifest: BackupManifest,
): Promise<{ readonly path: string; readonly text: string }[]> {
  const missing: { path: string; text: string }[] = [];
  for (const { path, bytes } of manifest.files) {
    const found = await stat(join(folder, path)).catch((error: NodeJS.ErrnoException) => {
      if (error.code === 'ENOENT') return null;
      throw error;
    });
    if (found === null) missing.push({ path, text: `${path} of the backup is missing` });
    else if (found.size !== bytes) {
      missing.push({ path, text: `${path} of the backup has ${found.size} bytes instead of ${bytes}` });
    }
  }
  return missing;
}
