import assert from 'node:assert/strict';
import { mkdir, mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { it } from 'node:test';
import { setTimeout as passed } from 'node:timers/promises';
import { NodeDisk } from '../../../src/platform/system/node-disk.ts';
import { SystemScheduler } from '../../../src/platform/system/system-scheduler.ts';
import { DiskWatermark } from '../../../src/storage/folder/disk-watermark.ts';
import { ReservedDisk } from '../../../src/storage/reserve.ts';
import { SimulatedDisk } from '../../simulation/host/simulated-disk.ts';
import { SimulatedScheduler } from '../../simulation/host/simulated-scheduler.ts';

it('a disk whose free space cannot be read is reported once, and once more when it can', async () => {
  const folder = await mkdtemp(join(tmpdir(), 'lanemq-watermark-'));
  const lines: string[] = [];
  const watermark = new DiskWatermark({
    disk: new ReservedDisk(new NodeDisk(folder)),
    scheduler: new SystemScheduler(),
    fullShare: 1,
    freeShare: 0.99,
    reserveBytes: () => 0,
    log: (level, text) => lines.push(`${level} ${text}`),
  });
  await watermark.start();
  try {
    await rm(folder, { recursive: true });
    while (lines.length === 0) await passed(50);
    // Twice the interval between two checks.
    await passed(1000);
    await mkdir(folder);
    while (!lines.some((line) => line.startsWith('info'))) await passed(50);
  } finally {
    await watermark.stop();
    await rm(folder, { recursive: true, force: true });
  }
  assert.equal(lines.length, 2, lines.join('\n'));
  assert.match(lines[0], /^warn the free space of the disk cannot be read: ENOENT/);
  assert.equal(lines[1], 'info the free space of the disk can be read again');
});

it('on a full disk the reserve beyond its half may be used for copies, and segments without live data always go', async () => {
  const scheduler = new SimulatedScheduler();
  const simulated = new SimulatedDisk({ scheduler, capacityBytes: 200_000 });
  const disk = new ReservedDisk(simulated);
  const watermark = new DiskWatermark({
    disk,
    scheduler,
    fullShare: 0.95,
    freeShare: 0.9,
    reserveBytes: () => 8192,
    log: () => undefined,
  });
  const rooms = async (): Promise<number[]> => {
    await disk.reserve(4096, 2);
    const found: number[] = [];
    const file = await simulated.open('of-another-program', 'create');
    await file.write(new Uint8Array(200_000 - 8192), 0);
    found.push(await watermark.roomToCopy());
    for (const number of [0, 1]) {
      await simulated.remove(`reserve/4096.${number}`);
      found.push(await watermark.roomToCopy());
    }
    return found;
  };
  assert.deepEqual(await scheduler.runUntil(rooms()), [4096, 0, 0]);
});

it('a reserve for larger segments shrinks, but not while the directory is read-only', async () => {
  const scheduler = new SimulatedScheduler();
  const disk = new ReservedDisk(new SimulatedDisk({ scheduler, capacityBytes: 2 ** 30 }));
  let wantedBytes = 0;
  const watermark = new DiskWatermark({
    disk,
    scheduler,
    fullShare: 0.95,
    freeShare: 0.9,
    reserveBytes: () => wantedBytes,
    log: assert.fail,
  });
  await scheduler.runUntil(disk.reserve(65_536, 32).then(() => watermark.start()));
  assert.equal(await scheduler.runUntil(disk.reservedBytes()), 32 * 65_536);
  wantedBytes = 100_000;
  await scheduler.advance(2000);
  assert.deepEqual((await scheduler.runUntil(disk.list('reserve'))).sort(), ['65536.0', '65536.1']);
});
