import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import { createHasher } from '../../../src/codec/hasher.ts';
import { LogDamage } from '../../../src/storage/segments/log-damage.ts';
import {
  checkPack,
  type PackFacts,
  PackReader,
  PackWriter,
  packNameOf,
  packPath,
  type RunKind,
  readPackDirectory,
} from '../../../src/storage/segments/pack-format.ts';
import { segmentPath } from '../../../src/storage/segments/segment-format.ts';
import { segmentsAmong } from '../../../src/storage/segments/segment-list.ts';
import { SimulatedDisk } from '../../simulation/host/simulated-disk.ts';

const hasher = await createHasher(0, 0);
const base = 1000;

interface Run {
  readonly address: number;
  readonly bytes: Uint8Array;
  readonly kind: RunKind;
}

async function newDisk(): Promise<SimulatedDisk> {
  const disk = new SimulatedDisk();
  await disk.makeFolder('segments');
  return disk;
}

/** Places runs in a log with gaps between them. A gap of 0 makes neighbours. */
function placed(runs: readonly { gap: number; length: number; isValue: boolean }[]): { runs: Run[]; log: Uint8Array } {
  let end = 0;
  const found = runs.map(({ gap, length, isValue }, i) => {
    const address = base + end + gap;
    end += gap + length;
    const bytes = Uint8Array.from({ length }, (_, n) => ((i * 31 + n * 7) % 255) + 1);
    return { address, bytes, kind: isValue ? ('value' as const) : ('blocks' as const) };
  });
  const log = new Uint8Array(end + 100);
  for (const { address, bytes } of found) log.set(bytes, address - base);
  return { runs: found, log };
}

async function write(disk: SimulatedDisk, runs: readonly Run[], end: number): Promise<PackFacts> {
  const writer = await PackWriter.begin(disk, hasher);
  for (const { address, bytes, kind } of runs) await writer.add(address, bytes, kind);
  return writer.finish({ base, end, judgedAfter: 77, firstSequence: 5, epoch: 2, idsStampUs: 0 });
}

async function withReader(disk: SimulatedDisk, facts: PackFacts, use: (reader: PackReader) => Promise<void>) {
  const file = await disk.open(packPath(facts), 'read');
  await use(new PackReader(file, facts, await readPackDirectory(file, facts, hasher), hasher));
  await file.close();
}

const lengths = fc.oneof(fc.integer({ min: 1, max: 500 }), fc.integer({ min: 30_000, max: 150_000 }));
const anyRuns = fc.array(
  fc.record({ gap: fc.constantFrom(0, 0, 3, 5000, 200_000), length: lengths, isValue: fc.boolean() }),
  { maxLength: 12 },
);

describe('a packed segment', () => {
  it('reads as the log did, with zeros where nothing was alive, and shows each run whole', async () => {
    await fc.assert(
      fc.property(anyRuns, fc.array(fc.tuple(fc.nat(), fc.nat(70_000))), async (drawn, reads) => {
        const { runs, log } = placed(drawn);
        const disk = await newDisk();
        const facts = await write(disk, runs, base + log.length);
        assert.equal(
          facts.liveBytes,
          runs.reduce((sum, { bytes }) => sum + bytes.length, 0),
        );
        await withReader(disk, facts, async (reader) => {
          for (const [drawnFrom, length] of [...reads, [0, log.length]]) {
            const from = drawnFrom % log.length;
            const target = new Uint8Array(Math.min(length, log.length - from)).fill(9);
            await reader.read(target, base + from);
            assert.ok(Buffer.from(target).equals(log.subarray(from, from + target.length)));
          }
          const seen = new Uint8Array(log.length);
          await reader.visit((address, bytes) => seen.set(bytes, address - base));
          assert.ok(Buffer.from(seen).equals(log));
        });
      }),
      { numRuns: 60 },
    );
  });

  it('is damaged, and says so, whichever bit flips', async () => {
    const { runs, log } = placed([
      { gap: 10, length: 300, isValue: false },
      { gap: 9, length: 70_000, isValue: false },
      { gap: 0, length: 40, isValue: true },
    ]);
    const disk = await newDisk();
    const facts = await write(disk, runs, base + log.length);
    await checkPack(disk, hasher, facts);
    const path = packPath(facts);
    const { length } = disk.contents(path);
    for (let position = 0; position < length; position += position < 400 || position > length - 100 ? 1 : 997) {
      const copy = disk.copy();
      copy.flip(path, position, position % 8);
      await assert.rejects(checkPack(copy, hasher, facts), LogDamage, `byte ${position}`);
    }
  });

  it('reads zeros for a damaged chunk, and all others as they were', async () => {
    const { runs, log } = placed([{ gap: 0, length: 200_000, isValue: false }]);
    const disk = await newDisk();
    const facts = await write(disk, runs, base + log.length);
    disk.flip(packPath(facts), 100_000);
    await withReader(disk, facts, async (reader) => {
      const target = new Uint8Array(200_000);
      await reader.read(target, base);
      const chunkBytes = 65_536;
      assert.ok(target.subarray(chunkBytes, 2 * chunkBytes).every((byte) => byte === 0));
      log.fill(0, chunkBytes, 2 * chunkBytes);
      assert.ok(Buffer.from(target).equals(log.subarray(0, 200_000)));
    });
  });

  it('takes the place of all files that begin in its range, and the one that was judged last counts', () => {
    const pack = (from: number, end: number, judgedAfter: number): string => packPath({ base: from, end, judgedAfter });
    const paths = [
      segmentPath(0),
      pack(0, 500, 7),
      pack(0, 900, 8),
      pack(0, 900, 12),
      segmentPath(500),
      pack(500, 900, 8),
      segmentPath(900),
      pack(1400, 2000, 9),
      segmentPath(2000),
    ];
    const names = paths.map((path) => path.slice('segments/'.length));
    const { segments, leftovers } = segmentsAmong([...names, 'manifest', '0000000000000000.idx']);
    assert.deepEqual(
      segments.map(({ path }) => path),
      [pack(0, 900, 12), segmentPath(900), pack(1400, 2000, 9), segmentPath(2000)],
    );
    assert.deepEqual(leftovers.sort(), [paths[0], paths[1], paths[2], paths[4], paths[5]].sort());
    assert.deepEqual(packNameOf(names[3]), { base: 0, end: 900, judgedAfter: 12 });
    assert.equal(packNameOf('0000000000000000.seg'), undefined);
  });
});
