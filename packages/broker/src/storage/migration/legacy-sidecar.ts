/** Reads the dedup ids in a sidecar of version 2 whose segment was reclaimed. Only its block rows differ from the current ones. */
import { block, readU64, recordType } from '../../codec/format.ts';
import { writeHeader } from '../../codec/record-layout.ts';
import type { LogAddress } from '../../platform/ports/mod.ts';
import type { Say } from '../folder/snapshots.ts';
import { idRow, page, pageHolds, sidecarCopyPath, sidecarHeader, sidecarPath } from '../sidecars/sidecar-format.ts';
import { type LegacyLog, readFile, viewOf } from './legacy-log.ts';

/** A row begins like a block record behind its header: u64 pid, firstOffset, stampUs. */
const blockRow = { bytes: 36, stampAt: 16, sharedBytes: 24, countAt: 32 } as const;
const idRowBytes = 24;

/** A block record with its table of id fingerprints, and without messages. */
interface IdBlock {
  readonly bytes: Uint8Array;
  readonly stampUs: number;
}

/** The blocks that have ids, oldest first. */
export async function blocksOfSidecar({ disk, hasher }: LegacyLog, base: LogAddress, log: Say): Promise<IdBlock[]> {
  for (const path of [sidecarPath(base), sidecarCopyPath(base)]) {
    const bytes = await readFile(disk, path).catch((error: NodeJS.ErrnoException) => {
      if (error.code === 'ENOENT') return new Uint8Array(0);
      throw error;
    });
    const view = viewOf(bytes);
    const pages = bytes.length / page.bytes;
    let isIntact = pages >= 1 && Number.isInteger(pages) && view.getUint32(sidecarHeader.versionAt, true) === 2;
    for (let i = 0; isIntact && i < pages; i++) isIntact = pageHolds(bytes, view, i * page.bytes, i, hasher);
    if (isIntact) return idBlocks(bytes, view);
  }
  log('warn', `${sidecarPath(base)} and its copy are damaged: the dedup ids of removed messages in them are lost`);
  return [];
}

function idBlocks(sidecar: Uint8Array, view: DataView): IdBlock[] {
  const [blockCount, idCount] = [0, 4].map((at) => view.getUint32(sidecarHeader.countsAt + at, true));
  const firstIdPage = 1 + Math.ceil(blockCount / Math.floor(page.room / blockRow.bytes));
  const blocks = new Map<number, IdBlock>();
  for (let id = 0; id < idCount; id++) {
    const at = rowAt(firstIdPage, idRowBytes, id);
    const row = view.getUint32(at + idRow.blockAt, true);
    const found = blocks.get(row) ?? emptyBlock(sidecar.subarray(rowAt(1, blockRow.bytes, row)));
    blocks.set(row, found);
    const fingerprintAt = block.tableAt + view.getUint32(at + idRow.indexAt, true) * block.rowBytes + 4;
    found.bytes.set(sidecar.subarray(at + idRow.hashHighAt, at + idRow.blockAt), fingerprintAt);
  }
  return [...blocks.values()].sort((a, b) => a.stampUs - b.stampUs);
}

function rowAt(firstPage: number, rowBytes: number, row: number): number {
  const perPage = Math.floor(page.room / rowBytes);
  return (firstPage + Math.floor(row / perPage)) * page.bytes + (row % perPage) * rowBytes;
}

function emptyBlock(row: Uint8Array): IdBlock {
  const count = viewOf(row).getUint32(blockRow.countAt, true);
  const bytes = new Uint8Array(block.tableAt + count * block.rowBytes);
  writeHeader(viewOf(bytes), 0, bytes.length, recordType.block, 0);
  bytes.set(row.subarray(0, blockRow.sharedBytes), block.pidAt);
  viewOf(bytes).setUint32(block.countAt, count, true);
  return { bytes, stampUs: readU64(viewOf(row), blockRow.stampAt) };
}
