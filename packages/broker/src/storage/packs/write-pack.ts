/** Merges the live data of neighbouring segments and packs into the temporary pack, and reads that back. Runs in the worker. */
import { blankErased, createHasher, type Hasher } from '../../codec/mod.ts';
import { type Disk, type DiskFile, type PackInput, type PackJob, packRow } from '../../platform/ports/mod.ts';
import { LogDamage } from '../segments/log-damage.ts';
import {
  checkPackFile,
  PackReader,
  PackWriter,
  packPath,
  packTemporaryPath,
  readPackDirectory,
  readPackFacts,
} from '../segments/pack-format.ts';
import { positionInSegment, segmentPath } from '../segments/segment-format.ts';
import { contentOf, type FrameCodec, viewOf } from './frames.ts';
import { type Batch, type InputFile, sortedBatches, unsortedBatches } from './live-blocks.ts';
import { SortedPack } from './sorted-pack.ts';
import { SortedWriter } from './sorted-writer.ts';
import { TableCache } from './table-cache.ts';

/** Bytes copied or read back between two pauses. */
const stepBytes = 256 * 1024;

interface Codec extends FrameCodec {
  readonly checksum: Hasher;
}

type Pause = () => Promise<void>;

interface Input extends InputFile {
  readonly batches: AsyncGenerator<Batch>;
}

/** See `Background.writePack`. An error of `pause` ends the job. */
export async function writePack(disk: Disk, job: PackJob, pause: Pause): Promise<void> {
  const codec = { checksum: await createHasher(0, 0), usesZstd: job.usesZstd };
  const files: DiskFile[] = [];
  const open = async (path: string): Promise<DiskFile> => files[files.push(await disk.open(path, 'read')) - 1];
  const writer = await PackWriter.begin(disk, codec.checksum);
  try {
    const inputs: Input[] = [];
    for (const input of job.inputs) inputs.push(await openInput(open, input, codec));
    await copyValues(inputs, job.values, writer, codec.checksum, pause);
    const sorted = await SortedWriter.begin(writer, codec, job.objectKey);
    const { erasedBefore = new Map() } = job;
    const add: SortedWriter['add'] = (queue, bytes, view, at) => {
      const copy = erasedBefore.size > 0 ? blankErased(bytes, view, at, erasedBefore, codec.checksum) : null;
      if (copy === null) sorted.add(queue, bytes, view, at);
      else sorted.add(queue, copy, viewOf(copy), 0);
    };
    await mergeBlocks(inputs, { add, flush: () => sorted.flush() }, pause);
    await writer.seal(job.facts, await sorted.end(), job.runIndex);
    await readBack(await open(packTemporaryPath), job, sorted.contentChecksums, codec, pause);
  } catch (error) {
    await writer.abandon();
    throw error;
  } finally {
    for (const file of files) await file.close().catch(() => undefined);
  }
}

async function openInput(
  open: (path: string) => Promise<DiskFile>,
  { base, pack, blocks }: PackInput,
  codec: Codec,
): Promise<Input> {
  const { checksum } = codec;
  const path = pack === null ? segmentPath(base) : packPath(pack);
  const file = await open(path);
  const reader = pack && new PackReader(file, pack, await readPackDirectory(file, pack, checksum), checksum);
  const read = async (target: Uint8Array, address: number): Promise<void> => {
    if (reader !== null) await reader.read(target, address);
    else target.fill(0, await file.read(target, positionInSegment(base, address)));
  };
  const input = { path, base, read };
  if (blocks instanceof Float64Array) return { ...input, batches: unsortedBatches(input, blocks, checksum) };
  const facts = pack && (await readPackFacts(file, pack, checksum));
  if (!facts?.sorted) throw new LogDamage(path, base, 'the file has no sorted blocks');
  const host = {
    ...codec,
    cache: new TableCache(0),
    read: (target: Uint8Array, position: number) => file.read(target, position),
    queueOf: () => -1,
  };
  return { ...input, batches: sortedBatches(input, new SortedPack(facts, facts.sorted, 0, host), blocks, checksum) };
}

async function copyValues(
  inputs: readonly Input[],
  values: Float64Array,
  writer: PackWriter,
  hasher: Hasher,
  pause: Pause,
): Promise<void> {
  for (let from = 0, to = 0; from < values.length; from = to) {
    const start = values[from];
    const index = inputs.findLastIndex(({ base }) => base <= start);
    const limit = Math.min(start + stepBytes, inputs[index + 1]?.base ?? Number.POSITIVE_INFINITY);
    do to += 3;
    while (to < values.length && values[to] + values[to + 1] <= limit);
    const bytes = new Uint8Array(values[to - 3] + values[to - 2] - start);
    await inputs[index].read(bytes, start);
    for (let at = from; at < to; at += 3) {
      const value = bytes.subarray(values[at] - start, values[at] - start + values[at + 1]);
      hasher.checksum(value, 0, value.length);
      if (hasher.low !== values[at + 2]) throw new LogDamage(inputs[index].path, values[at], 'the value is damaged');
      await writer.add(values[at], value, 'value');
    }
    await pause();
  }
}

interface Cursor {
  readonly batches: AsyncGenerator<Batch>;
  batch: Batch;
  at: number;
}

/** Copies partition by partition. A partition's offsets rise from input to input, so the first input wins a tie. */
async function mergeBlocks(
  inputs: readonly Input[],
  writer: Pick<SortedWriter, 'add' | 'flush'>,
  pause: Pause,
): Promise<void> {
  const cursors: Cursor[] = [];
  for (const { batches } of inputs) {
    const first = await batches.next();
    if (!first.done) cursors.push({ batches, batch: first.value, at: 0 });
  }
  const cell = ({ batch, at }: Cursor, column: number): number => batch.cells[at + column];
  const isBefore = (a: Cursor, b: Cursor): boolean =>
    (cell(a, packRow.queue) - cell(b, packRow.queue) || cell(a, packRow.pid) - cell(b, packRow.pid)) < 0;
  let copied = 0;
  while (cursors.length > 0) {
    const cursor = cursors.reduce((least, other) => (isBefore(other, least) ? other : least));
    const { cells, bytes, view } = cursor.batch;
    const pid = cell(cursor, packRow.pid);
    for (; cursor.at < cells.length && cell(cursor, packRow.pid) === pid && copied < stepBytes;) {
      writer.add(cell(cursor, packRow.queue), bytes, view, cell(cursor, packRow.position));
      copied += cell(cursor, packRow.length);
      cursor.at += packRow.columns;
    }
    if (copied >= stepBytes) {
      copied = 0;
      await writer.flush();
      await pause();
    }
    if (cursor.at < cells.length) continue;
    const next = await cursor.batches.next();
    if (next.done) cursors.splice(cursors.indexOf(cursor), 1);
    else Object.assign(cursor, { batch: next.value, at: 0 });
  }
}

/** The inputs are deleted next, so every frame must decompress to what was written. A failure says nothing about the inputs. */
async function readBack(
  file: DiskFile,
  { facts, runIndex }: PackJob,
  contentChecksums: readonly number[],
  { checksum }: Codec,
  pause: Pause,
): Promise<void> {
  let frames = 0;
  try {
    await checkPackFile(file, facts, checksum, async (frame) => {
      // A run index is copied as it is.
      if (runIndex !== undefined) return;
      const content = contentOf(frame);
      if (content !== null) checksum.checksum(content, 0, content.length);
      if (content === null || checksum.low !== contentChecksums[frames++]) {
        throw new LogDamage(packTemporaryPath, facts.base, `frame ${frames} decompresses to other bytes`);
      }
      if (frames % 32 === 0) await pause();
    });
  } catch (error) {
    throw error instanceof LogDamage ? new Error(`a new pack cannot be read back: ${error.reason}`) : error;
  }
}
