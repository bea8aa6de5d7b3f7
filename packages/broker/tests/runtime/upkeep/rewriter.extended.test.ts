/** Sorted packs: when they are written, how they are read, and what faults do to them. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { parseFilter } from '@lanemq/protocol';
import { itemStatus } from '../../../src/core/mod.ts';
import { why } from '../../../src/features/diagnostics/operations.ts';
import type { StoredSegment } from '../../../src/runtime/mod.ts';
import { mergeGroups } from '../../../src/runtime/upkeep/merge-groups.ts';
import { frameKind } from '../../../src/storage/packs/frames.ts';
import { decodeTables, encodeTables, pidSet } from '../../../src/storage/packs/tables.ts';
import type { ProcessHost } from '../../simulation/host/simulated-process.ts';
import { sized } from '../../sized.ts';
import { PackMachine, partitionNames, payloadOf } from './pack-machine.ts';

const kib = 1024;
const names = partitionNames(40);

/** 40 partitions with 30 messages each, in two packs and a segment. */
async function packedBacklog(host: Partial<ProcessHost> = {}): Promise<PackMachine> {
  const machine = new PackMachine(128 * kib, host);
  await machine.start();
  await machine.pushRounds(names, 0, 30);
  await machine.pass(5);
  assert.equal(machine.sortedPacks().length, 2);
  return machine;
}

describe('sorted packs', () => {
  it('hold a backlog in a fraction of its size, and serve it with few reads', async () => {
    const machine = await packedBacklog();
    for (const path of machine.sortedPacks()) assert.ok(machine.disk.contents(path).length < 32 * kib);
    assert.equal(machine.files('.seg').length, 1);
    for (const group of ['a', 'b']) {
      assert.equal((await machine.drain(group)).length, 1200);
      assert.deepEqual([...(await machine.push([{ partition: 'p7', id: 'p7:3' }])).statuses], [itemStatus.duplicate]);
      await machine.check();
      await machine.restart();
    }
  });

  it('find every block by offset and by time, also those that span chunks', async () => {
    const machine = new PackMachine(256 * kib);
    await machine.start();
    const stamps: number[] = [];
    const payload = (i: number): string => `${i}`.padEnd(i % 150 === 7 ? 32_600 + i * 50 : 100, 'z');
    for (let i = 0; i < 900; i++) {
      const outcome = await machine.push([{ payload: payload(i) }, { queue: 'other', partition: `o${i % 9}` }]);
      stamps.push(outcome.stamps[0]);
    }
    await machine.pass(5);
    assert.ok(machine.sortedPacks().length > 0);
    await machine.restart();
    const { index, state } = machine.store;
    for (const [offset, stampUs] of stamps.entries()) {
      const found = await machine.scheduler.runUntil(index.loadByTime(state.slotOf(1), 1, stampUs));
      assert.equal(found?.firstOffset, offset);
    }
    const { records } = await machine.pop('g', 1000);
    assert.deepEqual(
      records.map((record) => record.payload),
      stamps.map((_, i) => JSON.stringify(payload(i))),
    );
  });

  it('take consumed segments after five minutes; their IDs go with the window, and then they are merged', async () => {
    const machine = new PackMachine(32 * kib);
    await machine.start();
    for (let round = 0; round < 12; round++) {
      await machine.pushRounds(names, round, round + 1);
      await machine.drain('live');
    }
    await machine.pass(290);
    assert.deepEqual(machine.files('.pack'), []);
    await machine.pass(20);
    assert.ok(machine.sortedPacks().length > 2);
    await machine.stop();
    await machine.pass(3600);
    await machine.start();
    assert.equal(machine.store.stats()['sidecars'], 0, 'a start loads no expired IDs');
    await machine.pass(5);
    assert.deepEqual([machine.files('.pack').length, machine.files('.idx'), machine.files('.copy')], [1, [], []]);
    await machine.configure({ dedupWindowSeconds: 100_000 });
    await machine.restart();
    assert.equal((await machine.drain('late')).length, 480);
    await machine.check();
  });

  it('are read partition by partition for a backfill, not a chunk for each message', async () => {
    const machine = await packedBacklog();
    await machine.restart();
    const reads = (): number => machine.store.stats()['coldReads'];
    const { session } = machine.shard;
    const wait = session.backfills.wait.bind(session.backfills);
    let backfillReads = 0;
    session.backfills.wait = (queue, then, ms) =>
      wait(
        queue,
        () => {
          backfillReads = reads();
          then();
        },
        ms,
      );
    const { leaseStamp, records } = await machine.pop('g', 1, 1, 'q', false, parseFilter("data != 'none'"));
    await machine.ack('g', leaseStamp, records);
    // About 300 of the 1,200 messages are in the active segment, and nothing is cached.
    assert.ok(backfillReads > 0 && backfillReads < 400, `${backfillReads} reads`);
    assert.equal(records.length + (await machine.drain('g')).length, 1200);
  });

  it('replace files while consumers read from them', async () => {
    const machine = new PackMachine(8 * kib, { housekeeping: { intervalMs: 1 } });
    await machine.start();
    for (let round = 0; round < 20; round++) {
      await machine.pushRounds(names, round, round + 1);
      await machine.pass(0.0005);
      assert.equal((await machine.drain(`g${round}`, 100)).length, 40 * (round + 1));
    }
    assert.ok(machine.sortedPacks().length > 10);
    await machine.check();
  });

  it('wait while the disk has no space for them', async () => {
    const machine = new PackMachine(128 * kib);
    await machine.start();
    await machine.pushRounds(names, 0, 30);
    const write = machine.store.background.writePack.bind(machine.store.background);
    machine.store.background.writePack = (job, isStopped) => {
      machine.disk.setCapacity(machine.disk.usedBytes() / 2);
      machine.store.background.writePack = write;
      return write(job, isStopped);
    };
    await machine.pass(10);
    assert.deepEqual([machine.files('.pack'), machine.files('pack.tmp')], [[], []]);
    assert.match(machine.complaints.splice(0).join(), /compaction was interrupted/);
    machine.disk.setCapacity(Number.POSITIVE_INFINITY);
    await machine.pass(10);
    assert.equal(machine.sortedPacks().length, 2);
    assert.equal((await machine.drain('g')).length, 1200);
    await machine.check();
  });

  it('rebuild a damaged index page from the chunks', async () => {
    const machine = await packedBacklog();
    for (const path of machine.sortedPacks()) {
      for (const { at } of machine.frames(path, frameKind.page)) machine.disk.flip(path, at + 40);
    }
    await machine.restart();
    assert.equal((await machine.drain('g')).length, 1200);
    assert.deepEqual(machine.complaints, []);
  });

  for (const kind of ['chunk', 'directory', 'pids'] as const) {
    it(`with a damaged ${kind} stop only the partitions that need it, and lose nothing`, async () => {
      const machine = await packedBacklog();
      await machine.pushRounds(['new'], 0, 3);
      const [, path] = machine.sortedPacks();
      const position = machine.frames(path, frameKind[kind])[0].at + 33;
      machine.disk.corrupt(path, position, 0);
      await machine.restart();
      const before = await machine.drain('g');
      assert.ok(before.includes('new:2') && before.includes('p0:0') && !before.includes('p0:29'));
      assert.equal(before.includes('p39:29'), kind === 'chunk');
      const asked = { queue: 'q', partition: 'p0', group: 'g' };
      const reasons = await machine.call(
        (reply) => machine.shard.run(why, asked, reply),
        (view) => view.groups[0].reasons,
      );
      assert.equal(reasons[0].kind, 'damaged');
      await machine.pass(4000);
      // A merge needs no list of pids, and writes a new one.
      assert.equal(machine.sortedPacks().includes(path), kind !== 'pids');
      if (kind !== 'pids') machine.disk.corrupt(path, position, 0);
      await machine.restart();
      assert.equal(before.length + (await machine.drain('g')).length, 1203);
    });
  }

  it('with a damaged chunk refuse a possible duplicate by name', async () => {
    const machine = await packedBacklog();
    const [path] = machine.sortedPacks();
    machine.disk.flip(path, machine.frames(path, frameKind.chunk)[0].at + 33);
    await machine.restart();
    const push = (id: string) => machine.push([{ partition: 'p0', id }]);
    await assert.rejects(push('p0:0'), { code: 'data_corrupt', message: /lanemq repair/ });
    assert.deepEqual([...(await push('new')).statuses], [itemStatus.queued]);
  });

  for (const kind of ['page', 'directory', 'pids'] as const) {
    it(`with a damaged ${kind} let a fetch read all that can be found, and report the rest`, async () => {
      const machine = await packedBacklog();
      await machine.pushRounds(['new'], 0, 3);
      const [, path] = machine.sortedPacks();
      machine.disk.flip(path, machine.frames(path, frameKind[kind])[0].at + 33);
      await machine.restart();
      const [old, fresh] = await machine.fetch(['p0', 'new']);
      assert.deepEqual(fresh, { records: 3, error: null });
      if (kind === 'page') assert.deepEqual(old, { records: 30, error: null });
      else {
        assert.ok(old.records > 0 && old.records < 30, `${old.records} records`);
        assert.deepEqual(await machine.fetch(['p0'], old.records), [{ records: 0, error: 'RECORD_DAMAGED' }]);
        assert.deepEqual(await machine.fetch(['p0'], 29), [{ records: 1, error: null }]);
      }
    });
  }

  for (const fault of ['fails', 'is the last before a power cut'] as const) {
    it(`lose nothing whichever disk operation of sorting, erasing and merging ${fault}`, async () => {
      for (let number = 1, isReached = true; isReached; number += sized(29, 11)) {
        const housekeeping = { intervalMs: 100, eraseWithinUs: 7200e6 };
        const machine = new PackMachine(4 * kib, { housekeeping });
        await machine.start();
        await machine.pushRounds(names.slice(0, 4), 0, 9);
        await machine.pass(0.15);
        await machine.stop();
        await machine.pass(4000);
        await machine.start();
        const end = machine.disk.operations + number;
        if (fault === 'fails') {
          machine.disk.failOperation(number);
          await machine.pass(2.5);
        } else {
          // Small steps only while the disk is busy.
          for (let seen = -1; machine.disk.operations < end && machine.scheduler.nowMs < 4_002_500;) {
            const isBusy = machine.disk.operations > seen;
            seen = machine.disk.operations;
            await machine.scheduler.advance(isBusy && seen + 300 > end ? 0.02 : 5);
          }
        }
        isReached = machine.disk.operations >= end;
        if (!isReached) assert.equal(machine.files('.pack').length, 1);
        if (!isReached) break;
        if (fault === 'fails') assert.equal((await machine.drain('before').catch(() => Array(36))).length, 36);
        machine.kill('power');
        machine.complaints.length = 0;
        await machine.start();
        assert.equal((await machine.drain('after')).length, 36, `operation ${number}`);
        await machine.check();
      }
    });
  }
});

it('a partition per job leaves no more files, bytes or rows after an hour than after half an hour', async () => {
  const machine = new PackMachine(16 * kib, { housekeeping: { intervalMs: 5000 } });
  await machine.start();
  const periods = { completedRetentionSeconds: 30, partitionIdleSeconds: 30, dedupWindowSeconds: 60 };
  await machine.configure({ retentionEnabled: true, ...periods });
  const peaks: number[][] = [];
  for (let step = 0; step < 360; step++) {
    await machine.pushRounds(
      partitionNames(8).map((name) => `${name}-${1000 + step}`),
      0,
      1,
    );
    assert.equal((await machine.drain('workers')).length, 8);
    await machine.pass(10);
    const { disk, store } = machine;
    const { sidecars, sidecarBytes, blocksInMemory } = store.stats();
    const used = [
      disk.paths().length,
      disk.usedBytes(),
      sidecars,
      sidecarBytes,
      blocksInMemory,
      store.state.cursors.rowLimit,
    ];
    const quarter = Math.floor(step / 90);
    peaks[quarter] = used.map((value, i) => Math.max(value, peaks[quarter]?.[i] ?? 0));
  }
  for (const [i, last] of peaks[3].entries()) assert.ok(last <= peaks[1][i] * 1.15, peaks.join('\n'));
  await machine.check();
});

describe('the sweep', () => {
  it('serves a wide backlog in pid order, and gives each ready partition a turn per round', async () => {
    const machine = new PackMachine(128 * kib);
    const wide = partitionNames(1500);
    await machine.start();
    await machine.pop('g');
    await machine.pushRounds(wide, 0, 1);
    await machine.drain('g');
    await machine.pushRounds(wide.toReversed(), 1, 4);
    await machine.pushRounds(['filler'], 0, 1, 'other');
    await machine.pass(5);
    const pids: number[] = [];
    const fresh: string[] = [];
    const turns = new Map<string, number>();
    while (pids.length < 3200) {
      const { leaseStamp, records } = await machine.pop('g', 1);
      await machine.ack('g', leaseStamp, records);
      pids.push(records[0].pid);
      const [partition] = records[0].id.split(':');
      turns.set(partition, (turns.get(partition) ?? 0) + 1);
      if (pids.length % 10 !== 0) continue;
      fresh.push(`new${pids.length}`);
      await machine.push([
        { partition: fresh.at(-1) as string, id: `${fresh.at(-1)}:0`, payload: payloadOf('new', 0) },
      ]);
    }
    assert.deepEqual(
      pids.slice(1, 1000),
      Array.from({ length: 999 }, (_, i) => i + 1),
    );
    for (const name of wide) assert.ok([2, 3].includes(turns.get(name) ?? 0), name);
    for (const name of fresh.slice(0, 140)) assert.equal(turns.get(name), 1, name);
  });
});

it('old packs are merged once a group is complete, and the newest 64 are left alone', () => {
  const pack = (base: number) => ({ base, storedBytes: 60 * kib * kib, sortedBlocks: 1000, isPacked: true });
  const groups = (count: number): number[][] =>
    mergeGroups(Array.from({ length: count }, (_, i) => pack(i)) as StoredSegment[], ({ base }) => base !== 10).map(
      (group) => group.map(({ base }) => base),
    );
  assert.deepEqual(groups(72), []);
  assert.deepEqual(groups(80), [
    [0, 1, 2, 3, 4, 5, 6, 7],
    [8, 9],
  ]);
});

it('tables keep every safe integer, and pid sets know their members', () => {
  const cells = [0, 2 ** 53 - 1, 63, 64, 2 ** 53 - 1, 0, 8191, 8192];
  assert.deepEqual(
    decodeTables(encodeTables([cells, 2], [[], 1]), 2, 1).map((table) => [...table]),
    [cells, []],
  );
  for (const pids of [[5], [2 ** 40, 2 ** 40 + 9], [3, 900, 2 ** 44]]) {
    const has = pidSet(Float64Array.from(pids));
    for (const pid of pids) assert.deepEqual([has(pid - 1), has(pid), has(pid + 1)], [false, true, false]);
  }
});
