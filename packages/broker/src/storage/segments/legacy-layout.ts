/**
 * Recognises the legacy log layout. It has the same magic and version numbers as the current one, so only the checksum
 * of an entry tells the two apart.
 */
import { entryHeader, readU64 } from '../../codec/format.ts';
import type { LogAddress, ReadableDisk, ReadableFile } from '../../platform/ports/mod.ts';
import type { Checksum } from './log-checksum.ts';
import { segmentBaseOf, segmentFolder, segmentHeader, segmentPath } from './segment-format.ts';

/** Header of a legacy entry. Its address counts the segment header, and its checksum covers bytes 16..length. */
export const legacyEntry = {
  lengthAt: 4,
  checksumAt: 8,
  addressAt: 16,
  sequenceAt: 24,
  stampAt: 32,
  syncedThroughAt: 40,
  epochAt: 48,
  digestAt: 52,
  recordCountAt: 56,
  versionAt: 60,
} as const;

/** Length that the legacy entry header at `at` announces; 0 when there is no such header for this address. */
export function legacyEntryLength(view: DataView, at: number, address: LogAddress): number {
  if (view.getUint32(at, true) !== entryHeader.magic || readU64(view, at + legacyEntry.addressAt) !== address) return 0;
  const length = view.getUint32(at + legacyEntry.lengthAt, true);
  return length < entryHeader.bytes ? 0 : length;
}

export function legacyChecksumHolds(entry: Uint8Array, checksum: Checksum): boolean {
  const stored = new DataView(entry.buffer, entry.byteOffset + legacyEntry.checksumAt, 8);
  checksum.checksum(entry, legacyEntry.addressAt, entry.length);
  return stored.getUint32(0, true) === checksum.low && stored.getUint32(4, true) === checksum.high;
}

/** True when an intact legacy entry begins at this position of the segment file. */
export async function isLegacyEntry(
  file: ReadableFile,
  base: LogAddress,
  position: number,
  checksum: Checksum,
): Promise<boolean> {
  const header = new Uint8Array(entryHeader.bytes);
  await file.read(header, position);
  const length = legacyEntryLength(new DataView(header.buffer), 0, base + position);
  if (length === 0 || position + length > (await file.size())) return false;
  const entry = new Uint8Array(length);
  await file.read(entry, position);
  return legacyChecksumHolds(entry, checksum);
}

/** Looks at the last two segments, because the last one may hold no entry yet. */
export async function hasLegacyLayout(disk: ReadableDisk, checksum: Checksum): Promise<boolean> {
  const bases = (await disk.list(segmentFolder)).flatMap((name) => segmentBaseOf(name) ?? []);
  for (const base of bases.slice(-2)) {
    try {
      const file = await disk.open(segmentPath(base), 'read');
      if (await isLegacyEntry(file, base, segmentHeader.bytes, checksum).finally(() => file.close())) return true;
    } catch (error) {
      // A running broker may have packed the segment since it was listed.
      if ((error as { code?: unknown }).code !== 'ENOENT') throw error;
    }
  }
  return false;
}

/** Exists while a migration is unfinished. */
export const migrationFolder = 'migration.tmp';

export async function needsMigration(disk: ReadableDisk, checksum: Checksum): Promise<boolean> {
  return (await disk.list('')).includes(migrationFolder) || hasLegacyLayout(disk, checksum);
}

export async function refuseLegacyLayout(disk: ReadableDisk, checksum: Checksum): Promise<void> {
  if (await needsMigration(disk, checksum)) throw new MigrationNeeded(disk.location);
}

export class MigrationNeeded extends Error {
  readonly code = 'EMIGRATIONNEEDED';
  override readonly name = 'MigrationNeeded';

  constructor(location = 'DIR') {
    super(
      `the data directory has the log layout of an earlier release and was left unchanged: ` +
        `run \`lanemq migrate --data ${location}\``,
    );
  }
}
