/** A head is the pack that stands for an object on local disk. It has the values of the range, and the object's run index. */

import type { ReadableFile } from '../../platform/ports/mod.ts';
import { type Disk, type DiskFile, type ObjectStore, ObjectStoreError } from '../../platform/ports/mod.ts';
import { contentOf, encodeFrame, type FrameCodec, frameHead, frameKind, scanFrames } from '../packs/frames.ts';
import { indexPosition, type ObjectFacts, readObjectFacts } from '../packs/run-index.ts';
import { decodeTables, encodeTables, extentRow, fenceRow } from '../packs/tables.ts';
import { LogDamage } from '../segments/log-damage.ts';
import {
  type GivenPackFacts,
  type PackFacts,
  PackWriter,
  packHeader,
  packPath,
  type RunKind,
  readPackChunk,
  readPackDirectory,
  visitRuns,
} from '../segments/pack-format.ts';

export interface Head extends ObjectFacts {
  readonly pack: PackFacts;
  /** Position in the file from which the positions of `runs` count. */
  readonly runsAt: number;
}

export type ObjectSource = Pick<ObjectStore, 'get'>;

/** The frame with the facts is shorter. */
const factsBytesMax = 2048;

/** Null for a pack that is no head. Rejects with LogDamage. */
export async function readHead(disk: Disk, pack: PackFacts, codec: FrameCodec): Promise<Head | null> {
  if (pack.runIndex === undefined) return null;
  const bytes = new Uint8Array(Math.min(factsBytesMax, pack.runIndex.bytes));
  const file = await disk.open(packPath(pack), 'read');
  await file.read(bytes, pack.runIndex.at).finally(() => file.close());
  const facts = readObjectFacts(bytes, codec);
  if (facts === null) throw new LogDamage(packPath(pack), pack.base, 'the name of its object in the bucket is damaged');
  return { ...facts, pack, runsAt: pack.runIndex.at + facts.frameBytes };
}

/** Visits the chunks, pages, directory and pids of a head's object. Rejects with LogDamage when one is lost. */
export async function scanObject(
  objects: ObjectSource,
  { key, blocks, pack }: Head,
  { checksum }: FrameCodec,
  visit: (frame: Uint8Array) => Promise<void> | void,
): Promise<void> {
  const damage = (what: string): LogDamage => new LogDamage(packPath(pack), pack.base, `its object ${key} ${what}`);
  const file: Pick<ReadableFile, 'read'> = {
    read: (target, position) =>
      objects.get(key, target, position).then(
        () => target.length,
        (error: unknown) =>
          Promise.reject(
            error instanceof ObjectStoreError && error.fault === 'missing' ? damage('is missing or cut short') : error,
          ),
      ),
  };
  const end = indexPosition(blocks);
  // Bytes that were changed in transit are right in the next response.
  for (let reached: number = packHeader.bytes, failedAt = 0; reached < end; failedAt = reached) {
    reached = await scanFrames(file, reached, end, checksum, visit);
    if (reached === failedAt) throw damage(`is damaged at byte ${reached}`);
  }
}

/** Writes the temporary pack with the values of a head and the blocks of its object. */
export async function downloadPack(
  disk: Disk,
  objects: ObjectSource,
  head: Head,
  { base, end, judgedAfter, firstSequence, epoch, idsStampUs }: GivenPackFacts,
  codec: FrameCodec,
  path?: string,
): Promise<void> {
  const writer = await PackWriter.begin(disk, codec.checksum, path);
  try {
    const file = await disk.open(packPath(head.pack), 'read');
    await copyValues(file, head.pack, writer, codec).finally(() => file.close());
    // The object has no values, so its frames move.
    const shift = (await writer.endRuns()) - packHeader.bytes;
    let { directoryBytes } = head.blocks;
    await scanObject(objects, head, codec, (frame) => {
      if (frame[frameHead.kindAt] !== frameKind.directory) return writer.append([frame]);
      const moved = movedDirectory(frame, shift, head.blockBytes, codec);
      directoryBytes = moved.length;
      return writer.append([moved]);
    });
    const directoryAt = head.blocks.directoryAt + shift;
    const facts = { base, end, judgedAfter, firstSequence, epoch, idsStampUs };
    await writer.seal(facts, { ...head.blocks, directoryAt, directoryBytes, blockBytes: head.blockBytes });
  } catch (error) {
    await writer.abandon();
    throw error;
  }
}

async function copyValues(file: DiskFile, pack: PackFacts, writer: PackWriter, codec: FrameCodec): Promise<void> {
  const directory = await readPackDirectory(file, pack, codec.checksum);
  for (let number = 0; number < directory.addresses.length; number++) {
    const chunk = await readPackChunk(file, pack, directory, number, codec.checksum);
    const runs: [address: number, bytes: Uint8Array, kind: RunKind][] = [];
    visitRuns(chunk, (address, length, kind, at) => runs.push([address, chunk.bytes.subarray(at, at + length), kind]));
    for (const run of runs) await writer.add(...run);
  }
}

function movedDirectory(frame: Uint8Array, shift: number, blockBytes: number, codec: FrameCodec): Uint8Array {
  const content = contentOf(frame) as Uint8Array;
  const [chunks, fences] = decodeTables(content, extentRow.columns, fenceRow.columns);
  for (let at: number = extentRow.position; at < chunks.length; at += extentRow.columns) chunks[at] += shift;
  for (let at: number = fenceRow.extent; at < fences.length; at += fenceRow.columns) fences[at] += shift;
  const moved = encodeTables([chunks, extentRow.columns], [fences, fenceRow.columns]);
  return encodeFrame(codec, frameKind.directory, moved, blockBytes);
}
