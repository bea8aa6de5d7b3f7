/**
 * A running broker identifies its log by the last durable entry. A folder that holds this entry in its place also holds
 * everything before it, or has damage that a start detects.
 */

import { FolderLost } from '../../platform/ports/folder-lost.ts';
import type { Disk, DiskFile, LogAddress } from '../../platform/ports/mod.ts';
import { EntryScanner } from './entry-scanner.ts';
import type { Checksum } from './log-checksum.ts';
import type { LogOptions } from './log-options.ts';
import { readSegmentHeader, segmentHeader, segmentPath } from './segment-format.ts';

/** The last durable entry. */
export interface LogMark {
  /** Base of the entry's segment. */
  readonly base: LogAddress;
  readonly sequence: number;
  /** Address behind the entry. */
  readonly end: LogAddress;
  readonly stampUs: number;
}

/** Rejects with FolderLost when the folder does not hold the entry, and with errors of the disk. Changes nothing. */
export async function assertHolds(
  disk: Disk,
  checksum: Checksum,
  mark: LogMark,
  options: Pick<LogOptions, 'scanBytes'>,
): Promise<void> {
  const path = segmentPath(mark.base);
  const refuse = (reason: string): never => {
    throw new FolderLost(
      `${disk.location} is missing acknowledged writes: ${reason}. The broker is waiting for its original ` +
        'directory. If restarted, it continues with the data that is here, or creates an empty log unless started ' +
        'with --new-log refused',
    );
  };
  let file: DiskFile;
  try {
    file = await disk.open(path, 'read');
  } catch (error) {
    if ((error as { code?: unknown }).code === 'ENOENT') return refuse(`there is no ${path}`);
    throw error;
  }
  try {
    const header = new Uint8Array(segmentHeader.bytes);
    const count = await file.read(header, 0);
    const facts = readSegmentHeader(header.subarray(0, count), mark.base, checksum);
    if (!facts.ok) return refuse(`${path}: ${facts.reason}`);
    const scanner = new EntryScanner(checksum, options);
    scanner.sequence = facts.firstSequence - 1;
    const range = { base: mark.base, path, from: mark.base, end: mark.end, throughSequence: mark.sequence };
    const { address } = await scanner.scan(file, range, () => undefined);
    const isThere = address === mark.end && scanner.sequence === mark.sequence;
    const isSame = mark.end === mark.base || scanner.last.stampUs === mark.stampUs;
    if (!isThere || !isSame) refuse(`entry ${mark.sequence} in ${path} is missing or another one`);
  } finally {
    await file.close();
  }
}
