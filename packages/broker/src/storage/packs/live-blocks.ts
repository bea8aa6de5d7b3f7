/** Reads the live blocks of a segment or pack in the order of (queue, pid, offset), a batch at a time. */
import { blockCount, type Hasher, isWholeBlock } from '../../codec/mod.ts';
import { type LogAddress, packRow } from '../../platform/ports/mod.ts';
import { LogDamage } from '../segments/log-damage.ts';
import { RowOrder } from '../sidecars/sidecar-sort.ts';
import { viewOf } from './frames.ts';
import type { SortedPack } from './sorted-pack.ts';
import { rowsPerPage } from './tables.ts';

/** Verified blocks. The position of a row is its index in `bytes`. Valid until the next batch is requested. */
export interface Batch {
  readonly cells: Float64Array;
  readonly bytes: Uint8Array;
  readonly view: DataView;
}

export interface InputFile {
  readonly path: string;
  readonly base: LogAddress;
  /** Reads by log address. */
  read(target: Uint8Array, address: LogAddress): Promise<void>;
}

/** Blocks of a segment that are in memory at once; each such slice reads the segment anew. */
const sliceBytes = 32 * 1024 * 1024;
/** Most bytes of one read; a larger block is read alone. */
const readBytes = 1024 * 1024;

const { columns } = packRow;

/** @param live rows in the order of (pid, offset), whose positions are log addresses */
export async function* unsortedBatches(file: InputFile, live: Float64Array, hasher: Hasher): AsyncGenerator<Batch> {
  const order = new RowOrder(live.length / columns);
  order.sortBy(new Uint32Array(order.rows.length).map((_, row) => live[row * columns + packRow.queue]));
  let bytes = new Uint8Array(0);
  for (let from = 0, to = 0; from < order.rows.length; from = to) {
    let length = 0;
    while (to < order.rows.length && length < sliceBytes) length += live[order.rows[to++] * columns + packRow.length];
    if (length > bytes.length) bytes = new Uint8Array(length);
    const cells = new Float64Array((to - from) * columns);
    const addresses = new Float64Array(to - from);
    for (let row = 0, position = 0; row < to - from; row++) {
      const source = order.rows[from + row] * columns;
      for (let column = 0; column < columns; column++) cells[row * columns + column] = live[source + column];
      addresses[row] = live[source + packRow.position];
      cells[row * columns + packRow.position] = position;
      position += live[source + packRow.length];
    }
    await gather(file, cells, addresses, bytes);
    yield verified(file, cells, bytes, hasher);
  }
}

/** Reads blocks in the order of the log, and copies each to its position. */
async function gather(
  file: InputFile,
  cells: Float64Array,
  addresses: Float64Array,
  target: Uint8Array,
): Promise<void> {
  const order = new RowOrder(addresses.length);
  order.sortByWide(addresses);
  const { rows } = order;
  const endOf = (i: number): number => addresses[rows[i]] + cells[rows[i] * columns + packRow.length];
  let buffer = new Uint8Array(0);
  for (let from = 0, to = 0; from < rows.length; from = to) {
    const start = addresses[rows[from]];
    do to++;
    while (to < rows.length && endOf(to) - start <= readBytes);
    if (endOf(to - 1) - start > buffer.length) buffer = new Uint8Array(endOf(to - 1) - start);
    await file.read(buffer.subarray(0, endOf(to - 1) - start), start);
    for (let i = from; i < to; i++) {
      const stored = buffer.subarray(addresses[rows[i]] - start, endOf(i) - start);
      target.set(stored, cells[rows[i] * columns + packRow.position]);
    }
  }
}

/** @param queues for each block of the pack its queue number, or −1 if it is dead */
export async function* sortedBatches(
  file: InputFile,
  pack: SortedPack,
  queues: Int32Array,
  hasher: Hasher,
): AsyncGenerator<Batch> {
  let cells: number[] = [];
  let start = 0;
  let end = 0;
  const take = async (): Promise<Batch> => {
    const bytes = new Uint8Array(end - start);
    await pack.read(bytes, start);
    const batch = verified(file, Float64Array.from(cells), bytes, hasher);
    cells = [];
    return batch;
  };
  for (let page = 0; page < pack.pages; page++) {
    const queuesOnPage = queues.subarray(page * rowsPerPage, (page + 1) * rowsPerPage);
    if (queuesOnPage.every((queue) => queue < 0)) continue;
    const rows = await pack.rowsOn(page);
    for (let row = 0, at = 0; at < rows.length; row++, at += columns) {
      if (queuesOnPage[row] < 0) continue;
      const position = rows[at + packRow.position];
      if (cells.length > 0 && position + rows[at + packRow.length] - start > readBytes / 4) yield await take();
      if (cells.length === 0) start = position;
      end = position + rows[at + packRow.length];
      rows[at + packRow.queue] = queuesOnPage[row];
      rows[at + packRow.position] -= start;
      for (let column = 0; column < columns; column++) cells.push(rows[at + column]);
    }
  }
  if (cells.length > 0) yield await take();
}

function verified({ path, base }: InputFile, cells: Float64Array, bytes: Uint8Array, hasher: Hasher): Batch {
  const view = viewOf(bytes);
  for (let row = 0; row < cells.length; row += columns) {
    const at = cells[row + packRow.position];
    const pid = cells[row + packRow.pid];
    const firstOffset = cells[row + packRow.firstOffset];
    const isIntact =
      isWholeBlock(
        bytes,
        view,
        at,
        cells[row + packRow.length],
        pid,
        firstOffset,
        cells[row + packRow.stampUs],
        hasher,
      ) && blockCount(view, at) === cells[row + packRow.count];
    if (!isIntact) throw new LogDamage(path, base, `the block of pid ${pid} at offset ${firstOffset} is damaged`);
  }
  return { cells, bytes, view };
}
