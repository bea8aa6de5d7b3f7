/** Writes the sorted part of a pack: chunks of blocks and their index pages, then the directory and the pids. */
import { isCompressed } from '../../codec/compressed-block.ts';
import { block, readU64 } from '../../codec/format.ts';
import { packRow } from '../../platform/ports/mod.ts';
import { assertStorage } from '../index/index-assert.ts';
import type { PackWriter, SortedFacts } from '../segments/pack-format.ts';
import { chunkBytes, encodeFrame, type FrameCodec, type FrameKind, frameKind } from './frames.ts';
import { RunIndexWriter } from './run-index.ts';
import { encodeTables, extentRow, fenceRow, positionFor, pushRow, rowsPerPage } from './tables.ts';

/** A chunk with a larger share of compressed blocks cannot shrink enough. */
const compressedShareMin = 0.85;

export class SortedWriter {
  /** Lower half of the checksum of each frame's content, for reading the file back. */
  readonly contentChecksums: number[] = [];
  readonly #file: PackWriter;
  readonly #codec: FrameCodec;
  readonly #chunk = new Uint8Array(chunkBytes);
  readonly #chunks: number[] = [];
  readonly #fences: number[] = [];
  readonly #pids: number[] = [];
  /** Null unless the pack is an object for the bucket. */
  readonly #object: { readonly key: string; readonly runs: RunIndexWriter } | null;
  #page: number[] = [];
  #pending: Uint8Array[] = [];
  #filePosition: number;
  #filled = 0;
  /** The part of `#filled` that compressed blocks take. */
  #compressed = 0;
  #blockBytes = 0;
  #blocks = 0;
  #newestUs = 0;
  #last = { queue: -1, pid: -1, endOffset: 0 };

  /** All values must have been added to `file`. With a `key`, the file ends with a run index. */
  static async begin(file: PackWriter, codec: FrameCodec, key?: string): Promise<SortedWriter> {
    return new SortedWriter(file, codec, await file.endRuns(), key);
  }

  private constructor(file: PackWriter, codec: FrameCodec, filePosition: number, key: string | undefined) {
    this.#object = key === undefined ? null : { key, runs: new RunIndexWriter(codec) };
    this.#file = file;
    this.#codec = codec;
    this.#filePosition = filePosition;
  }

  /** Adds the block at `at`. Blocks must come in the order of (queue, pid, offset). */
  add(queue: number, bytes: Uint8Array, view: DataView, at: number): void {
    const length = view.getUint32(at, true);
    this.#noteKey(queue, view, at);
    if (positionFor(length, this.#filled) > this.#filled) this.#endChunk();
    pushRow(this.#page, queue, view, at, (this.#chunks.length / extentRow.columns) * chunkBytes + this.#filled);
    this.#object?.runs.add(this.#page);
    for (let done = 0; done < length;) {
      const piece = Math.min(length - done, chunkBytes - this.#filled);
      this.#chunk.set(bytes.subarray(at + done, at + done + piece), this.#filled);
      this.#filled += piece;
      if (isCompressed(view, at)) this.#compressed += piece;
      done += piece;
      if (this.#filled === chunkBytes) this.#endChunk();
    }
    if (++this.#blocks % rowsPerPage === 0) this.#endPage();
  }

  /** Writes the frames that are complete. */
  async flush(): Promise<void> {
    const frames = this.#pending;
    this.#pending = [];
    await this.#file.append(frames);
  }

  /** Null when no block was added. */
  async end(): Promise<(SortedFacts & { readonly blockBytes: number }) | null> {
    if (this.#blocks === 0) return null;
    if (this.#filled > 0) this.#endChunk();
    if (this.#page.length > 0) this.#endPage();
    const directory = encodeTables([this.#chunks, extentRow.columns], [this.#fences, fenceRow.columns]);
    const [directoryAt, directoryBytes] = this.#emit(frameKind.directory, directory);
    const pids = encodeTables([Float64Array.from(this.#pids).sort(), 1]);
    const [, pidsBytes] = this.#emit(frameKind.pids, pids);
    await this.flush();
    const chunks = this.#chunks.length / extentRow.columns;
    const blocks = { directoryAt, directoryBytes, pidsBytes, newestUs: this.#newestUs, blocks: this.#blocks, chunks };
    const [object, blockBytes] = [this.#object, this.#blockBytes];
    if (object !== null) await this.#file.append(object.runs.end({ key: object.key, blockBytes, blocks }, pids));
    return { ...blocks, blockBytes };
  }

  #noteKey(queue: number, view: DataView, at: number): void {
    const last = this.#last;
    const pid = readU64(view, at + block.pidAt);
    const firstOffset = readU64(view, at + block.firstOffsetAt);
    assertStorage((queue - last.queue || pid - last.pid || firstOffset - last.endOffset) >= 0, 'blocks come in order');
    if (pid !== last.pid) this.#pids.push(pid);
    last.queue = queue;
    last.pid = pid;
    last.endOffset = firstOffset + view.getUint32(at + block.countAt, true);
    this.#newestUs = Math.max(this.#newestUs, readU64(view, at + block.stampAt));
  }

  #endChunk(): void {
    const isAsItIs = this.#compressed > this.#filled * compressedShareMin;
    this.#chunks.push(...this.#emit(frameKind.chunk, this.#chunk.subarray(0, this.#filled), isAsItIs));
    this.#blockBytes += this.#filled;
    this.#filled = 0;
    this.#compressed = 0;
  }

  #endPage(): void {
    const extent = this.#emit(frameKind.page, encodeTables([this.#page, packRow.columns]));
    this.#fences.push(...this.#page.slice(0, packRow.columns), ...extent);
    this.#page = [];
  }

  #emit(kind: FrameKind, content: Uint8Array, isAsItIs = false): [position: number, length: number] {
    const { checksum } = this.#codec;
    checksum.checksum(content, 0, content.length);
    this.contentChecksums.push(checksum.low);
    const frame = encodeFrame(this.#codec, kind, content, this.#blockBytes, isAsItIs);
    this.#pending.push(frame);
    this.#filePosition += frame.length;
    return [this.#filePosition - frame.length, frame.length];
  }
}
