import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ReservedDisk } from '../../src/storage/reserve.ts';
import { SimulatedDisk } from '../simulation/host/simulated-disk.ts';

const fileBytes = 4096;

async function filledDisk(files: number): Promise<{ disk: SimulatedDisk; reserved: ReservedDisk }> {
  const disk = new SimulatedDisk();
  const reserved = new ReservedDisk(disk);
  assert.equal(await reserved.reserve(fileBytes, files), files);
  disk.setCapacity(disk.usedBytes());
  return { disk, reserved };
}

test('a write on a full disk gets its room from the reserve, and no more than it needs', async () => {
  const { disk, reserved } = await filledDisk(5);
  let taken = 0;
  reserved.onTaken = () => taken++;
  const file = await reserved.open('log', 'create', 'durable');
  assert.equal(taken, 0);
  const bytes = new Uint8Array(2 * fileBytes + 1).fill(7);
  await file.write(bytes, 0);
  assert.deepEqual(disk.contents('log'), bytes);
  assert.equal(taken, 1);
  assert.equal(await reserved.reservedBytes(), 2 * fileBytes);
});

test('two threads share a reserve, and when it is used up a write fails as it would without one', async () => {
  const { disk, reserved } = await filledDisk(4);
  const other = new ReservedDisk(disk);
  const files = await Promise.all([reserved.open('a', 'create'), other.open('b', 'create')]);
  await Promise.all(files.map((file) => file.write(new Uint8Array(2 * fileBytes), 0)));
  assert.equal(await reserved.reservedBytes(), 0);
  await assert.rejects(files[0].write(new Uint8Array(1), 2 * fileBytes), { code: 'ENOSPC' });
  disk.setCapacity(Number.POSITIVE_INFINITY);
  await files[0].write(new Uint8Array(1), 2 * fileBytes);
});

test('other errors of the disk leave the reserve alone', async () => {
  const { disk, reserved } = await filledDisk(2);
  disk.setCapacity(Number.POSITIVE_INFINITY);
  const file = await reserved.open('log', 'create');
  disk.failOperation(1);
  await assert.rejects(file.write(new Uint8Array(1), 0), { code: 'EIO' });
  assert.equal(await reserved.reservedBytes(), 2 * fileBytes);
});

test('a reserve that finds no room leaves nothing behind', async () => {
  const { disk, reserved } = await filledDisk(1);
  await assert.rejects(reserved.reserve(fileBytes, 1), { code: 'ENOSPC' });
  assert.deepEqual(disk.paths(), [`reserve/${fileBytes}.0`]);
});

test('compaction and the metrics history leave the log its share of the reserve', async () => {
  for (const path of ['segments/pack.tmp', 'series']) {
    const { reserved } = await filledDisk(8);
    await reserved.makeFolder('segments');
    const file = await reserved.open(path, 'create');
    await assert.rejects(file.write(new Uint8Array(8 * fileBytes), 0), { code: 'ENOSPC' });
    assert.equal(await reserved.reservedBytes(), 2 * fileBytes, path);
  }
});
