/**
 * The run index ends an object of the bucket, and is the part of it that members keep on disk. It has the layout of a block
 * index, with a row for each run of consecutive blocks: their records, their bytes and their newest stamp. It tells without
 * a request which object holds an offset, and whether an object holds removed data.
 */
import { packRow } from '../../platform/ports/mod.ts';
import type { SortedFacts } from '../segments/pack-format.ts';
import { contentOf, encodeFrame, type FrameCodec, type FrameKind, frameAt, frameHead, frameKind } from './frames.ts';
import { encodeTables, extentRow, fenceRow, rowsPerPage } from './tables.ts';

/** The first frame of a run index, as JSON. */
export interface ObjectFacts {
  readonly key: string;
  readonly blockBytes: number;
  /** With positions in the object. */
  readonly blocks: SortedFacts;
  /** With positions that count from the end of this frame. */
  readonly runs: SortedFacts;
}

/** Where the run index of an object begins. */
export function indexPosition({ directoryAt, directoryBytes, pidsBytes }: SortedFacts): number {
  return directoryAt + directoryBytes + pidsBytes;
}

/** The facts at the start of `bytes`, and the length of their frame; null when it is damaged, or of another kind. */
export function readObjectFacts(
  bytes: Uint8Array,
  { checksum }: FrameCodec,
): (ObjectFacts & { readonly frameBytes: number }) | null {
  const frame = frameAt(bytes, checksum);
  const content = frame?.[frameHead.kindAt] === frameKind.object ? contentOf(frame) : null;
  if (frame === null || content === null) return null;
  return { ...(JSON.parse(String.fromCharCode(...content)) as ObjectFacts), frameBytes: frame.length };
}

export class RunIndexWriter {
  readonly #codec: FrameCodec;
  readonly #frames: Uint8Array[] = [];
  readonly #fences: number[] = [];
  #page: number[] = [];
  #position = 0;
  #runs = 0;

  constructor(codec: FrameCodec) {
    this.#codec = codec;
  }

  /** Adds the block whose row ends `cells`. */
  add(cells: readonly number[]): void {
    const { columns, pid, firstOffset, count, stampUs, position, length } = packRow;
    const page = this.#page;
    const [run, row] = [page.length - columns, cells.length - columns];
    const isNext =
      run >= 0 &&
      page[run + pid] === cells[row + pid] &&
      page[run + firstOffset] + page[run + count] === cells[row + firstOffset];
    if (isNext) {
      page[run + count] += cells[row + count];
      page[run + length] += cells[row + length];
      page[run + stampUs] = cells[row + stampUs];
      return;
    }
    if (page.length === rowsPerPage * columns) this.#endPage();
    for (let column = 0; column < columns; column++) this.#page.push(column === position ? 0 : cells[row + column]);
    this.#runs++;
  }

  /** All frames. At least one block must have been added. */
  end(facts: Omit<ObjectFacts, 'runs'>, pids: Uint8Array): Uint8Array[] {
    this.#endPage();
    const directory = encodeTables([[], extentRow.columns], [this.#fences, fenceRow.columns]);
    const [directoryAt, directoryBytes] = this.#emit(frameKind.directory, directory);
    const [, pidsBytes] = this.#emit(frameKind.pids, pids);
    const { newestUs } = facts.blocks;
    const runs = { directoryAt, directoryBytes, pidsBytes, newestUs, blocks: this.#runs, chunks: 0 };
    // Keys are ASCII.
    const json = Uint8Array.from(JSON.stringify({ ...facts, runs }), (character) => character.charCodeAt(0));
    return [encodeFrame(this.#codec, frameKind.object, json, 0), ...this.#frames];
  }

  #endPage(): void {
    const extent = this.#emit(frameKind.page, encodeTables([this.#page, packRow.columns]));
    this.#fences.push(...this.#page.slice(0, packRow.columns), ...extent);
    this.#page = [];
  }

  #emit(kind: FrameKind, content: Uint8Array): [position: number, length: number] {
    const frame = encodeFrame(this.#codec, kind, content, 0);
    this.#frames.push(frame);
    this.#position += frame.length;
    return [this.#position - frame.length, frame.length];
  }
}
