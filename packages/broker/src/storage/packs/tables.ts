/** Tables of integers in a sorted pack: index pages, the directory and the pids. */
import { block, readU64 } from '../../codec/format.ts';
import { packRow } from '../../platform/ports/mod.ts';
import { chunkBytes } from './frames.ts';

/** The place of a frame in the file. */
export const extentRow = { position: 0, length: 1, columns: 2 } as const;
/** The first row of an index page, and then the place of the page. */
export const fenceRow = { extent: packRow.columns, columns: packRow.columns + extentRow.columns } as const;

export const rowsPerPage = 256;

const varintBytesMax = 8;

/** Each table as its row count, and then column by column as differences from the row before. */
export function encodeTables(...tables: readonly [cells: ArrayLike<number>, columns: number][]): Uint8Array {
  const bytes = new Uint8Array(tables.reduce((sum, [cells]) => sum + cells.length + 1, 0) * varintBytesMax);
  let at = 0;
  const put = (value: number): void => {
    // The first byte has the sign and six bits; the others have seven.
    let rest = Math.floor(Math.abs(value) / 64);
    bytes[at++] = (Math.abs(value) - rest * 64) | (value < 0 ? 64 : 0) | (rest > 0 ? 128 : 0);
    while (rest > 0) {
      const higher = Math.floor(rest / 128);
      bytes[at++] = (rest - higher * 128) | (higher > 0 ? 128 : 0);
      rest = higher;
    }
  };
  for (const [cells, columns] of tables) {
    put(cells.length / columns);
    for (let column = 0; column < columns; column++) {
      for (let cell = column; cell < cells.length; cell += columns) {
        put(cell < columns ? cells[cell] : cells[cell] - cells[cell - columns]);
      }
    }
  }
  return bytes.subarray(0, at);
}

/** The cells of each table, row by row. */
export function decodeTables(bytes: Uint8Array, ...columnCounts: readonly number[]): Float64Array[] {
  let at = 0;
  const take = (): number => {
    const first = bytes[at++];
    let value = first & 63;
    for (let byte = first, weight = 64; byte >= 128; weight *= 128) {
      byte = bytes[at++];
      value += (byte & 127) * weight;
    }
    return (first & 64) === 0 ? value : -value;
  };
  return columnCounts.map((columns) => {
    const cells = new Float64Array(take() * columns);
    for (let column = 0; column < columns; column++) {
      for (let cell = column, value = 0; cell < cells.length; cell += columns) {
        value += take();
        cells[cell] = value;
      }
    }
    return cells;
  });
}

/** Number of rows that sort before a partition's `value` in `column`. Offsets and stamps both rise within a partition. */
export function rowsBefore(
  cells: Float64Array,
  columns: number,
  queue: number,
  pid: number,
  column: number,
  value: number,
): number {
  let low = 0;
  let high = cells.length / columns;
  while (low < high) {
    const middle = (low + high) >>> 1;
    const at = middle * columns;
    const order = cells[at + packRow.queue] - queue || cells[at + packRow.pid] - pid || cells[at + column] - value;
    if (order < 0) low = middle + 1;
    else high = middle;
  }
  return low;
}

/** Appends the row of the block at `at`. */
export function pushRow(cells: number[], queue: number, view: DataView, at: number, position: number): void {
  cells.push(
    queue,
    readU64(view, at + block.pidAt),
    readU64(view, at + block.firstOffsetAt),
    view.getUint32(at + block.countAt, true),
    readU64(view, at + block.stampAt),
    position,
    view.getUint32(at, true),
  );
}

/** A block starts a new chunk unless it fits into the current one. */
export function positionFor(length: number, end: number): number {
  const used = end % chunkBytes;
  return used > 0 && used + length > chunkBytes ? end - used + chunkBytes : end;
}

/** A test for membership in ascending pids, on a bitmap when that is smaller than the list. */
export function pidSet(pids: Float64Array): (pid: number) => boolean {
  const [first] = pids;
  const last = pids[pids.length - 1];
  if ((last - first) / 8 > pids.byteLength) return inList(pids);
  const bits = new Uint8Array(Math.floor((last - first) / 8) + 1);
  for (const pid of pids) bits[(pid - first) >>> 3] |= 1 << ((pid - first) & 7);
  return inBitmap(bits, first, last);
}

function inBitmap(bits: Uint8Array, first: number, last: number): (pid: number) => boolean {
  return (pid) => pid >= first && pid <= last && (bits[(pid - first) >>> 3] & (1 << ((pid - first) & 7))) !== 0;
}

function inList(pids: Float64Array): (pid: number) => boolean {
  return (pid) => {
    let low = 0;
    for (let high = pids.length; low < high;) {
      const middle = (low + high) >>> 1;
      if (pids[middle] < pid) low = middle + 1;
      else high = middle;
    }
    return pids[low] === pid;
  };
}
