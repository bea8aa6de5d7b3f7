import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import { PartitionTable } from '../../../src/core/state/partition-table.ts';

/** The slow twin: a map for each queue. */
class Twin {
  readonly partitions = new Map<number, { queue: number; name: string; slot: number }>();

  find(queue: number, name: string): number {
    for (const row of this.partitions.values()) if (row.queue === queue && row.name === name) return row.slot;
    return -1;
  }
}

/** Returns few different hashes, so that names collide and removals leave holes in long runs of buckets. */
function hashOf(name: string): number {
  return name.length % 3;
}

function addTo(table: PartitionTable, pid: number, queue: number, name: string): number {
  const bytes = Buffer.from(`--${name}--`);
  return table.add(pid, queue, 1000 + pid, hashOf(name), bytes, 2, bytes.length - 2);
}

function findIn(table: PartitionTable, queue: number, name: string): number {
  const bytes = Buffer.from(name);
  return table.find(queue, hashOf(name), bytes, 0, bytes.length);
}

const queueNumber = fc.integer({ min: 1, max: 3 });
const partitionName = fc.integer({ min: 0, max: 25 }).map((n) => 'x'.repeat(n % 5) + n);

describe('the partition table', () => {
  it('finds by name and by pid what a map finds, whatever was added and removed', async () => {
    const step = fc.oneof(
      { weight: 3, arbitrary: fc.record({ add: queueNumber, name: partitionName }) },
      { weight: 2, arbitrary: fc.record({ remove: fc.nat(1000) }) },
    );
    await fc.assert(
      fc.property(fc.array(step, { maxLength: 150, size: 'max' }), (steps) => {
        const table = new PartitionTable(1);
        const twin = new Twin();
        // Many of these pids have the same lowest bits.
        const pids = [0];
        const checkPids = () => {
          for (const pid of pids) assert.equal(table.findPid(pid), twin.partitions.get(pid)?.slot ?? -1);
        };
        for (const { add, name, remove } of steps as { add?: number; name?: string; remove?: number }[]) {
          if (add !== undefined && name !== undefined && twin.find(add, name) < 0) {
            const pid = pids[pids.length - 1] + (pids.length % 3 === 0 ? 1 : 2048);
            pids.push(pid);
            const slot = addTo(table, pid, add, name);
            assert.ok(
              [...twin.partitions.values()].every((row) => row.slot !== slot),
              'a slot is given once',
            );
            twin.partitions.set(pid, { queue: add, name, slot });
          } else if (remove !== undefined && twin.partitions.size > 0) {
            const [pid, row] = [...twin.partitions][remove % twin.partitions.size];
            table.remove(row.slot);
            twin.partitions.delete(pid);
          }
          if (pids.length % 4 === 0) checkPids();
        }
        assert.equal(table.count, twin.partitions.size);
        checkPids();
        for (const queue of [1, 2, 3]) {
          for (let n = 0; n <= 25; n++) {
            const wanted = 'x'.repeat(n % 5) + n;
            assert.equal(findIn(table, queue, wanted), twin.find(queue, wanted));
          }
        }
        for (const [pid, { queue, name, slot }] of twin.partitions) {
          assert.equal(Buffer.from(table.nameBytes(slot)).toString(), name);
          assert.equal(table.names.subarray(table.nameStart(slot), table.nameEnd(slot)).length, name.length);
          assert.deepEqual(
            [table.pid[slot], table.queueNumber[slot], table.createdAtUs[slot], table.nextOffset[slot]],
            [pid, queue, 1000 + pid, 0],
          );
        }
      }),
      { numRuns: 150 },
    );
  });

  it('begins a slot that is used again from nothing', () => {
    const table = new PartitionTable(2);
    const slot = addTo(table, 1, 1, 'a');
    table.nextOffset[slot] = 7;
    table.lastStampUs[slot] = 8;
    table.logStart[slot] = 3;
    table.retainedBytes[slot] = 100;
    table.firstCursor[slot] = 5;
    table.remove(slot);
    assert.equal(addTo(table, 2, 1, 'b'), slot);
    assert.deepEqual(
      [table.nextOffset, table.lastStampUs, table.logStart, table.retainedBytes, table.firstCursor].map((c) => c[slot]),
      [0, 0, 0, 0, -1],
    );
  });

  it('that is filled at once finds the same as one that is filled step by step', () => {
    const table = new PartitionTable();
    const count = 100_000;
    table.beginFilling(count);
    const hash = (i: number) => Math.imul(i, 0x9e3779b1) >>> 0;
    const add = (pid: number, i: number) => {
      const bytes = Buffer.from(`p${i}`);
      return table.add(pid, 1 + (i % 2), 1, hash(i), bytes, 0, bytes.length);
    };
    const slots = Array.from({ length: count }, (_, i) => add(1 + 3 * i, i));
    table.endFilling();
    for (let i = 0; i < count; i++) {
      const bytes = Buffer.from(`p${i}`);
      assert.equal(table.find(1 + (i % 2), hash(i), bytes, 0, bytes.length), slots[i]);
      assert.equal(table.find(2 - (i % 2), hash(i), bytes, 0, bytes.length), -1);
      assert.equal(table.findPid(1 + 3 * i), slots[i]);
      assert.equal(table.findPid(2 + 3 * i), -1);
    }
    assert.throws(() => add(2, 7), /once/);
  });

  it('refuses, when it was filled, a name that came twice', () => {
    const table = new PartitionTable();
    table.beginFilling(0);
    addTo(table, 1, 1, 'a');
    addTo(table, 2, 2, 'a');
    addTo(table, 3, 1, 'a');
    assert.throws(() => table.endFilling(), /once/);
  });

  it('refuses a name twice in one queue and takes it in another', () => {
    const table = new PartitionTable(2);
    addTo(table, 1, 1, 'a');
    assert.throws(() => addTo(table, 2, 1, 'a'), /added once/);
    assert.notEqual(addTo(table, 3, 2, 'a'), findIn(table, 1, 'a'));
  });

  it('keeps every name readable while names move to a larger or smaller array', () => {
    const table = new PartitionTable(2);
    const live = new Map<number, string>();
    let arrays = 0;
    for (let n = 0, before = table.names; n < 30_000; n++) {
      const name = `${n}`.padEnd(n % 7 === 0 ? 1500 : 20, 'n');
      const bytes = Buffer.from(name);
      live.set(table.add(n + 1, 1, 1, Math.imul(n, 0x9e3779b1) >>> 0, bytes, 0, bytes.length), name);
      const slot = (n * 7919) % 3001;
      if (n > 2000 && live.delete(slot)) table.remove(slot);
      if (table.names === before) continue;
      before = table.names;
      arrays++;
      for (const [each, expected] of live) assert.equal(table.nameText(each), expected);
    }
    assert.ok(arrays > 10);
    assert.equal(table.liveNameBytes, [...live.values()].join('').length);
    assert.ok(table.names.length < table.liveNameBytes * 3);
  });

  it('gives the memory of removed names back and keeps the others readable', () => {
    const table = new PartitionTable(2);
    const long = (n: number): string => `${n}`.padEnd(400, 'n');
    const slots = Array.from({ length: 6000 }, (_, n) => addTo(table, n + 1, 1, long(n)));
    for (let n = 0; n < 6000; n++) if (n % 3 !== 0) table.remove(slots[n]);
    assert.ok(table.names.length < 2_400_000, `${table.names.length} bytes are kept for 800,000 bytes of names`);
    for (let n = 0; n < 6000; n += 3) {
      assert.equal(Buffer.from(table.nameBytes(slots[n])).toString(), long(n));
      assert.equal(findIn(table, 1, long(n)), slots[n]);
    }
  });
});

it('finds exactly the live partitions when they come and go while the table grows', () => {
  const table = new PartitionTable(128);
  const live = new Map<number, number>();
  const keyOf = (pid: number) =>
    [1, Math.imul(pid, 0x9e3779b1) >>> 0, Buffer.from(`${pid}`.padStart(5)), 0, 5] as const;
  const count = 30_000;
  for (let pid = 1; pid <= count; pid++) {
    const [queue, ...name] = keyOf(pid);
    live.set(pid, table.add(pid, queue, pid, ...name));
    const old = 1 + (keyOf(pid)[1] % pid);
    const slot = live.get(old);
    if (pid % 3 !== 0 || slot === undefined) continue;
    table.remove(slot);
    live.delete(old);
  }
  for (let pid = 1; pid <= count; pid++) {
    const slot = live.get(pid) ?? -1;
    assert.deepEqual([table.findPid(pid), table.find(...keyOf(pid))], [slot, slot]);
    if (slot >= 0) assert.equal(table.createdAtUs[slot], pid);
  }
});
