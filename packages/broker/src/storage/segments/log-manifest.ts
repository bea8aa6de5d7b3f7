/**
 * The manifest of a log, `segments/manifest`: facts about the log in one folder that do not belong into entries,
 * because the entries are the same in every folder. So far it holds the end of the log after a clean close: nothing
 * before it may be missing.
 *
 * The file is replaced as a whole, so a crash leaves either the old one or the new one.
 */
import { readU64, writeU64 } from '../../codec/format.ts';
import type { Disk, LogAddress, ReadableDisk, ReadableFile } from '../../platform/ports/mod.ts';
import { replaceFile } from '../replace-file.ts';
import type { Checksum } from './log-checksum.ts';
import { segmentFolder } from './segment-format.ts';

const manifestName = 'manifest';
export const manifestPath = `${segmentFolder}/${manifestName}`;
export const manifestTemporaryPath = `${manifestPath}.tmp`;

const manifest = {
  bytes: 64,
  magic: 0x4d514d4c, // "LMQM"
  version: 1,
  /** u32 */ magicAt: 0,
  /** u32 */ versionAt: 4,
  /** u64 as two u32: xxh64, seed 0, of bytes 16..64 */ checksumAt: 8,
  /** u64: of the last entry */ sequenceAt: 16,
  /** u64: address behind it */ endAt: 24,
  /** zeros up to 64: room for the place, epoch and number of the entry in a log that brokers share */ reservedAt: 32,
} as const;

/** A durable entry; everything before it was durable too. */
export interface LogManifest {
  readonly sequence: number;
  /** Address behind the entry. */
  readonly end: LogAddress;
}

/** Manifest of a log whose end is not known. */
export const noManifest: LogManifest = { sequence: 0, end: 0 };

/**
 * The manifest of the log in a folder; `noManifest` when there is none, null when the file is damaged. Rejects with
 * errors of the disk.
 */
export async function readLogManifest(disk: ReadableDisk, checksum: Checksum): Promise<LogManifest | null> {
  let file: ReadableFile;
  try {
    file = await disk.open(manifestPath, 'read');
  } catch (error) {
    if ((error as { code?: unknown }).code === 'ENOENT') return noManifest;
    throw error;
  }
  const m = manifest;
  const bytes = new Uint8Array(m.bytes);
  const view = new DataView(bytes.buffer);
  const count = await file.read(bytes, 0).finally(() => file.close());
  checksum.checksum(bytes, m.sequenceAt, m.bytes);
  const isWhole =
    count === m.bytes &&
    view.getUint32(m.magicAt, true) === m.magic &&
    view.getUint32(m.versionAt, true) === m.version &&
    view.getUint32(m.checksumAt, true) === checksum.low &&
    view.getUint32(m.checksumAt + 4, true) === checksum.high;
  return isWhole ? { sequence: readU64(view, m.sequenceAt), end: readU64(view, m.endAt) } : null;
}

/** Replaces the manifest; resolves when the new one is on disk. */
export async function writeLogManifest(disk: Disk, checksum: Checksum, facts: LogManifest): Promise<void> {
  const m = manifest;
  const bytes = new Uint8Array(m.bytes);
  const view = new DataView(bytes.buffer);
  view.setUint32(m.magicAt, m.magic, true);
  view.setUint32(m.versionAt, m.version, true);
  writeU64(view, m.sequenceAt, facts.sequence);
  writeU64(view, m.endAt, facts.end);
  checksum.checksum(bytes, m.sequenceAt, m.bytes);
  view.setUint32(m.checksumAt, checksum.low, true);
  view.setUint32(m.checksumAt + 4, checksum.high, true);
  await replaceFile(disk, segmentFolder, manifestName, bytes);
}
