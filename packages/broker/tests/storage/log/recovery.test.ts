import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { LogDamage } from '../../../src/storage/segments/log-damage.ts';
import { manifestPath } from '../../../src/storage/segments/log-manifest.ts';
import { segmentPath } from '../../../src/storage/segments/segment-format.ts';
import { SimulatedDisk } from '../../simulation/host/simulated-disk.ts';
import { type Appended, append, durable, hasher, openLog, readAll, smallOptions } from './log-driver.ts';

const oneSegment = { ...smallOptions, segmentBytes: 16_384 };
const firstPath = 'segments/0000000000000000.seg';

/** Address of the entry that holds a record. The first segment's file has the entry 64 bytes further on. */
const entryAddress = ({ address }: Appended): number => address - 64;
const positionOf = (address: number): number => address + 64;

/** A log of one segment whose process was killed after each entry had been synced. */
async function killedLog(lengths: readonly number[], options = oneSegment) {
  const disk = new SimulatedDisk();
  const log = await openLog(disk, options);
  const appended: Appended[] = [];
  for (const length of lengths) {
    appended.push(append(log, length));
    await durable(log, log.nextSequence - 1);
  }
  const tail = log.tail;
  disk.kill();
  return { disk, appended, tail };
}

/** Opens the log, checks that exactly the entries 1 … count exist, writes more, and checks again. */
async function assertRecovers(disk: SimulatedDisk, lengths: readonly number[], count: number) {
  const log = await openLog(disk, oneSegment);
  assert.deepEqual([...(await readAll(log)).values()], lengths.slice(0, count));
  assert.equal(log.nextSequence, count + 1);
  append(log, 77);
  await durable(log, count + 1);
  disk.kill();
  const again = await openLog(disk, oneSegment);
  assert.equal(again.recovery.cut, null);
  assert.deepEqual([...(await readAll(again)).values()], [...lengths.slice(0, count), 77]);
  disk.kill();
  return log.recovery;
}

const filesOf = (disk: SimulatedDisk) => disk.paths().map((path) => [path, disk.contents(path)]);

async function assertRefused(disk: SimulatedDisk, message: RegExp) {
  disk.place('segments/spare.tmp', new Uint8Array(10));
  const before = filesOf(disk);
  await assert.rejects(openLog(disk, oneSegment), message);
  assert.deepEqual(filesOf(disk), before, 'a refused log is left as it is');
}

test('a file cut at any byte of the last three entries loses just the entries that were cut', async () => {
  const lengths = [100, 30, 1, 61, 40];
  const { disk, appended, tail } = await killedLog(lengths);
  const contents = disk.contents(firstPath);
  const starts = appended.map(entryAddress);
  for (let end = starts[2]; end <= tail; end++) {
    for (const isZeroed of [false, true]) {
      const bytes = contents.slice(0, isZeroed ? contents.length : positionOf(end));
      if (isZeroed) bytes.fill(0, positionOf(end));
      const copy = disk.copy();
      copy.place(firstPath, bytes);
      const whole = appended.filter(({ address, length }) => address + length <= end).length;
      const recovery = await assertRecovers(copy, lengths, whole);
      const start = whole < 5 ? starts[whole] : tail;
      assert.equal(recovery.tail, start);
      const stray = contents.subarray(positionOf(start), positionOf(end)).findLastIndex((byte) => byte !== 0) + 1;
      assert.equal(recovery.cut?.bytes ?? 0, stray);
      assert.equal(recovery.cleanlyClosed, false);
    }
  }
});

test('the last entry of a crashed log is taken for an unfinished write when it fails its checksum', async () => {
  const lengths = [100, 30, 25];
  const { disk, appended } = await killedLog(lengths);
  const last = appended[2];
  for (let address = entryAddress(last) + 4; address < last.address + last.length; address++) {
    const copy = disk.copy();
    copy.flip(firstPath, positionOf(address), address % 8);
    const recovery = await assertRecovers(copy, lengths, 2);
    assert.equal(recovery.cut?.address, entryAddress(last));
  }
});

test('a change to an entry that is known to have been synced is refused, by address', async () => {
  const { disk, appended } = await killedLog([100, 30, 25, 50]);
  for (const entry of appended.slice(0, 2)) {
    for (let address = entryAddress(entry); address < entry.address + entry.length; address++) {
      const copy = disk.copy();
      copy.flip(firstPath, positionOf(address), address % 8);
      const before = copy.contents(firstPath);
      await assert.rejects(openLog(copy, oneSegment), (error: LogDamage) => {
        assert.ok(error instanceof LogDamage);
        assert.equal(error.address, entryAddress(entry));
        assert.equal(error.segment, firstPath);
        return true;
      });
      assert.deepEqual(copy.contents(firstPath), before, 'a refused log is left as it is');
    }
  }
});

test('after a clean end every entry is known to have been synced', async () => {
  const disk = new SimulatedDisk();
  const log = await openLog(disk, oneSegment);
  const appended = [100, 30, 25].map((length) => append(log, length));
  await log.close();
  for (const { address } of appended) {
    const copy = disk.copy();
    copy.flip(firstPath, positionOf(address + 3));
    await assert.rejects(openLog(copy, oneSegment), LogDamage);
  }
});

test('a log that ends before the place where it was closed is refused', async () => {
  const disk = new SimulatedDisk();
  const log = await openLog(disk, oneSegment);
  const [, last] = [100, 30].map((length) => append(log, length));
  await log.close();
  const shorter = disk.copy();
  shorter.place(firstPath, shorter.contents(firstPath).slice(0, positionOf(entryAddress(last))));
  await assert.rejects(openLog(shorter, oneSegment), /closed after entry 2, at address 274/);
  const empty = disk.copy();
  empty.takeAway(firstPath);
  await assert.rejects(openLog(empty, oneSegment), /no segment is left, and it was closed after entry 2/);
  const unsaid = shorter.copy();
  unsaid.flip(manifestPath, 20);
  const recovery = await assertRecovers(unsaid, [100], 1);
  assert.equal(recovery.manifestIsDamaged, true);
});

test('a changed segment header is refused', async () => {
  const { disk } = await killedLog([100]);
  for (let position = 0; position < 64; position++) {
    const copy = disk.copy();
    copy.flip(firstPath, position);
    await assert.rejects(openLog(copy, oneSegment), LogDamage);
  }
  disk.place(firstPath, new Uint8Array(10));
  await assert.rejects(openLog(disk, oneSegment), LogDamage);
});

test('an entry of a later format version is refused, not cut', async () => {
  const { disk, appended } = await killedLog([100, 30]);
  const bytes = disk.contents(firstPath);
  const view = new DataView(bytes.buffer);
  const at = positionOf(entryAddress(appended[1]));
  view.setUint8(at + 47, 2);
  hasher.checksum(bytes, at + 40, at + 64 + appended[1].length);
  view.setUint32(at + 32, hasher.low, true);
  view.setUint32(at + 36, hasher.high, true);
  hasher.checksum(bytes, at + 8, at + 40);
  view.setUint32(at + 4, hasher.low, true);
  disk.place(firstPath, bytes);
  await assertRefused(disk, /version 2 is not known/);
  disk.flip(firstPath, positionOf(appended[0].address + 20));
  await assertRefused(disk, /fails its checksum, but entry format version 2 is not known/);
});

test('an entry with a valid checksum that does not continue the log is refused, not cut', async () => {
  const lengths = [100, 30, 30, 30, 30, 30];
  const { disk, appended, tail } = await killedLog(lengths);
  const old = disk.contents(firstPath);
  // In another history, entry 3 was lost, and the next epoch wrote an entry of the same length in its place.
  const cutAt = positionOf(entryAddress(appended[2]));
  const other = disk.copy();
  other.place(firstPath, old.slice(0, cutAt));
  const log = await openLog(other, oneSegment);
  assert.equal(log.epoch, 2);
  append(log, 30);
  await durable(log, 3);
  other.kill();
  const mixed = other.contents(firstPath).slice(0, positionOf(entryAddress(appended[3])));
  const stale = new Uint8Array(old.length);
  stale.set(mixed);
  stale.set(old.subarray(mixed.length, positionOf(tail)), mixed.length);
  other.place(firstPath, stale);
  await assertRefused(other, /epoch 1 follows 2, but the entry there has a valid checksum/);
  // These entries belong to another place in the same file.
  const moved = old.slice();
  moved.copyWithin(positionOf(tail), 64, positionOf(tail));
  disk.place(firstPath, moved);
  await assertRefused(disk, /written for address 0, but the entry there has a valid checksum/);
  disk.place(firstPath, old);
  disk.flip(firstPath, positionOf(entryAddress(appended[5])));
  await assertRefused(disk, /bad magic.*valid checksum/);
});

test('cut bytes are saved beside the log, and a second cut at the same address keeps the first copy', async () => {
  const { disk, appended, tail } = await killedLog([100, 1500]);
  disk.flip(firstPath, positionOf(appended[1].address + 20));
  const torn = disk.contents(firstPath);
  for (const number of [1, 2]) {
    disk.place(firstPath, torn);
    await openLog(disk, oneSegment);
    disk.crash();
    const saved = disk.contents(`segments/00000000000000ac.${number}.cut`);
    assert.deepEqual(saved, torn.slice(positionOf(0xac), positionOf(tail)));
  }
});

test('on a full disk a fragment is cut without a copy, an intact entry never', async () => {
  const disk = new SimulatedDisk();
  const log = await openLog(disk, oneSegment);
  const [first, second] = [100, 100].map((length) => append(log, length));
  await durable(log, 2);
  disk.kill();
  const [fragment, reordered] = [second, first].map(({ address }) => {
    const copy = disk.copy();
    copy.flip(firstPath, positionOf(address + 20));
    copy.setCapacity(copy.usedBytes());
    return copy;
  });
  await assertRecovers(fragment, [100], 1);
  assert.deepEqual(fragment.paths(), [firstPath]);
  const before = filesOf(reordered);
  await assert.rejects(openLog(reordered, oneSegment), /ENOSPC.*free 344 bytes/);
  assert.deepEqual(filesOf(reordered), before);
  reordered.setCapacity(reordered.usedBytes() + 344);
  await assertRecovers(reordered, [], 0);
});

test('payload that looks like an entry proves nothing', async () => {
  const { disk, tail } = await killedLog([100, 30]);
  const bytes = disk.contents(firstPath);
  const entry = bytes.slice(64, 64 + 64 + 108);
  // The body of a torn entry contains a copy of a real entry with another address.
  bytes.set(entry.subarray(0, 20), positionOf(tail));
  bytes.set(entry, positionOf(tail) + 200);
  disk.place(firstPath, bytes);
  await assertRecovers(disk, [100, 30], 2);
});

async function manySegments() {
  const disk = new SimulatedDisk();
  const log = await openLog(disk);
  const lengths: number[] = [];
  for (let i = 0; i < 40; i++) {
    lengths.push((i * 97) % 900);
    append(log, lengths[i]);
    if (i % 3 === 0) await durable(log, i + 1);
  }
  await durable(log, 40);
  const segments = log.segments();
  disk.kill();
  return { disk, lengths, segments };
}

test('wherever one bit flips: every entry reads back as written, or the log is refused, or an unproved end is cut', async () => {
  const { disk, lengths, segments } = await manySegments();
  const positions = fc.record({
    segment: fc.integer({ min: 0, max: segments.length - 1 }),
    position: fc.integer({ min: 0, max: 1_000_000 }),
    bit: fc.integer({ min: 0, max: 7 }),
  });
  const paths = disk.paths().filter((path) => path.endsWith('.seg'));
  await fc.assert(
    fc.property(positions, async ({ segment, position, bit }) => {
      const copy = disk.copy();
      const isLast = segment === segments.length - 1;
      const { base, end, firstSequence } = segments[segment];
      copy.flip(
        paths[segment],
        position % (isLast ? disk.contents(paths[segment]).length : positionOf(end - base)),
        bit,
      );
      try {
        const log = await openLog(copy);
        const found = [...(await readAll(log)).values()];
        assert.ok(isLast, 'a change to a sealed segment is always seen');
        assert.deepEqual(found, lengths.slice(0, found.length));
        assert.ok(found.length >= firstSequence - 1);
        if (found.length < lengths.length) assert.notEqual(log.recovery.cut, null);
      } catch (error) {
        assert.ok(error instanceof LogDamage, String(error));
        assert.equal(error.segment, paths[segment]);
      }
    }),
    { numRuns: 400 },
  );
});

test('a missing, shortened or exchanged segment is refused, by address', async () => {
  const { disk, segments } = await manySegments();
  const paths = disk.paths().filter((path) => path.endsWith('.seg'));
  assert.ok(segments.length > 4);
  const missing = disk.copy();
  missing.takeAway(paths[2]);
  await assert.rejects(openLog(missing), (error: LogDamage) => error.address === segments[2].base);
  const short = disk.copy();
  short.place(paths[2], short.contents(paths[2]).slice(0, positionOf(segments[2].end - segments[2].base) - 1));
  await assert.rejects(openLog(short), (error: LogDamage) => error.address === segments[2].end - 1);
  const exchanged = disk.copy();
  exchanged.place(paths[2], exchanged.contents(paths[3]));
  await assert.rejects(openLog(exchanged), LogDamage);
  const beheaded = disk.copy();
  beheaded.takeAway(paths[0]);
  await assert.rejects(openLog(beheaded), (error: LogDamage) => error.address === 0);
});

test('a log written with larger segments and larger entries is continued with smaller ones', async () => {
  const disk = new SimulatedDisk();
  const large = await openLog(disk, { ...smallOptions, segmentBytes: 65_536 });
  append(large, 5000);
  await large.close();
  const small = await openLog(disk, { ...smallOptions, entryBytesMax: 1024 });
  append(small, 100);
  append(small, 100);
  await small.close();
  const log = await openLog(disk);
  assert.deepEqual([...(await readAll(log)).values()], [5000, 100, 100]);
  assert.equal(log.segments().length, 2);
});

test('a segment that is missing behind one that was made for more is noticed', async () => {
  const disk = new SimulatedDisk();
  const large = await openLog(disk, { ...smallOptions, segmentBytes: 65_536 });
  append(large, 100);
  await large.close();
  const small = await openLog(disk);
  for (let i = 0; i < 40; i++) append(small, 300);
  await small.close();
  const [first, second] = small.segments();
  assert.equal(disk.contents(firstPath).length, positionOf(first.end));
  disk.takeAway(segmentPath(second.base));
  await assert.rejects(openLog(disk), (error: LogDamage) => error.address === second.base);
});

test('what is left of the making of a segment is removed', async () => {
  const { disk } = await killedLog([100]);
  disk.place('segments/spare.tmp', new Uint8Array(100));
  disk.place('segments/manifest.tmp', new Uint8Array(10));
  disk.place('segments/0000000000000000.idx', new Uint8Array(100));
  await openLog(disk, oneSegment);
  assert.deepEqual(disk.paths(), ['segments/0000000000000000.idx', firstPath]);
});
